package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// expectAndAck expects messages with QoS 1, and acknowledges them.
func (p *peer) expectAndAck(messages ...string) {
	p.t.Helper()
	for _, m := range messages {
		p.sendAck(packets.Puback, p.expect(m+" q1"))
	}
}

func (b *broker) publishByHTTP(stream string, m api.StreamMessage) {
	b.t.Helper()
	_, err := api.StreamsOf(b.service).Publish(b.t.Context(), b.callAs(rootKey), stream, []api.StreamMessage{m})
	must(b.t, err)
}

// A topic is stored in the stream that its first level names, or else in the default stream. Subscriptions keep working while
// that stream is created and dropped.
func TestSubscriptionsSurviveStreamCreationAndDrop(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		filters := []string{"alarms/#", "#", "+/a", "$share/GROUP/alarms/#", "$share/GROUP/#"}
		writer := b.newPeer(5, "writer")
		var connected []*peer
		for i, filter := range filters {
			connected = append(connected, b.newPeer(5, fmt.Sprint("connected", i)))
			connected[i].subscribe(strings.Replace(filter, "GROUP", "connected", 1), 1)
			absent := b.handshake(persistentConnect(5, fmt.Sprint("absent", i)), "CONNACK 00")
			absent.subscribe(strings.Replace(filter, "GROUP", "absent", 1), 1)
			absent.disconnect()
		}
		publish := func(message string) {
			writer.publish(flagQoS1, message)
			for _, p := range connected {
				p.expectAndAck(message)
			}
		}
		resume := func(first, second string) {
			for i, filter := range filters {
				p := b.handshake(persistentConnect(5, fmt.Sprint("absent", i)), "CONNACK 00 present")
				got, want := p.transcript(), first+" q1, "+second+" q1, nothing"
				if swapped := second + " q1, " + first + " q1, nothing"; got != want && (got != swapped || filter[0] != '$') { // shared subscriptions guarantee no order
					t.Fatalf("%s gets %s", filter, got)
				}
				p.sendAck(packets.Puback, int(p.last.PacketID)-1)
				p.sendAck(packets.Puback, int(p.last.PacketID))
				p.disconnect()
			}
		}
		publish("alarms/a=1")
		b.createStream("alarms")
		publish("alarms/a=2")
		resume("alarms/a=1", "alarms/a=2")
		synctest.Wait() // shared subscriptions store their positions in the background
		must(t, api.StreamsOf(b.service).Drop(t.Context(), b.callAs(rootKey), "alarms"))
		publish("alarms/a=3")
		b.createStream("alarms")
		publish("alarms/a=4")
		resume("alarms/a=3", "alarms/a=4")
	})
}

func TestRetainedMessagesSurviveStreamCreation(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		writer := b.newPeer(5, "writer")
		for _, topic := range []string{"kept", "replaced", "cleared"} {
			writer.publish(flagQoS1|flagRetain, "alarms/"+topic+"=old")
		}
		b.createStream("alarms")
		writer.publish(flagQoS1|flagRetain, "alarms/replaced=new")
		writer.publish(flagQoS1|flagRetain, "alarms/cleared=")
		for _, filter := range []string{"alarms/+", "#"} {
			p := b.newPeer(5, filter)
			p.subscribe(filter, 0)
			p.expect("alarms/kept=old retain", "alarms/replaced=new retain", "nothing")
		}
	})
}

// Write access to the default stream does not let a client reach the subscribers of another stream. A filter that starts with a
// wildcard does not match messages that were published to other streams over HTTP.
func TestStreamsKeepTheirTopicsApart(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		all, news := b.newPeer(5, "all"), b.newWatcher()
		all.subscribe("+/by-program", 0)
		restricted := b.handshake(connectPacket{level: 5, client: "outsider", key: b.keyWithRole("outsider", `{"collections":{"mqtt":["write"]}}`)}, "CONNACK 00")
		restricted.publish(flagQoS1|flagRetain, "news/a=forged")
		b.publishByHTTP(DefaultStream, api.StreamMessage{Key: "news/a", Payload: []byte("forged")})
		b.publishByHTTP("news", api.StreamMessage{Key: "by-program", Payload: []byte("1")})
		news.expect("news/by-program=1")
		news.subscribe("news/a", 0)
		news.expect("nothing")
		all.expect("nothing")
	})
}

