package mqtt

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

// echoClient is a persistent session that publishes to its own subscription. It keeps the state that MQTT requires of a client.
type echoClient struct {
	t        *testing.T
	outbound []echoMessage  // not yet acknowledged, in order
	held     map[int]string // received with QoS 2, and passed on at PUBREL
	got      []string
}

type echoMessage struct {
	id       int
	flags    byte
	text     string
	released bool
}

// run sends the unacknowledged packets, and answers the server until it is silent. If it receives packet number stopAt first,
// it leaves that unanswered and returns true.
func (c *echoClient) run(p *peer, stopAt int) (interrupted bool) {
	for _, m := range c.outbound {
		if m.released {
			p.sendAck(packets.Pubrel, m.id)
		} else {
			p.send(p.rawPublish(m.flags, m.id, m.text))
		}
	}
	for count := 1; p.next() != "nothing"; count++ {
		answer := c.handle(p.last)
		if count == stopAt {
			return true
		}
		if answer != 0 {
			p.sendAck(answer, int(p.last.PacketID))
		}
	}
	return false
}

func (c *echoClient) handle(p *packets.Packet) (answer byte) {
	id, text := int(p.PacketID), p.TopicName+"="+string(p.Payload)
	own := slices.IndexFunc(c.outbound, func(m echoMessage) bool { return m.id == id })
	switch p.FixedHeader.Type {
	case packets.Publish:
		if p.FixedHeader.Qos == 1 {
			c.got = append(c.got, text)
			return packets.Puback
		}
		if before, known := c.held[id]; known && (before != text || !p.FixedHeader.Dup) {
			c.t.Errorf("%s comes with the id of %s, DUP %v", text, before, p.FixedHeader.Dup)
		}
		c.held[id] = text
		return packets.Pubrec
	case packets.Pubrel:
		if text, known := c.held[id]; known {
			c.got = append(c.got, text)
		}
		delete(c.held, id)
		return packets.Pubcomp
	case packets.Pubrec:
		c.outbound[own].released = true
		return packets.Pubrel
	}
	c.outbound = slices.Delete(c.outbound, own, own+1)
	return 0
}

// The connection breaks, or the location crashes, after each packet of an exchange in turn. Every round reuses the same packet ids.
func TestQoSHoldsAfterFailureAtAnyPacket(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"news/#", "$share/group/news/#"} {
		for _, crash := range []bool{false, true} {
			withBroker(t, func(t *testing.T, b *broker) {
				p := b.handshake(persistentConnect(5, "a"), "CONNACK 00")
				p.subscribe(filter, 2)
				for stopAt, interrupted := 1, true; interrupted; stopAt++ {
					first, second, atLeastOnce := fmt.Sprint("news/two=a", stopAt), fmt.Sprint("news/two=b", stopAt), fmt.Sprint("news/one=", stopAt)
					c := echoClient{t: t, held: map[int]string{}, outbound: []echoMessage{{1, flagQoS2, first, false}, {2, flagQoS1, atLeastOnce, false}, {3, flagQoS2, second, false}}}
					if interrupted = c.run(p, stopAt); crash {
						b.crash(p)
					}
					p.dropConnection()
					p = b.handshake(persistentConnect(5, "a"), "CONNACK 00 present")
					c.run(p, 0)
					exactlyOnce := slices.DeleteFunc(slices.Clone(c.got), func(text string) bool { return text == atLeastOnce })
					if !slices.Equal(exactlyOnce, []string{first, second}) || len(exactlyOnce) == len(c.got) || len(c.outbound)+len(c.held) > 0 {
						t.Fatalf("%s, crash %v at packet %d: received %v, unfinished %v and %v", filter, crash, stopAt, c.got, c.outbound, c.held)
					}
					if !interrupted && stopAt < 10 {
						t.Fatalf("an exchange has only %d packets", stopAt-1)
					}
				}
			})
		}
	}
}

