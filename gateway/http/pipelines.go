package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/value"
)

// This file has the HTTP handlers that manage pipelines. A pipeline is a streaming SQL program, such as "count the orders per
// minute", that continuously reads message streams and writes rows to streams or collections.

// pipelines returns the protocol-independent service that the handlers call.
func (q *request) pipelines() pipelines.Verbs { return pipelines.Of(q.server.service) }

// pipelineValue returns the JSON object for a pipeline: its definition and its progress.
func pipelineValue(p *pipelines.Info) value.Value {
	count := func(name string, n int64) value.Member { return member(name, value.Int(n)) }
	partitions := each(p.Partitions, func(s *api.PartitionInfo) value.Value {
		return withState(&s.State,
			str("name", s.Name),
			str("home", s.Home), // the location that runs the partition
			count("backlog", s.Backlog),
			str("waits", s.BlockedReason),
			count("events", int64(s.State.Counts.Events)),
			count("rows", int64(s.State.Counts.Rows)),
			count("faults", int64(s.State.Counts.Faults)))
	})
	return withState(&p.State,
		str("name", p.Name),
		str("text", p.Text), // the SQL source
		str("user", p.User),
		str("deployed", isoTime(p.Deployed)),
		member("active", value.Bool(p.Active)),
		str("reads", p.Reads),
		member("writes", textArray(p.Writes)),
		str("placement", p.Placement), // how the work is divided among locations
		str("faultStream", p.Faults),  // the dead-letter stream
		str("waits", p.BlockedReason),
		count("events", int64(p.Counts.Events)),
		count("rows", int64(p.Counts.Rows)),
		count("late", int64(p.Counts.Late)),
		count("faults", int64(p.Counts.Faults)),
		count("faultMessages", p.FaultMessages), // the messages in the dead-letter stream
		count("backlog", p.Backlog),
		count("missed", p.Missed),
		member("slices", partitions),
		member("locations", textArray(p.Locations)), // where it may run; empty for anywhere
		member("warnings", textArray(p.Warnings)),
		member("created", textArray(p.Created)),    // the streams and collections that deploying it created
		member("regional", value.Bool(p.Regional)), // it runs in the geographic regions that store its input
		member("connections", each(p.Connections, connectionValue)))
}

// connectionValue returns the JSON object for something that a pipeline or function reads or writes.
func connectionValue(c *api.Connection) value.Value {
	return value.Object(str("use", string(c.Use)), str("kind", c.Kind), str("name", c.Name),
		member("count", value.Int(int64(c.Count))), member("backlog", value.Int(c.Backlog)))
}

// withState returns a JSON object with the given fields, plus the state size and the event-time watermark of a pipeline or partition.
// "heldBy" names the input that holds the watermark back.
func withState(s *pipelines.State, members ...value.Member) value.Value {
	members = append(members, member("bytes", value.Int(s.Bytes)), member("watermark", value.Int(s.Watermark)), member("stateLost", value.Bool(s.Lost)))
	if s.HeldBy.Stream != "" {
		members = append(members, member("heldBy", value.Object(str("stream", s.HeldBy.Stream), str("location", s.HeldBy.Location))))
	}
	return value.Object(members...)
}

func (q *request) listPipelines() error {
	list, err := q.pipelines().List(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(list, pipelineValue))
}

// deployPipeline creates or updates the pipeline that the path names. A body with only "active" resumes or stops it instead.
func (q *request) deployPipeline() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	r := pipelines.DeployRequest{Name: q.path.at(1), Active: f.flag("active", true), Locations: f.texts("locations"), Restart: f.flagOr("restart")}
	hasActive := f.flagOr("active") != nil
	onlyActive := hasActive && len(body.Members()) == 1
	if !onlyActive {
		r.Text = f.want("text")
	}
	var p pipelines.Info
	switch {
	case f.err != nil:
		return f.err
	case onlyActive && r.Active:
		p, err = q.pipelines().Resume(q.ctx, &q.call, r.Name)
	case onlyActive:
		p, err = q.pipelines().Stop(q.ctx, &q.call, r.Name)
	default:
		p, err = q.pipelines().Deploy(q.ctx, &q.call, r)
	}
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, pipelineValue(&p))
}

// movePipeline changes which locations may run the pipeline that the path names.
func (q *request) movePipeline() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	locations := f.texts("locations")
	if f.err == nil && locations == nil {
		f.fail("locations is missing; use [] to run the pipeline at all locations")
	}
	if f.err != nil {
		return f.err
	}
	p, err := q.pipelines().Move(q.ctx, &q.call, q.path.at(1), locations)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, pipelineValue(&p))
}

func (q *request) getPipeline() error {
	p, err := q.pipelines().Get(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, pipelineValue(&p))
}

func (q *request) dropPipeline() error {
	if err := q.pipelines().Drop(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.definitionChanged(member("result", value.Bool(true)))
}
