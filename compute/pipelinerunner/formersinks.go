package pipelinerunner

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline (a streaming SQL job) queues rows for its sinks, such as HTTP endpoints and saved queries, in a stream: its outbox. If a user
// deploys a new program that lacks a sink, rows for that sink may still be queued. So the pipeline's stored Definition lists it as a former
// sink, and it keeps receiving them.
//
// Retiring the sink takes it off that list, and can remove the outbox's subscription. Either write could override a concurrent drop or
// deployment of the pipeline at another location. So background work retires sinks only in a fabric with one location. In other fabrics the
// next deployment of another program does it, which changes the definition anyway.

// retireInterval is how often a pipeline checks whether its former sinks have received all their rows. It also gives the old
// program time to stop at all locations.
const retireInterval = time.Minute

// maxRetireLag is how far the commits of other locations may lag when a location concludes that the outbox is empty. An idle fabric
// reports its progress only every few seconds.
const maxRetireLag = 20 * time.Second

// retiredSinks replaces the former sinks in a fabric with several locations. It grants nothing, but keeps the outbox's subscription,
// because a location that was just cut off can still queue rows: by a retry of faults, or by deploying a sink again.
const retiredSinks = "retired/"

// Retirement decides whether the former sinks of a fabric's pipelines are still needed at a point in time.
type Retirement struct {
	Fabric *fabric.Fabric
	Now    int64 // Unix milliseconds
}

// BeforeReplacing clears the former sinks of d if they have received all their rows. next is the program text that is about to
// replace d.Text. It stores nothing.
func (r Retirement) BeforeReplacing(d *Definition, next string) {
	// Concurrent definitions merge field by field, so clear the list only when the text changes too. Otherwise the empty list could
	// merge with the text of a concurrent deployment that still needs those sinks.
	if next == d.Text || !r.drained(d) {
		return
	}
	d.formerSinks = ""
	if _, exists := r.Fabric.Collection(d.Name + OutboxSuffix); exists && !isSoleWriter(r.Fabric) {
		d.formerSinks = retiredSinks
	}
}

// NeedsQuery reports whether a saved query is a sink of a pipeline, or a former sink that may still get rows.
func (r Retirement) NeedsQuery(d *Definition, name string) bool {
	if slices.Contains(splitList(d.formerSinks), querySinkPrefix+name) && !r.drained(d) {
		return true
	}
	current := Definition{Text: d.Text}
	return slices.Contains(current.Grant().Queries, name)
}

// rowsArrived reports whether this location has all rows that the earlier programs have queued.
func (r Retirement) rowsArrived(d *Definition) bool {
	f, now := r.Fabric, r.Now
	stopped := d.DeployedAt + retireInterval.Milliseconds()
	// A regional pipeline runs separately in each region (a part of the data that only certain locations store), with an outbox in each.
	if d.formerSinks == "" || d.Scope.Regional() || now < stopped {
		return false
	}
	// The commits of all locations have arrived up to completeUntil. That time does not advance in an idle fabric with one location,
	// but no commit can be missing there.
	completeUntil := f.Streams().PublishedUpto(0).Millis()
	return completeUntil >= max(stopped, now-maxRetireLag.Milliseconds()) || f.IdleAlone()
}

// drained reports whether the former sinks can get no more rows. It is false after an error, because keeping them loses nothing.
func (r Retirement) drained(d *Definition) bool {
	if !r.rowsArrived(d) {
		return false
	}
	f := r.Fabric
	v := f.View()
	defer closeView(v)
	stored, found, err := v.Get(Collection, d.Name)
	if err != nil || !found || !isSoleWriter(f) && !f.Core().Stable().Covers(stored.Stamp) {
		return false // a location that lacks the definition still runs an earlier program
	}
	log := stream.NewLog(f, d.Name+OutboxSuffix, "")
	coll, exists := v.FindStream(log.Name)
	if !exists {
		return true
	}
	subscription, err := partition.Lookup(log, d.outboxSubscription())
	if err != nil || subscription == nil {
		return false
	}
	backlogs, err := subscription.Backlogs(v, coll, subscription.Partitions())
	if err != nil || slices.ContainsFunc(backlogs, func(n int64) bool { return n > 0 }) {
		return false
	}
	// Rows that expired unsent must be reported first, because only a pipeline with an outbox reports them.
	_, unreported, err := unreportedExpiries(f, v, d)
	return err == nil && unreported == 0
}

// isSoleWriter reports whether no other location can commit to a fabric.
func isSoleWriter(f *fabric.Fabric) bool {
	_, members := f.Membership()
	return len(members.Counted()) == 1
}

// retireWhileAlone removes the former sinks from the stored definition once the outbox is empty, if the fabric has no other location.
// That change restarts the pipeline.
func (r *pipelineRun) retireWhileAlone(ctx context.Context) {
	d := &r.program.def
	for d.formerSinks != "" && env.Sleep(ctx, r.Clock, retireInterval) == nil {
		if !isSoleWriter(r.Fabric) || !(Retirement{r.Fabric, r.Clock.WallMs()}).rowsArrived(d) {
			continue
		}
		backlog, err := r.DB.Backlog(ctx, d.Name+OutboxSuffix, d.outboxSubscription())
		// reportExpired first publishes a dead letter if rows have expired unsent.
		if err != nil || backlog > 0 || r.reportExpired(ctx) != nil {
			continue
		}
		stored, revision, err := FindRevision(r.Fabric, d.Name)
		if err != nil || stored == nil || *stored != *d {
			continue // the former sinks of a later deployment may still get rows
		}
		if !isSoleWriter(r.Fabric) {
			continue // a location has joined since the first check
		}
		stored.formerSinks = ""
		change := fabric.NewWrite(fabric.Replace, Collection, d.Name, stored.DeployedDocument())
		change.IfRev = revision
		if _, err := r.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{change}}); err == nil {
			return
		}
	}
}
