package stream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A local subscription consumes a stream at one location, and must remember what its consumers have acknowledged. The stream consists
// of batches, each with the messages of one transaction. A batch has a stamp that is the same everywhere: its commit time and its
// origin, the replica id of the publishing location. It also has a number, which each location assigns in order of arrival.
//
// A subscription's position uses the numbers. But installing a snapshot, a copy of the fabric from another location, renumbers the
// batches. So the progress is also stored as a version vector of stamps, from which the position is then rebuilt.

// Record is what a location stores of a local subscription:
//
//	version | Spec, Begun, ReplayEnd and ahead as JSON, with its length | Done | Position
type Record struct {
	Spec     Spec
	Done     clock.Vector // for each origin, the time up to which its batches are acknowledged
	Position subscription.Position
	// Begun has the batches outside Done whose first messages are acknowledged, with the index of the last of those. Copies of a Record share it.
	Begun map[clock.Stamp]uint32
	// ReplayEnd is the number after the batches that a snapshot has renumbered, until Position has passed them. Their order may have changed,
	// so acknowledged ones can follow Position.
	ReplayEnd uint64
	ahead     ackedAhead
}

// recordHead is the JSON of a Record. Older versions read only the members of Spec.
type recordHead struct {
	Spec
	Begun     []string `json:"begun,omitempty"` // message ids
	ReplayEnd uint64   `json:"replayEnd,omitempty"`
	Ahead     []byte   `json:"ahead,omitempty"`
}

const recordVersion = 1

// covers reports whether a message is acknowledged according to Done, Begun and ahead.
func (r *Record) covers(stamp clock.Stamp, index uint32) bool {
	last, begun := r.Begun[stamp]
	return r.Done.Covers(stamp) || begun && index <= last || r.ahead.covers(parking.Ref{Stamp: stamp, Index: index})
}

// IsAcknowledged reports whether the record covers a message of a replicated stream.
func (r *Record) IsAcknowledged(id messages.ID) bool { return r.covers(id.Stamp, id.Index) }

// coversMessage also counts the acknowledgement of an original. The snapshot lacks that, so ReplayEnd stays open for such a record.
func (r *Record) coversMessage(m *delivery.Message) bool {
	return r.covers(m.Stamp, m.ID.Index) || slices.ContainsFunc(m.Originals, r.IsAcknowledged)
}

func (r *Record) encode() ([]byte, error) {
	head := recordHead{Spec: r.Spec, ReplayEnd: r.ReplayEnd, Ahead: r.ahead.encode()}
	for stamp, index := range r.Begun {
		head.Begun = append(head.Begun, MessageID(&delivery.Message{Stamp: stamp, ID: subscription.ID{Index: index}}))
	}
	slices.Sort(head.Begun)
	spec, err := json.Marshal(&head)
	if err != nil {
		return nil, fmt.Errorf("writing a subscription: %w", err)
	}
	data := codec.AppendBytes([]byte{recordVersion}, spec)
	return r.Position.Append(codec.AppendVector(data, r.Done)), nil
}

// DecodeRecord decodes the Data of a fabric.Position.
func DecodeRecord(data []byte) (r Record, err error) {
	dec := codec.NewReader("subscription", data)
	if dec.Byte() != recordVersion {
		dec.FailNewer("unknown version of a subscription")
	}
	spec := dec.Bytes()
	r.Done = dec.Vector()
	rest := data[len(data)-dec.Len():]
	if err = dec.Err(); err == nil {
		err = r.decodeHead(spec)
	}
	if err == nil {
		r.Position, err = subscription.DecodePosition(rest)
	}
	if err != nil {
		return r, fmt.Errorf("reading a subscription: %w", err)
	}
	return r, nil
}

func (r *Record) decodeHead(text []byte) (err error) {
	var head recordHead
	if err := json.Unmarshal(text, &head); err != nil {
		return err
	}
	r.Spec, r.ReplayEnd = head.Spec, head.ReplayEnd
	for _, id := range head.Begun {
		stamp, index, err := ParseMessageID(id)
		if err != nil {
			return err
		}
		if r.Begun == nil {
			r.Begun = map[clock.Stamp]uint32{}
		}
		r.Begun[stamp] = index
	}
	r.ahead, err = decodeAckedAhead(head.Ahead)
	return err
}

// Cursor is a local subscription with its stored position. It implements delivery.Stream. All messages up to Position.Upto are
// acknowledged, except those in Position.Left and the parked ones, which are delayed or failed messages in a separate table.
type Cursor struct {
	Log
	Subscription string
	Record
	Wanted       func(*delivery.Message) bool // see delivery.Config
	firstUnacked uint64                       // batches before this number are acknowledged, and counted in Done
	passed       passedBatches
	parked       ParkedTable // set by Load
	dropParked   bool        // set by Seek: the next transaction drops the parked messages
}

// Cursor returns the cursor of a subscription, which may not exist. Load reads its record.
func (l Log) Cursor(subscription string) *Cursor { return &Cursor{Log: l, Subscription: subscription} }

