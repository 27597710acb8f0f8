package pipelinerunner

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// Suffixes that follow the name of a pipeline in the names of its own streams.
const (
	FaultsSuffix = "-faults" // messages and rows that it cannot process
	LogSuffix    = "-log"    // rows for sinks of the type log
	OutboxSuffix = "-http"   // requests to send, and saved queries to run
)

// Targets lists the streams and collections that have to exist for the program of a pipeline.
func Targets(name string, program *pipeline.Program) (targets []*pipeline.Stream) {
	implied := func(target string) {
		targets = append(targets, &pipeline.Stream{Name: target, Target: target, Output: true, Local: program.Placement == pipeline.Everywhere})
	}
	implied(name + FaultsSuffix)
	if program.Late != "" {
		implied(program.Late)
	}
	for _, s := range program.Streams {
		switch {
		case !s.Input && !s.Output && !s.Table:
		case s.Sink.Kind == pipeline.ToLog:
			implied(name + LogSuffix)
		case s.Sink.Kind == pipeline.ToHTTP, s.Sink.Kind == pipeline.ToQuery:
			implied(name + OutboxSuffix)
		case s.Sink.Kind == pipeline.ToMQTT:
			implied(stream.TopicsStream)
		default:
			targets = append(targets, s)
		}
	}
	return targets
}

// AddSources records which data a pipeline copies into its streams of faults, late events, log lines and requests. Readers
// of those streams need the right to read that data.
func AddSources(ctx context.Context, f *fabric.Fabric, name string, program *pipeline.Program) error {
	var inputs, tables []string
	sinks := map[string]bool{}
	for _, s := range program.Streams {
		switch {
		case s.Table:
			tables = append(tables, s.Target)
		case s.Input:
			inputs = append(inputs, s.Target)
		case s.Output:
			sinks[string(s.Sink.Kind)] = true
		}
	}
	data := slices.Concat(inputs, tables)
	if err := addConnectorSources(ctx, f, name, program, data); err != nil {
		return err
	}
	outbox := data
	if sinks[string(pipeline.ToHTTP)] {
		outbox = append(slices.Clip(data), stream.WorkerSource+name) // addresses and headers are part of the program
	}
	faults := outbox
	if sinks[string(pipeline.ToQuery)] {
		faults = append(slices.Clip(outbox), stream.AllData) // the error of a saved query can quote anything that it reads
	}
	err := errors.Join(stream.AddSources(ctx, f, name+FaultsSuffix, faults...), stream.AddSources(ctx, f, program.Late, inputs...))
	if sinks[string(pipeline.ToLog)] {
		err = errors.Join(err, stream.AddSources(ctx, f, name+LogSuffix, data...))
	}
	if sinks[string(pipeline.ToHTTP)] || sinks[string(pipeline.ToQuery)] {
		err = errors.Join(err, stream.AddSources(ctx, f, name+OutboxSuffix, outbox...))
	}
	return err
}

// addConnectorSources is AddSources for the streams of replies and of Kafka. data is what the program reads.
func addConnectorSources(ctx context.Context, f *fabric.Fabric, name string, program *pipeline.Program, data []string) (err error) {
	for _, s := range program.Streams {
		switch {
		case s.Input && s.RepliesOf() == pipeline.ToQuery:
			err = errors.Join(err, stream.AddSources(ctx, f, s.Target, stream.AllData))
		case s.Input && (s.Kafka() != nil || s.RepliesOf() != ""):
			err = errors.Join(err, stream.AddSources(ctx, f, s.Target, stream.WorkerSource+name)) // they are fetched with the program's credentials
		}
	}
	for _, s := range program.Streams { // afterwards, so that these inherit the sources above
		if s.Input && s.RepliesOf() != "" || s.Output && s.Kafka() != nil {
			err = errors.Join(err, stream.AddSources(ctx, f, s.Target, data...))
		}
	}
	return err
}
