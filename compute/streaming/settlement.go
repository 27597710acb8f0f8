package streaming

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute/subscription"
)

// Claim is a message that a consumer has.
type Claim struct {
	Consumer uint64
	ID       subscription.ID
}

// Settlement is the position of a subscription after a transaction that acknowledges messages. The transaction stores it, and End says how
// that went. Until then no other position of the subscription is stored, and its messages go to no other consumer.
type Settlement struct {
	Stream   Stream
	Position subscription.Position

	of     *running
	claims []Claim
	change uint64
}

// Settle begins a Settlement. A caller with several takes them in the order of the names.
func (b *Book) Settle(ctx context.Context, name string, claims []Claim) (*Settlement, error) {
	b.mu.Lock()
	s := b.open[name]
	b.mu.Unlock()
	if s == nil {
		return nil, ErrNotHeld
	}
	for {
		select {
		case s.storing <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		x, err := s.settle(claims)
		if x != nil {
			return x, nil
		}
		<-s.storing
		if err == nil {
			err = s.flush(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
}

// settle gives neither a Settlement nor an error when dead messages have to be stored first: the position has them as done.
func (s *running) settle(claims []Claim) (*Settlement, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over != nil || s.hasMoved() {
		return nil, ErrNotHeld
	}
	if len(s.dead) > 0 {
		return nil, nil
	}
	for i, claim := range claims {
		c := s.consumers[claim.Consumer]
		waits := c != nil && slices.ContainsFunc(c.queue, func(d subscription.Delivery) bool { return d.ID == claim.ID })
		if c == nil || waits || !s.machine.Settle(claim.Consumer, claim.ID) {
			s.settled(claims[:i], false)
			return nil, ErrNotHeld
		}
	}
	x := &Settlement{Stream: s.stream, of: s, claims: claims}
	x.Position, x.change = s.machine.Position()
	return x, nil
}

func (s *running) settled(claims []Claim, committed bool) {
	for _, claim := range claims {
		s.machine.Settled(claim.ID, committed)
	}
}

// End tells whether the transaction was committed.
func (x *Settlement) End(committed bool) {
	s := x.of
	s.mu.Lock()
	whole := s.machine.Change() == x.change
	s.settled(x.claims, committed)
	if committed {
		if whole {
			x.change = s.machine.Change()
		}
		s.machine.Stored(x.change)
		s.answer(x.change)
	}
	s.mu.Unlock()
	<-s.storing
	s.wake()
}
