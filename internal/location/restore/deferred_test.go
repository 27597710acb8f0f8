package restore

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

func TestFormatOfDeferredErasures(t *testing.T) {
	t.Parallel()
	var reg registry.Registration
	err := json.Unmarshal([]byte(`{"erasures":{"subjects":["ab"],"referenced":{"us":["cd"]},"unknown":true}}`), &reg)
	want := &registry.DeferredErasures{Subjects: []string{"ab"}, Referenced: map[string][]string{"us": {"cd"}}, Unknown: true}
	if err != nil || !reflect.DeepEqual(reg.Erasures, want) {
		t.Errorf("got %+v, %v", reg.Erasures, err)
	}
}

func TestFormatsOfAPlanetRestore(t *testing.T) {
	t.Parallel()
	var reg registry.Registration
	err := json.Unmarshal([]byte(`{"backup":{"logs":[{"origin":1,"head":"5"}]},"planet":{"time":"7","addresses":{"fra":"fra:1"}},"admitted":9}`), &reg)
	if err != nil || (&candidate{reg: reg}).origin() != 9 || reg.Backup.Heads().At(1) != 5 || reg.Planet.Time != 7 || reg.Planet.Addresses["fra"] != "fra:1" {
		t.Errorf("got %+v, %v", reg, err)
	}
	if request, _ := json.Marshal(backupRequest{"f", 1, 5}); string(request) != `{"fabric":"f","origin":1,"after":"5"}` {
		t.Errorf("the wire format has changed: %s", request)
	}
}

func TestOnlyMembersReadTheBackupOfARegion(t *testing.T) {
	t.Parallel()
	c := &candidate{reg: registry.Registration{ID: "f", Tenant: "demo", Name: "shop.eu"}}
	c.listing.Locations = map[string]bool{"par": true}
	c.report.Logs = []election.Log{{Origin: 1, Location: "fra"}, {Origin: 2, Location: "lon", Closed: true}}
	for location, want := range map[string]bool{"fra": true, "par": true, "lon": false, "nyc": false} {
		if c.sharesWith(location) != want {
			t.Errorf("%s: want %t", location, want)
		}
	}
	e := Elections{candidate: c}
	c.reg.Erasures = &registry.DeferredErasures{Subjects: []string{"ab"}}
	calls := meshcall.NewTable(nil, nil)
	e.HandleCalls(calls)
	if list, err := calls.Answer(t.Context(), "nyc", "restore-erasures", []byte(`{"fabric":"f"}`)); string(list) != `{"subjects":null,"unknown":true}` || err != nil {
		t.Errorf("nyc got %s, %v", list, err)
	}
	if batch, err := calls.Answer(t.Context(), "nyc", "restore-log", []byte(`{"fabric":"f","origin":1}`)); batch != nil || err != nil {
		t.Errorf("nyc got %q, %v", batch, err)
	}
}
