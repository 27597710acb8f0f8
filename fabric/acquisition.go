package fabric

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Two locations must not both register the same unique e-mail address, or both write a linearizable document. So the right to do
// either is a resource that one location owns at a time. A transaction that needs a resource from elsewhere commits a request, and
// waits until the owner commits a grant. This file has both sides: Acquisition requests, and prepareGrants grants. The same requests
// also ask for escrow, a share of the amount by which a bounded counter may still change (escrow.go).
//
// Requests and grants are ordinary replicated documents in OwnersCollection. Writing null deletes one. Their keys are:
//
//  - "a:REQUEST" for a request.
//  - "t:RESOURCE" for the owner. Without this document, the default owner has it: the location that declared the collection's
//    first constraint (schema.Promises.Owner).
//  - "h:MEMBER" for the successor that inherits from a closed member, one that has left the fabric or was evicted. The successor is
//    the anchor, the location that coordinates membership.

// PrepareGrants prepares the commit that grants this location's resources and escrow to the oldest requests. At the anchor, it also
// names the successors of closed members. The result is empty when there is nothing to do.
func (ps *Promises) PrepareGrants(wallMs int64) (*Prepared, error) {
	return ps.prepareGrants(wallMs, false, Outage{})
}

// prepareGrants is like PrepareGrants, but skips unreachable requesters. inOrder means that the caller holds the lock that orders
// commits; reads then include the writes of the group commit in progress.
func (ps *Promises) prepareGrants(wallMs int64, inOrder bool, outage Outage) (*Prepared, error) {
	p := ps.core.begin(wallMs, inOrder) // p.seen is the state that p is prepared against, and p.seen.self is this location
	c := constraintCheck{ps.core, p}
	if _, ok := p.schema.Collection(OwnersCollection); !ok || !isJoined(p.seen.members, p.seen.self) {
		return p, nil
	}
	// Serve the requests, oldest first. Delete a local one that no commit waits for, and skip those that are expired or from non-members.
	taken, transfer := map[string]bool{}, escrowTransfer{constraintCheck: c}
	for _, request := range c.promises.owners.openRequests() {
		if request.requester == p.seen.self && !c.promises.owners.isLive(request.key) {
			if err := c.writeOwners(request.key, value.Null()); err != nil {
				return nil, err
			}
			continue
		}
		if request.deadlineMs <= wallMs || !isJoined(p.seen.members, request.requester) {
			if err := c.removeAbandoned(request, wallMs); err != nil {
				return nil, err
			}
			continue
		}
		if slices.Contains(outage.Unreachable, request.requester) {
			continue // no location could get a resource back from an unreachable requester
		}
		if err := transfer.grantEscrow(&request); err != nil {
			return nil, err
		}
		for _, name := range request.resources {
			if taken[name] || c.promises.owners.isPinned(name, request.requester) { // an older request wants it, or it must stay here
				continue
			}
			taken[name] = true
			if err := c.grant(request.requester, name); err != nil {
				return nil, err
			}
		}
	}
	if err := c.releaseUnused(taken); err != nil {
		return nil, err
	}
	// After a forced takeover, the old anchor may still live and have named itself. Once the takeover is stable, it has either given up
	// its role, or its log has ended; and in both cases all that it has named is applied here.
	if members := &p.seen.members; members.Anchor() == p.seen.self && (members.Epoch() == 0 || p.seen.stable.Covers(members.Anchored())) {
		if err := c.nameSuccessors(); err != nil {
			return nil, err
		}
	}
	return p, transfer.finish()
}

// grant transfers a resource if this location owns it.
func (c constraintCheck) grant(to clock.Origin, name string) error {
	res, ok := parseResource(c.p.schema, name)
	if !ok || to == c.p.seen.self {
		return nil
	}
	// require also records a resource that is owned elsewhere as missing. Clear that, or this commit would try to acquire it: its owner
	// grants it instead.
	owned, err := c.require(res)
	if c.p.needs.missing = nil; err != nil || !owned {
		return err
	}
	return c.writeOwners("t:"+name, ownerDocument(to))
}

