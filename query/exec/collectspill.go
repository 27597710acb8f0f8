package exec

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/value"
)

// overflow has the rows that a full table of groups did not take, sorted by their keys. It stores the evaluated keys and arguments of
// each, and no state of an aggregate. So each expression runs once, and each aggregate sees its rows in their order.
type overflow struct {
	rows   *rowSorter
	inputs []closure.Eval // compute what follows the keys in a stored row
	replay collectStep    // aggregates stored rows
	row    []value.Value
	count  int // the position of the next row; those of the table's groups are lower
	// The table's groups take rows until it holds sealAt bytes, which only growing aggregates and INTO reach.
	sealAt int64
	// overlaps says that rows may belong to groups of the table. Otherwise the lookups are saved.
	overlaps bool

	key, payload []byte // the first row that nextGroup has not used
	more         bool
	groupKey     []byte
	at           int        // the next group of the table, once all rows are used
	ordered      *rowSorter // the finished groups by position; nil if their order does not matter
}

func newOverflow(b *table) *overflow {
	o := &overflow{replay: *b.s, count: len(b.groups), sealAt: b.held + b.t.share()}
	stored := func(eval closure.Eval) closure.Eval {
		if eval == nil {
			return nil
		}
		slot := len(b.s.keys) + len(o.inputs)
		o.inputs = append(o.inputs, eval)
		return func(_ *closure.Env, row []value.Value) value.Value { return row[slot] }
	}
	o.replay.totals = slices.Clone(b.s.totals)
	for i, of := range b.s.totals {
		o.replay.totals[i].arg = stored(of.arg)
	}
	o.replay.gather, o.replay.made = stored(b.s.gather), false
	o.row = make([]value.Value, len(b.s.keys)+len(o.inputs))
	slots := make([]int, len(o.row))
	for i := range slots {
		slots[i] = i
	}
	o.rows = b.t.newRowSorter(spill.Group, slots)
	return o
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

// spillRow stores a row whose keys were just computed.
func (b *table) spillRow(row []value.Value) error {
	o := b.overflow
	keys := copy(o.row, b.values)
	for i, eval := range o.inputs {
		o.row[keys+i] = eval(&b.t.env, row)
	}
	at := positionOf(o.count)
	o.count++
	return o.rows.add(b.room, at[:], o.row)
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

// nextGroup finishes a group, and returns the position of its first row. Groups with spilled rows come first, in the order of their
// keys. The caller counts the group's memory from now on. A group without rows is the end.
func (b *table) nextGroup() (g group, first position, err error) {
	o := b.overflow
	if o.more {
		first, err = b.replayGroup(&g)
	}
	for ; g.count == 0 && o.at < len(b.groups); o.at++ {
		g, first, b.groups[o.at] = b.groups[o.at], positionOf(o.at), group{}
	}
	if g.count == 0 {
		b.releaseGroups()
	}
	b.held -= g.bytes
	b.t.shrink(g.bytes)
	return g, first, err
}

// replayGroup aggregates the spilled rows of the next key. It continues the table's group, if there is one.
func (b *table) replayGroup(g *group) (first position, err error) {
	o := b.overflow
	o.groupKey = append(o.groupKey[:0], o.key...)
	if at, ok := b.places[string(o.key)]; ok {
		*g, first, b.groups[at] = b.groups[at], positionOf(int(at)), group{}
	}
	for err == nil && o.more && bytes.Equal(o.key, o.groupKey) {
		at, payload := cutPosition(o.payload)
		size, grown := o.rows.decode(payload, o.row), int64(0)
		if g.count == 0 {
			*g, first, grown = b.s.newGroup(), position(at), int64(size)
			b.values = append(b.values[:0], o.row[:len(b.s.keys)]...)
			g.values = b.values
		}
		grown += o.replay.add(b.t, &b.arena, g, o.row)
		g.bytes += grown
		b.held += grown
		if err = b.t.grow(grown); err == nil {
			err = o.advance()
		}
	}
	return first, err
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
	if err := o.rows.Finish(); err != nil {
		return err
	}
	if err := o.advance(); err != nil || anyOrder {
		return err
	}
	o.ordered = c.table.t.newRowSorter(spill.Group, c.s.outputSlots())
	row := make([]value.Value, c.s.width)
	var key position
	for {
		g, first, err := c.table.nextGroup()
		if err != nil {
			return err
		}
		if g.count == 0 {
			return o.ordered.Finish()
		}
		c.s.fill(&g, row)
		key = first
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
	for c.out.begin(c.s.width); !c.out.full(); {
		g, _, err := c.table.nextGroup()
		if err != nil {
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

// sortedByGroups reports whether a later sort has all keys of a COLLECT, and so leaves no trace of the order of its groups.
func sortedByGroups(root plan.Node, c *plan.Collect) bool {
	var sort *plan.Sort
	for n := root; n != c; n = n.Head().Below {
		switch n := n.(type) {
		case *plan.Sort:
			sort = n
		case *plan.Filter, *plan.Calculation:
		default:
			sort = nil
		}
	}
	return sort != nil && sort.Presorted == 0 && !slices.ContainsFunc(c.Groups, func(g ast.Group) bool {
		return !slices.ContainsFunc(sort.Keys, func(k plan.SortKey) bool {
			ref, ok := k.Expr.(*ast.Ref)
			return ok && ref.Var == g.Var
		})
	})
}
