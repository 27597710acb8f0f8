package flow

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// stateVersion is the first byte of a state. Numbers are varints, and strings are prefixed with their length:
//
//	version | Plan.Fingerprint, 8 bytes | events | rows | late | faults | watermark, if there is one | time of the others | origins: id, time, time of its events
//	| for each query with a window: time up to which windows are closed | rows in the window
//	  | windows: start, last - start, groups: keys, depth, aggregates | sliding buffers: keys, rows: time, depth, values | sessions: keys, list: start, last - start, depth, aggregates
//
//	| for each query with a pattern: time up to which matches were expired | 1 when a match has begun
//	  | for each stage: keys, list: time of the first row, of the last one - first, depth, values
//
// Lists are prefixed with their length. An aggregate is stored as the fields of accumulator: count, intSum, the bits of
// sum and squares, the value as JSON, and the list of distinct values.
const (
	stateVersion = 1
	stateHead    = 9
)

// State returns everything that Resume needs.
func (r *Run) State() []byte {
	b := make([]byte, 0, r.size+r.size/4+64)
	b = binary.LittleEndian.AppendUint64(append(b, stateVersion), r.plan.fingerprint)
	for _, n := range []uint64{r.Events, r.Rows, r.Late, r.Faults} {
		b = binary.AppendUvarint(b, n)
	}
	mark := r.clocks.mark
	if !r.clocks.marked {
		mark = math.MinInt64
	}
	b = binary.AppendVarint(binary.AppendVarint(b, mark), r.clocks.others)
	b = binary.AppendUvarint(b, uint64(len(r.clocks.list)))
	for _, o := range r.clocks.list {
		b = binary.AppendUvarint(b, uint64(o.id))
		if len(r.plan.Inputs) > 1 {
			b = binary.AppendUvarint(b, uint64(o.input))
		}
		b = binary.AppendVarint(binary.AppendVarint(b, o.published), o.eventTime)
	}
	for _, s := range sections {
		for i := range r.plan.queries {
			if q := &r.plan.queries[i]; s.has(q) {
				b = s.appendQuery(b, q, &r.states[i])
			}
		}
	}
	for _, at := range r.nextFire {
		b = binary.AppendVarint(b, at)
	}
	return b
}

// section is one kind of query state. sections lists them in the order in which they are stored.
type section struct {
	has     func(q *query) bool
	append  func(h *keyState, b []byte) []byte
	restore func(r *Run, dec *decoder, q *query, target *keyState)
}

// appendQuery appends the state of a query.
func (s *section) appendQuery(b []byte, q *query, all *queryState) []byte {
	if !q.keyed() {
		return s.append(&all.keyState, b)
	}
	b = binary.AppendUvarint(b, uint64(len(all.parts)))
	for _, part := range slices.Sorted(maps.Keys(all.parts)) {
		b = s.append(all.parts[part], appendText(b, part))
	}
	return b
}

var sections = []section{
	{func(q *query) bool { return q.Window != nil }, func(h *keyState, b []byte) []byte { return h.windows.append(b) }, restoreWindows},
	{func(q *query) bool { return q.Pattern != nil && !q.branches }, func(h *keyState, b []byte) []byte { return h.matches.append(b) }, restoreMatches},
	{func(q *query) bool { return q.branches }, func(h *keyState, b []byte) []byte { return h.branches.append(b) }, restoreBranches},
	{func(q *query) bool { return q.StreamJoin != nil }, func(h *keyState, b []byte) []byte { return h.streamJoin.append(b) }, restoreStreamJoin},
	{func(q *query) bool { return q.Rate != nil }, func(h *keyState, b []byte) []byte { return h.rates.append(b) }, restoreRates},
}

func (state *streamJoinState) append(b []byte) []byte {
	b = binary.AppendVarint(b, state.evictedUpto)
	for i := range state.sides {
		b = appendBuffers(b, state.sides[i].rows)
		b = binary.AppendUvarint(b, uint64(len(state.sides[i].order)))
		for _, key := range state.sides[i].order {
			b = appendText(b, key)
		}
	}
	return b
}

