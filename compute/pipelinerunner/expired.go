package pipelinerunner

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Retention can delete rows from a pipeline's outbox (its stream of pending sink calls) before they are sent. Each location
// deletes expired messages itself, and counts those that a subscription still needed. The rows of a disconnected location can
// expire before they are replicated, so each location reports its own count. It stores the count that it last reported in
// reserved.PipelineStates:
//
//	ID:expired  {"subscription": ID, "count": N}
const expiredSuffix = ":expired"

// watchExpired calls reportExpired until the context ends.
func (r *pipelineRun) watchExpired(ctx context.Context) {
	key := r.program.def.Name + expiredSuffix
	defer r.failures.Delete(key)
	for {
		if err := r.reportExpired(ctx); err != nil && ctx.Err() == nil && r.Fabric.WritesRefused() == nil {
			r.Log.Warn("the expired rows of an outbox cannot be reported yet", "pipeline", r.program.def.Name, "error", err)
			r.failures.Store(key, err)
		} else {
			r.failures.Delete(key)
		}
		if env.Sleep(ctx, r.Clock, outbox.ExpiryCheckInterval) != nil {
			return
		}
	}
}

// reportExpired publishes a fault (dead letter) if unsent rows have expired since the last report.
func (r *pipelineRun) reportExpired(ctx context.Context) error {
	d := &r.program.def
	t, err := r.expiredReport()
	if err != nil || len(t.Writes) == 0 {
		return err
	}
	// AddSources records whose data the stream of faults may contain, because its readers need permission to read that too.
	if err := errors.Join(reserved.Ensure(ctx, r.Fabric, reserved.PipelineStates), d.AddSources(ctx, r.Fabric, r.program.plan.Program)); err != nil {
		return err
	}
	_, err = r.Fabric.Commit(ctx, t)
	return err
}

// expiredReport returns the transaction of reportExpired, which is empty if there is nothing to report. It fails to commit after a concurrent report.
func (r *pipelineRun) expiredReport() (t fabric.Transaction, err error) {
	d, v := &r.program.def, r.Fabric.View()
	defer closeView(v)
	w, count, err := unreportedExpiries(r.Fabric, v, d)
	if err != nil || count == 0 {
		return t, err
	}
	out := Output{pipeline: d.Name, maxMessageBytes: r.program.maxMessageBytes}
	if d.Scope.Regional() {
		out.owners = []string{fabric.SubjectsEnd} // no erasure has to wait for this fault
	}
	out.addFault(0, "rows have expired before they reached their sinks: to outlast longer outages, raise the retention of the stream "+d.Name+OutboxSuffix,
		value.Member{Name: "expired", Value: value.Int(count)}, value.Member{Name: "location", Value: value.String(r.Location)})
	return fabric.Transaction{Writes: []fabric.Write{w}, Messages: out.Messages()}, nil
}

// unreportedExpiries counts the unsent rows that have expired since the last report. The write marks them as reported.
func unreportedExpiries(f *fabric.Fabric, v *fabric.View, d *Definition) (w fabric.Write, count int64, err error) {
	id, count, err := outbox.CountExpired(v, stream.NewLog(f, d.Name+OutboxSuffix, ""), d.outboxSubscription())
	if err != nil || count == 0 {
		return w, 0, err
	}
	w = fabric.NewWrite(fabric.Insert, reserved.PipelineStates, d.id+expiredSuffix,
		value.Object(value.Member{Name: "count", Value: value.Int(count)}, value.Member{Name: "subscription", Value: value.String(id)}))
	if _, exists := v.Collection(w.Collection); exists {
		stored, found, err := v.Get(w.Collection, w.Key)
		if err != nil {
			return w, 0, err
		}
		if found {
			w.Op, w.IfRev = fabric.Replace, stored.Rev()
			count -= reportedCount(value.Lazy(stored.Text), id)
		}
	}
	return w, max(count, 0), nil
}

// reportedCount returns the stored count, unless it is that of an earlier subscription.
func reportedCount(doc value.Value, subscriptionID string) (n int64) {
	if id, _ := doc.Get("subscription"); id.Str() == subscriptionID {
		count, _ := doc.Get("count")
		n, _ = count.Int64()
	}
	return n
}

// forgetExpired removes the stored count when the outbox's subscription is removed. A local subscription has no id, so the
// count would otherwise be attributed to the next subscription.
func forgetExpired(ctx context.Context, f *fabric.Fabric, id string) error {
	if _, exists := f.Collection(reserved.PipelineStates); !exists {
		return nil
	}
	w := fabric.NewWrite(fabric.Remove, reserved.PipelineStates, id+expiredSuffix, value.Null())
	w.IgnoreAbsent = true
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return err
}
