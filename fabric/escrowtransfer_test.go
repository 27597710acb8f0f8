package fabric_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/value"
)

// startWithStock starts locations that share the document items/a, whose counter stock has min 0. The bound is enforced by
// escrow: a location may subtract only its own share (its rights), and must ask the others for more.
func startWithStock(t *testing.T, stock int, names ...string) []*testLocation {
	t.Helper()
	all := startLocations(t, schema.Promises{}, names...)
	create(t, all[0].Fabric, "items", map[string]value.Value{"stock": parse(t, `{"type":"counter","min":0}`)})
	timedCommit(t, all[0], fabric.NewWrite(fabric.Insert, "items", "a", parse(t, fmt.Sprintf(`{"stock":%d}`, stock))))
	time.Sleep(time.Second)
	return all
}

// awaitCatchUp waits until all[at] has applied the current entries of each other location.
func awaitCatchUp(ctx context.Context, all []*testLocation, at int) (behind []string, err error) {
	for i, p := range all {
		had, _ := p.Known()
		for i != at && !all[at].hasApplied(had) {
			if time.Sleep(time.Millisecond); ctx.Err() != nil {
				return []string{p.name}, ctx.Err()
			}
		}
	}
	return nil, nil
}

// sell subtracts n from the stock by read-modify-write, and retries on revision conflicts.
func sell(ctx context.Context, p *testLocation, n int) error {
	for {
		d, _, err := p.Get(ctx, "items", "a")
		if err != nil {
			return err
		}
		var was int
		if _, err := fmt.Sscanf(string(d.Text), `{"stock":%d}`, &was); err != nil {
			return err
		}
		doc, _ := value.Parse(fmt.Appendf(nil, `{"stock":%d}`, was-n), value.DefaultLimits)
		w := fabric.NewWrite(fabric.Update, "items", "a", doc)
		w.IfRev = d.Rev()
		if _, err = p.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}}); fabric.CodeOf(err) != fabric.RevConflict {
			return err
		}
	}
}

func TestEscrowMovesToTheWritingLocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 100, "fra", "syd", "tok")
		syd := all[1]
		for i, want := range []time.Duration{2 * oneWayDelay, 0, 0} {
			began := time.Now()
			if err := sell(t.Context(), syd, 3); err != nil {
				t.Fatal(err)
			}
			if d := time.Since(began); d < want || d > want+10*time.Millisecond {
				t.Errorf("sale %d took %v, want %v", i, d, want)
			}
		}
		time.Sleep(time.Second)
		v := all[2].View()
		r, bounded, err := v.CounterRights("items", "a", value.Path{"stock"})
		// The fields are the value, min, max, this location's share, and all nonzero shares. A share is {location, may subtract, may add}.
		if got := fmt.Sprint(r, bounded, err); got != "{91 0 null {tok 0 null} [{fra 50 null} {syd 41 null}]} true <nil>" {
			t.Errorf("tok says of the rights: %s", got)
		}
		_ = v.Close()
		if err := sell(t.Context(), syd, 92); fabric.CodeOf(err) != fabric.OutOfBounds {
			t.Errorf("selling more than there is: %v", err)
		}
		if err := sell(t.Context(), syd, 91); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		for _, p := range all {
			if got := text(t, p.Fabric, "items", "a"); got != `{"stock":0}` {
				t.Errorf("%s shows %s", p.name, got)
			}
			v := p.View()
			if n, err := v.Count(fabric.OwnersCollection); n != 0 || err != nil {
				t.Errorf("%s still has %d escrow requests, %v", p.name, n, err)
			}
			_ = v.Close()
		}
	})
}

// Escrow transfers do not appear in change feeds: a sale that needs one is still a single message.
func TestFeedsOmitEscrowTransfers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 10, "fra", "syd", "tok")
		feeds := make([]*fabric.Feed, len(all))
		for i, p := range all {
			var err error
			if feeds[i], err = p.Core().Changes(mustToken(t, "now"), "items"); err != nil {
				t.Fatal(err)
			}
		}
		if err := sell(t.Context(), all[1], 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for i, feed := range feeds {
			if got := describe(ready(t, feed)); got != "write items/a ;" {
				t.Errorf("the feed of %s has %q", all[i].name, got)
			}
		}
	})
}

