package partition

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// The lease of a pull names one consumer for each partition that gave messages: PARTITION:CONSUMER, separated by commas.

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

// Receipt returns the receipt for a message of a lease.
func (c *Coordinator) Receipt(s *Subscription, lease, messageID string) (stream.Receipt, error) {
	p, id, err := s.locate(messageID)
	return stream.Receipt{Holder: c.Holder(s, p, lease), ID: id}, err
}

// locate returns the partition of a message and its offset at this location. The partition has no name if its batch lacks the message.
func (s *Subscription) locate(messageID string) (p Partition, id subscription.ID, err error) {
	if id, err = s.Log.Locate(messageID); err != nil {
		return p, id, err
	}
	v, coll, err := s.Log.Open()
	if err != nil {
		return p, id, stream.Translate(err)
	}
	defer closeView(v)
	all := s.Partitions()
	err = v.Batches(coll, id.Number, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for index := b.First; b.Number == id.Number && r.Next(&m); index++ {
			if index == id.Index {
				if i := indexOf(all, b.Stamp.Origin, m.Key); i >= 0 {
					p = all[i]
				}
				return false
			}
		}
		return b.Number == id.Number
	})
	if err != nil {
		return p, id, errcode.From(err)
	}
	return p, id, nil
}

// AcknowledgeLease applies acknowledgements of pulled messages and makes them durable. It tries all, and returns the first error.
func (c *Coordinator) AcknowledgeLease(ctx context.Context, s *Subscription, lease string, list []stream.Acknowledgement) error {
	var first error
	var consumers []*delivery.Consumer
	for i := range list {
		k, err := c.acknowledge(s, lease, list[i])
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
func (c *Coordinator) acknowledge(s *Subscription, lease string, a stream.Acknowledgement) (*delivery.Consumer, error) {
	p, id, err := s.locate(a.ID)
	if err != nil {
		return nil, err
	}
	if k := c.Holder(s, p, lease).Consumer(); k != nil {
		return k, s.Log.Acknowledge(k, a)
	}
	if a.Released {
		return nil, nil // the end of the lease has released it
	}
	// A client whose reply was lost repeats an acknowledgement that is stored already.
	v, _, err := s.Log.Open()
	if err != nil {
		return nil, stream.Translate(err)
	}
	defer closeView(v)
	_, doc, err := s.term(v, p)
	if err != nil {
		return nil, err
	}
	checkpoint, _, err := fabric.CheckpointIn(doc, "reached")
	if err != nil {
		return nil, err
	}
	stamp, _, err := stream.ParseMessageID(a.ID)
	if done, _ := checkpoint.Has(stamp, id.Index); err == nil && (a.Failed || !done) {
		err = stream.LeaseExpired(lease, a.ID)
	}
	return nil, err
}
