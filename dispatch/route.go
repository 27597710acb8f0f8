package dispatch

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/timeout"
)

const (
	machineTimeout = 10 * time.Second // the longest wait for a machine that takes the request
	moveTimeout    = 30 * time.Second // the wait for a fabric's move, if the request has no deadline
	// locationGrace is how long past its deadline a request is awaited from another location, whose error best explains a timeout.
	locationGrace = 2 * time.Second
	// roundTripGrace replaces it if the client has set the deadline. It covers a round trip between the farthest locations.
	roundTripGrace = 400 * time.Millisecond
	// maxHops breaks a loop between machines that disagree on where a request belongs. They back off beyond the longest direct way.
	maxHops            = 10
	hopBackoff         = 20 * time.Millisecond
	directHops         = 2 // to the owner, and to a delegate
	directHopsWithSets = 4 // between those, to the sets of the parent and of the shard
)

// NoOwner says why a machine cannot route a request.
const NoOwner = "no machine serves the location: it is starting, or a majority of its machines is down or cut off from this one"

// Dispatcher routes the requests of one machine. It is safe for concurrent use.
type Dispatcher struct {
	transport Transport
	clock     env.Clock
	log       *slog.Logger
}

// New makes the dispatcher of a machine.
func New(t Transport, log *slog.Logger) *Dispatcher {
	return &Dispatcher{transport: t, clock: env.RealClock(), log: log}
}

// Backend returns this machine's current backend, or nil. Only Route may run a request in it.
func (d *Dispatcher) Backend() *Backend {
	b, _ := d.transport.Backend()
	return b
}

// Trip is what Route knows of a request.
type Trip struct {
	Operation            *operation.Spec
	Repeatable           bool // it changes nothing, so it may run twice
	Keyed, InTransaction bool
	Deadline             string // the client's, or empty; Route subtracts the time that the request has waited
	Hops                 int    // how often machines have passed it on

	redirects int    // how often a member has named another region for it
	query     string // its text, if the request is a query
	level     uint32 // see command.Address
	began     time.Duration
	timeout   time.Duration // the first Deadline, or 0
}

// Destination is where a request goes next: a Peer, or else another Location.
type Destination struct {
	Peer     Peer
	ViaOwner bool // this machine is the owner, and has throttled the request's password
	// Timeout is how long the Peer may take to answer, by the client's deadline. It is 0 without one.
	Timeout time.Duration

	Location *api.Elsewhere
	service  *api.Service
}

// Attempt runs a request in this machine's backend. It returns an *api.Elsewhere, ErrInDoubt if the fence has failed, or the request's
// outcome. A follower must first pass CatchUp.
type Attempt func(*Backend, Fence) error

// Forward sends a request on. It returns ErrDeclined, ErrInDoubt or the request's outcome.
type Forward func(context.Context, Destination) error

// Route runs a request here or forwards it, and tries again for a limited time while no machine takes it.
func (d *Dispatcher) Route(ctx context.Context, t *Trip, here Attempt, forward Forward) error {
	d.begin(ctx, t)
	for waitingSince := t.began; ; d.shortenDeadline(t) {
		b, err := d.tryBackend(ctx, t, here, forward)
		to := api.ElsewhereOf(err)
		if to != nil && to.Place == api.AfterMove {
			if err := d.awaitMove(ctx, t, b, to.Fabric); err != nil {
				return err
			}
			waitingSince = d.clock.Monotonic()
			continue
		}
		if to != nil {
			err = d.tryMachine(ctx, t, b, to.Machine, forward)
		}
		if errors.Is(err, ErrInDoubt) && !t.Repeatable {
			return d.inDoubt(t)
		}
		if !errors.Is(err, ErrInDoubt) && !errors.Is(err, ErrDeclined) {
			return err
		}
		if !d.transport.Pause(ctx) || ctx.Err() != nil || d.expired(t) || to != nil && d.clock.Monotonic()-waitingSince >= machineTimeout {
			return d.unreached(to)
		}
	}
}

func (d *Dispatcher) begin(ctx context.Context, t *Trip) {
	t.began, t.timeout = d.clock.Monotonic(), 0
	if t.Deadline != "" {
		given, _ := time.ParseDuration(t.Deadline) // the place that runs the request refuses a malformed one
		t.timeout = max(given, 0)
	}
	if t.Hops > directHops && (t.Hops > directHopsWithSets || !d.hasSets()) {
		_ = env.Sleep(ctx, d.clock, hopBackoff<<(min(t.Hops, maxHops)-3)) // the attempt checks the context
	}
}

