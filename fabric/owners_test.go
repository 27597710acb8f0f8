package fabric_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// oneWayDelay is the replication latency between two locations.
const oneWayDelay = 40 * time.Millisecond

// testLocation is a running fabric at one of several locations, for use in a synctest bubble.
type testLocation struct {
	*fabric.Fabric
	name        string
	self        clock.Origin
	partitioned atomic.Bool // no entries reach or leave the location
}

// startLocations runs a fabric at the named locations, and replicates their logs until the test ends. It creates the collection
// c with the given constraints (promises), owned by the first location.
func startLocations(t *testing.T, promises schema.Promises, names ...string) []*testLocation {
	t.Helper()
	var all []*testLocation
	for i, name := range names {
		f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
			Fresh: func(ctx context.Context) ([]string, error) { return awaitCatchUp(ctx, all, i) }})
		if err != nil {
			t.Fatal(err)
		}
		p := &testLocation{Fabric: f, name: name, self: 1}
		change := member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: name, Address: name + ":1"}
		if i == 0 {
			err = f.Create(t.Context(), change)
		} else {
			p.self = all[0].Core().Members().NextOrigin()
			change.Kind, change.Fabric, change.Origin = member.Join, "", p.self
			err = all[0].AppendMember(t.Context(), change)
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
	promises.Owner = 1
	spec := fabric.CollectionSpec{Name: "c", Type: 2, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}
	if _, err := all[0].CreateCollection(t.Context(), spec, nil); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var wires sync.WaitGroup
	for _, p := range all[1:] {
		transferSnapshot(t, all[0], p)
	}
	for _, from := range all {
		for _, to := range all {
			if from != to {
				wires.Go(func() { replicateLog(ctx, t, from, to) })
			}
		}
	}
	t.Cleanup(func() {
		stop()
		wires.Wait()
		for _, p := range all {
			if err := p.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return all
}

func transferSnapshot(t *testing.T, from, to *testLocation) {
	t.Helper()
	s, err := from.OpenSnapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	for i, last := 0, false; !last; i++ {
		var data []byte
		if data, last, err = s.Chunk(i); err == nil {
			err = to.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), to.self)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// replicateLog sends one location's own log to another, delaying each entry by oneWayDelay.
func replicateLog(ctx context.Context, t *testing.T, from, to *testLocation) {
	type delayedBatch struct {
		entries []codec.Entry
		at      time.Time
	}
	inFlight := make(chan delayedBatch, 10_000)
	var arrival sync.WaitGroup
	defer arrival.Wait()
	defer close(inFlight)
	arrival.Go(func() {
		for p := range inFlight {
			time.Sleep(time.Until(p.at))
			for i := range p.entries {
				for !to.hasApplied(p.entries[i].Deps) && ctx.Err() == nil {
					time.Sleep(time.Millisecond)
				}
				if ctx.Err() != nil {
					return
				}
				if refused, err := applyAfterHolds(to.Fabric, p.entries[i:i+1]); err != nil || len(refused) > 0 {
					t.Errorf("%s to %s: %v %v", from.name, to.name, refused, err)
					return
				}
			}
		}
	})
	at, chain := to.Seen().At(from.self), uint32(0)
	for began := at; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		if from.partitioned.Load() || to.partitioned.Load() {
			continue
		}
		data, _, err := from.ReadLog(from.self, at, 1<<20)
		if err != nil {
			t.Errorf("log of %s: %v", from.name, err)
			return
		}
		if len(data) == 0 {
			continue
		}
		past, err := from.Past(from.self, at)
		if err != nil {
			t.Error(err)
			return
		}
		batch, err := codec.DecodeBatch(data, past)
		if err != nil {
			t.Error(err)
			return
		}
		if at != began && !batch.Follows(chain) {
			t.Errorf("%s to %s: the log of the sender has forked", from.name, to.name)
			return
		}
		last := &batch.Entries[len(batch.Entries)-1]
		at, chain = last.Stamp.Time, last.Chain
		inFlight <- delayedBatch{batch.Entries, time.Now().Add(oneWayDelay)}
	}
}

// hasApplied reports whether the location has applied deps. It ignores members that have left or were evicted, because version vectors omit them.
func (p *testLocation) hasApplied(deps clock.Vector) bool {
	seen, members := p.Known()
	return !slices.ContainsFunc(deps, func(row clock.Row) bool {
		return seen.At(row.Origin) < row.Time && members.StateOf(row.Origin) != member.Closed
	})
}

// timedCommit commits a write and returns how long that took.
func timedCommit(t *testing.T, p *testLocation, w fabric.Write) time.Duration {
	t.Helper()
	began := time.Now()
	if _, err := p.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}}); err != nil {
		t.Fatalf("%s: %v", p.name, err)
	}
	return time.Since(began)
}

