package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/compute/maintaining"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// A materialized query is a query whose rows are kept up to date as the documents of a collection. Its definition replicates with the
// fabric, and each location makes the rows (package maintaining).

// Upkeep tells how far the rows of a materialized query are at a location.
type Upkeep = maintaining.State

// DerivedRows is the code of writes to the rows of a materialized query.
const DerivedRows Code = "derived-rows"

// MostMaterialized is how many materialized queries a fabric can have.
const MostMaterialized = 64

// buildPatience is how long the answer to a definition waits for its rows. The build goes on without it.
const buildPatience = 2 * time.Second

// UpkeepTurn waits for a turn of a tenant for the upkeep of its materialized queries. The tenant pays for it as for requests.
func UpkeepTurn(ctx context.Context, s *Service, tenant string) (rows.Turn, func(settled time.Duration)) {
	w := &metering.Work{}
	s.tenants.Aside(ctx, w, tenant)
	return w.Tenant, func(settled time.Duration) {
		w.Settled(settled)
		s.tenants.End(w)
	}
}

// viewsOf finds what keeps the materialized queries of the call's fabric, nil where nothing does.
func viewsOf(s *Service, c *Call) *maintaining.Views {
	if s.maintained == nil {
		return nil
	}
	of, err := s.maintained(c.Tenant, c.FabricName)
	if err != nil { // the fabric is about to go
		return nil
	}
	return of
}

// materialize makes a materialized query.
func materialize(ctx context.Context, s *Service, c *Call, r *CollectionRequest) (CollectionInfo, error) {
	if err := checkName("materialized query", r.Name, false); err != nil {
		return CollectionInfo{}, err
	}
	if err := r.onlyMaterialized(); err != nil {
		return CollectionInfo{}, err
	}
	if _, there := c.Fabric.Collection(r.Name); there {
		return CollectionInfo{}, Fail(CollectionExists, "%s", quote(r.Name))
	}
	defined := maintaining.Definitions(c.Fabric)
	if len(defined) >= MostMaterialized {
		return CollectionInfo{}, Fail(ResourceLimit, "a fabric has at most %d materialized queries: drop one first", MostMaterialized)
	}
	if err := oneMore(s, c, "collections", func() int64 { return collectionsOf(c.Fabric) }); err != nil {
		return CollectionInfo{}, err
	}
	return define(ctx, s, c, r.Name, r.Materialized)
}

// onlyMaterialized refuses options of collections that hold documents of users.
func (r *CollectionRequest) onlyMaterialized() error {
	for _, o := range []struct {
		name string
		said bool
	}{{"type", r.Type != 0 && r.Type != uint8(fabric.DocumentCollection)}, {"isLocal", r.Local}, {"isSystem", r.System}, {"crdt", r.CRDT.Len() > 0},
		{"timeseries", !r.TimeSeries.IsNull()}, {"schema", !r.Schema.IsNull()}, {"keyOptions", r.KeyOptions.Len() > 0}, {"consistency", r.Consistency != ""},
		{"events", r.Events}, {"strong", r.Promises.Strong != nil}, {"invariants", r.Promises.Invariants != nil}} {
		if o.said {
			return Fail(BadParameter, "%s does not go with materialized: the rows follow from the query alone", o.name)
		}
	}
	return nil
}

// define checks and stores the query, and waits a little for its rows.
func define(ctx context.Context, s *Service, c *Call, name, text string) (CollectionInfo, error) {
	views := viewsOf(s, c)
	if views == nil {
		return CollectionInfo{}, Fail(NotAvailable, "materialized queries at this location")
	}
	if err := materializable(ctx, s, c, name, text); err != nil {
		return CollectionInfo{}, err
	}
	if err := maintaining.Define(ctx, c.Fabric, name, maintaining.Definition{Query: text, User: c.Identity.User}); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	views.Look()
	if err := patiently(ctx, c, func(ctx context.Context) error { return views.AwaitBuilt(ctx, name) }); err != nil {
		return CollectionInfo{}, err
	}
	return s.Collection(ctx, c, name)
}

// patiently waits for something that goes on without the request.
func patiently(ctx context.Context, c *Call, wait func(context.Context) error) (err error) {
	within, cancel := context.WithTimeout(ctx, buildPatience)
	defer cancel()
	c.work.Rest(ctx, func() { err = wait(within) })
	if err != nil && ctx.Err() == nil { // it takes longer
		return nil
	}
	return orNil(err)
}

// materializable refuses queries that cannot be materialized, or read what the caller may not read as a whole: the rows show it to all who
// have the right to the materialized query.
func materializable(ctx context.Context, s *Service, c *Call, name, text string) error {
	request := QueryRequest{Text: text}
	_, err := s.queries.Explain(ctx, s.asked(c, &request, func(collection string, write bool) error {
		if write {
			return Fail(BadParameter, "materialized: the query writes to %s, and a materialized query only reads", quote(collection))
		}
		if err := c.open(collection); err != nil {
			return err
		}
		switch in, there := c.Fabric.Collection(collection); {
		case !there:
			return Fail(BadParameter, "materialized: %s is no collection whose changes could be followed", quote(collection))
		case in.Derived:
			return Fail(BadParameter, "materialized: %s is a materialized query itself: use the collections that it reads", quote(collection))
		}
		return c.whole(collection)
	}), false)
	if err != nil {
		return AsError(err)
	}
	plan, err := materialized.Analyse(text)
	if err != nil {
		return Fail(BadParameter, "materialized: %v", err)
	}
	return anywhere(c, plan)
}

