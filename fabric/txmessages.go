package fabric

import (
	"bytes"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// An interactive transaction (Tx) can write documents, publish messages to streams and advance a consumer's offset (its position) in
// one atomic commit, so that a consumed message takes effect once. This file buffers the stream writes until then.

// txStreams holds the buffered writes. Not even the transaction can read them before its commit.
type txStreams struct {
	published []publication
	messages  int
	positions []PositionWrite
	cells     []CellsWrite // changes to key-value state, such as that of a consumer
}

// publication is what a transaction publishes to one stream.
type publication struct {
	stream   *schema.Collection
	messages int
	data     []byte    // the encoded messages, without the batch header
	producer []byte    // the header's field for the producer name, reused for per-message metadata (tags)
	causes   causeRuns // the tracing contexts of the messages
}

// Publish appends a batch of messages to those that the transaction publishes.
func (t *Tx) Publish(stream string, batch []byte) error {
	if t.over {
		return failure(BadArgument, "the transaction has ended")
	}
	coll, bad := publishableStream(t.view.state.schema, stream)
	if bad != nil {
		return bad
	}
	count, bad := checkBatch(t.core, coll, &MessagesWrite{Batch: batch})
	if bad == nil {
		bad = placementCheck{t.core, &t.state, coll}.messages(batch) // refuses, for example, messages that belong in another geo-partition
	}
	switch {
	case bad != nil:
		return bad
	case t.streams.messages+count > t.core.limits.Writes:
		return tooLarge(TransactionLimit, "the transaction publishes more than %d messages: publish them in parts", t.core.limits.Writes).in(stream, "")
	case t.Bytes()+len(batch) > t.limit:
		return tooLarge(TransactionLimit, "the transaction exceeds its limit of %d bytes", t.limit)
	// A document's revision (_rev) is assigned at the commit. Until then it contains the placeholder t.marker.
	case bytes.Contains(batch, []byte(t.marker)):
		return failure(BadDocument, "the message holds the _rev of a document that this transaction writes: it is not known before the commit, so it cannot be published").in(stream, "")
	}
	to := t.publication(coll)
	r, m := codec.ReadMessages(batch), codec.Message{}
	to.producer = messages.AppendTags(to.producer, to.messages, messages.SliceTags(r.Producer.Name, 0, count))
	for r.Next(&m) {
		to.data = codec.AppendMessage(to.data, &m)
	}
	to.causes = to.causes.add(to.messages, t.cause)
	to.messages += count
	t.streams.messages += count
	t.kept += len(batch) // counts against the transaction's size limit
	return nil
}

func (t *Tx) publication(coll *schema.Collection) *publication {
	for i := range t.streams.published {
		if t.streams.published[i].stream == coll {
			return &t.streams.published[i]
		}
	}
	t.streams.published = append(t.streams.published, publication{stream: coll})
	return &t.streams.published[len(t.streams.published)-1]
}

// Position stores the position of a reader with the transaction.
func (t *Tx) Position(w PositionWrite) { t.streams.positions = append(t.streams.positions, w) }

// Receipt returns the receipt of the commit. Its timestamp is zero before the commit, and if nothing was written.
func (t *Tx) Receipt() Receipt { return t.receipt }

// into adds the messages, positions and cells to the transaction that will be committed.
func (s *txStreams) into(request *Transaction) {
	for _, p := range s.published {
		batch := append(codec.AppendMessagesHead(nil, codec.Producer{Name: string(p.producer)}, p.messages), p.data...)
		request.Messages = append(request.Messages, MessagesWrite{Stream: p.stream.Name, Batch: batch, causes: p.causes})
	}
	request.Positions, request.Cells = s.positions, s.cells
}

// touches reports whether the transaction publishes to a collection.
func (s *txStreams) touches(c *schema.Collection) bool {
	for _, p := range s.published {
		if p.stream == c {
			return true
		}
	}
	return false
}

// writeTx handles a document write whose target is a stream: an insert publishes the document as the JSON payload of a message.
// The key of the write becomes the key of the message.
func (streamKind) writeTx(t *Tx, coll *schema.Collection, w Write) (TxWritten, error) {
	if w.Op != Insert {
		return TxWritten{}, failure(BadArgument, "%s is a stream: its messages cannot be updated, replaced or removed. Publish another message with INSERT", coll.Name).in(coll.Name, "")
	}
	if rev, _ := w.Document.Get("_rev"); t.Pending(rev.Str()) { // it was written by this transaction
		w.Document = w.Document.Without("_rev")
	}
	if err := checkExpandedMessage(&w, t.core.limits.DocumentBytes); err != nil {
		return TxWritten{}, err
	}
	m := codec.Message{Key: []byte(w.Key), Properties: depthProperties(w.Depth), Payload: value.AppendJSON(nil, w.Document), JSON: true}
	if err := t.Publish(coll.Name, codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &m)); err != nil {
		return TxWritten{}, err
	}
	return TxWritten{New: &Document{Collection: coll.Name, Text: m.Payload}}, nil
}
