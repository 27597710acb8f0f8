package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// The old version of an application writes until the switch, and the fabric records those late rows (fabric.LateWrites). A catch-up runs
// the finished migrations of the deploy on them, in a transaction that also removes their markers.
//
//   - Loops skip inserted rows, so the catch-up is their only visit.
//   - A changed row may have been migrated already, so it is visited whole only if the migrations are idempotent; see changed.go.
//   - A removed row cannot be visited, so its copies stay; see copies.go.
//
// An apply catches up before its switch. Rows that arrive later are left to the location that wrote them; see background.go.

// chain is the finished migrations of a deploy, in order.
type chain []link

type link struct {
	Migration Migration `json:"migration"`
	Over      string    `json:"over,omitempty"`  // see Relocation
	Below     int       `json:"below,omitempty"` // rows of lower levels need it; 0 if it is in no Ledger

	FinishedAt      clock.Time `json:"finishedAt,omitempty"`
	Withdrawn       bool       `json:"withdrawn,omitempty"`
	RefusesRemovals bool       `json:"refusesRemovals,omitempty"` // see Runner

	loops                 []string
	inPlace, removesInput bool // see applylock.Checkpoint
}

// from returns the migrations that a row of a level needs.
func (c chain) from(level int) chain {
	for len(c) > 0 && c[0].Below > 0 && c[0].Below <= level {
		c = c[1:]
	}
	return c
}

// Names reports whether the code of a migration has the name of a collection.
func (m *Migration) Names(collection string) bool {
	return regexp.MustCompile(`\b` + regexp.QuoteMeta(collection) + `\b`).MatchString(m.Code)
}

func isRecorded(c *fabric.Collection) bool {
	return c.Transition != nil && len(c.Transition.Migrations) > 0
}

func recorded(f *fabric.Fabric) []*fabric.Collection {
	return slices.DeleteFunc(slices.Clone(f.Schema().All()), func(c *fabric.Collection) bool { return !isRecorded(c) })
}

// EnsureMarkers creates the collections without which a scope records no late writes.
func EnsureMarkers(ctx context.Context, f *fabric.Fabric) (err error) {
	for _, c := range recorded(f) {
		err = cmp.Or(err, reserved.Ensure(ctx, f, fabric.LateWrites{Of: c}.Collection()))
	}
	return err
}

// setLoops returns this scope's checkpoint of a link. A region without one has not run the migration, which says itself if it loops.
func (r *Runner) setLoops(l *link) (applylock.Checkpoint, error) {
	c, err := checkpointOf(r.Fabric, l.Migration.Name)
	l.inPlace, l.removesInput = c.InPlace, c.RemovesInput
	if l.loops = c.Loops; c.Digest == "" && l.Over != "" && l.Migration.RunIn == InRegions {
		l.loops = []string{l.Over}
	}
	return c, err
}

// CatchUp runs finished migrations on the late rows of earlier rounds, in the fabric and its regions. Each scope has the whole budget.
// With a budget of 0 it migrates nothing, and fails if a migration that needs a pause has late rows.
func (r *Runner) CatchUp(ctx context.Context, finished []Migration, budget time.Duration) (total Progress, err error) {
	ledger, err := ReadLedger(r.Fabric)
	if r.level = len(ledger.Names) - 1; err != nil {
		return total, err
	}
	if err := r.synchronize(ctx); err != nil {
		return total, err
	}
	links, missed := chain{}, []Skip{}
	for _, m := range finished {
		l, c, err := ledger.linkOf(r.Fabric, m)
		if err != nil {
			return total, err
		}
		skips, err := r.missedRegions(&c)
		if err != nil {
			return total, err
		}
		l.RefusesRemovals = r.RefusesRemovals
		links, missed = append(links, l), append(missed, skips...)
	}
	if len(finished) > 0 {
		for _, away := range r.absent {
			missed = append(missed, Skip{Migration: finished[len(finished)-1].Name, Reason: fmt.Sprintf(wentOn, away.Name)})
		}
	}
	var regions []string
	for _, c := range recorded(r.Fabric) {
		names, err := r.DB.RegionsOf(c.Name)
		if err != nil {
			return total, err
		}
		regions = append(regions, names...)
	}
	if total, err = r.catchUpHere(ctx, slices.Clone(links), budget); err != nil {
		return total, err
	}
	total.Skipped = append(total.Skipped, missed...)
	slices.Sort(regions)
	for _, name := range slices.Compact(regions) {
		if !total.Done {
			break
		}
		p, err := r.catchUpIn(ctx, name, &Task{CatchUp: &links, Budget: budget, Level: r.level})
		if err != nil {
			return total, prefixError("region "+name, err)
		}
		total.Done, total.Batches, total.Rows, total.Skipped = p.Done, total.Batches+p.Batches, total.Rows+p.Rows, append(total.Skipped, p.Skipped...)
	}
	return total, nil
}

