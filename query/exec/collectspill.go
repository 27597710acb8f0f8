package exec

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/value"
)

// overflow has the rows that a full table of groups did not take. It stores the evaluated keys and arguments of each, so each expression
// runs once, and each aggregate sees its rows in their order. A record's key begins with a hash, which decides nearly all comparisons.
type overflow struct {
	rows    *rowSorter
	replay  collectStep    // aggregates stored rows
	row     []value.Value  // the keys, a value for each aggregate, and one for INTO
	count   int            // the position of the next row; those of the table's groups are lower
	hash    uint32         // of the current row's keys
	inTable spill.Filter   // the hashes of the table's groups
	repeats *spill.Repeats // nil if rows cannot be combined
	// The table's groups take rows until it holds sealAt bytes, which only growing aggregates and INTO reach.
	sealAt int64
	// overlaps says that rows may belong to groups of the table. Otherwise the lookups are saved.
	overlaps bool

	key, payload []byte // the first row that nextGroup has not used
	more         bool
	groupKey     []byte
	first        int        // the position of the first row of the current group
	at           int        // the next group of the table, once all rows are used
	ordered      *rowSorter // the finished groups by position; nil if their order does not matter
}

const hashBytes = 4

func newOverflow(b *table) *overflow {
	o := &overflow{replay: *b.s, count: len(b.groups), sealAt: b.held + b.t.share(), row: make([]value.Value, len(b.s.keys)),
		hash: spill.Hash(b.room), inTable: b.filter()}
	stored := func() closure.Eval {
		slot := len(o.row)
		o.row = append(o.row, value.Null())
		return func(_ *closure.Env, row []value.Value) value.Value { return row[slot] }
	}
	o.replay.totals = slices.Clone(b.s.totals)
	for i := range o.replay.totals {
		o.replay.totals[i].arg = stored()
	}
	if b.s.gather != nil {
		o.replay.gather, o.replay.made = stored(), false
	}
	if b.s.canCombine() {
		o.repeats = &spill.Repeats{}
	}
	slots := make([]int, len(o.row))
	for i := range slots {
		slots[i] = i
	}
	o.rows = b.t.newRowSorter(spill.Group, slots)
	return o
}

func (b *table) filter() spill.Filter {
	f := spill.NewFilter(len(b.places))
	for key := range b.places {
		f.Add(spill.Hash([]byte(key)))
	}
	return f
}

// find looks up the group of the keys that were just computed.
func (b *table) find() (at int32, found bool) {
	if o := b.overflow; o != nil {
		if o.hash = spill.Hash(b.room); !o.inTable.MayHave(o.hash) {
			return 0, false
		}
	}
	at, found = b.places[string(b.room)]
	return at, found
}

// overflows reports whether the current row must spill. found says whether the table has its group. Once a row of a group has
// spilled, all later ones do.
func (b *table) overflows(found bool) bool {
	if b.overflow == nil {
		if len(b.s.keys) == 0 || !b.t.mustSpill(b.held, 0, spillShares) {
			return false
		}
		b.overflow = newOverflow(b)
	}
	if b.held > b.overflow.sealAt {
		b.overflow.overlaps = true
	}
	return !found || b.overflow.overlaps
}

// spillRow stores a row whose keys were just computed. It leaves out the values that nothing reads.
func (b *table) spillRow(row []value.Value) error {
	s, o := b.s, b.overflow
	for i, out := range s.outs {
		if out >= 0 {
			o.row[i] = b.values[i]
		}
	}
	for i := range s.totals {
		of, to := &s.totals[i], &o.row[len(s.keys)+i]
		if of.arg != nil {
			*to = of.arg(&b.t.env, row)
		}
		if of.arg == nil || of.counts {
			*to = value.Bool(true)
		}
	}
	if s.gather != nil {
		o.row[len(o.row)-1] = s.gather(&b.t.env, row)
	}
	o.groupKey = append(binary.BigEndian.AppendUint32(o.groupKey[:0], o.hash), b.room...)
	err := o.store(o.rows, o.groupKey, o.count, 0)
	if o.count++; err == nil && o.repeats != nil && o.repeats.Add(o.rows.Sorter, o.hash) {
		return b.combine()
	}
	return err
}

// store adds o.row as a record. combined is the number of rows whose aggregated states it has, or 0 if it has the arguments of one.
func (o *overflow) store(to *rowSorter, key []byte, position int, combined int64) error {
	var prefix [2 * binary.MaxVarintLen64]byte
	return to.add(key, binary.AppendUvarint(binary.AppendUvarint(prefix[:0], uint64(position)), uint64(combined)), o.row)
}

// adoptOverflow takes over the flushed rows of another task's table.
func (b *table) adoptOverflow(other *overflow) {
	if b.overflow == nil {
		b.overflow = newOverflow(b)
	}
	b.overflow.overlaps = true
	b.overflow.rows.Adopt(other.rows.Sorter)
}

func (o *overflow) advance() (err error) {
	if o.key, o.payload, o.more, err = o.rows.Next(); !o.more {
		o.rows.Close()
	}
	return err
}

func (o *overflow) close() {
	o.rows.Close()
	if o.ordered != nil {
		o.ordered.Close()
	}
}

