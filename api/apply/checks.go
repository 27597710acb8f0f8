package apply

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A deploy with migrations declares its new checks only after the switch, when all documents have the new form. Until then the option
// schema.ExtraNextChecks, which the switch sets, holds the new version to them.

// setNextChecks returns the schema change that announces the checks of some steps, and withdraws all other announcements.
func (p *plan) setNextChecks(steps []*step) fabric.SchemaChange {
	return func(s *schema.Schema) ([]fabric.Write, error) {
		return setOptions(s, func(c *fabric.Collection) map[string]string {
			var checks []string
			if slices.ContainsFunc(steps, func(s *step) bool { return s.phase == phaseChecks && s.Name == c.Name }) {
				checks = normalPromises(p.want.Collections[c.Name]).Check
			}
			return map[string]string{schema.ExtraNextChecks: schema.NextChecksText(checks)}
		})
	}
}

// clearNextChecks ends an apply, which has declared all its checks.
func (e *execution) clearNextChecks(ctx context.Context) error {
	f := e.target.call.Fabric
	if !slices.ContainsFunc(f.Schema().All(), func(c *fabric.Collection) bool { return len(c.NextChecks) > 0 }) {
		return nil
	}
	return e.lock.Fenced(ctx, func(ctx context.Context) error { return f.SchemaUpdate(ctx, e.setNextChecks(nil)) })
}
