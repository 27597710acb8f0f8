package http

import (
	"cmp"
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/value"
)

// The WebSockets of streams use the frames of Apache Pulsar's WebSocket API,
// so that its clients work. A stream is what Pulsar calls a topic. In the path
// /_ws/ws/v2/ROLE/persistent/TENANT/FABRIC/STREAM[/SUBSCRIPTION], segment 7 is the stream and 8 the subscription. If STREAM names a
// collection, consumers and readers get its change feed instead (changesBySocket).

// openSocket upgrades the connection. The caller must call close.
func (q *request) openSocket(w http.ResponseWriter) (*socketClient, error) {
	q.headers()
	q.stream = true
	r := &socketClient{conn: &batchConn{}}
	// As for change feeds, the Origin header is not checked, because no cookie grants access.
	socket, err := websocket.Accept(r.conn.wrap(w), q.hr, &websocket.AcceptOptions{InsecureSkipVerify: true, CompressionMode: websocket.CompressionDisabled,
		OnPingReceived: r.mayPong})
	if err != nil {
		q.status = http.StatusBadRequest // Accept has answered
		return nil, err
	}
	q.status = http.StatusSwitchingProtocols
	r.socket = socket
	return r, nil
}

func (q *request) requireUpgrade() error {
	if q.header("Upgrade") == "" {
		return api.Fail(api.BadParameter, "this path requires a WebSocket")
	}
	return nil
}

// ensureTopic prepares a consumer or producer. Macrometa clients expect a stream to exist if they prefix its name with c8globals.
// (replicated) or c8locals. (unreplicated), so it is created if the caller has the right to.
func (q *request) ensureTopic() error {
	if err := q.requireUpgrade(); err != nil {
		return err
	}
	name, streams := q.path.at(7), api.StreamsOf(q.server.service)
	if streams.Exists(&q.call, name) || q.path.topicKind == api.AnyStream {
		return nil
	}
	name = streams.NameForNew(&q.call, name, q.path.topicKind)
	q.path.seg[7], q.api.Resource = name, name
	err := q.api.DoNested(operation.Find("createStream"), name, func() error {
		_, err := streams.CreateWithTTL(q.ctx, &q.call, api.StreamInfo{Name: name, Local: q.path.topicKind == api.LocalStream})
		return err
	})
	if err != nil && api.AsError(err).Code == api.CollectionExists {
		return q.checkStreamKind() // another connection was faster, or the name is not a stream, which the handler reports later
	}
	return err
}

// readFrames passes frames to handle, in a new goroutine, until the connection ends or handle fails. Either cancels connCtx.
// closedCleanly waits for connCtx to end, and reports whether the client sent a close frame.
func (r *socketClient) readFrames(ctx context.Context, maxBytes int64, handle func(text []byte) error) (connCtx context.Context, closedCleanly func() bool) {
	connCtx, cancel := context.WithCancel(ctx)
	r.socket.SetReadLimit(maxBytes)
	var closed atomic.Bool
	r.goroutines.Go(func() {
		defer cancel()
		for {
			_, text, err := r.socket.Reader(connCtx)
			var data []byte
			if err == nil {
				data, err = io.ReadAll(text)
			}
			if err == nil {
				if err = handle(data); err != nil {
					r.writeMu.Lock() // the connection stays open, so that the client can be told why
					defer r.writeMu.Unlock()
					cancel()
				}
			}
			if err != nil {
				closed.Store(websocket.CloseStatus(err) != -1)
				return
			}
		}
	})
	return connCtx, func() bool { <-connCtx.Done(); return closed.Load() }
}

// sendFrame sends a value as one frame.
func (q *request) sendFrame(ctx context.Context, r *socketClient, v value.Value) error {
	q.out = value.AppendJSON(q.out[:0], v)
	return q.sendText(ctx, r, q.out)
}

// readConsumerOptions reads the options in a consumer's URL. Omitted options keep the subscription's values.
func (q *request) readConsumerOptions() (r api.ConsumerRequest, err error) {
	r = api.ConsumerRequest{Stream: q.path.at(7), Subscription: q.path.at(8), CreateIfMissing: true, From: strings.ToLower(q.query.choice("subscriptionInitialPosition"))}
	if r.Window, err = q.query.number("receiverQueueSize", 0, 1, 1<<30); err != nil {
		return r, err
	}
	kind := q.query.choice("subscriptionType")
	deadLetter, deadLetterKind := api.SplitStreamKind(q.query.choice("deadLetterTopic"))
	deadLetter = api.StreamsOf(q.server.service).StoredName(&q.call, deadLetter, deadLetterKind)
	const absent = -1
	timeout, err := q.query.number("ackTimeoutMillis", absent, 0, 1<<30)
	if err != nil {
		return r, err
	}
	delay, err := q.query.number("negativeAckRedeliveryDelay", absent, 0, 1<<30)
	if err != nil {
		return r, err
	}
	attempts, err := q.query.number("maxRedeliverCount", absent, 0, 1000)
	if err != nil || kind == "" && deadLetter == "" && max(timeout, delay, attempts) <= 0 { // options that are all zero do not change the subscription
		return r, err
	}
	r.Change = func(p *api.SubscriptionSpec) {
		p.Type, p.DeadLetter = cmp.Or(kind, p.Type), cmp.Or(deadLetter, p.DeadLetter)
		if timeout != absent {
			p.AckTimeout = int64(timeout)
		}
		if delay != absent {
			p.RetryDelay = int64(delay)
		}
		if attempts != absent {
			p.Attempts = attempts
		}
	}
	return r, nil
}

