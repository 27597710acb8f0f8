package exec

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// canCombine reports whether one record can stand for many rows of a group. It cannot if the group keeps each row.
func (s *collectStep) canCombine() bool {
	return s.gather == nil && !slices.ContainsFunc(s.totals, func(of total) bool {
		_, ok := of.save(of.new())
		return !ok
	})
}

func (of *total) save(a fn.Accumulator) (value.Value, bool) {
	if of.extreme {
		return a.Result(), true
	}
	return fn.SaveState(a)
}

// mergeSaved is add for a combined record, which stands for count rows.
func (s *collectStep) mergeSaved(g *group, count int64, states []value.Value) (bytes int64) {
	g.count += count
	for i, a := range g.totals {
		before := a.Bytes()
		if s.totals[i].extreme {
			a.Add(states[i])
		} else {
			fn.MergeSaved(a, states[i])
		}
		bytes += int64(a.Bytes() - before)
	}
	return bytes
}

// combine replaces the spilled records of each group with one that has the states of its aggregates. The sort is stable, so that
// record precedes the rows that spill later.
func (b *table) combine() error {
	o := b.overflow
	combined := b.t.newRowSorter(spill.Group, o.rows.slots)
	err := o.rows.Finish()
	if err == nil {
		err = o.advance()
	}
	for err == nil && o.more {
		err = b.combineGroup(combined)
	}
	o.rows.Close()
	o.rows = combined
	o.repeats.Combined(combined.Sorter)
	return err
}

// combineGroup writes one combined record. A group for which memory runs short continues in the next one.
func (b *table) combineGroup(to *rowSorter) error {
	o := b.overflow
	var g group
	o.beginGroup()
	for o.inGroup() && (g.bytes <= b.t.share() || b.t.used.Load() < b.t.env.MemoryLimit/allShares*lateShares) {
		if err := b.replayRecord(&g); err != nil {
			return err
		}
	}
	keys := copy(o.row, g.values)
	for i, a := range g.totals {
		o.row[keys+i], _ = b.s.totals[i].save(a)
	}
	b.held -= g.bytes
	b.t.shrink(g.bytes)
	return o.store(to, o.groupKey, o.first, g.count)
}
