package fabric_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestRequireWaitsForAllMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lowest atomic.Uint32
		f := openWithFeatureLevel(t, lowest.Load)
		defer func() { _ = f.Close() }()
		for _, level := range []uint32{feature.Repairs - 1, 0} {
			lowest.Store(level)
			if err := f.Require(t.Context(), feature.Repairs); fabric.CodeOf(err) != fabric.UpgradeNeeded {
				t.Errorf("at level %d: %v", level, err)
			}
		}
		time.AfterFunc(time.Second, func() { lowest.Store(feature.Repairs) })
		if err := f.Require(t.Context(), feature.Repairs); err != nil {
			t.Errorf("when all levels are known: %v", err)
		}
	})
}

// withCutPair runs work on two members that have the collection c and the stream s. Each takes its own level for the lowest of both.
// They exchange their writes only when heal is called.
func withCutPair(t *testing.T, levels [2]uint32, work func(t *testing.T, a, b *fabric.Fabric, heal func())) {
	synctest.Test(t, func(t *testing.T) {
		cfg := configOf(1)
		cfg.Feature = func() uint32 { return levels[0] }
		a := openRunning(t, memory.New(memory.Options{}), cfg)
		noError(t, errorOf(a.CreateCollection(t.Context(), streamSpec("s", false), nil)))
		noError(t, a.AppendMember(t.Context(), secondMember))
		cfg.DB, cfg.Feature = memory.New(memory.Options{}), func() uint32 { return levels[1] }
		b, err := fabric.Open(cfg)
		noError(t, err)
		defer func() { _ = b.Close() }()
		s, err := a.OpenSnapshot(t.Context())
		noError(t, err)
		data, last, err := s.Chunk(0)
		noError(t, errors.Join(err, b.InstallChunk(fabric.SnapshotMark{ID: s.ID()}, data, last, s.Vector(), secondMember.Origin), s.Close()))
		work(t, a, b, func() {
			deliverOwnLog(t, a, b)
			deliverOwnLog(t, b, a)
		})
	})
}

func deliverOwnLog(t *testing.T, from, to *fabric.Fabric) {
	synctest.Wait()
	origin, _ := from.Membership()
	after := to.Seen().At(origin)
	data, _, err := from.ReadLog(origin, after, 1<<20)
	noError(t, err)
	past, err := to.Past(origin, after)
	noError(t, err)
	batch, err := codec.DecodeBatch(data, past)
	noError(t, err)
	if refused, err := to.ApplyRemote(batch.Entries); err != nil || len(refused) > 0 {
		t.Fatal(refused, err)
	}
	synctest.Wait()
}

func TestDefinitionsMergeBeforeMembersAreHeard(t *testing.T) {
	t.Parallel()
	withCutPair(t, [2]uint32{0, 0}, func(t *testing.T, a, b *fabric.Fabric, heal func()) {
		for i, f := range []*fabric.Fabric{a, b} {
			strong, invariants := value.Bool(false), parse(t, []string{`{"unique":[["email"]]}`, `{"increasing":["n"]}`}[i])
			d, err := schema.Declare(&strong, &invariants)
			noError(t, err)
			d.By, _ = f.Membership()
			d.Number = uint64(i + 1)
			noError(t, f.SchemaUpdate(t.Context(), fabric.SetProperties("c", fabric.Properties{Declaration: &d})))
			noError(t, f.Streams().Alter(t.Context(), "s", []fabric.StreamChange{{Retention: new(2 * time.Hour)}, {Compact: new(true)}}[i]))
		}
		heal()
		for _, f := range []*fabric.Fabric{a, b} {
			if c, _ := f.Collection("c"); len(c.Promises.Unique) != 1 || len(c.Promises.Increasing) != 1 {
				t.Errorf("the promises are %v", c.Promises.Names())
			}
			if s, _ := f.Collection("s"); s.Stream.Retention != 2*time.Hour || s.Stream.Compact == 0 {
				t.Errorf("the stream has the settings %+v", s.Stream)
			}
		}
	})
}

func TestConcurrentCreationsAreOneStreamAtAnyLevel(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{0, feature.Repairs - 1} {
		withCutPair(t, [2]uint32{feature.Repairs, level}, func(t *testing.T, a, b *fabric.Fabric, heal func()) {
			var ids []schema.Identity
			for _, f := range []*fabric.Fabric{a, b} {
				created, err := f.CreateCollection(t.Context(), streamSpec("new", false), nil)
				noError(t, err)
				ids = append(ids, created.Identity())
			}
			heal()
			for _, f := range []*fabric.Fabric{a, b} {
				if s, ok := f.FindStream("new"); !ok || s.Identity() != ids[0] || s.Identity() != ids[1] {
					t.Errorf("level %d: the streams %v have not merged", level, ids)
				}
			}
		})
	}
}
