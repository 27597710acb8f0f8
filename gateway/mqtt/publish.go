package mqtt

import (
	"context"
	"encoding/base64"
	"hash/fnv"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// incoming is a message that a client publishes.
type incoming struct {
	api.Publication
	qos    byte
	id     uint16
	digest uint64 // of topic and payload, with QoS 2
}

// releases are the messages of QoS 2 whose ids the client has not released yet.
type releases map[uint16]unreleased

// unreleased is a message of QoS 2 from a client. A client that has lost its state uses the id again without a release, so only a
// message with the same digest is a duplicate.
type unreleased struct {
	digest    uint64
	published bool
}

func digestOf(p *packets.Packet) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(append([]byte(p.TopicName), 0))
	_, _ = h.Write(p.Payload)
	return h.Sum64()
}

// publisher publishes messages in the order in which they came. Those that come while others are written share the next transaction.
type publisher struct {
	queue  chan incoming // made with the first message
	queued atomic.Int64  // bytes
	room   chan struct{} // holds one element when bytes have left the queue
	writer sync.WaitGroup

	holding sync.Mutex
	held    releases
}

const (
	queuedMost    = 4 << 20 // bytes that wait for their transaction
	messageWeight = 256
)

func (m *incoming) size() int64 { return int64(len(m.Payload) + messageWeight) }

// publish takes a PUBLISH. An error ends the connection.
func (n *session) publish(p *packets.Packet) error {
	if code := p.PublishValidate(0); code != packets.CodeSuccess {
		return code
	}
	m := incoming{qos: p.FixedHeader.Qos, id: p.PacketID}
	if m.qos == 2 {
		m.digest = digestOf(p)
		n.holding.Lock()
		before, used := n.held[m.id]
		again, full := used && before.digest == m.digest, !used && len(n.held) >= windowMost
		if !again && !full {
			n.held[m.id] = unreleased{digest: m.digest}
		}
		n.holding.Unlock()
		switch {
		case again && before.published:
			return n.answer(packets.Pubrec, m.id, packets.CodeSuccess)
		case again:
			return nil // the answer is under way
		case full:
			return packets.ErrReceiveMaximum
		}
	}
	var code packets.Code
	if m.Publication, code = n.publication(p); code != packets.CodeSuccess {
		return n.published(&m, code)
	}
	if n.queue == nil {
		n.queue, n.room = make(chan incoming, windowMost), make(chan struct{}, 1)
		n.writer.Go(n.publishQueued)
	}
	for n.queued.Load() > queuedMost {
		<-n.room // the writer goes on until the queue is closed
	}
	n.queued.Add(m.size())
	n.queue <- m
	return nil
}

// publication makes a message for a stream.
func (n *session) publication(p *packets.Packet) (out api.Publication, code packets.Code) {
	if !validTopic(p.TopicName) || p.TopicName[0] == '$' {
		return out, packets.ErrTopicNameInvalid
	}
	out.Stream, out.Key = n.split(p.TopicName)
	if topicOf(out.Stream, out.Key) != p.TopicName {
		return out, packets.ErrTopicNameInvalid // as in sensors/, which would be the same as sensors
	}
	out.Payload, out.Retain = p.Payload, p.FixedHeader.Retain
	_, err := value.Parse(p.Payload, value.DefaultLimits)
	out.JSON = err == nil
	out.Properties = propertiesOf(&p.Properties, n.server.clock.WallMs())
	return out, packets.CodeSuccess
}

// split finds the stream of a topic or filter among those that exist for the caller.
func (n *session) split(topic string) (stream, key string) {
	return split(topic, func(name string) bool { return api.StreamsOf(n.server.service).Exists(&n.call, name) })
}

// publishQueued is the goroutine of the publisher.
func (n *session) publishQueued() {
	for first := range n.queue {
		list, bytes := []incoming{first}, first.size()
	gather:
		for len(list) < windowMost && bytes < queuedMost {
			select {
			case next, ok := <-n.queue:
				if !ok {
					break gather
				}
				list, bytes = append(list, next), bytes+next.size()
			default:
				break gather
			}
		}
		n.publishAll(list)
		n.queued.Add(-bytes)
		select {
		case n.room <- struct{}{}:
		default:
		}
	}
}

// drain waits until all messages that came are published.
func (n *session) drain() {
	if n.queue != nil {
		close(n.queue)
		n.writer.Wait()
	}
}

// publishAll publishes messages in one transaction, or each alone if that is refused, and answers them.
func (n *session) publishAll(list []incoming) {
	err := untilAllowed(n.ctx, n.server.clock, func() error { return n.commit(list) })
	if err != nil && len(list) > 1 && api.AsError(err).Status < http.StatusInternalServerError {
		for i := range list {
			n.publishAll(list[i : i+1])
		}
		return
	}
	for i := range list {
		code := codeOf(err)
		if err != nil {
			n.server.log.Debug("a message of an MQTT client was refused", "client", n.client, "stream", list[i].Stream, "error", err)
		}
		if err := n.published(&list[i], code); err != nil {
			n.stop(err)
		}
	}
}

