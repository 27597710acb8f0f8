package circuit

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// A group operator buffers changes up to these limits, so that many changes of a group result in one change of its output row.
const (
	maxDirtyGroups = 1024
	maxDirtyBytes  = 4 << 20
)

// grouping is the plan of a COLLECT (GROUP BY). An input row has the group values and one argument for each aggregate function.
// An output row has the group values, the results and the number of rows. A total is the running state of one aggregate
// function, and the spelling is the original text of group values that are not in canonical form. The stored state is:
//
//	prefix | group values                     -> number of rows | spelling | totals
//	prefix | group values | number of a total -> its multiset
type grouping struct {
	prefix    byte
	numKeys   int
	functions []aggregate.Kind
}

// groupOperator is the runtime state of a COLLECT operator. It buffers the changed groups until flush.
type groupOperator struct {
	*grouping
	circuit    *Circuit
	next       receiver
	dirty      map[string]*dirtyGroup
	dirtyOrder []*dirtyGroup
	dirtyBytes int
}

// dirtyGroup is a group that has changed since the last flush.
type dirtyGroup struct {
	key         string
	values      []value.Value // normalized
	rows        int64
	spelling    value.Value // the smallest JSON text of the group values among rows where they are not normalized (1.0 for 1), or null
	totals      []total
	lastEmitted []value.Value // nil if the group has no output row yet
}

func (g *grouping) connect(c *Circuit, next receiver) receiver {
	running := &groupOperator{grouping: g, circuit: c, next: next, dirty: map[string]*dirtyGroup{}}
	c.groups = slices.Insert(c.groups, 0, running)
	return running.apply
}

// apply adds a row to its group (weight 1) or retracts it (weight -1).
func (g *groupOperator) apply(r row, weight int64) {
	if g.circuit.yield() != nil {
		return
	}
	values := r.values[:g.numKeys]
	o := g.load(values)
	o.rows += weight
	if !slices.EqualFunc(values, o.values, value.Identical) {
		o.spelling = g.multiset(o, len(o.totals)).AddExtreme(aggregate.Min, o.spelling, value.String(string(encodeValues(values))), weight)
	}
	for i, argument := range r.values[g.numKeys:] {
		o.totals[i].add(argument, weight, g.multiset(o, i))
		g.dirtyBytes += argument.Memory()
	}
	if len(g.dirty) >= maxDirtyGroups || g.dirtyBytes >= maxDirtyBytes {
		g.flush()
	}
}

// multiset returns the stored input values of one aggregate. MIN, MAX and COUNT_DISTINCT need them to handle retractions.
func (g *groupOperator) multiset(o *dirtyGroup, number int) aggregate.Multiset {
	return aggregate.Multiset{Cells: g.circuit.cells, Prefix: binary.AppendUvarint([]byte(o.key), uint64(number))}
}

func (g *groupOperator) load(values []value.Value) *dirtyGroup {
	key := appendKeys([]byte{g.prefix}, values)
	if o := g.dirty[string(key)]; o != nil {
		return o
	}
	o := &dirtyGroup{key: string(key), totals: make([]total, len(g.functions))}
	for _, v := range values {
		o.values = append(o.values, Normalize(v))
	}
	for i, kind := range g.functions {
		o.totals[i].numbers.Kind = kind
	}
	cell, found := g.circuit.cells.Get(key)
	if found {
		d := decoder{g.circuit, cell}
		o.rows, o.spelling = d.readVarint(), value.Lazy(d.readBytes())
		for i := range o.totals {
			o.totals[i].decode(&d)
		}
		o.lastEmitted = g.result(o)
	}
	g.dirty[o.key], g.dirtyOrder, g.dirtyBytes = o, append(g.dirtyOrder, o), g.dirtyBytes+len(key)+len(cell)
	return o
}

func (g *groupOperator) result(o *dirtyGroup) []value.Value {
	values := o.values
	if !o.spelling.IsNull() {
		values = g.circuit.decodeValues([]byte(o.spelling.Str()), g.numKeys)
	}
	values = slices.Clip(values)
	for i := range o.totals {
		values = append(values, o.totals[i].result(o.rows))
	}
	return append(values, value.Int(o.rows))
}

// flush stores the changed groups. For each one whose result has changed, it retracts the old output row and emits the new one.
func (g *groupOperator) flush() {
	if g.numKeys == 0 { // this group exists even without rows
		g.load(nil)
	}
	for _, o := range g.dirtyOrder {
		var after []value.Value
		if o.rows == 0 && g.numKeys > 0 {
			g.circuit.cells.Delete([]byte(o.key))
		} else {
			after = g.result(o)
			g.circuit.cells.Put([]byte(o.key), o.encode())
		}
		if slices.EqualFunc(o.lastEmitted, after, value.Identical) {
			continue
		}
		if o.lastEmitted != nil {
			g.next(row{id: o.key, values: o.lastEmitted}, -1)
		}
		if after != nil {
			g.next(row{id: o.key, values: after}, 1)
		}
	}
	clear(g.dirty)
	g.dirtyOrder, g.dirtyBytes = nil, 0
}

func (o *dirtyGroup) encode() []byte {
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
