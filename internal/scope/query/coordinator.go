// Package query runs scatter-gather queries over geo-partitioned ("placed") collections.
//
// Suppose that orders are divided between the regions eu and us. Only some locations, a region's members, store its rows. To sum
// all orders, the location that received the query (the coordinator) sends a subquery to a member of each region, and adds up the
// replies. Package distribute splits the query: the subqueries are its regional parts, and the merge is its final part. This
// package has both sides of the exchange.
//
// A query that cannot be split, and one in a transaction, runs whole at the coordinator over a Union, which fetches the rows.
//
// Guarantees: all first pages are requested at once. The coordinator holds one page for each region and part. A region is in the
// result as a whole or, with Options.Partial, not at all. The member decides what may leave its region.
//
// A data subject that moves is in the result once; see Mark.
//
// Not guaranteed: one snapshot across regions or parts.
//
// Errors: *errcode.Error and *query.Error. Those of a member name its region.
package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/distribute"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Directory reaches the members of regions.
type Directory interface {
	call.Transport
	// URLs returns the addresses of a region's members, the nearest first.
	URLs(call.Ref) []string
}

// Coordinator runs one query at the location that received it.
type Coordinator struct {
	Directory      Directory
	Tenant, Fabric string
	// Regions lists the fabric's regions. Member is true if this location stores the region and the reply will not pass through a
	// location outside it.
	Regions            []call.Info
	ListErr            error // Regions may be incomplete
	Moves              *Moves
	IsLocal            func(region string) bool            // reports whether this machine runs a region; may be nil
	SelectedRegion     string                              // the region that the caller has selected, if any
	Caller             func() []byte                       // encodes the caller's identity for the members
	OutsideRegionError func(call.Info) error               // builds the error that redirects the client to the region's members
	IsFieldHidden      func(collection, field string) bool // reports whether the caller reads the field as null; may be nil
	OnRead             func(region string)                 // runs on any goroutine before rows of a region are used; may be nil
	Clock              env.Clock
	TTL                time.Duration // of the client's cursor
}

// Route says how a query over placed collections runs: unchanged in the single region Home, or split into parts according to Plan.
type Route struct {
	Home string
	Plan *distribute.Plan
	// Scanned is not nil if the query can run over a Union, which it does without a Home and a Plan, or when a part follows a reference
	// into another region. It has the regions to scan, for the collections whose filters rule out others.
	Scanned map[string][]string
	Written []*rows.Collection // set without a Home and a Plan
	// OtherTargets is set with Written. It has the regions that another run of the query may have written instead.
	OtherTargets []string
}

// Route decides how a query runs. It returns nil for a query that names no placed collection. With preferSplit, it chooses a
// Home only for a query that cannot be split into parts.
func (c *Coordinator) Route(ctx context.Context, r *query.Request, preferSplit bool) (*Route, error) {
	definitions, err := r.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = definitions.Close() }() // it was only read
	checked, err := r.Check(ctx, definitions)
	if err != nil {
		return nil, err
	}
	if err := checkRights(r, checked); err != nil {
		return nil, err
	}
	q, err := distribute.Analyze(checked, c.config(r, definitions))
	if q == nil { // the query is refused or, if err is nil, names no placed collection
		return nil, queryError(err)
	}
	home := c.region(q.SingleRegion)
	// A region's data residency policy may allow only aggregates to reach locations outside it.
	onlyAggregates := !home.Member && home.Releases(region.AggregateData) && !home.Releases(region.RowData)
	if !q.Writes {
		// Even a read of one region is split, if possible, when it also reads data that each location keeps for itself, when it accepts a
		// partial result, or when only aggregates may leave the region.
		if route, err := c.routeRead(q, r, preferSplit || q.ReadsLocal || r.Options.Partial || onlyAggregates); route != nil || err != nil {
			return route, err
		}
	}
	if q.SingleRegion == "" {
		return &Route{Scanned: q.Scanned(), Written: checked.Writes, OtherTargets: q.OtherTargets()}, nil
	}
	if onlyAggregates {
		return nil, c.OutsideRegionError(home)
	}
	return &Route{Home: q.SingleRegion}, nil
}

