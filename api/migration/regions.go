package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// A migration begins in the fabric. When a batch needs to write placed rows, the migration continues in their regions, one after another.
// Each region commits its own checkpoint with its batches, so cursors stay there. That checkpoint is a strong document, which orders
// the batches of two applies without their lock. Its home may be away, so a migration that begins without some members is pinned to one member.

// Relocation is the error of a batch in the fabric that belongs in regions.
type Relocation struct {
	Regions []string
	// Over is the collection that the migration loops over, of which each region handles its own rows. Without one, there is one region.
	Over string
}

// Error implements error.
func (*Relocation) Error() string { return "the migration continues in regions" }

// Task is what an apply asks of a region: batches of a migration, its late rows, or one batch of seed data.
type Task struct {
	Migration *Migration                   `json:"migration,omitempty"`
	Over      string                       `json:"over,omitempty"`
	Cursor    string                       `json:"cursor,omitempty"` // for the region's first batch
	Budget    time.Duration                `json:"budget,omitempty"`
	Seed      map[string][]json.RawMessage `json:"seed,omitempty"`
	CatchUp   *chain                       `json:"catchUp,omitempty"`
	// At is the member that runs the task although others are away. Level is then that from which the latest migration leads up.
	At    string `json:"at,omitempty"`
	Level int    `json:"level,omitempty"`
	// Report asks only for Progress.Reports.
	Report bool `json:"report,omitempty"`
}

// MaySplit reports whether a migration may run in each region or shard.
func (m *Migration) MaySplit(e edition.Edition) bool {
	return m.RunIn == InRegions || m.RunIn == "" && !e.Has(edition.MigrationSplit)
}

// SplitError refuses a migration that does not say whether it runs in each region of a collection.
func SplitError(over string) error {
	return errcode.Fail(errcode.MigrationFailed, "it loops over %s, which is in several regions or shards: set runIn to regions if it treats each row by itself, or to once if it writes only one of them",
		errcode.Quote(over)).WithHelp("Set it under `migrations` in selvedge.yaml. In each region, the migration would total, rank and number only the rows there.")
}

// SplitWarning is for a migration that runs in each region without having asked for that.
const SplitWarning = "it runs in each region or shard if it loops over a placed collection, and its totals, ranks and numbers then cover one each: set runIn to regions or once"

// relocate records the regions of a migration. Once every location has that record, no data subject begins to move between them.
func (r *Runner) relocate(ctx context.Context, m *Migration, c *applylock.Checkpoint, to *Relocation) error {
	if c.Rows == 0 { // a cursor that counts rows would not fit a region
		c.Cursor, c.Earlier = "", ""
	}
	if len(to.Regions) > 1 && !m.MaySplit(r.Fabric.Edition()) {
		return prefixError("migration "+c.Name, SplitError(to.Over))
	}
	c.Over = to.Over
	deferred, err := r.pin(c, to)
	if err == nil {
		err = r.deferRegions(ctx, to.Over, deferred)
	}
	if err != nil {
		return err
	}
	for _, name := range to.Regions {
		c.Regions = append(c.Regions, applylock.RegionProgress{Name: name, Done: slices.Contains(deferred, name)})
	}
	c.Done = len(deferred) == len(to.Regions)
	if err := r.save(ctx, c); err != nil {
		return err
	}
	return r.synchronize(ctx)
}

// pin chooses members for the regions that lack one, unless batches may have run there. It returns the regions whose only member is away.
func (r *Runner) pin(c *applylock.Checkpoint, to *Relocation) (deferred []string, _ error) {
	for _, name := range to.Regions {
		if len(r.absent) > 0 && !c.Relocated {
			at, members, complete, err := r.reachableMember(name)
			if err != nil {
				return nil, err
			}
			if !complete && (at != "" || members == 1 && to.Over != "") {
				if c.Pins == nil {
					c.Pins = map[string]string{}
				}
				c.Pins[name] = at
			}
		}
		if at, isPinned := c.Pins[name]; isPinned && at == "" {
			deferred = append(deferred, name)
		}
	}
	return deferred, nil
}

// pinnedMember returns the member that runs the batches in a region, or "" for any. Another one takes over after it has left.
func (r *Runner) pinnedMember(c *applylock.Checkpoint, regionName string) (string, error) {
	at := c.Pins[regionName]
	if at == "" {
		return "", nil
	}
	members, err := r.DB.MembersOf(regionName)
	if err != nil || len(members) == 0 || slices.Contains(members, at) {
		return at, err
	}
	return slices.Min(members), nil
}

func (r *Runner) save(ctx context.Context, c *applylock.Checkpoint) error {
	return r.transact(ctx, func(tx Tx) error { return r.Lock.SaveCheckpoint(tx.Storage(), c) })
}

// forgetRegions lets an edited migration find its regions anew. They keep their own checkpoints.
func forgetRegions(c *applylock.Checkpoint) {
	for _, p := range c.Regions {
		c.Batches, c.Rows = c.Batches-p.Batches, c.Rows-p.Rows
	}
	c.Over, c.Regions, c.Relocated = "", nil, c.Relocated || len(c.Regions) > 0
}

