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

// In this workload, a shop sells from the same few stocks at every location. No stock may fall below 0.
// Each location holds a share of a stock in escrow (its "rights"), which it may sell without asking the others.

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
			pick(&rng, list).trade(randomTrade(rng.split()))
		}
		w.after(w.shared(&rng, 20_000, 250_000), tick) // a random pause in microseconds; longer in runs with many locations
	}
	w.after(500_000, tick)
}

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

// trade changes a stock, whether its document exists or was removed. A delta of zero removes the document.
func (s *site) trade(key string, delta int64) {
	c := &commit{done: func(bool, clock.Stamp) {}}
	c.prepare = func() (*fabric.Prepared, error) {
		v := s.core.NewView(s.wall())
		r, _, err := v.CounterRights(shopName, key, value.Path{stockField})
		_ = v.Close()
		if err != nil {
			return nil, err
		}
		stock, _ := r.Value.Int64()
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

// countEscrowTransfers counts the transfers of escrow in an entry.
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
func (s *site) checkShop(v *fabric.View) {
	c, ok := v.Collection(shopName)
	if !ok {
		return
	}
	for _, key := range s.w.ledger.Places("", c.Name, c.Generation) { // every key that was ever written
		r, _, err := v.CounterRights(shopName, key, value.Path{stockField})
		got, _ := r.Value.Int64()
		// The ledger is the simulator's record of all commits. Holding adds the logs of former members, which a version vector omits.
		want, _ := check.CounterState(s.w.ledger, c.Name, c.Generation, key, stockField, s.w.ledger.Holding(v.Vector()))
		if err != nil || got != want {
			s.w.fail(check.Bounds, s, "the stock of %s is %d, all changes add up to %d, %v", key, got, want, err)
		}
	}
}

// tamperRights applies the injected bugs that mishandle a transfer of escrow: the giver keeps it, or the receiver gets it early.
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
			if to.up && to.self == c.Ops[0].To && len(to.flight) == 0 && len(to.open) == 0 { // the receiver, if it has no commit in progress
				to.creditEscrowEarly(shop, c, s.self)
			}
		}
	}
}

// creditEscrowEarly adds escrow at a location before the entry that transfers it is applied there.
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
