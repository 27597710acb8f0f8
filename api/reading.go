package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
)

// This file makes reads wait until the local copy is as fresh as their consistency level requires. A collection's Promises are the
// guarantees that it declares, such as unique constraints or linearizable ("strong") documents.

// strongStore begins the transactions of queries at the consistency level strong (linearizable reads).
type strongStore struct{ *rowset.Store }

// Begin implements rows.Store.
func (s strongStore) Begin(ctx context.Context) (rows.Transaction, error) {
	t, err := s.BeginTx(ctx, fabric.TxOptions{Strong: true})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// readRequirement is the barrier that a read passes before it opens its snapshot, as set by the request's consistency level or the collection's default. In a
// strong collection only one location, the home, may write a document, so a linearizable read first catches up with that location.
type readRequirement struct {
	strong            bool           // the read must see every write that was acknowledged before the request
	homes             []clock.Origin // the home (sole writing location) of each strong document that is read; nil for all locations
	appliedBefore     clock.Vector   // what this location had applied before the homes were looked up
	includesNonStrong bool           // documents without a home must be as fresh as the home's snapshot
	maxAge            time.Duration  // the maximum lag of the local copy; 0 for any
	homeMayMove       bool           // another location may have become the home
	collection        string         // for error messages
}

// coveredBy reports whether a wait for other also satisfies d.
func (d *readRequirement) coveredBy(other *readRequirement) bool {
	return (!d.strong || other.strong && slices.Equal(d.homes, other.homes) && (other.includesNonStrong || !d.includesNonStrong)) &&
		(d.maxAge == 0 || other.maxAge > 0 && other.maxAge <= d.maxAge)
}

// awaitReadable waits until this location can serve the given keys of a collection, or all if there are none, at the request's consistency level. Every operation
// that reads documents calls it before it opens a snapshot, in addition to the wait in Service.Begin.
func (s *Service) awaitReadable(ctx context.Context, c *Call, collection string, keys ...string) error {
	// A placed (geo-partitioned) collection must be read in one of its regions. An open transaction (c.joined) checks that against its own snapshot.
	if err := refusePlaced(c.Fabric, collection); err != nil && c.joined == nil {
		return err
	}
	if c.followed {
		return nil // the call runs on a read replica, which gets only the requests that need no wait
	}
	if err := awaitViews(ctx, s, c, staleView(s, c, collection)); err != nil {
		return err
	}
	if c.level.explicit && !c.level.strong {
		return nil // Begin has waited
	}
	if c.joined != nil {
		return c.joined.checkKeyedRead(c, collection, keys)
	}
	var satisfied readRequirement
	for {
		coll, ok := c.Fabric.Collection(collection)
		if !ok {
			return nil // the read reports the missing collection
		}
		d, err := c.readRequirementOf(coll, keys)
		if err != nil {
			return err
		}
		if d.coveredBy(&satisfied) { // the home may have moved during the wait
			c.newest = c.newest || d.strong // records that the level strong is satisfied
			return nil
		}
		if err := s.awaitAndRecheckRights(ctx, c, &d); err != nil {
			return err
		}
		satisfied = d
	}
}

// readRequirementOf returns the requirement for a read of one collection.
func (c *Call) readRequirementOf(coll *fabric.Collection, keys []string) (readRequirement, error) {
	d := readRequirement{collection: coll.Name}
	l := c.level
	if !l.explicit {
		l = defaultLevel(coll, len(keys) > 0)
		d.maxAge, c.stable = l.maxAge, c.stable || l.stable // stable holds the reply until every location has what was read
	}
	switch {
	case !l.strong:
	case isLocalOnly(coll):
		d.strong, d.homes = true, []clock.Origin{c.localOrigin()}
	case !coll.Promises.Strong():
		return d, Fail(BadParameter, `Selvedge-Consistency: strong; the documents of %s have no home that could say which state is the newest: `+
			`declare the collection "strong", or ask for bounded=500ms or stable`, quote(coll.Name))
	case len(keys) == 0 && coll.Promises.Home != schema.HomeCollection:
		return d, Fail(BadParameter, `Selvedge-Consistency: strong; each document of %s has a home of its own, so no location can show all of them as of one moment: `+
			`read them by key, declare "strong": {"home": "collection"}, or ask for bounded=500ms or stable`, quote(coll.Name))
	default:
		homes, err := c.homesOf(coll, keys)
		d.strong, d.homeMayMove, d.homes = true, true, homes
		return d, err
	}
	return d, nil
}

// isLocalOnly reports whether no other location contributes to a collection's content.
func isLocalOnly(coll *fabric.Collection) bool { return coll.Local && !coll.Derived }

// checkWriteLevel refuses a write at the level strong to a collection without homes, which another location could write concurrently.
func (c *Call) checkWriteLevel(collection string) error {
	if err := checkCopiesPossible(c, collection); err != nil || !c.level.strong { // an unreplicated collection cannot have copies at other locations
		return err
	}
	if coll, ok := c.Fabric.Collection(collection); ok && !coll.Promises.Strong() && !coll.Local {
		return Fail(BadParameter, `Selvedge-Consistency: strong; %s is not strong, so other locations may write the same documents at the same time: `+
			`declare the collection "strong", or write without the header`, quote(collection))
	}
	return nil
}

// localOrigin returns this location's origin, its number in the fabric.
func (c *Call) localOrigin() clock.Origin {
	self, _ := c.Fabric.Membership()
	return self
}

// homesOf lists the homes of the given keys of a strong collection. Without keys it returns the home that all documents
// share. It returns nil, meaning every member, until all locations know that the collection is strong.
func (c *Call) homesOf(coll *fabric.Collection, keys []string) ([]clock.Origin, error) {
	if !coll.Active(schema.StrongName) {
		return nil, nil
	}
	if len(keys) == 0 {
		keys = []string{""}
	}
	var out []clock.Origin
	for _, key := range keys {
		home, err := c.Fabric.Promises().Home(coll.Name, key)
		if err != nil || home == 0 { // the collection is no longer strong
			return nil, orNil(err)
		}
		if !slices.Contains(out, home) {
			out = append(out, home)
		}
	}
	slices.Sort(out)
	return out, nil
}

// awaitAndRecheckRights waits for other locations. It fails if the caller's rights changed during the wait, because the
// data may then be newer than that change.
func (s *Service) awaitAndRecheckRights(ctx context.Context, c *Call, d *readRequirement) error {
	if err := s.awaitRequirement(ctx, c, d); err != nil {
		return err
	}
	return s.CheckRightsUnchanged(c)
}

// awaitRequirement waits until this location satisfies d.
func (s *Service) awaitRequirement(ctx context.Context, c *Call, d *readRequirement) error {
	if d.maxAge > 0 {
		if err := s.catchUp(ctx, c, level{maxAge: d.maxAge}); err != nil {
			return err
		}
	}
	if d.homeMayMove {
		if err := c.Fabric.Promises().AwaitMembership(ctx, cpuShareOf(c)); err != nil { // after a restart, another member must confirm that this location was not evicted
			return AsError(err)
		}
	}
	if !d.strong || len(d.homes) == 1 && d.homes[0] == c.localOrigin() {
		return nil
	}
	return awaitHomes(ctx, s, c, d)
}

// checkStrongRead refuses a reply at the level strong unless a read has passed that level's barrier (c.newest), because its result may be stale.
func (c *Call) checkStrongRead() error {
	if !c.level.strong || c.newest || c.Fabric == nil {
		return nil
	}
	return Fail(BadParameter, "Selvedge-Consistency: strong; this request does not read documents at that level: ask for session, bounded=500ms or stable")
}

// checkReadLevel refuses reads at the level strong in a transaction that did not begin at that level.
func (t *transaction) checkReadLevel(c *Call) error {
	if c.level.strong && !t.newest {
		return Fail(BadParameter, "Selvedge-Consistency: strong; a transaction reads the snapshot taken when it began: send the header when it begins, with the collections that it reads")
	}
	c.newest = true
	return nil
}

// openTransaction opens the snapshot of a transaction, once this location is fresh enough for its level.
func (s *Service) openTransaction(ctx context.Context, c *Call, t *transaction, maxBytes int) (*rowset.Transaction, error) {
	names := slices.Sorted(maps.Keys(t.reads))
	if t.newest = c.level.strong; t.newest && hasMultipleHomes(c, names) { // t.newest marks a transaction at the level strong
		return beginMultiHome(ctx, s, c, t, names, maxBytes)
	}
	for q := newQueryReads(s, c); ; {
		state, err := s.states.of(c).store.BeginTx(ctx, fabric.TxOptions{MaxBytes: maxBytes, Strong: t.newest})
		if err != nil {
			return nil, AsError(err)
		}
		if err = q.checkReads(names); err == nil { // homes may have moved before the snapshot was opened
			return state, nil
		}
		_ = state.Close() // nothing was written
		var stale *staleSnapshotError
		if !errors.As(err, &stale) {
			return nil, err
		}
		if err := q.await(ctx, stale); err != nil {
			return nil, err
		}
	}
}

// queryReads tracks the collections that a query reads, and the waits that they require.
type queryReads struct {
	service    *Service
	staleViews []string // materialized queries that lagged when the request arrived, and were not waited for yet
	call       *Call
	names      []string // the collections that the query reads
	satisfied  readRequirement
	awaited    []string // strong collections that the query discovered at run time, and whose homes it has waited for
}

// newQueryReads must be called before the first snapshot: a materialized query that catches up later is still stale in that snapshot.
func newQueryReads(s *Service, c *Call) queryReads {
	return queryReads{service: s, call: c, staleViews: staleViews(s, c)}
}

// staleSnapshotError aborts a query whose snapshot is too old for a collection that it reads. The query restarts after a
// wait. A streamed query may have sent rows already, and then the caller sees this error.
type staleSnapshotError struct {
	readRequirement
	name           string
	views          []string // materialized queries that lag behind the session; the requirement is then zero
	lateCollection string   // a strong collection whose homes must be waited for; the requirement is then zero
}

func (e *staleSnapshotError) Error() string {
	return "the query finds only while it runs that it reads " + e.name + ", for which its snapshot is too old: name the collection in a FOR, or do not stream the result"
}

// checkReads returns a *staleSnapshotError if the query must wait before it reads these collections.
func (q *queryReads) checkReads(names []string) error {
	c := q.call
	var views []string
	for _, name := range q.staleViews {
		if slices.Contains(names, name) {
			views = append(views, name)
		}
	}
	if len(views) > 0 {
		return &staleSnapshotError{name: quote(views[0]), views: views}
	}
	if c.level.explicit && !c.level.strong {
		return nil
	}
	if c.joined != nil {
		return c.joined.checkReadLevel(c)
	}
	for _, name := range names {
		if !slices.Contains(q.names, name) {
			q.names = append(q.names, name)
		}
	}
	d, err := c.snapshotRequirementOf(q.names)
	if err != nil {
		return err
	}
	// The snapshot is too old if no earlier wait covers the requirement, or if a linearizable read of several collections saw a home move.
	stale := !d.coveredBy(&q.satisfied)
	if !stale && d.strong && len(q.names) > 1 {
		if stale, err = q.homeMoved(); err != nil {
			return AsError(err)
		}
	}
	if stale {
		return &staleSnapshotError{readRequirement: d, name: quote(q.names[len(q.names)-1])}
	}
	c.newest = true
	return nil
}

// checkLateRead is checkReads for a collection that the query discovers while it runs.
func (q *queryReads) checkLateRead(collection string, streamed bool) error {
	if slices.Contains(q.names, collection) {
		return nil
	}
	// A streamed query may be unable to restart, so it accepts a materialized query that has caught up since the request arrived.
	if streamed && staleView(q.service, q.call, collection) == nil {
		q.staleViews = slices.DeleteFunc(q.staleViews, func(name string) bool { return name == collection })
	}
	if q.names == nil && q.call.level.strong {
		return q.checkLateReadByKey(collection)
	}
	return q.checkReads([]string{collection})
}

// checkLateReadByKey is checkLateRead for a query at the level strong whose plan names no collection. It reads single documents, so
// their homes may differ. Collections that are not strong are read from the local copy.
func (q *queryReads) checkLateReadByKey(collection string) error {
	if q.call.joined != nil {
		return nil
	}
	if slices.Contains(q.staleViews, collection) {
		return &staleSnapshotError{name: quote(collection), views: []string{collection}}
	}
	if coll, ok := q.call.Fabric.Collection(collection); ok && coll.Promises.Strong() && !slices.Contains(q.awaited, collection) {
		return &staleSnapshotError{name: quote(collection), lateCollection: collection}
	}
	return nil
}

// callsReadingFunction reports whether the text of a query may call a function that reads collections, such as DOCUMENT.
func callsReadingFunction(text string) bool {
	text = strings.ToUpper(text)
	return slices.ContainsFunc(query.Functions(), func(f query.Function) bool { return f.Reads && strings.Contains(text, f.Name) })
}

// await waits until the cause of a staleSnapshotError is gone.
func (q *queryReads) await(ctx context.Context, stale *staleSnapshotError) error {
	if len(stale.views) > 0 {
		q.staleViews = slices.DeleteFunc(q.staleViews, func(name string) bool { return slices.Contains(stale.views, name) })
		return awaitViews(ctx, q.service, q.call, stale.views)
	}
	if stale.lateCollection != "" {
		q.awaited = append(q.awaited, stale.lateCollection)
		return awaitAllHomes(ctx, q.service, q.call, []string{stale.lateCollection})
	}
	q.satisfied = stale.readRequirement
	return q.service.awaitAndRecheckRights(ctx, q.call, &stale.readRequirement)
}

// homeMoved reports whether the home of one of the collections moved during the wait, even if it has moved back. This location
// may then have writes made elsewhere in between, but lack earlier writes of the home to another collection.
func (q *queryReads) homeMoved() (bool, error) {
	for _, name := range q.names {
		if moved, err := q.call.Fabric.Promises().HomeMoved(name, q.satisfied.appliedBefore); moved || err != nil {
			return moved, err
		}
	}
	return false, nil
}

// snapshotRequirementOf returns the requirement for reading several collections at one point in time. One location must define that point, so
// all strong collections among them must have the same home. The others are read as that location has them.
func (c *Call) snapshotRequirementOf(names []string) (readRequirement, error) {
	all := readRequirement{appliedBefore: c.Fabric.Core().VisibleVector()}
	for _, name := range names {
		coll, ok := c.Fabric.Collection(name)
		if !ok || c.level.strong && !coll.Promises.Strong() && !isLocalOnly(coll) {
			all.includesNonStrong = true
			continue
		}
		d, err := c.readRequirementOf(coll, nil)
		if err != nil {
			return d, err
		}
		if d.strong && all.strong && !slices.Equal(d.homes, all.homes) {
			return d, Fail(BadParameter, "Selvedge-Consistency: strong; %s and %s have different homes, so no location can show both as of one moment: "+
				"read them one after the other, or ask for bounded=500ms or stable", quote(all.collection), quote(d.collection))
		}
		if d.strong {
			all.strong, all.homeMayMove, all.homes, all.collection = true, all.homeMayMove || d.homeMayMove, d.homes, d.collection
		}
		if d.maxAge > 0 && (all.maxAge == 0 || d.maxAge < all.maxAge) {
			all.maxAge = d.maxAge
		}
	}
	if c.level.strong && !all.strong && len(names) > 0 {
		return all, Fail(BadParameter, `Selvedge-Consistency: strong; %s is not strong, nor is anything else that is read: declare the collection "strong": {"home": "collection"}, `+
			`or ask for bounded=500ms or stable`, quote(names[0]))
	}
	all.includesNonStrong = all.includesNonStrong && all.strong
	return all, nil
}

// startQuery starts a query, and restarts it after each wait that its consistency level requires.
func (s *Service) startQuery(ctx context.Context, c *Call, r query.Request) (*query.Execution, error) {
	checkAccess, streamed := r.Access, r.Options.Stream
	q := &struct { // one allocation for all that the callbacks share
		queryReads
		mu             sync.Mutex // guards queryReads, because a query runs on several goroutines
		planned        bool       // once set, a read is of a collection that the plan did not name
		noPlannedReads bool       // the plan names no collection
	}{queryReads: newQueryReads(s, c)}
	r.Reads = func(names []string) error {
		q.planned, q.noPlannedReads = true, len(names) == 0
		return q.checkReads(names)
	}
	if checkAccess != nil {
		r.Access = func(collection string, write bool) error {
			err := checkAccess(collection, write)
			if err == nil && write {
				err = c.checkWriteLevel(collection)
			}
			q.mu.Lock()
			defer q.mu.Unlock()
			if err != nil || write || !q.planned {
				return err
			}
			return q.checkLateRead(collection, streamed)
		}
	}
	for {
		q.planned = false
		run, err := s.queries.Start(ctx, r)
		if err == nil && q.noPlannedReads && streamed && callsReadingFunction(r.Text) {
			if err = run.Prefetch(ctx, QueryBatch); err != nil { // until a row is sent, the query can start again
				_ = run.Close() // Close only frees resources
			}
		}
		stale, ok := errors.AsType[*staleSnapshotError](err)
		if !ok {
			return run, err
		}
		if err := q.await(ctx, stale); err != nil {
			return nil, err
		}
	}
}
