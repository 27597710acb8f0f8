package functions

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Each scope keeps the log lines and counters of the calls that have run in it. A request that names no region adds them up.

const (
	workerCall api.WorkerKind                                 = "function-worker/1"
	logsCall   api.RegionCall[logsRequest, trigger.Excerpt]   = "function-logs/1"
	statsCall  api.RegionCall[statsRequest, map[string]Stats] = "function-stats/1"
)

const regionLogsInterval = 250 * time.Millisecond

type logsRequest struct {
	Function string
	After    trigger.LogPosition
}

type statsRequest struct {
	Functions []string
	Backlog   bool
}

// ServeStatus lets other machines and locations ask the regions of this one about their functions.
func ServeStatus(s *api.Service) {
	api.HandleWorkers(s, workerCall, Worker)
	logsCall.Handle(s, func(_ context.Context, c *api.Call, r logsRequest) (none trigger.Excerpt, _ error) {
		if r.Function == trigger.AllFunctions {
			if err := c.RequireAdmin(); err != nil {
				return none, err
			}
		} else if !c.MayReadWorker(r.Function) {
			return none, api.Fail(api.Forbidden, "the right to read the function is missing")
		}
		return s.Compute.Log(c.Tenant, c.FabricName).Excerpt(r.Function, r.After), nil
	})
	statsCall.Handle(s, func(ctx context.Context, c *api.Call, r statsRequest) (map[string]Stats, error) {
		all, err := Of(s).List(ctx, c)
		out := map[string]Stats{}
		for i := 0; i < len(all) && err == nil; i++ {
			if slices.Contains(r.Functions, all[i].Name) {
				out[all[i].Name], err = Of(s).Stats(ctx, c, &all[i], r.Backlog)
			}
		}
		return out, err
	})
}

// logsWithRegions is Logs over the parent and the regions of this location.
func (f Verbs) logsWithRegions(ctx context.Context, c *api.Call, name string, after uint64, limit int, wait time.Duration) ([]LogLine, error) {
	own, clock := f.service.Compute.Log(c.Tenant, c.FabricName), f.service.Compute.Clock
	merged := own.Merged(name)
	for end := clock.Monotonic() + wait; ; {
		answers, err := logsCall.Survey(ctx, f.service, c, api.LocalRegions, func(region string) logsRequest {
			return logsRequest{name, merged.Position(name, region)}
		})
		if err != nil {
			return nil, err
		}
		excerpts := map[string]trigger.Excerpt{"": own.Excerpt(name, merged.Position(name, ""))}
		for _, a := range answers {
			excerpts[a.Region] = a.Value
		}
		merged.Add(name, excerpts)
		lines := slices.DeleteFunc(merged.Tail(name, after, limit), func(l LogLine) bool {
			_, answered := excerpts[l.Region] // the location may have left the region since
			return !answered && (c.Omitted == nil || !slices.Contains(c.Omitted.Unreachable, l.Region))
		})
		left := end - clock.Monotonic()
		if len(lines) > 0 || left <= 0 {
			return lines, nil
		}
		if err := env.Sleep(ctx, clock, min(left, regionLogsInterval)); err != nil {
			return nil, api.AsError(err)
		}
	}
}

// StatsWithRegions is Stats for several functions, over the regions that the call spans.
func (f Verbs) StatsWithRegions(ctx context.Context, c *api.Call, list []Deployment, backlog bool) (out []Stats, err error) {
	request := statsRequest{Backlog: backlog}
	for i := range list {
		stats, err := f.Stats(ctx, c, &list[i], backlog)
		if err != nil {
			return nil, err
		}
		out, request.Functions = append(out, stats), append(request.Functions, list[i].Name)
	}
	answers, err := statsCall.Survey(ctx, f.service, c, api.ReadableRegions, func(string) statsRequest { return request })
	for _, a := range answers {
		for i := range list {
			out[i].add(a.Region, a.Local, a.Value[list[i].Name])
		}
	}
	return out, err
}

// add includes a region. Another location reports its own calls.
func (s *Stats) add(region string, local bool, more Stats) {
	s.Backlog, s.FaultMessages = s.Backlog+more.Backlog, s.FaultMessages+more.FaultMessages
	s.Delayed, s.Timers = s.Delayed+more.Delayed, s.Timers+more.Timers
	s.Partitions = api.AppendPartitions(s.Partitions, region, more.Partitions)
	s.Connections = api.AddConnections(s.Connections, more.Connections, local)
	if !local {
		return
	}
	s.Calls, s.Failed, s.Refused, s.Time = s.Calls+more.Calls, s.Failed+more.Failed, s.Refused+more.Refused, s.Time+more.Time
	if more.Calls > 0 && more.LastCall >= s.LastCall {
		s.Failing, s.LastCall = more.Failing, more.LastCall
	}
	if s.BlockedReason == "" && more.BlockedReason != "" {
		s.BlockedReason = "in region " + region + ": " + more.BlockedReason
	}
}
