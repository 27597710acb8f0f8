package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
)

// Reads are served from the local copy, which may lag behind other locations. This file makes a read wait until that copy is fresh enough for its
// consistency level. The hard case is the level strong (linearizable). In a collection that is declared strong, each document has one writing
// location, its home. To read a document whose home is Paris, Tokyo first catches up with Paris. The home may move during that wait, so the read
// then looks it up again, and repeats the wait if needed.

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

// readRequirement says what a read must wait for before it opens its snapshot.
type readRequirement struct {
	strong            bool           // the read must see every write that was acknowledged before the request
	homes             []clock.Origin // the locations to catch up with; nil for all
	appliedBefore     clock.Vector   // what this location had applied before the homes were looked up
	includesNonStrong bool           // other collections are read too, and must be as fresh as they are at the home
	maxAge            time.Duration  // the maximum lag of the local copy; 0 for any
	homeMayMove       bool           // another location may have become the home
	collection        string         // for error messages
}

// coveredBy reports whether a wait for other also satisfies need.
func (need *readRequirement) coveredBy(other *readRequirement) bool {
	return (!need.strong || other.strong && slices.Equal(need.homes, other.homes) && (other.includesNonStrong || !need.includesNonStrong)) &&
		(need.maxAge == 0 || other.maxAge > 0 && other.maxAge <= need.maxAge)
}

// awaitReadable waits until this location can serve the given keys of a collection, or all if there are none. Every operation that reads documents
// calls it before it opens a snapshot. Service.Begin has already done the waiting that does not depend on the collection.
func (s *Service) awaitReadable(ctx context.Context, c *Call, collection string, keys ...string) error {
	// Refuse a geo-partitioned collection outside its partitions. An open transaction (c.joined) checks that against its own snapshot.
	if err := refusePlaced(c.Fabric, collection); err != nil && c.joined == nil {
		return err
	}
	if c.followed {
		return nil // the call runs on a read replica, which gets only the requests that need no wait
	}
	if err := awaitViews(ctx, s, c, staleView(s, c, collection)); err != nil {
		return err
	}
	if c.joined != nil {
		if err := c.joined.checkViewsBuilt(collection); err != nil {
			return err
		}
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
		need, err := c.readRequirementOf(coll, keys)
		if err != nil {
			return err
		}
		if need.coveredBy(&satisfied) { // the home may have moved during the wait
			c.newest = c.newest || need.strong // for checkStrongRead
			if need.homeMayMove {
				c.relyOnConstraint(false)
			}
			return nil
		}
		if err := s.awaitAndRecheckRights(ctx, c, &need); err != nil {
			return err
		}
		satisfied = need
	}
}

// readRequirementOf returns the requirement for a read of one collection.
func (c *Call) readRequirementOf(coll *fabric.Collection, keys []string) (readRequirement, error) {
	need := readRequirement{collection: coll.Name}
	l := c.level
	if !l.explicit {
		l = defaultLevel(coll, len(keys) > 0)
		need.maxAge, c.stable = l.maxAge, c.stable || l.stable // stable holds the reply until every location has what was read
	}
	switch {
	case !l.strong:
	case isLocalOnly(coll):
		need.strong, need.homes = true, []clock.Origin{c.localOrigin()}
	case !coll.Promises.Strong():
		return need, Fail(BadParameter, `Selvedge-Consistency: strong; the documents of %s have no home that could say which state is the newest: `+
			`declare the collection "strong", or ask for bounded=500ms or stable`, quote(coll.Name))
	case len(keys) == 0 && coll.Promises.Home != schema.HomeCollection:
		return need, Fail(BadParameter, `Selvedge-Consistency: strong; each document of %s has a home of its own, so no location can show all of them as of one moment: `+
			`read them by key, declare "strong": {"home": "collection"}, or ask for bounded=500ms or stable`, quote(coll.Name))
	default:
		homes, err := c.homesOf(coll, keys)
		need.strong, need.homeMayMove, need.homes = true, true, homes
		return need, err
	}
	return need, nil
}

// isLocalOnly reports whether only local writes reach a collection: it is neither replicated nor a materialized view (Derived).
func isLocalOnly(coll *fabric.Collection) bool { return coll.Local && !coll.Derived }

