package flow

import (
	"cmp"
	"slices"
)

// session holds the rows of a group that follow each other without a gap.
type session struct {
	group
	start, last int64
	size        int
}

// addToSession is addToWindow for session windows. A row joins every session that is closer than the gap, which merges them.
func addToSession(r *Run, q *query, key []byte, m eventMeta) {
	state, gap := &r.current(q).windows, q.Window.Size
	if m.Time+gap <= state.closedUpto {
		r.countLate()
		return
	}
	list := state.sessions[string(key)]
	near := func(s *session) bool { return m.Time < s.last+gap && m.Time > s.start-gap }
	i := slices.IndexFunc(list, near)
	var g *group
	if i >= 0 {
		g = &list[i].group
	}
	if !r.hasRoom(q, g, key) {
		return
	}
	if i < 0 {
		s := &session{group: group{aggregates: make([]accumulator, len(q.args))}, start: m.Time, last: m.Time, size: r.grow(len(key) + 12)}
		for i = 0; i < len(list) && list[i].start < m.Time; i++ {
		}
		list = slices.Insert(list, i, s)
	}
	s := list[i]
	s.size += r.aggregate(q, &s.group, m)
	s.start, s.last = min(s.start, m.Time), max(s.last, m.Time)
	for i+1 < len(list) && near(list[i+1]) { // the row has closed a gap
		s.merge(q, list[i+1])
		list = slices.Delete(list, i+1, i+2)
	}
	if state.sessions == nil {
		state.sessions = map[string][]*session{}
	}
	state.sessions[string(key)] = list
}

// merge absorbs a later session.
func (s *session) merge(q *query, o *session) {
	for i := range s.aggregates {
		s.aggregates[i].merge(q.Window.Aggregates[i].Kind, &o.aggregates[i])
	}
	s.last, s.size, s.depth = max(s.last, o.last), s.size+o.size, max(s.depth, o.depth)
}

// closeSessions emits the sessions that have ended, in order of their ends and keys.
func (r *Run) closeSessions(number int, state *windowState) {
	q := &r.plan.queries[number]
	type ended struct {
		key string
		*session
	}
	var list []ended
	for key, open := range state.sessions {
		for n := 0; n < len(open) && open[n].last+q.Window.Size <= state.closedUpto; n++ {
			list = append(list, ended{key, open[n]})
		}
	}
	slices.SortFunc(list, func(a, b ended) int { return cmp.Or(cmp.Compare(a.last, b.last), cmp.Compare(a.key, b.key)) })
	for _, s := range list {
		if r.full() {
			closeLater(r)
			return
		}
		if state.sessions[s.key] = state.sessions[s.key][1:]; len(state.sessions[s.key]) == 0 {
			delete(state.sessions, s.key)
		}
		r.grow(-s.size)
		r.emitGroup(number, s.key, &s.group, s.start, s.last)
	}
}
