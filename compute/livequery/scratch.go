package livequery

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A live query keeps a client's result up to date. To avoid running again after every write, it can use a circuit: a dataflow that
// turns changed documents into changed result rows, one batch of input (a step) at a time. A circuit keeps state, such as both
// sides of a join, in a temporary key-value table. This file manages that table and its quota.

// Limits for the circuits of all live queries of a location.
const (
	maxCircuits         = 256
	maxConcurrentBuilds = 2
)

// A circuit buffers the writes to its table in memory up to these limits. Steps are limited too, because entries that are added and
// deleted again take memory without counting as dirty.
const (
	spillBytes = 256 << 10
	spillSteps = 256
)

var errResultTooLarge = errors.New("the result is too large for a live query")

// quota accounts for the circuits of a location. A tenant may use at most as much as remains free, so later tenants find room
// without waiting for a query to close. The zero value is ready for concurrent use.
type quota struct {
	buildSlots chan struct{} // a semaphore for the circuits that build or catch up in the background

	mu      sync.Mutex
	total   usage
	tenants map[string]usage // only tenants that have circuits
}

type usage struct {
	circuits int
	bytes    int64 // the size of their state tables
}

// admit counts a new circuit. It returns false if the tenant has used up its share.
func (q *quota) admit(tenant string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.buildSlots == nil {
		q.buildSlots, q.tenants = make(chan struct{}, maxConcurrentBuilds), map[string]usage{}
	}
	if q.tenants[tenant].circuits >= maxCircuits-q.total.circuits {
		return false
	}
	q.addLocked(tenant, 1, 0)
	return true
}

// grow records that a table has changed its size, and reports whether the tenant is within its share of limit.
func (q *quota) grow(tenant string, bytes, limit int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addLocked(tenant, 0, bytes)
	return q.tenants[tenant].bytes <= limit-q.total.bytes
}

// release undoes admit for a circuit whose table had this size.
func (q *quota) release(tenant string, bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.addLocked(tenant, -1, -bytes); q.tenants[tenant].circuits == 0 {
		delete(q.tenants, tenant)
	}
}

func (q *quota) addLocked(tenant string, circuits int, bytes int64) {
	own := q.tenants[tenant]
	q.tenants[tenant] = usage{own.circuits + circuits, own.bytes + bytes}
	q.total = usage{q.total.circuits + circuits, q.total.bytes + bytes}
}

// scratchSink receives the changed rows of a live query from its circuit, as a circuitrunner.Sink. It keeps the result in memory.
// The circuit's state spills to a temporary local table, which does not survive a restart.
type scratchSink struct {
	fabric       *fabric.Fabric
	quota        *quota
	tenant       string
	id           fabric.TableID
	table        *circuitrunner.Table
	chargedBytes int64 // the size of the table that is charged to the quota
	steps        int   // since the last commit

	ids, rows      []string // sorted by ID
	idBytes, bytes int
}

func (s *scratchSink) Change(c circuit.Change) error {
	at, found := slices.BinarySearch(s.ids, c.ID)
	switch {
	case found != (c.Weight < 0): // a negative weight retracts a row, which must exist; an added row must be new
		return circuit.ErrDamaged
	case found:
		s.idBytes, s.bytes = s.idBytes-len(c.ID), s.bytes-len(s.rows[at])
		s.ids, s.rows = slices.Delete(s.ids, at, at+1), slices.Delete(s.rows, at, at+1)
	default:
		text := string(value.AppendJSON(nil, c.Value))
		s.idBytes, s.bytes = s.idBytes+len(c.ID), s.bytes+len(text)
		s.ids, s.rows = slices.Insert(s.ids, at, c.ID), slices.Insert(s.rows, at, text)
	}
	if len(s.rows) > 2*maxRows || s.idBytes+s.bytes > 2*maxBytes { // within a step, rows may be added before others are retracted
		return errResultTooLarge
	}
	return nil
}

func (s *scratchSink) Failure(f circuit.Failure) error { return f.Err }

func (s *scratchSink) Pending() (rows, bytes int) { return 0, 0 }

func (s *scratchSink) Commit(ctx context.Context, p circuitrunner.Progress) error {
	growth := s.table.Bytes() - s.chargedBytes
	if s.chargedBytes += growth; !s.quota.grow(s.tenant, growth, s.fabric.Streams().Tables().MaxBytes()) && growth > 0 {
		return circuitrunner.ErrStateTooLarge
	}
	// The commit can be skipped only if the result is Exact: equal to the query's result as of one transaction.
	if s.steps++; p.Exact && s.steps < spillSteps && s.table.DirtyBytes() < spillBytes && !s.table.Full() {
		return nil
	}
	s.steps = 0
	// The runner needs a commit, and the fabric skips an empty one, so write a key that the circuit does not use.
	s.table.Put([]byte{circuit.FreePrefix}, nil)
	return s.table.Commit(ctx, nil)
}

func (s *scratchSink) close(ctx context.Context) {
	_ = circuitrunner.DropTable(context.WithoutCancel(ctx), s.fabric, s.id) // otherwise the next start of the fabric deletes it
	s.quota.release(s.tenant, s.chargedBytes)
}

// StateBytes returns the size of the state tables that live queries have in a fabric.
func StateBytes(tables *fabric.Tables, v *fabric.View) (total int64, err error) {
	all := tables.NewScratch()
	all.Name = "" // a prefix of every name
	err = tables.Each(v, all, func(_ fabric.TableID, bytes int64) bool {
		total += bytes
		return true
	})
	return total, err
}
