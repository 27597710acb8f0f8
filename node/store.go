package node

import (
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// store is the store of a location. Reads go to the disk of this machine.
type store struct {
	*pebble.DB
	writer kv.DB // takes the batches: DB itself, or what passes them on to it
}

// NewBatch implements kv.DB.
func (s *store) NewBatch() kv.Batch { return s.writer.NewBatch() }

// Apply implements kv.DB.
func (s *store) Apply(b kv.Batch) (kv.Pending, error) { return s.writer.Apply(b) }

// Close implements kv.DB.
func (s *store) Close() error { return s.writer.Close() }
