package functions

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// migrateCall runs a task of a migration in a region. Every policy allows that, because the reply has no rows.
var migrateCall = call.Call[migrateRequest, migrateReply]{Method: "migrate.1", From: call.AnyLocation, To: call.Region, Shows: region.NoData,
	As:    func(r *migrateRequest) (*call.Caller, error) { return call.DecodeCaller(r.Caller) },
	Valid: func(r *migrateRequest) bool { return r.Task != nil }}

type migrateRequest struct {
	Caller []byte          `json:"caller"`
	Task   *migration.Task `json:"task"`
}

// RegionsOf implements migration.Database.
func (m Migrations) RegionsOf(collection string) ([]string, error) {
	if rows := m.Service.Scopes.Placed(m.Call, collection); rows != nil {
		return rows.Regions()
	}
	return nil, nil
}

// MembersOf implements migration.Database.
func (m Migrations) MembersOf(name string) ([]string, error) {
	info, err := m.Service.Scopes.Find(m.Call, name)
	return info.Locations, err
}

// RunIn implements migration.Database.
func (d *migrationDatabase) RunIn(ctx context.Context, name string, t *migration.Task) (migration.Progress, error) {
	k := api.ContinuationsOf(d.Service)
	reply, err := migrateCall.Over(migrateRequest{d.Service.Scopes.EncodeCaller(d.Call), t}, k.Carrier(ctx, d.Call, name, locationroute.Destination{Location: t.At}))
	if err == nil {
		k.Merge(d.Call, reply.Receipt)
	}
	return reply.Progress, err
}

type migrateReply struct {
	Progress migration.Progress
	Receipt  api.ContinuationReceipt
}

func (f Verbs) serveMigration(ctx context.Context, c *api.Call, in call.Inbound, r migrateRequest) (reply migrateReply, err error) {
	if err := c.RequireAdmin(); err != nil {
		return reply, err
	}
	c.Idempotency = "" // the checkpoint recognises a repeat
	reply.Receipt, err = api.ContinuationsOf(f.service).Run(ctx, c, func() (_ bool, err error) {
		reply.Progress, err = Migrations{Service: f.service, Call: c}.runner(nil).Serve(ctx, r.Task)
		return false, err
	})
	if err != nil && !in.MayShow(region.RowData) {
		return reply, api.Fail(api.AsError(err).Code, "the details may show rows, which the region's policy forbids here: apply at %s to see them", f.service.Local().Name)
	}
	if !in.MayShow(region.AggregateData) {
		reply.Progress.Rows = 0
	}
	for i := range reply.Progress.Reports {
		report := &reply.Progress.Reports[i]
		if !in.MayShow(region.RowData) {
			report.Keys = nil
		}
		if !in.MayShow(region.AggregateData) {
			report.Rows = 0
		}
	}
	return reply, errcode.OrNil(err)
}

// SplitsOver returns a placed collection in each of whose regions a migration without RunIn would run, or "". For a script it is a guess.
func (m Migrations) SplitsOver(one *migration.Migration) string {
	var candidates []string
	if one.Language != migration.C8QL {
		for _, c := range m.Call.Fabric.Schema().All() {
			if c.Placement != nil && one.Names(c.Name) {
				candidates = append(candidates, c.Name)
			}
		}
	} else if f := migration.FootprintOf(m.Call.Fabric, one.Code, value.Null()); f.WritesPlaced {
		candidates = []string{f.SharedLoop(migration.FirstParameters(one.Code))}
	}
	for _, name := range candidates {
		if regions, _ := m.RegionsOf(name); len(regions) > 1 { // the run reports an error
			return name
		}
	}
	return ""
}

// CheckScopes refuses a query that no scope can run as a migration, or that the edition does not let run in each.
func (m Migrations) CheckScopes(ctx context.Context, one *migration.Migration) error {
	text := one.Code
	f := migration.FootprintOf(m.Call.Fabric, text, value.Null())
	if f.WritesGlobal == "" {
		return m.checkDeclared(one, &f)
	}
	if f.WritesPlaced {
		return api.Fail(api.BadParameter, "it writes placed rows and the global %q, and %s", f.WritesGlobal, migration.OneScopeHint)
	}
	plan, _, _ := m.Service.Explain(ctx, m.Call, &api.QueryRequest{Text: text, Bind: migration.FirstParameters(text)}, false)
	if plan == nil { // the run reports why
		return nil
	}
	for _, name := range plan.Regions {
		if info, err := m.Service.Scopes.Find(m.Call, name); err == nil && !info.Releases(region.RowData) {
			return api.Fail(api.BadParameter, "it reads region %s, whose policy forbids it to write the global %q", name, f.WritesGlobal)
		}
	}
	return nil
}

