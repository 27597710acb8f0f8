package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// The old version of an application writes until the switch, and the fabric records those late rows (fabric.LateWrites). A catch-up runs
// the finished migrations of the deploy on them, in a transaction that also removes their markers.
//
//   - Loops skip inserted rows, so the catch-up is their only visit.
//   - A changed row may have been migrated already, so it is visited only if the migrations are idempotent.
//   - A removed row cannot be visited, so its copies stay.

// Skip says that a migration has not run on some late rows of a collection.
type Skip struct{ Migration, Collection, Reason string }

// The values of Skip.Reason.
const (
	notRowByRow   = "it does not loop over them one by one"
	notIdempotent = "they may have been migrated before they were changed, and a second run might change them again"
	overwritten   = "the new version has changed them since"
	failed        = "it fails on them"
	removed       = "they were removed; any copies that it has made of them remain"
	newRegion     = "their region %s was created after it had begun"
)

// chain is the finished migrations of a deploy, in order.
type chain []link

type link struct {
	Migration Migration `json:"migration"`
	Over      string    `json:"over,omitempty"` // see Relocation

	loops []string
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

// EraseMarkers removes the markers that have the keys of erased data subjects.
func EraseMarkers(ctx context.Context, f *fabric.Fabric, subjects *fabric.SubjectSet) error {
	if _, exists := f.Collection(fabric.LateWritesCollection); !exists {
		return nil
	}
	var removals []fabric.Write
	v := f.View()
	err := v.Each(fabric.LateWritesCollection, "", false, func(d fabric.Document) bool {
		if subjects.NamedIn(d.Text) != "" {
			removals = append(removals, fabric.Write{Op: fabric.Remove, Collection: d.Collection, Key: d.Key, IgnoreAbsent: true})
		}
		return true
	})
	err = cmp.Or(err, v.Close())
	for batch := range slices.Chunk(removals, batchRows) {
		if err == nil {
			_, err = f.Commit(ctx, fabric.Transaction{Writes: batch})
		}
	}
	return err
}

// checkpoint returns this scope's copy of the checkpoint of a migration.
func (r *Runner) checkpoint(name string) (applylock.Checkpoint, error) {
	tx, err := r.Fabric.Begin(fabric.TxOptions{})
	if err != nil {
		return applylock.Checkpoint{}, err
	}
	defer func() { _ = tx.Rollback() }() // it has written nothing
	if r.Lock == nil {
		return applylock.RegionCheckpoint(tx, name)
	}
	return applylock.CheckpointIn(tx.View(), name)
}

// CatchUp runs finished migrations on the late rows of earlier rounds, in the fabric and its regions. Each scope has the whole budget.
func (r *Runner) CatchUp(ctx context.Context, finished []Migration, budget time.Duration) (total Progress, err error) {
	if err := r.DB.Synchronize(ctx); err != nil {
		return total, err
	}
	links, missed := chain{}, []Skip{}
	for _, m := range finished {
		c, err := r.checkpoint(m.Name)
		if err != nil {
			return total, err
		}
		skips, err := r.missedRegions(&c)
		if err != nil {
			return total, err
		}
		links, missed = append(links, link{Migration: m, Over: c.Over}), append(missed, skips...)
	}
	var regions []string
	for _, c := range recorded(r.Fabric) {
		names, err := r.DB.RegionsOf(c.Name)
		if err != nil {
			return total, err
		}
		regions = append(regions, names...)
	}
	if total, err = r.catchUpHere(ctx, slices.Clone(links), r.Clock.Monotonic()+budget); err != nil {
		return total, err
	}
	total.Skipped = append(total.Skipped, missed...)
	slices.Sort(regions)
	for _, name := range slices.Compact(regions) {
		if !total.Done {
			break
		}
		p, err := r.DB.RunIn(ctx, name, &Task{CatchUp: &links, Budget: budget})
		if err != nil {
			return total, prefixError("region "+name, err)
		}
		total.Done, total.Batches, total.Rows, total.Skipped = p.Done, total.Batches+p.Batches, total.Rows+p.Rows, append(total.Skipped, p.Skipped...)
	}
	return total, nil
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
	checked    bool             // checkChain has run
	idempotent map[string]proof // by collection
	considered map[Skip]bool    // saves searching the code of the migrations again
	progress   Progress
}

func (r *Runner) catchUpHere(ctx context.Context, links chain, deadline time.Duration) (Progress, error) {
	var order []string
	for i := range links {
		c, err := r.checkpoint(links[i].Migration.Name)
		if err != nil {
			return Progress{}, err
		}
		links[i].loops, order = c.Loops, append(order, c.Loops...)
	}
	// A migration may look up what an earlier one has written.
	collections := recorded(r.Fabric)
	slices.SortStableFunc(collections, func(a, b *fabric.Collection) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) })
	pass := &catchUp{Runner: r, chain: links, idempotent: map[string]proof{}, considered: map[Skip]bool{}}
	for _, coll := range collections {
		if done, err := pass.collection(ctx, coll, deadline); !done || err != nil {
			return pass.progress, err
		}
	}
	pass.progress.Done = true
	return pass.progress, nil
}

func (c *catchUp) collection(ctx context.Context, coll *fabric.Collection, deadline time.Duration) (done bool, err error) {
	for after := ""; ; {
		v := c.Fabric.View()
		rows, err := fabric.LateWrites{Of: coll}.Scan(v, after, selectionRows)
		if err = cmp.Or(err, v.Close()); err != nil || len(rows) == 0 {
			return true, err
		}
		if err := c.checkChain(ctx); err != nil {
			return false, err
		}
		for _, inserted := range []bool{true, false} {
			if err := c.migrate(ctx, coll, slices.DeleteFunc(slices.Clone(rows), func(r fabric.LateRow) bool { return r.Inserted != inserted })); err != nil {
				return false, err
			}
		}
		if after = rows[len(rows)-1].Key; len(rows) < selectionRows || c.Clock.Monotonic() >= deadline {
			return len(rows) < selectionRows, nil
		}
	}
}

