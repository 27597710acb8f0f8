package sets

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// The source of a move may run an older version than its target.
func TestStoredHandoverPayload(t *testing.T) {
	t.Parallel()
	const sample = `{"registration":{"id":"demo:shop:g1","tenant":"demo","name":"shop","number":7,"self":2,"join":{"time":"9","origin":1},
		"nonce":"","joining":false,"replaces":0,"restored":false,"alone":false},"admissions":{"syd":{"nonce":"n1","origin":3}}}`
	want := registry.HandoverPayload{
		Registration: registry.Registration{ID: "demo:shop:g1", Tenant: "demo", Name: "shop", Number: 7, Self: 2, Join: cluster.Stamp{Time: 9, Origin: 1}},
		Admissions:   map[string]cluster.Admission{"syd": {Nonce: "n1", Origin: 3}},
	}
	var got registry.HandoverPayload
	if err := json.Unmarshal([]byte(sample), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
