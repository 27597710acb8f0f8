package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// `selvedge apply` changes a fabric from what it has (p.have) to what an application's definition declares (p.want). It plans a list of
// steps, tries them on an empty in-memory copy (the dry run), and then runs them on the real fabric. This file has the steps that write
// documents: migrations, and the seed data, which is the definition's initial documents.

// planData plans the pending migrations and then the seed data, which is written for the migrated schema. Both run in batches, and
// continue in the next request if this one runs out of time.
func (p *plan) planData(ctx context.Context) error {
	if err := p.planPauses(); err != nil || p.source.rollback != nil { // a rollback writes no documents, and leaves an unfinished migration to the next apply
		return err
	}
	list, positions := make([]migration.Migration, len(p.want.Migrations)), map[string]int{}
	for i, m := range p.want.Migrations {
		list[i], positions[m.Name] = migration.Migration(m), i
	}
	hasOptions := slices.ContainsFunc(list, func(m migration.Migration) bool { return m.RunIn != "" || m.Writes != "" })
	if hasOptions && !migration.HasLevels(p.target.call.Fabric) { // an older location could not read the history
		if err := p.target.call.Fabric.Require(ctx, feature.Editions); err != nil {
			return api.AsError(err)
		}
	}
	pending, found, err := p.target.migrations().Pending(ctx, list)
	if err != nil {
		return err
	}
	if err := p.planWithdrawals(list, positions); err != nil {
		return err
	}
	p.addProblems(found)
	p.migrations, p.hasMigrations = pending, len(pending) > 0
	for _, m := range pending {
		s := p.add(definition.Run, object(kindMigration, m.Name), []string{"migrations", strconv.Itoa(positions[m.Name])}, nil)
		paused := slices.DeleteFunc(p.collectionsOf(m), func(name string) bool { return p.have.Collections[name].Type == definition.TimeSeries })
		if m.Writes == migration.Pause && len(paused) > 0 {
			s.Details = append(s.Details, "writes pause until the switch: "+strings.Join(paused, ", "))
		}
		if err := p.checkUnrecordedSources(s, m); err != nil {
			return err
		}
		// The step is authorised as the API operation runQuery.
		s.setRun(phaseData, "runQuery", func(ctx context.Context, t *target) error { return p.migrate(ctx, t, s, m) })
	}
	return cmp.Or(p.requireDeclarations(positions), p.planSeed())
}

func (p *plan) addProblems(found []migration.Problem) {
	for _, problem := range found {
		p.problems = append(p.problems, definition.Problem{Path: problem.Path, Message: problem.Message})
	}
}

// migrate runs batches of a migration until it is done or the request's time is used up. A dry run skips scripts, and only checks the
// names in a migration that is a query (C8QL is the query language).
func (p *plan) migrate(ctx context.Context, t *target, s *step, m migration.Migration) error {
	if err := p.checkMayMigrate(); err != nil {
		return err
	}
	if t.isDryRun {
		if m.RunIn == "" && m.MaySplit(t.call.Fabric.Edition()) && t.migrations().SplitsOver(&m) != "" {
			s.warnf("%s", migration.SplitWarning)
		}
		if m.Language != "c8ql" {
			return nil
		}
		if err := t.migrations().CheckScopes(ctx, &m); err != nil {
			return err
		}
		err := checkQueryNames(ctx, t, definition.Query{Query: m.Code})
		if err != nil && api.AsError(err).Code == api.CollectionNotFound {
			return api.Fail(api.BadParameter, "%s; if the application no longer has that collection, delete the migration", api.AsError(err).Message)
		}
		return err
	}
	if err := p.run.catchUpBefore(ctx, m.Name); err != nil {
		return err
	}
	progress, err := p.migrator().Migrate(ctx, p.run.lock, m, p.run.timeLeft())
	p.run.progress = &Progress{Migration: m.Name, Batches: progress.Batches, Rows: progress.Rows}
	if progress.Split && m.RunIn == "" {
		s.warnf("%s", migration.SplitWarning)
	}
	if progress.InPlace && m.Writes == "" {
		s.warnf("%s", migration.InPlaceWarning)
	}
	for _, skip := range progress.Skipped {
		s.warnf("%s", skip.Warning())
	}
	if err == nil && !progress.Done {
		return errUnfinished
	}
	return err
}

