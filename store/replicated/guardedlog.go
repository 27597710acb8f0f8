package replicated

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
)

// ErrLog marks a failure of the store that holds the raft log, as opposed to the replicated store.
var ErrLog = errors.New("the shared log has failed on this machine")

// guardedLog stops the replica when the disk fails. Raft panics if it cannot read an entry or store a term, so those calls
// pretend to succeed. That is safe, because a stopped replica has no connections and writes nothing.
type guardedLog struct {
	*Log
	replica *Replica
}

func (l guardedLog) stopOnError(err error) error {
	if err != nil {
		l.replica.stop(fmt.Errorf("%w: %w", ErrLog, err))
	}
	return err
}

// write changes the log unless the replica has stopped.
func (l guardedLog) write(change func() error) error {
	if err := l.replica.Err(); err != nil {
		return err
	}
	return l.stopOnError(change())
}

// GetLog implements raft.LogStore.
func (l guardedLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.Log.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) && l.replica.Err() == nil {
		select {
		case <-l.replica.started:
			return err
		default: // at its start, raft reads only the entries that must exist
			err = fmt.Errorf("%w: entry %d is missing", kv.ErrCorrupt, index)
		}
	}
	if l.stopOnError(err) != nil {
		*entry = raft.Log{Index: index, Type: raft.LogNoop}
	}
	return nil
}

// StoreLogs implements raft.LogStore.
func (l guardedLog) StoreLogs(entries []*raft.Log) error {
	now := l.replica.cfg.Clock.Monotonic()
	l.replica.writingSince.Store(&now)
	defer l.replica.writingSince.Store(nil)
	defer l.replica.progress.broadcast()
	for _, entry := range entries {
		if entry.Type == raft.LogCommand {
			l.replica.lastRecord.Store(entry.Index)
		}
	}
	return l.write(func() error { return l.Log.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore.
func (l guardedLog) DeleteRange(first, last uint64) error {
	defer l.replica.truncations.Add(1)
	return l.write(func() error { return l.Log.DeleteRange(first, last) })
}

// SetUint64 implements raft.StableStore.
func (l guardedLog) SetUint64(key []byte, n uint64) error {
	_ = l.write(func() error { return l.Log.SetUint64(key, n) })
	return nil
}

// Set implements raft.StableStore.
func (l guardedLog) Set(key, value []byte) error {
	return l.write(func() error { return l.Log.Set(key, value) })
}
