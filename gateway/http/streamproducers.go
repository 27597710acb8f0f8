package http

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// publish runs a command for the stream that the request names.
func (q *request) publish(cmd command.Publish) ([]string, error) {
	kind, err := q.streamKind()
	if err != nil {
		return nil, err
	}
	cmd.Stream, cmd.Kind = q.path.at(1), kind
	return run(q, cmd)
}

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
	served := q.call.Fabric                                                      // the reader must not share the call with this goroutine
	f.ctx, _ = r.readFrames(f.ctx, maxBytes, func(text []byte) error {
		frame := parseProducerFrame(text)
		if frame.err == nil && frame.warnings != nil && served.Edition().Has(edition.EventTime) {
			frame.warnings, frame.err = nil, api.Fail(api.BadParameter, "eventTime is not a time: want Unix milliseconds or RFC 3339")
		}
		select {
		case frames <- frame:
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

// publishFrames publishes frames and answers them. An error ends the connection.
func (q *request) publishFrames(ctx context.Context, r *socketClient, frames []producerFrame) (fatal error) {
	outcomes := q.produce(ctx, frames)
	r.conn.hold() // buffers the answers until release
	defer r.conn.release()
	for i := range frames {
		outcome := dispatch.Outcome{Err: frames[i].err}
		if outcome.Err == nil {
			outcome, outcomes = outcomes[0], outcomes[1:]
		}
		if errors.Is(outcome.Err, dispatch.ErrSkipped) {
			outcome.Err = fatal // clients match answers to frames by their order
		}
		if q.sendFrame(ctx, r, frames[i].answer(outcome)) != nil {
			return nil // the connection has broken, which ends the context
		}
		if fatal == nil && endsProducer(outcome.Err) {
			fatal = outcome.Err
		}
		if fatal != nil && !slices.ContainsFunc(outcomes, func(o dispatch.Outcome) bool { return o.Err == nil }) {
			break
		}
	}
	return fatal
}

func endsProducer(err error) bool {
	return err != nil && (api.AsError(err).Status == http.StatusUnauthorized || api.AsError(err).Status == http.StatusForbidden)
}

func (f *producerFrame) answer(outcome dispatch.Outcome) (answer value.Value) {
	if outcome.Err != nil {
		answer = value.Object(str("result", "send-error:3"), str("errorMsg", api.AsError(outcome.Err).Error()))
	} else {
		answer = value.Object(str("result", "ok"), str("messageId", outcome.ID))
		if f.warnings != nil {
			answer = answer.With("warnings", textArray(f.warnings))
		}
	}
	if !f.context.IsNull() {
		answer = answer.With("context", f.context)
	}
	return answer
}

// produce returns an outcome for each frame that is well formed.
func (q *request) produce(ctx context.Context, frames []producerFrame) (outcomes []dispatch.Outcome) {
	list := make([]api.Publication, 0, len(frames))
	for i := range frames {
		if frames[i].err == nil {
			list = append(list, api.Publication{Stream: q.path.at(7), StreamMessage: frames[i].message})
		}
	}
	if len(list) == 0 {
		return nil
	}
	ends := func(_ int, refusal error) bool { return endsProducer(refusal) }
	err := q.socketWrite(ctx, func(ctx context.Context, r *api.Request) error {
		outcomes = dispatch.Produce(ctx, q.server.backend, r, dispatch.Messages{List: list, Operation: &q.operation.Spec, Ends: ends})
		return nil
	})
	if outcomes == nil {
		outcomes = make([]dispatch.Outcome, len(list))
	}
	for i := range outcomes { // the request can also fail after the commit, in the wait for its durability
		outcomes[i].Err = cmp.Or(outcomes[i].Err, err)
	}
	return outcomes
}

// socketWrite runs a write that arrived over a WebSocket.
func (q *request) socketWrite(ctx context.Context, write api.Verb) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return q.api.DoWrite(ctx, q.operation.ID, q.api.Resource, write)
}
