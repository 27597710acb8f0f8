package replicated

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// machine is a simulated server. Whenever its process exits, it starts another on the same disk, as package node/machine does.
type machine struct {
	cluster        *cluster
	number         int
	member         Member     // changes only while the machine is off
	disk           *vfs.MemFS // likewise
	current        atomic.Pointer[process]
	running        atomic.Pointer[process] // the current one, once it has a replica
	copiesReceived atomic.Int64            // full copies of the store

	// Faults that the package must survive.
	poweredOff, diskFull, syncsSlowly, syncHangs, appliesLate, storeBlocks atomic.Bool
	cutOff                                                                 [maxMachines]atomic.Bool // by machine number: messages to that machine are blocked

	// Deliberate bugs (mutants), which the checkers must detect.
	skipsSyncs, clockFrozen, skipsLeaseWait, dropsFrames atomic.Bool
}

// process is one run of a machine, from its start to its exit or crash.
type process struct {
	*machine
	self           Member
	ctx            context.Context
	exit           context.CancelFunc
	opened, killed atomic.Bool
	store          *pebble.DB
	log            *Log
	listener       listener
	replica        *Replica
	writer         atomic.Pointer[writer]
	reading        sync.RWMutex // keeps the store open
	trimming       semaphore
}

func (m *machine) run() {
	for c := m.cluster; c.ctx.Err() == nil; pause(c.ctx, tick) {
		p := &process{machine: m, listener: newListener(), trimming: newSemaphore()}
		p.ctx, p.exit = context.WithCancel(c.ctx)
		if m.current.Store(p); !m.poweredOff.Load() && !m.diskFull.Load() {
			p.self = m.member
			err := p.run()
			if p.killed.Load() {
				m.disk = m.disk.CrashClone(vfs.CrashCloneCfg{})
			} else if err != nil && !errors.Is(err, ErrBehind) && !errors.Is(err, kv.ErrFull) && !disk.IsFull(err) {
				c.t.Errorf("machine %d: %v", m.number, err)
			}
		}
		p.exit()
		m.current.Store(nil)
	}
}

// kill simulates a power failure, which lasts until poweredOff is cleared.
func (m *machine) kill() {
	m.poweredOff.Store(true)
	if p := m.current.Load(); p != nil {
		p.killed.Store(true)
		p.exit()
	}
}

func (m *machine) killAndWait() {
	m.kill()
	m.cluster.await("the end of the process", func() bool { return m.current.Load() == nil })
}

// freeze simulates a paused process: it is isolated and blocks at its next WAL sync, so it does not learn that it was deposed.
func (m *machine) freeze() {
	m.syncHangs.Store(true)
	m.isolate()
}

func (p *process) run() error {
	options := pebble.Options{FS: p.mount(), CacheBytes: 1 << 20}
	logStore, err := pebble.Open(logFolder, options)
	if err != nil {
		return err
	}
	defer logStore.Close()
	if p.store, err = pebble.Open(dataFolder, options); err != nil {
		return err
	}
	defer p.store.Close()
	defer p.exit()
	p.opened.Store(true)
	if p.log, err = OpenLog(logStore); err == nil && p.number == 0 {
		err = p.log.Bootstrap(p.store, testGroup, p.self)
	}
	if err == nil {
		err = p.copyIfBehind()
	}
	if err != nil {
		return err
	}
	return p.runReplica()
}

func (p *process) copyIfBehind() error {
	for i := 0; ; i++ {
		if position, err := PositionOf(p.store); err != nil || p.log.CanReplayFrom(position) {
			return err
		}
		if !pause(p.ctx, tick/5) {
			return ErrBehind
		}
		var stream bytes.Buffer
		source := p.cluster.machines[i%len(p.cluster.machines)]
		if !source.canReach(p.machine) || source.running.Load().withStore(func(store *pebble.DB) error { return SendCopy(store, &stream) }) != nil {
			continue
		}
		if p.dropsFrames.Load() {
			stream.Truncate(4 + positionBytes)
			_ = writeFrame(&stream, nil)
		}
		// Sync during the copy, so that a fault injected at a sync leaves a partial copy on disk.
		err := ReceiveCopy(p.store, p.log, testGroup, &stream, func(int64) { _ = applySynced(p.store, p.store.NewBatch()) })
		if err == nil {
			p.copiesReceived.Add(1)
		} else if errors.Is(err, kv.ErrFull) {
			return err
		}
	}
}

// withStore calls read while keeping the store open. It returns kv.ErrClosed if p is nil or has ended.
func (p *process) withStore(read func(*pebble.DB) error) error {
	if p == nil || !p.reading.TryRLock() {
		return kv.ErrClosed
	}
	defer p.reading.RUnlock()
	return read(p.store)
}

func (p *process) runReplica() (err error) {
	changed := make(chan struct{}, 1)
	p.replica, err = Start(Config{Self: p.self, Store: p.store, Log: p.log, Clock: clock{env.RealClock(), p.machine}, Listener: p.listener,
		Dial: p.dial, Intercept: p.intercept, Timeout: p.cluster.timeout, OnChange: func() {
			select {
			case changed <- struct{}{}:
			default:
			}
		}})
	if err != nil {
		return err
	}
	p.running.Store(p)
	var work sync.WaitGroup
	work.Go(func() { p.claimWhenLeading(changed) })
	for p.replica.Err() == nil && pause(p.ctx, tick) {
		_ = p.withStore(p.cluster.history.compareDigest)
	}
	err = p.replica.Err()
	p.running.Store(nil)
	p.exit()
	p.replica.Close()
	work.Wait()
	p.trimming.acquire()
	p.reading.Lock()
	return err
}

func (p *process) intercept(_ iter.Seq[kv.Operation], apply func() error) error {
	if p.appliesLate.Load() {
		pause(p.ctx, 10*tick)
	}
	for p.storeBlocks.Load() && pause(p.ctx, tick) {
	}
	return apply()
}

func (p *process) claimWhenLeading(changed <-chan struct{}) {
	for p.replica.Err() == nil {
		if !p.replica.IsLeader() {
			<-changed
			continue
		}
		if owner, err := p.replica.Claim(); err == nil {
			p.writer.Store(newWriter(p, owner))
			<-owner.Context().Done()
		}
		pause(p.ctx, tick)
	}
}

// trim truncates the Raft log, even if other machines still need the entries.
func (m *machine) trim() error {
	p := m.running.Load()
	if p == nil {
		return kv.ErrClosed
	}
	select {
	case p.trimming <- struct{}{}:
		defer p.trimming.release()
		return p.replica.Trim(Retention{Needed: math.MaxUint64, NeededByReachable: math.MaxUint64})
	default:
		return kv.ErrClosed
	}
}

// owner returns nil unless the machine believes that it owns the store.
func (m *machine) owner() *writer {
	if p := m.running.Load(); p != nil && p.ctx.Err() == nil {
		if w := p.writer.Load(); w != nil && w.owner.Err() == nil {
			return w
		}
	}
	return nil
}
