package api

import (
	"context"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/region"
)

// WorkerKind says whether a Worker is a function or a pipeline.
type WorkerKind = faults.Kind

// The kinds of workers.
const (
	FunctionWorker = faults.Function
	PipelineWorker = faults.Pipeline
)

// FaultRange selects the faults of a retry.
type FaultRange = faults.Range

// RequestDelivery is one attempt to send a request of a worker.
type RequestDelivery = requests.Delivery

// Worker has the verbs that functions and pipelines share, for one of them and one caller.
type Worker struct {
	Service *Service
	Call    *Call
	Kind    WorkerKind
	Name    string
}

func (w Worker) env() compute.Env {
	return w.Service.RunnerEnv(w.Call.Tenant, w.Call.FabricName, w.Call.Fabric, nil) // these verbs consume nothing
}

// find reads the definition of the worker.
func (w Worker) find(ctx context.Context) (faults.Owner, []RequestDelivery, error) {
	if w.Kind == PipelineWorker {
		d, err := findPipeline(w.Call, w.Name)
		if err != nil {
			return faults.Owner{}, nil, err
		}
		if d.Scope.Regional() && w.Call.Fabric.Scope.Region == "" {
			return faults.Owner{}, nil, Fail(WrongScope, "the pipeline %s runs in regions: name one in the header %s", quote(w.Name), region.Header)
		}
		return d.FaultOwner(), d.Deliveries(w.env()), nil
	}
	fn, err := function.Find(ctx, w.Call.Fabric, w.Name)
	if err != nil {
		return faults.Owner{}, nil, functionError(err, w.Name)
	}
	if _, own := w.Call.Fabric.Collection(fn.Name + trigger.FaultsSuffix); !own && fn.Stream != "" {
		if _, err := scope.Locate(w.Call.Fabric, fn.Stream); err != nil {
			return faults.Owner{}, nil, err
		}
	}
	return trigger.FaultOwner(w.env(), &fn), trigger.Deliveries(w.env(), &fn), nil
}

// Deliveries returns the latest attempts of this location to send the worker's requests, the newest first.
func (w Worker) Deliveries(ctx context.Context) ([]RequestDelivery, error) {
	_, list, err := w.find(ctx)
	return list, err
}

// RetryFaults runs faults.Retry. It needs the right admin, because the retries run with the worker's rights and secrets.
func (w Worker) RetryFaults(ctx context.Context, bounds FaultRange) (faults.Result, error) {
	if err := administers(w.Call); err != nil {
		return faults.Result{}, err
	}
	owner, _, err := w.find(ctx)
	if err != nil {
		return faults.Result{}, err
	}
	result, err := faults.Retry(ctx, w.env(), owner, bounds)
	w.Call.saw(w.Call.Fabric.Seen())
	return result, err
}