func TestUnacknowledgedPacketsSurviveACrash(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(t *testing.T, b *broker, level byte) {
		b.createStream("sport")
		writer, p := b.newPeer(level, "writer"), b.handshake(persistentConnect(level, "a"), "CONNACK 00")
		writer.publish(flagQoS1|flagRetain, "news/kept=0")
		p.subscribe("sport/#", 2)
		p.subscribe("news/#", 2)
		ids := []int{p.expect("news/kept=0 q1 retain")}
		writer.publish(flagQoS2, "sport/a=1")
		ids = append(ids, p.expect("sport/a=1 q2"))
		writer.publish(flagQoS1, "news/a=2")
		ids = append(ids, p.expect("news/a=2 q1"))
		writer.publish(0, "news/a=at most once")
		p.expect("news/a=at most once")
		b.crash(writer, p)
		p = b.handshake(persistentConnect(level, "a"), "CONNACK 00 present")
		if got := []int{p.expect("news/kept=0 q1 dup retain"), p.expect("sport/a=1 q2 dup"), p.expect("news/a=2 q1 dup")}; !slices.Equal(got, ids) {
			t.Errorf("the packets come again with the ids %v, want %v", got, ids)
		}
		p.expect("nothing")
	})
}

// The first member has a window of one, so it is sent only the first message.
func TestSharedMessageOfACleanSessionIsNotRepeatedAfterACrash(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"local", api.ScopeGlobal} {
		withBroker(t, func(t *testing.T, b *broker) {
			_, err := api.StreamsOf(b.service).Subscribe(t.Context(), b.callAs(rootKey), "news", "g", "", api.SubscriptionSpec{Type: "shared", Scope: scope})
			must(t, err)
			writer := b.newPeer(5, "writer")
			writer.publish(flagQoS2, "news/a=1")
			writer.publish(flagQoS2, "news/a=2")
			first := b.handshake(connectPacket{level: 5, client: "first", properties: "\x21\x00\x01"}, "CONNACK 00")
			first.subscribe("$share/g/news/#", 2)
			first.expect("news/a=1 q2")
			b.crash(writer, first)
			second := b.newPeer(5, "second")
			second.subscribe("$share/g/news/#", 2)
			second.expect("news/a=2 q2", "nothing")
		})
	}
}

func TestSharedMessageWithQoS0IsNotRepeatedAfterACrash(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"local", api.ScopeGlobal} {
		for _, connect := range []connectPacket{{level: 5, client: "first"}, persistentConnect(5, "first")} {
			withBroker(t, func(t *testing.T, b *broker) {
				_, err := api.StreamsOf(b.service).Subscribe(t.Context(), b.callAs(rootKey), "news", "g", "", api.SubscriptionSpec{Type: "shared", Scope: scope})
				must(t, err)
				writer, first := b.newPeer(5, "writer"), b.handshake(connect, "CONNACK 00")
				writer.publish(flagQoS1, "news/a=1")
				first.subscribe("$share/g/news/#", 0)
				first.expect("news/a=1")
				b.crash(writer, first)
				second := b.newPeer(5, "second")
				second.subscribe("$share/g/news/#", 0)
				b.newPeer(5, "writer").publish(flagQoS1, "news/a=2")
				second.expect("news/a=2", "nothing")
			})
		}
	}
}

// A session stores packet ids for messages beyond its send window, so after a crash it cannot tell which of them it has sent.
func TestFirstDeliveryMayHaveDupAfterACrash(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		p := b.handshake(receiveMaxOneConnect("a"), "CONNACK 00")
		p.subscribe("news/#", 1)
		b.publish("sent", "unsent")
		p.expect("news/a=sent q1", "nothing")
		b.crash(p)
		p = b.handshake(receiveMaxOneConnect("a"), "CONNACK 00 present")
		p.sendAck(packets.Puback, p.expect("news/a=sent q1 dup"))
		p.expect("news/a=unsent q1 dup")
	})
}

