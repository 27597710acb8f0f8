package api

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// The sources of a derived stream are recorded before anything is copied into it. They stay until the stream is dropped, because its messages
// outlive the subscription, function or pipeline that made them.

// addSources records sources of a stream, together with their own sources, which may be dropped first. It does nothing when there is no such stream.
func addSources(ctx context.Context, f *fabric.Fabric, stream string, sources ...string) error {
	in, ok := f.Collection(stream)
	if !ok || in.Stream == nil {
		return nil
	}
	all := slices.Clone(sources)
	for _, source := range sources {
		if from, ok := f.Collection(source); ok {
			all = append(all, sourcesOf(from)...)
		}
	}
	added := map[string]string{}
	for _, source := range all {
		if source != stream && in.Extra[extraSource+source] == "" {
			added[extraSource+source] = "true"
		}
	}
	if len(added) == 0 {
		return nil
	}
	return f.SchemaUpdate(ctx, fabric.SetProperties(stream, fabric.Properties{Extra: added}))
}

// ensureDerived creates a stream for copies of the messages of another one, unless it exists, and records that source.
func ensureDerived(ctx context.Context, f *fabric.Fabric, name string, local bool, source string) error {
	if err := ensureDeadLetters(ctx, f, name, local); err != nil {
		return err
	}
	return addSources(ctx, f, name, source)
}

// mayDerive refuses a stream with other messages as a dead-letter stream, unless the caller administers it: its present readers could lose access.
func mayDerive(c *Call, stream string) error {
	if c.Rights.Collection(stream).Right().Has(policy.Admin) {
		return nil
	}
	v := c.Fabric.View()
	defer shut(v)
	in, ok := v.Collection(stream)
	if !ok || in.Stream == nil || len(sourcesOf(in)) > 0 {
		return nil
	}
	first, next, err := v.Bounds(in)
	if err != nil || first == next {
		return orNil(err)
	}
	return Fail(Forbidden, "the stream %s has other messages, and dead letters would close it to all who cannot read their source: "+
		"name a new or empty stream, or declare the subscription with the right to admin this one", quote(stream))
}

// addPipelineSources records the sources of the streams in which a pipeline keeps faults, late events, log lines and requests.
func addPipelineSources(ctx context.Context, f *fabric.Fabric, name string, program *pipeline.Program) error {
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
	requests := data
	if sinks[string(pipeline.ToHTTP)] {
		requests = append(slices.Clip(data), workerSource+name) // addresses and headers are part of the program
	}
	faults := requests
	if sinks[string(pipeline.ToQuery)] {
		faults = append(slices.Clip(requests), allData) // the error of a saved query can quote anything that it reads
	}
	err := errors.Join(addSources(ctx, f, name+pipelineFaults, faults...), addSources(ctx, f, program.Late, inputs...))
	if sinks[string(pipeline.ToLog)] {
		err = errors.Join(err, addSources(ctx, f, name+pipelineLog, data...))
	}
	if sinks[string(pipeline.ToHTTP)] || sinks[string(pipeline.ToQuery)] {
		err = errors.Join(err, addSources(ctx, f, name+pipelineRequests, requests...))
	}
	return err
}

// functionSources are those of the requests and timers of a function: its code, and anything that it has read.
func functionSources(name string) []string { return []string{allData, workerSource + name} }

// addSources records the sources of the streams that belong to a trigger.
func (t *trigger) addSources(ctx context.Context) error {
	if t.sends || t.stream == t.function+timersEnd {
		if err := addSources(ctx, t.fabric, t.stream, functionSources(t.function)...); err != nil {
			return err
		}
	}
	return addSources(ctx, t.fabric, t.faults, t.stream)
}

// sourceSweep records the sources of streams that have none yet: an earlier version has made them, or a user has dropped and created them again.
type sourceSweep struct {
	service *Service
	swept   map[*fabric.Fabric]*schema.Schema // as it was at the last complete sweep
}

// run sweeps the fabrics whose schema has changed. One that fails is swept again the next time.
func (s *sourceSweep) run(ctx context.Context, fabrics []PipelineFabric) {
	swept := make(map[*fabric.Fabric]*schema.Schema, len(fabrics))
	for _, in := range fabrics {
		before, now := s.swept[in.Fabric], fabric.SchemaOf(in.Fabric)
		if swept[in.Fabric] = before; before == now || in.Fabric.WritesRefused() != nil {
			continue
		}
		err := s.sweepWorkers(ctx, in)
		if err == nil && before == nil {
			err = sweepSubscriptions(ctx, in.Fabric)
		}
		if err == nil {
			swept[in.Fabric] = now
		} else if ctx.Err() == nil {
			s.service.pipelines.log.Warn("the sources of derived streams are not recorded yet; the location tries again", "fabric", in.Name, "error", err)
		}
	}
	s.swept = swept
}

func (s *sourceSweep) sweepWorkers(ctx context.Context, in PipelineFabric) error {
	pipelines, err := pipelinesIn(in.Fabric)
	for i := range pipelines {
		if program, unknown := pipeline.Read(pipelines[i].text); unknown == nil { // a later version records its own
			err = errors.Join(err, addPipelineSources(ctx, in.Fabric, pipelines[i].name, program))
		}
	}
	functions, failed := function.All(in.Fabric)
	for i := range functions {
		for _, t := range FunctionsOf(s.service).triggers(&FunctionFabric{Tenant: in.Tenant, Name: in.Name, Fabric: in.Fabric}, &functions[i]) {
			err = errors.Join(err, t.addSources(ctx))
		}
	}
	return errors.Join(err, failed)
}

// sweepSubscriptions records the sources of all dead-letter streams.
func sweepSubscriptions(ctx context.Context, f *fabric.Fabric) (err error) {
	v := f.View()
	defer shut(v)
	for _, in := range v.Collections() {
		if in.Stream == nil {
			continue
		}
		var deadLetters []string
		err = errors.Join(err, v.Positions(&in, func(p fabric.Position) bool {
			if record, unknown := readSubscription(p.Data); unknown == nil {
				deadLetters = append(deadLetters, record.DeadLetter)
			}
			return true
		}))
		err = errors.Join(err, eachGlobal(&storedStream{fabric: f, core: f.Core(), name: in.Name, id: in.ID()}, func(g *global, _ string) error {
			deadLetters = append(deadLetters, g.spec.DeadLetter)
			return nil
		}))
		for _, name := range deadLetters {
			err = errors.Join(err, addSources(ctx, f, name, in.Name))
		}
	}
	return err
}
