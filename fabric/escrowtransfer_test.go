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
	"github.com/selvedge-db/selvedge/value"
)

// stocked gives places a collection with a bounded counter and one document in it.
func stocked(t *testing.T, stock int, names ...string) []*place {
	t.Helper()
	all := together(t, schema.Promises{}, names...)
	create(t, all[0].Fabric, "items", map[string]value.Value{"stock": parse(t, `{"type":"counter","min":0}`)})
	took(t, all[0], fabric.NewWrite(fabric.Insert, "items", "a", parse(t, fmt.Sprintf(`{"stock":%d}`, stock))))
	time.Sleep(time.Second)
	return all
}

// caughtUp waits until a place has what the others had when it was called.
func caughtUp(ctx context.Context, all []*place, at int) (behind []string, err error) {
	for i, p := range all {
		had, _ := p.Known()
		for i != at && !all[at].has(had) {
			if time.Sleep(time.Millisecond); ctx.Err() != nil {
				return []string{p.name}, ctx.Err()
			}
		}
	}
	return nil, nil
}

// sell takes some of the stock, as a reader does that writes back what is left.
func sell(ctx context.Context, p *place, n int) error {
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

func TestRightsComeWhereTheyAreUsed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := stocked(t, 100, "fra", "syd", "tok")
		syd := all[1]
		for i, want := range []time.Duration{2 * oneWay, 0, 0} {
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
				t.Errorf("%s still has %d asks, %v", p.name, n, err)
			}
			_ = v.Close()
		}
	})
}

// TestGiftsAreNotSeen: a sale that has to wait for rights is one message in each feed.
func TestGiftsAreNotSeen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := stocked(t, 10, "fra", "syd", "tok")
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
				t.Errorf("%s tells %q", all[i].name, got)
			}
		}
	})
}

// TestInteractiveSalesGetRights: an interactive transaction that has read the item is not in conflict with the gift that it waits
// for.
func TestInteractiveSalesGetRights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := stocked(t, 10, "fra", "syd")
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

// TestTenPlacesSellOneItem: until the last twentieth of the stock at least 99 of 100 sales are made without a round trip, and
// nothing is sold twice.
func TestTenPlacesSellOneItem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const stock = 2500
		all := stocked(t, stock, "a", "b", "c", "d", "e", "f", "g", "h", "i", "j")
		var sold, away atomic.Int64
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
						away.Add(1)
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
		t.Logf("%d sales had to ask other places", away.Load())
		if away.Load() > stock/100 {
			t.Errorf("%d sales had to ask other places, want at most %d", away.Load(), stock/100)
		}
	})
}

// TestSoldOutIsCertain: a place that has not heard yet of new stock must not say that there is none.
func TestSoldOutIsCertain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := stocked(t, 0, "fra", "syd")
		fra, syd := all[0], all[1]
		took(t, fra, fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"stock":5}`)))
		if err := sell(t.Context(), syd, 2); err != nil {
			t.Errorf("selling what was stocked a moment ago: %v", err)
		}
		time.Sleep(time.Second)
		syd.cut.Store(true)
		took(t, fra, fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"stock":20}`)))
		if err := sell(t.Context(), syd, 9); fabric.CodeOf(err) != fabric.RightsUnreachable {
			t.Errorf("selling what may have come since: %v", err)
		}
	})
}

func TestRightsOfClosedPlaces(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := stocked(t, 10, "fra", "syd", "tok")
		fra, syd, tok := all[0], all[1], all[2]
		if err := sell(t.Context(), syd, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		syd.cut.Store(true)
		if err := sell(t.Context(), tok, 9); fabric.CodeOf(err) != fabric.RightsUnreachable {
			t.Errorf("selling what only a place that is cut off may sell: %v", err)
		}
		end, _ := fra.Known()
		for _, change := range []member.Change{{Kind: member.Evict, Origin: syd.self}, {Kind: member.End, Origin: syd.self, End: end.At(syd.self)}} {
			if err := fra.AppendMember(t.Context(), change); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if err := sell(t.Context(), tok, 9); err != nil {
			t.Errorf("selling what a closed place left: %v", err)
		}
	})
}
