package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// Settings is what the configuration says about an election.
type Settings struct {
	Create          bool     // mesh.create
	Join            []string // mesh.join
	DiscardDiverged bool     // backup.discard-diverged
	Limits          fabric.Limits
}

// Joiner opens a restored fabric, or deletes it, once its election has ended.
type Joiner interface {
	// JoinAs returns the protocol that asks for a membership, and JoinTargets the addresses that it asks.
	JoinAs(registry.Registration) *cluster.Join
	JoinTargets(registry.Registration) []string
	// AddPeer dials a member of the backup.
	AddPeer(member.Member)
	// Joined opens a fabric that is yet to be copied from other members.
	Joined(registry.Registration, cluster.JoinReply) error
	// Reincarnate opens a fabric with the data of the backup, under a new replica id.
	Reincarnate(context.Context, registry.Registration) error
	// ReleaseClock lets the location write although it hears no other clock.
	ReleaseClock()
	Destroy(number uint32) error
	// SetsUndecided reports whether the restored replica sets have yet to decide which has the backup of a fabric.
	SetsUndecided() bool
}

// Elections runs package election for the restored fabrics of a starting location. All locations open their fabrics in the same
// order, so they never wait for each other in a cycle.
type Elections struct {
	*local.Location
	Settings
	Joiner Joiner

	mu        sync.Mutex
	candidate *candidate // the fabric that the start waits for
	reason    string     // why it waits, for the health page

}

// candidate is a restored copy that has neither continued nor rejoined. The lock of Elections guards changes to reg, listing and report.
type candidate struct {
	reg     registry.Registration
	core    *fabric.Core
	listing listing.Listing
	report  election.Report

	successor string // see findSuccessor
	isUnknown bool   // the directory knows neither of the fabric nor of its drop, because it is from an older backup

	// The last poll of the system fabric has found these.
	members    map[string]string // see election.Members
	unanswered []string          // addresses in mesh.join
}

// newCandidate opens a restored copy. It waits until the directory is here, which says who else may have the fabric.
func (e *Elections) newCandidate(ctx context.Context, reg registry.Registration) (*candidate, error) {
	core, err := fabric.OpenCore(e.Registry.DB, fabric.Options{Number: reg.Number, Region: registry.RefOf(reg.Tenant, reg.Name).Region, Random: e.Env.Rand.Uint64,
		Limits: e.Limits, Compile: local.CompileCheck, Mixed: true})
	if err != nil {
		return nil, err
	}
	c := &candidate{reg: reg, core: core, report: e.emptyReport(reg.ID)}
	if reg.Backup != nil {
		c.report.Copy = *reg.Backup
	} else if reg.Self != 0 && len(core.Members().Counted()) > 0 {
		c.report.Copy = election.CopyOf(core.VisibleVector(), core.Members())
	}
	if c.report.Searching = reg.ID == registry.SystemID; reg.ID == registry.SystemID || reg.Alone {
		return c, nil
	}
	if err := e.awaitCopy(ctx, e.ByID(registry.SystemID)); err != nil {
		return nil, err
	}
	l, lives, err := e.Directory().Find(registry.Named{ID: reg.ID, Tenant: reg.Tenant, Name: reg.Name})
	isMember := func(o clock.Origin) bool { return core.Members().StateOf(o) != 0 }
	c.listing, c.report.Dropped = l, !lives || len(l.Founders) > 0 && !slices.ContainsFunc(l.LiveFounders(), isMember)
	if err == nil && c.report.Dropped {
		var dropped bool
		dropped, err = e.Directory().WasDropped(registry.Named{ID: reg.ID, Tenant: reg.Tenant, Name: reg.Name}, core.Members())
		c.isUnknown = !dropped && len(c.report.Logs) > 0
	}
	return c, err
}

// updateListing reads the list of locations again, because the directory may have come from a location that was behind.
func (e *Elections) updateListing(c *candidate) {
	if l, _, err := e.Directory().Find(registry.Named{ID: c.reg.ID, Tenant: c.reg.Tenant, Name: c.reg.Name}); err == nil { // the next poll tries again
		e.mu.Lock()
		defer e.mu.Unlock()
		c.listing = l
	}
}

func (e *Elections) awaitCopy(ctx context.Context, h local.Copy) (err error) {
	for err == nil && !h.HoldsAll() {
		err = env.Sleep(ctx, e.Env.Clock, directory.CopyPollInterval)
	}
	return err
}

// origin returns the identity that the other members know. The erasures of a restore take one that the winner may use too.
func (c *candidate) origin() clock.Origin {
	if c.reg.Admitted != 0 {
		return c.reg.Admitted
	}
	if c.reg.Backup != nil {
		for _, l := range c.reg.Backup.Logs {
			if !l.Closed {
				return l.Origin
			}
		}
	}
	return c.reg.Self
}

