package circuit

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// This file maintains the result of a GROUP BY (COLLECT in the query language) incrementally. When an input row is added or retracted,
// the operator updates the aggregates of its group, and passes the change of the result to the next operator of the chain (Circuit).
// Its state is in circuit.cells, an ordered key-value table.

// A group operator buffers changes up to these limits, so that many changes of a group result in one change of its output row.
const (
	maxDirtyGroups = 1024
	maxDirtyBytes  = 4 << 20
)

// grouping is the plan of a COLLECT. An input row has the group values and one argument for each aggregate function. An output row has
// the group values, the results and the number of rows.
//
// Values such as 1 and 1.0 fall into one group, whose key uses the normalized form. The output should show a form that occurs in the
// input, so a group also keeps that text, its spelling. With a total as the running state of one aggregate, the table holds:
//
//	prefix | group values                     -> number of rows | spelling | totals
//	prefix | group values | index of a total  -> its input values (see multiset)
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
	key    string
	values []value.Value // normalized
	rows   int64
	// spelling is the smallest JSON text of the group values among rows where they are not normalized (1.0 for 1), or null.
	spelling        value.Value
	aggregateStates []aggregateState
	lastEmitted     []value.Value // nil if the group has no output row yet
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
	group := g.load(values)
	group.rows += weight
	if !slices.EqualFunc(values, group.values, value.Identical) {
		group.spelling = g.multiset(group, len(group.aggregateStates)).AddExtreme(aggregate.Min, group.spelling,
			value.String(string(encodeValues(values))), weight)
	}
	for i, argument := range r.values[g.numKeys:] {
		group.aggregateStates[i].add(argument, weight, g.multiset(group, i))
		g.dirtyBytes += argument.Memory()
	}
	if len(g.dirty) >= maxDirtyGroups || g.dirtyBytes >= maxDirtyBytes {
		g.flush()
	}
}

// multiset returns the stored input values of one aggregate. MIN, MAX and COUNT_DISTINCT need them to handle retractions.
func (g *groupOperator) multiset(group *dirtyGroup, number int) aggregate.Multiset {
	return aggregate.Multiset{Cells: g.circuit.cells, Prefix: binary.AppendUvarint([]byte(group.key), uint64(number))}
}

func (g *groupOperator) load(values []value.Value) *dirtyGroup {
	key := appendKeys([]byte{g.prefix}, values)
	if group := g.dirty[string(key)]; group != nil {
		return group
	}
	group := &dirtyGroup{key: string(key), aggregateStates: make([]aggregateState, len(g.functions))}
	for _, v := range values {
		group.values = append(group.values, Normalize(v))
	}
	for i, kind := range g.functions {
		group.aggregateStates[i].numbers.Kind = kind
	}
	cell, found := g.circuit.cells.Get(key)
	if found {
		d := decoder{g.circuit, cell}
		group.rows, group.spelling = d.readVarint(), value.Lazy(d.readBytes())
		for i := range group.aggregateStates {
			group.aggregateStates[i].decode(&d)
		}
		group.lastEmitted = g.result(group)
	}
	g.dirty[group.key], g.dirtyOrder, g.dirtyBytes = group, append(g.dirtyOrder, group), g.dirtyBytes+len(key)+len(cell)
	return group
}

func (g *groupOperator) result(group *dirtyGroup) []value.Value {
	values := group.values
	if !group.spelling.IsNull() {
		values = g.circuit.decodeValues([]byte(group.spelling.Str()), g.numKeys)
	}
	values = slices.Clip(values)
	for i := range group.aggregateStates {
		values = append(values, group.aggregateStates[i].result(group.rows))
	}
	return append(values, value.Int(group.rows))
}

// flush stores the changed groups. For each one whose result has changed, it retracts the old output row and emits the new one.
func (g *groupOperator) flush() {
	if g.numKeys == 0 { // this group exists even without rows
		g.load(nil)
	}
	for _, group := range g.dirtyOrder {
		var after []value.Value
		if group.rows == 0 && g.numKeys > 0 {
			g.circuit.cells.Delete([]byte(group.key))
		} else {
			after = g.result(group)
			g.circuit.cells.Put([]byte(group.key), group.encode())
		}
		if slices.EqualFunc(group.lastEmitted, after, value.Identical) {
			continue
		}
		if group.lastEmitted != nil {
			g.next(row{id: group.key, values: group.lastEmitted}, -1)
		}
		if after != nil {
			g.next(row{id: group.key, values: after}, 1)
		}
	}
	clear(g.dirty)
	g.dirtyOrder, g.dirtyBytes = nil, 0
}

func (group *dirtyGroup) encode() []byte {
	cell := appendText(binary.AppendVarint(nil, group.rows), value.AppendJSON(nil, group.spelling))
	for i := range group.aggregateStates {
		cell = group.aggregateStates[i].append(cell)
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
