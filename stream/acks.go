package stream

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
)

// A consumer can acknowledge messages in the transaction that stores the results of processing them, so that both happen or neither does.
// Acknowledging means writing the new position (the consumer offset) of each subscription, so this file adds those writes to the
// transaction.

// PositionWriter is a delivery.Stream that can return the writes for a subscription's position instead of committing them itself.
type PositionWriter interface {
	// CommitWrites returns the writes that store a position and its parked (delayed or failed) messages. The caller calls committed
	// once the writes are committed.
	CommitWrites(c *parking.Commit) (writes []fabric.PositionWrite, committed func(), err error)
}

// Acks are the messages that one transaction acknowledges. The zero value is empty.
type Acks struct{ groups []ackGroup }

// ackGroup has the acknowledgements of one subscription or partition.
type ackGroup struct {
	subscriptions *delivery.Subscriptions
	key           string
	acks          []delivery.Ack
	seen          map[delivery.Ack]bool
}

// Add adds a message, and refuses more than limit of one subscription. Only Commit checks that the message is still leased to its
// consumer.
func (a *Acks) Add(r Receipt, limit int) error {
	g, ack := a.group(r.Subscriptions, r.Key), delivery.Ack{Consumer: r.Number, ID: r.ID}
	if !g.seen[ack] && len(g.acks) >= limit {
		return errcode.Fail(errcode.BadParameter, "a transaction acknowledges at most %d messages of a subscription", limit)
	}
	g.add(ack)
	return nil
}

// Merge adds the messages of b. A subscription keeps one group, because a second one would wait for the lock that the first holds.
func (a *Acks) Merge(b Acks) {
	for _, other := range b.groups {
		g := a.group(other.subscriptions, other.key)
		for _, ack := range other.acks {
			g.add(ack)
		}
	}
}

func (a *Acks) group(subscriptions *delivery.Subscriptions, key string) *ackGroup {
	i := slices.IndexFunc(a.groups, func(g ackGroup) bool { return g.key == key })
	if i < 0 {
		i = len(a.groups)
		a.groups = append(a.groups, ackGroup{subscriptions: subscriptions, key: key, seen: map[delivery.Ack]bool{}})
	}
	return &a.groups[i]
}

func (g *ackGroup) add(ack delivery.Ack) {
	if !g.seen[ack] {
		g.seen[ack] = true
		g.acks = append(g.acks, ack)
	}
}

// Len returns the number of messages.
func (a Acks) Len() (n int) {
	for i := range a.groups {
		n += len(a.groups[i].acks)
	}
	return n
}

// Commit calls commit with the writes that advance the subscriptions' positions past the messages. The messages are
// acknowledged only if commit succeeds.
func (a Acks) Commit(ctx context.Context, commit func([]fabric.PositionWrite) error) (err error) {
	var finish []func(committed bool)
	committed := false // stays false if commit panics
	defer func() {
		for _, f := range finish {
			f(committed)
		}
	}()
	var positions []fabric.PositionWrite
	// Each group locks its subscription until the commit ends, so all transactions prepare them in the same order.
	for _, g := range slices.SortedFunc(slices.Values(a.groups), func(a, b ackGroup) int { return cmp.Compare(a.key, b.key) }) {
		writes, f, err := g.prepare(ctx)
		if err != nil {
			return Translate(err)
		}
		finish, positions = append(finish, f), append(positions, writes...)
	}
	if err = commit(positions); fabric.CodeOf(err) == fabric.PartitionMoved {
		err = Translate(delivery.ErrNotHeld)
	}
	committed = err == nil
	return err
}

func (g *ackGroup) prepare(ctx context.Context) (writes []fabric.PositionWrite, finish func(committed bool), err error) {
	pending, err := g.subscriptions.PrepareAcks(ctx, g.key, g.acks)
	if err != nil {
		return nil, nil, err
	}
	writes, onCommit, err := pending.Stream.(PositionWriter).CommitWrites(pending.Commit)
	if err != nil {
		pending.Finish(false)
		return nil, nil, err
	}
	return writes, func(committed bool) {
		if committed { // onCommit runs first, because Finish lets the subscription's goroutine read what it changes
			onCommit()
		}
		pending.Finish(committed)
	}, nil
}
