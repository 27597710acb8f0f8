package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	journalPeriodMs = 10 * 60 * 1000 // the records of one period are deleted together
	journalPeriods  = 2              // how many periods a record is kept after its own
	journalHead     = 16             // the bytes of a record before the member
)

// keyJournal implements locationroute.Journal in the store of the location. A record has the key journalSpace, period, hash, and the
// value process, expiry in Unix milliseconds, member. Each number has eight bytes.
type keyJournal struct {
	registry   registry
	clock      env.Clock
	process    uint64       // random; marks the records that this journal has saved
	lastPeriod int64        // of the records that earlier processes have saved
	trimmedIn  atomic.Int64 // the period in which old records were last deleted
}

func openKeyJournal(r registry, e env.Env) (*keyJournal, error) {
	j := &keyJournal{registry: r, clock: e.Clock, process: e.Rand.Uint64()}
	it, err := r.db.Scan(journalKey(0, 0), journalKey(j.clock.WallMs()/journalPeriodMs+2, 0)) // the clock of another machine may be ahead
	if err != nil {
		return nil, err
	}
	if it.Last() {
		j.lastPeriod = int64(binary.BigEndian.Uint64(it.Key()[len(journalSpace):]))
	}
	return j, errors.Join(it.Err(), it.Close())
}

func journalKey(period int64, hash uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(bytes.Clone(journalSpace), uint64(period)), hash)
}

// Save implements locationroute.Journal.
func (j *keyJournal) Save(ctx context.Context, hash uint64, member string, ttl time.Duration) error {
	now, batch := j.clock.WallMs(), j.registry.db.NewBatch()
	period := max(now/journalPeriodMs, j.lastPeriod) // so that Recall finds the newest record first
	if j.trimmedIn.Swap(period) != period && period > journalPeriods {
		batch.DeleteRange(journalKey(0, 0), journalKey(period-journalPeriods, 0))
	}
	head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, j.process), uint64(now+ttl.Milliseconds()))
	batch.Set(journalKey(period, hash), append(head, member...))
	saved := make(chan error, 1)
	go func() { saved <- j.registry.apply(batch) }() // without a majority of machines it can outlast the deadline
	select {
	case err := <-saved:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Recall implements locationroute.Journal. It reads the store only while records of earlier processes can be valid.
func (j *keyJournal) Recall(hash uint64) (member string, ttl time.Duration, err error) {
	now := j.clock.WallMs()
	oldest := now/journalPeriodMs - journalPeriods
	if j.lastPeriod < oldest {
		return "", 0, nil
	}
	for period := max(now/journalPeriodMs, j.lastPeriod); period >= oldest; period-- {
		record, found, err := j.registry.db.Get(journalKey(period, hash))
		switch {
		case err != nil:
			return "", 0, err
		case !found:
			continue
		case len(record) <= journalHead:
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
