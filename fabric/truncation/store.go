package truncation

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// States are the unfinished truncations of a fabric, by the number of the collection.
type States map[uint32]State

// Of returns the state of the collection that a key of the store belongs to. It is zero unless the key is that of a document.
func (all States) Of(key []byte) State {
	number, _, ok := layout.Tail(key, 4)
	if !ok || key[layout.PrefixLen] != layout.Documents {
		return State{}
	}
	return all[binary.BigEndian.Uint32(number)]
}

// Sweeping reports whether any collection may have masked records.
func (all States) Sweeping() bool {
	for _, s := range all {
		if s.Sweeping() {
			return true
		}
	}
	return false
}

// Apply is State.Apply for the value of any key.
func (all States) Apply(key, record []byte) ([]byte, error) {
	if len(all) == 0 {
		return record, nil
	}
	record, err := all.Of(key).Apply(record)
	if err != nil {
		return nil, fmt.Errorf("record %x: %w: %w", key, kv.ErrCorrupt, err)
	}
	return record, nil
}

// Store is the store of one fabric, in which masked records read as tombstones. A scan of documents must stay within one collection.
//
// The iterators of its snapshots only mark such records as hidden, so they cannot be decoded. Queries pass over millions of them.
type Store struct {
	kv.DB   // has the records as they are stored
	current atomic.Pointer[epoch]
}

// epoch is a period in which the states do not change.
type epoch struct {
	states  States
	applied chan struct{} // unless nil, a batch is changing the states, and readers wait for it
}

// NewStore returns a store that masks nothing yet.
func NewStore(db kv.DB) *Store {
	s := &Store{DB: db}
	s.Publish(nil)
	return s
}

// Publish shows readers a copy of states that are already stored.
func (s *Store) Publish(states States) { s.current.Store(&epoch{states: maps.Clone(states)}) }

// PublishWith calls apply, which stores the states. Readers see its batch and the states together.
func (s *Store) PublishWith(states States, apply func() (kv.Pending, error)) (kv.Pending, error) {
	during := &epoch{s.current.Load().states, make(chan struct{})}
	s.current.Store(during)
	defer close(during.applied)
	pending, err := apply()
	if err != nil {
		states = during.states
	}
	s.Publish(states)
	return pending, err
}

// Sweeping reports whether any collection may have masked records.
func (s *Store) Sweeping() bool { return s.current.Load().states.Sweeping() }

// await returns the current epoch. A read belongs to it if it is still current afterwards.
func (s *Store) await() *epoch {
	for {
		e := s.current.Load()
		if e.applied == nil {
			return e
		}
		<-e.applied
	}
}

// Get implements kv.Reader.
func (s *Store) Get(key []byte) ([]byte, bool, error) {
	for {
		e := s.await()
		if record, found, err := e.states.get(s.DB, key); s.current.Load() == e {
			return record, found, err
		}
	}
}

// View implements kv.Reader.
func (s *Store) View(key []byte, read func([]byte) error) (bool, error) {
	if len(key) > layout.PrefixLen && key[layout.PrefixLen] == layout.Documents {
		return viewCopy(s, key, read)
	}
	return s.DB.View(key, read)
}

// Scan implements kv.Reader.
func (s *Store) Scan(lower, upper []byte) (kv.Iterator, error) {
	for {
		e := s.await()
		it, err := s.DB.Scan(lower, upper)
		switch state := e.states.Of(lower); {
		case err != nil:
			return nil, err
		case s.current.Load() != e:
			_ = it.Close() // it has read nothing
		case state.Sweeping():
			return &iterator{Iterator: it, state: state, exact: true}, nil
		default:
			return it, nil
		}
	}
}

// Snapshot implements kv.DB.
func (s *Store) Snapshot() kv.Snapshot {
	for {
		e := s.await()
		switch stored := s.DB.Snapshot(); {
		case s.current.Load() != e:
			_ = stored.Close() // it has read nothing
		case len(e.states) > 0:
			return &snapshot{stored, e.states}
		default:
			return stored
		}
	}
}

// Size implements kv.Sizer. It returns 0 if the underlying store cannot tell.
func (s *Store) Size(lower, upper []byte) (int64, error) {
	if sizer, ok := s.DB.(kv.Sizer); ok {
		return sizer.Size(lower, upper)
	}
	return 0, nil
}

func (all States) get(r kv.Reader, key []byte) ([]byte, bool, error) {
	record, found, err := r.Get(key)
	if err == nil && found {
		record, err = all.Apply(key, record)
	}
	return record, found && err == nil, err
}

func viewCopy(r kv.Reader, key []byte, read func([]byte) error) (bool, error) {
	record, found, err := r.Get(key)
	if !found {
		return false, err
	}
	return true, read(record)
}

type snapshot struct {
	kv.Snapshot
	states States
}

func (s *snapshot) Get(key []byte) ([]byte, bool, error) { return s.states.get(s.Snapshot, key) }

func (s *snapshot) View(key []byte, read func([]byte) error) (bool, error) {
	if s.states.Of(key).Sweeping() {
		return viewCopy(s, key, read)
	}
	return s.Snapshot.View(key, read)
}

func (s *snapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := s.Snapshot.Scan(lower, upper)
	if state := s.states.Of(lower); err == nil && state.Sweeping() {
		return &iterator{Iterator: it, state: state}, nil
	}
	return it, err
}

// Reuse implements kv.Reuser.
func (s *snapshot) Reuse(most int) {
	if r, ok := s.Snapshot.(kv.Reuser); ok {
		r.Reuse(most)
	}
}

type iterator struct {
	kv.Iterator
	state  State
	exact  bool // the tombstones can be decoded
	buffer []byte
	err    error
}

func (i *iterator) Value() []byte {
	record := i.Iterator.Value()
	if !i.state.Masks(record) {
		return record
	}
	if i.exact {
		tombstone, err := i.state.Apply(record)
		if err == nil {
			return tombstone
		}
		i.err = fmt.Errorf("record %x: %w: %w", i.Key(), kv.ErrCorrupt, err)
	}
	i.buffer = codec.AppendHidden(i.buffer[:0], record)
	return i.buffer
}

func (i *iterator) Err() error   { return cmp.Or(i.Iterator.Err(), i.err) }
func (i *iterator) Close() error { return cmp.Or(i.Iterator.Close(), i.err) }