func TestReplacedRetainedMessageIsNotSentAgain(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, p := b.newPeer(level, "writer"), b.handshake(persistentConnect(level, "a"), "CONNACK 00")
		writer.publish(flagQoS1|flagRetain, "news/a=old")
		p.subscribe("news/#", 1)
		p.expect("news/a=old q1 retain")
		p.dropConnection()
		writer.publish(flagQoS1|flagRetain, "news/a=new")
		b.handshake(persistentConnect(level, "a"), "CONNACK 00 present").expect("news/a=new q1", "nothing")
	})
}

func TestSessionExpiryCountsFromRestartAfterCrash(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		connectFor := func(client string) connectPacket {
			return connectPacket{level: 5, client: client, resume: true, properties: rawProperty32(packets.PropSessionExpiryInterval, 10)}
		}
		early, late := b.handshake(connectFor("early"), "CONNACK 00"), b.handshake(connectFor("late"), "CONNACK 00")
		<-time.After(20 * time.Second)
		b.crash(early, late)
		<-time.After(9 * time.Second)
		b.handshake(connectFor("early"), "CONNACK 00 present")
		<-time.After(2 * time.Second)
		b.handshake(connectFor("late"), "CONNACK 00")
	})
}

func (b *broker) installSnapshot() {
	t := b.t
	snapshot, err := b.fabric.OpenSnapshot(t.Context())
	must(t, err)
	for index, last := 0, false; !last; index++ {
		var chunk []byte
		chunk, last, err = snapshot.Chunk(index)
		must(t, err)
		must(t, b.fabric.InstallChunk(fabric.SnapshotMark{ID: snapshot.ID(), Next: uint32(index)}, chunk, last, snapshot.Vector(), 1))
	}
	must(t, snapshot.Close())
}

// Installing a snapshot renumbers the batches of streams, but keeps the sessions.
func TestSessionsSurviveASnapshot(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		p := b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		p.subscribe("news/#", 1)
		b.publish("1", "2")
		p.sendAck(packets.Puback, p.expect("news/a=1 q1"))
		p.expect("news/a=2 q1")
		p.disconnect()
		b.publish("3")
		b.installSnapshot()
		b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("news/a=2 q1 dup", "news/a=3 q1", "nothing")
	})
}

func TestSnapshotRepeatsNothingOfAPartlyReadTransaction(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		p := b.handshake(receiveMaxOneConnect("a"), "CONNACK 00")
		p.subscribe("news/#", 1)
		messages := make([]api.StreamMessage, maxFlightsBeyondWindow+6)
		for i := range messages {
			messages[i] = api.StreamMessage{Key: "a", Payload: fmt.Append(nil, i)}
		}
		_, err := api.StreamsOf(b.service).Publish(t.Context(), b.callAs(rootKey), "news", messages)
		must(t, err)
		for i := range messages {
			want := fmt.Sprintf("news/a=%d q1", i)
			if i < 3 {
				p.expect(want)
				p.disconnect()
				b.installSnapshot()
				p, want = b.handshake(receiveMaxOneConnect("a"), "CONNACK 00 present"), want+" dup"
			}
			p.sendAck(packets.Puback, p.expect(want))
		}
		p.expect("nothing")
	})
}

func TestSnapshotKeepsASeekIntoATransaction(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		p, c := b.handshake(persistentConnect(5, "a"), "CONNACK 00"), b.callAs(rootKey)
		p.subscribe("news/#", 1)
		p.disconnect()
		_, err := api.StreamsOf(b.service).Publish(t.Context(), c, "news", []api.StreamMessage{{Key: "a", Payload: []byte("1")}, {Key: "a", Payload: []byte("2")}})
		must(t, err)
		must(t, storedSessions{b.server}.Move(t.Context(), c, "news", api.SessionSubscription(c, "a"), "latest-1"))
		b.installSnapshot()
		b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("news/a=2 q1", "nothing")
	})
}

