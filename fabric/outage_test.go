package fabric_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// cutOff partitions a location from the network, and marks it unreachable at the others.
func cutOff(all []*testLocation, target *testLocation) {
	target.partitioned.Store(true)
	for _, p := range all {
		if p != target {
			p.Fabric.SetOutage(fabric.Outage{Unreachable: []clock.Origin{target.self}, Silent: []clock.Origin{target.self}})
		}
	}
}

func upsertAt(ctx context.Context, t *testing.T, p *testLocation, key, doc string) error {
	t.Helper()
	_, err := p.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.UpsertPatch, "c", key, parse(t, doc))}})
	return err
}

// TestFailFast sends 100 writes as one request, which all need a location that is known to be unreachable. That location owns
// the documents ("strong"), the unique values ("unique") or the escrow share of a bounded counter ("rights"). In "sold out",
// the sale exceeds the whole stock.
func TestFailFast(t *testing.T) {
	t.Parallel()
	for name, promises := range map[string]schema.Promises{"strong": strongPromises(schema.HomeDocument), "unique": {Unique: [][]string{{"n"}}}, "rights": {}, "sold out": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var all []*testLocation
				write, want := func(ctx context.Context, i int) error {
					return upsertAt(ctx, t, all[1], fmt.Sprint(i), fmt.Sprintf(`{"n":%d}`, i))
				}, fabric.HomeUnreachable
				if promises.Empty() {
					all = startWithStock(t, 10, "fra", "syd", "tok")
					n := map[string]int{"rights": 1, "sold out": 11}[name]
					write, want = func(ctx context.Context, _ int) error { return sell(ctx, all[1], n) }, fabric.RightsUnreachable
				} else {
					all = startLocations(t, promises, "fra", "syd", "tok")
					time.Sleep(time.Second)
				}
				cutOff(all, all[0])
				create(t, all[0].Fabric, "unheard", nil)
				request, began := fabric.FailFast(t.Context()), time.Now()
				for i := range 100 {
					if err := write(request, i); fabric.CodeOf(err) != want || time.Since(began) > time.Second {
						t.Fatalf("write %d after %v: %v", i, time.Since(began), err)
					}
				}
				began = time.Now()
				if err := write(t.Context(), 0); fabric.CodeOf(err) != want || time.Since(began) < 5*time.Second {
					t.Errorf("a write that may wait ended after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}

// The location with the largest escrow share (rights) of a counter is unreachable, so a sale uses the share of another one.
func TestEscrowIsRequestedFromReachableHolder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 100, "fra", "syd", "tok")
		if err := sell(t.Context(), all[1], 10); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		cutOff(all, all[0])
		began := time.Now()
		if err := sell(fabric.FailFast(t.Context()), all[2], 1); err != nil || time.Since(began) > 3*oneWayDelay {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// Location syd requests the ownership (home) of a pinned document and becomes unreachable. Ownership must go to tok, although syd asked first.
func TestOwnershipSkipsUnreachableRequester(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd", "tok")
		fra, syd, tok := all[0], all[1], all[2]
		free := time.Now().Add(time.Second)
		fra.Promises().PinHome("c", "a", 0, func() bool { return time.Now().Before(free) })
		asked := make(chan error, 1)
		go func() { asked <- upsertAt(t.Context(), t, syd, "a", `{"n":1}`) }()
		time.Sleep(500 * time.Millisecond)
		cutOff(all, syd)
		time.Sleep(time.Second)
		if d := timedCommit(t, tok, fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"n":2}`))); d > 3*oneWayDelay {
			t.Errorf("the write took %v", d)
		}
		if err := <-asked; fabric.CodeOf(err) != fabric.HomeUnreachable {
			t.Errorf("the write that was cut off: %v", err)
		}
	})
}

// TestEscrowRequestFromBeforeRestartDoesNotBlock restarts a location during an escrow request. Its next sale must send a new request.
func TestEscrowRequestFromBeforeRestartDoesNotBlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 10, "fra", "syd")
		fra, syd := all[0], all[1]
		syd.partitioned.Store(true)
		sold := make(chan error, 1)
		go func() { sold <- sell(t.Context(), syd, 1) }()
		time.Sleep(100 * time.Millisecond)
		syd.RefuseWrites("dead", "the process has ended") // so the request is not withdrawn
		if err := <-sold; err == nil {
			t.Fatal("a location without rights has sold")
		}
		time.Sleep(11 * time.Second) // fra ignores the request from now on
		if err := fabric.Reopen(syd.Fabric); err != nil {
			t.Fatal(err)
		}
		syd.AllowWrites("dead")
		syd.partitioned.Store(false)
		began := time.Now()
		if err := sell(t.Context(), syd, 1); err != nil || time.Since(began) > 3*oneWayDelay {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		time.Sleep(time.Second)
		if n := fabric.OpenRequests(fra.Fabric); n != 0 {
			t.Errorf("%d requests are left", n)
		}
	})
}

// A strong read that waits for an owning location ends with ErrInherited when that location is evicted and another inherits its documents.
func TestWaitForEvictedHomeEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		fra, syd := all[0], all[1]
		cutOff(all, syd)
		wait, stop := fra.Fabric.Promises().WithHomesReachable(t.Context(), []clock.Origin{syd.self})
		defer stop()
		end, _ := fra.Known()
		for _, change := range []member.Change{{Kind: member.Evict, Origin: syd.self}, {Kind: member.End, Origin: syd.self, End: end.At(syd.self)}} {
			if err := fra.AppendMember(t.Context(), change); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if cause := context.Cause(wait); !errors.Is(cause, fabric.ErrInherited) {
			t.Errorf("the wait has the cause %v", cause)
		}
	})
}

// An insert with a generated key acquires ownership in one round trip.
func TestGeneratedKeyAcquiresOwnershipOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, strongPromises(schema.HomeDocument), "fra", "syd")
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 3*oneWayDelay)
		defer cancel()
		if _, err := all[1].Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", "", parse(t, `{}`))}}); err != nil {
			t.Error(err)
		}
	})
}