// catchUpIn leaves a region without a reachable member to that member.
func (r *Runner) catchUpIn(ctx context.Context, regionName string, t *Task) (Progress, error) {
	if len(r.absent) > 0 {
		at, _, complete, err := r.reachableMember(regionName)
		if err != nil || at == "" {
			return Progress{Done: true}, err
		}
		if !complete {
			t.At = at
		}
	}
	return r.DB.RunIn(ctx, regionName, t)
}

// missedRegions reports the regions in which a finished migration has not run. They have not recorded their first rows either.
func (r *Runner) missedRegions(c *applylock.Checkpoint) (skips []Skip, _ error) {
	if c.Over == "" {
		return nil, nil
	}
	names, err := r.DB.RegionsOf(c.Over)
	for _, name := range names {
		if !slices.ContainsFunc(c.Regions, func(p applylock.RegionProgress) bool { return p.Name == name }) {
			skips = append(skips, Skip{c.Name, c.Over, fmt.Sprintf(newRegion, name)})
		}
	}
	return skips, err
}

// catchUp is one pass over the late rows of a scope.
type catchUp struct {
	*Runner
	chain      chain
	background bool             // it follows the switch
	checked    bool             // checkChain has run
	overwrites bool             // checkNotOverwritten has stopped the last attempt
	idempotent map[string]proof // by collection
	considered map[Skip]bool    // whether each matters; saves searching the code of the migrations again
	lost       map[string]lostWrites
	progress   Progress
}

func (r *Runner) catchUpHere(ctx context.Context, links chain, budget time.Duration) (Progress, error) {
	for i := range links {
		if _, err := r.setLoops(&links[i]); err != nil {
			return Progress{}, err
		}
	}
	pass := &catchUp{Runner: r, chain: links, idempotent: map[string]proof{}, considered: map[Skip]bool{}}
	if budget == 0 {
		return Progress{Done: true}, pass.checkUnwritten()
	}
	err := pass.all(ctx, recorded(r.Fabric), r.Clock.Monotonic()+budget)
	pass.progress.Skipped = append(pass.progress.Skipped, r.warnings...)
	return pass.progress, err
}

func (c *catchUp) all(ctx context.Context, collections []*fabric.Collection, deadline time.Duration) (err error) {
	var order []string
	for _, l := range c.chain {
		order = append(order, l.loops...)
	}
	// A migration may look up what an earlier one has written.
	slices.SortStableFunc(collections, func(a, b *fabric.Collection) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) })
	c.progress.Done = true
	for _, coll := range collections {
		if c.progress.Done, err = c.collection(ctx, coll, deadline); !c.progress.Done || err != nil {
			break
		}
	}
	return err
}

// takes reports whether a marker is for this pass. Those of a location that is away, or of a version before the active one, wait for their owner.
func (c *catchUp) takes(coll *fabric.Collection, m *fabric.Marker) bool {
	if isOverdue := coll.Versions.Migrated && m.Level < coll.Versions.Level; c.background || isOverdue {
		return c.background && isOverdue && (coll.Local || c.owns(m.Stamp.Origin))
	}
	return !fabric.LateWrites{Of: coll}.IsOpen(m) && !slices.ContainsFunc(c.absent, func(away member.Member) bool { return away.Origin == m.Stamp.Origin })
}

