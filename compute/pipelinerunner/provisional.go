package pipelinerunner

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a streaming SQL program) may be unable to close a window because a location is unreachable. With @App:provisional it then emits
// early results, provisional rows, and later replaces or retracts them. It remembers these rows in its state, which is stored with its
// subscription to the input stream. Deleting that subscription too early would leave them uncorrected forever.

// CheckDrop refuses to discard the subscription of a pipeline that has provisional rows, or may still emit some. The drop cannot retract them
// itself: one location processes each partition of the input, only it can retract that partition's rows, and it may be unreachable.
//
// A pipeline that each location runs independently ("everywhere") needs no check: see retractLocalRows.
func CheckDrop(f *fabric.Fabric, d *Definition) error {
	plan, err := Compile(d.Text)
	if err != nil || d.SubscribedStream(plan) == "" {
		return nil // allow dropping a program that only a newer release can compile
	}
	return checkDiscard(f, d, plan, "the pipeline cannot be dropped, or lose all its inputs,")
}

// CheckStreamDrop applies CheckDrop to the pipelines that subscribe to a stream, because dropping the stream deletes their
// subscriptions and state. It does nothing if name is not a stream.
func CheckStreamDrop(f *fabric.Fabric, name string) error {
	if coll, exists := f.Collection(name); !exists || coll.Stream == nil {
		return nil
	}
	v := f.View()
	all, err := list(v)
	if closeView(v); err != nil {
		return errcode.From(err)
	}
	for i := range all {
		d := &all[i]
		plan, err := Compile(d.Text)
		if err != nil || !f.Schema().SameStream(d.SubscribedName(f, plan), name) {
			continue
		}
		if err := checkDiscard(f, d, plan, "the pipeline "+errcode.Quote(d.Name)+" needs the stream "+errcode.Quote(name)); err != nil {
			return err
		}
	}
	return nil
}

// checkDiscard returns an error that begins with errorPrefix if discarding the state of a pipeline could leave provisional rows.
func checkDiscard(f *fabric.Fabric, d *Definition, plan *flow.Plan, errorPrefix string) error {
	stable := f.Core().Stable() // the writes that every location has; read first, so that the view includes them
	v := f.View()
	defer closeView(v)
	switch open, err := hasProvisionalRows(f, v, d.Name, d.SubscribedName(v, plan)); {
	case err != nil:
		return errcode.From(stream.Translate(err))
	case open:
		return errcode.Fail(errcode.BadParameter, "%s while it has provisional rows: deploy it without their queries, and let it run until it has retracted them", errorPrefix)
	case plan.Program.ProvisionalDelay > 0 && !d.Stopped:
		return errcode.Fail(errcode.BadParameter, "%s while it can emit provisional rows: stop it first, or deploy it without @App:provisional", errorPrefix)
	case plan.Program.ProvisionalDelay == 0 && !slices.ContainsFunc(d.earlierPrograms(), isProvisional):
		return nil
	}
	// A location that has not received the latest definition may still run one that emits provisional rows.
	switch stored, found, err := v.Get(Collection, d.Name); {
	case err != nil:
		return errcode.From(err)
	case found && !stable.Covers(stored.Stamp):
		return errcode.Fail(errcode.BadParameter, "%s while another location may emit provisional rows: try again when all locations have its last deployment", errorPrefix)
	}
	return nil
}

func isProvisional(text string) bool {
	program, err := pipeline.Read(text)
	return err == nil && program.ProvisionalDelay > 0
}

// hasProvisionalRows reports whether a partition has rows that it has neither replaced nor retracted.
func hasProvisionalRows(f *fabric.Fabric, v *fabric.View, name, subscribed string) (bool, error) {
	coll, exists := v.FindStream(subscribed)
	if !exists || coll.Stream == nil {
		return false, nil
	}
	s, err := partition.Lookup(stream.NewLog(f, subscribed, ""), SubscriptionPrefix+name)
	if errors.Is(err, delivery.ErrGone) {
		return false, nil
	}
	if err != nil || s == nil {
		return false, err
	}
	var rows []flow.Row
	var failed error
	tables := f.Streams().Tables()
	err = tables.Each(v, fabric.SubscriptionTable(fabric.SubscriptionKey(coll, s.Name), s.ID, ""), func(id fabric.TableID, _ int64) bool {
		var table *state.Table
		if table, failed = tables.Open(v, id); failed == nil {
			rows, failed = flow.TakeRetractions(table, 1)
			table.Discard()
		}
		return len(rows) == 0 && failed == nil
	})
	return len(rows) > 0, errors.Join(err, failed)
}

// retractionsPerCommit bounds the transactions of retractLocalRows.
const retractionsPerCommit = 1000

// retractLocalRows cleans up after a dropped pipeline that each location ran independently. stored is the document of this location's state.
// It returns a transaction that retracts some of the provisional rows, which is empty if none are left.
func retractLocalRows(f *fabric.Fabric, v *fabric.View, stored *fabric.Document) (t fabric.Transaction, err error) {
	id := localTable(stored.Key)
	table, err := f.Streams().Tables().Open(v, id)
	if err != nil {
		return t, err
	}
	rows, err := flow.TakeRetractions(table, retractionsPerCommit)
	if err != nil || len(rows) == 0 {
		return t, err
	}
	name, _ := value.Lazy(stored.Text).Get("name")
	kinds, _ := value.Lazy(stored.Text).Get("kinds")
	dropped, out := &Definition{streamKinds: kinds.Str()}, Output{maxMessageBytes: f.Limits().DocumentBytes}
	for i := range rows {
		// Depth is a hop count, whose limit stops loops between pipelines.
		if row := &rows[i]; !retractsInDroppedStream(v, dropped, row) && row.Depth < consumer.MaxDepth {
			m := rowMessage(row, withRevision(nextDepthProperties(row.Depth), name.Str(), partition.Whole().Name, row.Revision))
			_ = out.publish(dropped.StreamName(v, row.Into.Target), &m) // if it is too large, so was the provisional row
		}
	}
	fence := fabric.NewWrite(fabric.Update, reserved.PipelineStates, stored.Key, value.Object(value.Member{Name: "retracted", Value: value.String(rows[0].Revision.ID)}))
	fence.IfRev = stored.Rev() // of two concurrent cleanups, only one publishes these rows
	return fabric.Transaction{Writes: []fabric.Write{fence}, Messages: out.Messages(), Cells: []fabric.CellsWrite{{Table: id, Changes: table.Changes()}}}, nil
}
