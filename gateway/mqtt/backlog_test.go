package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// receiveMaxOneConnect returns a CONNECT that resumes a session with a Receive Maximum of 1.
func receiveMaxOneConnect(client string) connectPacket {
	h := persistentConnect(5, client)
	h.properties += "\x21\x00\x01"
	return h
}

// publishBacklog publishes more messages than a session reads ahead, and returns them as TOPIC=PAYLOAD.
func (b *broker) publishBacklog(stream, key string) (messages []string) {
	b.t.Helper()
	list := make([]api.StreamMessage, maxFlightsBeyondWindow+10)
	for i := range list {
		list[i] = api.StreamMessage{Key: key, Payload: fmt.Append(nil, i)}
		messages = append(messages, fmt.Sprint(topicOf(stream, key), "=", i))
	}
	_, err := api.StreamsOf(b.service).Publish(b.t.Context(), b.callAs(rootKey), stream, list)
	must(b.t, err)
	return messages
}

// Retained messages follow the backlog, whether the client repeats a filter or adds an overlapping one. The order also holds if
// the connection breaks after SUBACK.
func TestRetainedMessagesWaitForTheBacklog(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"news/#", "news/+"} {
		for _, reconnect := range []bool{false, true} {
			withBroker(t, func(_ *testing.T, b *broker) {
				writer, p := b.newPeer(5, "writer"), b.handshake(receiveMaxOneConnect("a"), "CONNACK 00")
				p.subscribe("news/#", 1)
				p.disconnect()
				backlog := b.publishBacklog("news", "a")
				writer.publish(flagQoS1|flagRetain, "news/a=newest")
				p = b.handshake(receiveMaxOneConnect("a"), "CONNACK 00 present")
				id := p.expect(backlog[0] + " q1")
				p.subscribe(filter, 1)
				writer.publish(flagQoS1, "news/a=later")
				writer.publish(flagQoS1|flagRetain, "news/b=later")
				if reconnect {
					p.dropConnection()
					p = b.handshake(receiveMaxOneConnect("a"), "CONNACK 00 present")
					p.expect(backlog[0] + " q1 dup")
				}
				p.sendAck(packets.Puback, id)
				p.expectAndAck(append(backlog[1:], "news/a=newest")...)
				p.sendAck(packets.Puback, p.expect("news/a=newest q1 retain"))
				p.expectAndAck("news/a=later", "news/b=later")
				p.expect("nothing")
			})
		}
	}
}

// A topic is stored in the stream that its first level names, or else in the default stream. A backlog in the default stream
// must not hold up the others.
func TestDedicatedStreamsDoNotWaitForTheDefaultStream(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.publish("before")
		p := b.handshake(receiveMaxOneConnect("a"), "CONNACK 00")
		p.subscribe("busy/#", 1)
		p.subscribe("news/#", 1)
		p.disconnect()
		total := 1
		for range 3 {
			total += len(b.publishBacklog(DefaultStream, "busy/a"))
		}
		b.publish("urgent")
		p = b.handshake(receiveMaxOneConnect("a"), "CONNACK 00 present")
		var got []string
		for range total {
			got = append(got, p.next())
			p.sendAck(packets.Puback, int(p.last.PacketID))
		}
		if at := slices.Index(got, "news/a=urgent q1"); at < 0 || at == total-1 {
			t.Errorf("the message of news has the index %d of %d", at, total)
		}
	})
}

// If a stream is created during a SUBSCRIBE, an existing filter receives it from the beginning. The session's readers (feeds)
// of other streams still start at the end.
func TestStreamIsCreatedDuringSubscribe(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.publish("before")
		p := b.newPeer(5, "a")
		p.subscribe("alarms/a", 0)
		sender := b.sessionOf("a").sender
		func() {
			sender.lock <- struct{}{} // keeps the sender from noticing the new stream
			defer func() { <-sender.lock }()
			b.createStream("alarms")
			b.publishByHTTP("alarms", api.StreamMessage{Key: "a", Payload: []byte("1")})
			s := &sender.sources
			for name, want := range map[string]bool{"news": true, "alarms": false} {
				sub := newSubscription(mqttstore.Subscription{Filter: name + "/b", Stream: name})
				s.subscriptions = append(s.subscriptions, sub)
				must(t, s.attach(t.Context(), sub, true))
				stream, _ := s.store.Stream(name)
				if beginning := stream.Beginning(); beginning.Before(&s.feedOf(stream.ID).Position) != want {
					t.Errorf("the feed of %s skips earlier messages: %v, want %v", name, !want, want)
				}
			}
		}()
		p.expect("alarms/a=1", "nothing")
	})
}

func TestRecreatedStreamsWaitForTheDefaultStream(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		writer, p := b.newPeer(5, "writer"), b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		p.subscribe("news/#", 1)
		p.disconnect()
		must(t, api.StreamsOf(b.service).Drop(t.Context(), b.callAs(rootKey), "news"))
		writer.publish(flagQoS1, "news/a=1")
		b.createStream("news")
		writer.publish(flagQoS1, "news/a=2")
		b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("news/a=1 q1", "news/a=2 q1", "nothing")
	})
}

// Earlier versions stored no MQTT metadata (tag) with a message. Such a message in the default stream must not reach
// subscribers of the topic's own stream, which its publisher may not have been allowed to write.
func TestUntaggedRetainedMessagesStayInTheirStream(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.createStream(DefaultStream)
		for _, m := range []string{"news own", "mqtt news/forged", "mqtt other/a"} {
			stream, key, _ := strings.Cut(m, " ")
			list := []api.Publication{{Stream: stream, Retain: true, StreamMessage: api.StreamMessage{Key: key, Payload: []byte("1")}}}
			must(t, api.StreamsOf(b.service).PublishAll(t.Context(), b.callAs(rootKey), list))
		}
		p := b.newWatcher()
		p.expect("news/own=1 retain", "nothing")
		p.subscribe("other/#", 0)
		p.expect("other/a=1 retain", "nothing")
	})
}

func TestConvertedSessionsBeginAtTheEndOfOtherStreams(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		b.createStream(DefaultStream)
		b.storeLegacySession("a", DefaultStream, `{"filters":{"#":1}}`)
		b.publishByHTTP("news", api.StreamMessage{Key: "a", Payload: []byte("before"), Tag: api.MessageTag{MQTT: true, QoS: 1}})
		b.crash()
		b.newPeer(5, "writer").publish(flagQoS1, "news/a=after")
		b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("news/a=after q1", "nothing")
	})
}
