package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This workload tests bounded counters. A shop sells from the same few stocks at every simulated location (site), and no stock may
// fall below 0. Each location holds a share of a stock in escrow, which the API calls its rights. With a stock of 10 split 6 to 4,
// the first location may sell 6 without coordination. To sell more, it needs a transfer (crdt.OpGive) from the second.

const (
	shopName   = "shop"
	stockField = "stock"
)

func shopDeclarations() map[string]value.Value {
	return map[string]value.Value{stockField: parse(`{"type":"counter","min":0}`)}
}

// planShop schedules purchases and restocking at all locations, until fault injection ends (w.healed).
func (w *world) planShop() {
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if w.healed {
			return
		}
		if list := w.writable(); len(list) > 0 {
			pick(&rng, list).changeStock(randomTrade(rng.split()))
		}
		pauseMicros := w.shared(&rng, 20_000, 250_000) // random in this range, and scaled up in runs with many locations
		w.after(pauseMicros, tick)
	}
	w.after(500_000, tick)
}

// randomTrade picks one of three stocks, and a sale (delta < 0), a restocking (delta > 0) or a removal (0).
func randomTrade(rng random) (key string, delta int64) {
	key, delta = fmt.Sprint("s", rng.below(3)), -1-int64(rng.below(5))
	if rng.chance(35) {
		delta = 1 + int64(rng.below(12))
	}
	if rng.chance(6) {
		delta = 0
	}
	return key, delta
}

// changeStock changes a stock, whether its document exists or was removed. A delta of zero removes the document.
// Otherwise it writes the new total, and checks that the database has logged that write as an increment by delta.
func (s *site) changeStock(key string, delta int64) {
	c := &commit{done: func(bool, clock.Stamp) {}}
	c.prepare = func() (*fabric.Prepared, error) {
		v := s.core.NewView(s.wall())
		counter, _, err := v.CounterRights(shopName, key, value.Path{stockField})
		_ = v.Close()
		if err != nil {
			return nil, err
		}
		stock, _ := counter.Value.Int64()
		c.writes = []fabric.Write{fabric.NewWrite(fabric.UpsertPatch, shopName, key, parse(fmt.Sprintf(`{"stock":%d}`, stock+delta)))}
		return s.core.Prepare(fabric.Transaction{Writes: c.writes}, s.wall())
	}
	c.judge = func(e *check.Entry) { // verifies the committed log entry
		s.w.count.Traded++
		if got := counterDelta(e); got != delta {
			s.w.fail(check.Bounds, s, "changing the stock of %s by %d changed it by %d", key, delta, got)
		}
	}
	if delta == 0 {
		remove := fabric.NewWrite(fabric.Remove, shopName, key, value.Value{})
		remove.IgnoreAbsent = true
		c.writes = []fabric.Write{remove}
		c.prepare = func() (*fabric.Prepared, error) {
			return s.core.Prepare(fabric.Transaction{Writes: c.writes}, s.wall())
		}
	}
	s.submit(c)
}

func counterDelta(e *check.Entry) (sum int64) {
	for i := range e.Changes {
		for _, op := range e.Changes[i].Ops {
			if op.Kind == crdt.OpCount {
				sum += op.Number
			}
		}
	}
	return sum
}

// countEscrowTransfers counts the transfers of escrow in a log entry, for the run's statistics.
func (s *site) countEscrowTransfers(e *check.Entry) {
	for i := range e.Changes {
		for _, op := range e.Changes[i].Ops {
			if op.Kind == crdt.OpGive {
				s.w.count.RightsGiven++
			}
		}
	}
}

// checkShop compares every stock at a location with the sum of all its changes, including those of removed documents.
// The changes come from the ledger, the simulator's own record of all commits.
func (s *site) checkShop(v *fabric.View) {
	c, ok := v.Collection(shopName)
	if !ok {
		return
	}
	for _, key := range s.w.ledger.Places("", c.Name, c.Generation) { // every key that was ever written
		counter, _, err := v.CounterRights(shopName, key, value.Path{stockField})
		got, _ := counter.Value.Int64()
		// The view's version vector omits replicas that have left the fabric. Holding adds their commits.
		applied := s.w.ledger.Holding(v.Vector())
		want, _ := check.CounterState(s.w.ledger, c.Name, c.Generation, key, stockField, applied)
		if err != nil || got != want {
			s.w.fail(check.Bounds, s, "the stock of %s is %d, all changes add up to %d, %v", key, got, want, err)
		}
	}
}

// tamperRights injects the bug that w.mutant names into a transfer of escrow that s is about to commit, to show that the simulator's
// checks catch it. With "kept-rights" the giver logs the transfer but does not update its own document. With "early-rights" the
// receiver gets the escrow before the transfer has committed.
func (w *world) tamperRights(s *site, p *fabric.Prepared) {
	if w.mutant != "kept-rights" && w.mutant != "early-rights" {
		return
	}
	changes, err := codec.DecodeChanges(p.Body)
	if err != nil {
		return
	}
	v := s.core.NewView(s.wall())
	shop, ok := v.Collection(shopName)
	_ = v.Close()
	for i := range changes {
		c := &changes[i]
		if !ok || c.Kind != codec.Document || c.Collection != shopName || len(c.Ops) == 0 || c.Ops[0].Kind != crdt.OpGive {
			continue
		}
		key := layout.NewKeys(fabricNumber).Document(nil, shop.Number, c.Key)
		if w.mutant == "kept-rights" {
			p.Puts = slices.DeleteFunc(p.Puts, func(put sequencer.Put) bool { return bytes.Equal(put.Key, key) })
			continue
		}
		for _, to := range w.sites {
			isReceiver := to.up && to.self == c.Ops[0].To
			if isReceiver && len(to.flight) == 0 && len(to.open) == 0 { // it has no commit in progress
				to.creditEscrowEarly(shop, c, s.self)
			}
		}
	}
}

// creditEscrowEarly writes a transfer of escrow straight to the receiver's disk, before replication delivers it.
func (s *site) creditEscrowEarly(shop *fabric.Collection, c *codec.Change, from clock.Origin) {
	v := s.core.NewView(s.wall())
	localShop, ok := v.Collection(shopName)
	_ = v.Close()
	if !ok {
		return
	}
	key := layout.NewKeys(fabricNumber).Document(nil, localShop.Number, c.Key)
	record, found, err := s.disk.Get(key)
	if err != nil || !found {
		return
	}
	doc, err := codec.DecodeDocument(slices.Clone(record))
	if err != nil {
		return
	}
	if _, err := doc.Merge(clock.Stamp{Time: 1, Origin: from}, nil, c.Ops[0], nil); err != nil {
		return
	}
	batch := s.disk.NewBatch()
	batch.Set(key, codec.AppendDocument(nil, doc, shop.CRDT))
	if _, err := s.disk.Apply(batch); err == nil {
		_ = s.disk.Sync()
	}
}