// Key returns the name of the subscription in delivery.Subscriptions.
func (c *Cursor) Key() string { return c.ID + "\x00" + c.Subscription }

// Load reads the stored record, and reports whether there is one.
func (c *Cursor) Load() (found bool, err error) {
	v, coll, err := c.Open()
	if err != nil {
		return false, err
	}
	defer closeView(v)
	c.ID = coll.ID()
	c.parked = c.parkedTable(coll, c.Subscription)
	var visitErr error
	err = v.Positions(coll, func(p fabric.Position) bool {
		if p.Name != c.Subscription {
			return p.Name < c.Subscription
		}
		found, c.passed = true, passedBatches{}
		if c.Record, visitErr = DecodeRecord(p.Data); visitErr != nil {
			return false
		}
		if c.firstUnacked = p.FirstNeeded; p.FirstNeeded == 0 { // 0 means that a snapshot has renumbered the batches
			visitErr = c.renumber(v, coll)
		}
		return false
	})
	return found, errors.Join(err, visitErr)
}

// LoadExisting is Load for a subscription that has to exist.
func (c *Cursor) LoadExisting() error {
	found, err := c.Load()
	if err == nil && !found {
		return NoSubscription(c.Name, c.Subscription)
	}
	return err
}

// renumber rebuilds the position after a snapshot. It goes back to the first unacknowledged message. Start skips the later ones that the record
// covers.
func (c *Cursor) renumber(v *fabric.View, coll *fabric.Collection) error {
	_, next, err := v.Bounds(coll)
	if err = errors.Join(err, c.boundReplay(v, coll)); err != nil {
		return err
	}
	c.firstUnacked, c.Position = next, subscription.Position{Upto: subscription.Before(next)}
	return v.Batches(coll, 0, func(b fabric.Batch) bool {
		if b.Stamp.Time <= c.Done.At(b.Stamp.Origin) {
			return true
		}
		c.firstUnacked, c.Position.Upto = b.Number, subscription.Before(b.Number)
		if index, begun := c.Begun[b.Stamp]; begun {
			c.Position.Upto = subscription.ID{Number: b.Number, Index: index}
		}
		return false
	})
}

// noteBegun brings Begun up to date with Done and Position. needed is the first batch with an unacknowledged message.
func (c *Cursor) noteBegun(v *fabric.View, coll *fabric.Collection, needed uint64) error {
	last := c.Position.Upto
	if left := c.Position.Left; len(left) > 0 {
		last = subscription.ID{Number: left[0].ID.Number, Index: left[0].ID.Index - 1} // the index 0 wraps around
	}
	isBegun := last.Number == needed && last.Index != math.MaxUint32
	if coll.Local || !isBegun && len(c.Begun) == 0 { // a snapshot does not renumber an unreplicated stream
		return nil
	}
	begun := map[clock.Stamp]uint32{}
	maps.Copy(begun, c.Begun)
	maps.DeleteFunc(begun, func(stamp clock.Stamp, _ uint32) bool { return c.Done.Covers(stamp) })
	if c.Begun = begun; !isBegun {
		return nil
	}
	return v.Batches(coll, needed, func(b fabric.Batch) bool {
		if b.Number == needed {
			begun[b.Stamp] = max(begun[b.Stamp], last.Index)
		}
		return false
	})
}

// Seek moves the cursor in memory; see the function Seek for the values of from. Transaction stores the new position.
func (c *Cursor) Seek(v *fabric.View, coll *fabric.Collection, from string) error {
	after, err := Seek(v, coll, from)
	if err != nil {
		return err
	}
	bytes, err := c.Core.Streams().Tables().Bytes(v, fabric.PositionTable(coll, c.Subscription))
	if err != nil {
		return err
	}
	c.dropParked = bytes > 0
	c.Done, c.Position, c.firstUnacked = nil, subscription.Position{Upto: after}, after.Number
	c.Begun, c.ReplayEnd, c.ahead, c.passed = nil, 0, ackedAhead{}, passedBatches{}
	if from == FromLatest {
		c.Done = v.Vector()
	} else if from != "" && from != FromEarliest && !coll.Local { // a snapshot does not renumber an unreplicated stream
		needed, err := firstNeeded(v, coll, &c.Position)
		if err == nil {
			c.Done, err = doneBefore(v, coll, needed)
		}
		return errors.Join(err, c.noteBegun(v, coll, needed))
	}
	return nil
}

// seekScanBytes limits the messages that doneBefore reads.
const seekScanBytes = 4 << 20

