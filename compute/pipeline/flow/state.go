package flow

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// stateVersion is the first byte of a state. Numbers are varints, texts have their length before them:
//
//	version | Plan.Print, 8 bytes | events | rows | late | faults | watermark, if there is one | time of the others | origins: id, time, time of its events
//	| for each query with a window: time up to which windows are closed | rows in the window
//	  | windows: start, last - start, groups: keys, depth, totals | trails: keys, rows: time, depth, values | sessions: keys, list: start, last - start, depth, totals
//
//	| for each query with a pattern: time up to which it was looked after | 1 when a match has begun
//	  | for each stage: keys, list: time of the first row, of the last one - first, depth, values
//
// Lists have their lengths before them. A total is count, whole and the bits of sum and more, then the value as JSON and the number of different values with each of them.
const (
	stateVersion = 1
	stateHead    = 9
)

// State is everything that Resume needs.
func (r *Run) State() []byte {
	b := make([]byte, 0, r.size+r.size/4+64)
	b = binary.LittleEndian.AppendUint64(append(b, stateVersion), r.plan.print)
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
			b = binary.AppendUvarint(b, uint64(o.in))
		}
		b = binary.AppendVarint(binary.AppendVarint(b, o.at), o.seen)
	}
	for _, s := range sections {
		for i := range r.plan.queries {
			if q := &r.plan.queries[i]; s.has(q) {
				b = s.of(b, q, &r.holds[i])
			}
		}
	}
	for _, at := range r.fires {
		b = binary.AppendVarint(b, at)
	}
	return b
}

// section is one kind of what queries hold, in the order of a state.
type section struct {
	has     func(q *query) bool
	append  func(h *held, b []byte) []byte
	restore func(r *Run, in *reader, q *query, to *held)
}

// of writes what a query holds.
func (s *section) of(b []byte, q *query, all *holder) []byte {
	if !q.parted() {
		return s.append(&all.held, b)
	}
	b = binary.AppendUvarint(b, uint64(len(all.parts)))
	for _, part := range slices.Sorted(maps.Keys(all.parts)) {
		b = s.append(all.parts[part], appendText(b, part))
	}
	return b
}

var sections = []section{
	{func(q *query) bool { return q.Window != nil }, func(h *held, b []byte) []byte { return h.windows.append(b) }, restoreWindows},
	{func(q *query) bool { return q.Pattern != nil && !q.branches }, func(h *held, b []byte) []byte { return h.matches.append(b) }, restoreMatches},
	{func(q *query) bool { return q.branches }, func(h *held, b []byte) []byte { return h.branches.append(b) }, restoreBranches},
	{func(q *query) bool { return q.Meeting != nil }, func(h *held, b []byte) []byte { return h.meets.append(b) }, restoreMeets},
	{func(q *query) bool { return q.Rate != nil }, func(h *held, b []byte) []byte { return h.rates.append(b) }, restoreRates},
}

func (in *meeting) append(b []byte) []byte {
	b = binary.AppendVarint(b, in.over)
	for i := range in.sides {
		b = appendTrails(b, in.sides[i].rows)
		b = binary.AppendUvarint(b, uint64(len(in.sides[i].order)))
		for _, key := range in.sides[i].order {
			b = appendText(b, key)
		}
	}
	return b
}

func (in *rating) append(b []byte) []byte {
	results := func(list []result) {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for i := range list {
			b = append(binary.AppendVarint(appendText(b, list[i].group), list[i].Time), list[i].Depth)
			b = binary.AppendUvarint(b, uint64(len(list[i].row)))
			for _, v := range list[i].row {
				b = appendValue(b, v)
			}
		}
	}
	b = binary.AppendUvarint(binary.AppendVarint(b, in.over), uint64(len(in.periods)))
	for _, p := range in.periods {
		b = binary.AppendVarint(b, p.start)
		results(p.rows)
	}
	results(in.latest)
	return b
}

func (in *matching) append(b []byte) []byte {
	b = binary.AppendVarint(b, in.over)
	b = append(b, 0)
	if in.begun {
		b[len(b)-1] = 1
	}
	for _, waiting := range in.waiting {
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

func (in *gathering) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, in.over), in.rows)
	b = binary.AppendUvarint(b, uint64(len(in.open)))
	for _, w := range in.open {
		b = binary.AppendUvarint(appendTimes(b, w.start, w.last), uint64(len(w.groups)))
		for _, key := range slices.Sorted(maps.Keys(w.groups)) {
			b = w.groups[key].append(appendText(b, key))
		}
	}
	b = appendTrails(b, in.trails)
	b = binary.AppendUvarint(b, uint64(len(in.sessions)))
	for _, key := range slices.Sorted(maps.Keys(in.sessions)) {
		b = binary.AppendUvarint(appendText(b, key), uint64(len(in.sessions[key])))
		for _, one := range in.sessions[key] {
			b = one.append(appendTimes(b, one.start, one.last))
		}
	}
	return b
}

func appendTrails(b []byte, trails map[string][]entry) []byte {
	b = binary.AppendUvarint(b, uint64(len(trails)))
	for _, key := range slices.Sorted(maps.Keys(trails)) {
		b = binary.AppendUvarint(appendText(b, key), uint64(len(trails[key])))
		for _, e := range trails[key] {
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

// appendValue writes nothing for null.
func appendValue(b []byte, v value.Value) []byte {
	if v.IsNull() {
		return append(b, 0)
	}
	return appendText(b, v.String())
}

func (g *group) append(b []byte) []byte {
	b = append(b, g.depth)
	for i := range g.totals {
		b = g.totals[i].append(b)
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func (t *total) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, t.count), t.whole)
	b = binary.AppendUvarint(binary.AppendUvarint(b, math.Float64bits(t.sum)), math.Float64bits(t.more))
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

// weight is about how many bytes a value takes in State.
func weight(v value.Value) int {
	if v.Kind() >= value.KindArray {
		return v.Memory()
	}
	return v.TextLen()
}
