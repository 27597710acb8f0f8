package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/fabric"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
)

// Union extends own, a call's guarded snapshot or transaction, by the rows of the other scopes that the policies let it read.
// Settle adds them to the call's session. The result must be released or closed.
func (s *Scopes) Union(ctx context.Context, c *Call, own rows.Snapshot) *union.Snapshot {
	all, _ := regionQueries{s.service, c}.union().Extend(ctx, func() (rows.Snapshot, error) { return own, nil }) // only opening can fail
	return all
}

// UnionStore is Union for each snapshot and transaction of a guarded store.
func (s *Scopes) UnionStore(c *Call, own rows.Store) rows.Store {
	return union.Store{Own: own, Extend: func(ctx context.Context, open func() (rows.Snapshot, error)) (*union.Snapshot, error) {
		return regionQueries{s.service, c}.union().Extend(ctx, open)
	}}
}

func (q regionQueries) union() *scopequery.Union {
	s, c := q.service, q.call
	coordinator, _ := q.coordinator(0) // a read of a region reports its ListErr
	coordinator.Caller = sync.OnceValue(func() []byte {
		caller := s.Scopes.callerOf(c)
		caller.Unrestricted = caller.Unrestricted || c.InFunction // see Restrict
		return caller.Encode()
	})
	u := &scopequery.Union{Coordinator: coordinator, Machine: localRegions(q), Own: c.Fabric.Scope.Region, Turn: c.work.Turn(false)}
	if c.joined != nil {
		c.joined.configure(u)
	}
	if c.regionReads != nil {
		u.OnRead = c.regionReads.add
	}
	u.OnConfirm = func() { c.addSessions(u.TakeSessions()) }
	return u
}

// addSessions makes the call's session cover what it has read in other scopes.
func (c *Call) addSessions(sessions []scopequery.Session) {
	for _, added := range sessions {
		c.SawLateRows = c.SawLateRows || added.SawLateRows
		if added.Lost != "" && !slices.Contains(c.lost, added.Lost) {
			c.lost = append(c.lost, added.Lost)
		}
		if added.Token == "" {
			continue
		}
		c.others = c.others.With(added.Token, c.Tenant, c.FabricName)
		if added.Global {
			own, _, _ := session.Parse(added.Token, c.Tenant, c.FabricName) // a location issued it
			c.saw(own)
		}
	}
}

// session returns what the call, which runs in a region, adds to the session of a reader elsewhere.
func (q regionQueries) session() scopequery.Session {
	c := q.call
	c.others = session.Others{} // the reader has them
	return scopequery.Session{Token: string(q.service.AppendSession(nil, c)), Lost: strings.Join(c.lost, ", "), Global: c.readsParent, SawLateRows: c.SawLateRows}
}

// localRegions implements scopequery.Machine.
type localRegions regionQueries

// enter returns the caller in a region, or nil unless this machine runs that region and has a complete copy.
func (l localRegions) enter(ctx context.Context, name string) *Call {
	s, c := l.service, l.call
	ref := s.Scopes.ref(c, name)
	fabricName := region.FabricName(ref.Fabric, name)
	if info, err := s.Scopes.Find(c, name); err != nil || !info.Member || !s.Routes.Runs(c.Tenant, fabricName) {
		return nil
	}
	f, err := s.Regions.Open(ctx, ref)
	if err != nil {
		return nil
	}
	return &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: fabricName, Fabric: f, parent: parentOf(f),
		InFunction: c.InFunction, forwarded: c.forwarded, via: c.via}
}

// Open implements scopequery.Machine.
func (l localRegions) Open(ctx context.Context, name string, collections []string, hint scopequery.Hint) (*scopequery.Scope, error) {
	s, c := l.service, l.enter(ctx, name)
	if c == nil {
		return nil, nil
	}
	if err := s.await(ctx, c, &Envelope{Session: l.call.token, Consistency: l.call.consistency}); err != nil {
		return nil, err
	}
	scope, err := regionQueries{s, c}.openScope(ctx, collections, hint)
	if err == nil && !s.Routes.Runs(c.Tenant, c.FabricName) { // it has moved to another machine meanwhile
		return nil, scope.Close()
	}
	return scope, err
}

// Sample implements scopequery.Machine.
func (l localRegions) Sample(ctx context.Context, name string) rows.Snapshot {
	c := l.enter(ctx, name)
	if c == nil {
		return nil
	}
	snapshot, _ := l.service.states.of(c).store.Snapshot(ctx) // the planner can do without
	return snapshot
}

// OwnMark implements scopequery.Machine.
func (l localRegions) OwnMark(hint scopequery.Hint, current bool) (scopequery.Mark, []string, error) {
	if j := l.call.joined; j != nil && !current {
		return scopequery.ReadMark(j.state.Ground, hint)
	}
	return currentMark(l.call.Fabric, hint)
}

func currentMark(f *fabric.Fabric, hint scopequery.Hint) (scopequery.Mark, []string, error) {
	v := f.View()
	defer shut(v)
	return scopequery.ReadMark(v.Ground(), hint)
}

