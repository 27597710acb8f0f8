package pipelinerunner

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

func readsTopics(program *pipeline.Program) bool {
	return slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Topic != nil })
}

// RequireTopics fails if the program reads MQTT topics, and a location of the fabric runs a release without feature.Topics.
func RequireTopics(ctx context.Context, f *fabric.Fabric, program *pipeline.Program) error {
	if !readsTopics(program) {
		return nil
	}
	return f.Require(ctx, feature.Topics)
}

// HasTopicSource reports whether a pipeline of the fabric needs feature.Topics.
func HasTopicSource(f *fabric.Fabric) (bool, error) {
	all, err := List(f)
	return slices.ContainsFunc(all, func(d Definition) bool {
		program, err := pipeline.Read(d.Text)
		return err == nil && readsTopics(program)
	}), err
}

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
