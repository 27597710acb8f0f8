package flow

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// slackBuffer sorts rows by a timestamp with the K-slack algorithm. The slack is the largest delay seen so far, and a row waits until
// the greatest timestamp is that far ahead of its own. A row takes the event time of its release, so that later queries keep the order.
//
//	groupSpace | scope -> slackState | owners of the row that has changed it last
//	heldSpace | scope | timestamp | sequence number -> time and depth | arguments and fields | owners
//	expirySpace: a timer (timeout, the rest of that key) for each row, if there is a timeout
//	readySpace: a timer (0, scope) -> the timestamp up to which rows are to be released
type slackBuffer struct {
	windowBase
	expiry, ready state.Timers
}

const (
	heldSpace  = 'h'
	readySpace = 'y'
)

type slackState struct {
	greatest int64 // of all timestamps
	least    int64 // of the timestamps since greatest has grown
	slack    int64
	released int64 // the greatest timestamp that has left
	time     int64 // the event time of the next release
	owners   owners
}

var errNoTimestamp = errors.New("the timestamp by which rows are reordered is not a whole number")

func newSlackBuffer(g windowBase) *slackBuffer {
	if g.q.Window.Size > 0 {
		g.interval = 1
	}
	return &slackBuffer{g, g.timers(expirySpace), g.timers(readySpace)}
}

func (o *slackBuffer) loadState() slackState {
	cell, found := o.table.Get(o.groupKey())
	if !found {
		return slackState{greatest: math.MinInt64, least: never, released: math.MinInt64, time: math.MinInt64}
	}
	dec := o.decode(bytes.Clone(cell))
	return slackState{dec.int(), dec.int(), dec.int(), dec.int(), dec.int(), dec.remaining}
}

func (o *slackBuffer) storeState(s *slackState) {
	o.cell = o.cell[:0]
	for _, n := range [...]int64{s.greatest, s.least, s.slack, s.released, s.time} {
		o.cell = binary.AppendVarint(o.cell, n)
	}
	o.table.Put(o.groupKey(), append(o.cell, s.owners...))
}

func (o *slackBuffer) processRow(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) {
		return
	}
	timestamp, whole := o.args[0].Int64()
	maxSlack, _ := o.args[1].Int64()
	s := o.loadState()
	switch {
	case !whole:
		o.r.fail(errNoTimestamp)
		return
	case timestamp < s.released && o.args[2].Bool():
		o.r.countLate()
		return
	}
	if o.cell = append(appendRow(appendMeta(o.cell[:0], m), o.args), m.owners...); !o.r.hasCapacity(len(o.cell)) {
		return
	}
	position := appendOrdered(state.AppendTime(slices.Clone(o.scope), timestamp), o.r.nextSequence())
	if o.table.Put(append(o.key(heldSpace), position...), o.cell); o.interval > 0 {
		o.expiry.Insert(saturatingAdd(m.Time, o.q.Window.Size), position, nil)
		o.wake() // the row may be overdue already
	}
	if s.least, s.time, s.owners = min(s.least, timestamp), max(s.time, m.Time), m.owners; timestamp > s.greatest {
		delay := int64(min(uint64(timestamp-s.least), uint64(maxSlack)))
		s.greatest, s.least, s.slack = timestamp, never, max(s.slack, delay)
		o.markReady(saturatingAdd(timestamp, -s.slack))
	}
	o.storeState(&s)
}

// markReady has advance release the rows of the current scope up to a timestamp. That can take several steps.
func (o *slackBuffer) markReady(upto int64) {
	if cell, found := o.ready.Get(0, o.scope); found {
		dec := o.decode(cell)
		upto = max(upto, dec.int())
	}
	o.ready.Set(0, o.scope, binary.AppendVarint(nil, upto))
	o.wake()
}

// cutPosition splits the key of a held row.
func cutPosition(position []byte) (scope []byte, timestamp int64) {
	_, rest := cutJSON(position)
	if len(rest) <= state.TimeLen {
		return position, 0
	}
	return position[:len(position)-len(rest)+1], state.Time(rest[1:])
}

func (o *slackBuffer) advance() bool {
	return o.ready.Fire(0, func(_ int64, scope, cell []byte) bool {
		dec := o.decode(cell)
		return o.release(scope, dec.int(), math.MinInt64)
	}) && o.expiry.Fire(o.watermark, func(at int64, position, _ []byte) bool {
		scope, timestamp := cutPosition(position)
		if _, held := o.table.Get(append(o.key(heldSpace), position...)); !held {
			return !o.r.stepFull()
		}
		return o.release(scope, timestamp, at)
	})
}

// release emits the rows of a scope up to a timestamp, no earlier than at an event time.
func (o *slackBuffer) release(scope []byte, upto, at int64) (done bool) {
	o.scope = append(o.scope[:0], scope...)
	s, prefix := o.loadState(), slices.Concat(o.key(heldSpace), scope)
	s.time, done = max(s.time, at), true
	for key, found := o.firstFrom(prefix, nil); found && state.Time(key) <= upto; key, found = o.firstFrom(prefix, key) {
		if done = !o.r.stepFull(); !done {
			break
		}
		m := o.take(slices.Concat(o.scope, key))
		s.released, m.Time = max(s.released, state.Time(key)), s.time
		o.r.isolateFaults(m.Depth, func() { o.send(o.scope, o.result, m.Time, m) })
	}
	o.storeState(&s)
	return done
}

// take removes a held row, and decodes it into o.result.
func (o *slackBuffer) take(position []byte) eventMeta {
	cell, _ := o.table.Get(append(o.key(heldSpace), position...))
	dec := o.decode(bytes.Clone(cell))
	m := dec.meta()
	dec.row(o.result[:len(o.args)])
	m.owners = dec.remaining
	if o.table.Delete(append(o.key(heldSpace), position...)); o.interval > 0 {
		o.expiry.Cancel(saturatingAdd(m.Time, o.q.Window.Size), position)
	}
	return m
}

func (o *slackBuffer) deadline() int64 {
	if o.interval == 0 {
		return never
	}
	return o.firstTimer(o.expiry)
}

func (o *slackBuffer) planErasure(e *Erasure) {
	e.eachCell(o.key(heldSpace), func(position, cell []byte) {
		dec := o.decode(cell)
		dec.meta()
		if scope, _ := cutPosition(position); e.removesEncoded(scope, len(o.args), dec.remaining) {
			o.take(position)
		}
	})
	e.eachCell(o.key(groupSpace), func(scope, _ []byte) {
		o.scope = append(o.scope[:0], scope...)
		switch s := o.loadState(); {
		case e.judge(s.owners, scope) != Remove:
		case o.q.isPartitioned() && !o.hasCells(slices.Concat(o.key(heldSpace), scope)):
			o.table.Delete(o.groupKey())
			o.ready.Cancel(0, scope)
		default: // the timestamps are those of other rows too
			s.owners = nobody
			o.storeState(&s)
		}
	})
	e.renewBound(o.key(expirySpace))
	e.renewBound(o.key(readySpace))
}
