package machine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// ErrNoOwner means that no machine of a replica set is known to serve.
var ErrNoOwner = errors.New("no machine of the set serves")

// Sets finds the owners of the location's other replica sets. It polls their machines as those of its own, from the first use of a set.
type Sets struct {
	own      *peers
	trackers sync.WaitGroup

	mu     waitlock.Mutex
	byName map[string]*peers
}

// Sets returns this machine's view of the other replica sets.
func (m *Machine) Sets() *Sets { return m.sets }

// setName expands About.Set.
func setName(reported string) string { return cmp.Or(reported, machineroute.FirstSet) }

// machinesOf returns nil for this machine's own set, and for an unknown one.
func (s *Sets) machinesOf(set string) *peers {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.own
	if s.byName[set] == nil && own.ctx.Err() == nil && set != setName(own.cfg.About.Set) && len(own.cfg.SetAddresses(set)) > 0 {
		machines := newPeers(own.ctx, own.cfg, own.state, own.link)
		// Only the polls say that another set has an owner, so a failed one ends all requests to it.
		machines.timeout = max(pollTimeout, own.cfg.silenceTimeout())
		s.byName[set] = machines
		s.trackers.Go(func() { s.track(set, machines) })
	}
	return s.byName[set]
}

// track follows the membership of a set for as long as the location has it.
func (s *Sets) track(set string, machines *peers) {
	ctx, cfg := machines.ctx, machines.cfg
	for failures := 0; ctx.Err() == nil && len(cfg.SetAddresses(set)) > 0; failures++ {
		pause := backoff.Policy{Min: recheckInterval, Max: pollInterval}.Delay(failures)
		if _, leader := machines.reportedLeader(); leader != nil && leader.Serving {
			machines.set(leader.Members)
			failures, pause = 0, pollInterval
		} else {
			discover(ctx, set, machines)
		}
		_ = env.Sleep(ctx, cfg.Env.Clock, pause)
	}
	s.mu.Lock()
	delete(s.byName, set)
	s.mu.Unlock()
	machines.close()
}

// discover asks the known addresses of a set for its members.
func discover(ctx context.Context, set string, machines *peers) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, address := range machines.cfg.SetAddresses(set) {
		calls.Go(func() {
			if r, err := machines.callAt(ctx, replicated.Member{Address: address}, reportPath, nil); err == nil && setName(r.Set) == set {
				for _, m := range r.Members {
					machines.add(m)
				}
			}
		})
	}
	calls.Wait()
}

// owner returns the machine that serves as the owner of a set, or nil.
func (s *Sets) owner(set string) *peer {
	if machines := s.machinesOf(set); machines != nil {
		if p, r := machines.reportedLeader(); r != nil && r.Serving {
			return p
		}
	}
	return nil
}

// IsUp reports whether a set had an owner at the last poll.
func (s *Sets) IsUp(set string) bool { return s.owner(set) != nil }

// Dial connects to Location.ServeSet on the owner of a set. The connection is not started yet, and ends with ctx.
func (s *Sets) Dial(ctx context.Context, set string) (*rpc.Conn, error) {
	p := s.owner(set)
	if p == nil {
		return nil, ErrNoOwner
	}
	stream, err := p.dial(ctx, hello{Kind: setStream})
	if err != nil {
		return nil, err
	}
	return rpc.New(ctx, stream, s.own.cfg.Env.Clock, s.own.cfg.silenceTimeout()), nil
}

// handleGoAway is peers.handleGoAway for a member of any set.
func (s *Sets) handleGoAway(ctx context.Context, id string) (err error) {
	s.mu.Lock()
	all := append(slices.Collect(maps.Values(s.byName)), s.own)
	s.mu.Unlock()
	for _, machines := range all {
		err = errors.Join(err, machines.handleGoAway(ctx, id))
	}
	return err
}

// close waits for the pollers, whose context has ended.
func (s *Sets) close() {
	s.mu.Lock() // machinesOf may be starting the last one
	clear(s.byName)
	s.mu.Unlock()
	s.trackers.Wait()
}

// serveSet hands the connection of another set's owner to the running location. A deposed owner cannot answer on it.
func (m *Machine) serveSet(_ context.Context, conn net.Conn) {
	defer conn.Close()
	if v := m.state.load(); v.location != nil {
		v.location.ServeSet(rpc.New(v.owner.Context(), fencedConn{conn, v.owner}, m.cfg.Env.Clock, m.cfg.silenceTimeout()))
	}
}
