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

// Worker returns the operations on a function's faults (the messages that it failed to handle) and outgoing HTTP requests.
func Worker(s *api.Service, c *api.Call, name string) api.Worker {
	env := CallEnv(s, c)
	return api.NewWorker(env, c, func(ctx context.Context) (faults.Owner, []api.RequestDelivery, error) {
		fn, err := function.Find(ctx, c.Fabric, name)
		if err != nil {
			return faults.Owner{}, nil, reply.Translate(err, name)
		}
		// The stream of faults may be missing because the function's input is partitioned into regions, and this fabric stores none of
		// it. IsInParent returns an error for that case.
		if _, own := c.Fabric.Collection(fn.Name + trigger.FaultsSuffix); !own && fn.Stream != "" {
			if _, err := scope.IsInParent(c.Fabric, fn.Stream); err != nil {
				return faults.Owner{}, nil, err
			}
		}
		return trigger.FaultOwner(env, &fn), trigger.Deliveries(env, &fn), nil
	})
}
