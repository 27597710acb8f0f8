package node

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestFormatOfDeferredErasures(t *testing.T) {
	t.Parallel()
	var reg registration
	err := json.Unmarshal([]byte(`{"erasures":{"subjects":["ab"],"referenced":{"us":["cd"]},"unknown":true}}`), &reg)
	want := &deferredErasures{[]string{"ab"}, map[string][]string{"us": {"cd"}}, true}
	if err != nil || !reflect.DeepEqual(reg.Erasures, want) {
		t.Errorf("got %+v, %v", reg.Erasures, err)
	}
}

func TestFormatsOfAPlanetRestore(t *testing.T) {
	t.Parallel()
	var reg registration
	err := json.Unmarshal([]byte(`{"backup":{"logs":[{"origin":1,"head":"5"}]},"planet":{"time":"7","addresses":{"fra":"fra:1"}}}`), &reg)
	if err != nil || reg.Backup.Heads().At(1) != 5 || reg.Planet.Time != 7 || reg.Planet.Addresses["fra"] != "fra:1" {
		t.Errorf("got %+v, %v", reg, err)
	}
	if request, _ := json.Marshal(backupRequest{"f", 1, 5}); string(request) != `{"fabric":"f","origin":1,"after":"5"}` {
		t.Errorf("the wire format has changed: %s", request)
	}
}
