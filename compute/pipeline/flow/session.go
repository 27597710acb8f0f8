package flow

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// sessionWindow aggregates bursts of rows with the same GROUP BY key, such as one user's clicks. A session ends after Window.Size of
// event time without a row. It stays open for out-of-order rows until the watermark reaches its end, so a group can have several.
//
// Sessions are stored as entries (cells) of a key-value table, under the three key prefixes below; scope is the encoded group key.
// A row that extends the group's latest session in order touches only that session's entry.
//
//	groupSpace | scope                -> the latest session
//	earlierSessionSpace | scope | end -> another session that is still open
//	expirySpace: a timer (end, scope) for each session. The latest session's timer may fire early, and is then set again.
type sessionWindow struct {
	windowBase
	expiry     state.Timers
	tombstones state.Timers // see closedsessions.go
	latest     session      // a buffer
}

const earlierSessionSpace = 'e'

type session struct {
	group
	start, last int64 // the times of its first and last row
	timer       int64 // when its timer in expirySpace is due
}

func newSessionWindow(g windowBase) *sessionWindow {
	g.interval = g.q.closeInterval()
	return &sessionWindow{windowBase: g, expiry: g.timers(expirySpace), tombstones: g.timers(closedSessionSpace)}
}

// end returns when a session ends, given the time of its last row.
func (o *sessionWindow) end(last int64) int64 { return saturatingAdd(last, o.q.Window.Size) }

// withinGap reports whether a time is inside a session, or less than the session gap (Window.Size) away from it.
func (o *sessionWindow) withinGap(s *session, at int64) bool {
	return at < o.end(s.last) && s.start < o.end(at)
}

func (o *sessionWindow) earlierPrefix() []byte { return append(o.key(earlierSessionSpace), o.scope...) }

func (o *sessionWindow) earlierKey(end int64) []byte { return state.AppendTime(o.earlierPrefix(), end) }

func (o *sessionWindow) get(key []byte, s *session) bool {
	cell, found := o.table.Get(key)
	if found {
		o.readSession(cell, s)
	}
	return found
}

func (o *sessionWindow) readSession(cell []byte, s *session) {
	dec := o.decode(cell)
	s.start, s.last = dec.times()
	s.timer = s.last + dec.int()
	o.read(&dec, &s.group)
}

func (o *sessionWindow) put(key []byte, s *session) {
	o.cell = s.append(binary.AppendVarint(appendTimes(o.cell[:0], s.start, s.last), s.timer-s.last))
	o.table.Put(key, o.cell)
}

// schedule stores a session and sets its timer. The session must not have one yet.
func (o *sessionWindow) schedule(s *session, isLatest bool) {
	s.timer = o.end(s.last)
	if o.expiry.Insert(s.timer, o.scope, nil); isLatest {
		o.put(o.groupKey(), s)
	} else {
		o.put(o.earlierKey(s.timer), s)
	}
}

func (o *sessionWindow) processRow(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) { // computes scope and the aggregates' arguments
		return
	}
	if end := o.end(m.Time); end <= o.watermark || end == never || o.inClosedSession(m.Time) {
		o.r.countLate()
		return
	}
	latest := &o.latest
	switch found := o.get(o.groupKey(), latest); {
	case found && m.Time < latest.start:
		o.addOutOfOrder(m)
	case found && o.withinGap(latest, m.Time):
		if o.extend(latest, m, false) {
			o.put(o.groupKey(), latest)
		}
	case o.begin(m, true) && found: // the new session displaces the latest, which moves to earlierSessionSpace
		o.expiry.Cancel(latest.timer, o.scope)
		o.schedule(latest, false)
	}
}

// begin stores a new session with the current row. Like extend, it returns false at the state's size limit.
func (o *sessionWindow) begin(m eventMeta, isLatest bool) bool {
	// load(nil) returns empty aggregates.
	s := session{group: *o.load(nil), start: m.Time, last: m.Time}
	if !o.extend(&s, m, true) {
		return false
	}
	o.schedule(&s, isLatest)
	return true
}

// extend adds the current row to a session. At the state's size limit it fails the row and returns false.
func (o *sessionWindow) extend(s *session, m eventMeta, isNew bool) bool {
	if !o.fits(&s.group, isNew) {
		return false
	}
	o.add(&s.group, m)
	s.start, s.last = min(s.start, m.Time), max(s.last, m.Time)
	return true
}

// addOutOfOrder adds a row that precedes the latest session. If it is near two sessions, it merges them.
func (o *sessionWindow) addOutOfOrder(m eventMeta) {
	var near []*session
	o.scan(o.earlierPrefix(), state.AppendTime(nil, m.Time+1), func(_, cell []byte) bool {
		s := &session{}
		if o.readSession(cell, s); !o.withinGap(s, m.Time) {
			return false
		}
		near = append(near, s)
		return true
	})
	isLatest := o.withinGap(&o.latest, m.Time)
	if isLatest {
		near = append(near, &o.latest)
	}
	if len(near) == 0 {
		o.begin(m, false)
		return
	}
	merged := near[0]
	if len(near) > 1 && !o.canMerge(merged, near[1]) || !o.extend(merged, m, false) {
		return
	}
	for _, s := range near {
		if o.expiry.Cancel(s.timer, o.scope); s != &o.latest {
			o.table.Delete(o.earlierKey(s.timer))
		}
		if s != merged {
			o.merge(&merged.group, &s.group)
			merged.last = s.last
		}
	}
	o.schedule(merged, isLatest)
}

// canMerge reports whether merging two sessions fits in one transaction. If not, it fails the current row. For each aggregate
// that stores its values, a merge moves the smaller of the two sets or lists.
func (o *sessionWindow) canMerge(earlier, later *session) bool {
	size := 0
	for i := range earlier.aggregates {
		moved := &later.aggregates[i]
		if earlier.aggregates[i].items.count < moved.items.count {
			moved = &earlier.aggregates[i]
		}
		moved.items.forEach(&o.operatorBase, moved.storage, func(v value.Value) bool {
			size += listItemSize(v)
			return size < maxDirtyBytes
		})
	}
	if size >= maxDirtyBytes {
		o.r.fail(errTooManyCells)
	}
	return size < maxDirtyBytes
}

// advance emits the sessions that have ended, in order of their ends and keys.
func (o *sessionWindow) advance() bool {
	return o.expireTombstones() && o.expiry.Fire(o.watermark, func(at int64, scope, _ []byte) bool {
		if o.r.stepFull() { // the rest is left for the next transaction
			return false
		}
		o.scope = append(o.scope[:0], scope...)
		s, key := &o.latest, o.groupKey()
		if !o.get(key, s) || s.timer != at { // the timer belongs to an earlier session
			if key = o.earlierKey(at); !o.get(key, s) {
				o.r.damaged = true // a timer without a session means corrupt state
				return false
			}
		}
		if o.end(s.last) > at { // the session was extended after its timer was set
			o.schedule(s, true)
			return true
		}
		o.table.Delete(key)
		o.leaveTombstone(at)
		o.emit(scope, &s.group, s.start, s.last)
		o.deleteItems(&s.group)
		return true
	})
}

func (o *sessionWindow) deadline() int64 {
	return min(o.firstTimer(o.expiry), o.firstTimer(o.tombstones))
}