func (r *Runner) runInRegions(ctx context.Context, m *Migration, c *applylock.Checkpoint, deadline time.Duration) error {
	for i, before := range c.Regions {
		if before.Done {
			continue
		}
		var now Progress
		at, err := r.pinnedMember(c, before.Name)
		if err == nil {
			now, err = r.DB.RunIn(ctx, before.Name, &Task{Migration: m, Over: c.Over, Cursor: c.Cursor, Budget: deadline - r.Clock.Monotonic(), At: at, Level: r.level})
		}
		if err != nil && c.Over != "" && errcode.From(err).Code == errcode.RegionNotFound { // it was dropped with its rows
			now, err = Progress{Batches: before.Batches, Done: true}, nil
		}
		if err == nil && !now.Done && now.Batches == 0 { // the apply would ask forever
			err = errcode.Fail(errcode.MigrationFailed, "its member has run no batch")
		}
		if err != nil {
			return prefixError("region "+before.Name, err)
		}
		now.Rows = max(now.Rows, before.Rows) // a region may withhold its count
		c.Regions[i] = applylock.RegionProgress{Name: before.Name, Batches: now.Batches, Rows: now.Rows, Done: now.Done}
		c.Batches, c.Rows = c.Batches+now.Batches-before.Batches, c.Rows+now.Rows-before.Rows
		c.InPlace, r.warnings = c.InPlace || now.InPlace, append(r.warnings, now.Skipped...)
		c.Done = !slices.ContainsFunc(c.Regions, func(p applylock.RegionProgress) bool { return !p.Done })
		if err := r.save(ctx, c); err != nil || !now.Done || r.Clock.Monotonic() >= deadline {
			return err
		}
	}
	return nil
}

// Serve runs a task in the region r.Fabric, where r has no Lock. It reports the end only when all members have the writes,
// because the fabric does not ask again, even after an eviction.
func (r *Runner) Serve(ctx context.Context, t *Task) (p Progress, err error) {
	if t.Report {
		p.Reports, err = Reports(r.Fabric)
		return p, err
	}
	r.Partial, r.level = t.At != "", t.Level
	err = cmp.Or(reserved.Ensure(ctx, r.Fabric, reserved.Application), reserved.Ensure(ctx, r.Fabric, reserved.AppliedData), EnsureMarkers(ctx, r.Fabric))
	if err = cmp.Or(err, r.synchronize(ctx)); err != nil {
		return p, err
	}
	if m := t.Migration; m != nil {
		c := applylock.Checkpoint{Name: m.Name, Digest: m.digest(), Cursor: t.Cursor}
		r.over = t.Over
		err = r.runBatches(ctx, m, &c, r.Clock.Monotonic()+t.Budget)
		if p = r.progressOf(&c); err == nil && p.Done && !r.Partial {
			err = r.closeLostMigrations(ctx, t.Over)
		}
	} else if t.CatchUp != nil {
		p, err = r.catchUpHere(ctx, *t.CatchUp, t.Budget)
	} else {
		p.Done, err = true, r.seedRegion(ctx, t.Seed)
	}
	if err == nil && p.Done {
		err = r.synchronize(ctx)
	}
	return p, err
}

// runRegionalBatch runs the batch after the region's stored checkpoint. An edited migration that has written nothing begins again.
func (r *Runner) runRegionalBatch(tx Tx, m *Migration, c *applylock.Checkpoint, limit int) error {
	load, save := applylock.RegionCheckpoint, applylock.SaveRegionCheckpoint
	if r.Partial {
		load, save = applylock.PinnedCheckpoint, applylock.SavePinnedCheckpoint
	}
	stored, err := load(tx.Storage(), m.Name)
	if err != nil {
		return err
	}
	if stored.Rows > 0 || stored.Digest == c.Digest {
		stored.Digest = c.Digest
		*c = stored
	}
	if c.Done {
		return nil
	}
	if err := r.runCheckedBatch(tx, m, c, limit); err != nil {
		return err
	}
	return save(tx.Storage(), c)
}

// FirstParameters returns the parameters of a query's first batch, which are null unless it is paged.
func FirstParameters(text string) value.Value {
	if paged, _ := isPaged(text); paged {
		return value.Object(value.Member{Name: "after", Value: value.String("")}, value.Member{Name: "limit", Value: value.Int(batchRows)})
	}
	return value.Null()
}

// Footprint is how a query uses collections.
type Footprint struct {
	Over           string   // the first placed collection that it loops over, preferably outside subqueries
	Placed         []string // all placed collections that it names
	WritesPlaced   bool
	WritesGlobal   string   // a global collection that it writes
	HasLimit       bool     // it limits the rows of Over
	Colocated      []string // the collections in regions of which it uses only rows in the region of a row of Over
	ReadsViews     bool     // it searches a view, so the other fields may miss collections
	FollowsIDs     bool     // it calls DOCUMENT or walks a graph
	NeedsAllOfOver bool     // it names Over again, groups its rows or computes a value of them, so that the result of a part differs from its share of the whole
}

