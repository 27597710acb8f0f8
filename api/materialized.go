package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/rows"
)

// A materialized query (a view, below) keeps a result, such as sales per day, in a collection that is marked Derived. Only its definition
// replicates: each location computes the rows in the background (package matview). So they lag behind writes, and reads may have to wait.

// Upkeep is the maintenance state of a materialized query at one location.
type Upkeep = matview.State

const maxMaterialized = 64 // views per fabric

// viewBuildTimeout is how long a request waits for rows to be built or dropped. The work continues after that.
const viewBuildTimeout = 2 * time.Second

// BeginBackgroundWork waits for a CPU slot for background work, which is billed to the tenant like a request. The returned function ends the work;
// its argument is the time that is already billed.
func BeginBackgroundWork(ctx context.Context, s *Service, tenant string) (rows.Turn, func(charged time.Duration)) {
	w := &metering.Work{}
	s.tenants.BeginBackground(ctx, w, tenant)
	return w.Tenant, func(charged time.Duration) {
		w.Exclude(charged)
		s.tenants.End(w)
	}
}

// viewsOf returns the materialized queries of the call's fabric, or nil if this location maintains none.
func viewsOf(s *Service, c *Call) *matview.Views {
	if s.maintained == nil {
		return nil
	}
	views, err := s.maintained(c.Tenant, c.FabricName)
	if err != nil { // the fabric is closing
		return nil
	}
	return views
}

func createView(ctx context.Context, s *Service, c *Call, r *CollectionRequest) (CollectionInfo, error) {
	if err := checkName("materialized query", r.Name, false); err != nil {
		return CollectionInfo{}, err
	}
	if err := r.checkViewOptions(); err != nil {
		return CollectionInfo{}, err
	}
	unlock, err := s.Compute.DeployLocks.Lock(ctx, &c.work, c.Fabric, "materialized query", r.Name)
	if err != nil {
		return CollectionInfo{}, AsError(err)
	}
	defer unlock()
	if _, exists := c.Fabric.Collection(r.Name); exists || matview.Definitions(c.Fabric)[r.Name].Query != "" { // the collection is created after the definition
		return CollectionInfo{}, Fail(CollectionExists, "%s", quote(r.Name))
	}
	if err := SearchCatalog(s, c).PrepareCollection(ctx, r.Name); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	if len(matview.Definitions(c.Fabric)) >= maxMaterialized {
		return CollectionInfo{}, Fail(ResourceLimit, "a fabric has at most %d materialized queries: drop one first", maxMaterialized)
	}
	if err := checkCountLimit(s, c, "collections", func() int64 { return collectionsOf(c.Fabric) }); err != nil {
		return CollectionInfo{}, err
	}
	return defineView(ctx, s, c, r.Name, matview.Definition{Query: r.Materialized, AcrossRegions: r.AcrossRegions}, matview.Define)
}

// checkViewOptions refuses the options that only apply to collections of documents.
func (r *CollectionRequest) checkViewOptions() error {
	for _, o := range []struct {
		name string
		set  bool
	}{{"type", r.Type != 0 && r.Type != uint8(fabric.DocumentCollection)}, {"isLocal", r.Local}, {"isSystem", r.System}, {"crdt", r.CRDT.Len() > 0},
		{"placement", r.Placement != nil}, {"timeseries", !r.TimeSeries.IsNull()}, {"schema", !r.Schema.IsNull()}, {"keyOptions", r.KeyOptions.Len() > 0}, {"consistency", r.Consistency != ""},
		{"events", r.Events}, {"files", !r.Files.IsNull()}, {"strong", r.Promises.Strong != nil}, {"invariants", r.Promises.Invariants != nil}} {
		if o.set {
			return Fail(BadParameter, "%s cannot be combined with materialized: only the query determines the rows", o.name)
		}
	}
	return nil
}

// defineView checks a query, stores it with define, and waits up to viewBuildTimeout for its rows.
func defineView(ctx context.Context, s *Service, c *Call, name string, d matview.Definition,
	define func(context.Context, *fabric.Fabric, string, matview.Definition) error) (CollectionInfo, error) {
	views := viewsOf(s, c)
	if views == nil {
		return CollectionInfo{}, Fail(NotAvailable, "materialized queries at this location")
	}
	if err := checkViewQuery(ctx, s, c, name, d.Query); err != nil {
		return CollectionInfo{}, err
	}
	if err := placeView(ctx, s, c, &d); err != nil {
		return CollectionInfo{}, err
	}
	d.User = c.Identity.User
	isNew := matview.Definitions(c.Fabric)[name].Query == ""
	if err := define(ctx, c.Fabric, name, d); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	awaitRows := func(ctx context.Context) error {
		views.Notify()
		return waitBriefly(ctx, c, func(ctx context.Context) error { return views.AwaitBuilt(ctx, name) })
	}
	var err error
	if isNew {
		err = awaitRows(ctx)
	} else { // Redefine takes part in a changeset
		err = changeset.Then(ctx, awaitRows)
	}
	if err != nil {
		return CollectionInfo{}, err
	}
	return s.Collection(ctx, c, name)
}