// Restrict implements scopequery.Machine. A member knows the caller of a function, but not the roles with which the function runs.
func (l localRegions) Restrict(ctx context.Context, remote rows.Snapshot) (rows.Snapshot, error) {
	if !l.call.InFunction || l.call.Rights == nil {
		return remote, nil
	}
	rights, err := l.call.Rights.Current()
	if err != nil {
		return nil, err
	}
	return guard.Store(openedStore{snapshot: remote}, rights.WithSource(nil)).Snapshot(ctx)
}

// openedStore is a store of one snapshot.
type openedStore struct {
	rows.Store
	snapshot rows.Snapshot
}

// Snapshot implements rows.Store.
func (s openedStore) Snapshot(context.Context) (rows.Snapshot, error) { return s.snapshot, nil }

// markedStore returns the guarded store of the call's region without the subjects that have left it. Each snapshot sets mark.
func (q regionQueries) markedStore(hint scopequery.Hint, mark *scopequery.Mark) rows.Store {
	return guard.Store(scopequery.MarkedStore{Store: q.service.states.of(q.call).store, Hint: hint, Mark: mark}, q.call.Rights)
}

// openScope takes a durable snapshot of the call's region, once that meets the consistency level for some collections.
func (q regionQueries) openScope(ctx context.Context, collections []string, hint scopequery.Hint) (_ *scopequery.Scope, err error) {
	s, c := q.service, q.call
	reads, scope := newQueryReads(s, c), &scopequery.Scope{}
	ctx, gate := gateLateRows(ctx, s, c) // not the reader's, because regions open in parallel while it has no turn
	for {
		if scope.Snapshot, err = q.markedStore(hint, &scope.Moves).Snapshot(ctx); err != nil {
			return nil, err
		}
		if err = reads.checkReads(collections); err == nil {
			err = scope.Settle(ctx)
		}
		if c.saw(c.Fabric.Seen()); err == nil {
			err = s.awaitDurability(ctx, c, false)
		}
		if err == nil {
			break
		}
		_ = scope.Close() // nothing was read
		if stale, ok := errors.AsType[*staleSnapshotError](err); ok {
			err = reads.await(ctx, stale)
		}
		if err != nil {
			return nil, err
		}
	}
	gate.warn()
	wasStable := c.stable
	scope.Check = q.checkInRegion
	scope.Session, scope.IsFresh = q.session(), func(collection string) (bool, error) {
		if slices.Contains(collections, collection) {
			return true, nil
		}
		err := reads.checkReads([]string{collection})
		if errors.As(err, new(*staleSnapshotError)) {
			return false, nil
		}
		return err == nil && c.stable == wasStable, err
	}
	return scope, nil
}

// checkInRegion implements scopequery.Scope.Check.
func (q regionQueries) checkInRegion(collection string) (incomplete bool, err error) {
	if coll, ok := q.call.Fabric.Collection(collection); !ok || !coll.Local { // all materialized queries are local
		return false, nil
	}
	views := viewsOf(q.service, q.call)
	return views != nil && isIncomplete(views, collection), nil
}

// answerRows serves scopequery.RowsCall. A snapshot is kept among the cursors, under an owner that no client has.
func (q regionQueries) answerRows(ctx context.Context, r *scopequery.RowsRequest) (reply scopequery.RowsReply, err error) {
	s, c := q.service, q.call
	owner := c.owner()
	owner.User, owner.Memberships = "\x00rows "+owner.User, "" // the reader's own cursor ends when its memberships change
	switch r.Op {
	case scopequery.OpProbe:
		reply.Moves, _, err = currentMark(c.Fabric, r.Moves)
		return reply, err
	case scopequery.OpClose:
		_ = s.cursors.Drop(owner, r.Lease) // it may have expired
		return reply, nil
	case scopequery.OpOpen:
		scope, err := q.openScope(ctx, r.Collections, r.Moves)
		if err != nil {
			return reply, err
		}
		reply = scopequery.RowsReply{Location: s.Scopes.location, Moves: scope.Moves, Session: scope.Session}
		if err = ctx.Err(); err == nil {
			reply.Lease, err = s.cursors.Put(owner, &cursor{scope: scope}, scopequery.LeaseTTL, false)
		}
		if err != nil {
			_ = scope.Close() // nothing was read
			return reply, leaseError(err, CursorNotFound, CursorBusy, "cursors", s.limits.Cursors.Open)
		}
		return reply, nil
	}
	held, err := s.cursors.Take(ctx, owner, r.Lease, true)
	if err != nil {
		return reply, Fail(RegionUnreachable, "region %s no longer has the snapshot of this request: repeat it", c.Fabric.Scope.Region)
	}
	defer held.Return()
	s.tenants.BeginBackground(ctx, &c.work, c.Tenant) // the reader's location has counted the request
	defer s.tenants.End(&c.work)
	return held.Item.scope.Read(ctx, r)
}
