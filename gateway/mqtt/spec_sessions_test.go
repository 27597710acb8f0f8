package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// In this file, level is the MQTT protocol level: 4 for 3.1.1, or 5. A message is written as "topic=payload", followed by its
// QoS and flags. Reason codes are hexadecimal, "present" is the flag Session Present, and "nothing" means that no packet
// arrives.
func TestSpecSessionState(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, p := b.newPeer(level, "writer"), b.handshake(persistentConnect(level, "a"), "CONNACK 00")
		p.disconnect()
		p = b.handshake(persistentConnect(level, "a"), "CONNACK 00 present") // a session needs no subscription
		p.subscribe("news/#", 2)
		p.disconnect()
		writer.publish(flagQoS1, "news/a=1")
		writer.publish(flagQoS2, "news/a=2")
		b.handshake(persistentConnect(level, "b"), "CONNACK 00").expect("nothing")
		p = b.handshake(persistentConnect(level, "a"), "CONNACK 00 present")
		p.expect("news/a=1 q1", "news/a=2 q2")

		clean := b.newPeer(level, "a")
		p.expectDisconnect("8e")
		writer.publish(flagQoS1, "news/a=3")
		clean.expect("nothing")
		clean.subscribe("news/#", 1)
		clean.disconnect()
		writer.publish(flagQoS1, "news/a=4")
		b.handshake(persistentConnect(level, "a"), "CONNACK 00").expect("nothing")
	})
}

func TestSpecSessionExpiry(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		expiry := func(seconds uint32) string { return rawProperty32(packets.PropSessionExpiryInterval, seconds) }
		h := connectPacket{level: 5, client: "a", resume: true, properties: expiry(2)}
		p := b.handshake(h, "CONNACK 00")
		p.subscribe("news/#", 1)
		time.Sleep(3 * time.Second) // it does not expire while it is connected
		for _, c := range []struct {
			disconnect string
			away       time.Duration
			want       string
		}{
			{"", time.Second, "CONNACK 00 present"},
			{expiry(5), 4 * time.Second, "CONNACK 00 present"},
			{"", 3 * time.Second, "CONNACK 00"},
			{expiry(0), 0, "CONNACK 00"},
		} {
			p.disconnect("\x00", rawList(c.disconnect))
			time.Sleep(c.away)
			p = b.handshake(h, c.want)
			p.subscribe("news/#", 1)
		}
	})
}

// TestSpecDeliveryQoS checks that a message is delivered with the lower of the published and the granted QoS, and without the publisher's DUP flag.
func TestSpecDeliveryQoS(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		var readers []*peer
		for qos := range byte(3) {
			readers = append(readers, b.newPeer(level, fmt.Sprint("reader", qos)))
			readers[qos].subscribe("news/#", qos)
		}
		writer := b.newPeer(level, "writer")
		for published, flags := range []byte{0, flagQoS1 | flagDup, flagQoS2 | flagDup} {
			writer.publish(flags, "news/a=x")
			for granted, p := range readers {
				p.expect("news/a=x" + []string{"", " q1", " q2"}[min(published, granted)])
			}
		}
	})
}

func TestSpecInboundQoS(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		watcher, p := b.newWatcher(), b.handshake(persistentConnect(level, "a"), "CONNACK 00")
		p.publish(flagQoS1, "news/a=1")
		p.publish(flagQoS1|flagDup, "news/a=1")
		watcher.expect("news/a=1", "news/a=1")

		p.send(p.rawPublish(flagQoS2, 9, "news/a=2"))
		p.expect("PUBREC 9")
		p.dropConnection()
		p = b.handshake(persistentConnect(level, "a"), "CONNACK 00 present")
		p.publish(flagQoS2|flagDup, "news/a=2")
		watcher.expect("news/a=2", "nothing")
		p.publish(flagQoS2, "news/a=2") // the id was released
		watcher.expect("news/a=2")

		p.send(p.rawPublish(flagQoS1, 1, "news/a=3"), p.rawPublish(flagQoS1, 2, "$reserved=x"))
		if level == 4 {
			p.expect("PUBACK 1", "closed")
			return
		}
		p.expect("PUBACK 1", "PUBACK 2 90")
		p.send(p.rawPublish(flagQoS2, 9, "$reserved=x"))
		p.expect("PUBREC 9 90")
		p.publish(flagQoS2, "news/a=4")
		watcher.expect("news/a=3", "news/a=4")
	})
}

