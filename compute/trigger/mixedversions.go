package trigger

import (
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// mixedVersionWatch reports the changes of functions that a member of 0.4.0 can get wrong without any conflict. This location cannot
// tell whether it has, and the change may come from that member, whose replies have no warning. So it reports each one.
type mixedVersionWatch struct {
	functions  []function.Function // at the last report
	switchedAt int64
	active     bool
}

func (w *mixedVersionWatch) report(env compute.Env) error {
	f, before := env.Fabric, *w
	if env.Alarm == nil || f.Scope.Region != "" || !feature.Lacks(f.FeatureLevel(), feature.Repairs) {
		*w = mixedVersionWatch{}
		return nil
	}
	switchedAt := changeset.SwitchedAt(f)
	all, err := function.All(f)
	if err != nil {
		return err
	}
	*w = mixedVersionWatch{functions: all, switchedAt: switchedAt, active: true}
	for i := range all {
		fn := &all[i]
		isKnown := func(old function.Function) bool { return old.Name == fn.Name && old.Since == fn.Since }
		if before.active && fn.Stream != "" && !slices.ContainsFunc(before.functions, isKnown) {
			env.Alarm(fmt.Sprintf("the function %q got its trigger at %s, while a location runs 0.4.0. If it had that trigger before, and a location learned of the change late, "+
				"messages since then may be skipped or handled twice: compare its effects with the stream %q, and publish the skipped ones again",
				fn.Name, time.UnixMilli(fn.Since).UTC().Format(time.RFC3339), fn.Stream))
		}
	}
	for i := range before.functions {
		if fn := &before.functions[i]; switchedAt != before.switchedAt && fn.Action && (len(fn.Roles) > 0 || fn.RunAsCaller) {
			env.Alarm(fmt.Sprintf("a deploy has switched while a location runs 0.4.0, so running calls of the action %q got all permissions that it has added to their roles: "+
				"if it has added any, check what those calls have done", fn.Name))
		}
	}
	return nil
}
