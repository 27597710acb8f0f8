package physical

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Assignment says which set serves a fabric. Only that set changes it.
type Assignment struct {
	Set     string   `json:"set"`
	Epoch   uint64   `json:"epoch"`             // grows with each handover
	Readers []string `json:"readers,omitempty"` // the sets for which the log is kept
	Payload []byte   `json:"payload,omitempty"` // what the serving set needs besides the keys
}

// Status is the durable state of a copy.
type Status struct {
	Version int `json:"version"`
	Assignment
	Position Position `json:"-"`
	LogStart uint64   `json:"logStart"` // the offset before which the log is deleted

	Partial bool   `json:"partial,omitempty"` // pages are missing
	Cursor  []byte `json:"cursor,omitempty"`  // the first key of the next page
	Copied  int64  `json:"copied,omitempty"`  // the bytes of the pages so far

	Target     string `json:"target,omitempty"`     // the set to which the fabric is moving
	TargetID   string `json:"targetID,omitempty"`   // tells that set from others of its name, also while HandedOver; may be empty
	Force      bool   `json:"force,omitempty"`      // that move may end requests
	HandedOver bool   `json:"handedOver,omitempty"` // the last record is this copy's own handover
	KeepsLog   bool   `json:"keepsLog,omitempty"`   // a passive copy has the records that it wrote before its handover

	Serving bool `json:"-"`
}

// Logs reports whether the copy takes part in a redo log.
func (s Status) Logs() bool { return s.Position != Position{} }

// Copy is the part of a store that holds one fabric. It is safe for concurrent use.
type Copy struct {
	store  *Store
	number uint32
	prefix []byte

	mu      waitlock.Mutex // held during a write, so that a snapshot under it shows only durable records
	status  atomic.Pointer[Status]
	readers readers
}

// Status does not wait for a write in progress.
func (c *Copy) Status() Status { return *c.status.Load() }

func (c *Copy) publish(s Status) {
	s.Serving = s.Set == c.store.cfg.Set && !s.Partial
	c.status.Store(&s)
	c.readers.notify()
}

func (c *Copy) logKey(offset uint64) []byte { return layout.Long(c.logSpace(), offset) }
func (c *Copy) logSpace() []byte            { return append(bytes.Clone(c.prefix), layout.Redo) }

// commit stores a batch with the next position, and waits until it is durable. The caller holds c.mu.
func (c *Copy) commit(b kv.Batch, next Status) error {
	b.Set(stateKey(c.number, positionSuffix), next.Position.encode())
	return c.apply(b, next)
}

// commitStatus is commit that stores the whole status.
func (c *Copy) commitStatus(b kv.Batch, next Status) error {
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	b.Set(stateKey(c.number, stateSuffix), data)
	return c.commit(b, next)
}

func (c *Copy) apply(b kv.Batch, next Status) error {
	pending, err := c.store.DB.Apply(b)
	if err == nil {
		err = pending.Wait()
	}
	if err == nil {
		c.publish(next)
	}
	return err
}

// update stores a change of the status.
func (c *Copy) update(change func(kv.Batch, *Status) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, s := c.store.DB.NewBatch(), c.Status()
	if err := change(b, &s); err != nil {
		return err
	}
	if s.isRemoved() { // Open would refuse this state
		return ErrPassive
	}
	return c.commitStatus(b, s)
}

func (c *Copy) write(b *batch) (kv.Pending, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.Status()
	switch {
	case !s.Serving:
		return nil, ErrPassive
	case !s.Logs():
		return c.store.DB.Apply(b.Batch)
	case b.record == nil: // the log began while the batch was being filled, so its readers must start again
		c.restartLog(b.Batch, &s)
		return replicatedWrite{c, 0}, c.commitStatus(b.Batch, s)
	}
	c.appendRecord(b.Batch, &s, b.record)
	return replicatedWrite{c, s.Position.Offset}, c.commit(b.Batch, s)
}

func (c *Copy) appendRecord(b kv.Batch, s *Status, record []byte) {
	record[0] = formatVersion
	binary.BigEndian.PutUint64(record[1:], s.Position.Hash)
	b.Set(c.logKey(s.Position.Offset), record)
	s.Position = s.Position.after(record)
}

