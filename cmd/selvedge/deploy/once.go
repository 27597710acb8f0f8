package deploy

import (
	"context"

	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// ApplyToNew applies a project to a new development cluster, as a Watcher does first. created is called once the fabric exists.
func (t Target) ApplyToNew(ctx context.Context, p *project.Project, cluster []Location, created func() error) error {
	deployment, err := t.Prepare(ctx, p, true)
	if err != nil {
		return err
	}
	if _, err := deployment.fitRegions(cluster); err != nil {
		return err
	}
	if err := created(); err != nil {
		return err
	}
	if _, err := deployment.Apply(ctx); err != nil {
		return diagnoseFailure(ctx, deployment, err)
	}
	return nil
}
