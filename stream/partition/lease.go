package partition

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
)

// A client pulls messages from a subscription in one request, and acknowledges them in a later one. In between they are leased to it, as with
// a visibility timeout: a server-side consumer holds them in each partition that returned messages. The client gets a lease string that names
// those consumers, as PARTITION:CONSUMER separated by commas. This file uses it to route each acknowledgement to its consumer.

// Holder returns the consumer that a lease names for a partition.
func (c *Coordinator) Holder(s *Subscription, p Partition, lease string) stream.Holder {
	h := stream.Holder{Subscriptions: c.subscriptions, Key: s.Key(p)}
	for entry := range strings.SplitSeq(lease, ",") {
		if number, ok := strings.CutPrefix(entry, p.Name+":"); ok {
			h.Number, _ = strconv.ParseUint(number, 10, 64) // a malformed entry names no consumer
			break
		}
	}
	return h
}

// Receipt identifies the delivery of a leased message: its consumer, and its ID within the subscription. It names no consumer if the lease has
// none in the message's partition.
func (c *Coordinator) Receipt(s *Subscription, lease, messageID string) (stream.Receipt, error) {
	return c.receipt(s, lease, c.leaseholders(s, lease), messageID)
}

// leaseholder is a consumer whose lease has not ended.
type leaseholder struct {
	holder   stream.Holder
	consumer *delivery.Consumer
}

func (c *Coordinator) leaseholders(s *Subscription, lease string) (out []leaseholder) {
	for _, p := range s.Partitions() {
		if h := c.Holder(s, p, lease); h.Number != 0 {
			if k := h.Consumer(); k != nil {
				out = append(out, leaseholder{h, k})
			}
		}
	}
	return out
}

// receipt implements Receipt. It checks the consumers first, because finding the partition of a message in the stream means decoding its batch.
func (c *Coordinator) receipt(s *Subscription, lease string, consumers []leaseholder, messageID string) (stream.Receipt, error) {
	ref, err := stream.ParseRef(messageID)
	if err != nil {
		return stream.Receipt{}, err
	}
	for _, k := range consumers {
		if id, recalled := k.consumer.Recalled(ref); recalled { // a delayed or retried message may have a new ID
			return stream.Receipt{Holder: k.holder, ID: id}, nil
		}
	}
	id, err := s.Log.Locate(messageID)
	if err != nil {
		return stream.Receipt{}, err
	}
	for _, k := range consumers {
		if k.consumer.Holds(id) {
			return stream.Receipt{Holder: k.holder, ID: id}, nil
		}
	}
	p, err := s.partitionOf(ref)
	return stream.Receipt{Holder: c.Holder(s, p, lease), ID: id}, err
}

// partitionOf returns the partition of a message, or the zero Partition if the stream lacks the message. ref.Stamp identifies the commit that
// published it, by time and location (Origin), and ref.Index is its place in that batch.
func (s *Subscription) partitionOf(ref parking.Ref) (p Partition, err error) {
	v, coll, err := s.Log.Open()
	if err != nil {
		return p, stream.Translate(err)
	}
	defer closeView(v)
	all := s.Partitions()
	err = eachKey(v, coll, ref.Stamp, func(index uint32, key []byte) bool {
		if index != ref.Index {
			return true
		}
		if i := indexOf(all, ref.Stamp.Origin, key); i >= 0 {
			p = all[i]
		}
		return false
	})
	return p, stream.Translate(err)
}

// AcknowledgeLease applies acknowledgements of pulled messages and makes them durable. It tries all, and returns the first error.
func (c *Coordinator) AcknowledgeLease(ctx context.Context, s *Subscription, lease string, list []stream.Acknowledgement) error {
	var first error
	var consumers []*delivery.Consumer
	holders := c.leaseholders(s, lease)
	for i := range list {
		k, err := c.acknowledge(s, lease, holders, list[i])
		if err != nil && first == nil {
			first = stream.AtIndex(i, err)
		}
		if k != nil && !slices.Contains(consumers, k) {
			consumers = append(consumers, k)
		}
	}
	if err := stream.Flush(ctx, consumers...); err != nil {
		return err
	}
	return first
}

// acknowledge returns the consumer that took the acknowledgement, or nil if the lease has ended.
func (c *Coordinator) acknowledge(s *Subscription, lease string, holders []leaseholder, a stream.Acknowledgement) (*delivery.Consumer, error) {
	r, err := c.receipt(s, lease, holders, a.ID)
	if err != nil {
		return nil, err
	}
	if k := r.Consumer(); k != nil {
		return k, a.Apply(k, r.ID)
	}
	if a.Released { // the client gives the message back for another delivery
		return nil, nil // the end of the lease has released it
	}
	// A client whose reply was lost repeats an acknowledgement that is stored already.
	ref, _ := stream.ParseRef(a.ID)
	done, err := s.isAcknowledged(ref)
	if err == nil && (a.Failed || !done) {
		err = stream.LeaseExpired(lease, a.ID)
	}
	return nil, stream.Translate(err)
}

// isAcknowledged reports whether the acknowledgement of a message is stored.
func (s *Subscription) isAcknowledged(ref parking.Ref) (bool, error) {
	p, err := s.partitionOf(ref)
	if err != nil {
		return false, err
	}
	v, _, err := s.Log.Open()
	if err != nil {
		return false, err
	}
	defer closeView(v)
	_, doc, err := s.readTerm(v, p) // the partition's document, whose checkpoint says how far messages have been handled
	if err != nil {
		return false, err
	}
	checkpoint, _, err := fabric.CheckpointIn(doc, "reached") // "reached" is the stored name of the checkpoint
	if passed, _ := checkpoint.IsHandled(ref.Stamp, ref.Index); !passed || err != nil {
		return false, err
	}
	// The checkpoint also moves past delayed and failed messages, which are set aside (parked) for a later delivery.
	parked, err := parking.ReadCopy(s.parkedTable(p), ref)
	return parked == nil, err
}
