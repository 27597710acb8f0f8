package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// endpoint describes a stream or table of the program. External ones are identified by their name in the program, because an
// address can contain a credential.
func (d *Definition) endpoint(use compute.Use, s *pipeline.Stream) compute.Endpoint {
	e := compute.Endpoint{Use: use, Kind: compute.KindStream, Name: s.Target}
	switch {
	case s.Table:
		e.Kind = compute.KindCollection
	case s.ChangesOf != "":
		e.Kind, e.Name = compute.KindCollection, s.ChangesOf
	case s.Kafka() != nil:
		e.Kind, e.Name = "kafka", s.Name
	case s.Remote() != nil:
		e.Kind, e.Name = string(s.Remote().Protocol), s.Name
	case s.Sink.Kind == pipeline.ToLog:
		e.Name = d.Name + LogSuffix
	case s.Sink.Kind != "":
		e.Kind, e.Name = string(s.Sink.Kind), s.Name
	}
	return e
}

// lateEndpoint describes the stream that receives the program's late events.
func lateEndpoint(program *pipeline.Program) compute.Endpoint {
	return compute.Endpoint{Use: compute.Output, Kind: compute.KindStream, Name: program.LateStream}
}

// Connections lists what a pipeline reads and writes, with traffic counts. backlog is the total for all inputs.
func (d *Definition) Connections(traffic *compute.Traffic, plan *flow.Plan, progress *Progress, backlog int64) (out []compute.Connection) {
	counts := map[compute.Endpoint]uint64{}
	for _, c := range traffic.Connections(d.Name, d.id) {
		counts[c.Endpoint] = c.Count
	}
	add := func(e compute.Endpoint, backlog int64) {
		if !slices.ContainsFunc(out, func(c compute.Connection) bool { return c.Endpoint == e }) {
			out = append(out, compute.Connection{Endpoint: e, Count: counts[e], Backlog: backlog})
		}
	}
	for _, s := range plan.Inputs {
		waiting := progress.inputBacklogs[s.Target]
		if s.Target == d.SubscribedStream(plan) {
			waiting = backlog - progress.Backlog // progress.Backlog is the total of the other inputs
		}
		add(d.endpoint(compute.Input, s), waiting)
	}
	for _, s := range plan.Program.Streams {
		if len(s.LookupFields()) > 0 {
			add(d.endpoint(compute.Lookup, s), 0)
		}
		if s.Output {
			add(d.endpoint(compute.Output, s), 0)
		}
	}
	if plan.Program.LateStream != "" {
		add(lateEndpoint(plan.Program), 0)
	}
	return out
}

// stepTraffic is what one step (one transaction of a pipeline) has read and written.
type stepTraffic struct {
	events []flow.Event
	rows   []flow.Row
	late   int
}

// addTo counts a committed step. It has to run before the next step reuses the slices.
func (s *stepTraffic) addTo(t *compute.Traffic, p *Program) {
	d, events, rows := &p.def, make([]int, len(p.plan.Inputs)), map[*pipeline.Stream]int{}
	for i := range s.events {
		events[s.events[i].Input]++
	}
	for i := range s.rows {
		if s.rows[i].Refused == nil {
			rows[s.rows[i].Into]++
		}
	}
	for input, n := range events {
		t.Add(d.Name, d.id, d.endpoint(compute.Input, p.plan.Inputs[input]), n)
	}
	for into, n := range rows {
		t.Add(d.Name, d.id, d.endpoint(compute.Output, into), n)
	}
	if p.plan.Program.LateStream != "" {
		t.Add(d.Name, d.id, lateEndpoint(p.plan.Program), s.late)
	}
}
