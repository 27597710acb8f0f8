package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Operation is one step of an atomic batch. Kind is one of insert, update,
// replace, remove, upsert, kvset, kvdelete, publish and ack. For kvset the
// document holds value and, if wanted, expireAt. For publish Collection is
// the stream of Message; ack has Handled alone.
type Operation struct {
	Kind, Collection, Key string
	Document              value.Value
	Rev                   string
	Options               WriteOptions
	Message               StreamMessage
	Handled               PulledAcks
}

// batch is a transaction that is made of operations.
type batch struct {
	writes  []fabric.Write
	places  []int // of the writes among the operations
	streams []published
	acks    stream.Acks
}

// published is what a batch publishes to one stream.
type published struct {
	stream   string
	messages []StreamMessage
	places   []int
}

// Batch does all operations or none. The error of a failing one carries its
// index.
func (s *Service) Batch(ctx context.Context, c *Call, operations []Operation, sync Sync) ([]WriteReply, error) {
	if len(operations) == 0 {
		return nil, Fail(BadBatch, "operations is empty")
	}
	if len(operations) > s.limits.Items {
		return nil, Fail(BadBatch, "%d operations: at most %d", len(operations), s.limits.Items)
	}
	var b batch
	for i := range operations {
		if err := b.add(s, c, &operations[i], i); err != nil {
			return nil, atIndex(i, AsError(err))
		}
	}
	messages, err := b.encode(&s.limits.Streams)
	if err != nil {
		return nil, err
	}
	var receipt fabric.Receipt
	if c.joined != nil {
		receipt, err = c.joined.batch(&b, messages)
	} else {
		receipt, err = commitBatch(ctx, s, c, &b, fabric.Transaction{Writes: b.writes, Messages: messages, Idempotency: c.Idempotency, Async: sync == SyncFalse})
	}
	if err != nil {
		e := AsError(err)
		if e.Index = b.place(e.Index); e.Index >= 0 && operations[e.Index].Kind == "kvdelete" {
			return nil, keyMissing(e)
		}
		return nil, e
	}
	return b.replies(len(operations), &receipt), nil
}

// add takes one operation.
func (b *batch) add(s *Service, c *Call, p *Operation, place int) error {
	switch p.Kind {
	case "publish":
		i := slices.IndexFunc(b.streams, func(had published) bool { return had.stream == p.Collection })
		if i < 0 {
			if err := StreamsOf(s).MayPublish(c, p.Collection); err != nil {
				return err
			}
			i = len(b.streams)
			b.streams = append(b.streams, published{stream: p.Collection})
		}
		if err := cmp.Or(checkContent(c, p.Collection, &p.Message, false), c.joined.checkMessageRegion(p.Collection, p.Message.Key)); err != nil {
			return err
		}
		to := &b.streams[i]
		to.messages, to.places = append(to.messages, p.Message), append(to.places, place)
		return nil
	case "ack":
		return ConsumersOf(s).addAcks(c, &b.acks, &p.Handled)
	}
	w, err := c.step(p)
	b.writes, b.places = append(b.writes, w), append(b.places, place)
	return err
}

func (b *batch) encode(limits *StreamLimits) (out []fabric.MessagesWrite, err error) {
	for i := range b.streams {
		to := &b.streams[i]
		data, err := limits.encode(to.messages)
		if err != nil {
			e := AsError(err)
			return nil, atIndex(to.places[max(e.Index, 0)], e)
		}
		out = append(out, fabric.MessagesWrite{Stream: to.stream, Batch: data})
	}
	return out, nil
}

// place finds the operation for the index that an error of the fabric has: that of a write, or behind them that of a stream.
func (b *batch) place(index int) int {
	switch {
	case index < 0:
		return -1
	case index < len(b.places):
		return b.places[index]
	case index < len(b.places)+len(b.streams):
		return b.streams[index-len(b.places)].places[0]
	}
	return -1
}

