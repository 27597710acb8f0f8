package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// lifecycle is the main loop of one of the machines that replicate a location's data with Raft. It opens two stores, the data and the Raft
// log, runs as a follower or as the owner (the Raft leader, which serves the location), and starts over after a failure. It publishes its
// status to other goroutines through state, as immutable snapshots of type view.
type lifecycle struct {
	machine *Machine
	cfg     *Config
	state   *state
	peers   *peers
	// A machine that loses its Raft log also loses its member ID and its list of peers. callers holds the addresses of machines that still
	// tried to reach an earlier member of this name, so that this one can join through them.
	callers []string
}

// fatalError ends the machine.
type fatalError struct{ error }

func (e fatalError) Unwrap() error { return e.error }

// run returns nil when the context ends, or an error that only an operator can fix. It recovers from other errors, and the
// machine keeps proxying its clients during the recovery.
func (l *lifecycle) run(ctx context.Context) error {
	for failures := 0; ; failures++ {
		began := l.cfg.Env.Clock.Monotonic()
		err := l.runStores(ctx)
		if l.cfg.Env.Clock.Monotonic()-began > time.Minute {
			failures = 0
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, replicated.ErrBehind): // the Raft log cannot bring the data up to date; the next round copies it from a peer
			continue
		case errors.Is(err, kv.ErrCorrupt):
			if err := l.replaceDamaged(ctx, err); err != nil {
				return err
			}
		case errors.As(err, new(fatalError)), errors.Is(err, ErrConfiguration), errors.Is(err, kv.ErrFormat):
			return err
		case errors.Is(err, kv.ErrFull):
			l.cfg.Log.Error("the disk is full: this machine resumes replication when space is available", "error", err)
			l.state.update(func(v *view) { v.activity = "its disk is full" })
		case errors.Is(err, kv.ErrSync): // a second sync could report success for pages that the system has dropped
			return fmt.Errorf("the disk has failed: check it, then start this machine again: %w", err)
		default:
			l.cfg.Log.Warn("this machine is not replicating yet", "error", err)
		}
		if env.Sleep(ctx, l.cfg.Env.Clock, backoff.Policy{Min: 100 * time.Millisecond, Max: 2 * time.Second}.Delay(failures)) != nil {
			return nil
		}
	}
}

// replaceDamaged moves a damaged store aside as soon as another machine can replace it. If no other machine is known, it returns damage.
func (l *lifecycle) replaceDamaged(ctx context.Context, damage error) error {
	l.cfg.Log.Error("this machine's copy is damaged: check its disk", "error", damage.Error())
	l.state.update(func(v *view) { v.activity = "its copy is damaged" })
	others := l.knownAddresses(ctx)
	if len(others) == 0 {
		return damage
	}
	for ctx.Err() == nil {
		if err := l.findHealthyCopy(ctx, others, errors.Is(damage, replicated.ErrLog)); err != nil {
			l.cfg.Log.Warn("the damaged copy stays until another machine can replace it", "error", err)
			_ = env.Sleep(ctx, l.cfg.Env.Clock, pollInterval)
			continue
		}
		l.cfg.Log.Warn("the damaged files are set aside and replaced; when the machine is ready, read any salvage files among them, and delete the folder", "folder", l.cfg.FS.PathJoin(l.cfg.Data, DamagedFolder))
		if errors.Is(damage, replicated.ErrLog) {
			return setAside(l.cfg, LogFolder)
		}
		return setDataAside(l.cfg)
	}
	return nil
}

// findHealthyCopy returns nil if another machine can replace the damaged store. Replacing the log needs a leader, because this
// machine then joins as a new member. Any member can replace the data.
func (l *lifecycle) findHealthyCopy(ctx context.Context, addresses []string, logDamaged bool) error {
	for _, p := range l.peers.all() {
		if !logDamaged && p.poll(ctx).isReplicating() {
			return nil
		}
	}
	_, err := l.findLeader(ctx, addresses)
	return err
}

// runStores opens the stores and uses them until they or the Raft node (the replica) fail.
func (l *lifecycle) runStores(ctx context.Context) error {
	s := new(stores)
	s.ctx, s.fail = context.WithCancelCause(ctx)
	defer func() {
		l.state.update(func(v *view) { v.stores = nil })
		if err := s.close(); err != nil {
			l.cfg.Log.Warn("closing the stores", "error", err)
		}
	}()
	err := s.open(l.cfg)
	l.publishIdentity(s.identity)
	if err != nil && !errors.Is(err, kv.ErrFull) {
		return fatalError{err}
	}
	if err == nil && s.identity.ID == "" {
		l.state.update(func(v *view) { v.self.ID, v.activity = "", "it is joining the other machines" })
		err = l.enrol(s) // founds or joins a Raft group
		l.publishIdentity(s.identity)
	}
	if err == nil && s.identity.Founder {
		err = s.log.Bootstrap(s.data, s.identity.Group, l.state.load().self)
	}
	if err == nil {
		err = l.copyIfBehind(s)
	}
	if err == nil {
		err = l.runReplica(s)
	}
	return cmp.Or(context.Cause(s.ctx), err)
}

func (l *lifecycle) publishIdentity(id identity) {
	if id.ID != "" {
		l.state.update(func(v *view) { v.self.ID, v.group = id.ID, id.Group })
		l.peers.set(id.Members)
	}
}

// runReplica runs the Raft node, and serves the location whenever this machine leads.
func (l *lifecycle) runReplica(s *stores) error {
	link := l.peers.link
	replica, err := replicated.Start(replicated.Config{Self: l.state.load().self, Store: s.data, Log: s.log, Clock: l.cfg.Env.Clock,
		Timeout: l.cfg.Timeout, OnChange: l.state.wake, Intercept: l.cfg.Host.Intercept, Listener: link.listen(raftStream),
		Dial: func(ctx context.Context, to replicated.Member) (net.Conn, error) {
			return link.dial(ctx, to, hello{Kind: raftStream})
		}})
	if err != nil {
		return err
	}
	l.state.update(func(v *view) { v.stores, v.replica = s, replica })
	ctx, cancel := context.WithCancel(s.ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	defer l.state.update(func(v *view) { v.replica, v.activity = nil, "it is opening its stores again" })
	work.Go(func() {
		<-ctx.Done()
		replica.Close()
	})
	work.Go(func() { l.follow(ctx, s) })
	work.Go(func() { l.cfg.Host.Maintain(ctx, s.data) })
	work.Go(func() {
		(&maintenance{cfg: l.cfg, state: l.state, peers: l.peers, members: l.machine.members, stores: s, replica: replica}).run(ctx)
	})
	for v := l.state.load(); ctx.Err() == nil && replica.Err() == nil; v = l.state.load() {
		if !replica.IsLeader() || v.stopping {
			l.state.awaitChange(ctx, v, pollInterval)
		} else if err := l.runAsOwner(ctx, replica); err != nil {
			return fatalError{err}
		}
	}
	return replica.Err()
}
