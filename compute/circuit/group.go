package circuit

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// Groups gather changes in memory up to these limits, so that many changes of a group make one change of its row.
const (
	maxOpenGroups = 1024
	maxOpenBytes  = 4 << 20
)

// grouping is COLLECT. A row comes in with its group values and one argument for each function, and leaves with the group values,
// the results and the number of rows.
//
//	prefix | group values                     -> number of rows | spelling | totals
//	prefix | group values | number of a total -> its multiset
type grouping struct {
	prefix    byte
	keys      int
	functions []aggregate.Kind
}

// group is the runtime state of a COLLECT operator. It buffers the changed groups until flush.
type group struct {
	*grouping
	circuit   *Circuit
	next      receiver
	open      map[string]*openGroup
	order     []*openGroup
	openBytes int
}

// openGroup is a group that has changed since the last flush.
type openGroup struct {
	key      string
	values   []value.Value // normalized
	rows     int64
	spelling value.Value // the smallest JSON text of the group values among rows where they are not normalized (1.0 for 1), or null
	totals   []total
	before   []value.Value // the row that was last emitted, or nil
}

func (g *grouping) connect(c *Circuit, next receiver) receiver {
	running := &group{grouping: g, circuit: c, next: next, open: map[string]*openGroup{}}
	c.groups = slices.Insert(c.groups, 0, running)
	return running.change
}

func (g *group) change(r row, weight int64) {
	if g.circuit.yield() != nil {
		return
	}
	values := r.values[:g.keys]
	o := g.load(values)
	o.rows += weight
	if !slices.EqualFunc(values, o.values, value.Identical) {
		o.spelling = g.multiset(o, len(o.totals)).AddExtreme(aggregate.Min, o.spelling, value.String(string(encodeValues(values))), weight)
	}
	for i, argument := range r.values[g.keys:] {
		o.totals[i].add(argument, weight, g.multiset(o, i))
		g.openBytes += argument.Memory()
	}
	if len(g.open) >= maxOpenGroups || g.openBytes >= maxOpenBytes {
		g.flush()
	}
}

func (g *group) multiset(o *openGroup, number int) aggregate.Multiset {
	return aggregate.Multiset{Cells: g.circuit.cells, Prefix: binary.AppendUvarint([]byte(o.key), uint64(number))}
}

func (g *group) load(values []value.Value) *openGroup {
	key := appendKeys([]byte{g.prefix}, values)
	if o := g.open[string(key)]; o != nil {
		return o
	}
	o := &openGroup{key: string(key), totals: make([]total, len(g.functions))}
	for _, v := range values {
		o.values = append(o.values, Normalize(v))
	}
	for i, kind := range g.functions {
		o.totals[i].numbers.Kind = kind
	}
	cell, found := g.circuit.cells.Get(key)
	if found {
		d := decoder{g.circuit, cell}
		o.rows, o.spelling = d.number(), value.Lazy(d.text())
		for i := range o.totals {
			o.totals[i].decode(&d)
		}
		o.before = g.result(o)
	}
	g.open[o.key], g.order, g.openBytes = o, append(g.order, o), g.openBytes+len(key)+len(cell)
	return o
}

func (g *group) result(o *openGroup) []value.Value {
	values := o.values
	if !o.spelling.IsNull() {
		values = g.circuit.decodeValues([]byte(o.spelling.Str()), g.keys)
	}
	values = slices.Clip(values)
	for i := range o.totals {
		values = append(values, o.totals[i].result(o.rows))
	}
	return append(values, value.Int(o.rows))
}

func (g *group) flush() {
	if g.keys == 0 { // this group exists even without rows
		g.load(nil)
	}
	for _, o := range g.order {
		var after []value.Value
		if o.rows == 0 && g.keys > 0 {
			g.circuit.cells.Delete([]byte(o.key))
		} else {
			after = g.result(o)
			g.circuit.cells.Put([]byte(o.key), o.encode())
		}
		if slices.EqualFunc(o.before, after, value.Identical) {
			continue
		}
		if o.before != nil {
			g.next(row{id: o.key, values: o.before}, -1)
		}
		if after != nil {
			g.next(row{id: o.key, values: after}, 1)
		}
	}
	clear(g.open)
	g.order, g.openBytes = nil, 0
}

func (o *openGroup) encode() []byte {
	cell := appendText(binary.AppendVarint(nil, o.rows), value.AppendJSON(nil, o.spelling))
	for i := range o.totals {
		cell = o.totals[i].append(cell)
	}
	return cell
}

// Normalize gives equal values one canonical form: 1.0 becomes 1, and {a: null} becomes {}.
func Normalize(v value.Value) value.Value {
	normal, _, err := value.DecodeKey(value.AppendKey(nil, v))
	if err != nil { // it is nested too deeply
		return v
	}
	return normal
}
