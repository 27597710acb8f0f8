package flow

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// rating is what a query holds back by its output rate.
type rating struct {
	over    int64    // periods that end up to this time have given their rows
	periods []period // by time; one for a number of rows
	latest  []result // of a snapshot: the last row of each group, by group
}

// period has the rows of a time, or of a number of rows.
type period struct {
	start int64 // the time, or how many rows there were
	rows  []result
	at    map[string]int // where the row of a group is, for rates that keep one
}

// result is a row that a query has made and not given.
type result struct {
	moment
	group string
	row   []value.Value // nil once it was given, which happens to the first one
}

func (in *rating) empty() bool { return len(in.periods)+len(in.latest) == 0 }

func (in *rating) waits(q *query) int64 {
	switch {
	case q.Rate == nil || q.Rate.Events || in.empty():
		return math.MaxInt64
	case len(in.latest) > 0 || len(in.periods) == 0:
		return in.over + q.Rate.Every + q.lag + q.own
	}
	return in.periods[0].start + q.Rate.Every + q.lag + q.own
}

// holdBack takes a row that a query gives. It goes on at once, later, or not at all.
func holdBack(r *Run, q *query, group string, row []value.Value, m moment) {
	in, start := &r.in(q).rates, int64(0)
	if !q.Rate.Events {
		start = max(floor(m.Time, q.Rate.Every), in.over) // a row that comes late counts for what follows
	}
	i := len(in.periods)
	for i > 0 && in.periods[i-1].start > start && !q.Rate.Events {
		i--
	}
	if i == 0 || !q.Rate.Events && in.periods[i-1].start != start {
		in.periods = slices.Insert(in.periods, i, period{start: start, at: map[string]int{}})
		i++
	}
	p := &in.periods[i-1]
	at, known := p.at[group]
	switch one := (result{moment: m, group: group}); {
	case q.Rate.Kind == pipeline.RateFirst && known:
	case q.Rate.Kind == pipeline.RateFirst:
		if putBack(r, p, &one); r.failed == nil {
			r.emit(q.number, row, m)
		}
	default:
		one.row = make([]value.Value, len(row))
		for k := range row {
			one.row[k] = row[k].Clone()
		}
		if known && q.Rate.Kind != pipeline.RateAll {
			r.grow(one.size() - p.rows[at].size())
			p.rows[at] = one
		} else {
			putBack(r, p, &one)
		}
	}
	if r.failed != nil || !q.Rate.Events {
		return
	}
	if p.start++; p.start == q.Rate.Every {
		rows := p.rows
		in.periods = nil
		letGo(r, q, rows, m.Time)
	}
}

// putBack adds a row to a period, if there is room.
func putBack(r *Run, p *period, one *result) {
	if r.size+one.size() > MostState {
		r.fail(errFull)
		return
	}
	r.grow(one.size())
	p.at[one.group] = len(p.rows)
	p.rows = append(p.rows, *one)
}

// size is about what the row takes in State.
func (x *result) size() int {
	size := 8 + len(x.group)
	for _, v := range x.row {
		size += weight(v) + 1
	}
	return size
}

// letGo gives rows that were held back, at a time.
func letGo(r *Run, q *query, rows []result, at int64) {
	for i := range rows {
		if r.grow(-rows[i].size()); rows[i].row != nil {
			r.alone(rows[i].Depth, func() { r.emit(q.number, rows[i].row, moment{at, rows[i].Depth}) })
		}
	}
}

// releaseRows gives what was held back for the times that are over.
func releaseRows(r *Run, q *query, in *rating) {
	last := in.over
	in.over = floor(r.clocks.mark-q.lag-q.own, q.Rate.Every)
	r.nextClose = min(r.nextClose, in.over+q.Rate.Every+q.lag+q.own)
	for len(in.periods) > 0 && in.periods[0].start+q.Rate.Every <= in.over {
		p := in.periods[0]
		in.periods = slices.Delete(in.periods, 0, 1)
		last = p.start + q.Rate.Every
		if q.Rate.Kind != pipeline.RateSnapshot {
			letGo(r, q, p.rows, last-1)
			continue
		}
		for _, one := range p.rows {
			i, known := slices.BinarySearchFunc(in.latest, one.group, func(x result, group string) int { return cmp.Compare(x.group, group) })
			if known {
				r.grow(-in.latest[i].size())
				in.latest[i] = one
			} else {
				in.latest = slices.Insert(in.latest, i, one)
			}
		}
		showLatest(r, q, in, last)
	}
	if in.over > last { // nothing came since
		showLatest(r, q, in, in.over)
	}
}

// showLatest gives the last row of each group, which stay.
func showLatest(r *Run, q *query, in *rating, end int64) {
	for i := range in.latest {
		r.alone(in.latest[i].Depth, func() { r.emit(q.number, in.latest[i].row, moment{end - 1, in.latest[i].Depth}) })
	}
}
