package http

import (
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// workerRoutes has the handlers that are common to workers, that is, to functions and pipelines. A fault is a dead letter: the
// record of an input that a worker failed to handle.
type workerRoutes struct {
	newWorker func(s *api.Service, c *api.Call, name string) api.Worker
}

func (r workerRoutes) worker(q *request) api.Worker {
	return r.newWorker(q.server.service, &q.call, q.path.at(1))
}

func (r workerRoutes) retryFaults(q *request) error {
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	f := object(body)
	bounds := api.FaultRange{Until: f.text("until")}
	if since := f.textOr("since"); since != nil {
		at, err := time.Parse(time.RFC3339, *since)
		if err != nil {
			return api.Fail(api.BadParameter, "since is not a valid time: want RFC 3339, such as 2026-01-31T12:00:00Z")
		}
		bounds.Since = at.UnixMilli()
	}
	if f.err != nil {
		return f.err
	}
	result, err := r.worker(q).RetryFaults(q.ctx, bounds)
	if err != nil {
		return err
	}
	out := []value.Member{member("retried", value.Int(int64(result.Retried))), member("failed", value.Int(int64(result.Failed))), member("skipped", value.Int(int64(result.Skipped)))}
	if result.Unmarked > 0 { // skipped because a client or an earlier version wrote them without the fault tag
		out = append(out, member("unmarked", value.Int(int64(result.Unmarked))))
	}
	if result.Until != "" {
		out = append(out, str("until", result.Until))
	}
	return q.result(http.StatusOK, value.Object(out...))
}

// listDeliveries answers with the attempts to send the worker's outgoing HTTP requests.
func (r workerRoutes) listDeliveries(q *request) error {
	list, err := r.worker(q).Deliveries(q.ctx)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(list, func(d *api.RequestDelivery) value.Value {
		out := []value.Member{str("at", isoTime(d.At)), str("id", d.ID), member("attempt", value.Int(int64(d.Attempt))), str("method", d.Method), str("server", d.Server),
			member("ms", value.Int(d.Took.Milliseconds()))}
		if d.Status != 0 {
			out = append(out, member("status", value.Int(int64(d.Status))))
		}
		if d.Error != "" {
			out = append(out, str("error", d.Error))
		}
		return value.Object(out...)
	}))
}
