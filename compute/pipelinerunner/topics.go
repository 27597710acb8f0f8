package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// skippedTopics returns a warning for each source whose topic filter skips some messages of a dry run.
func skippedTopics(plan *flow.Plan, events []flow.Event) (warnings []string) {
	for i, in := range plan.Inputs {
		row := make([]value.Value, len(in.Fields))
		if in.Topic != nil && slices.ContainsFunc(events, func(e flow.Event) bool { return e.Input == i && !in.Topic.Match(e.Topic, row) }) {
			warnings = append(warnings, in.Name+" skips messages that its topic does not match: give them a key, which is the topic without its first level")
		}
	}
	return warnings
}
