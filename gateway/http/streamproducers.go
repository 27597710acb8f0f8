package http

import (
	"context"
	"encoding/base64"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// producerFrame is one message to publish, parsed from a frame of Apache Pulsar's WebSocket API.
type producerFrame struct {
	message  api.StreamMessage
	context  value.Value // echoed in the answer
	warnings []string
	err      error
}

// frameQueue queues the frames that wait for their transaction.
type frameQueue chan producerFrame

// Next waits for a frame.
func (s frameQueue) Next(ctx context.Context) (producerFrame, error) {
	select {
	case first := <-s:
		return first, nil
	case <-ctx.Done():
		return producerFrame{}, ctx.Err()
	}
}

const (
	maxQueuedFrames = 1000    // unanswered frames per producer
	maxBatchBytes   = 4 << 20 // payload per transaction
)

// publishBySocket publishes what a producer sends. Frames that arrive during a commit share the next transaction.
// The path is /_ws/ws/v2/producer/persistent/TENANT/FABRIC/STREAM, so segment 7 names the stream.
func (q *request) publishBySocket() error {
	if err := q.ensureTopic(); err != nil {
		return err
	}
	if err := api.StreamsOf(q.server.service).MayPublish(&q.call, q.path.at(7)); err != nil {
		return err
	}
	frames := make(frameQueue, maxQueuedFrames)
	f, stop := watch(q, frames) // f reads the queue, and rechecks the client's credential while it does
	defer stop()
	r, err := q.openSocket(q.w)
	if err != nil {
		return nil
	}
	defer r.close()
	returned := make(chan struct{})
	// r.close waits for the reader, which a full queue may block.
	defer close(returned)
	maxBytes := int64(q.server.service.Limits().Streams.MessageBytes)*2 + 64<<10 // leaves room for base64 and the other members
	f.ctx, _ = r.readFrames(f.ctx, maxBytes, func(text []byte) error {
		select {
		case frames <- parseProducerFrame(text):
			return nil
		case <-returned:
			return context.Canceled
		}
	})
	for {
		got, err := f.next()
		switch {
		// The connection has ended, and not because the server is shutting down or handing the fabric to another machine.
		case f.ctx.Err() != nil && !q.server.stopped(&q.api):
			return nil
		case err == nil && got:
			err = q.publishFrames(f.ctx, r, takeBatch(f.message, frames))
		case err == nil: // no frame has arrived, and a heartbeat is due
			r.ping(f.ctx)
		}
		if err != nil {
			return q.endSocket(r.socket, err)
		}
	}
}

// takeBatch adds the frames that are already queued, up to the limits of a transaction.
func takeBatch(first producerFrame, frames frameQueue) []producerFrame {
	out, bytes := []producerFrame{first}, len(first.message.Payload)
	for len(out) < maxQueuedFrames && bytes < maxBatchBytes {
		select {
		case next := <-frames:
			out, bytes = append(out, next), bytes+len(next.message.Payload)
		default:
			return out
		}
	}
	return out
}

func parseProducerFrame(text []byte) (s producerFrame) {
	frame, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		s.err = err
		return s
	}
	s.context, _ = frame.Get("context")
	payload, _ := frame.Get("payload")
	if s.message.Payload, err = base64.StdEncoding.DecodeString(payload.Str()); err != nil || payload.Kind() != value.KindString {
		s.err = api.Fail(api.BadParameter, "payload: want text in base64")
		return s
	}
	if _, err := value.Parse(s.message.Payload, value.DefaultLimits); err == nil {
		s.message.JSON = true
	}
	key, _ := frame.Get("key")
	s.message.Key = messageKey(key)
	var ok bool
	if s.message.EventTime, ok = frameTime(frame, "eventTime"); !ok { // existing producers send other date formats
		s.warnings = []string{"eventTime is not a time, so the message has none: want Unix milliseconds or RFC 3339"}
	}
	if s.message.Due, ok = frameTime(frame, "due"); !ok {
		s.err = api.Fail(api.BadParameter, "due is not a time: want Unix milliseconds or RFC 3339")
	}
	s.message.Properties, _ = frame.Get("properties")
	return s
}

// publishFrames publishes frames in one transaction and answers them. If the transaction is refused, it publishes them one by one. An error ends
// the connection.
func (q *request) publishFrames(ctx context.Context, r *socketClient, frames []producerFrame) error {
	var messages []api.StreamMessage
	for i := range frames {
		if frames[i].err == nil {
			messages = append(messages, frames[i].message)
		}
	}
	ids, err := q.publishBatch(ctx, messages)
	if err != nil && len(messages) > 1 && api.AsError(err).Status < http.StatusInternalServerError {
		for i := range frames {
			if err := q.publishFrames(ctx, r, frames[i:i+1]); err != nil {
				return err
			}
		}
		return nil
	}
	r.conn.hold() // buffers the answers until release
	defer r.conn.release()
	for i := range frames {
		answer := value.Object(str("result", "ok"))
		switch failed := frames[i].err; {
		case failed == nil && err == nil:
			answer, ids = answer.With("messageId", value.String(ids[0])), ids[1:]
			if warnings := frames[i].warnings; warnings != nil {
				answer = answer.With("warnings", textArray(warnings))
			}
		case failed == nil:
			failed = err
			fallthrough
		default:
			answer = value.Object(str("result", "send-error:3"), str("errorMsg", api.AsError(failed).Error()))
		}
		if !frames[i].context.IsNull() {
			answer = answer.With("context", frames[i].context)
		}
		if q.sendFrame(ctx, r, answer) != nil {
			return nil // the connection has broken, which ends the context
		}
	}
	if err != nil && (api.AsError(err).Status == http.StatusUnauthorized || api.AsError(err).Status == http.StatusForbidden) {
		return err
	}
	return nil
}

// publishBatch publishes messages to the producer's stream. If the stream is geo-partitioned (Placed returns non-nil), its placement
// rule decides which region stores each message.
func (q *request) publishBatch(ctx context.Context, messages []api.StreamMessage) (ids []string, err error) {
	if len(messages) == 0 {
		return nil, nil
	}
	err = q.socketWrite(ctx, func(ctx context.Context, r *api.Request) error {
		if placed := q.server.service.Scopes.Placed(r.Call, q.path.at(7)); placed != nil {
			list := make([]api.Publication, len(messages))
			for i := range messages {
				list[i] = api.Publication{Stream: placed.Name, StreamMessage: messages[i]}
			}
			ids, err = placed.Publish(ctx, list)
			return err
		}
		ids, err = api.StreamsOf(q.server.service).Publish(ctx, r.Call, q.path.at(7), messages)
		return err
	})
	return ids, err
}

// socketWrite runs a write that arrived over a WebSocket.
func (q *request) socketWrite(ctx context.Context, write api.Verb) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return q.api.DoWrite(ctx, q.operation.ID, q.api.Resource, write)
}