// anywhere refuses callers who see a part of the fabric only when what a query reads is known only while it runs.
func anywhere(c *Call, plan *materialized.Plan) error {
	if plan.Everything || plan.Walks {
		return wholeFabric(c)
	}
	return nil
}

// readsAll says whether the caller may read all that a materialized query reads. Its text and its errors are for nobody else, as they show
// names, constants and keys from there.
func readsAll(c *Call, text string) bool {
	if c.Rights == nil {
		return true
	}
	plan, err := materialized.Analyse(text)
	if err != nil || anywhere(c, plan) != nil {
		return false
	}
	return !slices.ContainsFunc(plan.Reads, func(name string) bool { return c.whole(name) != nil })
}

// unseen stands for a text that the caller may not see.
const unseen = "(shown to those who may read all that the query reads)"

// readers lists the materialized queries that read any of the collections.
func readers(f *fabric.Fabric, collections ...string) (names []string) {
	listed := func(name string) bool { return slices.Contains(collections, name) }
	for name, d := range maintaining.Definitions(f) {
		if plan, err := materialized.Analyse(d.Query); err == nil && slices.ContainsFunc(plan.Reads, listed) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// unread refuses to drop a collection that materialized queries read.
func unread(f *fabric.Fabric, collection string) error {
	if names := readers(f, collection); len(names) > 0 {
		return Fail(StillReferenced, "the materialized query %s reads %s: drop it first", strings.Join(names, ", "), quote(collection))
	}
	return nil
}

// dematerialize drops a materialized query at all locations, and waits a little until its rows are gone here.
func dematerialize(ctx context.Context, s *Service, c *Call, name string) error {
	if err := maintaining.Forget(ctx, c.Fabric, name); err != nil {
		return AsError(err)
	}
	views := viewsOf(s, c)
	if views == nil {
		return nil
	}
	views.Look()
	return patiently(ctx, c, func(ctx context.Context) error { return views.AwaitDropped(ctx, name) })
}

// rematerialize changes the query; all else follows from it.
func rematerialize(ctx context.Context, s *Service, c *Call, in *fabric.Collection, p *PropertiesChange) (CollectionInfo, error) {
	if !in.Derived {
		return CollectionInfo{}, Fail(BadParameter, "materialized: %s holds documents of its own; make a collection of another name", quote(in.Name))
	}
	if p.Materialized == nil {
		return CollectionInfo{}, Fail(BadParameter, "%s is a materialized query, of which only the query can change: send materialized", quote(in.Name))
	}
	return define(ctx, s, c, in.Name, *p.Materialized)
}

// upkeep describes a materialized query, with nil for other collections.
func upkeep(s *Service, c *Call, info *CollectionInfo) {
	if info.Upkeep == nil {
		return
	}
	if views := viewsOf(s, c); views != nil {
		if state, known := views.State(info.Name); known {
			info.Upkeep = &state
		}
	}
	if info.Materialized != unseen {
		return
	}
	for _, text := range []*string{&info.Upkeep.Because, &info.Upkeep.Fault, &info.Upkeep.LeftOut} {
		if *text != "" {
			*text = unseen
		}
	}
}

// rowPatience is how long a read without a session waits until the rows of a materialized query have all that is here.
const rowPatience = time.Second

// caughtUp waits until the rows of materialized queries have all that this location had when it was called. A session insists on it; a read
// without one shows after a while what is there.
func caughtUp(ctx context.Context, s *Service, c *Call, names []string) error {
	views := viewsOf(s, c)
	if len(names) == 0 || views == nil {
		return nil
	}
	within, cancel := ctx, func() {}
	if len(c.seen) == 0 {
		within, cancel = context.WithTimeout(ctx, rowPatience)
	}
	defer cancel()
	var err error
	c.work.Rest(ctx, func() { err = views.Await(within, names) })
	switch {
	case err == nil || ctx.Err() == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return Fail(DeadlineExceeded, "the rows of %s do not have everything yet that the session has seen; Selvedge-Consistency: eventual shows what is there", strings.Join(names, ", "))
	}
	return orNil(err)
}

// awaitsRows tells whether the caller waits for the rows of materialized queries.
func awaitsRows(c *Call) bool { return c.level.session && c.joined == nil }

// behind lists a collection if it is a materialized query whose rows lack something that is here, unless the caller does not care.
func behind(s *Service, c *Call, name string) []string {
	if !awaitsRows(c) {
		return nil
	}
	if in, ok := c.Fabric.Collection(name); ok && in.Derived {
		if views := viewsOf(s, c); views != nil && views.Behind(name) {
			return []string{name}
		}
	}
	return nil
}

// allBehind is behind for all materialized queries of the fabric.
func allBehind(s *Service, c *Call) []string {
	if !awaitsRows(c) {
		return nil
	}
	if _, some := c.Fabric.Collection(maintaining.Catalogue); some {
		if views := viewsOf(s, c); views != nil {
			return views.AllBehind()
		}
	}
	return nil
}
