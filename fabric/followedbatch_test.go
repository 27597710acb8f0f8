package fabric_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// followedReplica pairs a replica with a followed fabric: the read-only instance that a follower machine updates from the
// store's batches. After each batch, it compares that instance with a freshly opened one.
type followedReplica struct {
	*replica
	store    *fabrictest.Store
	followed *fabric.Fabric
}

func followReplica(r *replica) *followedReplica {
	f := &followedReplica{replica: r}
	r.wrap = func(db kv.DB) kv.DB {
		if f.store == nil || f.store.DB != db { // a crash makes a new store
			f.store = &fabrictest.Store{DB: db, Applied: f.compareFresh}
			f.followed = openFollowed(r.t, f.store, configOf(3))
		}
		return f.store
	}
	r.crash()
	return f
}

func (f *followedReplica) compareFresh() {
	fresh, err := fabric.OpenCore(f.db, fabric.Options{Number: 3})
	noError(f.t, err)
	f.compare("freshly opened", fresh)
}

// compareRunning compares the followed fabric with the writable one. Both must also agree on whether remote writes were applied
// after the last local one (Ahead).
func (f *followedReplica) compareRunning() {
	f.compare("running", f.core)
	if got, want := fabric.Ahead(f.followed.Core()), fabric.Ahead(f.core); got != want {
		f.t.Fatalf("ahead is %v, want %v", got, want)
	}
}

func (f *followedReplica) compare(name string, other *fabric.Core) {
	noError(f.t, f.followed.Failure())
	describe := func(c *fabric.Core) string {
		v := c.CommonView(f.wall)
		defer func() { _ = v.Close() }()
		digest, err := v.Digest(clock.TimeOf(f.wall))
		return fmt.Sprint(fabric.Describe(c), digest, err)
	}
	if got, want := describe(f.followed.Core()), describe(other); got != want {
		f.t.Fatalf("followed:\n%s\n%s:\n%s", got, name, want)
	}
}

// install installs a snapshot of from. An extra, empty last chunk ensures that the copy is partial at some point. The follower
// must not report the data as present (Here) until the copy is complete.
func (f *followedReplica) install(from *replica) {
	s, err := from.core.OpenSnapshot(fmt.Sprint(from.random.Uint64()))
	noError(f.t, err)
	defer func() { _ = s.Close() }()
	data, _, err := s.Chunk(0)
	noError(f.t, err)
	for i, chunk := range [][]byte{data, nil} {
		_, err := fabric.Install(f.store, 3, fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, chunk, i == 1, s.Vector(), f.self)
		if err != nil || f.followed.Here() != (i == 1) {
			f.t.Fatalf("after chunk %d: here is %v: %v", i, f.followed.Here(), err)
		}
	}
	f.open()
	f.renew()
}

// changeExtra works on a collection that may be local, have events, or be shadowed. Refusals are expected.
func (p *planet) changeExtra(r *replica) {
	switch p.rng.IntN(5) {
	case 0:
		_ = r.schema(fabric.DropCollection("extra"))
	case 1:
		r.write(fabric.NewWrite(fabric.Upsert, "extra", p.key(), p.content(r)))
		_ = r.schema(fabric.CreateIndex("extra", fabric.IndexSpec{Type: "persistent", Fields: []string{p.key()}}, new(fabric.Index)))
	case 2:
		p.schema(r)
	default:
		_ = r.schema(fabric.CreateCollection(fabric.CollectionSpec{Name: "extra", Type: 2, Local: p.rng.IntN(2) == 0, Events: p.rng.IntN(2) == 0}, nil))
	}
}

func TestFollowerStateMatchesRunningFabric(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](5, 10) {
		t.Run(fmt.Sprint("documents ", seed), func(t *testing.T) {
			p := newPlanet(t, seed, 3)
			f := followReplica(p.all[1])
			for i := range 300 {
				if p.step(); i%3 == 0 {
					p.changeExtra(p.all[p.rng.IntN(2)])
				}
				if i == 200 {
					exchange(p.all)
					f.install(p.all[2])
				}
				f.compareRunning()
			}
		})
		t.Run(fmt.Sprint("references ", seed), func(t *testing.T) {
			w := newReferenceWorkload(t, seed, "->")
			w.allowDangling = true
			w.all[0].round = int(seed % 2) // 1 leaves the builds to upkeep
			f := followReplica(w.all[0])
			for i := range 150 {
				if w.step(); i%10 == 0 {
					w.declareRandomReferences(w.all[w.rng.IntN(3)])
				}
				f.compareRunning()
			}
		})
	}
}

func TestFollowedMembershipAndDestruction(t *testing.T) {
	t.Parallel()
	f, other := followReplica(newReplica(t, "a", 1)), newReplica(t, "b", 2)
	f.found()
	f.mustSchema(collectionOf("c"))
	f.join(other)
	other.must(fabric.NewWrite(fabric.Insert, "c", "k", value.Object()))
	exchange([]*replica{f.replica, other})
	end := f.followed.Seen().At(other.self)
	for _, change := range []member.Change{{Kind: member.Evict, Origin: other.self}, {Kind: member.End, Origin: other.self, Epoch: f.core.Members().Epoch(), End: end}} {
		f.do(func() error { _, err := f.core.AppendMember(change, f.wall); return err })
		f.compareRunning()
	}
	if r := f.followed.Recall(clock.Vector{{Origin: other.self, Time: end + 1}}); len(r.Lost) != 1 {
		t.Errorf("an entry after the eviction: %+v", r)
	}
	for _, destroy := range []func(kv.DB, uint32) (kv.Pending, error){fabric.DestroyReplicated, fabric.Destroy} {
		before := f.followed.Core()
		for _, neighbour := range []uint32{2, 4} {
			if _, err := destroy(f.store, neighbour); err != nil || f.followed.Core() != before {
				t.Fatalf("destroying fabric %d has caused a reload: %v", neighbour, err)
			}
		}
		if _, err := destroy(f.store, 3); err != nil || f.followed.Here() {
			t.Fatalf("the destroyed fabric is still present: %v", err)
		}
	}
}

// A follower shows the in-memory status that the running fabric reports. That includes the watermark, the time up to which the
// log entries of all locations are applied, but only once the follower has those entries itself.
func TestFollowerMirrorsReportedStatus(t *testing.T) {
	t.Parallel()
	_, running, followed := runAndFollow(t)
	mirror := func(r fabric.Report) {
		data, err := json.Marshal(r)
		noError(t, err)
		var decoded fabric.Report
		noError(t, json.Unmarshal(data, &decoded))
		fabric.Mirror(followed, decoded)
	}
	running.SetStable(running.Seen())
	running.SetWatermark(7)
	running.RefuseWrites("test", "it is leaving")
	r := fabric.ReportOf(running)
	mirror(r)
	s := followed.Status()
	got := fmt.Sprint(s.Stable, s.Watermark, s.Counters, followed.Arrivals(), followed.WritesRefused())
	if want := fmt.Sprint(running.Seen(), clock.Time(7), r.Counters, running.Arrivals(), running.WritesRefused()); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	running.AllowWrites("test")
	r = fabric.ReportOf(running)
	r.Watermark, r.Vector = 9, r.Vector.With(1, r.Vector.At(1)+1)
	mirror(r)
	noError(t, followed.WritesRefused())
	early := followed.Watermark()
	if commit(t, running, insertion("k")); early != 7 || followed.Watermark() != 9 {
		t.Errorf("the watermark is %d before its entry and %d after it", early, followed.Watermark())
	}
}
