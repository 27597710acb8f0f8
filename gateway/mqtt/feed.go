package mqtt

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// feed delivers the messages of one stream to a client.
type feed struct {
	stream   string
	group    string              // the filter with $share; empty for the filters of the client alone
	consumer *api.StreamConsumer // of a subscription; nil for what only a connection reads
	reader   *tailReader
	end      context.CancelFunc // nil before it runs
	ended    chan struct{}

	mu      sync.RWMutex
	filters map[string]byte // QoS by filter
}

// filtersMost is how many filters a client can have.
const filtersMost = 1000

// wants finds the highest QoS among the filters that cover a topic.
func (f *feed) wants(topic string) (qos byte, ok bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for filter, most := range f.filters {
		if (!ok || most > qos) && matches(filter, topic) {
			qos, ok = most, true
		}
	}
	return qos, ok
}

// next waits for a message that the client wants.
func (f *feed) next(ctx context.Context) (m api.StreamMessage, qos byte, err error) {
	wanted := func(key string) (ok bool) {
		topic := topicOf(f.stream, key)
		qos, ok = f.wants(topic)
		return ok && validTopic(topic)
	}
	if f.consumer != nil {
		m, err = f.consumer.NextOf(ctx, wanted)
		return m, qos, err
	}
	for {
		if m, err = f.reader.Next(ctx); err != nil || wanted(m.Key) {
			return m, qos, err
		}
	}
}

// run delivers until the feed is halted.
func (n *session) run(f *feed) {
	var ctx context.Context
	ctx, f.end = context.WithCancel(n.ctx)
	f.ended = make(chan struct{})
	consumer := f.consumer // the client may acknowledge when the feed has another one
	go func() {
		defer close(f.ended)
		for {
			m, qos, err := f.next(ctx)
			if err == nil {
				o := outgoing{topic: topicOf(f.stream, m.Key), qos: qos, received: func() {}}
				if consumer != nil {
					o.received = func() { _ = consumer.Received(&m) } // it comes again if that fails
					o.message = f.stream + "\x00" + f.group + "\x00" + m.ID
				}
				err = n.send(ctx, &o, &m)
			}
			if err != nil {
				if ctx.Err() == nil {
					n.stop(err)
				}
				return
			}
		}
	}()
}

// halt ends the goroutine. Messages that are not acknowledged go back to the subscription.
func (f *feed) halt() {
	if f.end != nil {
		f.end()
		<-f.ended
		f.end = nil
	}
	if f.consumer != nil {
		f.consumer.Leave(false)
		f.consumer = nil
	}
	if f.reader != nil {
		f.reader.leave(f.filters)
		f.reader = nil
	}
}

// outgoing is how a message of a stream goes to a client.
type outgoing struct {
	topic    string
	qos      byte
	retained bool
	message  string // see flight
	received func() // runs when the client has it
}

// send sends a message of a stream, when the client has room for it.
func (n *session) send(ctx context.Context, o *outgoing, m *api.StreamMessage) error {
	if err := n.server.service.StillMay(&n.call); err != nil {
		return err
	}
	if err := api.GoOn(&n.call); err != nil {
		return err
	}
	p := &packets.Packet{TopicName: o.topic, Payload: m.Payload}
	p.FixedHeader = packets.FixedHeader{Type: packets.Publish, Qos: o.qos, Dup: o.qos > 0 && m.Failed > 0, Retain: o.retained}
	if setProperties(&p.Properties, m.Properties, n.server.clock.WallMs()) {
		o.received()
		return nil
	}
	var err error
	if o.qos > 0 {
		var resent bool
		if p.PacketID, resent, err = n.start(ctx, o); err != nil {
			return err
		}
		p.FixedHeader.Dup = p.FixedHeader.Dup || resent
	}
	err = n.write(p)
	if errors.Is(err, errTooLarge) { // the client gets it never, and goes on as if it had
		switch {
		case o.qos == 0:
			o.received()
		case o.qos == 1:
			n.advance(p.PacketID, awaitsPuback, true)
		default:
			n.advance(p.PacketID, awaitsPubrec, true)
		}
		return nil
	}
	if err == nil && o.qos == 0 {
		o.received()
	}
	n.server.metrics.sent.Add(1)
	return err
}

// kept is what a subscription that outlives its connection remembers, as JSON in the declaration.
type kept struct {
	Filters map[string]byte `json:"filters"`
	Shared  map[string]byte `json:"shared,omitempty"`  // filters with $share, which have subscriptions of their own
	Expires uint32          `json:"expires,omitempty"` // seconds after the client has left; 0 for never
	Left    int64           `json:"left,omitempty"`    // when it did, in Unix milliseconds
}

func (n *session) keep(f *feed, left int64) string {
	k := kept{Filters: f.filters, Shared: n.sharedFilters(f.stream), Left: left}
	if n.expires != forever {
		k.Expires = max(n.expires, 1) // 0 would mean never
	}
	text, _ := json.Marshal(k) // a map of numbers
	return string(text)
}

// sharedFilters gives the QoS of each filter with $share that the client has in a stream.
func (n *session) sharedFilters(stream string) map[string]byte {
	out := map[string]byte{}
	for _, f := range n.feeds {
		if f.stream == stream && f.group != "" {
			out[f.group] = slices.Collect(maps.Values(f.filters))[0]
		}
	}
	return out
}

// stored finds what the client has left, by stream. A clean start removes it.
func (n *session) stored(ctx context.Context, clean bool) (map[string]kept, error) {
	streams := api.StreamsOf(n.server.service)
	found, err := streams.Declared(ctx, &n.call, n.name)
	if err != nil {
		return nil, err
	}
	out := map[string]kept{}
	for stream, spec := range found {
		var k kept
		err := json.Unmarshal([]byte(spec.Filter), &k)
		if clean || err != nil || k.over(n.server.clock.WallMs()) {
			if _, err := streams.Unsubscribe(ctx, &n.call, stream, n.name); err != nil {
				return nil, err
			}
			continue
		}
		out[stream] = k
	}
	return out, nil
}

// resume goes on with the subscriptions that the client has left in a stream.
func (n *session) resume(ctx context.Context, stream string, k kept) error {
	for filter, qos := range k.Shared {
		if err := n.join(ctx, filter, stream, qos); err != nil {
			return err
		}
	}
	f := &feed{stream: stream, filters: k.Filters}
	n.feeds[stream] = f
	return n.open(ctx, f)
}

// remember notes when the client has left, for sessions that expire, and removes those that end with the connection.
func (n *session) remember(ctx context.Context) {
	for name, f := range n.feeds {
		if !n.outlives || name != f.stream {
			continue
		}
		var err error
		streams := api.StreamsOf(n.server.service)
		switch n.expires {
		case forever:
		case 0:
			_, err = streams.Unsubscribe(ctx, &n.call, f.stream, n.name)
		default:
			_, err = streams.Subscribe(ctx, &n.call, f.stream, n.name, "", api.SubscriptionSpec{Filter: n.keep(f, n.server.clock.WallMs())})
		}
		if err != nil {
			n.server.log.Warn("the end of an MQTT session was not stored", "client", n.client, "error", err)
		}
	}
}
