package state

import (
	"bytes"
	"errors"
	"slices"
)

var errDamagedTimer = errors.New("a timer in a state table is damaged")

// Timers is a set of timers, ordered by time and then by key. They are the entries (cells) under one prefix of a key-value table:
//
//	prefix                  a lower bound of the timers, as time | key; absent if there is none
//	prefix | time | key     the value of a timer
//
// Scans begin at the bound, so they need not step over the tombstones of fired timers. All state is in the table.
type Timers struct {
	table  *Table
	prefix []byte
}

// NewTimers returns the timers under a prefix, which it keeps.
func NewTimers(table *Table, prefix []byte) Timers { return Timers{table, prefix} }

// maxStackKeyBytes is the size up to which the key of a cell is built on the stack.
const maxStackKeyBytes = 96

func (t Timers) cellKey(buffer []byte, at int64, key []byte) []byte {
	return append(AppendTime(append(buffer, t.prefix...), at), key...)
}

// Set adds a timer, or replaces its value.
func (t Timers) Set(at int64, key, value []byte) {
	cell := t.cellKey(make([]byte, 0, maxStackKeyBytes), at, key)
	t.table.Put(cell, value)
	t.moveBoundDown(cell[len(t.prefix):])
}

// Insert is Set without a read, for a timer that is known not to exist.
func (t Timers) Insert(at int64, key, value []byte) {
	cell := t.cellKey(make([]byte, 0, maxStackKeyBytes), at, key)
	t.table.Insert(cell, value)
	t.moveBoundDown(cell[len(t.prefix):])
}

// Get returns the value of a timer.
func (t Timers) Get(at int64, key []byte) (value []byte, found bool) {
	return t.table.Get(t.cellKey(make([]byte, 0, maxStackKeyBytes), at, key))
}

// Cancel removes a timer if it exists.
func (t Timers) Cancel(at int64, key []byte) {
	t.table.Delete(t.cellKey(make([]byte, 0, maxStackKeyBytes), at, key))
}

// moveBoundDown moves the stored bound down to a timer, given as time | key, if the timer is before it.
func (t Timers) moveBoundDown(timer []byte) {
	if bound := t.bound(); below(timer, bound) {
		t.table.Put(t.prefix, timer)
	}
}

// bound returns the lower bound, or nil if there is no timer.
func (t Timers) bound() []byte {
	if bound, found := t.table.Get(t.prefix); found && t.checkLength(bound) {
		return bound
	}
	return nil
}

func (t Timers) checkLength(timer []byte) bool {
	if len(timer) < TimeLen {
		t.table.fail(errDamagedTimer)
	}
	return len(timer) >= TimeLen
}

// scan visits the timers from a bound on, each as time | key.
func (t Timers) scan(bound []byte, visit func(timer, value []byte) bool) {
	t.table.Scan(slices.Concat(t.prefix, bound), PrefixEnd(t.prefix), func(cell, value []byte) bool {
		return t.checkLength(cell[len(t.prefix):]) && visit(cell[len(t.prefix):], value)
	})
}

// Next returns when Fire has to be called next, without a scan. That is the time of the first timer, or earlier if timers were cancelled.
func (t Timers) Next() (at int64, ok bool) {
	if bound := t.bound(); bound != nil {
		return Time(bound), true
	}
	return 0, false
}

// Each visits the timers in order until visit returns false. The slices are valid during the visit.
func (t Timers) Each(visit func(at int64, key, value []byte) bool) {
	if bound := t.bound(); bound != nil {
		t.scan(bound, func(timer, value []byte) bool { return visit(Time(timer), timer[TimeLen:], value) })
	}
}

// Fire removes the timers up to and including a time, in order, and calls fire for each. If fire returns false, that timer stays and Fire returns false.
// fire may set and cancel timers. New timers that are due also fire, in order. It must not call Next, Each or Fire.
func (t Timers) Fire(upto int64, fire func(at int64, key, value []byte) (fired bool)) (done bool) {
	done = true
	for bound := t.bound(); done && bound != nil && Time(bound) <= upto; bound = t.bound() {
		t.table.Delete(t.prefix) // so that a bound found during the scan belongs to a timer that the callback has set
		t.scan(bound, func(timer, value []byte) bool {
			at, key := Time(timer), timer[TimeLen:]
			if added := t.bound(); at > upto || added != nil && bytes.Compare(added, timer) <= 0 {
				t.moveBoundDown(timer)
				return false
			}
			t.table.deleteScanned(t.cellKey(make([]byte, 0, maxStackKeyBytes), at, key), value)
			if done = fire(at, key, value); !done {
				if _, replaced := t.Get(at, key); !replaced {
					t.Set(at, key, value)
				}
			}
			return done
		})
	}
	return done
}
