package apply

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
)

// reviewUnfinishedMigrations refuses to continue a migration that a move has abandoned, and makes a rollback warn that a move can do so.
func (p *plan) reviewUnfinishedMigrations() error {
	status, err := applylock.Read(p.target.call.Fabric, 0)
	for _, c := range status.Migrations {
		i := slices.IndexFunc(p.want.Migrations, func(m definition.Migration) bool { return m.Name == c.Name })
		switch r := p.source.rollback; {
		case c.Done:
		case r != nil && len(c.Regions) > 1 && !c.Abandoned:
			r.Warnings = append(r.Warnings, fmt.Sprintf("migration %s is unfinished in some regions: once a data subject has moved, it can only be replaced by a new one", c.Name))
		case r == nil && c.Abandoned && i >= 0 && !(*migration.Migration)(&p.want.Migrations[i]).DoesNothing():
			p.problems.addf([]string{"migrations", strconv.Itoa(i)}, "it cannot continue, because a data subject has moved since the rollback, and would be skipped or migrated twice: "+
				"replace it with the query RETURN null, and add a migration that changes only the rows in the earlier form")
		}
	}
	return err
}