// waitBriefly waits up to viewBuildTimeout for background work. Reaching that limit is not an error.
func waitBriefly(ctx context.Context, c *Call, wait func(context.Context) error) (err error) {
	waitCtx, cancel := context.WithTimeout(ctx, viewBuildTimeout)
	defer cancel()
	c.work.Wait(ctx, func() { err = wait(waitCtx) }) // frees the request's CPU slot meanwhile
	if err != nil && ctx.Err() == nil {              // only viewBuildTimeout has expired
		return nil
	}
	return orNil(err)
}

// checkViewQuery refuses a query that cannot be materialized, or that reads a collection which the caller sees only in part:
// the rows are visible to every user with a right on the materialized query.
func checkViewQuery(ctx context.Context, s *Service, c *Call, name, text string) error {
	authorize := func(collection string, write bool) error {
		if write {
			return Fail(BadParameter, "materialized: the query writes to %s, and a materialized query only reads", quote(collection))
		}
		if err := c.open(collection); err != nil { // the caller may not see it
			return err
		}
		switch coll, exists := c.Fabric.Collection(collection); {
		case !exists:
			return Fail(BadParameter, "materialized: %s is not a stored collection, so its changes cannot be followed", quote(collection))
		case coll.Derived:
			return Fail(BadParameter, "materialized: %s is a materialized query itself: use the collections that it reads", quote(collection))
		}
		return c.requireFullRead(collection)
	}
	if _, err := s.queries.Explain(ctx, s.asked(c, &QueryRequest{Text: text}, authorize), false); err != nil {
		return AsError(err)
	}
	plan, err := matview.Analyse(c.Fabric, text)
	if err != nil {
		return Fail(BadParameter, "materialized: %v", err)
	}
	return checkDynamicReads(c, plan)
}

// checkDynamicReads requires the right to read the whole fabric for a query whose collections are known only at run time.
func checkDynamicReads(c *Call, plan *materialized.Plan) error {
	if plan.ReadsUnnamed() {
		return requireFullFabricRead(c)
	}
	return nil
}

// canReadViewSources reports whether the caller may read all that a materialized query reads. Only then may it see the text and
// the errors of the query, which show names, constants and keys of the sources.
func canReadViewSources(c *Call, text string) bool {
	if c.Rights == nil { // unrestricted
		return true
	}
	plan, err := matview.Analyse(c.Fabric, text)
	if err != nil || checkDynamicReads(c, plan) != nil {
		return false
	}
	return !slices.ContainsFunc(plan.Reads, func(name string) bool { return c.requireFullRead(name) != nil })
}

const redactedViewText = "(shown to those who may read all that the query reads)"