// storeLegacySession stores a session in the format of earlier versions. It returns the subscription's name, and an API call that acts as the client.
func (b *broker) storeLegacySession(client, stream, filter string) (string, *api.Call) {
	c := b.callAs(rootKey)
	c.OwnSubscription = api.SessionSubscription(c, client)
	_, err := api.StreamsOf(b.service).Subscribe(b.t.Context(), c, stream, c.OwnSubscription, "", api.SubscriptionSpec{Filter: filter})
	must(b.t, err)
	return c.OwnSubscription, c
}

func TestLegacySessionsAreResumed(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		streams, consumers := api.StreamsOf(b.service), api.ConsumersOf(b.service)
		b.createStream("sport")
		b.publish("before")
		_, err := streams.Subscribe(t.Context(), b.callAs(rootKey), "sport", "g", "", api.SubscriptionSpec{Type: "shared"})
		must(t, err)
		name, c := b.storeLegacySession("a", "news", `{"filters":{"news/a":1}}`)
		b.storeLegacySession("a", "sport", `{"filters":{},"shared":{"$share/g/sport/#":1}}`)
		b.storeLegacySession("two", "sport", `{"filters":{"sport/#":2},"expires":60}`)
		b.storeLegacySession("expired", "news", `{"filters":{"news/#":1},"expires":60,"left":1}`)
		b.publish("1", "2", "3")
		pulled, err := consumers.Pull(t.Context(), c, api.PullRequest{Stream: "news", Subscription: name, Max: 2, Lease: time.Second})
		must(t, err)
		must(t, consumers.Acknowledge(t.Context(), c, "news", name, pulled.Lease, []api.Acknowledgement{{ID: pulled.Messages[1].ID}}))
		b.crash()

		writer, p := b.newPeer(5, "writer"), b.handshake(persistentConnect(5, "a"), "CONNACK 00 present")
		p.expect("news/a=1 q1", "news/a=3 q1", "nothing")
		writer.publish(flagQoS2, "sport/a=goal")
		p.expect("sport/a=goal q1")
		two := b.handshake(persistentConnect(5, "two"), "CONNACK 00 present")
		// A legacy session did not record which packet ids were in use, so the server releases all 64 that may have been.
		two.expect(append(slices.Repeat([]string{"PUBREL"}, 64), "sport/a=goal q2")...)
		b.handshake(persistentConnect(5, "expired"), "CONNACK 00")
		if list, err := api.StreamsOf(b.service).Subscriptions(t.Context(), b.callAs(rootKey), "news"); err != nil || len(list) != 1 || list[0].Filter != "" {
			t.Errorf("the stream has %+v (%v), want only the converted session", list, err)
		}
	})
}

// An offline session keeps its undelivered messages, and no others, beyond the stream's retention.
func TestOfflineSessionKeepsMessagesPastRetention(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		streams, h := api.StreamsOf(b.service), persistentConnect(4, "a")
		_, err := streams.Create(t.Context(), b.callAs(rootKey), api.StreamInfo{Name: "short", Local: true, Retention: time.Hour})
		must(t, err)
		writer, p := b.newPeer(4, "writer"), b.handshake(h, "CONNACK 00")
		p.subscribe("short/#", 1)
		writer.publish(flagQoS1, "short/a=received")
		p.sendAck(packets.Puback, p.expect("short/a=received q1"))
		p.disconnect()
		writer.publish(flagQoS1, "short/a=missed")
		writer.disconnect()
		<-time.After(90 * time.Minute)
		reader, err := streams.Read(t.Context(), b.callAs(rootKey), "short", api.FromEarliest)
		must(t, err)
		if m, _, err := reader.TryNext(); err != nil || string(m.Payload) != "missed" {
			t.Errorf("the oldest message is %q (%v)", m.Payload, err)
		}
		b.handshake(h, "CONNACK 00 present").expect("short/a=missed q1")
	})
}
