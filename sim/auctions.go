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

// This workload tests a CRDT for auctions: a maximum that can be sealed. Clients at all simulated locations bid for the same lots by
// raising the field "high", and occasionally one seals it. The highest bid with a timestamp up to the earliest seal wins. If Paris seals
// at time 10, a bid that Tokyo made at time 9 still counts when it arrives, so a sealed result is not final at once. A result that a
// location reports as final must never change.

const (
	lotsName = "lots"
	lotCount = 12
)

func lotKey(n int) string { return fmt.Sprintf("l%02d", n) }

// planAuctions schedules the clients, in microseconds of virtual time. They all work on one lot after another, so that bids race with the
// seal. They stop when fault injection ends (w.healed).
func (w *world) planAuctions() {
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if w.healed {
			return
		}
		if sites := w.writable(); len(sites) > 0 {
			s, currentLot := pick(&rng, sites), int(w.now*lotCount/(w.cfg.Duration.Microseconds()+1))
			if key := lotKey(min(currentLot, lotCount-1)); rng.chance(5) {
				s.sealLot(key)
			} else {
				s.bid(key, rng.split())
			}
			s.checkLots()
		}
		pause := w.shared(&rng, 20_000, 200_000) // random in this range, and scaled up beyond ten locations
		w.after(pause, tick)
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
	var finals [][2]int64 // lot and amount
	for n := range lotCount {
		result, err := v.IncreasingState(lotsName, lotKey(n), "high")
		switch codeOf(err) {
		case "":
		case fabric.NotFound, fabric.CollectionNotFound:
			continue
		}
		if err != nil {
			s.broke("reading lots", err)
			return
		}
		// A mutant is a bug that is injected to prove that the checks catch it. This one treats a sealed lot as final at once.
		finalTooEarly := s.w.mutant == "early-winner" && result.Sealed != 0
		if result.Final || finalTooEarly {
			amount, _ := result.Value.Int64()
			finals = append(finals, [2]int64{int64(n), amount})
		}
	}
	report := func() {
		for _, final := range finals {
			s.w.count.Finals++
			s.w.report.Now = s.w.now
			s.w.ledger.CheckAuctionResult(s.book(), lotsName, lotKey(int(final[0])), final[1])
		}
	}
	if s.w.cfg.Failover && len(finals) > 0 && !s.w.healed {
		s.answer("final", report)
	} else {
		report()
	}
}

// lastBids is an injected bug that rewrites records on their way to the store: a lot keeps only the last bid of each location, as an
// ordinary max CRDT does. That can lose the winner if a seal arrives whose timestamp lies between two bids of one location.
func lastBids(key, record []byte) ([]byte, bool) {
	isDocument := len(key) > layout.PrefixLen && key[layout.PrefixLen] == layout.Documents
	if !isDocument || codec.RecordQuiet(record) { // a quiet record has no CRDT state per field, and so no list of bids
		return record, true
	}
	doc, err := codec.DecodeDocument(slices.Clone(record))
	if err != nil {
		return record, true
	}
	dropped := false
	for _, field := range doc.Root().Children {
		if field.Name != "high" || field.Node.Slots == nil {
			continue
		}
		bids := slices.Clone(field.Node.Slots.Raises)
		field.Node.Slots.Raises = slices.DeleteFunc(field.Node.Slots.Raises, func(a crdt.Candidate) bool {
			return slices.ContainsFunc(bids, func(b crdt.Candidate) bool { return a.Stamp.Origin == b.Stamp.Origin && a.Stamp.Less(b.Stamp) })
		})
		dropped = dropped || len(field.Node.Slots.Raises) < len(bids)
	}
	if !dropped {
		return record, true
	}
	decls, _ := crdt.Declarations{}.With(value.Path{"high"}, crdt.Declaration{Type: crdt.Increasing})
	return codec.AppendDocument(nil, doc, decls), true
}
