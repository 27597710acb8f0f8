package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/requests"
)

// FaultRange selects the faults to retry. A fault is the record of a message that a function or pipeline could not handle.
type FaultRange = faults.Range

// RequestDelivery is one attempt to send an outgoing HTTP request of a function or pipeline.
type RequestDelivery = requests.Delivery

// Worker is one function or pipeline, as one caller sees it. It has the operations that both kinds share.
type Worker struct {
	service *Service
	kind    WorkerKind
	name    string
	call    *Call
	env     compute.Env
	find    FindWorker
}

// FindWorker reads the definition of a function or pipeline.
type FindWorker func(context.Context) (faults.Owner, []RequestDelivery, error)

// NewWorker returns the Worker for the function or pipeline that find reads.
func NewWorker(s *Service, kind WorkerKind, name string, env compute.Env, c *Call, find FindWorker) Worker {
	return Worker{s, kind, name, c, env, find}
}

// retryInScope runs faults.Retry. It needs the right admin, because the retries run with the worker's rights and secrets.
func (w Worker) retryInScope(ctx context.Context, bounds FaultRange) (faults.Result, error) {
	if err := w.call.RequireAdmin(); err != nil {
		return faults.Result{}, err
	}
	owner, _, err := w.find(ctx)
	if err != nil {
		return faults.Result{}, err
	}
	result, err := faults.Retry(ctx, w.env, owner, bounds)
	w.call.saw(w.call.Fabric.Seen()) // advances the session token
	return result, err
}

// CountFaults counts the messages in a stream of faults. It returns 0 for a caller who may not read them.
func CountFaults(c *Call, stream string) int64 {
	v, coll, err := openStream(c, stream, policy.Read)
	if err != nil {
		return 0
	}
	defer shut(v)
	n, _ := v.Estimate(coll) // an unreadable count must not fail the whole request
	return n
}

// Connection is something that a function or pipeline reads or writes.
type Connection = compute.Connection