// TestSpecRedelivery checks that unacknowledged packets are resent only after a reconnect, with their original ids and order.
func TestSpecRedelivery(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(t *testing.T, b *broker, level byte) {
		writer, p := b.newPeer(level, "writer"), b.handshake(persistentConnect(level, "a"), "CONNACK 00")
		p.subscribe("news/#", 2)
		var ids []int
		for i, qos := range []byte{2, 1, 1, 2} {
			writer.publish(qos<<1, fmt.Sprint("news/a=", i))
			ids = append(ids, p.expect(fmt.Sprintf("news/a=%d q%d", i, qos)))
		}
		if len(slices.Compact(slices.Sorted(slices.Values(ids)))) != len(ids) {
			t.Fatalf("the ids are %v", ids)
		}
		p.sendAck(packets.Puback, ids[1])
		p.sendAck(packets.Pubrec, ids[0])
		p.expect("PUBREL")
		time.Sleep(40 * time.Second)
		p.ping()
		p.dropConnection()

		p = b.handshake(persistentConnect(level, "a"), "CONNACK 00 present")
		got := []int{p.expect("PUBREL"), p.expect("news/a=2 q1 dup"), p.expect("news/a=3 q2 dup")}
		if want := []int{ids[0], ids[2], ids[3]}; !slices.Equal(got, want) {
			t.Fatalf("the packets come again with the ids %v, want %v", got, want)
		}
		p.sendAck(packets.Pubcomp, ids[0])
		p.sendAck(packets.Puback, ids[2])
		p.sendAck(packets.Pubrec, ids[3])
		p.sendAck(packets.Pubcomp, p.expect("PUBREL"))
		p.disconnect()
		b.handshake(persistentConnect(level, "a"), "CONNACK 00 present").expect("nothing")
	})
}

// TestSpecNegativeAcknowledgements: a message that the client refuses is not sent again, not even to another member of its group.
func TestSpecNegativeAcknowledgements(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"news/#", "$share/group/news/#"} {
		withBroker(t, func(_ *testing.T, b *broker) {
			writer, p := b.newPeer(5, "writer"), b.handshake(persistentConnect(5, "a"), "CONNACK 00")
			p.subscribe(filter, 2)
			writer.publish(flagQoS1, "news/a=1")
			p.sendAck(packets.Puback, p.expect("news/a=1 q1"), "\x80")
			writer.publish(flagQoS2, "news/a=2")
			p.sendAck(packets.Pubrec, p.expect("news/a=2 q2"), "\x80")
			p.expect("nothing")
			p.disconnect()
			other := b.newPeer(5, "b")
			other.subscribe(filter, 2)
			b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("nothing")
			other.ping()
		})
	}
}

func TestSpecOrder(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, p := b.newPeer(level, "writer"), b.newPeer(level, "a")
		p.subscribe("news/#", 2)
		for qos, ack := range map[byte]string{1: "PUBACK", 2: "PUBREC"} {
			var burst, acks, messages []string
			for id := 1; id <= 30; id++ {
				message := fmt.Sprint("news/a=", id)
				burst, acks = append(burst, writer.rawPublish(qos<<1, id, message)), append(acks, fmt.Sprint(ack, " ", id))
				messages = append(messages, fmt.Sprint(message, " q", qos))
			}
			writer.send(burst...)
			writer.expect(acks...)
			p.expect(messages...)
			for id := 1; id <= 30 && qos == 2; id++ {
				writer.sendAck(packets.Pubrel, id)
				writer.expect(fmt.Sprint("PUBCOMP ", id))
			}
		}
	})
}

