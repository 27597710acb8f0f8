// Package voters runs the raft groups that order the decisions of anchors against takeovers (cluster.Decide). No request waits for them.
//
// The members of a group never change. Other voters, or a voter that was restored or replaced, form a new group, which begins empty.
// That is safe because each fabric names the one group that it uses, and changes it only with the consent of all its members
// (member.Table.TowardsVoters). The group that the directory names always runs, and an earlier one while fabrics still ask it.
package voters

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/store/replicated"
)

const (
	electionTimeout = 2 * time.Second // several times the longest round trip on earth
	swapTimeout     = 3 * time.Second // of one attempt
	swapInterval    = 500 * time.Millisecond
	idleAfter       = 2 * time.Minute // when an earlier group stops
)

type raftRequest struct {
	Group   member.Voters      `json:"group"`
	Message replicated.Message `json:"message"`
}

var (
	raftCall = meshcall.Call[raftRequest, replicated.Message]{Method: "voters-raft", From: meshcall.Members}
	swapCall = meshcall.Call[cluster.Swap, replicated.Versioned]{Method: "voters-swap", From: meshcall.Members}
)

// Config has the parts of a location that the voters use.
type Config struct {
	*local.Location
	// Send calls the first replica set of a member of the planet.
	Send func(ctx context.Context, to member.Member, method string, body []byte) ([]byte, error)
	// Incarnation returns who this store is in the system fabric. It is zero at a further replica set, and for a store that may have
	// forgotten its votes.
	Incarnation func() clock.Origin
}

// Service is this location's part in the groups, and its client of them.
type Service struct {
	Config
	mu      waitlock.Mutex
	running map[member.Voters]*voter // nil after Close
}

type voter struct {
	*replicated.Register
	askedAt time.Duration // monotonic
}

// New starts nothing: see Follow.
func New(cfg Config) *Service { return &Service{Config: cfg, running: map[member.Voters]*voter{}} }

// Follow starts this location's voter in the group that the directory names, and stops those that are no longer asked.
func (s *Service) Follow() error {
	named, err := s.Named()
	if err == nil && s.isIn(named) {
		_, err = s.start(named)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for group, v := range s.running {
		if !s.isIn(group) || group != named && s.Env.Clock.Monotonic()-v.askedAt > idleAfter {
			v.Close() // its keys stay, because a voter that is asked again must know its votes
			delete(s.running, group)
		}
	}
	return err
}

// Close stops the voters for good.
func (s *Service) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.running {
		v.Close()
	}
	s.running = nil
}

func (s *Service) isIn(group member.Voters) bool {
	return !group.IsZero() && slices.Contains(group.All(), s.Incarnation())
}

func errNoVoter() error {
	return &mesh.CallError{Code: cluster.CodeNotYet, Message: "it is not one of these voters"}
}

// start returns this location's voter in a group, which it starts if that is not running.
func (s *Service) start(group member.Voters) (*voter, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil || !s.isIn(group) {
		return nil, errNoVoter()
	}
	v := s.running[group]
	if v != nil && v.Err() != nil {
		s.Log.Warn("the voter has stopped, and starts again", "error", v.Err())
		v.Close()
		delete(s.running, group)
		v = nil
	}
	if v == nil {
		register, err := replicated.StartRegister(s.registerConfig(group))
		if err != nil {
			return nil, err
		}
		v = &voter{Register: register}
		s.running[group] = v
	}
	v.askedAt = s.Env.Clock.Monotonic()
	return v, nil
}

func (s *Service) registerConfig(group member.Voters) replicated.RegisterConfig {
	var ids []string
	for _, o := range group.All() {
		ids = append(ids, o.String())
	}
	return replicated.RegisterConfig{Self: s.Incarnation().String(), Members: ids, Timeout: electionTimeout,
		Store: s.Registry.DB, Prefix: group.Append(slices.Clone(registry.VoterSpace)),
		Send: func(ctx context.Context, to string, m replicated.Message) (replicated.Message, error) {
			i := slices.Index(ids, to)
			if i < 0 || !s.isIn(group) {
				return m, errNoVoter()
			}
			return raftCall.Over(raftRequest{group, m}, s.carrier(ctx, s.Members(group)[i], raftCall.Method))
		}}
}

func (s *Service) carrier(ctx context.Context, to member.Member, method string) func([]byte) ([]byte, error) {
	return func(body []byte) ([]byte, error) {
		if to.State != member.Joined {
			return nil, errNoVoter()
		}
		return s.Send(ctx, to, method, body)
	}
}

// HandleCalls registers the calls of the voters.
func (s *Service) HandleCalls(t *meshcall.Table) {
	raftCall.Handle(t, func(ctx context.Context, from string, r raftRequest) (replicated.Message, error) {
		s.mu.Lock()
		v := s.running[r.Group] // a message starts none, or the members of an idle group would keep waking each other
		s.mu.Unlock()
		isSender := func(m member.Member) bool { return m.Name == from && m.State == member.Joined }
		if v == nil || !s.isIn(r.Group) || !slices.ContainsFunc(s.Members(r.Group), isSender) {
			return replicated.Message{}, errNoVoter()
		}
		return v.Receive(ctx, r.Message)
	})
	swapCall.Handle(t, func(ctx context.Context, _ string, swap cluster.Swap) (replicated.Versioned, error) {
		return s.swapHere(ctx, swap)
	})
}

func (s *Service) swapHere(ctx context.Context, swap cluster.Swap) (replicated.Versioned, error) {
	v, err := s.start(swap.Voters)
	if err != nil {
		return replicated.Versioned{}, err
	}
	record, err := json.Marshal(swap.Record)
	if err != nil {
		return replicated.Versioned{}, err
	}
	return v.Swap(ctx, swap.Fabric, replicated.Versioned{Version: swap.Version, Value: record})
}

// Swap performs the effect of that name. Until ctx ends, it keeps asking each voter, of which only the leader answers.
func (s *Service) Swap(ctx context.Context, swap cluster.Swap) (reply cluster.SwapReply, err error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := s.Members(swap.Voters)
	answers := make(chan replicated.Versioned, len(members))
	for _, m := range members {
		calls.Go(func() {
			for {
				if answer, err := s.swapAt(ctx, m, swap); err == nil {
					answers <- answer
					return
				}
				if env.Sleep(ctx, s.Env.Clock, swapInterval) != nil {
					return
				}
			}
		})
	}
	select {
	case answer := <-answers:
		reply.Version = answer.Version
		err = json.Unmarshal(answer.Value, &reply.Record)
		return reply, err
	case <-ctx.Done():
		return reply, fmt.Errorf("the voters %s have no leader that answers: bring a majority of them back, or name others with `selvedge location voters`",
			strings.Join(directory.NamesOfMembers(members), ", "))
	}
}

func (s *Service) swapAt(ctx context.Context, voter member.Member, swap cluster.Swap) (replicated.Versioned, error) {
	ctx, cancel := context.WithTimeout(ctx, swapTimeout)
	defer cancel()
	if voter.Origin == s.Incarnation() {
		return s.swapHere(ctx, swap)
	}
	return swapCall.Over(swap, s.carrier(ctx, voter, swapCall.Method))
}
