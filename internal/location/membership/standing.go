package membership

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

// A location that has no stream to a peer is told nothing by replication. That may be so because another process has
// its name: the successor of an incarnation that was evicted, or a copy of the data folder. A peer has one stream per
// name, and it is theirs. So a location without a stream asks, over a call, how its incarnations stand.

const (
	standingEvery   = 2 * time.Second
	standingTimeout = 2 * time.Second
	fewAsked        = 3 // at a time, on a planet with links to few: all know of an eviction
	// rivalRounds is how often in a row a peer must have a stream with another process of this name, until that is taken
	// for a second live one: far longer than a peer takes to notice that the process before this one has ended.
	rivalRounds = 10
)

type standingRequest struct {
	Start   uint64                  `json:"start"`
	Origins map[string]clock.Origin `json:"origins"` // by fabric
}

type standingReply struct {
	Evicted []string `json:"evicted"` // fabrics in which the incarnation must not go on
	Rival   bool     `json:"rival"`   // another process of that name has a stream
}

// watchStanding asks those peers that there is no stream to, and at the start all.
func (s *Service) watchStanding(ctx context.Context) {
	rivals := map[string]int{} // rounds in a row
	silent := map[string]int{} // the last round in which a peer did not answer
	for round := 1; ; round++ {
		var asking sync.WaitGroup
		var mu sync.Mutex
		peers := s.Network.Peers()
		most := len(peers)
		if system := s.Replicas.ByID(registry.SystemID); system != nil && len(system.fabric.Status().Members.Remaining()) > s.Plans.Mesh() {
			most = fewAsked
		}
		asked := toAsk(peers, silent, round == 1, most)
		maps.DeleteFunc(rivals, func(name string, _ int) bool { return !slices.Contains(asked, name) })
		for _, name := range asked {
			asking.Go(func() {
				reply, err := s.askStanding(ctx, name)
				mu.Lock()
				defer mu.Unlock()
				if delete(silent, name); err != nil {
					silent[name] = round
				}
				if rivals[name]++; err != nil || !reply.Rival {
					delete(rivals, name)
				}
			})
		}
		asking.Wait()
		for name, rounds := range rivals {
			if rounds == rivalRounds {
				s.rivalled(mesh.LocationOf(name))
			}
		}
		s.Network.CloseSurplusLinks()
		if env.Sleep(ctx, s.Env.Clock, standingEvery) != nil {
			return
		}
	}
}

// toAsk names at most so many peers that there is no stream to, with all those with one, too. Those that did not answer come last, as they may be gone for
// good.
func toAsk(peers []mesh.PeerStatus, silent map[string]int, all bool, most int) (names []string) {
	for _, p := range peers {
		if p.State == "down" || p.State == "up" && all {
			names = append(names, p.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(silent[a], silent[b]) })
	return names[:min(most, len(names))]
}

// askStanding asks one peer, and ends what it says must not go on.
func (s *Service) askStanding(ctx context.Context, peer string) (reply standingReply, err error) {
	request := standingRequest{Start: s.Network.Start(), Origins: map[string]clock.Origin{}}
	for _, h := range s.Replicas.All() {
		if self := h.fabric.Status().Self; self != 0 && h.rejectedFor.Load() == 0 {
			request.Origins[h.reg.ID] = self
		}
	}
	if len(request.Origins) == 0 {
		return reply, nil // nothing here is in doubt
	}
	ctx, cancel := context.WithTimeout(ctx, standingTimeout)
	defer cancel()
	if reply, err = standingCall.Send(ctx, s.Location, peer, request); err != nil {
		return reply, err
	}
	peer = mesh.LocationOf(peer)
	for _, id := range reply.Evicted {
		if h := s.Replicas.ByID(id); h != nil && !h.IsPassive() && h.fabric.Status().Self == request.Origins[id] {
			h.MustEnd(replication.Rejected{Reason: replication.Evicted, Peer: peer,
				Text: peer + " says: this incarnation was evicted; come back as a new one"})
		}
	}
	return reply, nil
}

// rivalled ends this process's part: another one lives under the same name and incarnation.
func (s *Service) rivalled(peer string) {
	for _, h := range s.Replicas.All() {
		if h.rejectedFor.Load() != 0 {
			continue
		}
		h.MustEnd(replication.Rejected{Reason: replication.TwoLive, Peer: peer,
			Text: fmt.Sprintf("%s is connected to another process that is location %s too", peer, s.Name)})
	}
}

// MustEnd does what replication does when it learns the same.
func (h *Replica) MustEnd(r replication.Rejected) {
	h.fabric.RefuseWrites(fabric.RejectedGate, r.Text)
	h.OnRejected(r)
}

// answerStanding tells a location how its incarnations stand.
func (s *Service) answerStanding(ctx context.Context, from string, request standingRequest) (standingReply, error) {
	reply := standingReply{Evicted: evictedAmong(s, request.Origins)}
	if s.Sets != nil {
		reply.Evicted = append(reply.Evicted, s.Sets.EvictedElsewhere(ctx, request.Origins)...)
	}
	for _, id := range reply.Evicted {
		s.Log.Warn("an evicted incarnation is alive and was told so", "fabric", id, "location", from, "origin", request.Origins[id].String())
	}
	if start := s.Network.StartOf(from); start != 0 && start != request.Start {
		reply.Rival = true
		s.Log.Warn("two processes are one location", "location", from, "connected", fmt.Sprintf("%016x", start), "other", fmt.Sprintf("%016x", request.Start))
	}
	return reply, nil
}

// evictedAmong returns the ids of the open fabrics from which the given incarnations were evicted.
func evictedAmong(s *Service, origins map[string]clock.Origin) (ids []string) {
	for id, origin := range origins {
		if h := s.Replicas.ByID(id); h != nil && h.fabric.Status().Members.StateOf(origin) >= member.Evicting {
			ids = append(ids, id)
		}
	}
	return ids
}
