package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
)

// Handled names messages that a pull gave, and that a transaction acknowledges: they are done if it is committed.
type Handled struct {
	Stream, Subscription, Lease string
	IDs                         []string
}

// handled is what a transaction acknowledges.
type handled []acknowledged

type acknowledged struct {
	subscription string // as the Book names it
	claims       []streaming.Claim
	known        map[streaming.Claim]bool
}

// add notes messages. Whether the lease still has them is decided when the transaction is committed.
func (h *handled) add(c *Call, limits *StreamLimits, more *Handled) error {
	at, key, err := subscriptionFor(c, more.Stream, more.Subscription, mayConsume)
	if err != nil {
		return err
	}
	if g, err := globalOf(at); err != nil || g != nil {
		if err != nil {
			return streamError(err)
		}
		return h.addGlobal(c, limits, g, more)
	}
	if found, err := at.load(); err != nil || !found {
		if err == nil {
			err = noSubscription(more.Stream, more.Subscription)
		}
		return streamError(err)
	}
	lease, err := strconv.ParseUint(more.Lease, 10, 64)
	if err != nil || len(more.IDs) == 0 {
		return Fail(BadParameter, "an acknowledgement needs the lease of a pull and the ids of its messages")
	}
	for _, id := range more.IDs {
		place, err := at.place(id)
		if err == nil {
			err = h.claim(limits, key, streaming.Claim{Consumer: lease, ID: place})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// claim notes one message.
func (h *handled) claim(limits *StreamLimits, subscription string, claim streaming.Claim) error {
	i := slices.IndexFunc(*h, func(a acknowledged) bool { return a.subscription == subscription })
	if i < 0 {
		i = len(*h)
		*h = append(*h, acknowledged{subscription: subscription, known: map[streaming.Claim]bool{}})
	}
	to := &(*h)[i]
	if to.known[claim] {
		return nil
	}
	if len(to.claims) == limits.Window {
		return Fail(BadParameter, "a transaction acknowledges at most %d messages of a subscription", limits.Window)
	}
	to.known[claim] = true
	to.claims = append(to.claims, claim)
	return nil
}

// settle runs a commit that stores the positions of subscriptions after the messages. If the commit fails, the messages are not done.
func (h handled) settle(ctx context.Context, s *Service, commit func([]fabric.PositionWrite) error) (err error) {
	var open []*settling
	defer func() {
		for _, x := range open {
			x.end(err == nil)
		}
	}()
	var positions []fabric.PositionWrite
	for _, one := range slices.SortedFunc(slices.Values(h), func(a, b acknowledged) int { return cmp.Compare(a.subscription, b.subscription) }) {
		x, position, err := settle(ctx, s.streams, &one)
		if err != nil {
			return streamError(err)
		}
		open, positions = append(open, x), append(positions, position...)
	}
	if err = commit(positions); fabric.CodeOf(err) == fabric.SliceMoved {
		err = streamError(streaming.ErrNotHeld)
	}
	return err
}

// positioned is a stream with a position that a transaction stores.
type positioned interface {
	// after gives what is to be stored for a position, and what is to be called when that is committed.
	after(p *subscription.Position) ([]fabric.PositionWrite, func(), error)
}

// settling is a subscription whose position a transaction stores.
type settling struct {
	*streaming.Settlement
	stored func()
}

func settle(ctx context.Context, book *streaming.Book, one *acknowledged) (*settling, []fabric.PositionWrite, error) {
	held, err := book.Settle(ctx, one.subscription, one.claims)
	if err != nil {
		return nil, nil, err
	}
	positions, stored, err := held.Stream.(positioned).after(&held.Position)
	if err != nil {
		held.End(false)
		return nil, nil, err
	}
	return &settling{held, stored}, positions, nil
}

// after is for transactions that acknowledge messages.
func (s *storedStream) after(p *subscription.Position) ([]fabric.PositionWrite, func(), error) {
	next := *s
	next.record.Position = *p
	t, err := next.transaction()
	return t.Positions, func() { s.record, s.passed = next.record, next.passed }, err
}

func (x *settling) end(committed bool) {
	if committed { // the goroutine of the subscription reads what this changes
		x.stored()
	}
	x.End(committed)
}

// publish adds messages to the transaction.
func (j *joined) publish(stream string, batch []byte) error {
	if j.doomed != "" {
		return Fail(TransactionAborted, "%s", j.doomed)
	}
	if err := j.allows(stream, true); err != nil {
		return err
	}
	return orNil(j.state.Tx().Publish(stream, batch))
}

// acknowledge takes acknowledgements that count when the transaction is committed.
func (j *joined) acknowledge(c *Call, l *StreamLimits, stream, name, lease string, list []Acknowledgement) error {
	more := Handled{Stream: stream, Subscription: name, Lease: lease}
	for i := range list {
		if list[i].Failed || list[i].Released {
			return atIndex(i, Fail(TransactionOperation, "failed and released messages are named outside of the transaction"))
		}
		more.IDs = append(more.IDs, list[i].ID)
	}
	return j.handled.add(c, l, &more)
}
