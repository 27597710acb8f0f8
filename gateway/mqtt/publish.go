package mqtt

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/combine"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// An MQTT PUBLISH is stored as a message in one of the fabric's streams. The topic sensors/a/b becomes the key a/b in the stream sensors, if
// that stream exists. A topic that names no stream goes to DefaultStream, with the whole topic as its key.

// messageOverhead is the bytes charged for each message in addition to its payload, in queue limits and in the tenant's usage.
const messageOverhead = 256

// toPublication converts a packet to a message of a stream.
func (n *session) toPublication(p *packets.Packet) (out api.Publication, code packets.Code) {
	if !validTopic(p.TopicName) || isReservedTopic(p.TopicName, n.clientID) {
		return out, packets.ErrTopicNameInvalid
	}
	out.Stream, out.Key = n.resolveStream(p.TopicName)
	if topicOf(out.Stream, out.Key) != p.TopicName {
		return out, packets.ErrTopicNameInvalid // as in sensors/, which would be the same as sensors
	}
	out.Payload, out.Retain = p.Payload, p.FixedHeader.Retain
	out.JSON = isJSON(p.Payload)
	out.Properties = propertiesOf(p, n.server.clock.WallMs())
	out.Tag = api.MessageTag{MQTT: true, QoS: p.FixedHeader.Qos, Retain: out.Retain, Client: n.tag}
	return out, packets.CodeSuccess
}

// isJSON reports whether a payload is JSON text. The first and last bytes rule out most other payloads, which saves the parser's copy and error.
func isJSON(payload []byte) bool {
	text := bytes.Trim(payload, " \t\r\n")
	if len(text) == 0 || strings.IndexByte(jsonEndings(text[0]), text[len(text)-1]) < 0 {
		return false
	}
	_, err := value.Parse(payload, value.DefaultLimits)
	return err == nil
}

// jsonEndings returns the bytes with which a JSON value can end, given its first byte.
func jsonEndings(first byte) string {
	switch first {
	case '{':
		return "}"
	case '[':
		return "]"
	case '"':
		return `"`
	case 't', 'f':
		return "e"
	case 'n':
		return "l"
	case '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9':
		return "0123456789"
	}
	return ""
}

// resolveStream splits a topic or filter into a stream and a key, considering the streams that exist for the caller.
func (n *session) resolveStream(topic string) (stream, key string) {
	return splitTopic(topic, func(name string) bool { return api.StreamsOf(n.server.service).Exists(&n.call, name) })
}