// read returns a row with those of its markers for this pass that have the lowest level. It has none while its insert waits for another location.
func (c *catchUp) read(v *fabric.View, coll *fabric.Collection, key string) (row lateRow, _ error) {
	markers, err := fabric.LateWrites{Of: coll}.Markers(v, key)
	row = lateRow{key: key, level: math.MaxInt}
	for _, m := range markers {
		if c.takes(coll, &m) {
			row.markers, row.level = append(row.markers, m), min(row.level, m.Level)
		}
	}
	if slices.ContainsFunc(markers, func(m fabric.Marker) bool { return m.Inserted && m.Level <= row.level && !c.takes(coll, &m) }) {
		row.markers = nil
	}
	row.markers = slices.DeleteFunc(row.markers, func(m fabric.Marker) bool { return m.Level != row.level })
	if coll.Transition != nil && coll.Transition.State != "" { // it has outlasted a switch without levels
		row.level = 0
	}
	return row, err
}

func (c *catchUp) collection(ctx context.Context, coll *fabric.Collection, deadline time.Duration) (done bool, err error) {
	type group struct {
		level    int
		inserted bool
	}
	for after := ""; ; {
		v, groups := c.Fabric.View(), map[group][]lateRow{}
		keys, err := fabric.LateWrites{Of: coll}.Scan(v, after, selectionRows, func(m *fabric.Marker) bool { return c.takes(coll, m) })
		var order []group
		for _, key := range keys {
			row, readErr := c.read(v, coll, key)
			if g := (group{row.level, row.inserted()}); len(row.markers) > 0 {
				if groups[g] = append(groups[g], row); len(groups[g]) == 1 {
					order = append(order, g)
				}
			}
			err = cmp.Or(err, readErr)
		}
		if err = cmp.Or(err, v.Close()); err != nil || len(keys) == 0 {
			return true, err
		}
		if err := c.checkChain(ctx); err != nil {
			return false, err
		}
		for _, g := range order {
			if err := c.checkInputs(ctx, coll, groups[g]); err != nil {
				return false, err
			}
			if err := c.migrate(ctx, coll, groups[g]); err != nil {
				return false, err
			}
		}
		if after = keys[len(keys)-1]; len(keys) < selectionRows || c.Clock.Monotonic() >= deadline {
			return len(keys) < selectionRows, nil
		}
	}
}

// checkChain leaves out the migrations that would now write without rows, as after an edit between two batches.
func (c *catchUp) checkChain(ctx context.Context) error {
	for i := range c.chain {
		if l := &c.chain[i]; !c.checked && len(l.loops) > 0 && !l.Withdrawn {
			if ok, err := c.needsRows(ctx, &l.Migration, Selection{Over: l.Over, loops: l.loops}); err != nil {
				return err
			} else if !ok {
				l.loops = nil
			}
		}
	}
	c.checked = true
	return nil
}

// run runs the chain on some rows of a collection, and on those that it creates on the way.
func (c *catchUp) run(tx Tx, collection string, keys []string, level int) error {
	for _, l := range c.chain.from(level) {
		selected := map[string][]string{collection: slices.Clone(keys)}
		changes, _ := tx.Storage().Changes()
		for _, change := range changes {
			if change.Before.IsNull() && !reserved.Hidden(change.Collection) {
				selected[change.Collection] = append(selected[change.Collection], change.Key)
			}
		}
		if !l.Withdrawn && slices.ContainsFunc(l.loops, func(name string) bool { return len(selected[name]) > 0 }) {
			rows := Selection{Over: l.Over, loops: l.loops, keys: selected, used: map[string]bool{}}
			if err := c.runAndCheckNames(tx, &l.Migration, collection, rows); err != nil {
				c.progress.Migration = l.Migration.Name
				return err
			}
		}
	}
	return nil
}

