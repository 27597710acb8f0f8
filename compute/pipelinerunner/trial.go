package pipelinerunner

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Trial is the result of a dry run, in which the author of a streaming SQL program tries it on sample messages. The run writes nothing.
type Trial struct {
	Reads    string   // the program's inputs; see InputNames
	Writes   []string // its outputs; see OutputNames
	Rows     []TrialRow
	Faults   []TrialFault
	Late     int64    // events that came after their window had closed
	Omitted  int      // the number of rows beyond maxTrialBytes
	Warnings []string // effects of a deployment that its author may not expect
	bytes    int
}

// TrialRow is a row that the program would have written.
type TrialRow struct {
	Into  string // the name of a stream, or of a collection if Table is set
	Table bool
	Time  int64 // its event time, in Unix milliseconds
	Text  []byte
}

// TrialFault is a message that the program cannot handle or, if Message is -1, a row that it cannot compute.
type TrialFault struct {
	Message int
	Error   string
}

// TrialInput is what a trial runs a program with.
type TrialInput struct {
	// Parent is for a trial in a region, a separate store for the rows that only certain locations may hold. It is a snapshot of the
	// fabric-wide collections, in which joins look for a table that View lacks. It may be nil.
	Parent    *fabric.View
	Messages  []TrialMessage
	Documents value.Value  // arrays by table; joins find them in place of the stored documents with the same key
	View      *fabric.View // the snapshot that joins read
	Now       int64        // Unix milliseconds
	Random    func() uint64
	Env       compute.Env // for the functions of the program

	// ShardedTables are read through OpenShards instead of View.
	ShardedTables []string
	OpenShards    OpenShards
	CPUSlot       rows.Turn
}

// TrialMessage is a message of a trial.
type TrialMessage struct {
	Stream    string // needed if the program has several inputs
	Key       string
	EventTime int64 // Unix milliseconds; 0 for none
	Due       int64 // likewise
	Payload   []byte
}

const (
	trialStepMessages = 20      // the messages between two checks for cancellation
	maxTrialBytes     = 1 << 20 // limits the total size of the rows that a trial keeps
)

// trialHorizon is how far a trial advances the time, in milliseconds. By then all windows have closed and all patterns have timed out.
const trialHorizon = 10 * 365 * 24 * int64(time.Hour/time.Millisecond)

// Run passes messages through a program, and adds the rows and faults to the trial. It then advances the time until the windows of the program close.
func (t *Trial) Run(ctx context.Context, plan *flow.Plan, in TrialInput) (err error) {
	messages, run, now := in.Messages, plan.NewTrial(), in.Now
	step := flow.Step{Now: now, Upto: now, Random: in.Random, Location: in.Env.Location, Find: in.findStored}
	shards := attachShards(ctx, in.OpenShards, in.CPUSlot, in.ShardedTables, &step)
	defer func() {
		if failed := shards.end(); failed != nil {
			err = errcode.From(failed)
		}
	}()
	step.Find = trialTables{step.Find, in.Documents}.find
	var events []flow.Event
	for i := range messages {
		m := &messages[i]
		input, err := inputOf(plan, m)
		if err != nil {
			return err
		}
		from := plan.Inputs[input]
		events = append(events, flow.Event{Input: input, At: now, Index: uint32(i), Time: m.EventTime, Due: m.Due,
			Topic: stream.TopicOf(from.Target, m.Key), Payload: asChangeEvent(from, m.Payload)})
	}
	t.Warnings = slices.Concat(t.Warnings, absentFields(plan, events), skippedTopics(plan, events))
	// Upto is the time up to which the input is complete. The first pass feeds the messages, and the second closes the windows.
	for _, upto := range []int64{now, now + trialHorizon} {
		for step.Upto = upto; ; {
			if ctx.Err() != nil {
				return errcode.Fail(errcode.DeadlineExceeded, "the trial took too long, after %d of %d messages: send fewer messages, or make windows and joins narrower", len(messages)-len(events), len(messages))
			}
			step.Events = events[:min(len(events), trialStepMessages)]
			scripts := attachScripts(ctx, &in.Env, "", plan.Program, &step) // lets the step call the program's user-defined functions
			step.Unread = withSources(nil, events[len(step.Events):])       // sources with messages left must not count as idle
			r := run.Do(&step)
			if scripts.err != nil {
				return errcode.From(scripts.err)
			}
			t.add(r, slices.Concat(step.Events, r.Released))
			if events = events[r.Consumed:]; !r.More && len(events) == 0 { // a step that reaches its size limits consumes only some events
				break
			}
		}
	}
	t.Late = int64(run.Late)
	return nil
}

