package forwarding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/mesh"
)

const (
	listLife     = time.Second // of the cached list of holders; one that has failed is not asked again for as long
	probeTimeout = 5 * time.Second
)

// Errors of Forward. Any other one says that no holder has run the request.
var (
	// ErrInDoubt says that a holder may have run a request that changes something.
	ErrInDoubt = errors.New("its reply was lost")
	// ErrLocal says that the request is to run here after all: the switch has happened, or the snapshot is in place and no holder answers.
	ErrLocal = errors.New("the local copy serves from now on")
)

// Forward runs a request at the holder that it is bound to, else at the first one that accepts it.
func (f *Forwarder) Forward(ctx context.Context, a Affinity, r *Request) (*Reply, error) {
	f.mu.Lock()
	bound, pinned := f.pinned(a)
	f.mu.Unlock()
	holders := []mesh.Peer{bound}
	if !pinned {
		holders = f.candidates()
	}
	failure := errors.New("no other location that holds it answers")
	for _, wanted := range holders {
		holder, pinned, err := f.claim(a, wanted)
		if err != nil {
			return nil, err
		}
		reply, err := f.ask(ctx, holder, r)
		switch {
		case err == nil:
			f.keepKey(a, holder)
			f.record(holder, a, reply)
			return reply, nil
		case !r.ReadOnly && !unserved(err):
			f.keepKey(a, holder)
			return nil, fmt.Errorf("the request was forwarded to %s, and %w", holder.Name, ErrInDoubt)
		case pinned || !f.release(a):
			return nil, fmt.Errorf("the cursor, transaction or idempotency key of the request is at %s, and %s", holder.Name, reason(err))
		}
		failure = fmt.Errorf("%s was asked instead, but %s", holder.Name, reason(err))
		if ctx.Err() != nil {
			return nil, failure
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isInstalled() {
		return nil, failure
	}
	f.local = true
	return nil, ErrLocal
}

// unserved says that the holder has certainly not run the request.
func unserved(err error) bool {
	var refused *mesh.CallError
	return errors.Is(err, mesh.ErrUnsent) || errors.As(err, &refused) && (refused.Code == codeDeclined || refused.Code == codeUnknown)
}

// reason tells a client why a holder has not served. It leaves out the addresses of the mesh.
func reason(err error) string {
	var refused *mesh.CallError
	switch {
	case errors.As(err, &refused) && refused.Code == codeDeclined:
		return refused.Message
	case errors.As(err, &refused) && refused.Code == codeUnknown:
		return "it runs an earlier version"
	}
	return "it does not answer"
}

// ask makes one call, and notes whether the holder serves.
func (f *Forwarder) ask(ctx context.Context, holder mesh.Peer, r *Request) (*Reply, error) {
	c := call{Fabric: f.cfg.ID, Request: r}
	if self, _ := fabric.Standing(f.cfg.System); f.cfg.System.Seen().At(self) != 0 {
		c.System = clock.VectorOf(clock.Row{Origin: self, Time: f.cfg.System.Seen().At(self)})
	}
	f.mu.Lock()
	c.Seen = f.answered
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
		f.current = holder
		return &reply, nil
	}
	if f.current == holder {
		f.current = mesh.Peer{}
	}
	if refused := (*mesh.CallError)(nil); !errors.As(err, &refused) || refused.Code != codeDeclined {
		f.holders = slices.DeleteFunc(f.holders, func(p mesh.Peer) bool { return p == holder })
	}
	return nil, err
}

// candidates lists the holders in the order in which they are asked: the one that answered last has all that was answered, so it is first.
func (f *Forwarder) candidates() []mesh.Peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := f.cfg.Clock.Monotonic(); now-f.listedAt >= listLife {
		f.mu.Unlock() // Holders may call Local
		holders := f.cfg.Holders()
		f.mu.Lock()
		f.holders, f.listedAt = holders, now
	}
	out := slices.Clone(f.holders)
	if i := slices.Index(out, f.current); i >= 0 {
		return slices.Insert(slices.Delete(out, i, i+1), 0, f.current)
	}
	f.current = mesh.Peer{}
	return out
}

// Serving says whether requests are answered, here or by a holder. While no holder is known to, it looks for one in the background.
func (f *Forwarder) Serving() bool {
	if f.Idle() {
		return true
	}
	f.mu.Lock()
	installed, early := f.isInstalled(), f.cfg.Clock.Monotonic() < f.began+grace
	f.mu.Unlock()
	if installed || early {
		return installed
	}
	holders := f.candidates()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == (mesh.Peer{}) && !f.probing && len(holders) > 0 {
		f.probing = true
		f.cfg.Go(func(ctx context.Context) { f.probe(ctx, holders) })
	}
	return f.current != mesh.Peer{}
}

// probe asks holders until one would serve.
func (f *Forwarder) probe(ctx context.Context, holders []mesh.Peer) {
	for _, holder := range holders {
		within, cancel := context.WithTimeout(ctx, probeTimeout)
		_, err := f.ask(within, holder, nil)
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.probing = false
}
