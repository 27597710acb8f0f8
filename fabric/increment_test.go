package fabric_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// applyAfterHolds passes entries to a RemoteQueue, and returns when it has applied them.
func applyAfterHolds(f *fabric.Fabric, entries []codec.Entry) ([]fabric.Refusal, error) {
	for q := (fabric.RemoteQueue{Fabric: f}); ; entries = nil {
		refused, err := q.Apply(entries)
		released, timeout := q.Waiting()
		if released == nil {
			return refused, err
		}
		select {
		case <-released:
		case <-time.After(timeout):
		}
	}
}

// countingPair is two locations with counters in the collection totals, in virtual time.
type countingPair struct {
	*testing.T
	fra, syd *fabric.Fabric
}

func withCountingPair(t *testing.T, test func(countingPair)) {
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{}, "fra", "syd")
		p := countingPair{t, all[0].Fabric, all[1].Fabric}
		create(t, p.fra, "totals", map[string]value.Value{"n": parse(t, `{"type":"counter"}`), "sum.eur": parse(t, `{"type":"counter","scale":2}`),
			"left": parse(t, `{"type":"counter","min":0}`)})
		p.replicate()
		test(p)
	})
}

func (countingPair) replicate() { time.Sleep(2 * oneWayDelay) }

func (p countingPair) increment(key, amounts string) fabric.Write {
	w := fabric.NewWrite(fabric.Increment, "totals", key, parse(p, amounts))
	w.Silent = true
	return w
}

func (p countingPair) expect(key, want string) {
	p.Helper()
	p.replicate()
	if fra, syd := text(p, p.fra, "totals", key), text(p, p.syd, "totals", key); fra != want || syd != want {
		p.Errorf("%s is %s and %s, want %s", key, fra, syd, want)
	}
}

func (p countingPair) check(_ any, err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p countingPair) begin(writes ...fabric.Write) *fabric.Tx {
	p.Helper()
	tx, err := p.fra.Begin(fabric.TxOptions{})
	p.check(tx, err)
	for _, w := range writes {
		p.check(tx.Write(w))
	}
	return tx
}

func TestFirstIncrementsAddUp(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.fra, fabric.NewWrite(fabric.Insert, "totals", "empty", value.Object()), p.increment("removed", `{"n":50}`))
		commit(p, p.fra, fabric.NewWrite(fabric.Remove, "totals", "removed", value.Null()), p.increment("unset", `{"n":50,"sum":{"eur":1}}`))
		commit(p, p.fra, fabric.NewWrite(fabric.Replace, "totals", "unset", value.Object()))
		p.replicate()
		for _, key := range []string{"absent", "empty", "removed", "unset"} {
			w := p.increment(key, `{"n":1,"sum":{"eur":0.1},"left":1,"of":"x"}`)
			w.Silent = false
			p.check(p.begin(w).Commit(p.Context(), fabric.TxCommit{}))
			commit(p, p.syd, p.increment(key, `{"n":2,"sum":{"eur":0.2},"left":2,"of":"x"}`))
			p.expect(key, `{"left":3,"n":3,"of":"x","sum":{"eur":0.3}}`)
		}
		commit(p, p.fra, fabric.NewWrite(fabric.Insert, "totals", "based", parse(p, `{"n":100}`)))
		commit(p, p.syd, p.increment("based", `{"n":1}`))
		p.expect("based", `{"n":101}`)
		if lost, _, err := p.fra.Conflicts(p.Context(), "", "", 10); err != nil || len(lost) > 0 {
			p.Errorf("conflicts: %v, %v", lost, err)
		}
	})
}

func TestIncrementConflictsOnlyIfObserved(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		for key, observe := range map[string]func(*fabric.Tx){
			"blind": nil,
			"read":  func(tx *fabric.Tx) { _, _, _ = tx.View().Get("totals", "read") },
			"scanned": func(tx *fabric.Tx) {
				_ = tx.View().Each("totals", "", false, func(fabric.Document) bool { return true })
			},
			"refused": func(tx *fabric.Tx) { _, _ = tx.Write(p.increment("refused", `{"n":9007199254740992}`)) },
			"updated": func(tx *fabric.Tx) {
				p.check(tx.Write(fabric.NewWrite(fabric.Update, "totals", "updated", value.Object())))
			},
		} {
			tx := p.begin(p.increment(key, `{"n":1}`), p.increment(key, `{"n":2}`))
			undone := tx.Savepoint()
			p.check(tx.Write(p.increment(key, `{"n":4}`)))
			undone.Rollback()
			undone.Release()
			code, want := fabric.Code(""), `{"n":113}`
			if observe != nil {
				observe(tx)
				code, want = fabric.Conflict, `{"n":110}`
			}
			commit(p, p.syd, p.increment(key, `{"n":10}`))
			commit(p, p.fra, p.increment(key, `{"n":100}`))
			p.replicate()
			if _, err := tx.Commit(p.Context(), fabric.TxCommit{}); fabric.CodeOf(err) != code {
				p.Errorf("%s: %v", key, err)
			}
			p.expect(key, want)
		}
	})
}

