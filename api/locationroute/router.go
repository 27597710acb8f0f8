package locationroute

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
)

const (
	// returnInterval is how long calls stay with a member before a nearer one is tried again.
	returnInterval = time.Minute
	// maxCatchUp is how long calls wait for writes that no reachable member has. Without a limit, the crash of one member would stop
	// the region for this location until an operator evicts that member. Calls that publish are refused after it, to keep their order.
	maxCatchUp   = 5 * time.Second
	catchUpPause = 20 * time.Millisecond
	// minRetryTime is what must remain of a deadline to ask a lagging member again. A call that ran out of time would be in doubt.
	minRetryTime = 800 * time.Millisecond
	// minCatchUpTime is the same for a member that is behind in the region, which declines sooner.
	minCatchUpTime = 500 * time.Millisecond
)

// Declined is the error of a call that has certainly not run, so another member may be asked.
type Declined = call.Declined

// ErrBehind is how a member declines a call until it has caught up. Its text travels between locations.
const ErrBehind = Declined("lacks writes that another member has shown")

// ErrCopying and ErrNotMember are how a location declines a call while the members of the region change. Their texts travel between locations.
const (
	ErrCopying   = Declined("is still copying the region")
	ErrNotMember = call.ErrNotMember
)

// IsMemberChange reports whether err is ErrCopying or ErrNotMember.
func IsMemberChange(err error) bool {
	return errors.Is(err, ErrCopying) || errors.Is(err, ErrNotMember)
}

// errMembersChanging is the cause of a failure that ends by itself, when the change is complete and known here.
var errMembersChanging = errors.New("the members of the region are changing")

// errLacksMessages replaces ErrBehind for a call that publishes, once the wait for a failed member has ended.
const errLacksMessages = Declined("lacks earlier messages")

// Lagging is how a member declines a call until it has the definitions and rights that the calling location has seen. Its text travels
// between locations, and earlier versions send it too.
func Lagging(caller string) Declined { return Declined("lacks changes that " + caller + " has seen") }

func isDeclined(err error) bool {
	_, declined := errors.AsType[Declined](err)
	return declined
}

// MemberCall is one call to a region, which any of its members could run.
type MemberCall interface {
	// IsUp reports whether a member seems to be alive.
	IsUp(member string) bool
	// RunAt runs the call at a member, which must first have applied the region up to after. seen is its version vector after the call,
	// also with an error. It is empty for this location and for earlier versions.
	RunAt(ctx context.Context, member string, after clock.Vector) (reply []byte, seen clock.Vector, err error)
	// StatusOf returns the HTTP status of an error inside a reply of RunAt, or StatusInDoubt. It is below 400 for a success.
	StatusOf(reply []byte) int
	// Succeeds reports whether former has left the region, and member has all that remains of its writes.
	Succeeds(ctx context.Context, member, former string) bool
}

// Routers has the Router of each region. It is safe for concurrent use.
type Routers struct {
	location string
	table    *table

	mu       sync.RWMutex
	byRegion map[regional.Ref]*Router
}

// NewRouters returns the routers of the named location.
func NewRouters(location string, clock env.Clock) *Routers {
	return &Routers{location: location, table: newTable(clock), byRegion: map[regional.Ref]*Router{}}
}

// Of returns the router of a region that exists.
func (s *Routers) Of(ref regional.Ref) *Router {
	s.mu.RLock()
	r := s.byRegion[ref]
	s.mu.RUnlock()
	if r != nil {
		return r
	}
	ref = regional.Ref{Tenant: strings.Clone(ref.Tenant), Fabric: strings.Clone(ref.Fabric), Region: strings.Clone(ref.Region)} // they may be parts of a request
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byRegion[ref] == nil {
		s.byRegion[ref] = &Router{location: s.location, region: ref.Region, clock: s.table.clock, bindings: &bindings{table: s.table},
			handover: Handover{clock: s.table.clock}, journalPrefix: ref.Tenant + "/" + ref.FabricName() + "/"}
	}
	return s.byRegion[ref]
}