// releaseUnused gives back the unique values that no request needs any more, because they were granted too late or just before a crash.
func (c constraintCheck) releaseUnused(requested map[string]bool) error {
	for _, name := range c.promises.owners.reservedValues() {
		res, ok := parseResource(c.p.schema, name)
		if !ok || requested[name] {
			continue
		}
		owned, err := c.require(res)
		if c.p.needs.missing = nil; err == nil && owned && c.p.needs.find(name).transferred {
			err = c.writeOwners("t:"+name, value.Null()) // without this record, the default owner has it again
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// abandonedAfterMs is how long after its deadline a request counts as abandoned, for example after a crash of its location.
const abandonedAfterMs = 30_000

// removeAbandoned removes a request that is abandoned, or whose requester is closed. Only the anchor does so.
func (c constraintCheck) removeAbandoned(a ownershipRequest, wallMs int64) error {
	if c.p.seen.members.Anchor() != c.p.seen.self || a.deadlineMs+abandonedAfterMs > wallMs && c.p.seen.members.StateOf(a.requester) != member.Closed {
		return nil
	}
	return c.writeOwners(a.key, value.Null())
}

// nameSuccessors makes the anchor the successor of closed members. This location has applied their complete logs.
func (c constraintCheck) nameSuccessors() error {
	for _, m := range c.p.seen.members.Members() {
		if m.State != member.Closed || c.promises.owners.successor(m.Origin) != m.Origin {
			continue
		}
		c.p.alone = true // conflicts with every concurrent commit, because one could move the anchor
		if err := c.writeOwners(fmt.Sprintf("h:%d", m.Origin), ownerDocument(c.p.seen.self)); err != nil {
			return err
		}
	}
	return nil
}

// Acquisition obtains from other locations what one commit needs. It is a state machine, driven by the commit pipeline in
// production and by the simulator in virtual time. One request serves all attempts of the transaction, because an older
// request can take acquired resources away until the transaction has its place in the commit order.
//
//	AddNeeds ──> Prepare, commit ──> Ready? ──> prepare the transaction, AddWithdrawal, commit ──> done
//	 ^                                                      │ something is missing
//	 └──────────────────────────────────────────────────────┘
//
// To give up, the caller sets Withdraw and commits what Prepare returns.
type Acquisition struct {
	ownershipRequest
	Withdraw bool // makes Prepare withdraw the request
	// documents has an entry for each requested resource: the key of the document that it allows to write, or "" if there is none.
	documents map[string]string
	// Timeouts counts the escrow requests that timed out. Each timeout adds one more location to the request.
	Timeouts int
}

// Requested reports whether a request exists that must be withdrawn in the end.
func (a *Acquisition) Requested() bool { return a.key != "" }

// AddNeeds adds what a transaction needs to the request, and reports whether the request must be written again. deadlineMs is when
// the requester stops waiting, in Unix milliseconds.
func (a *Acquisition) AddNeeds(t *Prepared, deadlineMs int64) (write bool) {
	if a.documents == nil {
		a.documents = map[string]string{}
	}
	for _, n := range t.needs.resources {
		if _, requested := a.documents[n.name]; !requested {
			a.resources, write = append(a.resources, n.name), true
			a.documents[n.name] = n.document
		}
	}
	if write = a.addEscrow(t) || write; write {
		a.deadlineMs = deadlineMs
	}
	return write
}

// Prepare prepares the commit that writes or withdraws the request.
func (a *Acquisition) Prepare(core *Core, wallMs int64) (*Prepared, error) {
	return a.prepare(core, wallMs, false)
}

func (a *Acquisition) prepare(core *Core, wallMs int64, inOrder bool) (*Prepared, error) {
	p := core.begin(wallMs, inOrder)
	if a.Withdraw {
		core.promises.owners.abandon(a.key)
		return p, a.AddWithdrawal(core, p)
	}
	// The request gets its time and key once, so that it keeps its position in the queue when it is written again.
	if a.requester = p.seen.self; a.createdAt == 0 {
		a.createdAt = uint64(p.seen.now.Next())
		a.key = fmt.Sprintf("a:%d-%d-%x", a.requester, a.createdAt, core.random())
	}
	core.promises.owners.markLive(a.key)
	return p, (constraintCheck{core, p}).writeOwners(a.key, a.document())
}

// Ready reports whether this location owns everything that it requested.
func (a *Acquisition) Ready(core *Core) (bool, error) {
	missing, err := a.missingResources(core)
	if err != nil || len(missing) > 0 {
		return false, err
	}
	return a.escrowGranted(core)
}

func (a *Acquisition) missingResources(core *Core) ([]neededResource, error) {
	p := core.begin(0, false)
	for _, name := range a.resources {
		if res, ok := parseResource(p.schema, name); ok {
			if _, err := (constraintCheck{core, p}).require(res); err != nil {
				return nil, err
			}
		}
	}
	return p.needs.missing, nil
}

// AddWithdrawal withdraws the request as part of a transaction. Of the resources that the transaction does not use, unique values and the
// rights to write absent documents return to their default owner.
func (a *Acquisition) AddWithdrawal(core *Core, p *Prepared) error {
	c := constraintCheck{core, p}
	for _, name := range a.resources {
		res, ok := parseResource(p.schema, name)
		if !ok || p.needs.find(name) != nil { // the resource is obsolete, or the transaction uses it
			continue
		}
		releasable, err := res.kind == uniqueValueRight, error(nil)
		if document := a.documents[name]; document != "" {
			releasable, err = c.isAbsent(res.collection, document)
		}
		if err != nil || !releasable {
			if err != nil {
				return err
			}
			continue
		}
		if owned, err := c.require(res); err != nil {
			return err
		} else if owned && p.needs.find(name).transferred {
			if err := c.writeOwners("t:"+name, value.Null()); err != nil {
				return err
			}
		}
	}
	p.needs.missing = nil // resources that never arrived are not needed any more
	return c.writeOwners(a.key, value.Null())
}

// isAbsent reports whether no document has the key.
func (c constraintCheck) isAbsent(coll *Collection, key string) (bool, error) {
	d, err := c.document(c.p, coll, key, false)
	return err == nil && !d.stored, err
}

// requireResources returns a function that acquires the resources which the transaction lacks, or nil if this location owns them all.
func (p *commitPipeline) requireResources(t *Prepared, c *commitOptions) acquireFunc {
	if len(t.needs.missing) == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		ctx, done := context.WithTimeout(ctx, ownershipTimeout)
		defer done()
		if err := p.failIfUnreachable(ctx, t.needs.missing); err != nil {
			return err
		}
		if c.acquisition == nil {
			c.acquisition = &Acquisition{}
		}
		if c.acquisition.AddNeeds(t, p.wall()+ownershipTimeout.Milliseconds()) {
			if _, err := p.commit(ctx, commitOptions{}, c.acquisition.prepare); err != nil {
				return err
			}
		}
		return p.awaitResources(ctx, c.acquisition)
	}
}

// ownershipTimeout limits how long a commit waits for other locations, even if its caller would wait longer.
const ownershipTimeout = 10 * time.Second

// awaitResources waits until this location owns the requested resources.
func (p *commitPipeline) awaitResources(ctx context.Context, a *Acquisition) error {
	timer := p.cfg.Env.Clock.Timer(outagePollInterval)
	defer timer.Stop()
	for {
		wake := p.changed.wait()
		if err := p.checkGate(ctx); err != nil { // fails if the fabric refuses writes
			return err
		}
		core := p.core.Load()
		missing, err := a.missingResources(core)
		if err != nil || len(missing) == 0 {
			return p.latch(err) // a failure of the store also stops all writes
		}
		select {
		case <-wake:
		case <-timer.C():
			if err := p.failIfUnreachable(ctx, missing); err != nil {
				return err
			}
			timer.Reset(outagePollInterval)
		case <-ctx.Done():
			return homeUnreachableError(core, missing, "did not answer in time").from(ctx.Err())
		}
	}
}

// failIfUnreachable returns an error if the owner of a missing resource is unreachable and the caller chose not to wait (FailFast).
func (p *commitPipeline) failIfUnreachable(ctx context.Context, missing []neededResource) error {
	var blocking []neededResource
	cause := p.outageError(ctx, func(o Outage) bool {
		blocking = o.blocking(missing)
		return len(blocking) > 0
	})
	if cause == nil {
		return nil
	}
	return homeUnreachableError(p.core.Load(), blocking, "is unreachable").from(cause)
}

// homeUnreachableError names the owners of the missing resources. To users, the location that may write a document is its home.
func homeUnreachableError(core *Core, missing []neededResource, why string) *Error {
	var at []string
	members := core.state.Load().members
	for _, n := range missing {
		if name := nameOf(members, n.owner); !slices.Contains(at, name) {
			at = append(at, name)
		}
	}
	what := "the home of the document is"
	if missing[0].kind == uniqueValueRight {
		what = "the rights to the unique values are at"
	}
	return failure(HomeUnreachable, "nothing was written: %s %s, which %s", what, strings.Join(at, ", "), why).in(missing[0].collection.Name, "")
}

// withWithdrawal wraps a preparation so that the transaction also withdraws the request.
func (a *Acquisition) withWithdrawal(prepare prepareFunc) prepareFunc {
	return func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		t, err := prepare(core, wall, inOrder)
		if err != nil || t.Lacks() || t.Empty() || t.Quiet { // ownership is still missing, or there is no log entry
			return t, err // after an empty transaction, commitPipeline.withdraw removes the request
		}
		return t, a.AddWithdrawal(core, t)
	}
}

// withdraw removes the request of a commit that ended without using it.
func (p *commitPipeline) withdraw(a *Acquisition) {
	if a == nil || !a.Requested() {
		return
	}
	if p.core.Load().promises.owners.abandon(a.key); a.Withdraw {
		return
	}
	a.Withdraw = true
	p.withdrawals.Go(func() { // the caller's reply does not wait for this
		ctx, done := context.WithTimeout(WithoutDeputy(context.Background()), ownershipTimeout)
		defer done()
		_, _ = p.commit(ctx, commitOptions{}, a.prepare) // after a failure, prepareGrants removes the request
	})
}

// grantLoop serves ownership requests until the fabric closes.
func grantLoop(ctx context.Context, f *Fabric) {
	ctx = WithoutDeputy(ctx) // the deputy of the location that uses a grant confirms it
	for ctx.Err() == nil {
		core := f.Core()
		select {
		case <-core.promises.owners.wake:
		case <-core.retired.done: // the core was replaced, or the fabric was closed
			if f.pipeline.gate.closed() != nil {
				return
			}
			continue
		case <-ctx.Done():
			return
		}
		_, err := f.pipeline.commit(ctx, commitOptions{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
			return core.promises.prepareGrants(wall, inOrder, f.pipeline.outage())
		})
		if err != nil && !errors.Is(err, context.Canceled) && env.Sleep(ctx, f.cfg.Env.Clock, grantRetryDelay) == nil {
			core.promises.owners.notify()
		}
	}
}

// grantRetryDelay is the delay after a failed commit of grants.
const grantRetryDelay = 100 * time.Millisecond

// notify wakes the grant loop.
func (o *ownershipTable) notify() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// TakeWakeup reports whether PrepareGrants may have work, and clears that signal. It is for callers that drive a Core themselves.
func (ps *Promises) TakeWakeup() bool {
	select {
	case <-ps.owners.wake:
		return true
	default:
		return false
	}
}

// hasWork reports whether a request is open, a unique value is granted to some location, or a closed member has no successor.
func (o *ownershipTable) hasWork(members member.Table) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.space != nil && (len(o.requests)+len(o.reserved) > 0 || len(o.successors) < countClosedMembers(members))
}

func countClosedMembers(members member.Table) (n int) {
	for _, m := range members.Members() {
		if m.State == member.Closed {
			n++
		}
	}
	return n
}