func (state *rateState) append(b []byte) []byte {
	results := func(list []delayedRow) {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for i := range list {
			b = append(binary.AppendVarint(appendText(b, list[i].group), list[i].Time), list[i].Depth)
			b = binary.AppendUvarint(b, uint64(len(list[i].row)))
			for _, v := range list[i].row {
				b = appendValue(b, v)
			}
		}
	}
	b = binary.AppendUvarint(binary.AppendVarint(b, state.closedUpto), uint64(len(state.periods)))
	for _, p := range state.periods {
		b = binary.AppendVarint(b, p.start)
		results(p.rows)
	}
	results(state.latest)
	return b
}

func (state *patternState) append(b []byte) []byte {
	b = binary.AppendVarint(b, state.expiredUpto)
	b = append(b, 0)
	if state.begun {
		b[len(b)-1] = 1
	}
	for _, waiting := range state.waiting {
		b = binary.AppendUvarint(b, uint64(len(waiting)))
		for _, key := range slices.Sorted(maps.Keys(waiting)) {
			b = binary.AppendUvarint(appendText(b, key), uint64(len(waiting[key])))
			for _, p := range waiting[key] {
				b = append(appendTimes(b, p.first, p.Time), p.Depth)
				for _, v := range p.row {
					b = appendValue(b, v)
				}
			}
		}
	}
	return b
}

func (state *windowState) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, state.closedUpto), state.rows)
	b = binary.AppendUvarint(b, uint64(len(state.open)))
	for _, w := range state.open {
		b = binary.AppendUvarint(appendTimes(b, w.start, w.last), uint64(len(w.groups)))
		for _, key := range slices.Sorted(maps.Keys(w.groups)) {
			b = w.groups[key].append(appendText(b, key))
		}
	}
	b = appendBuffers(b, state.buffers)
	b = binary.AppendUvarint(b, uint64(len(state.sessions)))
	for _, key := range slices.Sorted(maps.Keys(state.sessions)) {
		b = binary.AppendUvarint(appendText(b, key), uint64(len(state.sessions[key])))
		for _, item := range state.sessions[key] {
			b = item.append(appendTimes(b, item.start, item.last))
		}
	}
	return b
}

func appendBuffers(b []byte, buffers map[string][]bufferedRow) []byte {
	b = binary.AppendUvarint(b, uint64(len(buffers)))
	for _, key := range slices.Sorted(maps.Keys(buffers)) {
		b = binary.AppendUvarint(appendText(b, key), uint64(len(buffers[key])))
		for _, e := range buffers[key] {
			b = append(binary.AppendVarint(b, e.Time), e.Depth)
			for _, v := range e.args {
				b = appendValue(b, v)
			}
		}
	}
	return b
}

func appendTimes(b []byte, start, last int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(b, start), last-start)
}

// appendValue appends a value as length-prefixed JSON. Null is stored as an empty string.
func appendValue(b []byte, v value.Value) []byte {
	if v.IsNull() {
		return append(b, 0)
	}
	return appendText(b, v.String())
}

func (g *group) append(b []byte) []byte {
	b = append(b, g.depth)
	for i := range g.aggregates {
		b = g.aggregates[i].append(b)
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func (t *accumulator) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, t.count), t.intSum)
	b = binary.AppendUvarint(binary.AppendUvarint(b, math.Float64bits(t.sum)), math.Float64bits(t.squares))
	kept := t.value
	if t.list != nil {
		kept = value.Array(t.list...)
	}
	b = binary.AppendUvarint(appendValue(b, kept), uint64(len(t.seen)))
	for _, s := range slices.Sorted(maps.Keys(t.seen)) {
		b = appendText(b, s)
	}
	return b
}

// encodedSize estimates how many bytes a value takes in State.
func encodedSize(v value.Value) int {
	if v.Kind() >= value.KindArray {
		return v.Memory()
	}
	return v.TextLen()
}
