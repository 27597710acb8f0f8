package audit

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// SpoolStore keeps batches durably.
type SpoolStore interface {
	Put(Batch) error
	// First returns the batch with the lowest ID, or one without an ID if there is none.
	First() (Batch, error)
	Delete(id string) error
}

// Spool moves the entries of a Relay to a store while they cannot be sent, so that they outlast the process. It is safe for
// concurrent use.
type Spool struct {
	relay *Relay
	store SpoolStore

	mu    sync.Mutex
	saved int // batches of this process
}

// NewSpool returns the spool of a relay. The store may have batches of earlier processes.
func NewSpool(relay *Relay, store SpoolStore) *Spool { return &Spool{relay: relay, store: store} }

// Save stores the entries that wait in memory. After an error they stay there.
func (s *Spool) Save() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, log := s.relay.take(), s.relay.log
	if len(b.Entries) == 0 && b.Lost == 0 {
		return nil
	}
	s.saved++
	wallMs := log.cfg.Clock.WallMs()
	stored := Batch{Entries: slices.Clone(b.Entries), Lost: b.Lost, ID: fmt.Sprintf("%013d.%s.%d", wallMs, log.processID, s.saved)}
	toWall := time.Duration(wallMs)*time.Millisecond - log.cfg.Clock.Monotonic()
	for i := range stored.Entries {
		stored.Entries[i].At += toWall
	}
	err := s.store.Put(stored)
	if err != nil {
		s.relay.backlog.add(b)
	}
	return err
}

// Send passes the stored batches to send, oldest first, and deletes each that it has accepted.
func (s *Spool) Send(send func(Batch) error) error {
	for {
		b, err := s.store.First()
		if err != nil || b.ID == "" {
			return err
		}
		b.Now = time.Duration(s.relay.log.cfg.Clock.WallMs()) * time.Millisecond // an owner of 0.4.0 takes it for a batch of a Relay
		if err := send(b); err != nil {
			return err
		}
		if err := s.store.Delete(b.ID); err != nil {
			return err
		}
	}
}

// WriteSpooled commits a batch from a Spool before it returns. The keys follow from the batch, so a repeat adds no entries.
// Entries that their tenant refuses are queued like any others, so that they do not delay the other tenants.
func (l *Log) WriteSpooled(ctx context.Context, b Batch) error {
	byTenant := map[string][]record{}
	for i, e := range b.Entries {
		at := e.At.Milliseconds()
		r := record{Entry: e.Entry, key: entryKey(at, l.cfg.Location, b.ID, uint64(i)), firstAt: at, lastAt: at, count: e.Count}
		if e.Record != nil {
			r = e.record()
		}
		byTenant[e.logTenant()] = append(byTenant[e.logTenant()], r)
	}
	for _, records := range byTenant {
		for list := range slices.Chunk(records, maxBatch) {
			if err := ctx.Err(); err != nil {
				return err
			}
			err := l.store(list)
			if err == nil {
				l.written.Add(uint64(len(list)))
				continue
			}
			l.failed.Add(1)
			l.report(err, false)
			if !l.retryLater(list) {
				return err
			}
		}
	}
	l.lost.Add(b.Lost)
	l.report(nil, false)
	return nil
}

// retryLater queues the entries of a failed commit, or counts them as lost if there is no room. It returns false if the log is closed.
func (l *Log) retryLater(list []record) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		return false
	case l.failingQueued+len(list) > maxQueued:
		l.lost.Add(uint64(len(list)))
		return true
	}
	for i := range list {
		l.queue = append(l.queue, &list[i])
	}
	l.failing[list[0].logTenant()] = l.cfg.Clock.Monotonic() + retryDelay
	l.countFailing()
	l.wakeWriter()
	return true
}
