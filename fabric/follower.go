package fabric

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

// follower maintains a read-only replica of a fabric. In a location with several machines, only one runs the fabric, that is, commits to it.
// Its writes reach this machine's store as key-value batches. The follower updates the core, the fabric's in-memory state, with each batch,
// and opens read snapshots only between batches, so that memory and store agree.
//
// It never commits anything itself, but takes the commit pipeline's sequencing lock, which serializes changes of the core.
type follower struct {
	set     *Followers
	fabric  *Fabric
	batch   *followedBatch // the one being applied; guarded by Followers.mu
	applied chan struct{}  // signals a batch to reportDurable; capacity 1
	// pendingReport is the running machine's status, held until the entries that it covers are applied. The sequencing lock guards it.
	pendingReport *Report

	// reading is locked while the store is ahead of the core. It is taken after the sequencing lock.
	reading waitlock.RWMutex
	ended   error // why the core no longer follows; either lock allows reading it

	// These counters let the method mark skip needless requests. remoteBatches counts the loads and the batches with log entries of other
	// locations, and markedBatches is its value before the last successful request.
	remoteBatches, markedBatches atomic.Uint64
}

// load reads a core from the store. Its commit numbers continue from resume.
func (fl *follower) load(resume uint64) (*Core, error) {
	options := fl.fabric.cfg.Options
	options.Resume = resume
	core, err := OpenCore(fl.fabric.cfg.DB, options)
	if err != nil {
		return nil, err
	}
	core.follower, core.promises.fabric, core.streams.fabric = fl, fl.fabric, fl.fabric
	fl.remoteBatches.Add(1)
	return core, nil
}

// begin takes the sequencing lock for a batch. It returns false, without the lock, if the follower has stopped.
func (fl *follower) begin() bool {
	p := fl.fabric.pipeline
	p.sequencing.Lock()
	if fl.ended != nil {
		p.sequencing.Unlock()
		return false
	}
	fl.batch = fl.emptyBatch(p.core.Load())
	return true
}

// advance makes a batch that has reached the store visible to readers.
func (fl *follower) advance(b *followedBatch) error {
	if b.reload {
		core, err := fl.load(b.core.pub.number + 1)
		if err == nil {
			fl.fabric.pipeline.replace(core)
		}
		return err
	}
	if err := b.updateCore(); err != nil {
		return err
	}
	if b.hasRemoteEntries {
		fl.remoteBatches.Add(1)
	}
	if b.hasEntries {
		fl.fabric.pipeline.markActive()
	}
	b.publish()
	fl.adoptReport(b.core)
	return nil
}

// skip uses up the commit number of a batch that the store has refused, because readers may be waiting for it.
func (fl *follower) skip(core *Core) { fl.emptyBatch(core).publish() }

// emptyBatch returns a batch that leaves the core's log positions as they are.
func (fl *follower) emptyBatch(core *Core) *followedBatch {
	return &followedBatch{follower: fl, core: core, heads: core.durable.Load().heads, ahead: core.pub.ahead}
}

// notifyApplied wakes the readers that wait for a batch, or fails the fabric if the batch could not be applied. No lock is held.
func (fl *follower) notifyApplied(err error) {
	if err != nil {
		fl.fabric.pipeline.fail(fmt.Errorf("following %s: %w", fl.fabric, err))
		return
	}
	fl.fabric.pipeline.changed.fire()
	select {
	case fl.applied <- struct{}{}:
	default:
	}
}

// stop fails later reads and empties the observers' caches, because the store goes on changing. The caller holds both locks.
func (fl *follower) stop(reason error) {
	fl.ended = reason
	core := fl.fabric.Core()
	core.held.Shut() // releases the store snapshot that views share
	core.observers.notify(nil)
	core.retired.retire(reason)
}

func (fl *follower) close() {
	p := fl.fabric.pipeline
	p.betweenGroups(func(*Core) { // holds the sequencing lock
		fl.reading.Lock()
		defer fl.reading.Unlock()
		fl.stop(p.gate.closed())
	})
	fl.set.remove(fl)
}

// refusal returns the error with which every write fails.
func (fl *follower) refusal() error {
	return failure(ReadOnly, "%s runs on another machine of this location, and nothing was written: repeat the request", fl.fabric)
}

// view opens a view between two batches, so that its state is exactly that of its snapshot.
func (fl *follower) view(wallMs int64) *View {
	fl.reading.RLock()
	defer fl.reading.RUnlock()
	c := fl.fabric.Core() // a batch may have replaced the caller's core
	var s kv.Snapshot
	if fl.ended != nil {
		s = failedSnapshot{fl.ended}
	} else {
		s = c.db.Snapshot()
	}
	state := c.state.Load()
	return &View{core: c, reader: s, state: state, number: state.number, wallMs: wallMs, own: s}
}

// mark asks the machine that runs the system fabric, the cluster's metadata database, to write a mark: an empty log entry that serves as a
// causal barrier.
//
// A commit in another fabric must be applied after the system writes that this location has seen, but it can refer to only one
// entry of the system fabric. It refers to the mark, because the mark depends on all those writes.
//
// That machine writes nothing if it has received only other marks since its last entry, and a freshly loaded core cannot know
// whether that is so. The follower therefore does not wait to see a mark: after one successful request it asks again only when
// further entries have arrived.
func (fl *follower) mark(ctx context.Context) error {
	remote := fl.remoteBatches.Load()
	if fl.markedBatches.Load() == remote {
		return nil
	}
	if fl.fabric.cfg.Mark == nil {
		return fl.refusal()
	}
	err := fl.fabric.cfg.Mark(ctx)
	if err == nil {
		fl.markedBatches.Store(remote)
	}
	return err
}

// reportDurable calls Config.OnDurable on a goroutine of its own, so that the callback cannot block the store.
func (fl *follower) reportDurable(ctx context.Context) {
	for {
		select {
		case <-fl.applied:
			fl.fabric.cfg.OnDurable()
		case <-ctx.Done():
			return
		}
	}
}

// dropSnapshots periodically releases the store snapshot that readers share. All fabrics use one store, so the snapshot of an idle
// fabric would keep old data of all others on disk.
func (fl *follower) dropSnapshots(ctx context.Context) {
	for {
		core := fl.fabric.Core()
		select {
		case <-core.held.Kept(): // there is a shared snapshot to release
			if env.Sleep(ctx, fl.fabric.cfg.Env.Clock, idleInterval) != nil {
				return
			}
			core.held.Drop()
		case <-core.retired.done: // the core was replaced or closed
			if fl.fabric.Core() == core {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// failedSnapshot fails every read.
type failedSnapshot struct{ err error }

// Get implements kv.Reader.
func (s failedSnapshot) Get([]byte) ([]byte, bool, error) { return nil, false, s.err }

// View implements kv.Reader.
func (s failedSnapshot) View([]byte, func([]byte) error) (bool, error) { return false, s.err }

// Scan implements kv.Reader.
func (s failedSnapshot) Scan(_, _ []byte) (kv.Iterator, error) { return nil, s.err }

// Close implements kv.Snapshot.
func (failedSnapshot) Close() error { return nil }
