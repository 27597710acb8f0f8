package api

import (
	"context"
	"errors"
)

// CallsInAllFabrics returns the request's call, and one for each other fabric at this location in which the caller may do the same
// operation. It fails if another machine runs one of them.
func (r *Request) CallsInAllFabrics(ctx context.Context) ([]*Call, error) {
	s, calls := r.service, []*Call{r.Call}
	fabrics, err := s.ListFabrics(ctx, r.Call)
	if err != nil {
		return nil, err
	}
	for i := range fabrics {
		c := &Call{Identity: r.Call.Identity, Tenant: r.Call.Tenant, FabricName: fabrics[i].Name}
		if c.Fabric, err = s.planet.Fabric(c.Tenant, c.FabricName); err != nil && !errors.Is(err, ErrOtherSet) || c.FabricName == r.Call.FabricName {
			continue
		}
		if c.Rights, err = s.access.Rights(c.Identity, c.FabricName); err != nil {
			return nil, AsError(err)
		}
		if other := (Request{service: s, Call: c}); other.authorize(r.Operation, c.FabricName) != nil {
			continue
		}
		if c.Fabric == nil || !s.Routes.Runs(c.Tenant, c.FabricName) {
			return nil, Fail(NotAvailable, "all=true: another machine runs the fabric %s; ask each fabric separately", quote(c.FabricName))
		}
		calls = append(calls, c)
	}
	return calls, nil
}