// untilAllowed tries again while a limit per time refuses it: the client would take a refusal as the end of its messages. When the
// connection ends before, they are not answered, so that the client sends them again.
func untilAllowed(ctx context.Context, clock env.Clock, try func() error) error {
	for {
		err := try()
		wait := api.LimitedFor(err)
		if wait == 0 {
			return err
		}
		timer := clock.Timer(wait)
		select {
		case <-timer.C():
		case <-ctx.Done():
			timer.Stop()
			return packets.ErrServerBusy
		}
	}
}

// commit publishes as a request of its own: the rights and limits of the caller are those of now.
func (n *session) commit(list []incoming) error {
	s := n.server.service
	ctx, cancel := n.server.patience()
	defer cancel()
	var call api.Call
	defer s.Leave(&call)
	envelope := n.envelope
	envelope.Address = "" // the password was right
	if err := s.Begin(ctx, &call, &envelope); err != nil {
		return err
	}
	if err := s.Admit(ctx, &call, api.ClassWrites, true); err != nil {
		return err
	}
	all := make([]api.Publication, len(list))
	for i := range list {
		all[i] = list[i].Publication
		call.Received(int(list[i].size()))
		if i > 0 && all[i].Stream == all[i-1].Stream {
			continue
		}
		if err := n.server.provide(ctx, &call, all[i].Stream); err != nil {
			return err
		}
		if err := s.Permit(&call, &api.Need{Operation: "publishMessages", Right: "write", Scope: "collection", Name: all[i].Stream, Partial: true}); err != nil {
			return err
		}
	}
	return api.StreamsOf(s).PublishAll(ctx, &call, all)
}

// provide makes the default stream when it is needed first, for callers who may do that.
func (s *Server) provide(ctx context.Context, c *api.Call, stream string) error {
	streams := api.StreamsOf(s.service)
	if stream != DefaultStream || streams.Exists(c, stream) {
		return nil
	}
	_, err := streams.Create(ctx, c, api.StreamInfo{Name: stream})
	if err != nil && api.AsError(err).Code == api.CollectionExists {
		return nil
	}
	return err
}

// published answers a PUBLISH. MQTT 3 has no way to refuse one but to end the connection, which the error does.
func (n *session) published(m *incoming, code packets.Code) error {
	ok := code.Code < packets.ErrUnspecifiedError.Code
	if ok {
		n.server.metrics.received.Add(1)
	} else {
		n.server.metrics.refused.Add(1)
	}
	if m.qos == 2 {
		n.holding.Lock()
		if n.held[m.id] = (unreleased{m.digest, ok}); !ok {
			delete(n.held, m.id)
		}
		n.holding.Unlock()
	}
	switch {
	case m.qos == 0:
		return nil
	case !ok && (n.version < 5 || code == packets.ErrServerBusy || code == packets.ErrServerShuttingDown):
		return code // the client will try again
	case code == packets.ErrPacketTooLarge, code == packets.ErrBadUsernameOrPassword:
		code = packets.ErrImplementationSpecificError // those are no answers to PUBLISH
	}
	kind := byte(packets.Puback)
	if m.qos == 2 {
		kind = packets.Pubrec
	}
	return n.answer(kind, m.id, code)
}

// release frees the id of a message of QoS 2.
func (n *session) release(id uint16) {
	n.holding.Lock()
	delete(n.held, id)
	n.holding.Unlock()
}

// Properties of a message that MQTT 5 knows, by the names that they have in a stream. Those that users make up keep their names.
const (
	contentType     = "mqtt-content-type"
	responseTopic   = "mqtt-response-topic"
	correlationData = "mqtt-correlation-data" // in base64
	expiresAt       = "mqtt-expires"          // Unix milliseconds
)

func propertiesOf(p *packets.Properties, now int64) value.Value {
	out := value.Object()
	for _, u := range p.User {
		out = out.With(u.Key, value.String(u.Val))
	}
	for _, f := range []struct{ name, text string }{{contentType, p.ContentType}, {responseTopic, p.ResponseTopic},
		{correlationData, base64.StdEncoding.EncodeToString(p.CorrelationData)}} {
		if f.text != "" {
			out = out.With(f.name, value.String(f.text))
		}
	}
	if p.MessageExpiryInterval > 0 {
		out = out.With(expiresAt, value.String(strconv.FormatInt(now+int64(p.MessageExpiryInterval)*1000, 10)))
	}
	if out.Len() == 0 {
		return value.Null()
	}
	return out
}

// setProperties is the way back. It tells whether the message has expired.
func setProperties(p *packets.Properties, from value.Value, now int64) (expired bool) {
	for _, m := range from.Members() {
		text := m.Value.Str()
		switch m.Name {
		case contentType:
			p.ContentType = text
		case responseTopic:
			p.ResponseTopic = text
		case correlationData:
			p.CorrelationData, _ = base64.StdEncoding.DecodeString(text) // as it was written here
		case expiresAt:
			at, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				continue
			}
			if at <= now {
				return true
			}
			p.MessageExpiryInterval = uint32(min((at-now+999)/1000, forever))
		default:
			p.User = append(p.User, packets.UserProperty{Key: m.Name, Val: text})
		}
	}
	return false
}
