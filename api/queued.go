package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
)

// This file has what package api/queue needs to treat each entry of a request as a request of its own.

// StartedMs returns the wall time at which the service has started. Its machine's disk cannot have been replaced since.
func (s *Service) StartedMs() int64 { return s.startedMs }

// Uptime is how long the service has existed.
func (s *Service) Uptime() time.Duration { return s.Monotonic() - s.startedAt }

// AuthorizePart checks the caller's right to an operation within the request. It writes no audit entry.
func (r *Request) AuthorizePart(op *operation.Spec, resource string) error {
	return r.authorize(op, resource)
}

// AdmitPart counts an operation within the request against the limits of its caller and tenant. The admission of the request covers the first.
func (r *Request) AdmitPart(ctx context.Context, op *operation.Spec, first bool) error {
	tenants, c := r.service.tenants, r.Call
	if !first {
		if err := r.admitSubject(ctx); err != nil {
			return err
		}
		budget := c.work.Budget
		defer func() { c.work.Budget = budget }()
		tenants.End(&c.work)
		if err := tenants.Begin(ctx, &c.work, c.Tenant, op.Class); err != nil {
			tenants.End(&c.work)
			tenants.BeginBackground(ctx, &c.work, c.Tenant) // for the parts that are admitted
			return limitError(c, err)
		}
	}
	if err := c.work.CheckStorage(); err != nil && op.MayGrowStorage() {
		return limitError(c, err)
	}
	return nil
}

// ScopeOfBatch returns the region of a batch within a request in the parent, or "". Without search it fails for a key whose shard
// depends on the stored rows.
func (r *Request) ScopeOfBatch(operations []Operation, requested string, search bool) (string, error) {
	resolver := r.service.Scopes.Resolver(r.Call)
	if resolver.RequestedRegion = requested; search {
		defer r.service.Scopes.searchShards(r, &resolver)()
	}
	steps := make([]regional.Step, len(operations))
	for i := range operations {
		steps[i] = operations[i].step()
	}
	return resolver.OfBatch(steps)
}

// WriteAdjusted does a write of a batch in the transaction of RunTx. adjust may change it before the caller's row and field rules apply.
func (c *Call) WriteAdjusted(p *Operation, adjust func(*fabric.Write) error) (WriteReply, error) {
	w, err := c.step(p)
	if err == nil {
		err = adjust(&w)
	}
	if err != nil {
		return WriteReply{}, err
	}
	return c.joined.write(&w)
}