// SharedLoop returns the collection of which each region can handle its own rows, or "". bind has the parameters of the query.
func (f *Footprint) SharedLoop(bind value.Value) string {
	if f.NeedsAllOfOver || f.HasLimit && bind.IsNull() { // only a migration that is one unpaged query has no parameters
		return ""
	}
	return f.Over
}

func checkQuery(text string, bind value.Value) (*check.Checked, error) {
	env := check.Env{Bind: map[string]value.Value{}}
	for _, m := range bind.Members() {
		env.Bind[m.Name] = m.Value
	}
	q, err := parse.Query(text, parse.Limits{})
	if err != nil {
		return nil, err
	}
	return check.Query(q, env)
}

// FootprintOf analyses a query. It leaves the errors of the text to its execution.
func FootprintOf(fab *fabric.Fabric, text string, bind value.Value) (f Footprint) {
	checked, err := checkQuery(text, bind)
	if err != nil {
		return f
	}
	_, f.ReadsViews = scope.ResolveViews(fab, checked.Collections)
	f.Placed = slices.DeleteFunc(checked.Collections, func(name string) bool {
		coll, ok := fab.Collection(name)
		return !ok || coll.Placement == nil
	})
	body, uses := checked.Query.Body, map[string]int{}
	var groupings []*ast.Collect
	for _, o := range mainLoop(body, map[*ast.Variable]ast.Expr{}) {
		if f.Over == "" {
			f.add(o)
			continue
		}
		switch o := o.(type) {
		case *ast.Collect:
			groupings = append(groupings, o)
		case *ast.Window:
			f.NeedsAllOfOver = true
		case *ast.Limit:
			f.HasLimit = true
		}
	}
	isLoop := f.Over != ""
	ast.WalkBlock(body, f.add, func(e ast.Expr) bool {
		if c, ok := e.(*ast.CollectionRef); ok {
			uses[c.Collection.Name]++
		} else if call, ok := e.(*ast.Call); ok && call.Name == "DOCUMENT" {
			f.FollowsIDs = true
		} else if ok && (call.Name == "BM25" || call.Name == "TFIDF") {
			f.NeedsAllOfOver = true
		}
		return true
	})
	near := colocation{fabric: fab, over: f.Over, loops: map[string]int{}}
	near.visit(body)
	f.Colocated = slices.DeleteFunc(slices.Clone(f.Placed), func(name string) bool { return f.ReadsViews || uses[name] == 0 || near.loops[name] < uses[name] })
	spansRegions := func(o *ast.Collect) bool {
		return !slices.ContainsFunc(o.Groups, func(g ast.Group) bool { return near.isLocal(g.Expr) })
	}
	f.NeedsAllOfOver = f.NeedsAllOfOver || slices.ContainsFunc(groupings, spansRegions) || uses[f.Over] > max(1, near.loops[f.Over]) || f.Over != "" && !isLoop
	return f
}

// mainLoop returns the operations of a block, with those of the subqueries that it loops over or that write. Other subqueries
// compute values, such as sums, which need all rows.
func mainLoop(b *ast.Block, lets map[*ast.Variable]ast.Expr) (ops []ast.Operation) {
	for _, o := range b.Ops {
		var inlined ast.Expr
		switch o := o.(type) {
		case *ast.Let:
			if sub, ok := o.Expr.(*ast.Subquery); ok && slices.ContainsFunc(sub.Body.Ops, isWrite) {
				inlined = sub
			} else {
				lets[o.Var] = o.Expr
			}
		case *ast.For:
			inlined = o.In
			if ref, ok := o.In.(*ast.Ref); ok {
				inlined = lets[ref.Var]
				delete(lets, ref.Var)
			}
		}
		if sub, ok := inlined.(*ast.Subquery); ok {
			ops = append(ops, mainLoop(sub.Body, lets)...)
		}
		ops = append(ops, o)
	}
	return ops
}

// sourceOf returns the collection that a loop scans or searches, or "".
func sourceOf(loop *ast.For) string {
	switch in := loop.In.(type) {
	case *ast.CollectionRef:
		return in.Collection.Name
	case *ast.Search:
		return in.Source.Name
	}
	return ""
}

func isWrite(o ast.Operation) bool {
	switch o.(type) {
	case *ast.Modify, *ast.Upsert:
		return true
	}
	return false
}

func (f *Footprint) add(o ast.Operation) bool {
	written := ""
	switch o := o.(type) {
	case *ast.For:
		if name := sourceOf(o); slices.Contains(f.Placed, name) {
			f.Over = cmp.Or(f.Over, name)
		}
	case *ast.Traversal, *ast.PathSearch:
		f.FollowsIDs = true
	case *ast.Modify:
		written = o.Into.Name
	case *ast.Upsert:
		written = o.Into.Name
	}
	if slices.Contains(f.Placed, written) {
		f.WritesPlaced = true
	} else {
		f.WritesGlobal = cmp.Or(f.WritesGlobal, written)
	}
	return true
}
