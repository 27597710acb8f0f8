package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// A migration is arbitrary code, and running it on a few more rows is right only if it works row by row. Trials are runs that are rolled
// back. They find the loops of a migration, and in the first edition also whether an undeclared script combines its rows.

// selectionRows is how many rows a trial or a transaction of late rows selects.
const selectionRows = 100

// errRollBack returns a new error each time, because the transaction changes its fields.
func errRollBack() error {
	return errcode.Fail(errcode.MigrationFailed, "the transaction was rolled back")
}

// trial runs do and rolls it back. ok is false if do has failed for a reason that a retry would not remove.
func (r *Runner) trial(ctx context.Context, do func(Tx) error) (ok bool, err error) {
	err = r.transact(ctx, func(tx Tx) error {
		err := do(tx)
		if ok = err == nil; ok {
			return errRollBack()
		}
		return err
	})
	if _, relocates := errors.AsType[*Relocation](err); relocates {
		return false, nil
	}
	if ctx.Err() != nil || isTransient(errcode.From(err)) {
		return false, err
	}
	return ok, nil
}

// runSelected runs a migration from its beginning to its end over the selected rows.
func (m *Migration) runSelected(tx Tx, rows Selection) error {
	count := 0
	for _, keys := range rows.keys {
		count += len(keys)
	}
	for c := (applylock.Checkpoint{}); !c.Done; {
		if err := m.runBatch(tx, &c, rows, batchRows); err != nil {
			return err
		}
		if count == 0 && tx.Storage().HasWrites() || c.Batches > int64(count+selectionRows) {
			return errcode.Fail(errcode.MigrationFailed, "it does not work row by row")
		}
	}
	return nil
}

// isolated gives a selection an instance of the script of its own, whose variables no other run sees.
func (r *Runner) isolated(rows Selection, nowMs int64) Selection {
	rows.Trial, rows.TrialMs = fmt.Sprint(r.Rand.Uint64()), nowMs
	return rows
}

// needsRows reports whether a migration writes nothing if its loops are empty.
func (r *Runner) needsRows(ctx context.Context, m *Migration, rows Selection) (bool, error) {
	rows.keys = map[string][]string{}
	return r.trial(ctx, func(tx Tx) error { return m.runSelected(tx, r.isolated(rows, r.Clock.WallMs())) })
}

// chooseLoops sets Checkpoint.Loops before the first batch of a migration in this scope.
func (r *Runner) chooseLoops(ctx context.Context, m *Migration, c *applylock.Checkpoint) error {
	if c.Batches > 0 || r.Lock == nil && r.over == "" || !slices.ContainsFunc(recorded(r.Fabric), func(c *fabric.Collection) bool { return !c.DefinitionOnly() }) {
		return nil
	}
	if stored, err := checkpointOf(r.Fabric, m.Name); err != nil || stored.Rows > 0 || stored.Batches > 0 && stored.Digest == c.Digest {
		return err
	}
	var loops []string
	ok, err := r.needsRows(ctx, m, Selection{Over: r.over, found: &loops})
	if !ok || len(loops) == 0 {
		return err
	}
	// A table that the migration only looks values up in must stay whole.
	for i := 0; i < len(loops) && len(loops) > 1; i++ {
		others := slices.Delete(slices.Clone(loops), i, i+1)
		if ok, err := r.needsRows(ctx, m, Selection{Over: r.over, loops: others}); err != nil {
			return err
		} else if ok {
			loops, i = others, i-1
		}
	}
	if m.Language != C8QL && m.RunIn != InRegions { // the text of a query shows it, and so does the declaration
		if m.RunIn == Once || r.Fabric.Edition().Has(edition.MigrationRows) {
			return nil
		}
		if combines, err := r.combinesRows(ctx, m, loops); combines || err != nil {
			return err
		}
	}
	c.Loops = loops
	return r.checkSecondRun(ctx, m, c)
}

// combinesRows reports whether a script writes something else for a sample of rows than for its two halves, as one that totals or
// numbers them does. A script that fails, or that differs from run to run, gets the benefit of the doubt.
func (r *Runner) combinesRows(ctx context.Context, m *Migration, loops []string) (bool, error) {
	nowMs := r.Clock.WallMs()
	whole, halves := map[string][]string{}, []map[string][]string{{}, {}}
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	for _, name := range loops {
		sample, err := v.Scan(name, "", selectionRows, false)
		if err != nil {
			return false, err
		}
		for i, d := range sample {
			whole[name], halves[i%2][name] = append(whole[name], d.Key), append(halves[i%2][name], d.Key)
		}
	}
	var outcomes []map[string]outcome
	for _, parts := range [][]map[string][]string{{whole}, halves, {whole}} {
		var written map[string]outcome
		ok, err := r.trial(ctx, func(tx Tx) error {
			for _, keys := range parts {
				if err := m.runSelected(tx, r.isolated(Selection{Over: r.over, loops: loops, keys: keys}, nowMs)); err != nil {
					return err
				}
			}
			written = outcomesOf(tx)
			return nil
		})
		if !ok {
			return len(outcomes) == 1 && len(halves[1]) > 0, err // only the halves fail, for example on the key of a total
		}
		if outcomes = append(outcomes, written); len(outcomes) == 2 && !contradict(outcomes[0], written, outcomes[0]) {
			return false, nil
		}
	}
	return contradict(outcomes[0], outcomes[1], outcomes[2]), nil
}

// outcome is the change of a document, as JSON.
type outcome struct{ before, after string }

// outcomesOf describes the writes of a transaction by document. Documents with generated keys, points and messages are only counted.
func outcomesOf(tx Tx) map[string]outcome {
	changes, unnamed := tx.Storage().Changes()
	out := map[string]outcome{}
	for _, c := range changes {
		if c.Generated {
			unnamed++
		} else {
			out[c.Collection+"/"+c.Key] = outcome{c.Before.String(), c.After.String()}
		}
	}
	if unnamed > 0 {
		out[""] = outcome{after: fmt.Sprint(unnamed)}
	}
	return out
}

// contradict reports whether split differs from two runs that agree. Documents that clients have changed in between do not count.
func contradict(first, split, last map[string]outcome) bool {
	for _, run := range []map[string]outcome{first, split} {
		for id := range run {
			if a, b := first[id], split[id]; a == last[id] && a != b && (a.before == b.before || a.before == "" || b.before == "") {
				return true
			}
		}
	}
	return false
}
