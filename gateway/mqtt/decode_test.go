package mqtt

import "testing"

func TestPasswordAloneIsAnAPIKey(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		for level, name := range map[byte]string{3: "MQIsdp", 4: "MQTT"} {
			for key, want := range map[string]string{rootKey: "CONNACK 00", "demo.root.wrong": "CONNACK 05"} {
				p := b.openPeer(level)
				p.send(rawPacket(0x10, rawText(name), string([]byte{level, 0x42, 0, 0}), rawText("a"), rawText(key)))
				p.expect(want)
				p.dropConnection()
			}
		}
	})
}

func TestOnlyMQTT31ResendsWithDup(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		for raw, answer := range map[string]string{
			rawPacket(0x6a, rawUint16(1)):                         "PUBCOMP 1",
			rawPacket(0x8a, rawUint16(1), rawFilter("news/a", 0)): "SUBACK 1 00",
			rawPacket(0xaa, rawUint16(1), rawText("news/a")):      "UNSUBACK 1",
		} {
			for level, want := range map[byte]string{3: answer, 4: "closed"} {
				p := b.newPeer(level, "a")
				p.send(raw)
				p.expect(want)
				p.dropConnection()
			}
		}
	})
}

func TestMessageExpiryOfZero(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		watcher := b.newWatcher()
		p := b.handshake(connectPacket{level: 5, client: "a", will: "news/b=off", willFlags: flagRetain, willProperties: rawExpiry(0)}, "CONNACK 00")
		p.publish(flagQoS1|flagRetain, "news/a=x", rawExpiry(0))
		watcher.expect("news/a=x retain")
		p.dropConnection()
		watcher.expect("news/b=off retain", "nothing") // waiting for "nothing" advances virtual time
		b.newWatcher().expect("news/a=x retain", "news/b=off retain")
	})
}
