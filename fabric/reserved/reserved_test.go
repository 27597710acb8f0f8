package reserved

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// releasedNames must not grow: users of a released version may have a collection with any other name without a dot.
const releasedNames = `_apikeys _audit _config _fabrics _functioncode _functionreplies _functions _graphs _locations _materialized _owners
	_pipelines _pipelinestates _queryfunctions _restql _roles _schedules _schema _schema_local _slices _tenants _timers _users`

func TestNewNamesHaveADot(t *testing.T) {
	t.Parallel()
	for _, c := range table {
		if !slices.Contains(strings.Fields(releasedNames), c.name) && !strings.HasPrefix(c.name, "_system.") {
			t.Errorf("users can create a collection %s; name it _system.%s", c.name, c.name[1:])
		}
	}
}

func TestHidden(t *testing.T) {
	t.Parallel()
	for _, name := range append(strings.Fields(releasedNames), Materialized+"_orders", schema.Replicated, schema.Private) {
		if want := name != Graphs && name != QueryWorkers; Hidden(name) != want {
			t.Errorf("%s is hidden: %v, want %v", name, !want, want)
		}
	}
	for _, name := range []string{"", "users", "_mine"} {
		if Hidden(name) {
			t.Errorf("%q is hidden", name)
		}
	}
}

func open(t *testing.T, level uint32) *fabric.Fabric {
	t.Helper()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
		Feature: func() uint32 { return level }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestEnsureCreatesOnce(t *testing.T) {
	t.Parallel()
	f := open(t, 0) // no collection waits until all members have been heard
	for _, c := range table {
		if c.createdElsewhere {
			continue
		}
		for range 2 {
			if err := Ensure(t.Context(), f, c.name); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
		}
		got, _ := f.Collection(c.name)
		if !got.System || got.Local != c.local || got.Expires != c.expires || (got.Extra[schema.ExtraPromises] != "") != c.strong {
			t.Errorf("%+v was created as %+v", c, got.CollectionSpec)
		}
	}
}
