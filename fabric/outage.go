package fabric

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Most requests need no other location, but some wait for one. Suppose that a client in Paris updates a single-writer document that
// Tokyo owns: Paris must first obtain the ownership. If Tokyo is known to be unreachable, waiting for the deadline is pointless, and
// this file lets the request fail early. The same goes for a request that needs a unique value or a share of a bounded counter from
// another location, or its confirmation that a read is current.

// Outage lists the locations that are known not to answer this one, by replica ID (clock.Origin). It can be wrong briefly, so it
// decides only how long a request waits and which ownership request is served first, never who owns anything.
type Outage struct {
	Unreachable []clock.Origin // locations with which no log entries are exchanged, even through other locations
	Silent      []clock.Origin // locations that cannot confirm that this location has all their writes; includes the unreachable ones
	NoDeputy    bool           // failover is on, and none of this location's deputies is connected
}

// The causes with which a wait for other locations ends before its deadline.
var (
	// ErrUnreachable ends the wait of a FailFast request.
	ErrUnreachable = errors.New("the location is unreachable")
	// ErrInherited ends the wait for a document's owner that was removed from the fabric by force (evicted). The location that has
	// inherited its documents decides instead.
	ErrInherited = errors.New("the location was evicted")
)

const (
	outageGrace        = 250 * time.Millisecond // total wait of a FailFast request, because the link may just have come back
	outagePollInterval = 50 * time.Millisecond  // between two checks during a wait
)

// failFast is the context of a request whose caller has set no deadline.
type failFast struct {
	context.Context
	refuseAt atomic.Int64 // monotonic time; 0 until the request meets an outage
}

type failFastKey struct{}

// Value implements context.Context.
func (f *failFast) Value(key any) any {
	if key == (failFastKey{}) {
		return f
	}
	return f.Context.Value(key)
}

// FailFast marks a request that is to be refused, without waiting for its deadline, when a location that it needs is known to be unreachable.
func FailFast(ctx context.Context) context.Context { return &failFast{Context: ctx} }

// SetOutage records which locations replication cannot reach.
func (f *Fabric) SetOutage(o Outage) { f.pipeline.outages.Store(&o) }

// Outage returns what SetOutage has recorded.
func (ps *Promises) Outage() Outage { return ps.fabric.pipeline.outage() }

func (p *commitPipeline) outage() Outage {
	if o := p.outages.Load(); o != nil {
		return *o
	}
	return Outage{}
}

// outageError returns ErrUnreachable if an outage blocks a FailFast request and its grace period is over. All waits of a
// request share one grace period, so a bulk write fails as quickly as a single one.
func (p *commitPipeline) outageError(ctx context.Context, blocked func(Outage) bool) error {
	request, ok := ctx.Value(failFastKey{}).(*failFast)
	if !ok || !blocked(p.outage()) {
		return nil
	}
	now := p.cfg.Env.Clock.Monotonic()
	request.refuseAt.CompareAndSwap(0, int64(now+outageGrace))
	if int64(now) < request.refuseAt.Load() {
		return nil
	}
	return ErrUnreachable
}

// cancelWhen returns a context that ends as soon as check returns a cause. The caller must call stop.
func (p *commitPipeline) cancelWhen(ctx context.Context, check func() error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if cause := check(); cause != nil {
		cancel(cause)
	}
	go func() {
		for ctx.Err() == nil && env.Sleep(ctx, p.cfg.Env.Clock, outagePollInterval) == nil {
			if cause := check(); cause != nil {
				cancel(cause)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// WithHomesReachable returns the context for a read that must be current. Such a read waits until homes, the locations that own its
// documents, confirm that this location has all their writes. An empty list means all locations.
//
// The context ends with the cause ErrInherited if a listed location has been replaced as owner, and, for a FailFast request, with
// ErrUnreachable if one cannot confirm. The caller must call stop.
func (ps *Promises) WithHomesReachable(ctx context.Context, homes []clock.Origin) (_ context.Context, stop func()) {
	f := ps.fabric
	replaced := func(home clock.Origin) bool { return f.Core().promises.owners.successor(home) != home }
	return f.pipeline.cancelWhen(ctx, func() error {
		if slices.ContainsFunc(homes, replaced) {
			return ErrInherited
		}
		return f.pipeline.outageError(ctx, func(o Outage) bool {
			return slices.ContainsFunc(o.Silent, func(id clock.Origin) bool { return len(homes) == 0 || slices.Contains(homes, id) })
		})
	})
}

// blocking takes the documents and unique values that a write has yet to own, and returns those whose owners are unreachable.
func (o Outage) blocking(missing []neededResource) (out []neededResource) {
	for _, n := range missing {
		if slices.Contains(o.Unreachable, n.owner) {
			out = append(out, n)
		}
	}
	return out
}

// blocksEscrow reports whether the outage blocks a change of a bounded counter. A stock of 100 that must not go negative is split
// into shares (escrow), say 60 and 40, that locations spend independently. A location that runs short asks the others. It is blocked
// if some location is unreachable and the reachable ones hold too little.
func (o Outage) blocksEscrow(s *escrowShortage) bool {
	missing := s.missing
	for _, h := range s.holders {
		if !slices.Contains(o.Unreachable, h.origin) {
			missing -= h.amount
		}
	}
	return missing > 0 && len(o.Unreachable) > 0
}

// sortReachableFirst sorts escrow holders so that unreachable ones are asked last.
func (o Outage) sortReachableFirst(holders []escrowHolder) {
	rank := func(h escrowHolder) int {
		if slices.Contains(o.Unreachable, h.origin) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(holders, func(a, b escrowHolder) int { return rank(a) - rank(b) })
}
