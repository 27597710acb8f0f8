package sim

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/value"
)

// In this workload, clients at all simulated locations (sites) bid for the same lots. The highest bid is a field that can only
// increase, and a client occasionally seals it, which closes it to later bids. Earlier bids may still be on their way from
// other locations, so a sealed result is not final at once. A result that a location reports as final must never change.

const (
	lotsName = "lots"
	lotCount = 12
)

func lotKey(n int) string { return fmt.Sprintf("l%02d", n) }

// planAuctions auctions one lot after another, so that bids race with the seal. It stops when fault injection ends (w.healed).
func (w *world) planAuctions() {
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if w.healed {
			return
		}
		if list := w.writable(); len(list) > 0 {
			s, currentLot := pick(&rng, list), int(w.now*lotCount/(w.cfg.Duration.Microseconds()+1))
			if key := lotKey(min(currentLot, lotCount-1)); rng.chance(5) {
				s.sealLot(key)
			} else {
				s.bid(key, rng.split())
			}
			s.checkLots()
		}
		w.after(w.shared(&rng, 20_000, 200_000), tick) // microseconds; longer in runs with many locations
	}
	w.after(600_000, tick)
}

// bid raises the highest bid that this location sees for a lot by a random amount.
func (s *site) bid(key string, rng random) {
	c := &commit{done: func(bool, clock.Stamp) {}}
	raise := 1 + int64(rng.below(9))
	c.prepare = func() (*fabric.Prepared, error) {
		v := s.core.NewView(s.wall())
		d, _, err := v.Get(lotsName, key)
		_ = v.Close()
		if err != nil {
			return nil, err
		}
		high, _ := value.Lazy(d.Text).Get("high")
		n, _ := high.Int64()
		c.writes = []fabric.Write{fabric.NewWrite(fabric.UpsertPatch, lotsName, key, parse(fmt.Sprintf(`{"high":%d}`, n+raise)))}
		return s.core.Prepare(fabric.Transaction{Writes: c.writes}, s.wall())
	}
	s.submit(c)
}

func (s *site) sealLot(key string) {
	seal := fabric.NewWrite(fabric.SealField, lotsName, key, parse(`{"field":"high"}`))
	s.submit(&commit{done: func(bool, clock.Stamp) {}, prepare: func() (*fabric.Prepared, error) {
		return s.core.Prepare(fabric.Transaction{Writes: []fabric.Write{seal}}, s.wall())
	}})
}

// checkLots checks every result that the location reports as final against the ledger, the simulator's record of all commits.
func (s *site) checkLots() {
	if !s.serves() {
		return
	}
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	for n := range lotCount {
		result, err := v.Increase(lotsName, lotKey(n), "high")
		switch codeOf(err) {
		case "":
		case fabric.NotFound, fabric.CollectionNotFound:
			continue
		}
		if err != nil {
			s.broke("reading lots", err)
			return
		}
		if result.Final || s.w.mutant == "early-winner" && result.Sealed != 0 { // the injected bug treats a sealed lot as final at once
			s.w.count.Finals++
			s.w.report.Now = s.w.now
			amount, _ := result.Value.Int64()
			s.w.ledger.CheckAuctionResult(s.book(), lotsName, lotKey(n), amount) // book is the location's name in the ledger
		}
	}
}

// lastBids injects a bug into writes to the store: a lot keeps only the last bid of each location, as an ordinary max CRDT
// does. key[5], the byte after the fabric's prefix, is the kind of record.
func lastBids(key, record []byte) ([]byte, bool) {
	if len(key) <= 5 || key[5] != layout.Documents || codec.RecordQuiet(record) { // a quiet record has one stamp for all fields, and so no list of bids
		return record, true
	}
	doc, err := codec.DecodeDocument(slices.Clone(record))
	if err != nil {
		return record, true
	}
	dropped := false
	for _, c := range doc.Root().Children {
		if c.Name != "high" || c.Node.Slots == nil {
			continue
		}
		all := slices.Clone(c.Node.Slots.Raises)
		c.Node.Slots.Raises = slices.DeleteFunc(c.Node.Slots.Raises, func(a crdt.Candidate) bool {
			return slices.ContainsFunc(all, func(b crdt.Candidate) bool { return a.Stamp.Origin == b.Stamp.Origin && a.Stamp.Less(b.Stamp) })
		})
		dropped = dropped || len(c.Node.Slots.Raises) < len(all)
	}
	if !dropped {
		return record, true
	}
	decls, _ := crdt.Declarations{}.With(value.Path{"high"}, crdt.Declaration{Type: crdt.Increasing})
	return codec.AppendDocument(nil, doc, decls), true
}
