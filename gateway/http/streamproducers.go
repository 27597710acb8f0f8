package http

import (
	"context"
	"encoding/base64"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// sending is a frame of a producer.
type sending struct {
	message api.StreamMessage
	context value.Value // is given back with the answer
	err     error
}

// sendings are frames that wait for their transaction.
type sendings chan sending

// Next gives the first one.
func (s sendings) Next(ctx context.Context) (sending, error) {
	select {
	case first := <-s:
		return first, nil
	case <-ctx.Done():
		return sending{}, ctx.Err()
	}
}

const (
	sendingsAhead = 1000    // frames that a producer may be ahead of the answers
	sendingsBytes = 4 << 20 // of one transaction
)

// publishBySocket publishes what a producer sends. Frames that come while others are written share the next transaction.
func (q *request) publishBySocket() error {
	if err := q.beginTopic(); err != nil {
		return err
	}
	if err := api.StreamsOf(q.server.service).MayPublish(&q.call, q.path.at(7)); err != nil {
		return err
	}
	frames := make(sendings, sendingsAhead)
	f, stop := watch(q, frames)
	defer stop()
	r, err := q.openSocket(q.w)
	if err != nil {
		return nil
	}
	defer r.hangUp()
	longest := int64(q.server.service.Limits().Streams.MessageBytes)*2 + 64<<10 // base64, and what is around it
	f.ctx, _ = r.listen(f.ctx, longest, func(text []byte) error {
		select {
		case frames <- readSending(text):
			return nil
		case <-f.hr.Context().Done():
			return f.hr.Context().Err()
		}
	})
	for {
		first, got, err := f.next()
		switch {
		case f.ctx.Err() != nil && q.server.streams.Err() == nil:
			return nil
		case err == nil && got:
			err = q.publishAll(f.ctx, r, gather(first, frames))
		case err == nil:
			r.ping(f.ctx)
		}
		if err != nil {
			return q.socketEnds(r.socket, err)
		}
	}
}

// gather takes the frames that are there already.
func gather(first sending, frames sendings) []sending {
	out, bytes := []sending{first}, len(first.message.Payload)
	for len(out) < sendingsAhead && bytes < sendingsBytes {
		select {
		case next := <-frames:
			out, bytes = append(out, next), bytes+len(next.message.Payload)
		default:
			return out
		}
	}
	return out
}

func readSending(text []byte) (s sending) {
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
	s.message.Key = key.Str()
	s.message.Properties, _ = frame.Get("properties")
	return s
}

// publishAll publishes frames in one transaction, or each alone if that is refused, and answers them. An error ends the connection.
func (q *request) publishAll(ctx context.Context, r *socketReader, frames []sending) error {
	var messages []api.StreamMessage
	for i := range frames {
		if frames[i].err == nil {
			messages = append(messages, frames[i].message)
		}
	}
	ids, err := q.publishNow(ctx, messages)
	if err != nil && len(messages) > 1 && api.AsError(err).Status < http.StatusInternalServerError {
		for i := range frames {
			if err := q.publishAll(ctx, r, frames[i:i+1]); err != nil {
				return err
			}
		}
		return nil
	}
	r.conn.hold()
	defer r.conn.release()
	for i := range frames {
		answer := value.Object(str("result", "ok"))
		switch failed := frames[i].err; {
		case failed == nil && err == nil:
			answer, ids = answer.With("messageId", value.String(ids[0])), ids[1:]
		case failed == nil:
			failed = err
			fallthrough
		default:
			answer = value.Object(str("result", "send-error:3"), str("errorMsg", api.AsError(failed).Error()))
		}
		if !frames[i].context.IsNull() {
			answer = answer.With("context", frames[i].context)
		}
		if q.frame(ctx, r, answer) != nil {
			return nil // the connection is gone, and ends the context
		}
	}
	if err != nil && (api.AsError(err).Status == http.StatusUnauthorized || api.AsError(err).Status == http.StatusForbidden) {
		return err
	}
	return nil
}

func (q *request) publishNow(ctx context.Context, messages []api.StreamMessage) (ids []string, err error) {
	if len(messages) == 0 {
		return nil, nil
	}
	err = q.anew(ctx, func(ctx context.Context, call *api.Call) error {
		ids, err = api.StreamsOf(q.server.service).Publish(ctx, call, q.path.at(7), messages)
		return err
	})
	return ids, err
}

// anew writes what came over a WebSocket as a request of its own: with the credential, the rights and the limits as they are now.
func (q *request) anew(ctx context.Context, write func(ctx context.Context, call *api.Call) error) error {
	ctx, cancel := context.WithTimeout(ctx, stalled)
	defer cancel()
	var call api.Call
	e := q.envelope
	e.Session, e.Consistency, e.Address, e.Idempotency = "", "", "", ""
	if err := q.server.service.Begin(ctx, &call, &e); err != nil {
		return err
	}
	defer q.server.service.Leave(&call)
	if err := q.server.service.Admit(ctx, &call, api.ClassWrites, true); err != nil {
		return err
	}
	if err := write(ctx, &call); err != nil {
		return err
	}
	return q.server.service.Conclude(ctx, &call, true)
}