// absentFields returns a warning for each input with declared fields that appear in none of its JSON object messages.
func absentFields(plan *flow.Plan, events []flow.Event) (warnings []string) {
	for i, in := range plan.Inputs {
		if in.ChangesOf != "" {
			continue
		}
		var absent []pipeline.Field
		for k, f := range in.Fields {
			if !in.Topic.Sets(k) { // the field comes from the payload, not from the topic
				absent = append(absent, f)
			}
		}
		sawObject := false
		for _, e := range events {
			if e.Input != i || in.MapsMessages() {
				continue
			}
			if doc, err := value.Parse(e.Payload, value.DefaultLimits); err == nil && doc.Kind() == value.KindObject {
				sawObject = true
				absent = slices.DeleteFunc(absent, func(f pipeline.Field) bool { _, ok := doc.Get(f.Name); return ok })
			}
		}
		var names []string
		for _, f := range absent {
			names = append(names, f.Name)
		}
		if sawObject && len(names) > 0 {
			warnings = append(warnings, "no message of "+in.Target+" has these fields, so they are null: "+strings.Join(names, ", "))
		}
	}
	return warnings
}

// asChangeEvent turns a document into the event of its insertion, for an input that reads a collection. It leaves a change event as it is.
func asChangeEvent(in *pipeline.Stream, payload []byte) []byte {
	doc := value.Lazy(payload)
	if in.ChangesOf == "" || doc.Kind() != value.KindObject {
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

// inputOf returns the index of the input that a message belongs to.
func inputOf(plan *flow.Plan, m *TrialMessage) (int, error) {
	if len(plan.Inputs) == 1 {
		return 0, nil
	}
	i := slices.IndexFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target == m.Stream })
	if i < 0 {
		return 0, errcode.Fail(errcode.BadParameter, "the program reads %q: name the stream of each message, as in \"properties\": {\"stream\": \"readings\"}", InputNames(plan))
	}
	return i, nil
}

// add appends the result of a step. events are those that its faults index.
func (t *Trial) add(r flow.Result, events []flow.Event) {
	for i := range r.Rows {
		row := &r.Rows[i]
		if t.bytes += len(row.Text); t.bytes > maxTrialBytes {
			t.Omitted++
			continue
		}
		t.Rows = append(t.Rows, TrialRow{Into: row.Into.Target, Table: row.Into.Table, Time: row.Time, Text: row.Text})
	}
	for _, f := range r.Faults {
		if f.Event >= 0 {
			f.Event = int(events[f.Event].Index)
		}
		t.Faults = append(t.Faults, TrialFault{f.Event, f.Err.Error()})
	}
}

// findStored implements flow.Step.Find for the stored documents.
func (in *TrialInput) findStored(table, field string, want value.Value, visit func(doc value.Value) bool) (indexed bool, err error) {
	v := in.View
	if _, exists := v.Collection(table); !exists && in.Parent != nil {
		v = in.Parent
	}
	return Tables{View: v}.Find(table, field, want, visit)
}

// trialTables finds the documents that a trial joins. A table that does not exist is empty.
type trialTables struct {
	findStored    func(table, field string, want value.Value, visit func(value.Value) bool) (bool, error)
	testDocuments value.Value // documents by table, which take the place of stored ones with the same key
}

// find implements flow.Step.Find.
func (t trialTables) find(table, field string, want value.Value, visit func(doc value.Value) bool) (indexed bool, err error) {
	testDocuments, _ := t.testDocuments.Get(table)
	if field == flow.KeysAfter && len(testDocuments.Items()) > 0 { // a scan of a key range is not offered, because the test documents can have any keys
		return false, nil
	}
	for _, doc := range testDocuments.Items() {
		if actual, _ := doc.Get(field); (field == "" || value.Equal(actual, want)) && !visit(doc) {
			return true, nil
		}
	}
	keyOf := func(doc value.Value) string { key, _ := doc.Get("_key"); return region.BareKey(key.Str()) }
	indexed, err = t.findStored(table, field, want, func(stored value.Value) bool {
		key := keyOf(stored)
		return slices.ContainsFunc(testDocuments.Items(), func(doc value.Value) bool { return keyOf(doc) == key }) || visit(stored)
	})
	if fabric.CodeOf(err) == fabric.CollectionNotFound {
		return true, nil
	}
	return indexed, err
}
