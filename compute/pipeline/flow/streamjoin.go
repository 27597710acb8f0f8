package flow

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// streamJoinState is the state of a query that joins two streams.
type streamJoinState struct {
	evictedUpto int64 // rows that can no longer be matched have been evicted up to this time
	sides       [2]joinBuffer
}

// joinBuffer holds the rows of one side that later rows of the other side can match.
type joinBuffer struct {
	rows  map[string][]bufferedRow // by the join key
	order []string                 // the keys of all rows in order of arrival, if the side's window counts rows
}

// nullKey is the join key of a row that lacks the field. It matches nothing.
const nullKey = "null"

// maxJoinMatches limits the results of one row.
const maxJoinMatches = 10_000

// joinStreams joins a row of one side with those of the other. Whether two rows match depends on their times, not on which came first.
func joinStreams(r *Run, number, role int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[number]
	sides, side := &q.StreamJoin.Sides, asLeft-role
	own, other, state := &sides[side], &sides[1-side], &r.current(q).streamJoin
	if m.Time < state.evictedUpto && (own.Kind == pipeline.Sliding || other.Kind == pipeline.Sliding) {
		r.countLate()
		return
	}
	joined := make([]value.Value, len(q.From.Row))
	copy(joined[own.First:], row[:len(own.From.Fields)])
	joined[len(joined)-1] = value.Int(m.Time)
	if test := q.sides[side]; test != nil && !test(r.env, joined) || r.failed != nil {
		return
	}
	key := ""
	if own.JoinField != nil {
		key = string(value.AppendJSON(nil, joined[own.JoinField.ID]))
	}
	var found []bufferedRow
	candidates := state.sides[1-side].rows[key]
	if key == nullKey {
		candidates = nil
	}
	r.work += len(candidates)
	for _, buffered := range candidates {
		if !inJoinWindow(own, other, m.Time, buffered.Time) {
			continue
		}
		copy(joined[other.First:], buffered.args)
		if q.on(r.env, joined) {
			found = append(found, buffered)
		}
		if len(found) > maxJoinMatches {
			r.fail(fmt.Errorf("a row of %s meets more than %d rows of %s: make the window shorter, or the condition after ON narrower", own.From.Name, maxJoinMatches, other.From.Name))
		}
		if r.failed != nil {
			return
		}
	}
	if bufferRow(r, q, side, key, row, m); r.failed != nil {
		return
	}
	for _, buffered := range found {
		copy(joined[other.First:], buffered.args)
		meta := eventMeta{max(m.Time, buffered.Time), max(m.Depth, buffered.Depth)}
		joined[len(joined)-1] = value.Int(meta.Time)
		if r.filterRow(number, joined, meta); r.failed != nil {
			return
		}
	}
	if len(found) == 0 && own.Outer {
		clear(joined[other.First : other.First+len(other.From.Fields)])
		joined[len(joined)-1] = value.Int(m.Time)
		r.filterRow(number, joined, m)
	}
}

// inJoinWindow reports whether a new row and a buffered row of the other side are close enough in time.
func inJoinWindow(own, other *pipeline.Side, at, bufferedAt int64) bool {
	if bufferedAt <= at {
		return other.Kind == pipeline.LastRows || other.Kind == pipeline.Sliding && at-bufferedAt < other.Size
	}
	return own.Kind == pipeline.LastRows || own.Kind == pipeline.Sliding && bufferedAt-at < own.Size
}

// bufferRow buffers a row for later ones of the other side.
func bufferRow(r *Run, q *query, side int, key string, row []value.Value, m eventMeta) {
	own, state := &q.StreamJoin.Sides[side], &r.current(q).streamJoin.sides[side]
	if own.Kind == "" && q.StreamJoin.Sides[1-side].Kind != pipeline.Sliding {
		return
	}
	e := bufferedRow{m, make([]value.Value, len(own.From.Fields))}
	for i := range e.args {
		e.args[i] = row[i].Clone()
	}
	size := e.size()
	if state.rows[key] == nil {
		size += len(key) + 2
	}
	if own.Kind == pipeline.LastRows { // the key is also stored in order
		size += len(key) + 2
	}
	if r.size+size > MaxStateBytes {
		r.fail(errStateFull)
		return
	}
	if state.rows == nil {
		state.rows = map[string][]bufferedRow{}
	}
	r.grow(size)
	state.rows[key] = append(state.rows[key], e)
	if own.Kind != pipeline.LastRows {
		return
	}
	if state.order = append(state.order, key); int64(len(state.order)) > own.Size {
		oldest := state.order[0]
		state.order = state.order[1:]
		r.grow(-len(oldest) - 2)
		dropFirst(r, state, oldest, 1)
	}
}

// dropFirst drops the oldest n rows with a join key.
func dropFirst(r *Run, state *joinBuffer, key string, n int) {
	if state.rows[key] = r.dropOldest(state.rows[key], min(n, len(state.rows[key]))); len(state.rows[key]) == 0 {
		delete(state.rows, key)
		r.grow(-len(key) - 2)
	}
}

// evictInterval is how often, in event time, a join of streams evicts rows; 0 for never.
func (q *query) evictInterval() (interval int64) {
	for i := range q.StreamJoin.Sides {
		if s := &q.StreamJoin.Sides[i]; s.Kind == pipeline.Sliding && (interval == 0 || s.Size/16 < interval) {
			interval = max(1, s.Size/16)
		}
	}
	return interval
}

// evictJoinRows drops the buffered rows that no future row can match.
func evictJoinRows(r *Run, q *query, state *streamJoinState) {
	for i := range state.sides {
		own, side := &q.StreamJoin.Sides[i], &state.sides[i]
		if own.Kind == pipeline.LastRows {
			continue
		}
		for key, rows := range side.rows {
			remaining := slices.DeleteFunc(rows, func(e bufferedRow) bool {
				expired := e.Time+max(1, own.Size) <= state.evictedUpto
				if expired {
					r.grow(-e.size())
				}
				return expired
			})
			if side.rows[key] = remaining; len(remaining) == 0 {
				delete(side.rows, key)
				r.grow(-len(key) - 2)
			}
		}
	}
}
