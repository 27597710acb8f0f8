package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
)

// With failover, an answer that relies on a constraint waits for a deputy (see fabric/deputy.go). Commits and transactions wait inside the
// fabric. A strong read, or a commit that has left the wait to its caller, marks the Call, and awaitDurability then waits before the reply.

// deputyWait says what a reply must wait for.
type deputyWait struct {
	// replica is the one that the call has relied on, or nil. The deputies of a later copy of the fabric do not vouch for it.
	replica *fabric.Promises
	wrote   bool
}

// relyOnConstraint makes the reply wait for a deputy. wrote says that the call has committed something.
func (c *Call) relyOnConstraint(wrote bool) { c.deputy.add(deputyWait{c.Fabric.Promises(), wrote}) }

func (w *deputyWait) add(other deputyWait) {
	if w.wrote = w.wrote || other.wrote; w.replica == nil {
		w.replica = other.replica
	}
}

func (c *Call) needsDeputy() bool { return c.deputy.replica != nil && c.deputy.replica.HasFailover() }

// ConfirmReads waits for a deputy now, and not before the reply, if the call has read strong documents.
func (c *Call) ConfirmReads(ctx context.Context) error { return c.awaitMarkedDeputy(ctx, false) }

// awaitMarkedDeputy waits if the call is marked. mayWrite is true for every request that is not known to be a read.
func (c *Call) awaitMarkedDeputy(ctx context.Context, mayWrite bool) error {
	w := c.deputy
	if c.deputy = (deputyWait{}); w.replica == nil {
		return nil
	}
	if r := c.request; r != nil && (r.Operation.ReadOnly() || r.Operation.Regional == operation.ByQuery) {
		mayWrite = false
	}
	return orNil(w.replica.AwaitDeputy(ctx, cpuShareOf(c), w.wrote || mayWrite || c.queryWrites))
}

// confirmRefusal returns the error with which a call from another scope ends, after a deputy has confirmed the reads that have led to it.
// Request.confirmFailure does that for a client's request.
func (c *Call) confirmRefusal(ctx context.Context, err error) error {
	if err == nil || !c.needsDeputy() || AsError(err).Status >= http.StatusInternalServerError {
		return err
	}
	return cmp.Or(c.awaitMarkedDeputy(ctx, AsError(err).Committed), err)
}

// ConfirmRepeat waits for a deputy before a request is answered from the record of an earlier one. The record does not say whether that
// relied on a constraint, or was confirmed.
func (c *Call) ConfirmRepeat(ctx context.Context) error {
	return orNil(c.Fabric.Promises().AwaitDeputy(ctx, cpuShareOf(c), true))
}

// confirmAcknowledged waits for a deputy after acknowledgements of a global subscription. outcome may refuse only some of them.
func (c *Call) confirmAcknowledged(ctx context.Context, replica *fabric.Promises, outcome error) error {
	if outcome == nil || AsError(outcome).Status < http.StatusInternalServerError {
		if err := replica.AwaitDeputy(ctx, cpuShareOf(c), true); err != nil {
			return AsError(err)
		}
	}
	return outcome
}

// AwaitCopies waits until commits are on disk at a number of locations, this one included. With failover one of them must be a deputy,
// because any other may be evicted together with this location.
func (s *Service) AwaitCopies(ctx context.Context, tenant, name string, f *fabric.Fabric, commits clock.Vector, copies int) error {
	if self, members := f.Membership(); copies > 1 && members.Failover().On() {
		if err := s.planet.Await(ctx, tenant, name, replication.Want{DeputyOf: self, Held: commits}); err != nil {
			return err
		}
	}
	return s.planet.Await(ctx, tenant, name, replication.Want{Held: commits, Copies: copies})
}
