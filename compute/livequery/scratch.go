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

// Limits for all live queries of a location.
const (
	maxCircuits = 256
	maxBuilding = 2
)

// A circuit keeps changed cells in memory up to these limits. Cells that come and go take memory without being dirty.
const (
	spillBytes = 256 << 10
	spillSteps = 256
)

var errResultTooLarge = errors.New("the result is too large for a live query")

// room accounts for the circuits of a location. A tenant may take as much as it leaves free, so later tenants find room without
// waiting for a query to close. The zero value is ready for concurrent use.
type room struct {
	building chan struct{} // holds an element for each circuit that works in the background

	mu      sync.Mutex
	total   usage
	tenants map[string]usage // of those that have circuits
}

type usage struct {
	circuits int
	bytes    int64 // of their tables
}

// admit counts a new circuit, unless the tenant has its share.
func (r *room) admit(tenant string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.building == nil {
		r.building, r.tenants = make(chan struct{}, maxBuilding), map[string]usage{}
	}
	if r.tenants[tenant].circuits >= maxCircuits-r.total.circuits {
		return false
	}
	r.addLocked(tenant, 1, 0)
	return true
}

// grow records that a table has changed its size, and reports whether the tenant is within its share of limit.
func (r *room) grow(tenant string, bytes, limit int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(tenant, 0, bytes)
	return r.tenants[tenant].bytes <= limit-r.total.bytes
}

// leave undoes admit for a circuit whose table had this size.
func (r *room) leave(tenant string, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.addLocked(tenant, -1, -bytes); r.tenants[tenant].circuits == 0 {
		delete(r.tenants, tenant)
	}
}

func (r *room) addLocked(tenant string, circuits int, bytes int64) {
	own := r.tenants[tenant]
	r.tenants[tenant] = usage{own.circuits + circuits, own.bytes + bytes}
	r.total = usage{r.total.circuits + circuits, r.total.bytes + bytes}
}

// scratch is the circuitrunner.Sink of a live query. It has the result in memory, and the cells in a scratch table.
type scratch struct {
	fabric    *fabric.Fabric
	room      *room
	tenant    string
	id        fabric.TableID
	table     *circuitrunner.Table
	accounted int64 // the size of the table as the room knows it
	steps     int   // since the last commit

	ids, rows      []string // sorted by ID
	idBytes, bytes int
}

func (s *scratch) Change(c circuit.Change) error {
	at, found := slices.BinarySearch(s.ids, c.ID)
	switch {
	case found != (c.Weight < 0):
		return circuit.ErrDamaged
	case found:
		s.idBytes, s.bytes = s.idBytes-len(c.ID), s.bytes-len(s.rows[at])
		s.ids, s.rows = slices.Delete(s.ids, at, at+1), slices.Delete(s.rows, at, at+1)
	default:
		text := string(value.AppendJSON(nil, c.Value))
		s.idBytes, s.bytes = s.idBytes+len(c.ID), s.bytes+len(text)
		s.ids, s.rows = slices.Insert(s.ids, at, c.ID), slices.Insert(s.rows, at, text)
	}
	if len(s.rows) > 2*maxRows || s.idBytes+s.bytes > 2*maxBytes { // within a step, new rows can come before old ones go
		return errResultTooLarge
	}
	return nil
}

func (s *scratch) Failure(f circuit.Failure) error { return f.Err }

func (s *scratch) Pending() (rows, bytes int) { return 0, 0 }

func (s *scratch) Commit(ctx context.Context, p circuitrunner.Progress) error {
	growth := s.table.Bytes() - s.accounted
	if s.accounted += growth; !s.room.grow(s.tenant, growth, s.fabric.Streams().Tables().MaxBytes()) && growth > 0 {
		return circuitrunner.ErrNoRoom
	}
	if s.steps++; p.Exact && s.steps < spillSteps && s.table.DirtyBytes() < spillBytes && !s.table.Full() {
		return nil
	}
	s.steps = 0
	s.table.Put([]byte{circuit.FreePrefix}, nil) // the runner needs a commit, and the fabric skips an empty one
	return s.table.Commit(ctx, nil)
}

func (s *scratch) close(ctx context.Context) {
	_ = circuitrunner.DropTable(context.WithoutCancel(ctx), s.fabric, s.id) // otherwise the next start of the fabric deletes it
	s.room.leave(s.tenant, s.accounted)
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