// strongPromises declares strong documents, which only one location at a time, their home, may write.
func strongPromises(home string) schema.Promises { return schema.Promises{Home: home} }

// A write of a strong document is immediate at its home. Elsewhere it takes one round trip, which also moves the home to the writer.
func TestHomeFollowsDemand(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd", "tok")
		fra, syd := all[0], all[1]
		if d := timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"n":0}`))); d > 0 {
			t.Errorf("the first write at the home took %v", d)
		}
		remoteLatency := timedCommit(t, syd, fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":1}`)))
		if remoteLatency < 2*oneWayDelay || remoteLatency > 2*oneWayDelay+10*time.Millisecond {
			t.Errorf("the first write elsewhere took %v, one round trip is %v", remoteLatency, 2*oneWayDelay)
		}
		if d := timedCommit(t, syd, fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":2}`))); d > 0 {
			t.Errorf("the next write there took %v", d)
		}
		time.Sleep(time.Second)
		for _, p := range all {
			if home, err := p.Promises().Home("c", "a"); home != syd.self || err != nil {
				t.Errorf("%s says that the home is %v, %v", p.name, home, err)
			}
			if got := text(t, p.Fabric, "c", "a"); got != `{"n":2}` {
				t.Errorf("%s shows %s", p.name, got)
			}
		}
	})
}