// skip reports the migrations for which it matters that rows of a collection are skipped for a reason.
func (c *catchUp) skip(tx *fabric.Tx, coll *fabric.Collection, reason string, rows ...lateRow) (err error) {
	for _, l := range c.chain.from(rows[0].level) {
		s := Skip{l.Migration.Name, coll.Name, reason}
		matters, known := c.considered[s]
		if !known {
			if matters = c.matters(&l, s); matters {
				c.progress.Skipped = append(c.progress.Skipped, s)
			}
			c.considered[s] = matters
		}
		if matters && reason == removed && l.RefusesRemovals {
			return removedRowError(s, rows[0].key)
		}
		if matters && reason == notRowByRow && c.stopsFor(&l, coll) && l.Migration.reads(coll.Name) {
			return lateRowsError(s, keysOf(rows), "it cannot run on single rows")
		}
		for _, row := range rows {
			if matters && (c.background || reason == withdrawn) {
				err = cmp.Or(err, putReport(tx, coll, row.key, max(coll.Versions.Level, l.Below), s))
			}
		}
	}
	return err
}

func (c *catchUp) matters(l *link, s Skip) bool {
	loops := slices.Contains(l.loops, s.Collection)
	switch {
	case s.Reason == removed:
		return (loops || len(l.loops) == 0) && l.Migration.CopiesFrom(c.Fabric.Schema(), s.Collection)
	case l.Withdrawn || s.Reason == withdrawn:
		return l.Withdrawn && s.Reason == withdrawn && (loops || l.Migration.Names(s.Collection))
	case s.Reason == notRowByRow:
		return !loops && l.Migration.MayUse(s.Collection) || loops && l.Migration.readsOtherRows(s.Collection)
	case s.Reason == guessed:
		return loops && l.Migration.Language != C8QL && l.Migration.RunIn == ""
	case s.Reason == inPlace:
		return loops && (l.inPlace || l.Migration.Writes == Pause)
	}
	return loops
}

// migrate handles rows of one level that were all inserted, or all changed. After a failure it tries each half.
func (c *catchUp) migrate(ctx context.Context, coll *fabric.Collection, rows []lateRow) error {
	c.overwrites = false
	err := c.migrateAtOnce(ctx, coll, rows)
	switch {
	case err == nil:
		c.progress.Batches, c.progress.Rows = c.progress.Batches+1, c.progress.Rows+int64(len(rows))
		return nil
	case ctx.Err() != nil || isTransient(errcode.From(err)) || len(rows) == 1 && c.background && isRepeatable(err):
		return err
	case len(rows) > 1:
		if err := c.migrate(ctx, coll, rows[:len(rows)/2]); err != nil {
			return err
		}
		return c.migrate(ctx, coll, rows[len(rows)/2:])
	case c.overwrites:
		return c.giveUp(ctx, coll, rows, overwrites)
	case !rows[0].inserted():
		return c.giveUp(ctx, coll, rows, notIdempotent)
	case c.isSwitched(coll): // the new version already serves, so a failure would help nobody
		return c.giveUp(ctx, coll, rows, failed)
	}
	return errcode.Fail(errcode.MigrationFailed, "%s, on %s/%s, which was inserted during the deploy: %s",
		cmp.Or(c.progress.Migration, "a migration"), coll.Name, rows[0].key,
		withAdvice(errcode.From(err).Message, "; correct or remove that document, or withdraw the migration"))
}

func (c *catchUp) isSwitched(coll *fabric.Collection) bool {
	return c.background || coll.Transition.State != ""
}