func TestSpecRetainedMessages(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, live := b.newPeer(level, "writer"), b.newPeer(level, "live")
		live.subscribe("news/a", 0)
		for _, c := range []struct {
			flags             byte
			message, retained string
		}{
			{flagQoS1, "news/a=1", "nothing"},
			{flagQoS1 | flagRetain, "news/a=2", "news/a=2 q1 retain"},
			{flagQoS1, "news/a=3", "news/a=2 q1 retain"},
			{flagRetain, "news/a=4", "news/a=4 retain"},
			{flagQoS2 | flagRetain, "news/a=5", "news/a=5 q2 retain"},
			{flagQoS1 | flagRetain, "news/a=", "nothing"},
		} {
			writer.publish(c.flags, c.message)
			live.expect(c.message)
			writer.disconnect()
			writer = b.newPeer(level, "writer")
			late := b.newPeer(level, "late")
			for range 2 { // subscribing again resends the retained message
				late.subscribe("news/+", 2)
				late.expect(c.retained)
			}
			late.dropConnection()
		}
	})
}

func TestSpecSubscriptionOptions(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		writer, p := b.newPeer(5, "writer"), b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		writer.publish(flagQoS1|flagRetain, "news/a=1")
		p.subscribe("news/a", optionIfNew)
		p.expect("news/a=1 retain")
		p.subscribe("news/a", optionIfNew|optionKeepRetain)
		writer.publish(flagQoS1|flagRetain, "news/a=2")
		writer.publish(flagQoS1, "news/a=3")
		p.expect("news/a=2 retain", "news/a=3")
		p.subscribe("news/a", optionSkipRetained|optionNoLocal)
		p.publish(flagQoS1, "news/a=own")
		p.expect("nothing")
		p.disconnect()
		p = b.handshake(persistentConnect(5, "a"), "CONNACK 00 present")
		p.publish(flagQoS1, "news/a=own")
		writer.publish(flagQoS1|flagRetain, "news/a=4")
		p.expect("news/a=4", "nothing")
	})
}

func TestSpecOverlappingSubscriptions(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, p := b.newPeer(level, "writer"), b.newPeer(level, "a")
		ids := func(text string) string { return map[byte]string{5: " ids:" + text}[level] }
		writer.publish(flagQoS1|flagRetain, "news/kept=x")
		p.subscribe("news/#", 0, "\x0b\xff\xff\xff\x7f")
		p.expect("news/kept=x retain" + ids("[268435455]"))
		p.subscribe("news/a", 2, "\x0b\x07")
		p.subscribe("news/a/#", 1)
		writer.publish(flagQoS2, "news/a=1")
		p.expect("news/a=1 q2"+ids("[7 268435455]"), "nothing")
		p.subscribe("news/a", 0) // it replaces the QoS and the identifier
		writer.publish(flagQoS2, "news/a=2")
		p.expect("news/a=2 q1"+ids("[268435455]"), "nothing")
	})
}

func TestSpecSubscribeAndUnsubscribe(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, p := b.newPeer(level, "writer"), b.newPeer(level, "a")
		invalid := map[byte]string{4: " 80", 5: " 8f"}[level]
		filters := rawFilter("news/a", 2) + rawFilter("news/b", 0)
		for _, bad := range []string{"", "news/#/a", "news/a#", "news/a+", "$share//a", "$share/g", "$share/g/", "$share/+/a"} {
			filters += rawFilter(bad, 0)
		}
		p.send(rawPacket(0x82, rawUint16(300), p.rawProperties(), filters, rawFilter("news/c", 1)))
		p.expect("SUBACK 300 02 00" + strings.Repeat(invalid, 8) + " 01")
		writer.publish(flagQoS2, "news/a=begun")
		id := p.expect("news/a=begun q2")
		p.send(rawPacket(0xa2, rawUint16(301), p.rawProperties(), rawText("news/a"), rawText("news/+"), rawText("news/c")))
		p.expect("UNSUBACK 301" + map[byte]string{5: " 00 11 00"}[level])
		p.sendAck(packets.Pubrec, id)
		p.sendAck(packets.Pubcomp, p.expect("PUBREL"))
		for _, message := range []string{"news/a=x", "news/b=x", "news/c=x"} {
			writer.publish(flagQoS1, message)
		}
		p.expect("news/b=x", "nothing")
		p.send(rawPacket(0xa2, rawUint16(302), p.rawProperties(), rawText("news/a")))
		p.expect("UNSUBACK 302" + map[byte]string{5: " 11"}[level])
	})
}

