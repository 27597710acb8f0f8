package apply

import (
	"context"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
)

// planWithdrawals adds the steps that keep finished migrations from late rows, or let them run again. They precede the pending migrations.
func (p *plan) planWithdrawals(list []migration.Migration, positions map[string]int) error {
	changes, err := migration.Withdrawals(p.target.call.Fabric, list)
	for _, w := range changes {
		detail := "restored: it runs on late rows again"
		if w.Withdrawn {
			detail = "withdrawn: the rows that lack it will be listed as unmigrated"
		}
		s := p.add(definition.Update, object(kindMigration, w.Name), []string{"migrations", strconv.Itoa(positions[w.Name])}, []string{detail})
		s.liveOnly = true
		s.setRun(phaseData, "runQuery", func(ctx context.Context, t *target) error {
			if err := p.checkMayMigrate(); err != nil {
				return err
			}
			return w.Store(ctx, t.call.Fabric, p.run.lock)
		})
	}
	return err
}

// reviewDeletedMigrations warns of a migration that was deleted before its deploy had succeeded, or after a rollback. Its
// author may have meant to withdraw it.
func (p *plan) reviewDeletedMigrations() error {
	first := slices.IndexFunc(p.steps, func(s *step) bool { return s.Kind == kindMigration || s.isInSwitch() })
	if first < 0 || len(p.want.Migrations) == 0 {
		return nil
	}
	state, err := p.transitionState()
	for _, name := range state.deleted {
		p.steps[first].warnf("the migration %s is missing, but still runs on the rows that the old version has written: "+
			"to withdraw it, add a C8QL migration of that name that is only RETURN null", name)
	}
	return err
}
