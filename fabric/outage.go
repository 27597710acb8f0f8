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

// Outage is the members of a fabric that are known not to answer this location. It can be wrong for a moment. It decides only how long
// a request waits and which ask is served first, never who owns something.
type Outage struct {
	Unreachable []clock.Origin // no entries pass, neither directly nor by way of other locations
	Silent      []clock.Origin // they cannot confirm that the copy here is fresh; includes the unreachable ones
}

// The causes with which a wait for other locations ends before its deadline.
var (
	// ErrUnreachable ends the wait of a FailFast request.
	ErrUnreachable = errors.New("the location is unreachable")
	// ErrInherited ends the wait for a home that was evicted: its heir decides.
	ErrInherited = errors.New("the location was evicted")
)

const (
	outageGrace = 250 * time.Millisecond // that a FailFast request waits in all: the link may just have come back
	outageEvery = 50 * time.Millisecond  // between two checks of a wait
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

// SetOutage takes what replication has found out about the other members.
func SetOutage(f *Fabric, o Outage) { f.pipeline.outages.Store(&o) }

func (p *pipeline) outage() Outage {
	if o := p.outages.Load(); o != nil {
		return *o
	}
	return Outage{}
}

// refusal is ErrUnreachable when a FailFast request is blocked by an outage and its grace is over. All waits of a request share one grace,
// so a bulk write is refused as quickly as a single one.
func (p *pipeline) refusal(ctx context.Context, blocked func(Outage) bool) error {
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

// until returns a context that ends as soon as check returns a cause. The caller must call stop.
func (p *pipeline) until(ctx context.Context, check func() error) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if cause := check(); cause != nil {
		cancel(cause)
	}
	go func() {
		for ctx.Err() == nil && env.Sleep(ctx, p.cfg.Env.Clock, outageEvery) == nil {
			if cause := check(); cause != nil {
				cancel(cause)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// WhileHomesAnswer returns the context for a wait until homes confirm that the copy here is fresh; no homes stand for all members. It ends
// with the cause ErrUnreachable or ErrInherited when that cannot happen. The caller must call stop.
func WhileHomesAnswer(ctx context.Context, f *Fabric, homes []clock.Origin) (_ context.Context, stop func()) {
	return f.pipeline.until(ctx, func() error {
		if slices.ContainsFunc(homes, func(home clock.Origin) bool { return f.Core().owners.heir(home) != home }) {
			return ErrInherited
		}
		return f.pipeline.refusal(ctx, func(o Outage) bool {
			return slices.ContainsFunc(o.Silent, func(id clock.Origin) bool { return len(homes) == 0 || slices.Contains(homes, id) })
		})
	})
}

// blocking lists the needs whose owners are unreachable.
func (o Outage) blocking(lacks []need) (out []need) {
	for _, n := range lacks {
		if slices.Contains(o.Unreachable, n.owner) {
			out = append(out, n)
		}
	}
	return out
}

// starves says whether a shortage cannot be met without the rights of unreachable locations.
func (o Outage) starves(s *shortage) bool {
	missing := s.missing
	for _, h := range s.others {
		if !slices.Contains(o.Unreachable, h.at) {
			missing -= h.rights
		}
	}
	return missing > 0 && len(o.Unreachable) > 0
}

// reachableFirst orders the holders of rights so that unreachable ones are asked last.
func (o Outage) reachableFirst(holders []holding) {
	rank := func(h holding) int {
		if slices.Contains(o.Unreachable, h.at) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(holders, func(a, b holding) int { return rank(a) - rank(b) })
}