// checkDeclared refuses a query without RunIn that loops over several regions and writes placed rows, unless it is one transaction
// that no region could share. A paged one could otherwise commit the batches of one region, and fail at the next.
func (m Migrations) checkDeclared(one *migration.Migration, f *migration.Footprint) error {
	if one.RunIn != "" || one.MaySplit(m.Call.Fabric.Edition()) || !f.WritesPlaced {
		return nil
	}
	over := f.Over
	if bind := migration.FirstParameters(one.Code); bind.IsNull() {
		over = f.SharedLoop(bind)
	}
	if regions, _ := m.RegionsOf(over); len(regions) > 1 { // the run reports an error
		return migration.SplitError(over)
	}
	return nil
}

// batchScopes is what a batch has done with placed collections.
type batchScopes struct {
	over     string // see migration.Relocation
	once     bool   // it has no loop that regions could share
	maySplit bool   // see migration.Migration.MaySplit
	byRow    bool   // it is declared to treat each row by itself
	hasShare bool   // a query has returned the region's share of the rows, so later queries are lookups for them
	needs    string // the region of a row that the batch could not use from the fabric
	refusal  error  // fails the batch even if a script catches it, which would skip rows and count as done
}

func (t *migrationTx) placement(collection string) *region.Placement {
	return scope.Placement(t.service.Scopes.Parent(t.call).Fabric, collection)
}

// queryScopes runs a query. It sees other regions as an outsider would, because the batch may store what it reads.
func (t *migrationTx) queryScopes(q *api.QueryRequest) (b api.Batch, err error) {
	parent, scopes := t.service.Scopes.Parent(t.call), t.service.Scopes.OfTx(t.call)
	if !parent.Fabric.Schema().HasPlaced() {
		return t.atomicQuery(q)
	}
	f := migration.FootprintOf(parent.Fabric, q.Text, q.Bind)
	if f.Over = f.SharedLoop(q.Bind); t.batch.once {
		f.Over = ""
	}
	var own []string
	if parent != t.call {
		own = t.ownRows(&f)
	} else if t.batch.over = cmp.Or(t.batch.over, f.Over); f.WritesPlaced && t.batch.over != "" {
		t.batch.refusal = errRestart()
		return b, t.batch.refusal
	}
	defer scopes.Confine(own, !f.FollowsIDs)()
	err = scopes.Spanning(true, func() (err error) {
		b, err = t.atomicQuery(q)
		return err
	})
	if err != nil && isScopeRefusal(api.AsError(err).Code) {
		t.batch.refusal, t.batch.needs = err, cmp.Or(t.batch.needs, api.AsError(err).Region)
	}
	if err != nil && parent == t.call && t.batch.byRow && f.Over != "" && api.AsError(err).Code == api.RegionUnreachable { // the other shards need not wait
		t.batch.refusal = err
	}
	t.batch.hasShare = t.batch.hasShare || len(own) > 0 && len(b.Rows) > 0
	return b, err
}

// ownRows returns the collections of which a query in a region sees only that region's rows.
func (t *migrationTx) ownRows(f *migration.Footprint) []string {
	over := t.placement(t.batch.over)
	if p := t.placement(f.Over); over == nil || p == nil || t.batch.hasShare || !scope.Covers(over, p) {
		return nil
	}
	return append(f.Colocated, f.Over)
}

// relocation returns the regions in which a batch that has run in the fabric belongs, or nil.
func (t *migrationTx) relocation() (*migration.Relocation, error) {
	if t.call.Fabric.Scope.Region != "" {
		return nil, nil
	}
	needs := cmp.Or(t.batch.needs, t.call.RequiredRegion())
	if next := t.router.next(); next != nil {
		needs = next.Scope
	} else if t.router != nil {
		needs = cmp.Or(needs, t.router.restricted)
	}
	rows := t.service.Scopes.Placed(t.call, t.batch.over)
	switch {
	case rows == nil && needs != "":
		return &migration.Relocation{Regions: []string{needs}}, nil
	case rows == nil:
	case needs != "", t.batch.refusal != nil, t.batch.maySplit && rows.Placement.Shards == 0 && t.written == 0: // a regional key as the cursor stays in its region
		names, err := rows.Regions()
		return &migration.Relocation{Regions: names, Over: t.batch.over}, err
	}
	return nil, nil
}

func isScopeRefusal(code errcode.Code) bool {
	return code == api.WrongScope || code == api.OutsideRegion
}