// A client that acknowledges nothing overflows its queue, and later catches up from the store. Other clients are not delayed.
func TestSlowClientsReadFromTheStore(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		slow, fast := b.handshake(connectPacket{level: 5, client: "slow", properties: "\x21\x00\x01"}, "CONNACK 00"), b.newWatcher() // Receive Maximum 1
		slow.subscribe("news/#", 1)
		const size = 200 << 10
		var messages []string
		for i := range (maxQueuedBytes+maxUnsentBytes)/size + 5 {
			payload := fmt.Sprint(i, strings.Repeat("x", size))
			b.publish(payload)
			fast.expect("news/a=" + payload)
			messages = append(messages, "news/a="+payload)
		}
		slow.expectAndAck(messages...)
		b.publish("live")
		slow.expect("news/a=live q1", "nothing")
	})
}

// A filter that is added while the session has a backlog matches no message of that backlog.
func TestNewFiltersBeginAtTheEnd(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		h := persistentConnect(5, "a")
		h.properties += "\x21\x00\x01" // Receive Maximum 1
		p := b.handshake(h, "CONNACK 00")
		p.subscribe("news/a", 1)
		p.disconnect()
		backlog := make([]api.StreamMessage, 2*maxFlightsBeyondWindow)
		for i := range backlog {
			backlog[i] = api.StreamMessage{Key: "a", Payload: []byte("x")}
		}
		_, err := api.StreamsOf(b.service).Publish(b.t.Context(), b.callAs(rootKey), "news", append(backlog, api.StreamMessage{Key: "b", Payload: []byte("early")}))
		must(b.t, err)
		p = b.handshake(h, "CONNACK 00 present")
		p.expect("news/a=x q1")
		p.subscribe("news/b", 1)
		p.dropConnection()
		b.publishByHTTP("news", api.StreamMessage{Key: "b", Payload: []byte("late")})
		p = b.handshake(h, "CONNACK 00 present")
		p.sendAck(packets.Puback, p.expect("news/a=x q1 dup"))
		for range len(backlog) - 1 {
			p.expectAndAck("news/a=x")
		}
		p.expect("news/b=late q1", "nothing")
	})
}

func TestPersistentSessionsWaitForDueMessages(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		p := b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		p.subscribe("news/#", 1)
		b.publishByHTTP("news", api.StreamMessage{Key: "a", Payload: []byte("later"), Due: b.service.Now() + 5000})
		b.publish("first")
		p.expectAndAck("news/a=first")
		p.disconnect()
		p = b.handshake(persistentConnect(5, "a"), "CONNACK 00 present")
		p.expect("nothing", "nothing", "news/a=later q1")
	})
}

func TestSharedSubscriptionRedeliversToAnotherClient(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"local", api.ScopeGlobal} {
		withBroker(t, func(t *testing.T, b *broker) {
			streams := api.StreamsOf(b.service)
			_, err := streams.Subscribe(t.Context(), b.callAs(rootKey), "news", "g", "", api.SubscriptionSpec{Type: "shared", Scope: scope})
			must(t, err)
			writer, first, second := b.newPeer(5, "writer"), b.newPeer(5, "first"), b.handshake(persistentConnect(5, "second"), "CONNACK 00")
			first.subscribe("$share/g/news/#", 1)
			writer.publish(flagQoS1, "news/a=1")
			first.expect("news/a=1 q1")
			second.subscribe("$share/g/news/#", 2)
			second.expect("nothing")
			first.dropConnection()
			second.expectAndAck("news/a=1")
			writer.publish(flagQoS2, "news/a=2")
			second.expect("news/a=2 q2", "nothing")
			if info, err := streams.Subscription(t.Context(), b.callAs(rootKey), "news", "g"); err != nil || info.Backlog != 0 {
				t.Errorf("the %s group is %+v (%v)", scope, info, err)
			}
		})
	}
}

// The client sends more than the server queues, so its PINGREQ cannot be read before the limit resets.
func TestPingsAreAnsweredUnderARateLimit(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		p := b.handshake(connectPacket{level: 4, client: "a", key: b.keyWithRight("sensor", "write"), keepAlive: 3}, "CONNACK 00")
		synctest.Wait() // the server still uses the limits after it has written CONNACK
		b.tenantLimits.RequestsPerMinute = 1
		<-time.After(time.Second)
		p.publish(0, "news/a=1")
		p.publish(0, "news/a=2")
		b.serving.Go(func() {
			p.send(strings.Repeat(p.rawPublish(0, 0, "news/a=3"), 2*maxInFlight+10), "\xc0\x00")
		})
		p.expect("PINGRESP", "PINGRESP", "PINGRESP")
	})
}