// An interactive transaction that has read the item does not conflict with the escrow transfer that it waits for.
func TestInteractiveTransactionAcquiresEscrow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 10, "fra", "syd")
		tx, err := all[1].Begin(fabric.TxOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := tx.View().Get("items", "a"); err != nil {
			t.Fatal(err)
		}
		if _, err := tx.Write(fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"stock":4}`))); err != nil {
			t.Fatal(err)
		}
		if _, err := tx.Commit(t.Context(), fabric.TxCommit{}); err != nil {
			t.Error(err)
		}
		if got := text(t, all[1].Fabric, "items", "a"); got != `{"stock":4}` {
			t.Errorf("the item is %s", got)
		}
	})
}

// Ten locations sell the same item. Until the last 5% of the stock, at most about 1% of the sales need a round trip. Nothing is oversold.
func TestTenPlacesSellOneItem(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	synctest.Test(t, func(t *testing.T) {
		const stock = 2500
		all := startWithStock(t, stock, "a", "b", "c", "d", "e", "f", "g", "h", "i", "j")
		var sold, remoteSales atomic.Int64
		var work sync.WaitGroup
		for _, p := range all {
			work.Go(func() {
				for {
					began := time.Now()
					err := sell(t.Context(), p, 1)
					if fabric.CodeOf(err) == fabric.OutOfBounds {
						return
					}
					if err != nil {
						t.Errorf("%s: %v", p.name, err)
						return
					}
					if n := sold.Add(1); time.Since(began) > 0 && n < stock*95/100 {
						remoteSales.Add(1)
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		work.Wait()
		time.Sleep(time.Second)
		if got := text(t, all[3].Fabric, "items", "a"); sold.Load() != stock || got != `{"stock":0}` {
			t.Errorf("%d of %d were sold, and %s is left", sold.Load(), stock, got)
		}
		t.Logf("%d sales had to ask other places", remoteSales.Load())
		if remoteSales.Load() > stock/100 {
			t.Errorf("%d sales had to ask other places, want at most %d", remoteSales.Load(), stock/100)
		}
	})
}

// A location that has not yet received a restock must not report the item as sold out.
func TestOutOfBoundsIsReportedOnlyAfterCatchUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 0, "fra", "syd")
		fra, syd := all[0], all[1]
		timedCommit(t, fra, fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"stock":5}`)))
		if err := sell(t.Context(), syd, 2); err != nil {
			t.Errorf("selling what was stocked a moment ago: %v", err)
		}
		time.Sleep(time.Second)
		syd.partitioned.Store(true)
		timedCommit(t, fra, fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"stock":20}`)))
		if err := sell(t.Context(), syd, 9); fabric.CodeOf(err) != fabric.RightsUnreachable {
			t.Errorf("selling while cut off from a possible restock: %v", err)
		}
	})
}

// The escrow share of an evicted location becomes available to the others.
func TestEscrowOfEvictedLocationIsInherited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startWithStock(t, 10, "fra", "syd", "tok")
		fra, syd, tok := all[0], all[1], all[2]
		if err := sell(t.Context(), syd, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		syd.partitioned.Store(true)
		if err := sell(t.Context(), tok, 9); fabric.CodeOf(err) != fabric.RightsUnreachable {
			t.Errorf("selling what only a place that is cut off may sell: %v", err)
		}
		end, _ := fra.Known()
		// Evict syd, and complete the eviction by recording where its log ends.
		for _, change := range []member.Change{{Kind: member.Evict, Origin: syd.self}, {Kind: member.End, Origin: syd.self, End: end.At(syd.self)}} {
			if err := fra.AppendMember(t.Context(), change); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if err := sell(t.Context(), tok, 9); err != nil {
			t.Errorf("selling the share of an evicted location: %v", err)
		}
	})
}
