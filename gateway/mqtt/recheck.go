package mqtt

import (
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/mqttstore"
	scopetail "github.com/selvedge-db/selvedge/internal/scope/tail"
)

// The messages of a part can wait at the connection while their region erases them. So before the connection writes one that it has
// held for scopetail.MaxHold, it asks the part which are gone. Both ends number the messages of a part from 1.

// isOverdue reports whether the part must confirm the message of a flight before it is written.
func (f *flight) isOverdue(now time.Duration) bool {
	return f.part != nil && now > max(f.arrivedAt, f.part.recheckedAt)+scopetail.MaxHold
}

// recheck asks a part which of its unwritten messages are gone. The part first claims next, which are the first of them.
func (s *sender) recheck(p *part, next []*flight) error {
	ctx, cancel := s.session.server.detachedContext()
	defer cancel()
	clock := s.session.server.clock
	asked := clock.Monotonic()
	if p.input.Recheck = true; slices.ContainsFunc(next, func(f *flight) bool { return f.unclaimed }) {
		p.input.Claim = p.popped + uint64(len(next))
	}
	p.flush()
	if _, err := p.awaitAnswer(ctx); errors.Is(err, errPartInterrupted) {
		s.sources.reopen(p)
		return nil
	} else if err != nil {
		return err
	}
	p.gone, p.recheckedAt = p.state().lastGone, scopetail.AnsweredAt(asked, clock.Monotonic())
	for _, f := range next {
		f.unclaimed = false
	}
	return nil
}

// findGone returns the numbers of the unwritten messages that an erasure has deleted or whose claim has failed, in ascending order.
func (r *relay) findGone() (numbers []uint64, err error) {
	r.forgetWritten()
	loader := mqttstore.Loader{Store: r.session.hub.store}
	for i := range r.unwritten {
		u := &r.unwritten[i]
		if u.relayed != nil && loader.Store.MayBePurged(&u.relayed.Message) {
			if u.relayed, err = r.session.sender.sources.load(&loader, &u.Ref); err != nil {
				return nil, err
			}
		}
		if u.relayed == nil || u.claimFailed {
			numbers = append(numbers, r.forgotten+uint64(i)+1)
		}
	}
	return numbers, nil
}
