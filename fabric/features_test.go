package fabric_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// TestPromisesWaitForOldVersions checks the feature level for constraints (promises) while a member runs an older version,
// while its level is unknown (0), and once all levels are known.
func TestPromisesWaitForOldVersions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lowest atomic.Uint32
		lowest.Store(feature.Promises - 1)
		f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Feature: lowest.Load})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		if err := f.Require(t.Context(), feature.Promises); fabric.CodeOf(err) != fabric.UpgradeNeeded {
			t.Errorf("beside an older program: %v", err)
		}
		if err := f.Require(t.Context(), feature.Roles); fabric.CodeOf(err) != fabric.UpgradeNeeded {
			t.Errorf("roles beside an older program: %v", err)
		}
		lowest.Store(0)
		if err := f.Require(t.Context(), feature.Roles); err != nil {
			t.Errorf("roles beside a location that is away: %v", err)
		}
		if err := f.Require(t.Context(), feature.Promises); fabric.CodeOf(err) != fabric.UpgradeNeeded {
			t.Errorf("with a location of unknown level: %v", err)
		}
		time.AfterFunc(time.Second, func() { lowest.Store(feature.Promises) })
		if err := f.Require(t.Context(), feature.Promises); err != nil {
			t.Errorf("when all levels are known: %v", err)
		}
	})
}

// While a member lacks feature.Strippable, the streams themselves decide which level a new member needs.
func TestJoinLevelOfCompactedStreams(t *testing.T) {
	t.Parallel()
	f := openWithFeatureLevel(t, func() uint32 { return feature.Compaction })
	defer func() { _ = f.Close() }()
	spec := streamSpec("latest", false)
	spec.Stream.Compact = 1
	if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
		t.Fatal(err)
	}
	if level := f.JoinLevel(); level != feature.Compaction {
		t.Errorf("level %d is needed to join, want %d", level, feature.Compaction)
	}
}

// A JSON Schema pattern that repeats a large character class needs feature.LargeClasses at all members, unless the collection is local.
func TestLargeClassesWaitForOldVersions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pattern               string
		level                 uint32
		local, refused, inUse bool
	}{
		{pattern: `\pL+`, level: feature.LargeClasses - 1},
		{pattern: `\pL{50}`, level: feature.LargeClasses - 1, local: true},
		{pattern: `\pL{50}`, level: feature.LargeClasses - 1, refused: true},
		{pattern: `\pL{50}`, level: feature.LargeClasses, inUse: true},
	} {
		f := openWithFeatureLevel(t, func() uint32 { return c.level })
		t.Cleanup(func() { _ = f.Close() })
		spec := fabric.CollectionSpec{Name: "names", Type: fabric.DocumentCollection, Local: c.local}
		rule := value.Object().With("pattern", value.String(c.pattern))
		text, err := fabric.SchemaDeclaration{Collection: &spec, Schema: value.Object().With("rule", rule)}.Check(t.Context(), f)
		if err == nil {
			spec.Extra = map[string]string{schema.ExtraSchema: text}
			_, err = f.CreateCollection(t.Context(), spec, nil)
		}
		if inUse := fabric.HasLargeClasses(f.Schema().All()); (err != nil) != c.refused || inUse != c.inUse {
			t.Errorf("%+v: %v, in use: %v", c, err, inUse)
		}
	}
}
