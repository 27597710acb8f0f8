package pipelines

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
)

// Validate returns the error that Deploy would give, and changes nothing. For a caller who may not deploy, it checks only the text
// and the locations, because the other errors tell what the fabric contains.
func (p Verbs) Validate(ctx context.Context, c *api.Call, r DeployRequest) error {
	if c.RequireAdmin() != nil {
		if r.Worker && pipeline.ReadOutline(r.Text).Ported {
			r.Text = pipeline.Additions{ReferenceRules: true}.AddTo(r.Text)
		}
		r.Text = WithDefaults(r.Text, c.Fabric.Edition())
		plan, err := checkProgram(&r)
		if err != nil {
			return err
		}
		if err := plan.Program.CheckDeploy(); err != nil {
			return api.Fail(api.PipelineInvalid, "%v", err)
		}
		return p.CheckLocations(c, r.Text, r.Locations)
	}
	if err := p.completeText(c, &r); err != nil {
		return err
	}
	plan, err := p.checkDeployment(ctx, c, &r)
	if err != nil {
		return err
	}
	next, err := p.prepare(ctx, c, &r, plan)
	if err != nil {
		return err
	}
	return checkProvision(ctx, c, &next.Definition, plan)
}

// checkTargets refuses a program whose streams and collections do not fit the existing ones or each other, or cannot be created.
func checkTargets(ctx context.Context, c *api.Call, d *pipelinerunner.Definition, program *pipeline.Program) error {
	isTable := map[string]bool{}
	for _, s := range d.Targets(c.Fabric, program) {
		if d.Scope.Regional() && pipelinerunner.IsOwnStream(d.Name, s.Target) {
			continue
		}
		if err := checkTarget(ctx, c, s); err != nil {
			return err
		}
		if table, seen := isTable[s.Target]; seen && table != s.Table && !isStream(c, s.Target) {
			return api.Fail(api.BadParameter, "the program uses %s as a stream and as a table: rename one of them", errcode.Quote(s.Target))
		}
		isTable[s.Target] = s.Table
	}
	return nil
}

func isStream(c *api.Call, name string) bool {
	coll, exists := c.Fabric.FindStream(name)
	return exists && coll.Stream != nil
}
