package functions

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/udf"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/errcode"
)

// QueryFunction is a user-defined function that only queries can call. AQL clients
// register such functions.
type QueryFunction = function.QueryFunction

// maxQueryFunctionNameBytes limits the name of a query function, including its namespaces.
const maxQueryFunctionNameBytes = 200

// Register stores a user-defined query function. created is false if it replaced one of the same name.
func (f Verbs) Register(ctx context.Context, c *api.Call, fn *QueryFunction) (created bool, err error) {
	if err := c.RequireAdmin(); err != nil {
		return false, err
	}
	parts := strings.Split(fn.Name, "::")
	if len(parts) < 2 || len(fn.Name) > maxQueryFunctionNameBytes {
		return false, api.Fail(api.BadName, "%s: the name of a query function needs a namespace prefix, as in shop::price, and is limited to %d bytes", errcode.Quote(fn.Name), maxQueryFunctionNameBytes).
			WithHelp("Choose a name that follows the rule in the message.")
	}
	for _, part := range parts {
		if err := api.CheckName("part of the name of a function", part, true); err != nil {
			return false, err
		}
	}
	if len(fn.Code) == 0 || len(fn.Code) > function.MaxSourceBytes {
		return false, api.Fail(api.BadParameter, "the code has %d bytes: want 1 to %d", len(fn.Code), function.MaxSourceBytes)
	}
	_, p := udf.Program(c.Tenant, c.FabricName, fn)
	if _, err := p.Run(ctx, f.service.Compute.Runner, nil, loadOnlyHost{}); err != nil {
		return false, invalidFunction(err, fn.Name)
	}
	created, seen, err := function.RegisterQueryFunction(ctx, c.Fabric, fn)
	if err != nil {
		return false, reply.Translate(err, fn.Name)
	}
	c.Observe(seen) // the caller's session token now covers this commit
	return created, nil
}

// Unregister removes a user-defined query function or, if group is set, all those in a namespace. It returns how many it removed.
func (f Verbs) Unregister(ctx context.Context, c *api.Call, name string, group bool) (int, error) {
	if err := c.RequireAdmin(); err != nil {
		return 0, err
	}
	n, seen, err := function.DropQueryFunctions(ctx, c.Fabric, name, group)
	if err != nil {
		return 0, reply.Translate(err, name)
	}
	c.Observe(seen)
	return n, nil
}

// QueryFunctions lists the query functions of a namespace, or all if namespace is empty, sorted by name. Callers who do not
// administer the fabric see none.
func (f Verbs) QueryFunctions(c *api.Call, namespace string) ([]QueryFunction, error) {
	if c.RequireAdmin() != nil {
		return nil, nil
	}
	list, err := function.ListQueryFunctions(c.Fabric, namespace)
	if err != nil {
		return nil, api.AsError(err)
	}
	c.Observe(c.Fabric.Seen())
	return list, nil
}
