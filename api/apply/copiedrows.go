package apply

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// The copies that a migration has made of a row stay if the old version removes it. So a running apply refuses such removals, and one
// that finds some from a time without an apply stops; see migration.Runner.RefusesRemovals.

// keepRowsLease is how long removals stay refused after an apply was killed.
const keepRowsLease = time.Minute

// isCopied reports whether the edition protects a collection from which one of some migrations copies.
func (p *plan) isCopied(c *fabric.Collection, migrations []migration.Migration) bool {
	f := p.target.call.Fabric
	return f.Edition().Has(edition.CopiedRows) && hasKey(p.have.Collections, c.Name) &&
		slices.ContainsFunc(migrations, func(m migration.Migration) bool { return m.CopiesFrom(f.Schema(), c.Name) })
}

// keepCopiedRows takes or renews the lease. It precedes the transition, so that no location records a removal without having it.
func (e *execution) keepCopiedRows(ctx context.Context) error {
	state, err := e.transitionState()
	migrations, now := slices.Concat(state.migrations, e.migrations), e.target.service.Now()
	if err != nil || len(migrations) == 0 {
		return err
	}
	return e.updateVersions(ctx, func(c *fabric.Collection, v *schema.Versions) {
		if v.KeepRowsUntil < now+keepRowsLease.Milliseconds()/2 && e.isCopied(c, migrations) {
			v.KeepRowsUntil = now + keepRowsLease.Milliseconds()
		}
	})
}

// releaseCopiedRows ends the lease of an apply that has ended without a switch.
func (e *execution) releaseCopiedRows(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxHold)
	defer cancel()
	_ = e.updateVersions(ctx, func(_ *fabric.Collection, v *schema.Versions) { v.KeepRowsUntil = 0 }) // otherwise it expires
}

func (e *execution) updateVersions(ctx context.Context, edit func(*fabric.Collection, *schema.Versions)) error {
	return e.updateOptions(ctx, func(c *fabric.Collection) map[string]string {
		v := c.Versions
		if edit(c, &v); v.KeepRowsUntil == c.Versions.KeepRowsUntil {
			return nil
		}
		return map[string]string{schema.ExtraVersions: v.Text()}
	})
}