func (c *catchUp) migrateAtOnce(ctx context.Context, coll *fabric.Collection, rows []lateRow) error {
	if rows[0].inserted() {
		return c.commit(ctx, coll, rows, func(tx Tx, rows []lateRow) error { return c.runInserted(tx, coll, rows) })
	}
	known, err := c.testIdempotence(ctx, coll)
	lost, lostErr := c.lostWritesOf(coll)
	if err = cmp.Or(err, lostErr); err != nil {
		return err
	}
	isDescribed := rows[0].described()
	if !lost.concern(rows) && (known == proved || known == unproved && !isDescribed) {
		err = c.commit(ctx, coll, rows, func(tx Tx, rows []lateRow) error { return c.repeat(tx, coll.Name, rows, known) })
		if err == nil || !isDescribed || isRepeatable(err) {
			return err
		}
	}
	switch {
	case len(rows) > 1:
		return errRollBack()
	case isDescribed:
		return c.migrateChanged(ctx, coll, rows[0], lost)
	case lost.concern(rows):
		return c.commit(ctx, coll, rows, func(tx Tx, rows []lateRow) error {
			if removes, err := lost.removeRevived(tx.Storage(), coll, &rows[0]); !removes || err != nil {
				return cmp.Or(err, errRollBack())
			}
			return c.skip(tx.Storage(), coll, removed, rows...)
		})
	}
	return errRollBack()
}

func (c *catchUp) giveUp(ctx context.Context, coll *fabric.Collection, rows []lateRow, reason string) error {
	err := c.commit(ctx, coll, rows, func(tx Tx, rows []lateRow) error { return c.skip(tx.Storage(), coll, reason, rows...) })
	if err == nil && c.background {
		c.progress.Rows += int64(len(rows))
	}
	return err
}

// commit runs a transaction that removes the markers of rows, and passes those that need migrating to run.
func (c *catchUp) commit(ctx context.Context, coll *fabric.Collection, rows []lateRow, run func(Tx, []lateRow) error) error {
	if c.background {
		return c.transact(ctx, func(tx Tx) error {
			tx.Storage().WriteAs(schema.LateMigration, schema.Author{Level: coll.Versions.Level})
			if err := c.checkOwnTurn(tx.Storage().View(), coll); err != nil {
				return err
			}
			return c.unmark(tx, coll, rows, run)
		})
	}
	return c.transactMarked(ctx, func(tx Tx) error {
		if err := c.unmark(tx, coll, rows, run); err != nil || c.Lock == nil && c.Partial {
			return err
		}
		// This checkpoint orders the catch-ups at the members of a region. It also keeps an evicted location from committing the
		// transaction again, which would migrate the rows and leave their markers.
		mark := applylock.Checkpoint{Name: "(catch-up)", Digest: fmt.Sprint(c.Rand.Uint64()), Done: true}
		if err := applylock.SaveRegionCheckpoint(tx.Storage(), &mark); err != nil || c.Lock == nil {
			return err
		}
		return c.Lock.Fence(tx.Storage())
	})
}

func (c *catchUp) unmark(tx Tx, coll *fabric.Collection, scanned []lateRow, run func(Tx, []lateRow) error) error {
	t, markers := tx.Storage(), fabric.LateWrites{Of: coll}
	var rows, all []lateRow
	for _, was := range scanned {
		row, err := c.read(t.View(), coll, was.key)
		if err != nil {
			return err
		}
		if len(row.markers) == 0 || row.level != was.level || row.inserted() != was.inserted() { // another request has handled it since the scan
			continue
		}
		if row.inserted() && slices.ContainsFunc(row.markers, func(m fabric.Marker) bool { return m.Removed }) {
			if err := c.skip(t, coll, removed, row); err != nil {
				return err
			}
		}
		if err := cmp.Or(c.skip(t, coll, notRowByRow, row), c.skip(t, coll, guessed, row)); err != nil { // a total misses a removal too
			return err
		}
		switch d, found, readErr := t.View().Get(coll.Name, row.key); {
		case readErr != nil, !found && row.inserted():
			err = readErr
		case !found:
			err = c.skip(t, coll, removed, row)
		case c.isSwitched(coll) && !row.described() && !slices.ContainsFunc(row.markers, func(m fabric.Marker) bool { return d.Stamp.Time <= m.Stamp.Time }):
			err = c.skip(t, coll, overwritten, row)
		default:
			rows, err = append(rows, row), c.skip(t, coll, withdrawn, row)
			if err == nil && (!c.background || row.mayBeMigrated()) {
				err = c.skip(t, coll, inPlace, row)
			}
		}
		if all = append(all, row); err != nil {
			return err
		}
	}
	if len(rows) > 0 {
		if err := run(tx, rows); err != nil {
			return err
		}
		if err := c.checkNotOverwritten(t, coll, rows); err != nil {
			return err
		}
	}
	for _, row := range all {
		for _, m := range row.markers {
			if _, err := t.Write(fabric.Write{Op: fabric.Remove, Collection: markers.Collection(), Key: m.ID}); err != nil {
				return err
			}
		}
		if err := c.carryOver(t, markers, row); err != nil {
			return err
		}
	}
	return nil
}

