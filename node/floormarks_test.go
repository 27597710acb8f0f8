package node

import (
	"encoding/json"
	"testing"

	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestStoredFormsOfTheFloor(t *testing.T) {
	t.Parallel()
	r := registry.New(memory.New(memory.Options{}))
	defer r.DB.Close()
	for stored, floor := range map[string]uint32{
		`{"location":"fra.b"}`: 0,
		`{"location":"fra.b (has regions: use a newer Selvedge)"}`:                                            0,
		`{"location":"fra.b (needs feature level 37: start the release that last ran here, or a newer one)"}`: 37,
	} {
		if err := r.Put(registry.IdentityKey, json.RawMessage(stored)); err != nil {
			t.Fatal(err)
		}
		if id, _, err := r.Identity(); err != nil || id != (registry.Identity{Location: "fra.b", Floor: floor}) {
			t.Errorf("%s: %+v, %v", stored, id, err)
		}
	}
	if set := sets.RecordOf(value.Lazy(`{"level":37}`)); set.Level != 37 || membership.FloorKey != "planet:floor" {
		t.Errorf("%+v, %s", set, membership.FloorKey)
	}
}