func TestBlindIncrementKeepsBounds(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.syd, p.increment("a", `{"left":2}`))
		p.replicate()
		take := p.increment("a", `{"left":-1}`)
		second, third := p.begin(take), p.begin(take)
		commit(p, p.syd, take)
		p.check(second.Commit(p.Context(), fabric.TxCommit{}))
		if _, err := third.Commit(p.Context(), fabric.TxCommit{}); fabric.CodeOf(err) != fabric.OutOfBounds {
			p.Errorf("the third of two: %v", err)
		}
		p.expect("a", `{"left":0}`)
	})
}

// contend reads and rewrites n at fra while syd increments it, calls beforeCommit, and commits. It returns the next attempt after a
// conflict, and nil after a success.
func (p countingPair) contend(tx *fabric.Tx, beforeCommit func()) *fabric.Tx {
	p.Helper()
	doc, _, err := tx.View().Get("totals", "a")
	p.check(doc, err)
	n, _ := parse(p, string(doc.Text)).Get("n")
	p.check(tx.Write(fabric.NewWrite(fabric.Update, "totals", "a", parse(p, fmt.Sprintf(`{"n":%v}`, n.Float64()+100)))))
	commit(p, p.syd, p.increment("a", `{"n":1}`))
	p.replicate()
	beforeCommit()
	if _, err = tx.Commit(p.Context(), fabric.TxCommit{}); fabric.CodeOf(err) != fabric.Conflict {
		p.check(nil, err)
		return nil
	}
	next, err := tx.Again(p.Context())
	p.check(next, err)
	return next
}

func TestRemoteIncrementsWaitForThirdAttempt(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.fra, p.increment("a", `{"n":0}`))
		tx := p.contend(p.contend(p.begin(), func() {}), func() {})
		commit(p, p.syd, p.increment("b", `{"n":1}`))
		p.expect("b", `{"n":1}`)
		if p.contend(tx, func() { commit(p, p.fra, p.increment("b", `{"n":1}`)) }) != nil {
			p.Fatal("the third attempt lost")
		}
		p.expect("a", `{"n":103}`)
	})
}

func TestRemoteIncrementsPassSlowTransaction(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.fra, p.increment("a", `{"n":0}`))
		tx := p.contend(p.contend(p.begin(), func() {}), func() {})
		tx = p.contend(tx, func() {
			time.Sleep(time.Second)
			p.expect("a", `{"n":3}`)
		})
		tx = p.contend(tx, func() { p.expect("a", `{"n":4}`) })
		p.check(nil, tx.Rollback())
	})
}

func TestEndlessRetriesDoNotStallReplication(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.fra, p.increment("a", `{"n":0}`))
		tx := p.contend(p.contend(p.begin(), func() {}), func() {})
		const attempts, perAttempt = 20, 10
		current := 0
		for range attempts {
			for range perAttempt {
				_, _, err := tx.View().Get("totals", "a")
				p.check(nil, err)
				commit(p, p.syd, p.increment("a", `{"n":1}`))
				if p.replicate(); text(p, p.fra, "totals", "a") == text(p, p.syd, "totals", "a") {
					current++
				}
			}
			next, err := tx.Again(p.Context())
			p.check(next, err)
			p.check(nil, tx.Rollback())
			tx = next
		}
		p.check(nil, tx.Rollback())
		if current < attempts*perAttempt/3 {
			p.Errorf("only %d of %d entries were applied without a wait", current, attempts*perAttempt)
		}
	})
}

// The log of syd grants the escrow after an increment that waits for the transaction, so the transaction must let the increment pass.
func TestAttemptThatNeedsEscrowEndsItsHold(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.syd, p.increment("a", `{"n":0}`), p.increment("stock", `{"left":1}`))
		p.replicate()
		tx := p.contend(p.contend(p.begin(), func() {}), func() {})
		commit(p, p.syd, p.increment("a", `{"n":1}`))
		p.check(tx.Write(p.increment("stock", `{"left":-1}`)))
		ctx, cancel := context.WithTimeout(p.Context(), 10*oneWayDelay)
		defer cancel()
		p.check(tx.Commit(ctx, fabric.TxCommit{}))
		p.expect("stock", `{"left":0}`)
	})
}

func TestDeferredEntryIsRefusedWithItsDependency(t *testing.T) {
	t.Parallel()
	withCountingPair(t, func(p countingPair) {
		commit(p, p.fra, p.increment("a", `{"n":0}`))
		tx := p.contend(p.contend(p.begin(), func() {}), func() {})
		totals, _ := p.fra.Collection("totals")
		now := clock.TimeOf(time.Now().UnixMilli())
		malformed := codec.Entry{Stamp: clock.Stamp{Time: now, Origin: 3}, Body: []byte{0xff}}
		held := codec.Entry{Stamp: clock.Stamp{Time: now + 1, Origin: 4}, Deps: p.fra.Seen().With(3, now),
			Body: codec.AppendInsert(nil, "totals", totals.Generation, "a", []byte(`{}`))}
		q := fabric.RemoteQueue{Fabric: p.fra}
		refused, err := q.Apply([]codec.Entry{malformed, held})
		if released, _ := q.Waiting(); err != nil || len(refused) != 2 || released != nil {
			p.Errorf("refused %v, %v; still deferred: %v", refused, err, released != nil)
		}
		p.check(nil, tx.Rollback())
	})
}