// viewsNaming lists the materialized queries that name a collection or a search view, or read the collection through one.
func viewsNaming(f *fabric.Fabric, collection string) (names []string) {
	for name, d := range matview.Definitions(f) {
		if plan, err := materialized.Analyse(d.Query); err == nil && slices.Contains(plan.Reads, collection) {
			names = append(names, name)
		} else if err == nil && plan.Searches {
			if plan, err = matview.Analyse(f, d.Query); err == nil && slices.Contains(plan.Reads, collection) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// viewsReading lists the materialized queries that name one of the collections, or whose collections are known only at run time.
func viewsReading(f *fabric.Fabric, collections ...string) (names []string) {
	listed := func(name string) bool { return slices.Contains(collections, name) }
	for name, d := range matview.Definitions(f) {
		if plan, err := matview.Analyse(f, d.Query); err != nil || plan.ReadsUnnamed() || slices.ContainsFunc(plan.Reads, listed) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// checkNoViewReads refuses to drop a collection that a materialized query reads.
func checkNoViewReads(f *fabric.Fabric, collection string) error {
	if names := viewsNaming(f, collection); len(names) > 0 {
		return Fail(StillReferenced, "the materialized query %s reads %s: drop it first", strings.Join(names, ", "), quote(collection)).
			WithHelp("Drop the materialized queries that the message names first.")
	}
	return nil
}

// dropView drops a materialized query at all locations, and waits up to viewBuildTimeout until its local rows are deleted.
func dropView(ctx context.Context, s *Service, c *Call, name string) error {
	if err := matview.Drop(ctx, c.Fabric, name); err != nil {
		return AsError(err)
	}
	views := viewsOf(s, c)
	if views == nil {
		return nil
	}
	views.Notify()
	return waitBriefly(ctx, c, func(ctx context.Context) error { return views.AwaitDropped(ctx, name) })
}

// redefineView changes the query and acrossRegions, which are the only properties that can change.
func redefineView(ctx context.Context, s *Service, c *Call, coll *fabric.Collection, p *PropertiesChange) (CollectionInfo, error) {
	if !coll.Derived {
		return CollectionInfo{}, Fail(BadParameter, "materialized: %s holds documents of its own; create a collection with a different name", quote(coll.Name))
	}
	if p.Materialized == nil && p.AcrossRegions == nil {
		return CollectionInfo{}, Fail(BadParameter, "%s is a materialized query, of which only the query can change: send materialized", quote(coll.Name))
	}
	if p.Files != nil && !p.Files.IsNull() {
		return CollectionInfo{}, Fail(BadParameter, "files: the rows of a materialized query have no files")
	}
	stored := matview.Definitions(c.Fabric)[coll.Name]
	d := matview.Definition{Query: matview.QueryOf(coll), AcrossRegions: stored.AcrossRegions, Placement: stored.Placement}
	if p.Materialized != nil {
		d.Query = *p.Materialized
	} else if !canReadViewSources(c, d.Query) { // an error would quote the query
		return CollectionInfo{}, Fail(BadParameter, "acrossRegions: send the query too, as materialized")
	}
	if p.AcrossRegions != nil {
		d.AcrossRegions = *p.AcrossRegions
	}
	return defineView(ctx, s, c, coll.Name, d, matview.Redefine)
}

// addViewState fills in info.Upkeep if info describes a view. If the query is redacted, it redacts the diagnostic messages too.
func addViewState(s *Service, c *Call, info *CollectionInfo) {
	if info.Upkeep == nil {
		return
	}
	if views := viewsOf(s, c); views != nil {
		if state, known := views.State(info.Name); known {
			info.Upkeep = &state
		}
	}
	d := matview.Definitions(parentOf(c.Fabric))[info.Name]
	if info.AcrossRegions = d.AcrossRegions; d.Placement != nil {
		layout, _ := matview.LayoutOf(parentOf(c.Fabric), &d) // Upkeep has the error
		info.PerRegion = layout.PerRegion
	}
	if info.Materialized != redactedViewText {
		return
	}
	for _, text := range []*string{&info.Upkeep.Because, &info.Upkeep.Fault, &info.Upkeep.LeftOut} {
		if *text != "" {
			*text = redactedViewText
		}
	}
}

// viewCatchUpTimeout is how long a read without a session token waits for a materialized query to catch up.
const viewCatchUpTimeout = time.Second

// awaitViews gives read-your-writes: it waits until the named views reflect every write applied here before the call. If the client's session token
// lists no writes (c.seen), it waits at most viewCatchUpTimeout, and the read then gets possibly stale rows, but not those of an unfinished first build.
func awaitViews(ctx context.Context, s *Service, c *Call, names []string) (err error) {
	views := viewsOf(s, c)
	if len(names) == 0 || views == nil {
		return nil
	}
	seenElsewhere, err := awaitViewSources(ctx, s, c, views, names)
	if err != nil {
		return err
	}
	waitCtx, cancel := ctx, func() {}
	if len(c.seen) == 0 && !seenElsewhere {
		waitCtx, cancel = context.WithTimeout(ctx, viewCatchUpTimeout)
	}
	defer cancel()
	c.work.Wait(ctx, func() { err = views.Await(waitCtx, names) })
	switch refusal := refuseUnbuiltViews(c.Fabric, names); {
	case refusal != nil || err == nil || ctx.Err() == nil:
		return refusal
	case errors.Is(err, context.DeadlineExceeded):
		return Fail(DeadlineExceeded, "the rows of %s have not caught up with the session yet; Selvedge-Consistency: eventual reads them without waiting", strings.Join(names, ", "))
	}
	return orNil(err)
}

// waitsForViews reports whether a read waits for lagging views: it does at session consistency or stronger, unless it has joined a transaction.
func waitsForViews(c *Call) bool { return c.level.session && c.joined == nil }

// staleView returns name in a list if it is a materialized query that the caller has to wait for.
func staleView(s *Service, c *Call, name string) []string {
	if !waitsForViews(c) {
		return nil
	}
	if coll, ok := c.Fabric.Collection(name); ok && coll.Derived || !ok { // this location may still lack it
		if views := viewsOf(s, c); views != nil && views.IsBehind(name) {
			return []string{name}
		}
	}
	return nil
}

// staleViews is staleView for all materialized queries of the fabric.
func staleViews(s *Service, c *Call) []string {
	if !waitsForViews(c) {
		return nil
	}
	if _, hasDefinitions := c.Fabric.Collection(matview.Catalogue); hasDefinitions || c.Fabric.Scope.Region != "" {
		if views := viewsOf(s, c); views != nil {
			return views.ListBehind()
		}
	}
	return nil
}