// commitBatch commits a batch of its own.
func commitBatch(ctx context.Context, s *Service, c *Call, b *batch, t fabric.Transaction) (receipt fabric.Receipt, err error) {
	err = b.acks.Commit(ctx, func(positions []fabric.PositionWrite) (err error) {
		t.Positions = positions
		receipt, err = s.commitAsCaller(ctx, c, t)
		return err
	})
	if err == nil || b.acks.Len() == 0 || t.Idempotency == "" || AsError(err).Code != MessageNotHeld {
		return receipt, orNil(err)
	}
	// The messages may be acknowledged because the same request was committed before, and its answer was lost.
	t.Positions, t.Repeated = nil, true
	if receipt, again := s.commitAsCaller(ctx, c, t); again == nil {
		return receipt, c.ConfirmRepeat(ctx)
	} else if AsError(again).InDoubt {
		return receipt, AsError(again)
	}
	return receipt, err
}

// batch does a batch within the transaction. When a part fails after others the transaction is doomed.
func (j *joined) batch(b *batch, messages []fabric.MessagesWrite) (fabric.Receipt, error) {
	receipt, err := j.all(b.writes)
	if err != nil {
		return receipt, err
	}
	for i := range messages {
		if err := j.publish(messages[i].Stream, messages[i].Batch); err != nil {
			if i+len(b.writes) > 0 {
				j.doom("a call that writes all or nothing failed halfway")
			}
			return receipt, atIndex(len(b.writes)+i, AsError(err))
		}
	}
	j.acks.Merge(b.acks)
	return receipt, nil
}

// replies are in the order of the operations.
func (b *batch) replies(operations int, receipt *fabric.Receipt) []WriteReply {
	out := make([]WriteReply, operations)
	for i, place := range b.places {
		out[place] = replyOf(b.writes[i].Collection, &receipt.Results[i])
	}
	for _, to := range b.streams {
		for i, place := range to.places {
			if !receipt.Stamp.IsZero() { // in a transaction the commit gives the ids
				out[place].Message = receipt.Stamp.String() + "-" + strconv.Itoa(i)
			}
		}
	}
	return out
}

// step makes the write of one operation.
func (c *Call) step(p *Operation) (fabric.Write, error) {
	if err := c.open(p.Collection); err != nil {
		return fabric.Write{}, err
	}
	if err := c.checkWriteLevel(p.Collection); err != nil {
		return fabric.Write{}, err
	}
	o := p.Options
	if p.Rev != "" {
		o.IfRev = p.Rev
	}
	if o.Overwrite == OverwriteIncrement && p.Kind != "insert" {
		return fabric.Write{}, misplacedIncrement()
	}
	switch p.Kind {
	case "insert":
		return prepare(c.Fabric, fabric.Insert, p.Collection, p.Key, p.Document, &o)
	case "update":
		return prepare(c.Fabric, fabric.Update, p.Collection, p.Key, p.Document, &o)
	case "replace":
		return prepare(c.Fabric, fabric.Replace, p.Collection, p.Key, p.Document, &o)
	case "remove":
		return prepare(c.Fabric, fabric.Remove, p.Collection, p.Key, p.Document, &o)
	case "upsert":
		o.Overwrite = OverwriteReplace
		return prepare(c.Fabric, fabric.Insert, p.Collection, p.Key, p.Document, &o)
	case "kvset", "kvdelete":
		if err := c.keyValue(p.Collection); err != nil {
			return fabric.Write{}, err
		}
		if p.Kind == "kvdelete" {
			return prepare(c.Fabric, fabric.Remove, p.Collection, p.Key, p.Document, &o)
		}
		doc, err := PairDocument(p.Document)
		if err == nil {
			err = CheckExpiry(c, p.Collection, doc)
		}
		if err != nil {
			return fabric.Write{}, err
		}
		o.Overwrite = OverwriteReplace
		return prepare(c.Fabric, fabric.Insert, p.Collection, p.Key, doc, &o)
	}
	return fabric.Write{}, Fail(BadBatch, "op %s: want insert, update, replace, remove, upsert, kvset, kvdelete, publish or ack", quote(p.Kind))
}