func (d *Dispatcher) hasSets() bool {
	b := d.Backend()
	return b != nil && b.Service.Sets.Several()
}

func (d *Dispatcher) remaining(t *Trip) time.Duration {
	return t.began + t.timeout - d.clock.Monotonic()
}

func (d *Dispatcher) expired(t *Trip) bool { return t.timeout > 0 && d.remaining(t) <= 0 }

func (d *Dispatcher) shortenDeadline(t *Trip) {
	if t.timeout > 0 {
		t.Deadline = max(d.remaining(t), time.Millisecond).Round(time.Millisecond).String()
	}
}

// untilDeadline bounds a wait by the client's deadline, if there is one.
func (d *Dispatcher) untilDeadline(ctx context.Context, t *Trip, grace time.Duration) (context.Context, context.CancelFunc) {
	if t.timeout == 0 {
		return ctx, func() {}
	}
	return timeout.After(ctx, d.clock, d.remaining(t)+grace)
}

// CatchUp reports whether a follower has every write that the location has acknowledged, after waiting for them.
func (d *Dispatcher) CatchUp(ctx context.Context, t *Trip, b *Backend) bool {
	ctx, cancel := d.untilDeadline(ctx, t, 0)
	defer cancel()
	return b.Service.Routes.Sync(ctx) == nil
}

// tryBackend runs a request on this machine, or at the location that its backend names. It returns the backend that it has used.
func (d *Dispatcher) tryBackend(ctx context.Context, t *Trip, here Attempt, forward Forward) (*Backend, error) {
	b, fence := d.transport.Backend()
	if b == nil || !d.inCharge(ctx, t, fence) || !b.enter() {
		return d.tryDraining(ctx, t, here, forward)
	}
	defer b.leave()
	b.keepFence.Do(func() { b.fence = fence })
	return b, d.runIn(ctx, t, b, fence, here, forward)
}

// tryDraining runs a part in the backend that its parent still holds. Any other request belongs to the owner.
func (d *Dispatcher) tryDraining(ctx context.Context, t *Trip, here Attempt, forward Forward) (*Backend, error) {
	if b, _ := ctx.Value(parentKey{d}).(*Backend); b != nil && b.fence != nil && d.inCharge(ctx, t, b.fence) {
		err := d.runIn(ctx, t, b, b.fence, here, forward)
		if to := api.ElsewhereOf(err); to == nil || to.Place != api.AfterMove { // a draining backend learns of no more moves
			return b, err
		}
	}
	return nil, &api.Elsewhere{Machine: machineroute.Owner}
}

func (d *Dispatcher) inCharge(ctx context.Context, t *Trip, fence Fence) bool {
	ctx, cancel := d.untilDeadline(ctx, t, 0)
	defer cancel()
	return fence.Confirm(ctx) == nil
}

func (d *Dispatcher) runIn(ctx context.Context, t *Trip, b *Backend, fence Fence, here Attempt, forward Forward) error {
	err := here(b, fence)
	to := api.ElsewhereOf(err)
	if to == nil || !to.IsLocation() {
		return err
	}
	err = d.tryLocation(ctx, t, b, to, forward)
	if err != nil && fence.Err() != nil && !errors.Is(err, ErrDeclined) {
		return ErrInDoubt
	}
	return err
}

func (d *Dispatcher) tryLocation(ctx context.Context, t *Trip, b *Backend, to *api.Elsewhere, forward Forward) error {
	limit, err := b.Service.TimeoutOf(t.Operation, t.Deadline)
	if err != nil {
		return err
	}
	if t.Deadline == "" && t.Operation.LongRunning {
		limit = b.Service.Limits().DeadlineMax
	}
	withTimeout := b.timeouts.Exact
	if t.timeout == 0 {
		withTimeout = b.timeouts.Coarse
	}
	ctx, cancel := withTimeout(ctx, limit+t.grace())
	defer cancel()
	err = forward(ctx, Destination{Location: to, service: b.Service})
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		return err
	}
	silent := to.Member.Region
	if to.Place == api.InRegion && e.Code == api.RegionUnreachable {
		silent = cmp.Or(e.Region, silent) // the member may have waited for another region
		overdue := d.clock.Monotonic()-t.began >= cmp.Or(t.timeout, limit)
		if overdue && e.InDoubt && t.Operation.Regional == operation.ByQuery { // the member's own timeout is late
			e = api.Fail(api.DeadlineExceeded, "the query was ended while it waited for a member of region %q", silent)
			e.Region, e.InDoubt = silent, true
		}
	}
	if e.MayHaveWritten() {
		err = t.advise(e)
	}
	if to.Place == api.InRegion && (t.Operation.ReadOnly() || t.isReadingQuery()) {
		return command.NameSilentRegion(err, silent)
	}
	if e.Code == api.RegionUnreachable && t.Operation.Class == operation.Queries {
		named := *api.AsError(err) // it keeps the doubt: a cursor may have advanced, so a repeat could skip a batch
		named.Region = cmp.Or(named.Region, to.Member.Region)
		return &named
	}
	return err
}

