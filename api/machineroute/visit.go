package machineroute

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// The machines of a location form a Raft group, whose leader is called the owner. One machine runs each fabric, that is, executes its
// writes: the leader, unless it has delegated the fabric to a follower.

// WrongMachineError is the error for a request that another machine must run.
type WrongMachineError struct{ Machine string }

func (e *WrongMachineError) Error() string {
	return "the request belongs to another machine: " + cmp.Or(e.Machine, "the owner")
}

// ErrMoving is the error for a request that must wait with AwaitMove, and then start again.
var ErrMoving = errors.New("the fabric is moving to another machine")

// Need is what a request needs of its fabric.
type Need uint8

// The copies of a fabric that a request can need.
const (
	NeedWritable  Need = iota // the writable copy
	NeedReadable              // a read replica is enough
	NeedOwnerCopy             // the copy, writable or not, on the Raft leader
)

// Visit registers one in-progress request with its fabric on this machine, so that Drain can wait for it before the fabric
// moves to another machine. It belongs to one goroutine.
type Visit struct {
	// Abort, unless nil, cuts the request off. It must not block, and is never called after Leave.
	Abort func()
	// Enter sets Machine to the machine that runs the fabric, and OnReadReplica if that is another one, so that this machine has at most a read replica.
	Machine       string
	OnReadReplica bool

	table     *Table
	route     *route
	lifetime  context.Context
	longLived bool
	number    uint64 // Table.entered at its start
}

// Enter makes Drain wait for a request until Leave. It fails with ErrMoving or *WrongMachineError. Entering again has no effect.
func (t *Table) Enter(v *Visit, f Fabric, need Need) error {
	if v.route != nil {
		return nil
	}
	err := t.register(v, f, need)
	if errors.Is(err, ErrMoving) {
		return err
	}
	if set := t.OtherSet(f); set != "" { // after registering, so that a later handover waits for the request
		v.Leave()
		return &WrongMachineError{OwnerOf(set)}
	}
	if err != nil {
		return err
	}
	if v.OnReadReplica && need == NeedReadable && (t.cfg.Readable == nil || !t.cfg.Readable(f)) {
		v.Leave()
		return &WrongMachineError{v.Machine}
	}
	return nil
}

func (t *Table) register(v *Visit, f Fabric, need Need) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.route(f)
	defer t.prune(r)
	v.Machine, v.OnReadReplica = r.machine, r.machine != t.cfg.Self
	switch {
	case need == NeedOwnerCopy && t.Follower():
		return &WrongMachineError{Owner}
	case r.moving != nil:
		return ErrMoving
	case need == NeedWritable && v.OnReadReplica:
		return &WrongMachineError{r.machine}
	}
	v.table, v.route, v.lifetime, v.longLived = t, r, r.lifetime, false
	r.visits[v] = struct{}{}
	r.shortVisits++
	t.entered++
	v.number = t.entered
	return nil
}

// MarkLongLived declares the request long-lived. Drain then ends the returned context instead of waiting for the request to finish.
func (v *Visit) MarkLongLived() context.Context {
	if v.route == nil {
		return context.Background()
	}
	v.table.mu.Lock()
	defer v.table.mu.Unlock()
	v.endShort()
	return v.lifetime
}

// endShort takes the visit out of the short ones, and wakes Drain. The caller holds the table's lock.
func (v *Visit) endShort() {
	if !v.longLived {
		v.longLived = true
		v.route.shortVisits--
	}
	select {
	case v.route.visitEnded <- struct{}{}:
	default:
	}
}

// Drained reports whether Drain has told the request to end. The visit may be nil.
func (v *Visit) Drained() bool { return v != nil && v.lifetime != nil && v.lifetime.Err() != nil }

// Leave ends the visit, if it has begun.
func (v *Visit) Leave() { v.leave(false, 0) }

// Finish is Leave for a request that has found its fabric. It adds to the fabric's load.
func (v *Visit) Finish(work time.Duration) { v.leave(true, work) }

func (v *Visit) leave(exists bool, work time.Duration) {
	t, r := v.table, v.route
	if r == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	v.endShort()
	delete(r.visits, v)
	v.route, r.exists, r.load = nil, r.exists || exists, r.load+work
	t.prune(r)
}

type enclosingKey struct{}

// Enclosing returns the context for work within the visit that enters the table again, on the same goroutine.
func (v *Visit) Enclosing(ctx context.Context) context.Context {
	return context.WithValue(ctx, enclosingKey{}, v)
}

// UntilMove is MarkLongLived for the enclosing visit, if there is one.
func UntilMove(ctx context.Context) context.Context {
	if v, ok := ctx.Value(enclosingKey{}).(*Visit); ok {
		return v.MarkLongLived()
	}
	return context.Background()
}

// AwaitMove waits for the end of a fabric's move, if one is under way. It first ends an enclosing visit of that fabric, which the move waits for.
func (t *Table) AwaitMove(ctx context.Context, f Fabric) error {
	var moving chan struct{}
	t.mu.Lock()
	r := t.routes[f]
	if r != nil {
		moving = r.moving
	}
	t.mu.Unlock()
	if moving == nil {
		return nil
	}
	if v, ok := ctx.Value(enclosingKey{}).(*Visit); ok && v.route == r {
		v.Leave()
	}
	select {
	case <-moving:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