// Prune forgets the regions that were dropped.
func (s *Routers) Prune(exists func(regional.Ref) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byRegion, func(ref regional.Ref, _ *Router) bool { return !exists(ref) })
}

// Router chooses the member of one region for each call of this location. It is safe for concurrent use.
type Router struct {
	location, region string
	journalPrefix    string // keeps the keys of regions apart in the Journal
	clock            env.Clock
	bindings         *bindings
	handover         Handover

	mu        sync.Mutex
	current   string        // the member that calls stay with
	returnAt  time.Duration // monotonic; when a call tries the nearest member again
	seen      clock.Vector  // what the replies of other locations have shown
	giveUpAt  time.Duration // when calls stop waiting for seen; zero while none waits
	published clock.Vector  // seen as of the last call that has published
	stranded  bool          // calls have stopped waiting for seen, and no member is known to have published
	forwarder *Forwarder    // of the latest copy of the region to this location, or nil

	sole, inherited soleRecord // that this process has saved, and that an earlier one has
	hasInherited    bool       // the Journal was read

	lacking      string        // a member that was found to lack the stranded messages, or empty
	lackingUntil time.Duration // when functions ask it for them again
}

// routedCall is a call with what decides about its member.
type routedCall struct {
	MemberCall
	key        string // the idempotency key, qualified by its caller, or empty
	publishes  bool
	soleMember bool // the region has one member, so one record in the Journal stands for all its keys

	mayPublish bool
	guard      *MessageGuard // of the current attempt, if mayPublish
}

// Call runs a call at one of members, which are sorted by distance. key is what Regions has passed to KeyedDirectory, or empty.
func (r *Router) Call(ctx context.Context, call MemberCall, members []string, key string) ([]byte, error) {
	key, publishes := strings.CutPrefix(key, publishMark)
	key, mayPublish := strings.CutPrefix(key, mayPublishMark)
	if err := r.recallKey(key, members); err != nil {
		return nil, err
	}
	return r.call(ctx, routedCall{MemberCall: call, key: key, publishes: publishes, mayPublish: mayPublish, soleMember: len(members) == 1}, members)
}

func (r *Router) call(ctx context.Context, call routedCall, members []string) ([]byte, error) {
	var behindSince time.Duration
	for attempt := 0; ; attempt++ {
		var reasons []string
		behind, lagging, stranded, changing := false, false, false, len(members) > 0
		for member := range r.candidates(call.MemberCall, members) {
			if r.isBound(call.key) {
				break
			}
			reply, err := r.try(ctx, call, member)
			if !isDeclined(err) {
				return reply, err
			}
			reasons = append(reasons, member+" "+err.Error())
			behind = behind || errors.Is(err, ErrBehind)
			lagging = lagging || errors.Is(err, Lagging(r.location))
			stranded = stranded || errors.Is(err, errLacksMessages)
			changing = changing && IsMemberChange(err)          // a copy may need the member that is down
			if errors.Is(ctx.Err(), context.DeadlineExceeded) { // the others would be blamed without having been asked
				r.passOver(member, members)
				break
			}
			if (behind || stranded) && member == r.location { // no other member would wait for the calls that have run here
				break
			}
		}
		if r.isBound(call.key) {
			return r.repeat(ctx, call, members)
		}
		if attempt == 0 {
			behindSince = r.clock.Monotonic()
		}
		if behind && !stranded && r.pauseForCatchUp(ctx, behindSince) || lagging && r.pauseForLag(ctx) {
			continue
		}
		if stranded {
			return nil, overtakingError(r.region, reasons...)
		}
		if changing {
			return nil, errcode.From(Unreachable(r.region, reasons)).WithCause(errMembersChanging)
		}
		return nil, Unreachable(r.region, reasons)
	}
}