// checkWriteLevel refuses a write at the level strong to a collection without homes, which another location could write concurrently.
func (c *Call) checkWriteLevel(collection string) error {
	if err := checkCopiesPossible(c, collection); err != nil || !c.level.strong { // checks the write concern
		return err
	}
	if coll, ok := c.Fabric.Collection(collection); ok && !coll.Promises.Strong() && !coll.Local {
		return Fail(BadParameter, `Selvedge-Consistency: strong; %s is not strong, so other locations may write the same documents at the same time: `+
			`declare the collection "strong", or write without the header`, quote(collection))
	}
	return nil
}

// localOrigin returns this location's replica id.
func (c *Call) localOrigin() clock.Origin {
	self, _ := c.Fabric.Membership()
	return self
}

// homesOf lists the homes of the given keys of a strong collection. Without keys it returns the home that all documents
// share. It returns nil, meaning every location, until all locations know that the collection is strong.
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

// awaitAndRecheckRights waits for need. It fails if the caller's rights changed meanwhile, as the data may be newer than that change.
func (s *Service) awaitAndRecheckRights(ctx context.Context, c *Call, need *readRequirement) error {
	if err := s.awaitRequirement(ctx, c, need); err != nil {
		return err
	}
	return s.CheckRightsUnchanged(c)
}

// awaitRequirement waits until this location satisfies need.
func (s *Service) awaitRequirement(ctx context.Context, c *Call, need *readRequirement) error {
	if need.maxAge > 0 {
		if err := s.catchUp(ctx, c, level{maxAge: need.maxAge}); err != nil {
			return err
		}
	}
	if need.homeMayMove { // after a restart, a peer must confirm that this location was not evicted
		if err := c.Fabric.Promises().AwaitMembership(ctx, cpuShareOf(c)); err != nil {
			return AsError(err)
		}
	}
	if !need.strong || len(need.homes) == 1 && need.homes[0] == c.localOrigin() {
		return nil
	}
	return awaitHomes(ctx, s, c, need)
}

// checkStrongRead refuses a reply at the level strong unless a read has set c.newest, which records that it satisfied that level.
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
	ctx, gate := gateLateRows(ctx, s, c)
	defer gate.warn()
	defer func() { c.deputy = deputyWait{} }()                             // the replies within the transaction wait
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
		stale, ok := errors.AsType[*staleSnapshotError](err)
		if !ok {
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
	staleViews []string // materialized views that lagged when the request arrived, and were not waited for yet
	call       *Call
	names      []string        // the collections that the query reads
	satisfied  readRequirement // what the query last waited for
	awaited    []string        // strong collections that the query discovered at run time, and whose homes it has waited for

	before      viewSchemas // taken before the snapshot
	builtBefore []string    // the materialized queries that were found to be built in it
}

// newQueryReads must be called before the first snapshot: a materialized view that catches up later is still stale in that snapshot.
func newQueryReads(s *Service, c *Call) queryReads {
	return queryReads{service: s, call: c, staleViews: append(staleViews(s, c), staleGlobalViews(s, c)...), before: viewSchemasOf(c.Fabric)}
}

// staleSnapshotError aborts a query whose snapshot is too old for a collection that it reads. The query restarts after a
// wait. A streamed query may have sent rows already, and then the caller sees this error.
type staleSnapshotError struct {
	readRequirement
	name           string
	views          []string // materialized views that lag behind the client's session; the requirement is then zero
	lateCollection string   // a strong collection whose homes must be waited for; the requirement is then zero
}

func (e *staleSnapshotError) Error() string {
	return "the query dynamically reads " + e.name + ", for which its snapshot is too old: name the collection in a FOR, or do not stream the result"
}