// TestSpecTopicsAreCompared checks that topics are matched byte for byte, and delivered without normalization.
func TestSpecTopicsAreCompared(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		writer, p, all := b.newPeer(level, "writer"), b.newPeer(level, "a"), b.newPeer(level, "all")
		p.subscribe("caf\u00e9", 0)
		all.subscribe("#", 0)
		writer.publish(flagQoS1, bridgeStateTopic("writer")+"=1")
		for _, topic := range []string{"cafe\u0301", "CAF\u00c9", "\ufeffcaf\u00e9", "/caf\u00e9", "caf\u00e9/", "/", " ", "caf\u00e9"} {
			writer.publish(flagQoS1, topic+"=x")
			all.expect(topic + "=x")
		}
		p.expect("caf\u00e9=x", "nothing")
	})
}

func TestSpecReceiveMaximum(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		writer, p := b.newPeer(5, "writer"), b.handshake(connectPacket{level: 5, client: "a", properties: "\x21\x00\x02"}, "CONNACK 00")
		p.subscribe("news/#", 2)
		for i, flags := range []byte{flagQoS2, flagQoS1, flagQoS1, flagQoS1} {
			writer.publish(flags, fmt.Sprint("news/a=", i))
		}
		first, second := p.expect("news/a=0 q2"), p.expect("news/a=1 q1")
		p.ping()
		p.subscribe("other", 0)
		p.sendAck(packets.Pubrec, first)
		p.expect("PUBREL", "nothing")
		p.sendAck(packets.Pubcomp, first)
		p.expect("news/a=2 q1", "nothing")
		p.sendAck(packets.Puback, second)
		p.expect("news/a=3 q1")
		p.dropConnection()

		var burst, acks []string
		for id := 1; id <= maxInFlight; id++ {
			burst, acks = append(burst, writer.rawPublish(flagQoS2, id, "news/b=x")), append(acks, fmt.Sprint("PUBREC ", id))
		}
		writer.send(burst...)
		writer.expect(acks...)
		writer.send(writer.rawPublish(flagQoS2, maxInFlight+1, "news/b=x"))
		writer.expectDisconnect("93")
	})
}

func TestSpecSharedSubscriptions(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		const filter = "$share/group/news/#"
		writer, first := b.newPeer(5, "writer"), b.handshake(persistentConnect(5, "first"), "CONNACK 00")
		writer.publish(flagQoS1|flagRetain, "news/a=retained")
		first.subscribe(filter, 2)
		writer.publish(flagQoS2, "news/a=begun")
		id := first.expect("news/a=begun q2")
		second := b.newPeer(5, "second")
		second.subscribe(filter, 1)
		first.dropConnection()
		second.expect("nothing") // a delivery with QoS 2 stays with its member
		writer.publish(flagQoS2, "news/a=lower")
		second.sendAck(packets.Puback, second.expect("news/a=lower q1"))
		first = b.handshake(persistentConnect(5, "first"), "CONNACK 00 present")
		if again := first.expect("news/a=begun q2 dup"); again != id {
			t.Errorf("the message comes again with the id %d, want %d", again, id)
		}
		first.sendAck(packets.Pubrec, id)
		first.sendAck(packets.Pubcomp, first.expect("PUBREL"))

		for range 10 {
			writer.publish(0, "news/a=shared")
		}
		synctest.Wait()
		if got := first.transcript() + second.transcript(); strings.Count(got, "news/a=shared") != 10 {
			t.Errorf("the members get %s", got)
		}

		second.disconnect()
		writer.publish(flagQoS2, "news/a=abandoned")
		first.expect("news/a=abandoned q2")
		second = b.newPeer(5, "second")
		second.subscribe(filter, 2)
		b.newPeer(5, "first") // the session ends
		second.expect("nothing")
	})
}
