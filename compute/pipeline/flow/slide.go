package flow

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// bufferedRow is a row that a sliding window or a join of streams holds.
type bufferedRow struct {
	eventMeta
	args []value.Value
}

// addToSliding is addToWindow for sliding windows: each row gives a result over the window that ends with it.
func addToSliding(r *Run, number int, key []byte, m eventMeta) {
	q := &r.plan.queries[number]
	state := &r.current(q).windows
	buffer := state.buffers[string(key)]
	if q.Window.Kind == pipeline.Sliding && m.Time+q.Window.Size <= state.closedUpto {
		r.countLate()
		return
	}
	e := bufferedRow{m, make([]value.Value, len(q.args))}
	for i, v := range r.args {
		e.args[i] = v.Clone()
	}
	size := e.size()
	if len(buffer) == 0 {
		size += len(key) + 2
	}
	if r.size+size > MaxStateBytes {
		r.fail(errStateFull)
		return
	}
	at := len(buffer)
	for q.Window.Kind == pipeline.Sliding && at > 0 && buffer[at-1].Time > m.Time {
		at--
	}
	buffer = slices.Insert(buffer, at, e)
	r.grow(size)
	first := 0
	for first < at && (q.Window.Kind == pipeline.LastRows && int64(at-first) >= q.Window.Size || q.Window.Kind == pipeline.Sliding && buffer[first].Time <= m.Time-q.Window.Size) {
		first++
	}
	g := &group{aggregates: make([]accumulator, len(q.args))}
	r.work += at - first
	for _, buffered := range buffer[first : at+1] {
		g.depth = max(g.depth, buffered.Depth)
		for i := range g.aggregates {
			g.aggregates[i].add(q.Window.Aggregates[i].Kind, q.args[i] == nil, buffered.args[i])
		}
	}
	start := buffer[first].Time
	if q.Window.Kind == pipeline.LastRows {
		buffer = r.dropOldest(buffer, first)
	}
	if state.buffers == nil {
		state.buffers = map[string][]bufferedRow{}
	}
	state.buffers[string(key)] = buffer
	r.emitGroup(number, string(key), g, start, m.Time)
}

// size estimates what the row takes in State.
func (e *bufferedRow) size() int {
	size := 8
	for _, v := range e.args {
		size += encodedSize(v) + 1
	}
	return size
}

// dropOldest drops the first n rows of a buffer.
func (r *Run) dropOldest(buffer []bufferedRow, n int) []bufferedRow {
	for i := range buffer[:n] {
		r.grow(-buffer[i].size())
	}
	return slices.Delete(buffer, 0, n)
}

// evict drops the rows up to a time, which no window can hold any more.
func (r *Run) evict(state *windowState, upto int64) {
	for key, buffer := range state.buffers {
		n := 0
		for n < len(buffer) && buffer[n].Time <= upto {
			n++
		}
		if buffer = r.dropOldest(buffer, n); len(buffer) == 0 {
			r.grow(-len(key) - 2)
			delete(state.buffers, key)
			continue
		}
		state.buffers[key] = buffer
	}
}