// PauseForMembers follows a Call. It reports whether to list the members again and repeat the call, because they are changing.
func (r *Router) PauseForMembers(ctx context.Context, err error) bool {
	if !errors.Is(err, errMembersChanging) {
		return false
	}
	_ = errcode.From(err).WithCause(nil) // the handler of an enclosing call may return err, and that call has run
	return r.pauseForLag(ctx)
}

// RegionError returns a RegionUnreachable error whose details name the region.
func RegionError(region, format string, args ...any) *errcode.Error {
	e := errcode.Fail(errcode.RegionUnreachable, format, args...)
	e.Region = region
	return e
}

// Unreachable returns the error of a call that every member has declined.
func Unreachable(region string, reasons []string) error {
	return RegionError(region, "no member of region %q answers: %s", region, cmp.Or(strings.Join(reasons, "; "), "all have left the planet"))
}

func overtakingError(region string, reasons ...string) error {
	return RegionError(region, "the messages would overtake earlier ones in region %q: %s", region, strings.Join(reasons, "; ")).
		WithHelp("Nothing was published. Repeat the request when the failed member is back or evicted. Over HTTP you can give up the order with `Selvedge-Consistency: eventual`.")
}

// CallAt runs a call at the member that has its cursor or transaction. key is as for Call. A transaction waits for earlier messages
// when it adds its own, and not at its commit, which may be the repeat of one that has succeeded.
func (r *Router) CallAt(ctx context.Context, call MemberCall, member, key string) ([]byte, error) {
	var after clock.Vector
	giveUpAt := r.clock.Monotonic()
	if key == publishMark {
		r.mu.Lock()
		if after = r.published; !r.stranded {
			giveUpAt += maxCatchUp
		}
		r.mu.Unlock()
	}
	for {
		reply, _, err := r.run(ctx, routedCall{MemberCall: call, publishes: key != "" && key != mayPublishMark, mayPublish: key == mayPublishMark}, member, after)
		switch {
		case !isDeclined(err):
			return reply, err
		case errors.Is(err, ErrBehind):
			if r.clock.Monotonic() >= giveUpAt || !r.pauseForLag(ctx) {
				return nil, overtakingError(r.region, member+" "+errLacksMessages.Error())
			}
		case !errors.Is(err, Lagging(r.location)) || !r.pauseForLag(ctx):
			return nil, Unreachable(r.region, []string{member + " " + err.Error()})
		}
	}
}

func (r *Router) isBound(key string) bool {
	if key == "" || r.bindings.isEmpty() {
		return false
	}
	_, bound := r.bindings.find(keyHash(key))
	return bound
}

// candidates yields the members in the order in which they are tried: this location, the current member, the others by distance, and
// last those that seem down.
func (r *Router) candidates(call MemberCall, members []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		others := members
		if len(others) > 0 && others[0] == r.location {
			if !yield(r.location) {
				return
			}
			others = others[1:]
		}
		if i := slices.Index(others, r.preferred()); i > 0 {
			others = slices.Concat(others[i:i+1], others[:i], others[i+1:])
		}
		var down []string
		for _, member := range others {
			if len(others) > 1 && !call.IsUp(member) {
				down = append(down, member)
			} else if !yield(member) {
				return
			}
		}
		for _, member := range down {
			if !yield(member) {
				return
			}
		}
	}
}

// preferred returns the current member, or "" if it is time to try the nearest. Calls never leave a member of an earlier version without
// need, because the next one would not know what to wait for.
func (r *Router) preferred() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.clock.Monotonic(); now >= r.returnAt && len(r.seen) > 0 {
		r.returnAt = now + returnInterval
		return ""
	}
	return r.current
}

// passOver makes calls begin with the member after one that has used up a deadline without taking the call. A frozen location seems up for seconds.
func (r *Router) passOver(member string, members []string) {
	next := members[(slices.Index(members, member)+1)%len(members)]
	r.mu.Lock()
	defer r.mu.Unlock()
	if member != r.location && next != r.location && cmp.Or(r.current, member) == member {
		r.current, r.returnAt = next, r.clock.Monotonic()+returnInterval
	}
}

