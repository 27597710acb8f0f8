package pipelinerunner

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// A pipeline (a streaming SQL program) does not talk to Kafka itself. Each of its Kafka sources and sinks has a buffer stream in the
// fabric, named by Stream.Target. A background task, the link, copies between that stream and Kafka.
//
// Only one location at a time may do the copying. So each link has a subscription (a consumer group of the fabric, not of Kafka) that all
// locations share. It has one partition, which acts as a fence: only the location that owns it can commit. That partition also stores the
// Kafka offsets of a source.

// linkInfix follows the name of a pipeline in the names of the tasks and subscriptions of its links.
const linkInfix = ":kafka:"

// kafkaStreams lists the Kafka sources and sinks of a program.
func kafkaStreams(text string) []*pipeline.Stream {
	program, err := pipeline.Read(text)
	if err != nil {
		return nil // a newer release wrote the program
	}
	return slices.DeleteFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Kafka() == nil })
}

// Secrets lists the secrets that the pipeline uses.
func (d *Definition) Secrets() []string {
	secrets := d.Grant().Secrets // those of its HTTP sinks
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
		tasks = append(tasks, compute.Task{Name: d.Name + linkInfix + s.Target, Version: d, Run: func(ctx context.Context, clearFailure func()) error {
			l := link{Config: &r.cfg, def: &d, stream: s, sinkRemoved: i >= len(current), clearFailure: clearFailure}
			return l.run(ctx)
		}})
	}
	return tasks
}

// OwnerOf returns the pipeline that a stream belongs to, judging by the name alone. It recognizes the buffer streams of sources and
// sinks, and the outbox, in which a pipeline queues its HTTP requests and calls of saved queries.
func OwnerOf(stream string) (name string, ok bool) {
	if name, ok = strings.CutSuffix(stream, OutboxSuffix); ok {
		return name, true
	}
	return pipeline.ConnectorOwner(stream)
}

// Trusts reports whether the pipeline assumes that it is the only publisher to a stream, so that ordinary users must not publish there.
// That holds for its outbox, the streams that receive the replies to its requests, and its Kafka buffer streams.
func (d *Definition) Trusts(stream string) bool {
	if stream == d.Name+OutboxSuffix {
		return d.HasOutbox()
	}
	program, err := pipeline.Read(d.Text)
	return err == nil && slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.ReplySinkKind() != "" && s.Target == stream }) ||
		hasTarget(slices.Concat(d.kafkaLinks()), stream)
}
