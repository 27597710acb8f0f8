package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/deploys"
	"github.com/selvedge-db/selvedge/value"
)

// expansionFactor is the multiple of a request's size limit up to which a definition may grow through references to stored blobs.
const expansionFactor = 2

// source is the definition of a request, completed from the history of deploys.
type source struct {
	history    *deploys.History
	definition value.Value // without references
	rollback   *rollback   // nil unless the definition is that of an earlier deploy
}

func (t *target) history() (*deploys.History, error) {
	return deploys.Read(t.call.Fabric, t.service.Now())
}

func (t *target) resolve(r Request) (s source, err error) {
	if s.history, err = t.history(); err != nil {
		return s, err
	}
	if r.Rollback != 0 {
		if s.rollback, err = newRollback(s.history, r.Rollback); err != nil {
			return s, err
		}
		if r.Definition, err = s.history.LoadManifest(s.rollback.to.Manifest); err != nil {
			return s, err
		}
	} else {
		r.Definition = t.withEdition(r.Definition)
	}
	s.definition, err = s.history.Expand(r.Definition, expansionFactor*t.service.Limits().BodyBytes)
	return s, err
}

// catchUpIfUnchanged is catchUp for a diff of the current definition, whose client can then skip the apply and its second plan.
// Only a client that names a base expects that on the leader.
func (t *target) catchUpIfUnchanged(ctx context.Context, r Request) bool {
	if r.Base == "" {
		return false
	}
	h, err := t.history()
	return err == nil && h.IsCurrent(t.withEdition(r.Definition)) && t.catchUp(ctx)
}

// reviewAgainstHistory completes a plan whose steps are known. It refuses a request that a later deploy has superseded.
func (p *plan) reviewAgainstHistory(r Request) error {
	if r.Base != "" && r.Token == "" { // the lock keeps other deploys from coming between the requests of an apply
		if err := p.source.history.CheckBase(r.Base, p.version); err != nil {
			return api.AsError(err)
		}
	}
	if err := p.reviewUnfinishedMigrations(); err != nil {
		return err
	}
	if p.source.rollback != nil {
		p.source.rollback.review(p)
	} else if !r.AllowDestructive || len(p.problems) > 0 {
		p.suggestRollback()
	}
	if err := p.reviewDeletedMigrations(); err != nil {
		return err
	}
	return p.warnAboutReturningMigrations()
}

// warnAboutReturningMigrations warns if the version that serves lacks a migration that had finished before it, as after a rollback.
// Its rows are recorded only if the migration is in the ledger.
func (p *plan) warnAboutReturningMigrations() error {
	h, first := p.source.history, slices.IndexFunc(p.steps, (*step).isInSwitch)
	current := h.Current()
	if first < 0 || len(p.want.Migrations) == 0 || current.Manifest == "" {
		return nil
	}
	manifest, err := h.LoadManifest(current.Manifest)
	covered := map[string]bool{}
	for _, m := range membersOf(manifest)["migrations"].Items() {
		covered[membersOf(m)["name"].Str()] = true
	}
	for _, c := range p.target.call.Fabric.Schema().All() {
		maps.Copy(covered, setOf(transitionOf(c).Migrations))
	}
	for _, m := range p.want.Migrations {
		if mark := h.Migrations[m.Name]; mark.Done && mark.Deploy < current.Number && !covered[m.Name] {
			p.steps[first].warnf("migration %s ran in deploy %d and does not run again: if the code of deploy %d has inserted or changed rows in the earlier form, add a migration for them",
				m.Name, mark.Deploy, current.Number)
		}
	}
	return err
}

// suggestRollback adds advice to the first reason for refusing the definition of an earlier deploy.
func (p *plan) suggestRollback() {
	h := p.source.history
	earlier := h.Newest(func(e *deploys.Entry) bool { return e.Restorable && e.Version == p.version })
	advice := fmt.Sprintf("; `selvedge rollback %d` returns to this version and loses no data", earlier.Number)
	switch {
	case earlier.Number == 0, earlier == h.Last() && earlier.RollbackTo == 0:
		return
	case earlier == h.Last():
		advice = "; `selvedge rollback` has already returned to this version: add what it kept to the project"
	}
	if len(p.problems) > 0 {
		p.problems[0].Message += advice
		return
	}
	for _, s := range p.steps {
		if s.Destructive != "" {
			s.Destructive += advice
			return
		}
	}
}
