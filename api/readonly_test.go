package api

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestReadOnlyWaitsForOlderLocations(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
		Feature: func() uint32 { return feature.Sets - 1 }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	for _, on := range []bool{true, false} {
		change := PropertiesChange{ReadOnly: &on}
		if err := change.addReadOnly(t.Context(), f, &fabric.Collection{ReadOnly: !on}, map[string]string{}); (err != nil) != on {
			t.Errorf("readOnly %v: %v", on, err)
		}
	}
}
