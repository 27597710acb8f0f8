package outbox

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline (a streaming SQL program) can call a service and process the answer: a sink sends an address to a geocoder, say, and a
// source reads the coordinates. The option sink.id pairs the two. Each call, an HTTP request or a run of a saved query, waits as a
// message in an outbox stream until a Sender makes it. This file turns the reply into events for the paired sources.

// CallField is the JSON field that an outbox message has if its sink has a sink.id. CallFieldValue builds its value.
const CallField = "call"

// maxEventsPerPublish is the number of events of a reply that are published in one call.
const maxEventsPerPublish = 500

// CallFieldValue returns the value of CallField. It records the sink and the row, so that the reply can be routed to the sources that consume it.
func CallFieldValue(sinkID string, row value.Value) value.Value {
	return value.Object(value.Member{Name: "sink", Value: value.String(sinkID)}, value.Member{Name: "row", Value: row})
}

// reply routes the response to a sink's request to the pipeline sources that consume it.
type reply struct {
	sinkID  string // empty if the sink has none
	row     value.Value
	status  int // 0 for a saved query
	sources []*pipeline.Stream
}

// replyTo finds the sources that take the reply to a message.
func (s *Sender) replyTo(content value.Value, status int) reply {
	call, _ := content.Get(CallField)
	id, _ := call.Get("sink")
	r := reply{sinkID: id.Str(), status: status}
	r.row, _ = call.Get("row")
	for _, source := range s.Inputs {
		if source.TakesReply(r.sinkID, status) {
			r.sources = append(r.sources, source)
		}
	}
	return r
}

// property returns a value that a source's mapping can refer to by name: the HTTP status, or a field of the row that was sent.
func (r *reply) property(name string) value.Value {
	if name == pipeline.StatusProperty && r.status != 0 {
		return value.Int(int64(r.status))
	}
	field, _ := r.row.Get(name)
	return field
}

// publishReply publishes the events of a reply in the transaction that acknowledges its request. A reply that a source cannot
// parse becomes a fault (dead letter) that is never retried, because the call has succeeded.
func (s *Sender) publishReply(ctx context.Context, tx compute.Tx, m *stream.LeasedMessage, r *reply, payload []byte) error {
	depth := consumer.Depth(&m.Message) // a hop count, which ends loops of pipelines and functions
	for _, source := range r.sources {
		var messages []consumer.Message
		to := source.Target
		events, err := source.Events(payload, r.property)
		if err != nil {
			const maxQuoted = 4 << 10
			fault := value.Object(value.Member{Name: "error", Value: value.String(err.Error())}, value.Member{Name: "pipeline", Value: value.String(s.Name)},
				value.Member{Name: "source", Value: value.String(source.Name)}, value.Member{Name: "row", Value: r.row},
				value.Member{Name: "reply", Value: value.Object(consumer.Content(payload[:min(len(payload), maxQuoted)], true))})
			to, messages = s.Consumer.DeadLetters, []consumer.Message{{Value: fault, Depth: depth + 1}}
		}
		for _, event := range events {
			messages = append(messages, consumer.Message{Value: value.Lazy(event), Depth: depth})
		}
		for part := range slices.Chunk(messages, maxEventsPerPublish) {
			if err := tx.Publish(ctx, to, part); err != nil {
				return err
			}
		}
	}
	return nil
}