// checkReads returns a *staleSnapshotError if the query must wait before it reads these collections.
func (q *queryReads) checkReads(names []string) error {
	c := q.call
	if slices.ContainsFunc(names, q.isInRegions) {
		names = slices.DeleteFunc(slices.Clone(names), q.isInRegions)
	}
	if err := q.checkViews(names...); err != nil {
		return err
	}
	if c.joined == nil && (c.level.strong || c.level.bounded && c.level.maxAge == strongAge) {
		c.relyOnConstraint(false)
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
	need, err := c.snapshotRequirementOf(q.names)
	if err != nil {
		return err
	}
	// The snapshot is too old if no earlier wait covers the requirement, or if a linearizable read of several collections saw a home move.
	stale := !need.coveredBy(&q.satisfied)
	if !stale && need.strong && len(q.names) > 1 {
		if stale, err = q.homeMoved(); err != nil {
			return AsError(err)
		}
	}
	if stale {
		return &staleSnapshotError{readRequirement: need, name: quote(q.names[len(q.names)-1])}
	}
	c.newest = true
	return nil
}

// isInRegions reports whether a query in the parent reads a collection from regions, each of which waits for itself.
func (q *queryReads) isInRegions(collection string) bool {
	f := q.call.Fabric
	if f.Scope.Region != "" || !f.Schema().HasPlaced() {
		return false
	}
	coll, ok := f.Collection(collection)
	return ok && coll.Placement != nil
}

// checkLateRead is checkReads for a collection that the query discovers while it runs, as in DOCUMENT(id) with a computed id.
func (q *queryReads) checkLateRead(collection string, streamed bool) error {
	if q.isInRegions(collection) {
		return nil
	}
	if slices.Contains(q.names, collection) { // it may have been checked for an earlier snapshot
		return q.checkViews(collection)
	}
	// A streamed query may be unable to restart, so it accepts a materialized view that has caught up since the request arrived.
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
	if err := q.checkViews(collection); err != nil || q.call.joined != nil {
		return err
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

// await waits until the cause of a staleSnapshotError is gone. The query then takes a new snapshot.
func (q *queryReads) await(ctx context.Context, stale *staleSnapshotError) error {
	defer func() { q.before, q.builtBefore = viewSchemasOf(q.call.Fabric), nil }()
	if len(stale.views) > 0 {
		q.staleViews = slices.DeleteFunc(q.staleViews, func(name string) bool { return slices.Contains(stale.views, name) })
		return awaitViewsOfQuery(ctx, q.service, q.call, stale.views)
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

// snapshotRequirementOf returns the requirement for reading several collections at one point in time. One location must define that point, so all
// strong collections among them must have the same home. The others are read as that location has them.
func (c *Call) snapshotRequirementOf(names []string) (readRequirement, error) {
	all := readRequirement{appliedBefore: c.Fabric.Core().VisibleVector()}
	for _, name := range names {
		coll, ok := c.Fabric.Collection(name)
		if !ok || c.level.strong && !coll.Promises.Strong() && !isLocalOnly(coll) {
			all.includesNonStrong = true
			continue
		}
		need, err := c.readRequirementOf(coll, nil)
		if err != nil {
			return need, err
		}
		if need.strong && all.strong && !slices.Equal(need.homes, all.homes) {
			return need, Fail(BadParameter, "Selvedge-Consistency: strong; %s and %s have different homes, so no location can show both as of one moment: "+
				"read them one after the other, or ask for bounded=500ms or stable", quote(all.collection), quote(need.collection))
		}
		if need.strong {
			all.strong, all.homeMayMove, all.homes, all.collection = true, all.homeMayMove || need.homeMayMove, need.homes, need.collection
		}
		if need.maxAge > 0 && (all.maxAge == 0 || need.maxAge < all.maxAge) {
			all.maxAge = need.maxAge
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
		mu             waitlock.Mutex // guards queryReads, because a query runs on several goroutines
		planned        bool           // once set, a read is of a collection that the plan did not name
		noPlannedReads bool           // the plan names no collection
		lateErr        error          // of such a read; a query that is planned again would take it for an inaccessible collection, and may skip that
	}{queryReads: newQueryReads(s, c)}
	mayFindViews := false
	if len(q.staleViews) > 0 && streamed {
		var err error
		if mayFindViews, err = q.awaitSpanningViews(ctx, r.Text, r.Bind); err != nil {
			return nil, err
		}
	}
	r.Reads = func(names []string) error {
		q.planned, q.noPlannedReads = true, len(names) == 0
		if q.lateErr != nil {
			return q.lateErr
		}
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
			if err = q.checkLateRead(collection, streamed); err != nil {
				q.lateErr = err
			}
			return err
		}
	}
	for {
		q.planned, q.lateErr = false, nil
		run, err := s.queries.Start(ctx, r)
		if err == nil && (mayFindViews || q.noPlannedReads && streamed && callsReadingFunction(r.Text)) {
			if err = run.Prefetch(ctx, QueryBatch); err != nil { // until a row is sent, the query can start again
				_ = run.Close() // Close only frees resources
			}
		}
		stale, ok := errors.AsType[*staleSnapshotError](q.orMissingViews(err, r.Text))
		if !ok {
			return run, err
		}
		if err := q.await(ctx, stale); err != nil {
			return nil, err
		}
	}
}
