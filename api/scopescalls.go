package api

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
)

// Continuations carries an admitted call on in another scope. The call is counted, limited and audited only where it began.
type Continuations struct{ service *Service }

// ContinuationsOf returns the continuations of a service.
func ContinuationsOf(s *Service) Continuations { return Continuations{s} }

// Continuation is what another scope needs to know of a call.
type Continuation = call.Continuation

// ContinuationReceipt is what a continuation adds to its call.
type ContinuationReceipt struct {
	Session, Lost string
	Time          time.Duration // processor time
	LacksFiles    bool          `json:",omitempty"` // see Call.LacksFiles
	SawLateRows   bool          `json:",omitempty"` // see LateRowsWarning
}

// Of describes a call for Scopes.ResumeCaller.
func (k Continuations) Of(c *Call) Continuation {
	s := k.service
	return Continuation{Identity: c.Identity, Session: string(s.AppendSession(nil, c)), Consistency: c.consistency, Copies: c.copies,
		ReplyVia: cmp.Or(c.via, s.Scopes.location), MigratedAt: c.Fabric.MigratedAt()}
}

// CheckPolicy refuses a scope whose rows may not reach the caller.
func (k Continuations) CheckPolicy(c *Call, scope string) error {
	if scope == "" {
		return nil
	}
	s := &k.service.Scopes
	info, err := s.Find(c, scope)
	if err == nil && !info.Releases(region.RowData) && s.leavesRegion(c, info) {
		return s.OutsideError(c, info)
	}
	return err
}

// Send calls a method in a scope: at to.Location, or else at the member that has had to.Key before, or else at the nearest one. It sets to.Ref.
func (k Continuations) Send(ctx context.Context, c *Call, scope string, to locationroute.Destination, method string, body []byte) (reply []byte, err error) {
	s := &k.service.Scopes
	if to.Ref = s.ref(c, scope); scope == "" {
		to.Location = s.location
	}
	if c.consistency == "eventual" {
		to.Publishes, to.MayPublish, to.Commits = false, false, false
	}
	c.work.Wait(ctx, func() { reply, err = s.members.Call(ctx, to, method, body) })
	return reply, orNil(err)
}

// Carrier is Send for call.Call.Over.
func (k Continuations) Carrier(ctx context.Context, c *Call, scope string, to locationroute.Destination) func(string, []byte) ([]byte, error) {
	return func(method string, body []byte) ([]byte, error) { return k.Send(ctx, c, scope, to, method, body) }
}

// Resume returns the call in the scope that has received it, unless the policy keeps rows from its caller.
//
// Deprecated: A declared call is resumed before its handler runs.
func (k Continuations) Resume(ctx context.Context, in regional.Inbound, from *Continuation) (*Call, error) {
	caller := from.Caller()
	if err := call.CheckPolicy(k.service.Regions, &in, caller, call.Unless(from.ReplyVia == "", region.RowData)); err != nil {
		return nil, err
	}
	return k.resume(ctx, in, caller)
}

// resume returns the call in the scope that has received it. It has no rights yet.
func (k Continuations) resume(ctx context.Context, in regional.Inbound, from *call.Caller) (*Call, error) {
	s := k.service
	c := &Call{Identity: from.Identity, Rights: new(policy.Rights), Tenant: in.Tenant, FabricName: in.Ref.FabricName(), Fabric: in.Fabric,
		forwarded: in.From != s.Scopes.location, readsParent: true}
	for _, via := range []string{in.From, from.Via} {
		if from.Via != "" && via != s.Scopes.location {
			c.via, c.forwarded = via, true
		}
	}
	e := &Envelope{Session: from.Session, Consistency: from.Consistency}
	if copies, _ := from.Continues(); copies > 1 {
		e.Durability = strconv.Itoa(copies)
	}
	if err := s.Scopes.bindParent(c); err != nil {
		return nil, err
	}
	if err := s.Scopes.awaitMigration(ctx, c.Fabric, from.MigratedAt); err != nil {
		return nil, err
	}
	if err := s.Scopes.awaitParent(ctx, s.Scopes.Parent(c), e); err != nil {
		return nil, err
	}
	if err := s.await(ctx, c, e); err != nil {
		return c, err
	}
	return c, s.Scopes.awaitOtherShards(ctx, c, "")
}

// Run charges the tenant for work of a resumed call, and counts no request. If the work has finished the call, Run waits for the
// durability that the caller has asked for.
func (k Continuations) Run(ctx context.Context, c *Call, work func() (finished bool, err error)) (ContinuationReceipt, error) {
	s := k.service
	var used timeUsed
	s.tenants.BeginBackground(ctx, &c.work, c.Tenant)
	defer s.tenants.End(&c.work)
	c.work.Budget = &used
	finished, err := work()
	if err == nil && finished && c.needsOtherLocations() {
		err = s.awaitDurability(ctx, c, true)
	}
	err = c.confirmRefusal(ctx, err)
	s.tenants.End(&c.work)
	return ContinuationReceipt{string(s.AppendSession(nil, c)), strings.Join(c.lost, ", "), time.Duration(used.Load()), c.LacksFiles, c.SawLateRows}, err
}

