package locationroute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/mesh"
)

// A location that is still copying a fabric can already serve clients: it forwards their requests to a holder, a location that has the
// whole fabric. Once the copy is installed and has caught up, requests switch to it.

const (
	holderListTTL = time.Second // how long the list of holders is cached, and a failed holder is skipped
	probeTimeout  = 5 * time.Second
)

// Errors of Forward. Any other error means that no holder has run the request.
var (
	// ErrInDoubt means that a holder may have run a request that changes something.
	ErrInDoubt = errors.New("its reply was lost")
	// ErrRepeatInDoubt means that this request has not run, but an earlier one with its idempotency key may have.
	ErrRepeatInDoubt = errors.New("the first request with this idempotency key may have run")
	// ErrLocal means that the request must run at this location after all. Either requests have switched to the local copy,
	// or that copy is installed and no holder answers.
	ErrLocal = errors.New("the local copy serves from now on")
)

// Forward runs a request at the holder that has its cursor, transaction or idempotency key, or else at the first one that accepts it.
func (f *Forwarder) Forward(ctx context.Context, a Affinity, r *Request) (_ *Reply, err error) {
	span, r := startSpan(ctx, r)
	defer func() { endSpan(span, err) }()
	if holder, ok := f.bindings.find(leaseHash(a.Lease)); ok {
		return f.continueLease(ctx, holder, a.Lease, r)
	}
	bound, pinned := f.bindings.find(keyHash(a.Key))
	holders := []mesh.Peer{bound}
	if !pinned {
		holders = f.candidates()
	}
	failure := errors.New("no other location that holds it answers")
	for _, wanted := range holders {
		holder, err := f.chooseHolder(a.Key, wanted)
		if err != nil {
			return nil, err
		}
		reply, how, err := f.runAt(ctx, holder, r)
		if how == replied && a.Key != "" {
			f.bindings.recordReply(reply.Seen)
			how = how.withStatus(reply.effectiveStatus())
		}
		staysBound := f.bindings.release(a.Key, holder, how)
		if how != notRun {
			return reply, err
		}
		if staysBound {
			if !f.cfg.HasLeft(ctx, holder.Name) {
				return nil, fmt.Errorf("%w at %s, and %s", ErrRepeatInDoubt, holder.Name, failureReason(err))
			}
			f.bindings.handOver(a.Key, holder, mesh.Peer{})
			break
		}
		failure = fmt.Errorf("%s was asked instead, but %s", holder.Name, failureReason(err))
		if ctx.Err() != nil {
			return nil, failure
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isInstalled() {
		return nil, failure
	}
	f.switched = true
	return nil, ErrLocal
}

// continueLease runs a request at the holder of its cursor or transaction.
func (f *Forwarder) continueLease(ctx context.Context, holder mesh.Peer, lease string, r *Request) (*Reply, error) {
	reply, how, err := f.runAt(ctx, holder, r)
	if how == notRun {
		return nil, fmt.Errorf("the cursor or transaction of the request is at %s, and %s", holder.Name, failureReason(err))
	}
	f.bindings.bindLease(lease, holder)
	return reply, err
}

// runAt makes one attempt. It records the version vector of the reply, and any cursor or transaction that it has opened, before the client gets it.
func (f *Forwarder) runAt(ctx context.Context, holder mesh.Peer, r *Request) (*Reply, outcome, error) {
	reply, err := f.callHolder(ctx, holder, r)
	if err != nil && (r.ReadOnly || isNotExecuted(err)) {
		return nil, notRun, err
	}
	if err != nil {
		return nil, mayHaveRun, fmt.Errorf("the request was forwarded to %s, and %w", holder.Name, ErrInDoubt)
	}
	f.recordVector(reply.Seen)
	if reply.Lease != "" {
		f.bindings.bindLease(reply.Lease, holder)
	}
	return reply, replied, nil // a repeat with eventual consistency would not wait for the vector, so the key must stay bound
}

// isNotExecuted reports whether the holder has certainly not run the request.
func isNotExecuted(err error) bool {
	var refused *mesh.CallError
	return errors.Is(err, mesh.ErrUnsent) || errors.As(err, &refused) && (refused.Code == CodeDeclined || refused.Code == codeUnknown)
}

// failureReason explains to a client why a holder has not served it. It omits the internal addresses of locations.
func failureReason(err error) string {
	var refused *mesh.CallError
	switch {
	case errors.As(err, &refused) && refused.Code == CodeDeclined:
		return refused.Message
	case errors.As(err, &refused) && refused.Code == codeUnknown:
		return "it runs an earlier version"
	}
	return "it does not answer"
}

// callHolder makes one call and records whether the holder serves.
func (f *Forwarder) callHolder(ctx context.Context, holder mesh.Peer, r *Request) (*Reply, error) {
	c := HolderCall{Fabric: f.cfg.ID, Request: r}
	// The holder must first apply this location's own changes to users and rights, which are in the System fabric.
	if self, _ := f.cfg.System.Membership(); f.cfg.System.Seen().At(self) != 0 {
		c.System = clock.VectorOf(clock.Row{Origin: self, Time: f.cfg.System.Seen().At(self)})
	}
	f.mu.Lock()
	c.Seen = f.replyVector // the holder must also have all writes that earlier replies showed
	f.mu.Unlock()
	var reply Reply
	body, err := encode(&c)
	if err == nil {
		body, err = f.cfg.Call(ctx, holder, body)
	}
	if err == nil {
		err = decode(body, &reply)
	}
	if errors.Is(ctx.Err(), context.Canceled) { // the client has gone, which says nothing about the holder
		return &reply, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		f.lastHolder = holder
		return &reply, nil
	}
	if f.lastHolder == holder {
		f.lastHolder = mesh.Peer{}
	}
	if refused := (*mesh.CallError)(nil); !errors.As(err, &refused) || refused.Code != CodeDeclined {
		f.holders = slices.DeleteFunc(f.holders, func(p mesh.Peer) bool { return p == holder })
	}
	return nil, err
}

// candidates lists the holders in the order in which they are tried. The one that answered last comes first, because it has all
// the data that earlier replies showed.
func (f *Forwarder) candidates() []mesh.Peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := f.cfg.Clock.Monotonic(); now-f.listedAt >= holderListTTL {
		f.mu.Unlock() // Holders may call Local
		holders := f.cfg.Holders()
		f.mu.Lock()
		f.holders, f.listedAt = holders, now
	}
	out := slices.Clone(f.holders)
	if i := slices.Index(out, f.lastHolder); i >= 0 {
		return slices.Insert(slices.Delete(out, i, i+1), 0, f.lastHolder)
	}
	f.lastHolder = mesh.Peer{}
	return out
}

// Serving reports whether this location or a holder answers requests. If it knows no holder that answers, it probes for one in the background.
func (f *Forwarder) Serving() bool {
	if f.Idle() { // the copy is complete, and nothing is forwarded any more
		return true
	}
	f.mu.Lock()
	installed, early := f.isInstalled(), f.cfg.Clock.Monotonic() < f.copyStartedAt+copyGracePeriod
	f.mu.Unlock()
	if installed || early { // early in the copy, requests wait for it and are not forwarded
		return installed
	}
	holders := f.candidates()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastHolder == (mesh.Peer{}) && !f.probing && len(holders) > 0 {
		f.probing = true
		f.cfg.Go(func(ctx context.Context) { f.probe(ctx, holders) })
	}
	return f.lastHolder != mesh.Peer{}
}

// probe tries the holders until one is ready to serve.
func (f *Forwarder) probe(ctx context.Context, holders []mesh.Peer) {
	for _, holder := range holders {
		waitCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		_, err := f.callHolder(waitCtx, holder, nil)
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.probing = false
}
