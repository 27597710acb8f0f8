package flow

import (
	"cmp"
	"slices"
)

// gatherSession is the rows of a group that follow each other.
type session struct {
	group
	start, last int64
	size        int
}

// gatherSession is gather for sessions: a row belongs to those that are nearer than the gap, and joins them.
func gatherSession(r *Run, q *query, key []byte, m moment) {
	in, gap := &r.in(q).windows, q.Window.Size
	if m.Time+gap <= in.over {
		r.late()
		return
	}
	list := in.sessions[string(key)]
	near := func(s *session) bool { return m.Time < s.last+gap && m.Time > s.start-gap }
	i := slices.IndexFunc(list, near)
	var g *group
	if i >= 0 {
		g = &list[i].group
	}
	if !r.room(q, g, key) {
		return
	}
	if i < 0 {
		s := &session{group: group{totals: make([]total, len(q.args))}, start: m.Time, last: m.Time, size: r.grow(len(key) + 12)}
		for i = 0; i < len(list) && list[i].start < m.Time; i++ {
		}
		list = slices.Insert(list, i, s)
	}
	s := list[i]
	s.size += r.add(q, &s.group, m)
	s.start, s.last = min(s.start, m.Time), max(s.last, m.Time)
	for i+1 < len(list) && near(list[i+1]) { // the row has closed a gap
		s.join(q, list[i+1])
		list = slices.Delete(list, i+1, i+2)
	}
	if in.sessions == nil {
		in.sessions = map[string][]*session{}
	}
	in.sessions[string(key)] = list
}

// join takes in a later session.
func (s *session) join(q *query, o *session) {
	for i := range s.totals {
		s.totals[i].join(q.Window.Totals[i].Kind, &o.totals[i])
	}
	s.last, s.size, s.depth = max(s.last, o.last), s.size+o.size, max(s.depth, o.depth)
}

// closeSessions hands on the sessions that have ended, in order of their ends and keys.
func (r *Run) closeSessions(number int, in *gathering) {
	q := &r.plan.queries[number]
	type ended struct {
		key string
		*session
	}
	var list []ended
	for key, open := range in.sessions {
		for n := 0; n < len(open) && open[n].last+q.Window.Size <= in.over; n++ {
			list = append(list, ended{key, open[n]})
		}
	}
	slices.SortFunc(list, func(a, b ended) int { return cmp.Or(cmp.Compare(a.last, b.last), cmp.Compare(a.key, b.key)) })
	for _, s := range list {
		if r.full() {
			closeLater(r)
			return
		}
		if in.sessions[s.key] = in.sessions[s.key][1:]; len(in.sessions[s.key]) == 0 {
			delete(in.sessions, s.key)
		}
		r.grow(-s.size)
		r.result(number, s.key, &s.group, s.start, s.last)
	}
}
