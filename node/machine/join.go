package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The machines of one location replicate their store through a Raft group. A new machine joins the group, or bootstraps (founds) it if it
// finds no other machine. A machine whose store is too far behind for the Raft log first copies the store of a peer.

// foundingDelay is the minimum wait before a machine bootstraps a new Raft group. If the machine has merely lost its disk, its
// old group polls it within that time.
const foundingDelay = 4 * pollInterval

// enrol founds or joins a Raft group, and stores the new machine's member id and group id. The store records which group has written it:
// position.Group is 0 if it was never replicated.
func (l *lifecycle) enrol(s *stores) error {
	position, err := replicated.PositionOf(s.data)
	if err != nil {
		return err
	}
	hasData, err := s.hasData()
	if err != nil {
		return err
	}
	self := replicated.Member{ID: fmt.Sprintf("%s/%016x", l.cfg.Name, l.cfg.Env.Rand.Uint64()), Address: l.cfg.Address}
	others := l.knownAddresses(s.ctx)
	switch {
	case s.ctx.Err() != nil:
		return context.Cause(s.ctx)
	case len(others) == 0 && position.Group != 0:
		return fmt.Errorf("%w.join: data folder %s is a copy from a location of several machines: list the others, or if they are gone for good, "+
			"use `selvedge restore %[2]s --data NEW`", ErrConfiguration, l.cfg.Data)
	case len(others) == 0:
		return s.saveIdentity(identity{ID: self.ID, Group: l.cfg.Env.Rand.Uint64() | 1, Founder: true})
	case hasData && position.Group == 0:
		return fmt.Errorf("%w.join: data folder %s has data of its own, which joining the machine at %s would replace: start with an empty folder, "+
			"or stop the other machines and start this one first, without machine.join", ErrConfiguration, l.cfg.Data, others[0])
	}
	leader, err := l.join(s.ctx, others, joinRequest{self, position.Group, l.cfg.About.Set})
	if errors.As(err, new(Refusal)) {
		return fmt.Errorf("%w: %w", ErrConfiguration, err)
	}
	if err != nil {
		return err
	}
	return s.saveIdentity(identity{ID: self.ID, Group: leader.Group, Members: leader.Members})
}

// knownAddresses returns where other machines of the location may be. If it knows of none, it waits a while for one to poll it.
func (l *lifecycle) knownAddresses(ctx context.Context) []string {
	addresses := slices.Concat(l.cfg.Join, l.callers)
	for _, p := range l.peers.all() {
		addresses = append(addresses, p.member.Address)
	}
	if len(addresses) > 0 {
		return addresses
	}
	timer := l.cfg.Env.Clock.Timer(max(foundingDelay, l.cfg.Timeout))
	defer timer.Stop()
	select {
	case caller := <-l.peers.link.callers:
		l.cfg.Log.Warn("other machines know this one, so it does not bootstrap a new Raft group; list them in machine.join", "other", caller)
		l.callers = append(l.callers, caller)
	case <-timer.C():
	case <-ctx.Done():
	}
	return l.callers
}

// findLeader returns the status of the Raft leader. It queries the machines at the given addresses, and then the members that they list.
func (l *lifecycle) findLeader(ctx context.Context, addresses []string) (*report, error) {
	addresses = slices.Clone(addresses)
	failure := errors.New("no majority of the machines answers")
	for i := 0; i < len(addresses); i++ {
		r, err := l.peers.callAt(ctx, replicated.Member{Address: addresses[i]}, reportPath, nil)
		if err != nil {
			failure = fmt.Errorf("%w; %w", failure, err)
			continue
		}
		if r.Leader {
			return r, nil
		}
		for _, m := range r.Members {
			if !slices.Contains(addresses, m.Address) {
				addresses = append(addresses, m.Address)
			}
		}
	}
	return nil, failure
}

func (l *lifecycle) join(ctx context.Context, addresses []string, request joinRequest) (*report, error) {
	leader, err := l.findLeader(ctx, addresses)
	if err != nil {
		return nil, fmt.Errorf("joining the other machines (if all are new, start one without machine.join): %w", err)
	}
	return l.peers.callAt(ctx, leader.Self, joinPath, request)
}

// copyIfBehind copies the store from another machine, if necessary, until the Raft log can be replayed onto it.
func (l *lifecycle) copyIfBehind(s *stores) error {
	defer l.state.update(func(v *view) { v.copying = false })
	for attempt := 0; ; attempt++ {
		position, err := replicated.PositionOf(s.data)
		if err != nil {
			return err
		}
		if hasData, err := s.hasData(); err != nil {
			return err
		} else if hasData && position.Group != s.identity.Group {
			return fmt.Errorf("%w: the store in %s does not belong to the log in its folder %q: start with an empty data folder", ErrConfiguration, l.cfg.Data, LogFolder)
		}
		if s.log.CanReplayFrom(position) {
			return nil
		}
		l.state.update(func(v *view) { v.copying, v.activity = true, "it is waiting for a copy of the data" })
		if attempt > 0 && env.Sleep(s.ctx, l.cfg.Env.Clock, pollInterval) != nil {
			return context.Cause(s.ctx)
		}
		if err := l.copyFromAny(s); errors.Is(err, kv.ErrFormat) || errors.Is(err, kv.ErrFull) {
			return err
		} else if errors.Is(err, replicated.ErrNoRoom) {
			l.awaitRoom(s)
		} else if err != nil {
			l.cfg.Log.Warn("the data has not been copied yet", "error", err)
		}
	}
}

// noRoomPause is how long a copy that did not fit waits for free space. Then it is repeated anyway, because the data may have shrunk.
const noRoomPause = 5 * time.Minute

// awaitRoom keeps the stores open, so that they free the space of the data which the copy has replaced.
func (l *lifecycle) awaitRoom(s *stores) {
	l.cfg.Log.Error(replicated.ErrNoRoom.Error(), "folder", l.cfg.Data)
	l.state.update(func(v *view) { v.copying, v.activity = false, "its disk has no room for a copy of the data" })
	clock := l.cfg.Env.Clock
	for until := clock.Monotonic() + noRoomPause; clock.Monotonic() < until; {
		if env.Sleep(s.ctx, clock, progressInterval) != nil || !s.data.IsLowOnSpace() {
			return
		}
	}
}

func (l *lifecycle) copyFromAny(s *stores) error {
	err := errors.New("no other machine with the data answers")
	for _, p := range l.peers.all() {
		if p.poll(s.ctx).isReplicating() {
			if err = l.copyFrom(p, s); err == nil || errors.Is(err, replicated.ErrNoRoom) {
				break
			}
		}
	}
	return err
}

const progressInterval = 5 * time.Second

func (l *lifecycle) copyFrom(p *peer, s *stores) error {
	body, err := p.sendControl(s.ctx, copyPath, nil)
	if err != nil {
		return err
	}
	var next time.Duration
	return errors.Join(replicated.ReceiveCopy(s.data, s.log, s.identity.Group, body, func(bytes int64) {
		if now := l.cfg.Env.Clock.Monotonic(); now >= next {
			next = now + progressInterval
			l.cfg.Log.Info("copying the data", "from", nameOf(p.member.ID), "mib", bytes>>20)
			l.state.update(func(v *view) { v.activity = fmt.Sprintf("it is copying the data: %d MiB so far", bytes>>20) })
		}
	}), body.Close())
}
