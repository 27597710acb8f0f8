package partition

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Owned is a partition that this location currently owns, of a subscription (consumer group) that all locations share.
//
// Each location numbers a stream's messages in its own order of arrival, so a position here means nothing to the next owner. Owned therefore
// stores progress as a checkpoint, which names messages by commit timestamp; a Tracker converts between the two. Each such write carries
// the term, a fencing token for this period of ownership, so it fails after a takeover.
//
// Owned implements delivery.Stream. Read, Changed, Truncated, Purges and Verify may be called at any time, the others by one goroutine at a time.
type Owned struct {
	Partition
	Log      stream.Log
	Tracker  *Tracker              // as of the checkpoint at which this location began
	Position subscription.Position // as committed last
	State    []byte                // the state of a consuming stream processor, which updates this field after each commit

	sub            *Subscription
	spec           stream.Spec // as of the last Set.Open, because the settings can change within a term
	self           clock.Origin
	term           string
	current        *Tracker                   // as of Position
	checkpoint     string                     // the checkpoint for Position, in its stored form
	failedAttempts map[subscription.ID]uint16 // the attempts in the checkpoint at which this location began
}

// Verify fails with delivery.ErrStalePosition if this location is no longer the owner (Home), or a later term has begun.
func (o *Owned) Verify() error {
	status, err := o.sub.ownership(o.Partition, o.self)
	if status.Home != o.self || err == nil && status.Term != o.term {
		return errors.Join(delivery.ErrStalePosition, err)
	}
	return err
}

// Read implements delivery.Stream.
func (o *Owned) Read(from uint64, visit func(number uint64, messages []delivery.Message) bool) error {
	if err := o.Verify(); err != nil {
		return err
	}
	return o.Log.Read(from, visit)
}

// Changed implements delivery.Stream.
func (o *Owned) Changed() <-chan struct{} { return o.Log.Changed() }

// Truncated implements delivery.Stream.
func (o *Owned) Truncated() clock.Stamp { return o.Log.Truncated() }

// Purges implements delivery.Stream.
func (o *Owned) Purges() uint64 { return o.Log.Purges() }

// PositionWrites returns one write, which stores a position and which the fabric refuses after the term has ended. The caller calls
// committed after its commit.
func (o *Owned) PositionWrites(p *subscription.Position) (writes []fabric.PositionWrite, committed func(), err error) {
	v, coll, err := o.Log.Open()
	if err != nil {
		return nil, nil, err
	}
	defer closeView(v)
	checkpoint, next, err := o.current.Advance(v, coll, p)
	w := fabric.PositionWrite{Stream: o.Log.Name, Partition: &fabric.PartitionWrite{Key: o.sub.Key(o.Partition), Term: o.term, Checkpoint: checkpoint}}
	return []fabric.PositionWrite{w}, func() { o.current, o.Position, o.checkpoint = next, *p, fabric.CheckpointText(&checkpoint) }, err
}

// CheckpointWrites is PositionWrites for a consumer that keeps its own checkpoint. It leaves Position unchanged.
func (o *Owned) CheckpointWrites(c *Checkpoint) (writes []fabric.PositionWrite, committed func()) {
	w := fabric.PositionWrite{Stream: o.Log.Name, Partition: &fabric.PartitionWrite{Key: o.sub.Key(o.Partition), Term: o.term, Checkpoint: *c}}
	return []fabric.PositionWrite{w}, func() { o.checkpoint = fabric.CheckpointText(c) }
}

// CommitWrites implements stream.PositionWriter. It adds to PositionWrites the changes to the table of delayed and failed (parked) messages.
func (o *Owned) CommitWrites(c *parking.Commit) (writes []fabric.PositionWrite, committed func(), err error) {
	if writes, committed, err = o.PositionWrites(&c.Position); err == nil {
		writes[0].Cells = o.sub.parkedTable(o.Partition).Writes(c)
	}
	return writes, committed, err
}

// Store implements delivery.Stream.
func (o *Owned) Store(ctx context.Context, c *parking.Commit, dead []delivery.Message) error {
	writes, committed, err := o.CommitWrites(c)
	if err != nil {
		return err
	}
	if len(dead)+len(writes[0].Cells) == 0 && fabric.CheckpointText(&writes[0].Partition.Checkpoint) == o.checkpoint {
		committed() // the position has passed only messages of other partitions
		return nil
	}
	t := fabric.Transaction{Positions: writes}
	if t.Messages, err = o.Log.DeadLetters(ctx, o.sub.Name, &o.spec, dead); err != nil {
		return err
	}
	if _, err = o.Log.Fabric.Commit(ctx, t); err != nil {
		return fmt.Errorf("storing the position of %s: %w", o.sub.Name, stream.CommitError(err))
	}
	committed()
	return nil
}
