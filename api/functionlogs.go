package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
)

// FunctionLog is a line of the log of a function, or the error that ended a call.
type FunctionLog = trigger.LogLine

// FunctionCounts count the calls of a function since the location has started.
type FunctionCounts = trigger.Counts

// logOf returns the log of the functions of a fabric, which is named as by Call.area.
func (r *functionRuntime) logOf(area string) *trigger.Log {
	log, ok := r.logs.Load(area)
	if !ok {
		log, _ = r.logs.LoadOrStore(area, &trigger.Log{})
	}
	return log.(*trigger.Log)
}

// dropLog deletes the log of a dropped fabric.
func (r *functionRuntime) dropLog(tenant, fabric string) { r.logs.Delete(tenant + "/" + fabric) }

// Logs returns the last lines that a function has logged at this location after a number. If there is none, it waits up to wait for one.
func (f Functions) Logs(ctx context.Context, c *Call, name string, after uint64, limit int, wait time.Duration) ([]FunctionLog, error) {
	if _, err := function.Find(ctx, c.Fabric, name); err != nil {
		return nil, functionError(err, name)
	}
	timeout := f.service.clock.Timer(wait)
	defer timeout.Stop()
	for {
		lines, appended := f.service.functions.logOf(c.area()).Tail(name, after, limit)
		if len(lines) > 0 || wait == 0 {
			return lines, nil
		}
		select {
		case <-appended:
		case <-timeout.C():
			return nil, nil
		case <-ctx.Done():
			return nil, AsError(ctx.Err())
		}
	}
}

// FunctionStats describe the work of a function at this location.
type FunctionStats struct {
	FunctionCounts
	Backlog       int64           // unhandled messages of its stream, across all locations
	Partitions    []PartitionInfo // the partitions of its subscription, and where they are handled
	FaultMessages int64           // messages in its fault stream, from all locations
	Connections   []Connection    // what its calls have read and written
	BlockedReason string          // why its messages wait in the outbox of a region
}

// Stats returns the statistics of a function. The backlog is optional,
// because it takes time to count and is the same at all locations.
func (f Functions) Stats(ctx context.Context, c *Call, fn *Deployment, backlog bool) (FunctionStats, error) {
	out := FunctionStats{FunctionCounts: f.service.functions.logOf(c.area()).Counts(fn.Name)}
	out.BlockedReason = f.service.Exports.blocked(c.Fabric, export.Owner{Kind: export.Function, Name: fn.Name})
	out.FaultMessages = faultMessages(c, fn.Name+trigger.FaultsSuffix)
	out.Connections = f.service.functions.logOf(c.area()).Connections(fn, func(name string) bool { return c.Rights.Collection(name).SeesAll() })
	if fn.Stream == "" || !backlog || !scope.Reads(c.Fabric, fn.Stream) {
		return out, nil
	}
	info, err := StreamsOf(f.service).Subscription(ctx, c, fn.Stream, trigger.Subscription(fn.Name, fn.Since))
	if err == nil {
		out.Backlog, out.Partitions = info.Backlog, info.Partitions
		return out, nil
	}
	switch AsError(err).Code {
	case SubscriptionNotFound, CollectionNotFound, CollectionType, Forbidden: // the subscription is missing, or the caller may not see it
		return out, nil
	}
	return out, err
}

// faultMessages counts the messages in a stream of faults. It returns 0 for a caller who may not read them.
func faultMessages(c *Call, stream string) int64 {
	v, coll, err := streamFor(c, stream, policy.Read)
	if err != nil {
		return 0
	}
	defer shut(v)
	n, _ := v.Estimate(coll) // an unreadable count must not fail the whole request
	return n
}

// FunctionBacklog counts the unhandled messages of the stream that triggers a
// function.
type FunctionBacklog struct {
	Stream   string
	Messages int64
}

// Backlog returns the backlog of the version in use. Deploying a version with
// another trigger discards that backlog. The result is empty if no version is
// in use or the backlog cannot be counted, because a count that only serves a
// warning must not block a deployment.
func (f Functions) Backlog(ctx context.Context, c *Call, name string) FunctionBacklog {
	if administers(c) != nil || checkName("function", name, false) != nil {
		return FunctionBacklog{}
	}
	fn, err := function.Find(ctx, c.Fabric, name)
	if err != nil {
		return FunctionBacklog{}
	}
	stats, err := f.Stats(ctx, c, &fn, true)
	if err != nil {
		return FunctionBacklog{}
	}
	return FunctionBacklog{fn.Stream, stats.Backlog}
}