// continuesAlone reports whether a restored fabric needs no election. A backup of its only member needs one if others may have joined since.
func (e *Elections) continuesAlone(c *candidate) bool {
	members := len(c.core.Members().Counted())
	switch {
	case members != 1 || c.reg.Alone:
		return members > 0 && c.reg.Alone
	case c.reg.ID == registry.SystemID:
		// In a planet that once had other locations, mesh.join may be left over from that time.
		hadOthers := slices.ContainsFunc(c.report.Logs, func(l election.Log) bool { return l.Location != e.Name })
		return hadOthers || e.Create || !slices.ContainsFunc(e.Join, func(address string) bool { return address != e.Address })
	}
	planet, restoring := e.Planet()
	for name := range planet {
		if name != e.Name && (restoring || c.listing.Everywhere || c.listing.Locations[name]) {
			return false
		}
	}
	return true
}

// Planet returns the addresses of all locations by name, with those that have not rejoined since a restore of the whole planet.
// restoring is true if this location's backup was part of that restore.
func (e *Elections) Planet() (addresses map[string]string, restoring bool) {
	system := e.ByID(registry.SystemID)
	_, members := system.Fabric().Known()
	addresses = map[string]string{}
	if restored := system.Registration().Planet; restored != nil {
		maps.Copy(addresses, restored.Addresses)
		_, restoring = addresses[e.Name]
		for _, m := range members.Members() {
			if m.Incarnation > restored.Time {
				delete(addresses, m.Name)
				restoring = restoring && (m.Name != e.Name || m.State == member.Joined)
			}
		}
	}
	for _, m := range members.Remaining() {
		addresses[m.Name] = m.Address
	}
	return addresses, restoring
}

func (e *Elections) emptyReport(id string) election.Report {
	return election.Report{Fabric: id, Location: e.Name, Pollers: map[string]string{}}
}