// TestStrongIncrementsAreNotLost runs concurrent read-modify-write increments at three locations. Merging would lose most of them.
func TestStrongIncrementsAreNotLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd", "tok")
		timedCommit(t, all[0], fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"n":0}`)))
		const perLocation = 20
		var work sync.WaitGroup
		for _, p := range all {
			work.Go(func() {
				for n := 0; n < perLocation; {
					d, found, err := p.Get(t.Context(), "c", "a")
					if !found && err == nil {
						time.Sleep(time.Millisecond)
						continue
					}
					var was int
					if err == nil {
						_, err = fmt.Sscanf(string(d.Text), `{"n":%d}`, &was)
					}
					if err != nil {
						t.Error(err)
						return
					}
					w := fabric.NewWrite(fabric.Replace, "c", "a", parse(t, fmt.Sprintf(`{"n":%d}`, was+1)))
					w.IfRev = d.Rev()
					_, err = p.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
					if err == nil {
						n++
					} else if err != nil && fabric.CodeOf(err) != fabric.RevConflict {
						t.Errorf("%s: %v", p.name, err)
						return
					}
				}
			})
		}
		work.Wait()
		time.Sleep(time.Second)
		for _, p := range all {
			if got, want := text(t, p.Fabric, "c", "a"), fmt.Sprintf(`{"n":%d}`, 3*perLocation); got != want {
				t.Errorf("%s shows %s, want %s", p.name, got, want)
			}
		}
	})
}

// Transactions that acquire the ownership of two documents in opposite orders must all commit.
func TestOwnershipRequestsDoNotDeadlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd", "tok")
		var work sync.WaitGroup
		for i, p := range all {
			work.Go(func() {
				for n := range 10 {
					a := fabric.NewWrite(fabric.Upsert, "c", "a", parse(t, fmt.Sprintf(`{"by":"%s%d"}`, p.name, n)))
					b := fabric.NewWrite(fabric.Upsert, "c", "b", a.Document)
					w := []fabric.Write{a, b}
					if i == 1 {
						w = []fabric.Write{b, a}
					}
					if _, err := p.Commit(t.Context(), fabric.Transaction{Writes: w}); err != nil {
						t.Errorf("%s: %v", p.name, err)
					}
				}
			})
		}
		work.Wait()
		time.Sleep(time.Second)
		for _, p := range all {
			if a, b := text(t, p.Fabric, "c", "a"), text(t, p.Fabric, "c", "b"); a != b || a == "" {
				t.Errorf("%s shows %s and %s", p.name, a, b)
			}
		}
	})
}

// When several locations insert the same unique e-mail address concurrently, exactly one succeeds.
func TestConcurrentUniqueInsertsHaveOneWinner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{Unique: [][]string{{"email"}}}, "fra", "syd", "tok")
		for round := range 5 {
			var work sync.WaitGroup
			var mu sync.Mutex
			won := 0
			for _, p := range all {
				work.Go(func() {
					doc := parse(t, fmt.Sprintf(`{"email":"ana%d@example.com"}`, round))
					_, err := p.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", p.name+fmt.Sprint(round), doc)}})
					mu.Lock()
					defer mu.Unlock()
					if err == nil {
						won++
					} else if fabric.CodeOf(err) != fabric.UniqueViolated {
						t.Errorf("%s: %v", p.name, err)
					}
				})
			}
			work.Wait()
			if won != 1 {
				t.Errorf("%d places have registered one address", won)
			}
		}
		time.Sleep(time.Second)
		for _, p := range all {
			v := p.View()
			if n, err := v.Count("c"); n != 5 || err != nil {
				t.Errorf("%s has %d documents, %v", p.name, n, err)
			}
			if n, err := v.Count(fabric.OwnersCollection); n != 0 || err != nil {
				t.Errorf("%s still has %d ownership records, %v", p.name, n, err)
			}
			_ = v.Close()
		}
	})
}

// One location removes a document and reuses its unique address. A later update at a partitioned location resurrects the
// document, which must come back without the address.
func TestRemovedDocumentsComeBackWithoutTheirUniqueValues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{Unique: [][]string{{"email"}}}, "fra", "syd")
		fra, syd := all[0], all[1]
		timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", "ana", parse(t, `{"email":"a@example.com","city":"Bonn"}`)))
		time.Sleep(time.Second)
		syd.partitioned.Store(true)
		timedCommit(t, fra, fabric.NewWrite(fabric.Remove, "c", "ana", parse(t, `null`)))
		timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", "ben", parse(t, `{"email":"a@example.com"}`)))
		time.Sleep(time.Second)
		timedCommit(t, syd, fabric.NewWrite(fabric.Update, "c", "ana", parse(t, `{"city":"Köln"}`)))
		syd.partitioned.Store(false)
		time.Sleep(time.Second)
		for _, p := range all {
			if got := text(t, p.Fabric, "c", "ana"); got != `{"city":"Köln"}` {
				t.Errorf("%s: the document that came back is %s", p.name, got)
			}
			if got := text(t, p.Fabric, "c", "ben"); got != `{"email":"a@example.com"}` {
				t.Errorf("%s: the document that took the address is %s", p.name, got)
			}
		}
	})
}

// When a document's home is evicted, its successor inherits the ownership, and writes resume.
func TestSuccessorInheritsOwnershipAfterEviction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd", "tok")
		fra, syd, tok := all[0], all[1], all[2]
		timedCommit(t, syd, fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"n":0}`)))
		time.Sleep(time.Second)
		syd.partitioned.Store(true)
		ctx, done := context.WithTimeout(t.Context(), time.Second)
		defer done()
		_, err := tok.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":1}`))}})
		if fabric.CodeOf(err) != fabric.HomeUnreachable {
			t.Errorf("a write of a document whose home is cut off: %v", err)
		}
		end, _ := fra.Known()
		for _, change := range []member.Change{{Kind: member.Evict, Origin: syd.self}, {Kind: member.End, Origin: syd.self, End: end.At(syd.self)}} {
			if err := fra.AppendMember(t.Context(), change); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if d := timedCommit(t, tok, fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":2}`))); d < 2*oneWayDelay {
			t.Errorf("a document was written %v after its home was closed, without asking the heir", d)
		}
		time.Sleep(time.Second)
		if home, err := fra.Promises().Home("c", "a"); home != tok.self || err != nil || text(t, fra.Fabric, "c", "a") != `{"n":2}` {
			t.Errorf("the home is %v, %v, the document %s", home, err, text(t, fra.Fabric, "c", "a"))
		}
	})
}

