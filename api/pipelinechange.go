package api

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// When a pipeline gets another program, its slices go on from the state that the program before has stored: queries that are the same keep what they hold.
// To read such a state the pipeline keeps earlier programs.

// Limits of the programs that a pipeline keeps. A slice whose state fits none of them keeps its position only.
const (
	mostEarlier  = 32
	earlierBytes = 256 << 10
)

// namedStates marks a deployment whose states name their queries.
const namedStates = "named"

// compile gives the plan that runs. A pipeline that an earlier version has deployed stores states as that version does, until it is deployed again:
// locations of both versions hand its slices over during an upgrade.
func (d *deployed) compile() (*flow.Plan, error) {
	plan, err := planOf(d.text)
	if err == nil && d.states != namedStates {
		plan = plan.Unnamed()
	}
	return plan, err
}

func printOf(plan *flow.Plan) string { return strconv.FormatUint(plan.Print(), 16) }

// programs gives the earlier programs, the last one first.
func (d *deployed) programs() (out []string) {
	list, _ := value.Parse([]byte(d.earlier), value.DefaultLimits) // without any it is null
	for _, text := range list.Items() {
		out = append(out, text.Str())
	}
	return out
}

// succeed notes the program that the pipeline had.
func (d *deployed) succeed(before *deployed) {
	d.unnamed = before.unnamed
	if old, err := planOf(before.text); err == nil && before.states != namedStates {
		d.unnamed = printOf(old)
	}
	var kept []value.Value
	size := 0
	for i, text := range append([]string{before.text}, before.programs()...) {
		if size += len(text); size > earlierBytes && i > 0 || len(kept) == mostEarlier {
			break
		}
		if text != d.text && !slices.ContainsFunc(kept, func(v value.Value) bool { return v.Str() == text }) {
			kept = append(kept, value.String(text))
		}
	}
	if d.earlier = ""; len(kept) > 0 {
		d.earlier = value.Array(kept...).String()
	}
}

// resumed goes on from a state of this program or an earlier one. adopted tells that it was an earlier one.
func (w *piping) resumed(state []byte) (run *flow.Run, adopted bool, err error) {
	if run, err = w.plan.Resume(state); !errors.Is(err, flow.ErrState) {
		return run, false, err
	}
	// Another location may run the next program already. Its deployment has arrived before its state, and Work is about to notice.
	if now, _, err := findPipeline(w.call.Fabric, w.name); err != nil || now != nil && now.text != w.text {
		return nil, false, cmp.Or(err, streaming.ErrReplaced)
	}
	for _, before := range w.writers() {
		if run, err = w.plan.Adopt(before, state); !errors.Is(err, flow.ErrState) {
			return run, true, err
		}
	}
	w.service.pipelines.log.Warn("the windows and totals of a pipeline begin again: no program is known that has stored them", "pipeline", w.name, "fabric", w.call.FabricName)
	return w.plan.New(), true, nil
}

// writers lists the plans that may have stored a state. An unnamed state fits all programs with its layout, so the one that stored such states last comes
// before the others.
func (d *deployed) writers() []*flow.Plan {
	var named, unnamed []*flow.Plan
	for _, text := range append([]string{d.text}, d.programs()...) {
		plan, err := planOf(text)
		if err != nil {
			continue // a later version wrote it
		}
		at := len(unnamed)
		if printOf(plan) == d.unnamed {
			at = 0
		}
		named, unnamed = append(named, plan), slices.Insert(unnamed, at, plan.Unnamed())
	}
	return append(named, unnamed...)
}

// restarts refuses a program that drops totals, unless the caller has agreed. It gives the warning for one who was not asked.
func (p Pipelines) restarts(c *Call, r *PipelineRequest, before *deployed, next *flow.Plan, left string) ([]string, error) {
	if before == nil {
		return nil, nil
	}
	old, err := planOf(before.text)
	if err != nil {
		return nil, nil // a later version wrote it
	}
	if left != "" { // its position goes, and the state with it
		next = nil
	}
	lost := old.Lost(next)
	if len(lost) == 0 {
		return nil, nil
	}
	what := fmt.Sprintf("the windows and totals of %s begin again, and what they hold is dropped: the program has others than before", strings.Join(lost, ", "))
	if r.Restart != nil && !*r.Restart {
		return nil, Fail(PipelineRestarts, "%s", what)
	}
	p.service.pipelines.log.Warn("a program drops windows and totals of the one before", "pipeline", r.Name, "fabric", c.FabricName, "of", lost)
	return []string{what}, nil
}

// absent names the streams and collections that a program needs and that do not exist, but for those that the pipeline has for itself.
func absent(f *fabric.Fabric, name string, program *pipeline.Program) (out []string) {
	for _, s := range neededBy(name, program) {
		target := cmp.Or(s.Of, s.Target)
		if _, there := f.Collection(target); there || slices.Contains(out, target) || slices.Contains([]string{name + pipelineFaults, name + pipelineLog, name + pipelineRequests, TopicsStream}, target) {
			continue
		}
		out = append(out, target)
	}
	return out
}