// restartLog begins a history that no passive copy is part of.
func (c *Copy) restartLog(b kv.Batch, s *Status) {
	s.Position.Hash = c.store.cfg.Env.Rand.Uint64() | 1
	c.deleteLog(b, s)
}

func (c *Copy) deleteLog(b kv.Batch, s *Status) {
	b.DeleteRange(c.logSpace(), layout.End(c.logSpace()))
	s.LogStart, s.KeepsLog = s.Position.Offset, false
}

// DeleteLog deletes the records that a passive copy has kept since its handover. Later erasures would not reach them.
func (c *Copy) DeleteLog() error {
	return c.update(func(b kv.Batch, s *Status) error {
		if s.KeepsLog {
			c.deleteLog(b, s)
		}
		return nil
	})
}

// AddReader keeps the log for another set. It reports whether the log has begun with this call.
func (c *Copy) AddReader(set string) (began bool, err error) {
	if s := c.Status(); !s.Serving || slices.Contains(s.Readers, set) {
		return false, nil
	}
	err = c.update(func(b kv.Batch, s *Status) error {
		if !s.Serving {
			return nil
		}
		if began = !s.Logs(); began {
			c.restartLog(b, s)
		}
		s.Readers = append(without(s.Readers, set), set)
		return nil
	})
	return began, err
}

// RemoveReader keeps the log for a set no longer. The log ends with its last reader.
func (c *Copy) RemoveReader(set string) error {
	if !slices.Contains(c.Status().Readers, set) {
		return nil
	}
	return c.update(func(b kv.Batch, s *Status) error {
		if !s.Serving {
			return ErrPassive
		}
		c.readers.remove(set)
		if s.Readers = without(s.Readers, set); len(s.Readers) == 0 {
			s.Position = Position{}
			c.deleteLog(b, s)
		}
		return nil
	})
}

// maxIdleRounds is how many calls of ExpireReaders a reader outlasts without a request.
const maxIdleRounds = 30

// ExpireReaders removes the silent readers that are not expected back. The serving set calls it at intervals, because the last message
// of a deleted copy can be lost or overtaken.
func (c *Copy) ExpireReaders(expected func(set string) bool) error {
	s := c.Status()
	for _, set := range s.Readers {
		c.readers.update(set, func(r *reader) { r.idleRounds++ })
		if s.Serving && set != s.Target && c.readers.of(set).idleRounds > maxIdleRounds && !expected(set) {
			if err := c.RemoveReader(set); err != nil {
				return err
			}
		}
	}
	return nil
}

func without(sets []string, set string) []string {
	return slices.DeleteFunc(slices.Clone(sets), func(other string) bool { return other == set })
}

// Trim deletes the records that all readers have. A reader that lacks more than maxBytes is removed, and must copy the fabric again.
func (c *Copy) Trim(maxBytes uint64) error {
	before := c.Status()
	if !before.Serving {
		return nil
	}
	for _, set := range before.Readers {
		if max(c.readers.of(set).position.Offset, before.LogStart)+maxBytes < before.Position.Offset {
			if err := c.RemoveReader(set); err != nil {
				return err
			}
		}
	}
	if s := c.Status(); c.firstNeeded(&s) == s.LogStart {
		return nil
	}
	return c.update(func(b kv.Batch, s *Status) error {
		if first := c.firstNeeded(s); s.Serving {
			b.DeleteRange(c.logKey(s.LogStart), c.logKey(first))
			s.LogStart = first
		}
		return nil
	})
}

func (c *Copy) firstNeeded(s *Status) uint64 {
	first := s.Position.Offset
	for _, set := range s.Readers {
		first = min(first, c.readers.of(set).position.Offset)
	}
	return max(first, s.LogStart)
}

// CreatePassive makes an unused number the empty passive copy of a fabric that another set serves.
func (c *Copy) CreatePassive(source string) error {
	return c.update(func(_ kv.Batch, s *Status) error {
		*s = Status{Version: formatVersion, Assignment: Assignment{Set: source}, Partial: true}
		return nil
	})
}

// Remove deletes the keys of the fabric and the state of the copy, which takes no more writes.
func (c *Copy) Remove() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.store.DB.NewBatch()
	b.DeleteRange(c.prefix, layout.End(c.prefix))
	b.Delete(stateKey(c.number, stateSuffix))
	b.Delete(stateKey(c.number, positionSuffix))
	return c.apply(b, Status{Partial: true})
}