// nextGroup finishes a group, and sets overflow.first. Groups with spilled rows come first. The caller counts the group's memory from
// now on. A group without rows is the end.
func (b *table) nextGroup(g *group) (err error) {
	o := b.overflow
	if *g = (group{}); o.more {
		err = b.replayGroup(g)
	}
	for ; g.count == 0 && o.at < len(b.groups); o.at++ {
		*g, o.first, b.groups[o.at] = b.groups[o.at], o.at, group{}
	}
	if g.count == 0 {
		b.releaseGroups()
	}
	b.held -= g.bytes
	b.t.shrink(g.bytes)
	return err
}

func (o *overflow) beginGroup()   { o.groupKey = append(o.groupKey[:0], o.key...) }
func (o *overflow) inGroup() bool { return o.more && bytes.Equal(o.key, o.groupKey) }

// replayGroup aggregates the spilled rows of the next key. It continues the table's group, if there is one.
func (b *table) replayGroup(g *group) error {
	o := b.overflow
	if o.beginGroup(); o.inTable.MayHave(binary.BigEndian.Uint32(o.key)) {
		if at, ok := b.places[string(o.key[hashBytes:])]; ok {
			*g, o.first, b.groups[at] = b.groups[at], int(at), group{}
		}
	}
	for {
		if err := b.replayRecord(g); err != nil || !o.inGroup() {
			return err
		}
	}
}

// replayRecord adds the current record to a group, and advances.
func (b *table) replayRecord(g *group) error {
	o := b.overflow
	position, n := binary.Uvarint(o.payload)
	combined, m := binary.Uvarint(o.payload[n:])
	o.rows.decode(o.payload[n+m:], o.row)
	keys, grown := len(b.s.keys), int64(0)
	if g.count == 0 {
		if len(b.s.totals) > 0 {
			*g = b.s.newGroup()
		}
		b.values = append(b.values[:0], o.row[:keys]...)
		g.values, o.first, grown = b.values, int(position), int64(len(o.key)+len(o.payload)) // its values keep the payload alive
	}
	if combined > 0 {
		grown += b.s.mergeSaved(g, int64(combined), o.row[keys:])
	} else {
		grown += o.replay.add(b.t, &b.arena, g, o.row)
	}
	g.bytes += grown
	b.held += grown
	if err := b.t.grow(grown); err != nil {
		return err
	}
	return o.advance()
}

// finishOverflow ends the input. Unless any order will do, it sorts all groups by their first rows, as a table in memory has them.
func (c *collecting) finishOverflow(anyOrder bool) error {
	o := c.table.overflow
	if o == nil {
		return nil
	}
	if !o.overlaps {
		c.table.places = nil
	}
	o.inTable = c.table.filter() // the tables of other tasks may have been merged
	if err := o.rows.Finish(); err != nil {
		return err
	}
	if err := o.advance(); err != nil || anyOrder {
		return err
	}
	o.ordered = c.table.t.newRowSorter(spill.Group, c.s.outputSlots())
	row := make([]value.Value, c.s.width)
	var key position
	var g group
	for {
		if err := c.table.nextGroup(&g); err != nil {
			return err
		}
		if g.count == 0 {
			return o.ordered.Finish()
		}
		c.s.fill(&g, row)
		key = positionOf(o.first)
		if err := o.ordered.add(key[:], nil, row); err != nil {
			return err
		}
	}
}

func (s *collectStep) outputSlots() []int {
	slots := append([]int{s.into, s.counted}, s.outs...)
	for _, of := range s.totals {
		slots = append(slots, of.out)
	}
	return slices.DeleteFunc(slots, func(slot int) bool { return slot < 0 })
}

// nextSpilled is next for a table with an overflow.
func (c *collecting) nextSpilled() (*block, error) {
	if ordered := c.table.overflow.ordered; ordered != nil {
		return ordered.nextBlock(&c.out, c.frame.seed)
	}
	var g group
	for c.out.begin(c.s.width); !c.out.full(); {
		if err := c.table.nextGroup(&g); err != nil {
			return nil, err
		}
		if g.count == 0 {
			break
		}
		c.s.fill(&g, c.out.add(c.frame.seed))
		c.out.bytes += int(g.bytes)
	}
	return c.out.done()
}

// hidesGroupOrder reports whether the next operator that depends on several rows leaves no trace of the order of a COLLECT's groups.
func hidesGroupOrder(root plan.Node, c *plan.Collect) (hides bool) {
	for n := root; n != c; n = n.Head().Below {
		switch n := n.(type) {
		case *plan.Sort:
			hides = sortsByGroups(n, c)
		case *plan.Collect:
			hides = len(n.Groups) == 0 && n.Into == nil && !slices.ContainsFunc(n.Aggregates, func(a ast.Aggregate) bool {
				f, ok := fn.LookupAggregate(a.Func)
				return !ok || f.Ordered
			})
		case *plan.Filter, *plan.Calculation:
		default:
			hides = false
		}
	}
	return hides
}

func sortsByGroups(sort *plan.Sort, c *plan.Collect) bool {
	return sort.Presorted == 0 && !slices.ContainsFunc(c.Groups, func(g ast.Group) bool {
		return !slices.ContainsFunc(sort.Keys, func(k plan.SortKey) bool {
			ref, ok := k.Expr.(*ast.Ref)
			return ok && ref.Var == g.Var
		})
	})
}