// How long AwaitSecondCopyOf waits while another member is up, and while none is.
const (
	secondCopyTimeout = 5 * time.Second
	loneCopyTimeout   = 5 * time.Millisecond
)

// AwaitSecondCopy waits until the commits of the call's scope would outlive this location, if the scope has another.
func (k Continuations) AwaitSecondCopy(ctx context.Context, c *Call) error {
	return k.AwaitSecondCopyOf(ctx, c, c.Fabric.Seen())
}

// AwaitSecondCopyOf is AwaitSecondCopy for some of the commits.
func (k Continuations) AwaitSecondCopyOf(ctx context.Context, c *Call, commits clock.Vector) (err error) {
	s, timeout := k.service, loneCopyTimeout
	_, members := c.Fabric.Membership()
	if len(members.Remaining()) < 2 {
		return nil
	}
	if slices.ContainsFunc(s.planet.AllLocations(), func(l Location) bool {
		_, isMember := members.ByName(l.Name)
		return isMember && l.Name != s.Scopes.location && l.State == "up"
	}) {
		timeout = secondCopyTimeout
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c.work.Wait(ctx, func() { err = s.awaitSecondCopy(limited, c.Tenant, c.FabricName, c.Fabric, commits) })
	if err != nil {
		return Fail(RegionUnreachable, "the message of the function waits until a second location of %s has the commits of %s", quote(c.FabricName), s.Scopes.location).
			WithHelp("Bring another location back, or evict it.")
	}
	return nil
}

// AwaitCommitsOf waits until the call's scope has all that a location has committed in it so far, unless its log has ended.
func (k Continuations) AwaitCommitsOf(ctx context.Context, c *Call, location string) error {
	_, members := c.Fabric.Membership()
	limited, cancel := context.WithTimeout(ctx, secondCopyTimeout)
	defer cancel()
	for _, m := range members.Counted() {
		want := replication.Want{Fresh: true, Now: true, Of: []clock.Origin{m.Origin}}
		if m.Name == location && (m.State == member.Evicting || awaitLocations(limited, k.service, c, want) != nil) {
			return Fail(RegionUnreachable, "the message of the function waits for %s, which may have handled it in %s", location, quote(c.FabricName)).
				WithHelp("Bring that location back, or evict it from the fabric.")
		}
	}
	return nil
}

// timeUsed is a budget that only counts.
type timeUsed struct{ atomic.Int64 }

// Charge implements metering.Budget.
func (t *timeUsed) Charge(work time.Duration) time.Duration {
	t.Add(int64(work))
	return 0
}

// Merge extends the session of a call by a continuation, and charges its time to the limit of the end user or public function.
func (k Continuations) Merge(c *Call, r ContinuationReceipt) {
	k.service.Scopes.MergeSession(c, r.Session, r.Lost)
	c.LacksFiles, c.SawLateRows = c.LacksFiles || r.LacksFiles, c.SawLateRows || r.SawLateRows
	c.saw(c.Fabric.Seen())
	c.token = string(k.service.AppendSession(nil, c)) // the later reads of an action see its writes
	if c.work.Budget != nil {
		c.work.Budget.Charge(r.Time)
	}
}

// DelegateWaits notes that a continuation has met the call's consistency level and durability.
func (Continuations) DelegateWaits(c *Call) { c.stable, c.copies = false, 0 }

// continuationOwner names no user, so no client can use the lease.
func continuationOwner(ref regional.Ref) lease.Owner {
	return lease.Owner{Tenant: ref.Tenant, Fabric: ref.FabricName()}
}

// Keep holds the open transaction of a continuation like a client's: it is closed when it idles, or its fabric moves or is dropped.
func (k Continuations) Keep(ref regional.Ref, open io.Closer) (id string, err error) {
	s := k.service
	if id, err = s.transactions.Put(continuationOwner(ref), &transaction{continuation: open}, s.limits.Transactions.Idle, true); err != nil {
		return "", Wrap(ShuttingDown, err)
	}
	return id, nil
}

// Use passes what Keep holds to use, and closes it if that reports its end.
func (k Continuations) Use(ctx context.Context, ref regional.Ref, id string, use func(io.Closer) (ended bool)) error {
	held, err := k.service.transactions.Take(ctx, continuationOwner(ref), id, true)
	if err != nil {
		return Fail(RegionUnreachable, "the transaction was rolled back, because its machine has stopped or handed the region over")
	}
	if use(held.Item.continuation) {
		held.Drop()
	} else {
		held.Return()
	}
	return nil
}