// consumeBySocket sends the messages of a subscription and takes acknowledgements.
func (q *request) consumeBySocket() error {
	if err := q.ensureTopic(); err != nil {
		return err
	}
	req, err := q.readConsumerOptions()
	if err != nil {
		return err
	}
	consumer, err := api.ConsumersOf(q.server.service).Connect(q.ctx, &q.call, req)
	if err != nil {
		return q.changesBySocket(req.Stream, req.From, err)
	}
	connectionLost := true // the client has left without closing the connection
	defer func() { consumer.Leave(connectionLost) }()
	// f reads the consumer's messages, and periodically checks that the client still has access.
	f, stop := watch(q, consumer)
	defer stop()
	r, err := q.openSocket(q.w)
	if err != nil {
		connectionLost = false
		return nil
	}
	defer r.close()
	connCtx, closedCleanly := r.readFrames(f.ctx, 1<<20, func(text []byte) error { return acknowledge(consumer, text) })
	f.ctx = connCtx
	if err := deliver(f, r); err != nil {
		connectionLost = false
		return q.endSocket(r.socket, err)
	}
	connectionLost = !closedCleanly()
	return nil
}

// acknowledge handles a frame of a consumer. An acknowledgement that does not apply is ignored, because the message is simply delivered again.
func acknowledge(consumer api.ConnectedConsumer, text []byte) error {
	frame, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return api.AsError(err)
	}
	id, _ := frame.Get("messageId")
	kind, _ := frame.Get("type")
	if id.Kind() != value.KindString {
		return nil // for example, flow control permits
	}
	_ = consumer.Acknowledge(api.Acknowledgement{ID: id.Str(), Failed: kind.Str() == "negativeAcknowledge", UpTo: kind.Str() == "cumulative"})
	return nil
}

// deliver sends the messages that f reads until the connection ends, which is not an error. f.next reports false when a heartbeat
// is due. It fails if the caller has lost access, and also when the server stops or the fabric moves to another machine.
func deliver(f *follower[api.StreamMessage], r *socketClient) error {
	for {
		got, err := f.next()
		switch {
		case f.ctx.Err() != nil && !f.request.server.stopped(&f.request.api):
			return nil
		case err != nil:
			return err
		case !got:
			r.ping(f.ctx)
		default:
			if err := f.request.sendFrame(f.ctx, r, socketMessage(&f.message)); err != nil {
				return nil
			}
		}
	}
}

func socketMessage(m *api.StreamMessage) value.Value {
	properties := m.Properties
	if properties.IsNull() {
		properties = value.Object()
	}
	out := []value.Member{str("messageId", m.ID), str("payload", base64.StdEncoding.EncodeToString(m.Payload)), member("properties", properties),
		member("redeliveryCount", value.Int(int64(m.Failed)))}
	if m.Published != 0 {
		out = append(out, str("publishTime", isoTime(m.Published)))
	}
	if m.Key != "" {
		out = append(out, str("key", m.Key))
	}
	if m.EventTime != 0 {
		out = append(out, str("eventTime", isoTime(m.EventTime)))
	}
	return value.Object(out...)
}

// readBySocket sends the messages after a position.
func (q *request) readBySocket() error {
	if err := q.requireUpgrade(); err != nil {
		return err
	}
	from := q.query.choice("messageId")
	if from == "" {
		from = api.FromLatest
	}
	reader, err := api.StreamsOf(q.server.service).Read(q.ctx, &q.call, q.path.at(7), from)
	if err != nil {
		return q.changesBySocket(q.path.at(7), from, err)
	}
	defer reader.Close()
	f, stop := watch(q, reader)
	defer stop()
	return q.messagesBySocket(f)
}

// messagesBySocket sends messages that need no acknowledgement.
func (q *request) messagesBySocket(f *follower[api.StreamMessage]) error {
	r, err := q.openSocket(smallBufferWriter{q.w})
	if err != nil {
		return nil
	}
	defer r.close()
	f.ctx = r.discardInput(f.ctx)
	if err := deliver(f, r); err != nil {
		return q.endSocket(r.socket, err)
	}
	return nil
}