// Prune returns only Route.Scanned. That is nil for a faulty query, which reports its error when it runs.
func (c *Coordinator) Prune(ctx context.Context, r *query.Request) map[string][]string {
	definitions, err := r.Store.Snapshot(ctx)
	if err != nil {
		return nil
	}
	defer func() { _ = definitions.Close() }() // it was only read
	checked, err := r.Check(ctx, definitions)
	if err != nil {
		return nil
	}
	if q, _ := distribute.Analyze(checked, c.config(r, definitions)); q != nil {
		return q.Scanned()
	}
	return nil
}

// routeRead returns nil for a query that is to run unchanged in its single region.
func (c *Coordinator) routeRead(q *distribute.Query, r *query.Request, trySplit bool) (*Route, error) {
	route, mayLeave := &Route{}, c.SelectedRegion == "" && q.MayLeaveRegion()
	staysHome := q.SingleRegion != "" && (!mayLeave || c.refusesRows(q.SingleRegion))
	if staysHome && !trySplit {
		return nil, nil
	}
	if c.SelectedRegion == "" {
		route.Scanned = q.Scanned()
	}
	plan, err := q.Cut() // splits the query into regional parts and a final part
	switch {
	case err != nil && staysHome:
		return nil, nil
	case err != nil && route.Scanned == nil:
		return nil, queryError(err)
	case err != nil:
	case route.Scanned == nil || !c.prefersUnion(plan, mayLeave, r.Options.Stream):
		route.Plan = plan
	}
	return route, nil
}

// prefersUnion reports whether a query that can be split should run whole nevertheless.
func (c *Coordinator) prefersUnion(plan *distribute.Plan, mayLeave, streamed bool) bool {
	regions := plan.Regions()
	if c.IsLocal == nil || slices.ContainsFunc(regions, c.refusesRows) {
		return false
	}
	local := !slices.ContainsFunc(regions, func(name string) bool { return !c.region(name).Member || !c.IsLocal(name) })
	if mayLeave { // a stream cannot begin again when a reference leaves its region
		return local || streamed
	}
	// Shards on one machine gain nothing from encoding and merging their groups.
	reads := plan.Final.Reads
	return local && len(plan.Parts) == 1 && plan.Parts[0].Aggregates && len(reads) == 1 &&
		reads[0].Placement != nil && reads[0].Placement.ShardBy != "" && reads[0].Series == nil && !reads[0].Local
}

func (c *Coordinator) refusesRows(name string) bool {
	info := c.region(name)
	return !info.Member && !info.Releases(region.RowData)
}

// StoresAll reports whether this location is a member of all regions, and none restricts its rows.
func (c *Coordinator) StoresAll() bool {
	for i := range c.Regions {
		if info := &c.Regions[i]; !info.Member || !info.Releases(region.RowData) {
			return false
		}
	}
	return c.ListErr == nil
}

// rulesExclude reports whether the row rules of a guarded snapshot allow no row of a collection in a region.
func rulesExclude(guarded rows.Reader, c *rows.Collection, name string) bool {
	rules, ok := guarded.(query.Limited)
	// A rule may name a sharded row without its shard, and no policy keeps a reader from asking all shards.
	if _, isShard := region.CutShard(name); !ok || isShard {
		return false
	}
	return distribute.RulesExclude(guarded, c, name, rules.Conditions(c), rules.Parameters())
}

func (c *Coordinator) ref(name string) call.Ref {
	return call.Ref{Tenant: c.Tenant, Fabric: c.Fabric, Region: name}
}

// checkRights refuses a forbidden query before its text is sent to other locations. Members check again.
func checkRights(r *query.Request, checked *check.Checked) error {
	if r.Access == nil || r.Options.SkipInaccessible {
		return nil
	}
	for _, c := range checked.Reads {
		if err := r.Access(c.Name, false); err != nil {
			return err
		}
	}
	return nil
}

func (c *Coordinator) config(r *query.Request, definitions rows.Reader) distribute.Config {
	cfg := distribute.Config{Reader: definitions, Bind: r.Bind, FullCount: r.Options.FullCount, Hides: c.IsFieldHidden}
	cfg.Excludes = func(c *rows.Collection, name string) bool { return rulesExclude(definitions, c, name) }
	for _, info := range c.Regions {
		if c.SelectedRegion != "" && c.SelectedRegion != info.Name {
			continue
		}
		cfg.Regions = append(cfg.Regions, info.Region)
		cfg.Confined = c.SelectedRegion != "" // the query ignores the rows of other regions
		if info.Member {
			cfg.MemberRegions = append(cfg.MemberRegions, info.Name)
		}
	}
	return cfg
}

