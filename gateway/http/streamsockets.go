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
	"github.com/selvedge-db/selvedge/value"
)

// The WebSockets of streams take and give the frames of Apache Pulsar's WebSocket API, which published clients speak.

// openSocket upgrades the connection. The caller hangs up.
func (q *request) openSocket(w http.ResponseWriter) (*socketReader, error) {
	q.headers()
	q.stream = true
	r := &socketReader{conn: &together{}}
	// As for change feeds, origins are not checked: no cookie carries rights.
	socket, err := websocket.Accept(r.conn.over(w), q.hr, &websocket.AcceptOptions{InsecureSkipVerify: true, CompressionMode: websocket.CompressionDisabled,
		OnPingReceived: r.mayAnswer})
	if err != nil {
		q.status = http.StatusBadRequest // Accept has answered
		return nil, err
	}
	q.status = http.StatusSwitchingProtocols
	r.socket = socket
	return r, nil
}

func (q *request) wantsSocket() error {
	if q.header("Upgrade") == "" {
		return api.Fail(api.BadParameter, "this path takes a WebSocket")
	}
	return nil
}

// beginTopic comes before a consumer or producer. Published clients expect that a stream exists then whose name they write with
// c8globals. or c8locals. in front: it is made for callers who may do that.
func (q *request) beginTopic() error {
	if err := q.wantsSocket(); err != nil {
		return err
	}
	name, streams := q.path.at(7), api.StreamsOf(q.server.service)
	local := strings.Contains(q.hr.URL.Path, "/"+localTopic+name)
	if streams.Exists(&q.call, name) || !local && !strings.Contains(q.hr.URL.Path, "/"+globalTopic+name) {
		return nil
	}
	_, err := streams.Create(q.ctx, &q.call, api.StreamInfo{Name: name, Local: local})
	if err != nil && api.AsError(err).Code == api.CollectionExists {
		return nil // another connection was faster; or it is no stream, which the verb says
	}
	return err
}

// listen passes frames on until the connection ends, or until take refuses one. The context ends then; clean tells whether the other side closed the
// connection.
func (r *socketReader) listen(ctx context.Context, longest int64, take func(text []byte) error) (open context.Context, clean func() bool) {
	open, cancel := context.WithCancel(ctx)
	r.socket.SetReadLimit(longest)
	var closed atomic.Bool
	r.work.Go(func() {
		defer cancel()
		for {
			_, text, err := r.socket.Reader(open)
			var data []byte
			if err == nil {
				data, err = io.ReadAll(text)
			}
			if err == nil {
				if err = take(data); err != nil {
					r.writing.Lock() // the connection stays, so that it can be told why
					defer r.writing.Unlock()
					cancel()
				}
			}
			if err != nil {
				closed.Store(websocket.CloseStatus(err) != -1)
				return
			}
		}
	})
	return open, func() bool { <-open.Done(); return closed.Load() }
}

// frame sends one.
func (q *request) frame(ctx context.Context, r *socketReader, v value.Value) error {
	q.out = value.AppendJSON(q.out[:0], v)
	return q.tell(ctx, r, q.out)
}

// consumerOf reads what the address of a consumer asks for. What it leaves out stays as the subscription declares it.
func (q *request) consumerOf() (r api.ConsumerRequest, err error) {
	r = api.ConsumerRequest{Stream: q.path.at(7), Subscription: q.path.at(8), Make: true, From: strings.ToLower(q.query.choice("subscriptionInitialPosition"))}
	if r.Window, err = q.query.number("receiverQueueSize", 0, 1, 1<<30); err != nil {
		return r, err
	}
	kind, deadLetter := q.query.choice("subscriptionType"), strings.TrimPrefix(strings.TrimPrefix(q.query.choice("deadLetterTopic"), globalTopic), localTopic)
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
	if err != nil || kind == "" && deadLetter == "" && max(timeout, delay, attempts) <= 0 { // zeros alone declare nothing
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
	if err := q.beginTopic(); err != nil {
		return err
	}
	asked, err := q.consumerOf()
	if err != nil {
		return err
	}
	k, err := api.StreamsOf(q.server.service).Consume(q.ctx, &q.call, asked)
	if err != nil {
		return q.changesBySocket(asked.Stream, asked.From, err)
	}
	vanished := true
	defer func() { k.Leave(vanished) }()
	f, stop := watch(q, k)
	defer stop()
	r, err := q.openSocket(q.w)
	if err != nil {
		vanished = false
		return nil
	}
	defer r.hangUp()
	open, clean := r.listen(f.ctx, 1<<20, func(text []byte) error { return acknowledge(k, text) })
	f.ctx = open
	if err := deliver(f, r); err != nil {
		vanished = false
		return q.socketEnds(r.socket, err)
	}
	vanished = !clean()
	return nil
}

// acknowledge takes a frame of a consumer. One that it cannot be harms nobody, and is passed over as others do; the message comes
// again.
func acknowledge(k *api.StreamConsumer, text []byte) error {
	frame, err := value.Parse(text, value.DefaultLimits)
	if err != nil {
		return api.AsError(err)
	}
	id, _ := frame.Get("messageId")
	kind, _ := frame.Get("type")
	if id.Kind() != value.KindString {
		return nil // permits and the like
	}
	_ = k.Acknowledge(api.Acknowledgement{ID: id.Str(), Failed: kind.Str() == "negativeAcknowledge", UpTo: kind.Str() == "cumulative"})
	return nil
}

// deliver sends messages until the connection ends, which is no error.
func deliver(f *following[api.StreamMessage], r *socketReader) error {
	for {
		m, got, err := f.next()
		switch {
		case f.ctx.Err() != nil && f.server.streams.Err() == nil:
			return nil
		case err != nil:
			return err
		case !got:
			r.ping(f.ctx)
		default:
			if err := f.frame(f.ctx, r, socketMessage(&m)); err != nil {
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

// readBySocket sends the messages after a place.
func (q *request) readBySocket() error {
	if err := q.wantsSocket(); err != nil {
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
	f, stop := watch(q, reader)
	defer stop()
	return q.messagesBySocket(f)
}

// messagesBySocket sends messages that nobody acknowledges.
func (q *request) messagesBySocket(f *following[api.StreamMessage]) error {
	r, err := q.openSocket(listening{q.w})
	if err != nil {
		return nil
	}
	defer r.hangUp()
	f.ctx = r.passOver(f.ctx)
	if err := deliver(f, r); err != nil {
		return q.socketEnds(r.socket, err)
	}
	return nil
}
