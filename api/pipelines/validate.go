package pipelines

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
)

// Validate returns the error that Deploy would give, and changes nothing. For a caller who may not deploy, it checks only the
// program and its locations, because the other errors would tell what the fabric contains.
func (p Verbs) Validate(ctx context.Context, c *api.Call, r DeployRequest) (err error) {
	d := pipelinerunner.Definition{Name: r.Name, Text: r.Text}
	if d.Locations, err = p.locationList(c, r.Locations); err != nil {
		return err
	}
	if c.RequireAdmin() != nil {
		plan, err := checkProgram(&r)
		if err != nil {
			return err
		}
		if err := plan.Program.CheckDeploy(); err != nil {
			return api.Fail(api.PipelineInvalid, "%v", err)
		}
		return d.CheckLocations()
	}
	plan, err := p.checkDeployment(ctx, c, &r)
	if err != nil {
		return err
	}
	previous, _, err := p.replacedPipeline(c, r.Name)
	if err != nil {
		return err
	}
	if err := checkIfNew(ctx, c, &r, previous, plan); err != nil {
		return err
	}
	d.Scope, err = p.chooseScope(c, &d, previous, plan)
	err = cmp.Or(err, d.CheckLocations())
	for _, target := range pipelinerunner.Targets(d.Name, plan.Program) {
		err = cmp.Or(err, checkTarget(c, target))
	}
	return err
}