// try offers a call whose key is not bound to one member, and stays with that member if it answers.
func (r *Router) try(ctx context.Context, call routedCall, member string) (reply []byte, err error) {
	r.mu.Lock()
	previous, after, stranded := r.current, r.seen, call.publishes && r.stranded
	hasSeen := member == previous || len(after) == 0 // so if it is behind, it lacks the messages
	if stranded {
		after = after.Max(r.published)
	}
	r.mu.Unlock()
	if call.key == "" || member == r.location {
		reply, _, err = r.run(ctx, call, member, after)
	} else {
		reply, err = r.runKeyed(ctx, call, mesh.Peer{Name: member}, after)
	}
	if stranded && hasSeen && errors.Is(err, ErrBehind) {
		return nil, errLacksMessages
	}
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.giveUpAt = 0
	if member != previous && r.current == previous { // a late reply must not undo a change
		r.current, r.returnAt = member, r.clock.Monotonic()+returnInterval
	}
	if member == r.location && after.Dominates(r.seen) {
		r.seen = nil
	}
	if member == r.location && after.Dominates(r.published) {
		r.published, r.stranded = nil, false
	}
	return reply, nil
}

// runKeyed runs a call at the member of its key, which is wanted unless a concurrent repeat has bound the key first.
func (r *Router) runKeyed(ctx context.Context, call routedCall, wanted mesh.Peer, after clock.Vector) ([]byte, error) {
	peer, err := r.bindings.acquire(call.key, wanted)
	if err != nil {
		return nil, Declined("was not asked, because " + err.Error())
	}
	if err := r.saveKey(ctx, call, peer); err != nil { // not Declined, because the member is not at fault
		e := RegionError(r.region, "the request was not sent to region %q, because %s could not store its idempotency key", r.region, r.location)
		e.InDoubt = r.releaseKey(call, peer, notRun)
		return nil, e.WithHelp("Repeat the request with the same key. If the disk of this location is full, send it to a member.")
	}
	reply, how, err := r.run(ctx, call, peer.Name, after)
	r.releaseKey(call, peer, how)
	return reply, err
}

// run makes one attempt, and records what its reply has shown before the client gets it.
func (r *Router) run(ctx context.Context, call routedCall, member string, after clock.Vector) ([]byte, outcome, error) {
	if call.mayPublish && call.guard == nil {
		return r.runGuarded(ctx, call, member, after)
	}
	serving := r.servingForwarder()
	reply, seen, err := call.RunAt(ctx, member, after)
	if isDeclined(err) {
		return nil, notRun, err
	}
	if len(seen) > 0 {
		r.mu.Lock()
		if r.giveUpAt != 0 && seen.Dominates(r.seen) { // the wait is over, so the next one gets its whole time
			r.giveUpAt = 0
		}
		if member == r.lacking && seen.Dominates(r.published) {
			r.lacking = ""
		}
		r.seen = r.seen.Max(seen)
		if call.publishes || call.guard.Published() {
			r.recordMessages(after)
		}
		forwarder := r.forwarder
		r.mu.Unlock()
		if forwarder != serving { // this location has become a member, and its copy takes over
			forwarder.recordVector(seen)
		}
	}
	if err != nil {
		return nil, mayHaveRun, err
	}
	if call.key != "" && member != r.location {
		r.bindings.recordReply(seen)
		return reply, answered.withStatus(call.StatusOf(reply)), nil
	}
	return reply, answered, nil
}

// recordMessages follows the reply of a member that had after before it published. The caller holds the lock.
func (r *Router) recordMessages(after clock.Vector) {
	if r.stranded && !after.Dominates(r.published) { // the call began before the wait ended
		r.published = r.published.Max(r.seen)
		return
	}
	r.published, r.stranded = r.seen, false
}

// servingForwarder returns the forwarder if requests have switched to the local copy.
func (r *Router) servingForwarder() *Forwarder {
	r.mu.Lock()
	f := r.forwarder
	r.mu.Unlock()
	if !f.Local() {
		return nil
	}
	return f
}