// servePoll answers the poll of another location.
func (e *Elections) servePoll(_ context.Context, from string, caller election.Report) (election.Report, error) {
	own := e.emptyReport(caller.Fabric)
	if own.Pending = caller.Fabric != registry.SystemID && e.Joiner.SetsUndecided(); own.Pending { // any set may have the backup
		return own, nil
	}
	if h := e.ByID(caller.Fabric); h != nil {
		own.Copy = election.CopyOf(h.Fabric().Known())
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if c := e.candidate; c != nil && c.reg.ID == caller.Fabric {
		c.report.Pollers[from] = caller.Address
		own = c.report
		own.Pollers = maps.Clone(own.Pollers) // the reply is encoded without the lock
		return own, nil
	}
	reg, _, err := e.Registry.Fabric(caller.Fabric)
	if err != nil {
		return own, err
	}
	if own.Member, own.Pending = reg.Self != 0 && !reg.Restored, reg.Self != 0 && reg.Restored; !own.Member {
		own.Copy = election.Copy{}
	}
	return own, nil
}

// joinOrElect asks to join as reg, and polls between the attempts. The reply is valid if the outcome is election.Join and c has no successor.
func (e *Elections) joinOrElect(ctx context.Context, reg registry.Registration, c *candidate) (election.Outcome, cluster.JoinReply, error) {
	e.mu.Lock()
	e.candidate = c
	e.mu.Unlock()
	join, outcome, due := e.Joiner.JoinAs(reg), election.Join, int64(0)
	var replies []election.Report
	tried := map[string]bool{}
	join.Targets = func() []string { // a location that a poll has found running the fabric is asked out of turn
		if i := slices.IndexFunc(replies, func(r election.Report) bool { return r.Member && !tried[r.Address] }); i >= 0 {
			tried[replies[i].Address] = true
			return []string{replies[i].Address}
		}
		return append(e.Joiner.JoinTargets(reg), slices.Sorted(maps.Keys(tried))...)
	}
	_, err := e.Run(ctx, func(now int64, last cluster.Outcome) cluster.Effect {
		var effect cluster.Effect = cluster.Sleep{Millis: local.JoinRetry.Milliseconds()}
		if last.Err != nil || c.mayJoin(replies) {
			effect = join.Next(now, last)
		}
		if _, failed := effect.(cluster.Sleep); !failed || now < due {
			return effect
		}
		var voters []string
		voters, replies = e.poll(ctx, c)
		if c.successor = c.findSuccessor(replies); c.successor != "" {
			return cluster.Done{}
		}
		// Without any copy of the system fabric the location cannot start.
		if o := e.decide(ctx, c, voters, replies); o == election.Continue || o == election.Lost && reg.ID != registry.SystemID {
			outcome = o
			return cluster.Done{}
		}
		ended := e.Env.Clock.Monotonic().Milliseconds()
		due = ended + (ended - now) // a poll that runs into timeouts leaves as much time for the attempts to join
		return effect
	}, nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.candidate, e.reason = nil, ""
	return outcome, join.Reply, err
}

// poll asks all locations that it knows of. voters names those that could hold the fabric.
func (e *Elections) poll(ctx context.Context, c *candidate) (voters []string, replies []election.Report) {
	known, addresses := c.members, e.Joiner.JoinTargets(c.reg)
	if c.reg.ID != registry.SystemID {
		known, _ = e.Planet() // a location that is not listed may be handing the fabric over
		e.updateListing(c)
	}
	e.mu.Lock()
	addresses = slices.AppendSeq(slices.AppendSeq(addresses, maps.Values(known)), maps.Values(c.report.Pollers))
	e.mu.Unlock()
	replies, unanswered := e.ask(ctx, c.reg.ID, slices.DeleteFunc(addresses, func(a string) bool { return a == "" || a == e.Address }))

	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range replies {
		maps.Copy(c.report.Pollers, r.Pollers)
	}
	if c.reg.ID == registry.SystemID {
		c.members = election.Members(append([]election.Report{c.report}, replies...))
		known = c.members
		// A location that has joined since all backups is known only from a configuration, perhaps not the winner's.
		for _, r := range replies {
			c.report.Pollers[r.Location] = r.Address
		}
		c.unanswered = slices.DeleteFunc(unanswered, func(address string) bool { return !slices.Contains(e.Join, address) })
		c.report.Searching = len(c.unanswered) > 0
	}
	delete(c.report.Pollers, c.report.Location)
	for name, listed := range c.listing.Locations {
		if listed {
			voters = append(voters, name)
		}
	}
	return slices.AppendSeq(voters, maps.Keys(known)), replies
}

// decide evaluates a poll, and says what the location waits for.
func (e *Elections) decide(ctx context.Context, c *candidate, voters []string, replies []election.Report) election.Outcome {
	e.mu.Lock()
	outcome, silent := election.Decide(c.report, voters, replies)
	e.mu.Unlock()
	switch {
	case outcome == election.Undecided:
		e.waitFor(c, fmt.Sprintf("%d of the other locations, which its log names: start each from its backup or with an empty folder, and put new addresses into mesh.join", len(silent)), "locations", silent)
	case len(c.unanswered) > 0 && !slices.ContainsFunc(replies, func(r election.Report) bool { return r.Member }):
		e.waitFor(c, "addresses in mesh.join, which its log names: start those locations, or remove the addresses", "addresses", c.unanswered)
		return election.Undecided
	case outcome == election.Lost:
		e.waitFor(c, "a complete copy of a fabric: restore another backup")
	case outcome == election.Join:
		e.waitFor(c, "the anchor of a fabric, or the location with its newest backup, to admit it: if the anchor is lost and other members run, let one of them take over")
	default:
		return e.win(ctx, c, voters, replies)
	}
	return outcome
}

// win merges the other backups and ends the candidacy, or returns election.Undecided.
func (e *Elections) win(ctx context.Context, c *candidate, voters []string, replies []election.Report) election.Outcome {
	if i := slices.IndexFunc(replies, func(r election.Report) bool { return r.Searching }); i >= 0 {
		e.waitFor(c, "addresses in mesh.join of another location, which its log names", "at", replies[i].Location)
		return election.Undecided
	}
	for _, r := range replies {
		if err := e.merge(ctx, c, r); errors.Is(err, election.ErrDiverged) {
			e.waitFor(c, "a decision, because a backup that its log names cannot be merged: restart it with backup.discard-diverged, "+
				"and the location of that backup saves its writes in a salvage file", "backup", r.Location, "error", err)
			return election.Undecided
		} else if err != nil {
			e.waitFor(c, "the merge of another backup, which has failed and is retried: its log says why", "backup", r.Location, "error", err)
			return election.Undecided
		}
	}
	// The last decision and the end of the candidacy are one step, so a poller is either considered or waits for this location.
	e.mu.Lock()
	defer e.mu.Unlock()
	outcome, _ := election.Decide(c.report, voters, replies)
	if outcome != election.Continue {
		return outcome
	}
	if e.candidate = nil; c.reg.ID == registry.SystemID {
		c.report.Pollers[c.report.Location] = e.Address
		c.reg.Planet = &cluster.PlanetRestore{Time: c.core.VisibleVector().Newest(), Addresses: c.report.Pollers}
	}
	return outcome
}

// waitFor sets the reason of the wait, and logs a new one with its details.
func (e *Elections) waitFor(c *candidate, what string, details ...any) {
	if e.setReason(what) {
		e.Log.Warn(e.WaitReason(), append([]any{"fabric", c.reg.ID}, details...)...)
	}
}

func (e *Elections) setReason(what string) (changed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	old := e.reason
	e.reason = "this location was restored from a backup, and waits for " + what
	return e.reason != old
}

// ask returns the reports of the locations that answer, and the other addresses.
func (e *Elections) ask(ctx context.Context, id string, addresses []string) (replies []election.Report, unanswered []string) {
	request := e.emptyReport(id)
	request.Address = e.Address
	var calls sync.WaitGroup
	var mu sync.Mutex
	slots := make(chan struct{}, local.MaxParallelSurveys)
	slices.Sort(addresses)
	for _, address := range slices.Compact(addresses) {
		slots <- struct{}{}
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, local.SurveyTimeout)
			defer cancel()
			r, err := pollCall.Send(ctx, e.Location, address, request)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unanswered = append(unanswered, address)
			} else if r.Address = address; r.Location != request.Location { // it may have several addresses
				replies = append(replies, r)
			}
		})
	}
	calls.Wait()
	return replies, unanswered
}

// WaitReason says why the start waits, or returns "". Anybody may read it, so it names no fabric or location.
func (e *Elections) WaitReason() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.reason
}
