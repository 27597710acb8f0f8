package flow

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// rateState holds the rows that the output rate of a query delays.
type rateState struct {
	closedUpto int64        // periods that end up to this time have emitted their rows
	periods    []period     // sorted by time; at most one if the rate counts rows
	latest     []delayedRow // for SNAPSHOT, the last row of each group, sorted by group
}

// period holds the rows of one interval of an output rate, which is a span of time or a number of rows.
type period struct {
	start   int64 // the start time, or the rows seen so far if the rate counts rows
	rows    []delayedRow
	indexOf map[string]int // the index in rows of each group, for rates that keep one row per group
}

// delayedRow is a row that a query has computed and not emitted yet.
type delayedRow struct {
	eventMeta
	group string
	row   []value.Value // nil for OUTPUT FIRST, which has emitted the row already
}

func (state *rateState) empty() bool { return len(state.periods)+len(state.latest) == 0 }

func (state *rateState) deadline(q *query) int64 {
	switch {
	case q.Rate == nil || q.Rate.Events || state.empty():
		return math.MaxInt64
	case len(state.latest) > 0 || len(state.periods) == 0:
		return state.closedUpto + q.Rate.Every + q.lag + q.ownLag
	}
	return state.periods[0].start + q.Rate.Every + q.lag + q.ownLag
}

// limitRate takes a result row of a query, and emits it at once, later or never.
func limitRate(r *Run, q *query, group string, row []value.Value, m eventMeta) {
	state, start := &r.current(q).rates, int64(0)
	if !q.Rate.Events {
		start = max(floor(m.Time, q.Rate.Every), state.closedUpto) // a late row counts towards the first open period
	}
	i := len(state.periods)
	for i > 0 && state.periods[i-1].start > start && !q.Rate.Events {
		i--
	}
	if i == 0 || !q.Rate.Events && state.periods[i-1].start != start {
		state.periods = slices.Insert(state.periods, i, period{start: start, indexOf: map[string]int{}})
		i++
	}
	p := &state.periods[i-1]
	index, known := p.indexOf[group]
	switch delayed := (delayedRow{eventMeta: m, group: group}); {
	case q.Rate.Kind == pipeline.RateFirst && known:
	case q.Rate.Kind == pipeline.RateFirst:
		if addToPeriod(r, p, &delayed); r.failed == nil {
			r.emit(q.number, row, m)
		}
	default:
		delayed.row = make([]value.Value, len(row))
		for k := range row {
			delayed.row[k] = row[k].Clone()
		}
		if known && q.Rate.Kind != pipeline.RateAll {
			r.grow(delayed.size() - p.rows[index].size())
			p.rows[index] = delayed
		} else {
			addToPeriod(r, p, &delayed)
		}
	}
	if r.failed != nil || !q.Rate.Events {
		return
	}
	if p.start++; p.start == q.Rate.Every {
		rows := p.rows
		state.periods = nil
		emitDelayed(r, q, rows, m.Time)
	}
}

// addToPeriod adds a row to a period, if there is room.
func addToPeriod(r *Run, p *period, delayed *delayedRow) {
	if r.size+delayed.size() > MaxStateBytes {
		r.fail(errStateFull)
		return
	}
	r.grow(delayed.size())
	p.indexOf[delayed.group] = len(p.rows)
	p.rows = append(p.rows, *delayed)
}

// size estimates what the row takes in State.
func (x *delayedRow) size() int {
	size := 8 + len(x.group)
	for _, v := range x.row {
		size += encodedSize(v) + 1
	}
	return size
}

// emitDelayed emits delayed rows with an event time.
func emitDelayed(r *Run, q *query, rows []delayedRow, at int64) {
	for i := range rows {
		if r.grow(-rows[i].size()); rows[i].row != nil {
			r.isolated(rows[i].Depth, func() { r.emit(q.number, rows[i].row, eventMeta{at, rows[i].Depth}) })
		}
	}
}

// closePeriods emits the rows of the periods that have ended.
func closePeriods(r *Run, q *query, state *rateState) {
	last := state.closedUpto
	state.closedUpto = floor(r.clocks.mark-q.lag-q.ownLag, q.Rate.Every)
	r.nextClose = min(r.nextClose, state.closedUpto+q.Rate.Every+q.lag+q.ownLag)
	for len(state.periods) > 0 && state.periods[0].start+q.Rate.Every <= state.closedUpto {
		p := state.periods[0]
		state.periods = slices.Delete(state.periods, 0, 1)
		last = p.start + q.Rate.Every
		if q.Rate.Kind != pipeline.RateSnapshot {
			emitDelayed(r, q, p.rows, last-1)
			continue
		}
		for _, delayed := range p.rows {
			i, known := slices.BinarySearchFunc(state.latest, delayed.group, func(x delayedRow, group string) int { return cmp.Compare(x.group, group) })
			if known {
				r.grow(-state.latest[i].size())
				state.latest[i] = delayed
			} else {
				state.latest = slices.Insert(state.latest, i, delayed)
			}
		}
		emitSnapshot(r, q, state, last)
	}
	if state.closedUpto > last { // the latest periods had no rows
		emitSnapshot(r, q, state, state.closedUpto)
	}
}

// emitSnapshot emits the last row of each group, and keeps them.
func emitSnapshot(r *Run, q *query, state *rateState, end int64) {
	for i := range state.latest {
		r.isolated(state.latest[i].Depth, func() { r.emit(q.number, state.latest[i].row, eventMeta{end - 1, state.latest[i].Depth}) })
	}
}