// grace returns how long past its deadline the request is awaited from another location.
func (t *Trip) grace() time.Duration {
	switch {
	case t.timeout == 0:
		return locationGrace
	case t.Hops > 0: // the sending machine must get the error that names the region, or it blames this machine
		return machineGrace / 2
	}
	return roundTripGrace
}

func (t *Trip) isReadingQuery() bool {
	return t.query != "" && !t.InTransaction && !api.QueryMayWrite(t.query)
}

// tryMachine forwards a request after it has left the backend, so that a handover of this machine does not wait for it.
func (d *Dispatcher) tryMachine(ctx context.Context, t *Trip, tried *Backend, machine string, forward Forward) error {
	peer := d.transport.Peer(machine)
	if peer == nil || t.Hops >= maxHops || d.expired(t) {
		return ErrDeclined
	}
	to := Destination{Peer: peer, ViaOwner: tried != nil && !tried.Service.Routes.Follower()}
	if t.timeout > 0 {
		d.shortenDeadline(t)
		to.Timeout = max(d.remaining(t), 0) + machineGrace
	}
	err := forward(ctx, to)
	if errors.Is(err, ErrInDoubt) && !t.Repeatable && ctx.Err() == nil {
		d.log.Warn("the outcome of a forwarded request is unknown", "to", peer.Name(), "error", err)
	}
	return err
}

// awaitMove returns nil when the fabric has moved or the backend has stopped.
func (d *Dispatcher) awaitMove(ctx context.Context, t *Trip, b *Backend, f machineroute.Fabric) error {
	limit := d.remaining(t)
	if t.timeout == 0 {
		limit += moveTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(b.open, cancel)()
	if b.Service.Routes.AwaitMove(ctx, f) == nil && ctx.Err() == nil || b.open.Err() != nil {
		return nil
	}
	return api.Fail(api.DeadlineExceeded, "the fabric is moving to another machine, or its machine does not answer").
		WithHelp("Nothing was written.").WithAdvice(true, "Repeat the request.")
}

func (d *Dispatcher) inDoubt(t *Trip) error {
	e := api.Fail(api.ShuttingDown, "the machine that ran the fabric has gone, and the outcome of the request is unknown")
	if d.expired(t) {
		e = api.Fail(api.DeadlineExceeded, "the machine that runs the fabric has not answered")
	}
	e.InDoubt = true
	return t.advise(e)
}

func (t *Trip) advise(e *api.Error) error {
	// Route does not repeat such a query by itself: it may be long, and may be what has ended the machine or forced the move.
	if t.isReadingQuery() {
		return e.WithAdvice(true, "The query has written nothing. Repeat it.")
	}
	return e.WithAdvice(t.Operation.RetryAdvice(t.Keyed, t.InTransaction))
}

// unreached is the error of a request that no machine has taken. The last Elsewhere may be nil.
func (d *Dispatcher) unreached(last *api.Elsewhere) error {
	reason := NoOwner
	if _, single := d.transport.(alone); single {
		reason = "the request has not begun"
	} else if last != nil && last.Machine != machineroute.Owner {
		reason = "machine " + last.Machine + ", which runs the fabric, does not answer"
		if set, isSet := machineroute.SetOf(last.Machine); isSet {
			reason = SetUnavailable(set, last.Fabric.Name)
		}
	}
	return api.Fail(api.ShuttingDown, "%s", reason).WithHelp("Nothing was written. Repeat the request, or use another location.")
}

// SetUnavailable says why the requests for a fabric, region or shard fail. The empty name stands for the system fabric.
func SetUnavailable(set, scope string) string {
	return "set " + set + ", which serves " + cmp.Or(scope, api.SystemFabric) + ", does not answer: it is starting, or a majority of its machines is down or cut off"
}