// TestMoveHomeAndTruncateStrongCollection moves a home explicitly, and then truncates the collection at a location that owns none of its documents.
func TestMoveHomeAndTruncateStrongCollection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd", "tok")
		fra, syd, tok := all[0], all[1], all[2]
		timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"n":0}`)))
		timedCommit(t, syd, fabric.NewWrite(fabric.Insert, "c", "b", parse(t, `{"n":0}`)))
		if err := tok.Fabric.Promises().MoveHome(t.Context(), "c", "a", "syd"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		in, _ := fra.Collection("c")
		if h, err := fra.Fabric.Promises().CountHomes(in); err != nil || h.Owner != fra.self || h.Transferred[syd.self] != 2 || len(h.Waiting) > 0 {
			t.Errorf("homes: %+v, %v", h, err)
		}
		if err := tok.Truncate(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, p := range all {
			v := p.View()
			if n, err := v.Count("c"); n != 0 || err != nil {
				t.Errorf("%s still has %d documents, %v", p.name, n, err)
			}
			_ = v.Close()
		}
	})
}

// The fields of a compound unique key merge as a unit, so an update of country also rewrites email and must reserve its value.
// Meanwhile another location changes email and tries to reuse the old value.
func TestRewrittenFieldsAreReserved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{Unique: [][]string{{"email"}, {"country", "email"}}}, "fra", "syd")
		fra, syd := all[0], all[1]
		timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "c", "d", parse(t, `{"country":"de","email":"v"}`)))
		time.Sleep(time.Second)
		var work sync.WaitGroup
		work.Go(func() { timedCommit(t, syd, fabric.NewWrite(fabric.Update, "c", "d", parse(t, `{"country":"fr"}`))) })
		work.Go(func() {
			time.Sleep(oneWayDelay + oneWayDelay/2) // fra has let syd use the new pair, and syd does not know yet
			timedCommit(t, fra, fabric.NewWrite(fabric.Update, "c", "d", parse(t, `{"email":"x"}`)))
			e := fabric.NewWrite(fabric.Insert, "c", "e", parse(t, `{"country":"it","email":"v"}`))
			if _, err := fra.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{e}}); fabric.CodeOf(err) != fabric.UniqueViolated {
				t.Errorf("syd has written the address again, and fra gives it to another document: %v", err)
			}
		})
		work.Wait()
		time.Sleep(time.Second)
		for _, p := range all {
			if d, e := text(t, p.Fabric, "c", "d"), text(t, p.Fabric, "c", "e"); d != `{"country":"fr","email":"v"}` || e != "" {
				t.Errorf("%s shows %s and %s", p.name, d, e)
			}
		}
	})
}

// Failed writes leave no ownership records: neither an update of a missing document, nor an insert of a unique value whose owner is unreachable.
func TestFailedWritesLeaveNoOwnershipRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		_, err := all[1].Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, "c", "none", parse(t, `{}`))}})
		if fabric.CodeOf(err) != fabric.NotFound {
			t.Errorf("an update of a missing document: %v", err)
		}
		time.Sleep(5 * time.Second)
		expectNoOwnershipRecords(t, all)
	})
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{Unique: [][]string{{"email"}}}, "fra", "syd")
		all[0].partitioned.Store(true)
		ctx, done := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer done()
		_, err := all[1].Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"email":"v"}`))}})
		if fabric.CodeOf(err) != fabric.HomeUnreachable {
			t.Errorf("an insert while the owner is cut off: %v", err)
		}
		all[0].partitioned.Store(false)
		time.Sleep(5 * time.Second)
		expectNoOwnershipRecords(t, all)
	})
}

func expectNoOwnershipRecords(t *testing.T, all []*testLocation) {
	t.Helper()
	for _, p := range all {
		v := p.View()
		if n, err := v.Count(fabric.OwnersCollection); n != 0 || err != nil {
			t.Errorf("%s still has %d ownership records, %v", p.name, n, err)
		}
		_ = v.Close()
	}
}
