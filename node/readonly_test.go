package node

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestReadOnlyKeepsOlderLocationsOut(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if err := f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil)); err != nil {
		t.Fatal(err)
	}
	for _, stored := range []string{"true", ""} {
		if err := f.SchemaUpdate(t.Context(), fabric.SetProperties("c", fabric.Properties{Extra: map[string]string{"readOnly": stored}})); err != nil {
			t.Fatal(err)
		}
		if level, err := joinLevel(f, feature.Sets-1); err != nil || (level == feature.Sets) != (stored != "") {
			t.Errorf("readOnly %q: level %d, %v", stored, level, err)
		}
	}
}
