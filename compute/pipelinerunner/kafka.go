package pipelinerunner

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// A source or sink of Kafka has a stream of its own, which the steps of the pipeline read or write like any other. A link copies
// between that stream and Kafka. The link has a global subscription of the stream with one partition, which fences it: only the
// location that owns the partition can commit. The partition also stores the offsets of a source.

// linkInfix follows the name of a pipeline in the names of the tasks and subscriptions of its links.
const linkInfix = ":kafka:"

// kafkaStreams lists the sources and sinks of Kafka in a program.
func kafkaStreams(text string) []*pipeline.Stream {
	program, err := pipeline.Read(text)
	if err != nil {
		return nil // a later version wrote it
	}
	return slices.DeleteFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Kafka() == nil })
}

// Secrets lists the secrets that the pipeline uses.
func (d *Definition) Secrets() []string {
	secrets := d.Grant().Secrets
	for _, s := range kafkaStreams(d.Text) {
		secrets = append(secrets, s.Kafka().Secrets()...)
	}
	return secrets
}

// kafkaLinks lists the Kafka sources and sinks of the current program, and the sinks that deployments have removed, which may still have unsent rows.
func (d *Definition) kafkaLinks() (current, former []*pipeline.Stream) {
	current = kafkaStreams(d.Text)
	for _, text := range d.earlierPrograms() {
		if !strings.Contains(strings.ToLower(text), "bootstrap") { // saves parsing
			continue
		}
		for _, s := range kafkaStreams(text) {
			if s.Output && !hasTarget(current, s.Target) && !hasTarget(former, s.Target) {
				former = append(former, s)
			}
		}
	}
	return current, former
}

func hasTarget(streams []*pipeline.Stream, target string) bool {
	return slices.ContainsFunc(streams, func(s *pipeline.Stream) bool { return s.Target == target })
}

// linkTasks lists a task for each link of a pipeline.
func (r *Runner) linkTasks(d Definition) (tasks []compute.Task) {
	if d.Stopped {
		return nil
	}
	current, former := d.kafkaLinks()
	for i, s := range slices.Concat(current, former) {
		tasks = append(tasks, compute.Task{Name: d.Name + linkInfix + s.Target, Version: d, Run: func(ctx context.Context, healthy func()) error {
			l := link{Config: &r.cfg, def: &d, stream: s, sinkRemoved: i >= len(current), healthy: healthy}
			return l.run(ctx)
		}})
	}
	return tasks
}

// OwnerOf returns the pipeline that a stream belongs to, if its name is that of an outbox or of the stream of a connector.
func OwnerOf(stream string) (name string, ok bool) {
	if name, ok = strings.CutSuffix(stream, OutboxSuffix); ok {
		return name, true
	}
	return pipeline.ConnectorOwner(stream)
}

// Trusts reports whether the pipeline assumes that it has itself published the messages of a stream: it sends them to a sink, or reads them
// as replies or Kafka records.
func (d *Definition) Trusts(stream string) bool {
	if stream == d.Name+OutboxSuffix {
		return d.HasOutbox()
	}
	program, err := pipeline.Read(d.Text)
	return err == nil && slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.RepliesOf() != "" && s.Target == stream }) ||
		hasTarget(slices.Concat(d.kafkaLinks()), stream)
}
