package flow

import (
	"bytes"
	"math"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// batches lets a streaming query emit its results once per N rows, as in "the total per product of every 100 orders". A batch
// collects keyed entries, its members: here, one total per product. After the Nth row they are released (emitted) in key order.
// The query runs in steps, which are size-limited transactions, so a large release can take several.
//
// A query with PARTITION WITH has one open batch for each partition key ("part"). All of this is stored in a key-value table, whose
// values are called cells. Unfinished releases use its timers as a FIFO queue, with a sequence number in place of the time.
//
//	openSpace | part       -> the batch that takes rows
//	memberSpace | id | key -> a member of a batch
//	fullSpace: a timer (sequence number, part) for each batch that is being released -> the batch | the key of its next member
type batches struct {
	*operatorBase
	full    state.Timers // the full batches that are still being released
	release func(b batch, key, cell []byte)
}

const (
	openSpace   = 'o'
	memberSpace = 'm'
	fullSpace   = 'f'
)

// batch describes the rows of one batch.
type batch struct {
	id, rows    uint64
	start, last int64 // event times
}

func (b batch) append(cell []byte) []byte {
	return appendTimes(appendUints(cell, b.id, b.rows), b.start, b.last)
}

func (d *decoder) batch() batch {
	b := batch{id: d.uint(), rows: d.uint()}
	b.start, b.last = d.times()
	return b
}

// open returns the batch of the current part, or a new one that starts at a time.
func (s *batches) open(at int64) batch {
	cell, found := s.table.Get(s.appendPartitionKey(s.key(openSpace)))
	if dec := s.decode(cell); found {
		return dec.batch()
	}
	return batch{id: s.r.nextSequence(), start: at, last: at}
}

func (s *batches) store(b batch) {
	s.cell = b.append(s.cell[:0])
	s.table.Put(s.appendPartitionKey(s.key(openSpace)), s.cell)
}

func (s *batches) memberKey(b batch, key []byte) []byte {
	return append(appendOrdered(s.key(memberSpace), b.id), key...)
}

// countRow counts a row, and releases the batch if that fills it. A batch of ordinary size is released even if the step has
// reached its size limits, so that the order of rows does not depend on where steps end.
func (s *batches) countRow(b batch, size int64) {
	if b.rows++; b.rows < uint64(size) {
		s.store(b)
		return
	}
	s.table.Delete(s.appendPartitionKey(s.key(openSpace)))
	_, othersWait := s.full.Next()
	released := 0
	next, done := s.drain(b, nil, func() bool {
		released++
		return othersWait || released > maxStepRows || s.r.halfwayToHardLimit()
	})
	if !done {
		s.postpone(b, next)
	}
}

// postpone queues the rest of a full batch, from the member key next on, for advance to release.
func (s *batches) postpone(b batch, next []byte) {
	s.full.Insert(int64(s.r.nextSequence()), s.appendPartitionKey(nil), append(b.append(nil), next...))
	s.wake()
}

// drain releases and deletes the members of a batch from a key on.
func (s *batches) drain(b batch, from []byte, stop func() bool) (next []byte, done bool) {
	done = true
	s.scan(s.memberKey(b, nil), from, func(key, cell []byte) bool {
		if stop() {
			next, done = bytes.Clone(key), false
			return false
		}
		s.table.Delete(s.memberKey(b, key))
		s.release(b, key, cell)
		return true
	})
	return next, done
}

// advance releases the postponed batches in order. It returns false if the step must end first.
func (s *batches) advance() bool {
	return s.full.Fire(never, func(number int64, part, cell []byte) bool { // never is the largest time, so all timers are due
		s.restorePartitionKey(part)
		dec := s.decode(cell)
		b := dec.batch()
		next, done := s.drain(b, dec.remaining, s.r.stepFull)
		if !done {
			s.full.Set(number, part, append(b.append(nil), next...))
		}
		return done
	})
}

// deadline returns the watermark at which advance has work. A postponed batch is due at once.
func (s *batches) deadline() int64 {
	if _, waiting := s.full.Next(); waiting {
		return math.MinInt64
	}
	return never
}

// batchWindow aggregates consecutive batches of rows. The members of a batch are its groups, keyed by scope (the encoded group key).
type batchWindow struct {
	windowBase
	batches batches
}

func newBatchWindow(g windowBase) *batchWindow {
	o := &batchWindow{windowBase: g}
	o.batches = batches{operatorBase: &o.operatorBase, full: o.timers(fullSpace), release: func(b batch, scope, cell []byte) {
		o.emit(scope, o.load(cell), b.start, b.last)
		o.deleteItems(&o.group)
	}}
	return o
}

func (o *batchWindow) processRow(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) { // computes o.scope and the arguments of the aggregates
		return
	}
	b := o.batches.open(m.Time)
	cell, _ := o.table.Get(o.batches.memberKey(b, o.scope))
	if cell = o.update(cell, m); cell != nil { // nil if the row would exceed the state's size limit
		o.table.Put(o.batches.memberKey(b, o.scope), cell)
		b.last = max(b.last, m.Time)
		o.batches.countRow(b, o.q.Window.Size)
	}
}

func (o *batchWindow) advance() bool   { return o.batches.advance() }
func (o *batchWindow) deadline() int64 { return o.batches.deadline() }