// carryOver marks an inserted row for the migrations of an open transition, whose loops have skipped it.
func (c *catchUp) carryOver(tx *fabric.Tx, markers fabric.LateWrites, row lateRow) error {
	if !c.background || !row.inserted() || !isRecorded(markers.Of) {
		return nil
	}
	doc, found, err := readRow(tx, markers.Of.Name, row.key)
	if !found || err != nil {
		return err
	}
	return c.writeMarker(tx, markers, fabric.Marker{Key: row.key, Inserted: true, Level: markers.Of.Versions.Level, Fields: &fabric.LateFields{Hashes: fabric.FieldHashes(doc)}})
}

// proof is what a trial has shown about the idempotence of the chain.
type proof int

const (
	unproved proof = iota + 1 // there was no migrated row to try
	proved
	disproved
)

// testIdempotence runs the chain on rows that it has written and no client has changed since.
func (c *catchUp) testIdempotence(ctx context.Context, coll *fabric.Collection) (proof, error) {
	const maxScanned = 100_000
	if c.background { // the new version has written since
		return disproved, nil
	}
	if known := c.idempotent[coll.Name]; known != 0 {
		return known, nil
	}
	known := unproved
	ok, err := c.trial(ctx, func(tx Tx) (err error) {
		var sample []string
		v, scanned := tx.Storage().View(), 0
		scanErr := v.Each(coll.Name, "", false, func(d fabric.Document) bool {
			if d.Stamp.Time.Millis() >= coll.Transition.Since {
				var late bool
				if late, err = (fabric.LateWrites{Of: coll}).Has(v, d.Key); !late {
					sample = append(sample, d.Key)
				}
			}
			scanned++
			return err == nil && len(sample) < selectionRows && scanned < maxScanned
		})
		if err = cmp.Or(scanErr, err); err != nil || len(sample) == 0 {
			return err
		}
		if known, err = proved, c.run(tx, coll.Name, sample, coll.Versions.Level); len(outcomesOf(tx)) > 0 {
			known = disproved
		}
		return err
	})
	if !ok {
		known = disproved
	}
	c.idempotent[coll.Name] = known
	return known, err
}

// repeat runs the chain on changed rows, and fails if another run would change more. Without proof it may only add fields to them.
func (c *catchUp) repeat(tx Tx, collection string, rows []lateRow, known proof) error {
	keys, level := keysOf(rows), rows[0].level
	if err := c.run(tx, collection, keys, level); err != nil {
		return err
	}
	changes, _ := tx.Storage().Changes()
	for _, change := range changes {
		for _, m := range change.Before.Members() {
			if after, _ := change.After.Get(m.Name); known != proved && change.Collection == collection && !value.Identical(m.Value, after) {
				return errRollBack()
			}
		}
	}
	once := outcomesOf(tx)
	if err := c.run(tx, collection, keys, level); err != nil || maps.Equal(once, outcomesOf(tx)) {
		return err
	}
	return errRollBack()
}
