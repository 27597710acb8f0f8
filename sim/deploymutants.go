package sim

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/sim/check"
)

// DeployMutants lists the bugs that can be injected into a run with deploys.
func DeployMutants() []Mutant {
	mixed, lost := []check.Property{check.OneVersion}, []check.Property{check.ManualRoles}
	undone := []check.Property{check.DeployOrder, check.OneVersion}
	return []Mutant{
		{"roles-before-commit", "roles change in the system fabric before the switch, as in 0.4.0", mixed},
		{"roles-after-commit", "calls read the copies of roles that follow the switch", mixed},
		{"no-announcement", "the system fabric hears of a withdrawal only after the switch", mixed},
		{"no-restart", "a call goes on although the pointer has moved before it had its code", mixed},
		{"action-takes-new-roles", "an action reads its roles at the latest pointer", []check.Property{check.OneVersion, check.ManualRoles}},
		{"switch-without-lock", "only the lease guards the switch, which does not write the lock", undone},
		{"switch-salvaged", "a location that is back from an eviction commits its switch again", undone},
		{"deploy-hides-edits", "a deployed role wins over a concurrent change by hand", lost},
		{"edit-returns", "a version supersedes only the edits that its own location has", mixed},
	}
}

func (d *deployRun) tamperSteps(steps []deploy.Step) []deploy.Step {
	switch d.p.cfg.Mutant {
	case "roles-before-commit":
		return []deploy.Step{deploy.Prepare, deploy.Announce, deploy.Publish, deploy.Commit}
	case "no-announcement":
		return []deploy.Step{deploy.Prepare, deploy.Commit, deploy.Publish}
	}
	return steps
}

func (d *deployRun) tamperTouch(touch fabric.SchemaChange) fabric.SchemaChange {
	if d.p.cfg.Mutant == "switch-without-lock" {
		return writesChange()
	}
	return touch
}

func (d *deployRun) tamperVersion(version *deploy.Role, seen deploy.Edits) {
	if d.p.cfg.Mutant == "edit-returns" {
		alone, _ := deploy.History{}.Next(0, "", seen)
		version.Supersedes = alone.Supersedes
	}
}

func (d *deployRun) tamperRights(system *site, role string, source deploy.Source, rules []string) []string {
	switch mutant := d.p.cfg.Mutant; {
	case source == deploy.Deployed && (mutant == "roles-before-commit" || mutant == "roles-after-commit"):
		return []string{d.readText(system, reserved.Roles, copyPrefix+role)}
	case source == deploy.Both && mutant == "deploy-hides-edits":
		return rules[:1]
	}
	return rules
}
