package functions

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/faults"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
)

// Worker returns a handle for troubleshooting the named user-defined function. A function can be triggered by the messages of a stream,
// and its failures (faults) go to a dead-letter stream. The handle can retry those, and lists the function's recent outgoing HTTP requests
// (deliveries).
func Worker(s *api.Service, c *api.Call, name string) api.Worker {
	env := CallEnv(s, c)
	return api.NewWorker(s, workerCall, name, env, c, func(ctx context.Context) (faults.Owner, []api.RequestDelivery, error) {
		fn, err := function.Find(ctx, c.Fabric, name)
		if err != nil {
			return faults.Owner{}, nil, reply.Translate(err, name)
		}
		// The dead-letter stream may be missing because the input is geo-partitioned, and the call names no partition that stores it. IsInParent
		// is called only for its error, which tells the client so.
		if _, hasFaultStream := c.Fabric.Collection(fn.Name + trigger.FaultsSuffix); !hasFaultStream && fn.Stream != "" && c.Fabric.Scope.Region != "" {
			if _, err := scope.IsInParent(c.Fabric, fn.Stream); err != nil {
				return faults.Owner{}, nil, err
			}
		}
		return trigger.FaultOwner(env, &fn), trigger.Deliveries(env, &fn), nil
	})
}
