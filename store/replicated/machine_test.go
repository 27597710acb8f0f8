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

// machine starts one process after another on its disk, as package node/machine does.
type machine struct {
	cluster *cluster
	number  int
	member  Member     // changes only while the machine is off
	disk    *vfs.MemFS // likewise
	current atomic.Pointer[process]
	running atomic.Pointer[process] // the current one, once it has a replica
	copies  atomic.Int64            // received

	// Faults that the package must survive.
	off, full, slow, hangs, appliesLate, storeBlocks atomic.Bool
	cutOff                                           [maxMachines]atomic.Bool

	// Defects for mutants.
	lies, clockStands, skipsWaits, dropsFrames atomic.Bool
}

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
		if m.current.Store(p); !m.off.Load() && !m.full.Load() {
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

// kill cuts the power until off is cleared.
func (m *machine) kill() {
	m.off.Store(true)
	if p := m.current.Load(); p != nil {
		p.killed.Store(true)
		p.exit()
	}
}

func (m *machine) killAndWait() {
	m.kill()
	m.cluster.await("the end of the process", func() bool { return m.current.Load() == nil })
}

// freeze is a pause of the process: it stands still at its next write, and so does not learn that it was deposed.
func (m *machine) freeze() {
	m.hangs.Store(true)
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
	return p.follow()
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
		if !source.reaches(p.machine) || source.running.Load().use(func(store *pebble.DB) error { return SendCopy(store, &stream) }) != nil {
			continue
		}
		if p.dropsFrames.Load() {
			stream.Truncate(4 + positionBytes)
			_ = writeFrame(&stream, nil)
		}
		// The syncs are steps at which a fault leaves a part of the copy on disk.
		err := ReceiveCopy(p.store, p.log, testGroup, &stream, func(int64) { _ = applySynced(p.store, p.store.NewBatch()) })
		if err == nil {
			p.copies.Add(1)
		} else if errors.Is(err, kv.ErrFull) {
			return err
		}
	}
}

// use reads the store of a process that may end at any time.
func (p *process) use(read func(*pebble.DB) error) error {
	if p == nil || !p.reading.TryRLock() {
		return kv.ErrClosed
	}
	defer p.reading.RUnlock()
	return read(p.store)
}

func (p *process) follow() (err error) {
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
		_ = p.use(p.cluster.history.sample)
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

// trim cuts the log without regard for other machines.
func (m *machine) trim() error {
	p := m.running.Load()
	if p == nil {
		return kv.ErrClosed
	}
	select {
	case p.trimming <- struct{}{}:
		defer p.trimming.release()
		return p.replica.Trim(Retention{Needed: math.MaxUint64, NeededByUp: math.MaxUint64})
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
