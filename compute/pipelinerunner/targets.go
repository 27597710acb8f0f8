package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// Suffixes that follow the name of a pipeline in the names of its own streams.
const (
	FaultsSuffix = "-faults" // messages and rows that the pipeline cannot process
	LogSuffix    = "-log"    // rows for sinks of the type log
	OutboxSuffix = "-http"   // requests to send, and saved queries to run
)

// Targets lists the streams and collections that must exist before the named pipeline runs: those that its program declares,
// and the implicit streams for faults, late events and sinks. The list can have duplicates.
func Targets(name string, program *pipeline.Program) (targets []*pipeline.Stream) {
	addImplicit := func(target string) {
		targets = append(targets, &pipeline.Stream{Name: target, Target: target, Output: true, Local: program.Placement == pipeline.Everywhere})
	}
	addImplicit(name + FaultsSuffix)
	if program.LateStream != "" {
		addImplicit(program.LateStream)
	}
	for _, s := range program.Streams {
		switch {
		case !s.Input && !s.Output && !s.Table: // the stream exists only inside the program
		case s.Sink.Kind == pipeline.ToLog:
			addImplicit(name + LogSuffix)
		case s.Sink.Kind == pipeline.ToHTTP, s.Sink.Kind == pipeline.ToQuery:
			addImplicit(name + OutboxSuffix)
		case s.Sink.Kind == pipeline.ToMQTT:
			addImplicit(stream.TopicsStream)
		default:
			targets = append(targets, s)
		}
	}
	return targets
}

// FindTarget finds the stream or table of a program in a fabric, or the collection whose changes it reads. If there is none, it finds
// whatever else has the name.
func FindTarget(f *fabric.Fabric, s *pipeline.Stream) (*fabric.Collection, bool) {
	if s.Table || s.ChangesOf != "" {
		return f.Collection(cmp.Or(s.ChangesOf, s.Target))
	}
	return f.FindStream(s.Target)
}

// AddSources records the lineage of a pipeline's implicit streams (faults, late events, log and outbox) for access control. The "sources" of a
// stream are the collections and streams whose data it may contain, and a reader of the stream needs permission to read them too.
// The source stream.WorkerSource+name stands for the pipeline's program text.
func (d *Definition) AddSources(ctx context.Context, f *fabric.Fabric, program *pipeline.Program) error {
	name := d.Name
	var inputs, tables []string
	sinks := map[string]bool{}
	for _, s := range program.Streams {
		switch {
		case s.Table:
			tables = append(tables, s.Target)
		case s.Input:
			inputs = append(inputs, d.StreamName(f, s.Target))
		case s.Output:
			sinks[string(s.Sink.Kind)] = true
		}
	}
	data := slices.Concat(inputs, tables)
	if err := addConnectorSources(ctx, f, name, program, data); err != nil {
		return err
	}
	outboxSources := data
	if sinks[string(pipeline.ToHTTP)] {
		outboxSources = append(slices.Clip(data), stream.WorkerSource+name) // addresses and headers are part of the program
	}
	faultsSources := outboxSources
	if sinks[string(pipeline.ToQuery)] {
		faultsSources = append(slices.Clip(outboxSources), stream.AllData) // the error of a saved query can quote anything that it reads
	}
	err := errors.Join(stream.AddSources(ctx, f, name+FaultsSuffix, faultsSources...), stream.AddSources(ctx, f, program.LateStream, inputs...))
	if sinks[string(pipeline.ToLog)] {
		err = errors.Join(err, stream.AddSources(ctx, f, name+LogSuffix, data...))
	}
	if sinks[string(pipeline.ToHTTP)] || sinks[string(pipeline.ToQuery)] {
		err = errors.Join(err, stream.AddSources(ctx, f, name+OutboxSuffix, outboxSources...))
	}
	return err
}

// addConnectorSources is AddSources for the streams that buffer the messages of links, or the replies to HTTP requests and saved queries.
// data names the input streams and tables of the program.
func addConnectorSources(ctx context.Context, f *fabric.Fabric, name string, program *pipeline.Program, data []string) (err error) {
	for _, s := range program.Streams {
		switch {
		case s.Input && s.ReplySinkKind() == pipeline.ToQuery:
			err = errors.Join(err, stream.AddSources(ctx, f, s.Target, stream.AllData))
		case s.Input && (s.HasLink() || s.ReplySinkKind() != ""):
			err = errors.Join(err, stream.AddSources(ctx, f, s.Target, stream.WorkerSource+name)) // the messages are fetched with the program's credentials
		}
	}
	for _, s := range program.Streams { // a second pass, because stream.AddSources also copies the sources that the inputs got above
		if s.Input && s.ReplySinkKind() != "" || s.Output && s.HasLink() {
			err = errors.Join(err, stream.AddSources(ctx, f, s.Target, data...))
		}
	}
	return err
}
