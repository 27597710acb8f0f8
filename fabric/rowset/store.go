package rowset

import (
	"context"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// Options say what a store shows.
type Options struct {
	// Hidden names collections that exist for no query; nil hides none beyond the schema.
	Hidden func(collection string) bool
}

// Store opens states of one fabric for queries. It may be used from many goroutines. The states of a region also show the global
// collections of its parent, from a snapshot that no commit validates.
type Store struct {
	fabric    *fabric.Fabric
	hidden    func(string) bool
	virtual   *rows.Collection // lists the collections
	catalogue catalogue
	estimates estimates
	parent    atomic.Pointer[Store] // of a region
}

// New makes the store of a fabric. There should be one.
func New(f *fabric.Fabric, o Options) *Store {
	s := &Store{fabric: f, hidden: o.Hidden, virtual: &rows.Collection{Name: virtualName, Type: rows.Documents}}
	if s.hidden == nil {
		s.hidden = func(string) bool { return false }
	}
	s.estimates.init()
	return s
}

// Snapshot opens the state of now. It must be closed, soon.
func (s *Store) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	snapshot, err := s.newSnapshot()
	if err == nil {
		snapshot, err = passGate(ctx, snapshot, s.newSnapshot)
	}
	if err != nil {
		return nil, err
	}
	return snapshot, nil
}

func (s *Store) newSnapshot() (*Snapshot, error) {
	v := s.fabric.View()
	snapshot, err := s.open(v)
	if err != nil {
		_ = v.Close() // nothing was read
	}
	return snapshot, err
}

// open makes the snapshot of a view.
func (s *Store) open(v *fabric.View) (*Snapshot, error) {
	parent, err := s.openParent()
	if err != nil {
		return nil, err
	}
	return &Snapshot{store: s, view: v, Ground: v.Ground(), parent: parent}, nil
}