// region returns the zero Info for an unknown name.
func (c *Coordinator) region(name string) call.Info {
	if i := slices.IndexFunc(c.Regions, func(info call.Info) bool { return info.Name == name }); i >= 0 {
		return c.Regions[i]
	}
	return call.Info{}
}

// queryError wraps an error of package distribute in a *query.Error. That type marks errors about a query's text, which a client
// that only runs a saved query must not see.
func queryError(refusal error) error {
	if refusal == nil {
		return nil
	}
	return &query.Error{Number: errcode.Lookup(errcode.WrongScope).Num, Code: string(errcode.WrongScope), Message: refusal.Error()}
}

// Explain describes a route, and lists the regions that it would query. It does not contact them, so its plans lack their statistics.
func (route *Route) Explain(ctx context.Context, engine *query.Engine, r query.Request, all bool) (*query.Explanation, []string, error) {
	if route.Plan == nil && route.Home == "" {
		regions := append([]string{}, slices.Concat(slices.Collect(maps.Values(route.Scanned))...)...)
		slices.Sort(regions)
		regions = slices.Compact(regions)
		e, err := engine.Explain(ctx, r, all)
		if err == nil {
			addRegions(e, "regions: "+strings.Join(append(slices.Clip(regions), "any that references lead to"), ", ")+" (the query reads their rows here)\n", regions...)
		}
		return e, regions, err
	}
	if route.Plan == nil {
		e, err := engine.Explain(ctx, r, all)
		if err == nil {
			addRegions(e, "regions: "+route.Home+" (the whole query runs there)\n", route.Home)
		}
		return e, []string{route.Home}, err
	}
	regions := route.Plan.Regions()
	var text strings.Builder
	fmt.Fprintf(&text, "regions: %s\n", cmp.Or(strings.Join(regions, ", "), "none"))
	var ofParts []query.Warning
	for i, part := range route.Plan.Parts {
		warnings, err := explainPart(ctx, &text, engine, r, i, part)
		if err != nil {
			return nil, nil, err
		}
		ofParts = append(ofParts, warnings...)
	}
	r.Part = &query.Part{Checked: route.Plan.Final}
	e, err := engine.Explain(ctx, r, all)
	if err != nil {
		return nil, regions, err
	}
	addRegions(e, text.String()+"\nfinal part:\n", regions...)
	for _, w := range ofParts {
		if w.Number == plan.InvalidOption && !slices.Contains(e.Warnings, w) { // the final part lacks the loops that have the OPTIONS
			e.Warnings = append(e.Warnings, w)
		}
	}
	return e, regions, nil
}

func addRegions(e *query.Explanation, heading string, names ...string) {
	list := make([]value.Value, len(names))
	for i, name := range names {
		list[i] = value.String(name)
	}
	e.Text, e.Plans[0] = heading+e.Text, e.Plans[0].With("regions", value.OwnItems(list))
}

// explainPart writes one plan for all regions that get the same text, and returns the warnings of the plans.
func explainPart(ctx context.Context, text *strings.Builder, engine *query.Engine, r query.Request, number int, part *distribute.Part) (warnings []query.Warning, _ error) {
	receivers := map[string][]string{}
	for _, request := range part.Requests {
		receivers[request.Text] = append(receivers[request.Text], request.Region)
	}
	sends := "rows"
	if part.Aggregates {
		sends = "partial aggregates"
	}
	for _, request := range part.Requests {
		names := receivers[request.Text]
		if names[0] != request.Region {
			continue
		}
		r.Text, r.Bind, r.Options.NoCache, r.Options.FullCount = request.Text, request.Bind, true, part.FullCount
		e, err := engine.Explain(ctx, r, false)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(text, "\npart %d, which sends %s from %s:\n%s", number, sends, strings.Join(names, ", "), e.Text)
		warnings = append(warnings, e.Warnings...)
	}
	return warnings, nil
}