// doneBefore returns a vector that covers the batches before the number needed, and no others. It reads ahead to the next
// batch of each origin. Only if that exceeds seekScanBytes does it scan the stamps of the whole stream.
func doneBefore(v *fabric.View, coll *fabric.Collection, needed uint64) (clock.Vector, error) {
	done, originsLeft, size := v.Vector(), len(v.Vector()), 0
	exclude := func(s clock.Stamp, number uint64) (more bool) {
		if number >= needed && done.Covers(s) { // once per origin, because its batches come in the order of their stamps
			done = done.With(s.Origin, s.Time-1)
			originsLeft--
		}
		return originsLeft > 0
	}
	err := v.Batches(coll, needed, func(b fabric.Batch) bool {
		size += len(b.Data)
		return exclude(b.Stamp, b.Number) && size < seekScanBytes
	})
	if err == nil && originsLeft > 0 && size >= seekScanBytes {
		err = v.EachStamp(coll, exclude)
	}
	return done, err
}

// Start returns what package delivery needs to run the loaded subscription. window limits unacknowledged messages; 0 is DefaultWindow.
func (c *Cursor) Start(window int) delivery.Start {
	config := c.Spec.DeliveryConfig(window)
	config.Wanted = c.Wanted
	if record, wanted := c.Record, c.Wanted; c.firstUnacked < c.ReplayEnd {
		config.Wanted = func(m *delivery.Message) bool {
			return (m.ID.Number >= record.ReplayEnd || !record.coversMessage(m)) && (wanted == nil || wanted(m))
		}
	}
	return delivery.Start{Stream: c, Config: config, Position: c.Position, Parked: c.parked}
}

// Store implements delivery.Stream. It commits the position, the parked messages and the dead letters together.
func (c *Cursor) Store(ctx context.Context, commit *parking.Commit, dead []delivery.Message) error {
	writes, committed, err := c.CommitWrites(commit)
	if err != nil {
		return err
	}
	t := fabric.Transaction{Positions: writes}
	if t.Messages, err = c.DeadLetters(ctx, c.Subscription, &c.Spec, dead); err != nil {
		return err
	}
	if _, err = c.Fabric.Commit(ctx, t); err != nil {
		return fmt.Errorf("storing the position of %s: %w", c.Subscription, CommitError(err))
	}
	committed()
	return nil
}

// CommitWrites implements PositionWriter. It returns the writes that store a new position and the changes to the parked messages.
// After committing them, the caller calls committed, which advances the cursor in memory.
func (c *Cursor) CommitWrites(commit *parking.Commit) (writes []fabric.PositionWrite, committed func(), err error) {
	next := *c
	next.Position = commit.Position
	t, err := next.Transaction()
	if err != nil {
		return nil, nil, err
	}
	t.Positions[0].Cells = c.parked.Writes(commit)
	return t.Positions, func() {
		c.Done, c.Position, c.Begun, c.ReplayEnd, c.firstUnacked = next.Done, next.Position, next.Begun, next.ReplayEnd, next.firstUnacked
		c.ahead, c.passed = next.ahead, next.passed
	}, nil
}

// Transaction returns the transaction that stores the record.
func (c *Cursor) Transaction() (t fabric.Transaction, err error) {
	v, coll, err := c.Open()
	if err != nil {
		return t, err
	}
	defer closeView(v)
	needed, err := firstNeeded(v, coll, &c.Position)
	if err == nil && !coll.Local && c.firstUnacked < needed {
		err = v.Batches(coll, c.firstUnacked, func(b fabric.Batch) bool {
			if b.Number >= needed {
				return false
			}
			c.Done = c.Done.With(b.Stamp.Origin, max(b.Stamp.Time, c.Done.At(b.Stamp.Origin)))
			return true
		})
	}
	if err == nil && c.ReplayEnd == openReplay {
		err = c.boundReplay(v, coll)
	}
	if c.firstUnacked = max(c.firstUnacked, needed); c.firstUnacked >= c.ReplayEnd {
		c.ReplayEnd = 0
	}
	if err == nil {
		err = errors.Join(c.noteBegun(v, coll, needed), c.noteAhead(v, coll, needed))
	}
	data, encodeErr := c.encode()
	t.Positions = []fabric.PositionWrite{{Stream: c.Name, StreamID: coll.ID(), Name: c.Subscription, FirstNeeded: needed, Data: data}}
	if c.dropParked {
		c.dropParked, t.Positions[0].Cells = false, []fabric.CellsWrite{{Table: fabric.PositionTable(coll, c.Subscription), Drop: true}}
	}
	return t, errors.Join(err, encodeErr)
}

// firstNeeded returns the number of the first batch with an unacknowledged message. Retention may delete the batches before it.
func firstNeeded(v *fabric.View, coll *fabric.Collection, p *subscription.Position) (uint64, error) {
	needed := p.Upto.Number
	err := v.Batches(coll, p.Upto.Number, func(b fabric.Batch) bool {
		if b.Number != p.Upto.Number {
			return false
		}
		if needed = b.Number; uint64(p.Upto.Index)+1 < uint64(b.End()) {
			return false
		}
		needed++
		return b.Divided() // another fragment of the batch may follow
	})
	if p.Upto.Index == math.MaxUint32 {
		needed = p.Upto.Number + 1
	}
	if len(p.Left) > 0 {
		needed = min(needed, p.Left[0].ID.Number)
	}
	return needed, err
}
