package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/replicated"
)

const (
	journalPeriodMs = 10 * 60 * 1000 // the records of one period are deleted together
	journalPeriods  = 2              // how many periods a record is kept after its own
	journalHead     = 16             // the bytes of a record before the member
	journalBacklog  = 1 << 16        // how many records may wait for a store that has stalled
)

var errJournalBacklog = errors.New("too many idempotency keys wait for the store")

// keyJournal implements locationroute.Journal in the store of the location. A record has the key registry.JournalSpace, period, hash, and the
// value process, expiry in Unix milliseconds, member. Each number has eight bytes. The record of a forgotten key has the expiry 0 and no member.
type keyJournal struct {
	registry   registry.Registry
	clock      env.Clock
	log        *slog.Logger
	process    uint64        // random; marks the records that this journal has saved
	lastPeriod int64         // of the records that earlier processes have saved
	wake       chan struct{} // tells run of a new group
	stopped    chan struct{} // closed when run has returned

	mu     waitlock.Mutex
	queued *journalGroup // or nil

	// Only run uses these.
	newest    int64 // the last period that may have records, or 0 without any
	trimmedIn int64 // the period in which old records were last deleted
	failing   bool  // the last write has failed
}

// journalGroup is the records that share one batch.
type journalGroup struct {
	records map[uint64][]byte // the latest of each hash
	done    chan struct{}     // closed when err is set
	err     error
}

// openKeyJournal returns a journal whose run method the caller must start.
func openKeyJournal(r registry.Registry, e env.Env, log *slog.Logger) *keyJournal {
	next := e.Clock.WallMs()/journalPeriodMs + 1 // the clock of another machine may be ahead
	last, err := lastJournalPeriod(r.DB, next)
	if err != nil {
		log.Warn("cannot read the stored idempotency keys: forwarded requests whose record is unreadable are refused until it has expired", "error", err)
		last = next
	}
	return &keyJournal{registry: r, clock: e.Clock, log: log, process: e.Rand.Uint64(), lastPeriod: last, newest: last,
		wake: make(chan struct{}, 1), stopped: make(chan struct{})}
}

// lastJournalPeriod returns the last period up to limit that has a record, or 0.
func lastJournalPeriod(db kv.Reader, limit int64) (period int64, err error) {
	first := journalKey(0, 0)
	it, err := db.Scan(first, journalKey(limit+1, 0))
	if err != nil {
		return 0, err
	}
	if it.Last() {
		if len(it.Key()) != len(first) {
			return 0, errors.Join(kv.ErrCorrupt, it.Close())
		}
		period = int64(binary.BigEndian.Uint64(it.Key()[len(registry.JournalSpace):]))
	}
	return period, it.Close()
}

func journalKey(period int64, hash uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(bytes.Clone(registry.JournalSpace), uint64(period)), hash)
}

// Save implements locationroute.Journal.
func (j *keyJournal) Save(ctx context.Context, hash uint64, member string, ttl time.Duration) error {
	group := j.enqueue(hash, member, j.clock.WallMs()+ttl.Milliseconds())
	if group == nil {
		return errJournalBacklog
	}
	select {
	case <-group.done:
		return group.err
	case <-j.stopped:
		return kv.ErrClosed
	case <-ctx.Done(): // without a majority of machines a write can outlast the deadline
		return ctx.Err()
	}
}

// Forget implements locationroute.Journal. Its record also hides those of earlier periods.
func (j *keyJournal) Forget(hash uint64) { j.enqueue(hash, "", 0) }

// enqueue adds a record to the next batch. It returns nil if that is full.
func (j *keyJournal) enqueue(hash uint64, member string, expiresMs int64) *journalGroup {
	record := binary.BigEndian.AppendUint64(make([]byte, 0, journalHead+len(member)), j.process)
	record = append(binary.BigEndian.AppendUint64(record, uint64(expiresMs)), member...)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.queued == nil {
		j.queued = &journalGroup{records: map[uint64][]byte{}, done: make(chan struct{})}
		select {
		case j.wake <- struct{}{}:
		default:
		}
	}
	if len(j.queued.records) >= journalBacklog && j.queued.records[hash] == nil {
		return nil
	}
	j.queued.records[hash] = record
	return j.queued
}

// run is the only writer, so records reach the store in order. Its timer runs only while there are records to delete.
func (j *keyJournal) run(ctx context.Context) {
	defer close(j.stopped)
	const interval = journalPeriodMs * time.Millisecond
	idle := j.clock.Timer(interval)
	defer idle.Stop()
	for {
		if j.newest == 0 {
			idle.Stop()
		} else {
			idle.Reset(interval)
		}
		select {
		case <-j.wake:
			j.flush()
		case <-idle.C():
			_ = j.write(nil) // the next interval tries again
		case <-ctx.Done():
			j.flush()
			return
		}
	}
}

// flush writes the queued group, if there is one.
func (j *keyJournal) flush() {
	j.mu.Lock()
	group := j.queued
	j.queued = nil
	j.mu.Unlock()
	if group == nil {
		return
	}
	group.err = j.write(group.records)
	if group.err != nil && !j.failing && !errors.Is(group.err, replicated.ErrDeposed) {
		j.log.Warn("cannot store forwarded idempotency keys: such requests to regions are refused", "error", group.err)
	}
	j.failing = group.err != nil
	close(group.done)
}

// write stores records, and deletes the expired ones once in each period.
func (j *keyJournal) write(records map[uint64][]byte) error {
	period, batch := j.clock.WallMs()/journalPeriodMs, j.registry.DB.NewBatch()
	oldest := period - journalPeriods
	if j.trimmedIn != period && oldest > 0 {
		batch.DeleteRange(journalKey(0, 0), journalKey(oldest, 0))
	}
	for hash, record := range records {
		j.newest = max(j.newest, period)
		batch.Set(journalKey(max(period, j.lastPeriod), hash), record) // so that Recall finds the newest record first
	}
	if err := j.registry.Apply(batch); err != nil {
		return err
	}
	if j.trimmedIn = period; j.newest < oldest {
		j.newest = 0
	}
	return nil
}

// Recall implements locationroute.Journal. It reads the store only while records of earlier processes can be valid.
func (j *keyJournal) Recall(hash uint64) (member string, ttl time.Duration, err error) {
	now := j.clock.WallMs()
	oldest := now/journalPeriodMs - journalPeriods
	if j.lastPeriod < oldest {
		return "", 0, nil
	}
	for period := max(now/journalPeriodMs, j.lastPeriod); period >= oldest; period-- {
		record, found, err := j.registry.DB.Get(journalKey(period, hash))
		switch {
		case err != nil:
			return "", 0, err
		case !found:
			continue
		case len(record) < journalHead:
			return "", 0, kv.ErrCorrupt
		}
		process, expires := binary.BigEndian.Uint64(record), int64(binary.BigEndian.Uint64(record[8:]))
		if process == j.process || expires <= now {
			break
		}
		return string(record[journalHead:]), time.Duration(expires-now) * time.Millisecond, nil
	}
	return "", 0, nil
}