// checkChain leaves out the migrations that would now write without rows, as after an edit between two batches.
func (c *catchUp) checkChain(ctx context.Context) error {
	for i := range c.chain {
		if l := &c.chain[i]; !c.checked && len(l.loops) > 0 {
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
func (c *catchUp) run(tx Tx, collection string, keys []string) error {
	for i := range c.chain {
		l := &c.chain[i]
		selected := map[string][]string{collection: slices.Clone(keys)}
		changes, _ := tx.Storage().Changes()
		for _, change := range changes {
			if change.Before.IsNull() {
				selected[change.Collection] = append(selected[change.Collection], change.Key)
			}
		}
		if slices.ContainsFunc(l.loops, func(name string) bool { return len(selected[name]) > 0 }) {
			if err := l.Migration.runSelected(tx, Selection{Over: l.Over, loops: l.loops, keys: selected}); err != nil {
				c.progress.Migration = l.Migration.Name
				return err
			}
		}
	}
	return nil
}

// skip reports the migrations for which it matters that rows of a collection are skipped for a reason.
func (c *catchUp) skip(collection, reason string) {
	for _, l := range c.chain {
		s, matters := Skip{l.Migration.Name, collection, reason}, slices.Contains(l.loops, collection)
		if c.considered[s] {
			continue
		}
		switch c.considered[s] = true; reason {
		case notRowByRow:
			matters = !matters && l.Migration.Names(collection)
		case removed:
			matters = matters && slices.ContainsFunc(c.Fabric.Schema().All(), func(other *fabric.Collection) bool {
				return other.Name != collection && l.Migration.Names(other.Name)
			})
		}
		if matters {
			c.progress.Skipped = append(c.progress.Skipped, s)
		}
	}
}

// migrate handles rows that were all inserted, or all changed. After a failure it tries each half.
func (c *catchUp) migrate(ctx context.Context, coll *fabric.Collection, rows []fabric.LateRow) error {
	if len(rows) == 0 {
		return nil
	}
	c.skip(coll.Name, notRowByRow)
	run := func(tx Tx, keys []string) error { return c.run(tx, coll.Name, keys) }
	if !rows[0].Inserted {
		known, err := c.testIdempotence(ctx, coll)
		if err != nil {
			return err
		} else if known == disproved {
			return c.giveUp(ctx, coll, rows, notIdempotent)
		}
		run = func(tx Tx, keys []string) error { return c.repeat(tx, coll.Name, keys, known) }
	}
	err := c.commit(ctx, coll, rows, run)
	switch {
	case err == nil:
		c.progress.Batches, c.progress.Rows = c.progress.Batches+1, c.progress.Rows+int64(len(rows))
		return nil
	case ctx.Err() != nil || isTransient(errcode.From(err)):
		return err
	case len(rows) > 1:
		if err := c.migrate(ctx, coll, rows[:len(rows)/2]); err != nil {
			return err
		}
		return c.migrate(ctx, coll, rows[len(rows)/2:])
	case !rows[0].Inserted:
		return c.giveUp(ctx, coll, rows, notIdempotent)
	case coll.Transition.State != "": // the new version already serves, so a failure would help nobody
		return c.giveUp(ctx, coll, rows, failed)
	}
	return errcode.Fail(errcode.MigrationFailed, "%s, on %s/%s, which was inserted during the deploy: %s; correct or remove that document",
		cmp.Or(c.progress.Migration, "a migration"), coll.Name, rows[0].Key, errcode.From(err).Message)
}

func (c *catchUp) giveUp(ctx context.Context, coll *fabric.Collection, rows []fabric.LateRow, reason string) error {
	return c.commit(ctx, coll, rows, func(Tx, []string) error {
		c.skip(coll.Name, reason)
		return nil
	})
}

// commit runs a transaction that removes the markers of rows, and passes the keys of those that need migrating to run.
func (c *catchUp) commit(ctx context.Context, coll *fabric.Collection, rows []fabric.LateRow, run func(Tx, []string) error) error {
	markers := fabric.LateWrites{Of: coll}.Collection()
	return c.transact(ctx, func(tx Tx) error {
		var keys []string
		for _, row := range rows {
			marked := false // another request may have handled the row since the scan
			for _, key := range row.Markers {
				result, err := tx.Storage().Write(fabric.Write{Op: fabric.Remove, Collection: markers, Key: key, IgnoreAbsent: true})
				if marked = result.Old != nil; err != nil {
					return err
				}
			}
			switch d, found, err := tx.Storage().View().Get(coll.Name, row.Key); {
			case err != nil:
				return err
			case !marked, !found && row.Inserted:
			case !found:
				c.skip(coll.Name, removed)
			case coll.Transition.State != "" && d.Stamp.Time > row.Latest.Time:
				c.skip(coll.Name, overwritten)
			default:
				keys = append(keys, row.Key)
			}
		}
		if len(keys) > 0 {
			if err := run(tx, keys); err != nil {
				return err
			}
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
		if known, err = proved, c.run(tx, coll.Name, sample); len(outcomesOf(tx)) > 0 {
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
func (c *catchUp) repeat(tx Tx, collection string, keys []string, known proof) error {
	if err := c.run(tx, collection, keys); err != nil {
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
	if err := c.run(tx, collection, keys); err != nil || maps.Equal(once, outcomesOf(tx)) {
		return err
	}
	return errRollBack()
}
