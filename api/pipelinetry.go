package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// PipelineTrial is what a program makes of messages, when nothing of it is written.
type PipelineTrial struct {
	Reads    string
	Writes   []string
	Rows     []TriedRow
	Faults   []TriedFault
	Late     int64    // events that came after their window had closed
	Omitted  int      // rows beyond trialBytes
	Warnings []string // what a deployment means that its author may not expect
	bytes    int
}

// TriedRow is a row that the program would have written.
type TriedRow struct {
	Into  string // a stream, or with Table a collection
	Table bool
	Time  int64 // of the event that it is, in Unix milliseconds
	Text  []byte
}

// TriedFault is a message that the program cannot handle, or with Message -1 a row that it cannot make.
type TriedFault struct {
	Message int
	Error   string
}

// Limits of trials.
const (
	trialMost   = 1000 // messages
	trialStep   = 20   // messages, after which a trial sees that its caller is gone
	trialWithin = 20 * time.Second
)

// trialLater is how much later a trial looks again, in milliseconds: by then all windows have closed, and what has not come is absent.
const trialLater = 10 * 365 * 24 * int64(time.Hour/time.Millisecond)

// Try runs a program for messages, and then lets the time pass until its windows close. Without messages it only checks the program. Joins find the documents
// that are given, by table and key, before those of the fabric. The caller needs the rights of a deployment.
func (p Pipelines) Try(ctx context.Context, c *Call, text string, messages []StreamMessage, given value.Value) (PipelineTrial, error) {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return PipelineTrial{}, Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	if len(messages) > trialMost {
		return PipelineTrial{}, Fail(BadParameter, "%d messages are more than a trial takes: give at most %d", len(messages), trialMost)
	}
	plan, err := planOf(text)
	if err != nil {
		return PipelineTrial{}, Fail(PipelineInvalid, "%v", err)
	}
	for _, s := range neededBy("", plan.Program) {
		if name := cmp.Or(s.Of, s.Target); hidden(name) {
			return PipelineTrial{}, Fail(BadParameter, "%s is of the system", quote(name))
		}
	}
	out := PipelineTrial{Reads: readsOf(plan), Writes: targetsOf(plan), Warnings: createdNames(c, plan.Program)}
	if len(messages) == 0 {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, trialWithin)
	defer cancel()
	v := c.Fabric.View()
	defer shut(v)
	tables := joinedTables{view: v, given: given, trial: true}
	run, now := plan.New(), p.service.Now()
	step := flow.Step{Now: now, Upto: now, Random: p.service.globals.rand.Uint64, Find: tables.find}
	var events []flow.Event
	for i := range messages {
		m := &messages[i]
		input, err := triedInput(plan, m)
		if err != nil {
			return PipelineTrial{}, err
		}
		events = append(events, flow.Event{Input: input, At: now, Time: m.EventTime, Payload: changeOf(plan.Inputs[input], m.Payload)})
	}
	out.Warnings = append(out.Warnings, absentFields(plan, events)...)
	for _, upto := range []int64{now, now + trialLater} {
		for step.Upto = upto; ; {
			if ctx.Err() != nil {
				return PipelineTrial{}, Fail(DeadlineExceeded, "the trial took too long, after %d of %d messages: give fewer of them, or make windows and joins narrower", len(messages)-len(events), len(messages))
			}
			step.Events = events[:min(len(events), trialStep)]
			r := run.Do(&step)
			out.add(r, len(messages)-len(events))
			if events = events[r.Taken:]; !r.More && len(events) == 0 {
				break
			}
		}
	}
	out.Late = int64(run.Late)
	c.saw(c.Fabric.Seen())
	return out, nil
}

// absentFields names, for each stream that gets objects, the declared fields that none of them has.
func absentFields(plan *flow.Plan, events []flow.Event) (warnings []string) {
	for i, in := range plan.Inputs {
		if in.Of != "" {
			continue
		}
		absent, tried := slices.Clone(in.Fields), false
		for _, e := range events {
			if e.Input != i {
				continue
			}
			if doc, err := value.Parse(e.Payload, value.DefaultLimits); err == nil && doc.Kind() == value.KindObject {
				tried = true
				absent = slices.DeleteFunc(absent, func(f pipeline.Field) bool { _, has := doc.Get(f.Name); return has })
			}
		}
		var names []string
		for _, f := range absent {
			names = append(names, f.Name)
		}
		if tried && len(names) > 0 {
			warnings = append(warnings, "no message of "+in.Target+" has these fields, so they are null: "+strings.Join(names, ", "))
		}
	}
	return warnings
}

// changeOf makes the message of a change of a document that was inserted, where the program reads a collection. It may be one already.
func changeOf(in *pipeline.Stream, payload []byte) []byte {
	doc := value.Lazy(payload)
	if in.Of == "" || doc.Kind() != value.KindObject {
		return payload
	}
	kind, _ := doc.Get("type")
	_, after := doc.Get("after")
	_, before := doc.Get("before")
	if kind.Kind() == value.KindString && (after || before) {
		return payload
	}
	return value.AppendJSON(nil, value.Object(value.Member{Name: "type", Value: value.String("insert")}, value.Member{Name: "after", Value: doc}))
}

// triedInput finds the stream of a message. Where there are several, its property "stream" names it.
func triedInput(plan *flow.Plan, m *StreamMessage) (int, error) {
	if len(plan.Inputs) == 1 {
		return 0, nil
	}
	name, _ := m.Properties.Get("stream")
	i := slices.IndexFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target == name.Str() })
	if i < 0 {
		return 0, Fail(BadParameter, "the program reads %q: say which stream a message is of, as in \"properties\": {\"stream\": \"readings\"}", readsOf(plan))
	}
	return i, nil
}

// add takes in what a step gave, whose first event is that of a message.
func (t *PipelineTrial) add(r flow.Result, first int) {
	for i := range r.Rows {
		row := &r.Rows[i]
		if t.bytes += len(row.Text); t.bytes > trialBytes {
			t.Omitted++
			continue
		}
		t.Rows = append(t.Rows, TriedRow{Into: row.Into.Target, Table: row.Into.Table, Time: row.Time, Text: row.Text})
	}
	for _, f := range r.Faults {
		if f.Event >= 0 {
			f.Event += first
		}
		t.Faults = append(t.Faults, TriedFault{f.Event, f.Err.Error()})
	}
}

// readsOf names the streams that a program reads.
func readsOf(plan *flow.Plan) string {
	var reads []string
	for _, s := range plan.Inputs {
		reads = append(reads, s.Target)
	}
	return strings.Join(reads, ", ")
}

// targetsOf names the streams and collections that a program writes.
func targetsOf(plan *flow.Plan) (out []string) {
	for _, s := range plan.Program.Streams {
		if s.Output {
			out = append(out, s.Target)
		}
	}
	return out
}
