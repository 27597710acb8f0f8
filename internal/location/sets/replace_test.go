package sets

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Sets and locations may run different versions.
func TestMessagesAboutReplacedSets(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{isReplacedCall.Method: "is-set-replaced",
		SurveySetCall.Method: "survey-set", callTraces: "members.traces", callStranded: "members.stranded", callNotesVersion: "dropped.version",
		callDroppedRemains: "dropped.remains", callDroppedKept: "dropped.kept", callDroppedSalvage: "dropped.salvage", callDroppedNotes: "dropped.notes",
		callCreateLocal: "system.create-local", callFillLocal: "system.fill-local", callReturnSubscription: "system.return-subscription"} {
		if got != want {
			t.Errorf("the call %s is now named %s", want, got)
		}
	}
	for _, c := range []struct {
		sample string
		want   any
	}{
		{`{"Locations":["fra"],"Replace":true,"DryRun":true,"Set":"b"}`, api.Eviction{Locations: []string{"fra"}, Replace: true, DryRun: true, Set: "b"}},
		{`[{"Tenant":"demo","Fabric":"shop","Outcome":"kept","NewAnchor":"syd","Warning":"w"}]`,
			[]api.EvictedFabric{{Tenant: "demo", Fabric: "shop", Outcome: eviction.Kept, NewAnchor: "syd", Warning: "w"}}},
		{`{"Last":2,"Holds":true,"Member":true,"Complete":true,"Follows":true,"Rank":[3,9,40]}`,
			scopeTraces{Last: 2, Holds: true, Member: true, Complete: true, Follows: true, Rank: copyRank{3, 9, 40}}},
		{`{"Set":"b","Newest":7}`, registry.ScopeClaim{Set: "b", Newest: 7}},
		{`{"Source":"a","TargetID":"00ff"}`, moveOffer{Source: "a", TargetID: "00ff"}},
		{`{"target":"b","targetID":"00ff"}`, physical.Status{Target: "b", TargetID: "00ff"}},
		{`{"replaced":true,"salvaged":true}`, registry.Identity{Replaced: true, Salvaged: true}},
		{`{"self":3,"sets":{"c":{"ID":"00ff"}}}`, savedSets{3, map[string]Record{"c": {ID: "00ff"}}}},
		{`{"FirstSetID":"00ff","Spec":{"Name":"own","Local":true},"Declarations":"e30=","Indexes":[{"Name":"x"}]}`,
			localCollection{localSource{FirstSetID: "00ff"}, fabric.CollectionSpec{Name: "own", Local: true}, []byte("{}"), []fabric.IndexSpec{{Name: "x"}}}},
		{`{"FirstSetID":"00ff","Scope":{"ID":"x"},"Writes":[{"Key":"k","Document":"e30="}]}`,
			localDocuments{localSource{"00ff", ScopeID{ID: "x"}}, []systemWrite{{fabric.Write{Key: "k"}, []byte("{}")}}}},
		{`{"FirstSetID":"00ff","Stream":"s","StreamID":"1","Name":"n","Record":"AQ==","Parked":[{"Key":"aA==","Value":"AQ=="}],"Restart":true}`,
			localSubscription{localSource{FirstSetID: "00ff"}, stream.Transfer{Stream: "s", StreamID: "1", Name: "n", Record: []byte{1},
				Parked: []state.Cell{{Key: []byte("h"), Value: []byte{1}}}, Restart: true}}},
		{`{"Level":37,"SetID":"00ff"}`, scopeState{Level: 37, SetID: "00ff"}},
		{`{"firstSetID":"00ff"}`, registry.Registration{FirstSetID: "00ff"}},
		{`{"Set":"b","ID":"00ff"}`, Identity{Set: "b", ID: "00ff"}},
		{`{"Report":{"replicas":{"x":{"anchor":"fra"}}},"HandedTo":{"y":"a"},"Copies":{"y":true}}`, Survey{
			Report: eviction.Report{Replicas: map[string]eviction.Replica{"x": {Anchor: "fra"}}}, HandedTo: map[string]string{"y": "a"}, Copies: map[string]bool{"y": true}}},
	} {
		got := reflect.New(reflect.TypeOf(c.want))
		if err := json.Unmarshal([]byte(c.sample), got.Interface()); err != nil || !reflect.DeepEqual(got.Elem().Interface(), c.want) {
			t.Errorf("%s: %+v, %v", c.sample, got, err)
		}
	}
}

func TestStoredRecordsOfReplacedSets(t *testing.T) {
	t.Parallel()
	parse := func(sample string) value.Value {
		doc, err := value.Parse([]byte(sample), value.Limits{Bytes: len(sample)})
		if err != nil {
			t.Fatal(err)
		}
		return doc
	}
	if w := recordFormerSet("fra", "b"); w.Collection != "_locations" || w.Key != "fra:former:b" || w.Document.String() != "{}" {
		t.Errorf("%+v", w)
	}
	if a := listing.Of("k", parse(`{"sets":{"fra":"? 3 1"}}`)).AssignmentAt("fra"); a.Set != Orphaned {
		t.Error(a)
	}
	if r := RecordOf(parse(`{"rejoined":"3"}`)); r.Rejoined != "3" || RecordOf(r.document("fra.b")) != r {
		t.Error(r)
	}
}

// The directory's copy can still name the replaced set when a tenant's system fabric has been copied from the successor.
func TestCopyOfASystemFabricIsMarkedWithItsSource(t *testing.T) {
	t.Parallel()
	s := &Set{registry: registry.New(memory.New(memory.Options{}))}
	p := &passiveCopy{set: s, reg: registry.Registration{ID: "acme", Tenant: "acme", Name: registry.SystemID, Number: 2, Passive: true}}
	want := func(id string, failure error) {
		t.Helper()
		if reg, _, err := s.registry.Fabric(p.reg.ID); failure != nil || err != nil || reg.FirstSetID != id {
			t.Fatalf("the mark is %q, want %q: %v, %v", reg.FirstSetID, id, failure, err)
		}
	}
	hear := func(set string, replica clock.Origin) error {
		return p.noteSource(7, &scopeState{Fabric: fabric.Report{Self: replica}, SetID: set})
	}
	want("", s.registry.Set(p.reg))
	want("x", s.rememberFirstSet("x"))
	want("y", hear("y", 7))
	want("y", s.rememberFirstSet("x"))
	want("y", hear("", 7))
	want("y", hear("z", 8))
}
