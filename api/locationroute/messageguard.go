package locationroute

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
)

// MessageGuard keeps the order of messages in one attempt of a call that runs a user's code. No location knows beforehand whether the
// code publishes, so the guard travels in the context to the code, and reports back. Its methods accept nil.
type MessageGuard struct {
	refuses   bool // the member lacks earlier messages of the calling location
	published atomic.Bool
}

// The forms in which a guard travels in place of the key of a call. Earlier versions ignore them.
const (
	allowingGuard = "allow"
	refusingGuard = "refuse"
)

// lackingTTL is how long functions assume that a member still lacks stranded messages. Asking costs a round trip and a wait there.
const lackingTTL = time.Second

type guardKey struct{}

// GuardOf returns the guard of a call, or nil.
func GuardOf(ctx context.Context) *MessageGuard {
	g, _ := ctx.Value(guardKey{}).(*MessageGuard)
	return g
}

// Encode returns the text for WithGuard.
func (g *MessageGuard) Encode() string {
	switch {
	case g == nil:
		return ""
	case g.refuses:
		return refusingGuard
	}
	return allowingGuard
}

// WithGuard adds an encoded guard to a context. For any other text it returns ctx and nil.
func WithGuard(ctx context.Context, encoded string) (context.Context, *MessageGuard) {
	if encoded != allowingGuard && encoded != refusingGuard {
		return ctx, nil
	}
	g := &MessageGuard{refuses: encoded == refusingGuard}
	return context.WithValue(ctx, guardKey{}, g), g
}

// Admit precedes each message of the code, and fails if it would overtake earlier ones.
func (g *MessageGuard) Admit(region string) error {
	if g != nil && g.refuses {
		return overtakingError(region, "the member that runs the function "+errLacksMessages.Error())
	}
	g.MarkPublished()
	return nil
}

// MarkPublished records that the code may have published.
func (g *MessageGuard) MarkPublished() {
	if g != nil {
		g.published.Store(true)
	}
}

// Published reports whether the code may have published.
func (g *MessageGuard) Published() bool { return g != nil && g.published.Load() }

// runGuarded is run for a call that may publish. A member that lacks only earlier messages still runs the code, but refuses its messages.
func (r *Router) runGuarded(ctx context.Context, call routedCall, member string, after clock.Vector) ([]byte, outcome, error) {
	attempt := func(guard string, needed clock.Vector) ([]byte, outcome, error) {
		guarded, g := WithGuard(ctx, guard)
		call.guard = g
		return r.run(guarded, call, member, needed)
	}
	withMessages := after
	r.mu.Lock()
	if r.stranded || len(after) == 0 { // otherwise after includes them
		withMessages = after.Max(r.published)
	}
	lacks := r.stranded && member == r.lacking && r.clock.Monotonic() < r.lackingUntil
	r.mu.Unlock()
	if lacks && !after.Dominates(withMessages) {
		return attempt(refusingGuard, after)
	}
	reply, how, err := attempt(allowingGuard, withMessages)
	if !errors.Is(err, ErrBehind) || after.Dominates(withMessages) {
		return reply, how, err
	}
	until := r.clock.Monotonic() + lackingTTL
	if reply, how, err = attempt(refusingGuard, after); how != notRun { // so the messages were all that it lacked
		r.mu.Lock()
		r.lacking, r.lackingUntil = member, until
		r.mu.Unlock()
	}
	return reply, how, err
}
