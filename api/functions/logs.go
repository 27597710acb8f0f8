package functions

import (
	"cmp"
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
)

// This file lets users monitor their server-side functions. Each location keeps its own log lines and call counters. A function that a
// stream triggers consumes it through a subscription (a consumer group), whose lag is the function's backlog.

// LogLine is a line of the log of a function, or the error that ended a call.
type LogLine = trigger.LogLine

// Counts holds the call counters of a function since the location started.
type Counts = trigger.Counts

// Logs returns the last lines that a function has logged at this location, with line numbers above after.
// If there is none, it waits up to wait for one.
func (f Verbs) Logs(ctx context.Context, c *api.Call, name string, after uint64, limit int, wait time.Duration) ([]LogLine, error) {
	if _, err := function.Find(ctx, c.Fabric, name); err != nil {
		return nil, reply.Translate(err, name)
	}
	return f.tail(ctx, c, name, after, limit, wait)
}

// AllLogs is Logs for all functions, including removed ones. An administrator may read every function.
func (f Verbs) AllLogs(ctx context.Context, c *api.Call, after uint64, limit int, wait time.Duration) ([]LogLine, error) {
	if err := c.RequireAdmin(); err != nil {
		return nil, err
	}
	if !c.Rights.AllowsOperation("listFunctionLogs") {
		return nil, api.Fail(api.Forbidden, "a role of the caller denies the operation listFunctionLogs")
	}
	return f.tail(ctx, c, trigger.AllFunctions, after, limit, wait)
}

func (f Verbs) tail(ctx context.Context, c *api.Call, name string, after uint64, limit int, wait time.Duration) ([]LogLine, error) {
	if f.service.Scopes.Spans(c) {
		return f.logsWithRegions(ctx, c, name, after, limit, wait)
	}
	timeout := f.service.Compute.Clock.Timer(wait)
	defer timeout.Stop()
	for {
		lines, appended := f.service.Compute.Log(c.Tenant, c.FabricName).Tail(name, after, limit)
		if len(lines) > 0 || wait == 0 {
			return lines, nil
		}
		select {
		case <-appended:
		case <-timeout.C():
			return nil, nil
		case <-ctx.Done():
			return nil, api.AsError(ctx.Err())
		}
	}
}

// Stats describes the work of a function at this location.
type Stats struct {
	Counts
	Backlog       int64               // unhandled messages of its stream, across all locations
	Delayed       int64               `json:",omitempty"` // the part of Backlog that is not due yet
	Timers        int64               `json:",omitempty"` // its timers that are not due yet
	Partitions    []api.PartitionInfo // the partitions of its subscription, and where they are handled
	FaultMessages int64               // messages in its dead-letter stream, from all locations
	Connections   []api.Connection    // what its calls have read and written
	BlockedReason string              // why one of its background tasks fails, or why its messages cannot leave their region
}

// maxScheduled bounds the delayed messages, and the timers, that Stats reads for one function.
const maxScheduled = 10_000

// Stats returns the statistics of a function. The backlog and the timers are optional,
// because they take time to count and are the same at all locations.
func (f Verbs) Stats(ctx context.Context, c *api.Call, fn *Deployment, backlog bool) (Stats, error) {
	out := Stats{Counts: f.service.Compute.Log(c.Tenant, c.FabricName).Counts(fn.Name)}
	out.BlockedReason = cmp.Or(f.service.Compute.Log(c.Tenant, c.FabricName).BlockedReason(fn.Name),
		f.service.Exports.BlockedReason(c.Fabric, export.Owner{Kind: export.Function, Name: fn.Name}))
	out.FaultMessages = api.CountFaults(c, fn.Name+trigger.FaultsSuffix)
	out.Connections = f.service.Compute.Log(c.Tenant, c.FabricName).Connections(fn, func(name string) bool { return c.Rights.Collection(name).SeesAll() })
	if !backlog {
		return out, nil
	}
	var err error
	if out.Timers, err = fn.CountTimersAfter(c.Fabric, f.service.Now(), maxScheduled); err != nil {
		return out, api.AsError(err)
	}
	// Each geo-partition is a fabric of its own, so the stream may be consumed in a fabric other than c.Fabric.
	if fn.Stream == "" || !scope.RunsConsumers(c.Fabric, fn.Stream) {
		return out, nil
	}
	streams, streamName := api.StreamsOf(f.service), fn.StreamName(c.Fabric)
	info, err := streams.Subscription(ctx, c, streamName, trigger.Subscription(fn.Name, fn.StreamTag(c.Fabric)))
	if err == nil {
		out.Delayed, err = streams.CountDelayed(c, streamName, &info, maxScheduled)
		out.Backlog, out.Partitions = info.Backlog, info.Partitions
	}
	if err == nil {
		return out, nil
	}
	switch api.AsError(err).Code {
	case api.SubscriptionNotFound, api.CollectionNotFound, api.CollectionType, api.Forbidden: // the subscription is missing, or the caller may not see it
		return out, nil
	}
	return out, err
}

// Backlog counts the unhandled messages of the stream that triggers a
// function.
type Backlog struct {
	Stream   string
	Messages int64
}

// Backlog returns the backlog of the version in use. Deploying a version with
// another trigger discards that backlog. The result is empty if no version is
// in use or the backlog cannot be counted, because a count that only serves a
// warning must not block a deployment.
func (f Verbs) Backlog(ctx context.Context, c *api.Call, name string) Backlog {
	if c.RequireAdmin() != nil || api.CheckName("function", name, false) != nil {
		return Backlog{}
	}
	fn, err := function.Find(ctx, c.Fabric, name)
	if err != nil {
		return Backlog{}
	}
	defer func(spans bool) { c.SpansRegions = spans }(c.SpansRegions)
	c.SpansRegions = scope.Placement(c.Fabric, fn.Stream) != nil
	stats, err := f.StatsWithRegions(ctx, c, []Deployment{fn}, true)
	if err != nil {
		return Backlog{}
	}
	return Backlog{fn.Stream, stats[0].Backlog}
}
