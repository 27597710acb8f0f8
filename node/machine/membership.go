package machine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The machines of a location replicate its store through one Raft log (the shared log). The leader is said to own the location. A new machine
// joins as a learner, and gets a vote once it has caught up. Machines poll each other for a status report, from which the leader judges
// whether a change of members is safe.

// MaxMachines limits the machines of a location. Each machine receives every write, so more would only add cost.
const MaxMachines = 7

// Refusal is a permanent error: retrying does not help. Its text says what to do.
type Refusal string

func (r Refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// ErrNotFound marks a name that no member has.
var ErrNotFound = errors.New("the location has no such machine")

var errNotLeader = errors.New("the owner of the location is changing")

// nameOf returns the machine name with which a Raft member id begins. A replacement machine has the same name but another id.
func nameOf(id string) string {
	name, _, _ := strings.Cut(id, "/")
	return name
}

func memberByID(members []replicated.Member, id string) (replicated.Member, bool) {
	return findMember(members, func(m replicated.Member) bool { return m.ID == id })
}

func memberByName(members []replicated.Member, name string) (replicated.Member, bool) {
	return findMember(members, func(m replicated.Member) bool { return nameOf(m.ID) == name })
}

func findMember(members []replicated.Member, matches func(replicated.Member) bool) (replicated.Member, bool) {
	if i := slices.IndexFunc(members, matches); i >= 0 {
		return members[i], true
	}
	return replicated.Member{}, false
}

// Membership lists and changes the machines of a location. Changes work only at the leader.
type Membership struct {
	cfg      *Config
	state    *state
	peers    *peers
	changing waitlock.Mutex // held from the check of a change to its commit
}

// The states of a machine.
const (
	StateOwner    = "owner"
	StateFollower = "follower"
	StateJoining  = "joining" // it copies the data or catches up, and does not count towards a majority yet
	StateDrained  = "drained" // it follows and votes, but avoids leading, and tells load balancers that it is not ready
	StateDown     = "down"    // it does not answer, or cannot use its disk
)

// Status describes a member.
type Status struct {
	About
	Name, Address, State string
	Voter                bool
	Detail               string // why it cannot be the owner, if so
	Behind               uint64 // entries of the shared log that it lacked when it last answered
	FreeBytes            int64
	Damaged              bool // it has set damaged files aside
}

// List returns the members by name.
func (ms *Membership) List() (list []Status) {
	own := ms.state.report()
	for _, m := range own.Members {
		r := ms.peers.reportOf(m.ID)
		s := Status{Name: nameOf(m.ID), Address: m.Address, Voter: m.Voter, State: stateOf(m, r), Detail: "it does not answer"}
		if r != nil {
			s.Detail = r.Unfit
		} else if p := ms.peers.get(m.ID); p != nil {
			r = p.lastKnown.Load()
		}
		if r != nil {
			s.About, s.FreeBytes, s.Damaged, s.Behind = r.About, r.FreeBytes, r.Damaged, own.Index-min(r.Index, own.Index)
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// MajorityFreeBytes returns the disk space that a majority of the voters has free. It returns false if too few of them replicate.
func (ms *Membership) MajorityFreeBytes() (bytes int64, known bool) {
	var free []int64
	voters := 0
	for _, m := range ms.state.report().Members {
		if !m.Voter {
			continue
		}
		voters++
		if r := ms.peers.reportOf(m.ID); r.isReplicating() && r.FreeBytes > 0 { // 0 if its disk does not tell
			free = append(free, r.FreeBytes)
		}
	}
	if len(free) <= voters/2 {
		return 0, false
	}
	slices.Sort(free)
	return free[len(free)-1-voters/2], true
}

func stateOf(m replicated.Member, r *report) string {
	switch {
	case r != nil && !r.Hanging && (r.Copying || !m.Voter):
		return StateJoining
	case !r.isReplicating():
		return StateDown
	case r.Leader:
		return StateOwner
	case r.Drained:
		return StateDrained
	}
	return StateFollower
}

// Refresh polls all members now, so that List is up to date.
func (ms *Membership) Refresh(ctx context.Context) {
	var polls sync.WaitGroup
	for _, p := range ms.peers.all() {
		polls.Go(func() { p.poll(ctx) })
	}
	polls.Wait()
}

// changeAsLeader runs a change of members at the leader.
func (ms *Membership) changeAsLeader(do func(*replicated.Replica) error) error {
	ms.changing.Lock()
	defer ms.changing.Unlock()
	replica := ms.state.load().replica
	if replica == nil || !replica.IsLeader() {
		return errNotLeader
	}
	err := do(replica)
	ms.peers.set(replica.Members())
	return err
}

// admit adds a machine as a learner, replacing any dead member of the same name. For an existing member it updates the address.
func (ms *Membership) admit(ctx context.Context, request joinRequest) error {
	return ms.changeAsLeader(func(replica *replicated.Replica) error {
		members, name := replica.Members(), nameOf(request.Member.ID)
		earlier, known := memberByName(members, name)
		switch {
		case request.Set != ms.cfg.About.Set:
			return Refusal(fmt.Sprintf("machine %s is in set %s, and cannot join the machines of set %s: correct machine.set or machine.join", name,
				setName(request.Set), setName(ms.cfg.About.Set)))
		case request.Group != 0 && request.Group != ms.state.load().group:
			return refuse("machine %s has the data of another group of machines: start it with an empty data folder", name)
		case !known && ms.state.load().location == nil:
			return errors.New("the location does not serve yet")
		case !known && len(members) >= MaxMachines:
			return refuse("a location has at most %d machines: remove one first", MaxMachines)
		case known && (earlier.ID != request.Member.ID || earlier.Address != request.Member.Address):
			if r, err := ms.peers.callAt(ctx, earlier, reportPath, nil); err == nil && r.Self != request.Member {
				return refuse("machine %s is running at %s: give each machine its own machine.name and data folder", name, earlier.Address)
			}
		}
		if known && earlier.ID != request.Member.ID {
			if err := ms.recordAndRemove(ctx, replica, earlier); err != nil {
				return err
			}
		}
		ms.cfg.Log.Info("a machine joins", "other", name, "address", request.Member.Address)
		return replica.Add(ctx, request.Member)
	})
}

// maxLagEntries is how many entries a machine may lack and still count as up to date. A busy location commits that many between two polls.
const maxLagEntries = 1024

func upToDate(r *report, leaderIndex uint64) bool {
	return r.isReplicating() && r.Index > 0 && r.Index+maxLagEntries >= leaderIndex
}

// promoteLearners gives a vote to the members that have caught up.
func (ms *Membership) promoteLearners(ctx context.Context, replica *replicated.Replica) error {
	if !replica.IsLeader() {
		return nil
	}
	return ms.changeAsLeader(func(replica *replicated.Replica) (err error) {
		for _, m := range replica.Members() {
			if !m.Voter && ms.freshReport(ctx, replica, m) != nil {
				m.Voter = true
				err = errors.Join(err, replica.Add(ctx, m))
			}
		}
		return err
	})
}

// freshReport polls another member, and returns nil unless it is up to date.
func (ms *Membership) freshReport(ctx context.Context, replica *replicated.Replica, m replicated.Member) *report {
	index := replica.Index()
	if p := ms.peers.get(m.ID); p != nil {
		if r := p.poll(ctx); upToDate(r, index) {
			return r
		}
	}
	return nil
}

// findSuccessor returns the first other member to answer that it can own the location, or nil.
func (ms *Membership) findSuccessor(ctx context.Context, replica *replicated.Replica) *peer {
	members := replica.Members()
	answers := make(chan *peer, len(members))
	for _, m := range members {
		go func() {
			if r := ms.freshReport(ctx, replica, m); m.Voter && r != nil && r.Unfit == "" {
				answers <- ms.peers.get(m.ID)
				return
			}
			answers <- nil
		}()
	}
	for range members {
		if p := <-answers; p != nil {
			return p
		}
	}
	return nil
}

// Add takes a machine back into service: a drained one by its name or address, a removed one by its address.
func (ms *Membership) Add(ctx context.Context, machine string) error {
	target, known := memberByName(ms.state.report().Members, machine)
	if !known && !strings.Contains(machine, ":") {
		return fmt.Errorf("%w: %s; give the HOST:PORT of a machine that was removed", ErrNotFound, machine)
	}
	target.Address = cmp.Or(target.Address, machine)
	r, err := ms.peers.callAt(ctx, target, drainPath, false)
	if err != nil {
		return refuse("no machine of this location answers at %s: start it with machine.join (%v)", target.Address, err)
	}
	if r.Self.ID == "" {
		return refuse("the machine at %s has not joined yet: list a running machine in its machine.join", target.Address)
	}
	return ms.admit(ctx, joinRequest{r.Self, r.Group, r.Set})
}

// Drain makes a machine give up leadership and report that it is not ready, until its restart or Add.
// It does not wait for the handover.
func (ms *Membership) Drain(ctx context.Context, name string) error {
	return ms.changeMember(ctx, name, func(_ *replicated.Replica, m replicated.Member, others []*report) error {
		if !slices.ContainsFunc(others, func(r *report) bool { return r != nil && r.Unfit == "" }) {
			return refuse("no machine besides %s could own the location: start or add one first", name)
		}
		if _, err := ms.peers.callAt(ctx, m, drainPath, true); err != nil {
			return refuse("machine %s does not answer, so there is nothing to drain (%v)", name, err)
		}
		return nil
	})
}

// Remove takes a machine other than the owner out of the location. The removed machine keeps its data, and proxies clients until it is stopped.
func (ms *Membership) Remove(ctx context.Context, name string) error {
	return ms.changeMember(ctx, name, func(replica *replicated.Replica, m replicated.Member, others []*report) error {
		if m.ID == ms.state.load().self.ID {
			return refuse("machine %s owns the location: drain it first", name)
		}
		voters := len(others)
		if up := len(slices.DeleteFunc(others, func(r *report) bool { return !r.isReplicating() })); 2*up <= voters {
			return refuse("without %s only %d of %d machines would be up, which is no majority: start or remove those that are down first", name, up, voters)
		}
		return ms.drainAndRemove(ctx, replica, m)
	})
}

// drainAndRemove drains a follower before it removes it. The leader may have delegated the writes of some fabrics to that follower. Those
// writes wait for the Raft log, which a removed machine no longer receives, so it gets time to hand the fabrics back first.
func (ms *Membership) drainAndRemove(ctx context.Context, replica *replicated.Replica, m replicated.Member) error {
	p, before := ms.peers.get(m.ID), ms.peers.reportOf(m.ID)
	if p == nil || !before.isReplicating() {
		return ms.recordAndRemove(ctx, replica, m)
	}
	draining, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r, _ := p.call(draining, drainPath, true) // a machine that fails now is removed like one that is down
	for r != nil && r.RunsServices && env.Sleep(draining, ms.cfg.Env.Clock, recheckInterval) == nil {
		r = p.poll(draining)
	}
	if r == nil || r.RunsServices {
		ms.cfg.Log.Warn("a machine is removed before its drain has ended; requests for its fabrics may fail", "other", nameOf(m.ID))
	}
	err := ms.recordAndRemove(ctx, replica, m)
	if err != nil && !before.Drained {
		_, _ = p.call(p.ctx, drainPath, false) // if this fails too, the list of machines shows the drain
	}
	return err
}

// recordAndRemove stores a member's id before it removes the member, so that no crash leaves a copy of the data unaccounted for.
func (ms *Membership) recordAndRemove(ctx context.Context, replica *replicated.Replica, m replicated.Member) error {
	location := ms.state.load().location
	if location == nil {
		return errNotLeader
	}
	if err := location.RecordRemoval(m.ID); err != nil { // it ignores the disk's reserve, and needs only the Raft log, like the removal
		return fmt.Errorf("machine %s stays a member, because its removal cannot be recorded for erasure receipts: try again when the location has an owner with free disk: %w",
			nameOf(m.ID), err)
	}
	return replica.Remove(ctx, m)
}

// changeMember finds a member, and polls the other voters. The report of one that does not answer is nil.
func (ms *Membership) changeMember(ctx context.Context, name string, do func(r *replicated.Replica, m replicated.Member, others []*report) error) error {
	return ms.changeAsLeader(func(replica *replicated.Replica) error {
		members := replica.Members()
		m, found := memberByName(members, name)
		if !found {
			return fmt.Errorf("%w: %s", ErrNotFound, name)
		}
		ms.Refresh(ctx)
		var others []*report
		for _, other := range members {
			if other.Voter && other.ID != m.ID {
				others = append(others, ms.peers.reportOf(other.ID))
			}
		}
		return do(replica, m, others)
	})
}
