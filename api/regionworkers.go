package api

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/faults"
	deadlines "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// A function or pipeline leaves faults and sends requests in each scope in which it runs.

// WorkerKind names the call that reaches the functions, or the pipelines, of a region.
type WorkerKind = RegionCall[workerRequest, workerReply]

type workerRequest struct {
	Name   string
	Retry  bool
	Bounds FaultRange
}

type workerReply struct {
	Deliveries []RequestDelivery
	Result     faults.Result
}

// HandleWorkers registers the regions' side of the operations of Worker.
func HandleWorkers(s *Service, kind WorkerKind, worker func(s *Service, c *Call, name string) Worker) {
	kind.Handle(s, func(ctx context.Context, c *Call, r workerRequest) (out workerReply, err error) {
		if w := worker(s, c, r.Name); r.Retry {
			out.Result, err = w.retryInScope(ctx, r.Bounds)
		} else {
			_, out.Deliveries, err = w.find(ctx)
			if hasCode(err, WrongScope) { // the worker does not run in this region
				err = nil
			}
		}
		return out, err
	})
}

// Deliveries returns the latest attempts of this location to send the worker's requests, the newest first.
func (w Worker) Deliveries(ctx context.Context) ([]RequestDelivery, error) {
	_, list, err := w.find(ctx)
	if err != nil {
		return nil, err
	}
	answers, err := w.kind.Survey(ctx, w.service, w.call, LocalRegions, func(string) workerRequest { return workerRequest{Name: w.name} })
	for _, a := range answers {
		list = slices.Concat(list, a.Value.Deliveries)
		slices.SortStableFunc(list, func(a, b RequestDelivery) int { return cmp.Compare(b.At, a.At) })
	}
	return list, err
}

// RetryFaults runs faults.Retry in each scope that has faults. If several have, Result.Until has a position for each that has more.
func (w Worker) RetryFaults(ctx context.Context, bounds FaultRange) (total faults.Result, err error) {
	until := tail.ParsePosition(bounds.Until)
	if !w.service.Scopes.Spans(w.call) || bounds.Until != "" && until == nil {
		return w.retryInScope(ctx, bounds)
	}
	owner, _, err := w.find(ctx)
	if err = cmp.Or(w.call.RequireAdmin(), err); err != nil {
		return total, err
	}
	span, err := StreamsOf(w.service).newSpan(ctx, w.call, owner.FaultStream, nil)
	if err = cmp.Or(err, w.service.Scopes.checkNoSetOmitted(w.call)); err == nil && (until == nil || until[""] != "") {
		total, err = w.retryInScope(ctx, FaultRange{Since: bounds.Since, Until: until[""]})
	}
	if err != nil || span == nil {
		return total, err
	}
	span.caller.pinned = false
	regions := slices.DeleteFunc(span.regions, func(name string) bool { return until != nil && until[name] == "" })
	defer deadlines.Suspend(ctx)() // as faults.Retry does
	replies, errs := w.kind.Each(ctx, span.caller, regions, func(name string) workerRequest {
		return workerRequest{w.name, true, FaultRange{Since: bounds.Since, Until: until[name]}}
	})
	more := tail.Position{"": total.Until}
	for i, reply := range replies {
		r := reply.Result
		total.Retried, total.Failed, total.Skipped, total.Unmarked = total.Retried+r.Retried, total.Failed+r.Failed, total.Skipped+r.Skipped, total.Unmarked+r.Unmarked
		more[regions[i]] = r.Until
	}
	if maps.DeleteFunc(more, func(_, until string) bool { return until == "" }); len(more) > 0 {
		total.Until = more.String()
	}
	return total, cmp.Or(errs...)
}

// AddConnections adds up what a worker reads and writes in two scopes. Counts are those of this location, so only a local region adds its own.
func AddConnections(all, more []Connection, local bool) []Connection {
	for _, c := range more {
		i := slices.IndexFunc(all, func(other Connection) bool { return other.Endpoint == c.Endpoint })
		if i < 0 {
			i, all = len(all), append(all, Connection{Endpoint: c.Endpoint})
		}
		if all[i].Backlog += c.Backlog; local {
			all[i].Count += c.Count
		}
	}
	return all
}