// retryWhileRateLimited retries while a rate limit refuses the attempt, because a client would treat the refusal as final. If the connection ends
// first, the messages stay unanswered and the client sends them again.
func retryWhileRateLimited(ctx context.Context, clock env.Clock, try func() error) error {
	for {
		err := try()
		wait := api.RateLimitDelay(err)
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

// transaction holds messages, and the session state that must be committed atomically with them.
type transaction struct {
	messages []api.Publication
	records  []mqttstore.Record
}

// commitQueue merges the transactions of connections that have the same credential, and so the same rights (group commit).
// Transactions that arrive during a commit share the next one.
type commitQueue struct {
	queue combine.Queue[*transaction]
	refs  int // guarded by hub.mu
}

// commit publishes the messages of t. They may be merged into a transaction that another connection commits. alone reports that they were not merged.
func (l *commitQueue) commit(n *session, t *transaction) (alone bool, err error) {
	size, minSize := 0, maxQueuedBytes/n.server.service.Limits().Streams.Messages+1 // a minimum size also limits the number of messages
	for i := range t.messages {
		size += max(len(t.messages[i].Key)+len(t.messages[i].Payload), minSize)
	}
	return l.queue.Do(t, size, maxQueuedBytes, func(parts []*transaction) error {
		if len(parts) == 1 {
			return n.commit(t)
		}
		count := 0
		for _, part := range parts {
			count += len(part.messages)
		}
		all := transaction{messages: make([]api.Publication, 0, count)}
		for _, part := range parts {
			all.messages, all.records = append(all.messages, part.messages...), append(all.records, part.records...)
		}
		return n.commit(&all)
	})
}

// commit publishes messages in one transaction. A refusal goes to the audit log only if there is one message.
func (n *session) commit(t *transaction) error {
	ctx, cancel := n.server.detachedContext()
	defer cancel()
	publish := func(ctx context.Context, r *api.Request) error { return n.server.publish(ctx, r, t) }
	if len(t.messages) > 1 {
		return n.request.TryWrites(ctx, publishOperation.ID, publish)
	}
	return n.request.DoWrite(ctx, publishOperation.ID, t.messages[0].Stream, publish)
}

// errNotAtomic means that messages cannot share a transaction with their session.
var errNotAtomic = errors.New("the messages need transactions of their own")

// publish authorises and commits a transaction as the caller of a request.
func (s *Server) publish(ctx context.Context, r *api.Request, t *transaction) error {
	streams, topics := api.StreamsOf(s.service), topicChecker{server: s, request: r}
	var err error
	for i := 0; i < len(t.messages) && err == nil; i++ {
		err = topics.check(ctx, &t.messages[i])
	}
	if err == nil && !streams.CanPublishAll(r.Call, t.messages) {
		return errNotAtomic
	}
	if err == nil {
		err = streams.PublishAll(ctx, r.Call, t.messages, t.records...)
	}
	if len(t.messages) == 1 || !dispatch.IsRefusal(err) { // otherwise they are charged with their next attempt
		charge(r.Call, t.messages)
	}
	return err
}

// produce publishes messages that succeed or fail by themselves, as the caller of a request.
func (s *Server) produce(ctx context.Context, r *api.Request, messages dispatch.Messages) []dispatch.Outcome {
	charge(r.Call, messages.List)
	topics := topicChecker{server: s, request: r}
	messages.Operation = publishOperation
	messages.Prepare = func(m *api.Publication) error { return topics.check(ctx, m) }
	return dispatch.Produce(ctx, s.backend, r, messages)
}

func charge(c *api.Call, messages []api.Publication) {
	bytes := len(messages) * messageOverhead
	for i := range messages {
		bytes += len(messages[i].Payload)
	}
	c.Received(bytes)
}

// topicChecker resolves and authorises the topics of one request. Most are like the one before.
type topicChecker struct {
	server              *Server
	request             *api.Request
	level               string // the first level that was looked up last
	levelIsStream       bool
	lastStream, lastKey string // of the last message that has passed
}

func (t *topicChecker) isStream(level string) bool {
	if level != t.level {
		t.level, t.levelIsStream = level, api.StreamsOf(t.server.service).Exists(t.request.Call, level)
	}
	return t.levelIsStream
}

func (t *topicChecker) check(ctx context.Context, m *api.Publication) error {
	// A stream may have been created or dropped while the message was queued.
	topic := topicOf(m.Stream, m.Key)
	if stream, key := splitTopic(topic, t.isStream); stream != m.Stream && topicOf(stream, key) == topic {
		m.Stream, m.Key = stream, key
	}
	if m.Stream == t.lastStream && m.Key == t.lastKey {
		return nil
	}
	if err := api.StreamsOf(t.server.service).CheckTopicScope(t.request.Call, m.Stream, m.Key); err != nil {
		return err
	}
	if err := t.server.ensureDefaultStream(ctx, t.request, m.Stream); err != nil {
		return err
	}
	if err := authorizePublish(t.request, m); err != nil {
		return err
	}
	t.lastStream, t.lastKey = m.Stream, m.Key
	return nil
}

// ensureDefaultStream creates the default stream on its first use, if the caller has the right to.
func (s *Server) ensureDefaultStream(ctx context.Context, r *api.Request, stream string) error {
	streams := api.StreamsOf(s.service)
	if stream != DefaultStream || r.Call.Fabric.Scope.Region != "" || streams.Exists(r.Call, stream) {
		return nil
	}
	err := r.DoNested(createOperation, stream, func() error {
		_, err := streams.Create(ctx, r.Call, api.StreamInfo{Name: stream})
		return err
	})
	if err != nil && api.AsError(err).Code == api.CollectionExists {
		return nil
	}
	return err
}