// attach makes the copy of a new member continue where its calls to other members have left off.
func (r *Router) attach(f *Forwarder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forwarder = f
	f.recordVector(r.seen.Max(r.published))
}

// repeat runs a call at the member that may have run it before, or at the successor of that member.
func (r *Router) repeat(ctx context.Context, call routedCall, members []string) ([]byte, error) {
	peer, bound := r.bindings.find(keyHash(call.key))
	if !bound {
		return r.call(ctx, call, members)
	}
	var err error = ErrNotMember
	if slices.Contains(members, peer.Name) {
		var reply []byte
		reply, err = r.resend(ctx, call, peer)
		for errors.Is(err, Lagging(r.location)) && r.pauseForLag(ctx) {
			reply, err = r.resend(ctx, call, peer)
		}
		if !isDeclined(err) {
			return reply, err
		}
	}
	changing := errors.Is(err, ErrNotMember) && call.IsUp(peer.Name) // one that is down cannot complete its departure
	for member := range r.candidates(call.MemberCall, members) {
		if member == peer.Name || !call.Succeeds(ctx, member, peer.Name) {
			continue
		}
		if member != r.location {
			r.bindings.handOver(call.key, peer, mesh.Peer{Name: member})
			return r.call(ctx, call, []string{member})
		}
		r.bindings.handOver(call.key, peer, mesh.Peer{})
		reply, err := r.call(ctx, call, []string{member})
		if err == nil || errcode.From(err).Code != errcode.RegionUnreachable {
			return reply, err
		}
		changing = false // the key is no longer bound, so another attempt would lose the doubt
		break
	}
	e := RegionError(r.region, "the first request for region %q with this idempotency key went to %s, which %v", r.region, peer.Name, err)
	e.InDoubt = true
	if changing {
		return nil, e.WithCause(errMembersChanging)
	}
	return nil, e
}

// resend sends a repeat to the member of its key. The first request may never have arrived there, so the repeat must keep the order too.
func (r *Router) resend(ctx context.Context, call routedCall, peer mesh.Peer) ([]byte, error) {
	var atLeast clock.Vector
	r.mu.Lock()
	if call.publishes {
		atLeast = r.published
	}
	after := r.seen.Max(atLeast)
	r.mu.Unlock()
	if call.mayPublish && r.bindings.ofKey(call.key).isPending() { // no reply has shown whether it has published, and a stored result does not
		call.publishes = true
	}
	for giveUpAt := r.clock.Monotonic() + maxCatchUp; r.clock.Monotonic() < giveUpAt; {
		reply, err := r.runKeyed(ctx, call, peer, after)
		if !errors.Is(err, ErrBehind) || env.Sleep(ctx, r.clock, catchUpPause) != nil {
			return reply, err
		}
	}
	return r.runKeyed(ctx, call, peer, atLeast)
}

// pauseForCatchUp is called when the members that answer lack what earlier replies have shown. It reports whether to try them again.
// A former member never stops requiring its own writes, so each call's wait has a limit too.
func (r *Router) pauseForCatchUp(ctx context.Context, since time.Duration) bool {
	r.mu.Lock()
	now := r.clock.Monotonic()
	if r.giveUpAt == 0 {
		r.giveUpAt = now + maxCatchUp
	} else if now >= r.giveUpAt {
		r.seen, r.giveUpAt, r.stranded = nil, 0, len(r.published) > 0
	}
	r.mu.Unlock()
	return now < since+2*maxCatchUp && mesh.TimeLeft(ctx, env.RealClock()) >= minCatchUpTime && env.Sleep(ctx, r.clock, catchUpPause) == nil
}

// pauseForLag reports whether a call has the time to ask a Lagging member again. One without a deadline does not wait.
func (r *Router) pauseForLag(ctx context.Context) bool {
	_, limited := ctx.Deadline()
	return limited && mesh.TimeLeft(ctx, env.RealClock()) >= minRetryTime && env.Sleep(ctx, r.clock, catchUpPause) == nil
}
