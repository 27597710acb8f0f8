package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
)

// ForQueries is a user-defined function that only queries can call. AQL clients
// register such functions.
type ForQueries = function.ForQueries

// registeredProgram returns the program of a function for queries.
func registeredProgram(c *Call, f *ForQueries) (Deployment, program.Program) {
	sum := sha256.Sum256([]byte(f.Code))
	fn := Deployment{Name: f.Name, Version: hex.EncodeToString(sum[:6])}
	code := function.Code{Source: "export default (" + strings.TrimRight(f.Code, "; \t\r\n") + "\n)"}
	p := program.New(c.Tenant, c.FabricName, &fn, func(context.Context) (function.Code, error) { return code, nil })
	p.Export = "default"
	return fn, p
}

// maxQueryFunctionName limits the name of a function for queries, including its
// namespaces.
const maxQueryFunctionName = 200

// Register stores a function for queries. created reports that there was none of this name.
func (f Functions) Register(ctx context.Context, c *Call, fn *ForQueries) (created bool, err error) {
	if err := administers(c); err != nil {
		return false, err
	}
	parts := strings.Split(fn.Name, "::")
	if len(parts) < 2 || len(fn.Name) > maxQueryFunctionName {
		return false, Fail(BadName, "%s: a function for queries has a name with a space in front, as in shop::price, of up to %d bytes", quote(fn.Name), maxQueryFunctionName)
	}
	for _, part := range parts {
		if err := checkName("part of the name of a function", part, true); err != nil {
			return false, err
		}
	}
	if len(fn.Code) == 0 || len(fn.Code) > function.SourceBytes {
		return false, Fail(BadParameter, "the code has %d bytes: want 1 to %d", len(fn.Code), function.SourceBytes)
	}
	_, p := registeredProgram(c, fn)
	if _, err := p.Run(ctx, f.service.functions.runner, nil, loadOnlyHost{}); err != nil {
		return false, invalidFunction(err, fn.Name)
	}
	created, seen, err := function.RegisterForQueries(ctx, c.Fabric, fn)
	if err != nil {
		return false, functionError(err, fn.Name)
	}
	c.saw(seen)
	return created, nil
}

// Unregister removes a function for queries, or with group all of a namespace, and returns their number.
func (f Functions) Unregister(ctx context.Context, c *Call, name string, group bool) (int, error) {
	if err := administers(c); err != nil {
		return 0, err
	}
	n, seen, err := function.DropForQueries(ctx, c.Fabric, name, group)
	if err != nil {
		return 0, functionError(err, name)
	}
	c.saw(seen)
	return n, nil
}

// Registered lists the functions for queries of a namespace, or all if that is empty, by name. Callers who do not administer the fabric see none.
func (f Functions) Registered(c *Call, namespace string) ([]ForQueries, error) {
	if administers(c) != nil {
		return nil, nil
	}
	list, err := function.ListForQueries(c.Fabric, namespace)
	if err != nil {
		return nil, AsError(err)
	}
	c.saw(c.Fabric.Seen())
	return list, nil
}