func (p *plan) checkMayMigrate() error {
	// A migration runs with all rights in the fabric, which may exceed the caller's. It therefore needs the permission to
	// deploy a function, which could have those rights too.
	if !p.target.call.Rights.AllowsOperation("deployFunction") {
		return api.Fail(api.Forbidden, "a role of the caller denies the operation deployFunction, which migrations need")
	}
	return nil
}

func (p *plan) planSeed() error {
	seed, err := convert[map[string][]json.RawMessage](p.want.Seed)
	if err != nil {
		return err
	}
	counts, found, err := migration.PendingSeed(p.target.call.Fabric, seed)
	if err != nil {
		return err
	}
	p.addProblems(found)
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	p.seeds = counts
	collections := objectsAfter(p, kindCollection, p.have.Collections, p.want.Collections)
	var details []string
	for _, name := range sortedKeys(seed) {
		if c, ok := collections[name]; !ok || c.Local || c.Type == definition.TimeSeries {
			p.problems.addf([]string{"seed", name}, "seed data needs a declared collection %q that is neither local nor a time series", name)
		} else if counts[name] > 0 {
			details = append(details, fmt.Sprintf("%s: %d", name, counts[name]))
		}
	}
	if len(details) == 0 {
		return nil
	}
	p.add(definition.Create, object(kindSeed, "documents"), []string{"seed"}, details).setRun(phaseData, "", func(ctx context.Context, t *target) error {
		return t.runOperation("insertDocuments", "", func() error {
			if t.isDryRun { // see checkSeed
				return nil
			}
			_, done, err := t.migrations().Seed(ctx, p.run.lock, seed, p.run.timeLeft())
			if err == nil && !done {
				return errUnfinished
			}
			return err
		})
	})
	return nil
}

// checkSeed inserts the seed data into the dry run's copy, after all steps. It reports the first invalid document of each collection.
func (r *dryRun) checkSeed(ctx context.Context) error {
	p, t := r.plan, r.copy
	if len(p.seeds) == 0 {
		return nil
	}
	seeded := map[string]bool{}
	for name, documents := range p.want.Seed {
		for _, doc := range documents {
			key, _ := doc.Get("_key")
			seeded[name+"/"+key.Str()] = true
		}
	}
	// Drop references and strong consistency, because the copy has neither the referenced documents nor the other locations.
	detach := api.PropertiesChange{Promises: api.PromisesRequest{Strong: new(value.Null()), Invariants: new(value.Object(value.Member{Name: schema.ReferenceKind}))}}
	options := api.DefaultWriteOptions()
	for _, name := range sortedKeys(p.seeds) {
		coll, _ := t.call.Fabric.Collection(name) // the next call fails if it is missing
		if _, err := t.service.SetProperties(ctx, t.call, name, detach); err != nil {
			return err
		}
		into := name
		if coll.Placement != nil {
			var err error
			if into, err = globalTwin(ctx, t, coll); err != nil {
				return err
			}
		}
		for i, doc := range p.want.Seed[name] {
			_, err := t.service.Write(ctx, t.call, api.OpInsert, into, "", doc, &options)
			err = cmp.Or(checkPlacedSeed(t, coll.Placement, doc), err)
			if _, hasValue := doc.Get("value"); coll.Model == api.ModelKV && !hasValue {
				err = errors.New("an entry of a key-value collection needs the member value")
			}
			if err == nil && !p.hasMigrations {
				err = p.checkSeedReferences(ctx, coll, doc, seeded)
			}
			if err != nil {
				p.problems.add(err, "seed", name, strconv.Itoa(i))
				break
			}
		}
	}
	return ctx.Err()
}

// checkSeedReferences refuses a seed document with a reference to a document that is neither seeded nor in the real fabric.
func (p *plan) checkSeedReferences(ctx context.Context, coll *fabric.Collection, doc value.Value, seeded map[string]bool) error {
	for _, reference := range coll.References {
		key, refers := reference.Target(doc)
		if id := reference.To.Name + "/" + key; refers && !seeded[id] && !p.want.isPlaced(reference.To.Name) { // only its region knows a placed row
			if _, found, _ := p.target.call.Fabric.Get(ctx, reference.To.Name, key); !found {
				return fmt.Errorf("%s refers to %s, which is neither in the seed data nor in the fabric", reference.Field, id)
			}
		}
	}
	return nil
}
