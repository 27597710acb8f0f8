package mqtt

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// TestSpecMessageProperties checks that subscribers receive properties unaltered, including those of retained messages and
// wills. Readers of the stream see each as a named property.
func TestSpecMessageProperties(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		watcher, old, writer := b.newWatcher(), b.newPeer(4, "old"), b.newPeer(5, "writer")
		old.subscribe("news/a", 0)
		for _, c := range []struct{ raw, delivered, stored string }{
			{"", "", "null"},
			{"\x01\x01\x03" + rawText("text/plain") + "\x08" + rawText("replies/7") + "\x09" + rawText("\x00\xff"),
				" format:1 type:text/plain response:replies/7 correlation:00ff",
				`{"mqtt-content-type":"text/plain","mqtt-correlation-data":"AP8=","mqtt-payload-format":"1","mqtt-response-topic":"replies/7"}`},
			{"\x01\x00\x09" + rawText(""), " format:0 correlation:", `{"mqtt-correlation-data":"","mqtt-payload-format":"0"}`},
			{rawUserProperty("", "") + rawUserProperty("a", "1") + rawUserProperty("b", "2"), " user:[{ } {a 1} {b 2}]", `{"":"","a":"1","b":"2"}`},
			{rawUserProperty("z", "1") + rawUserProperty("a", "2") + rawUserProperty("z", "3"), " user:[{z 1} {a 2} {z 3}]",
				`{"a":"2","mqtt-user-properties":"[[\"z\",\"1\"],[\"a\",\"2\"],[\"z\",\"3\"]]","z":"3"}`},
			{rawUserProperty(expiresAt, "1"), " user:[{mqtt-expires 1}]", `{"mqtt-user-properties":"[[\"mqtt-expires\",\"1\"]]"}`},
		} {
			writer.publish(flagQoS1|flagRetain, "news/a=x", c.raw)
			watcher.expect("news/a=x retain" + c.delivered)
			old.expect("news/a=x")
			late := b.handshake(connectPacket{level: 5, client: "late", will: "news/will=off", willProperties: c.raw}, "CONNACK 00")
			late.subscribe("news/a", 0)
			late.expect("news/a=x retain" + c.delivered)
			late.dropConnection()
			watcher.expect("news/will=off" + c.delivered)
			reader, err := api.StreamsOf(b.service).Read(t.Context(), b.callAs(rootKey), "news", "latest-2")
			must(t, err)
			stored, err := reader.Next(t.Context())
			must(t, err)
			if got := string(value.AppendJSON(nil, stored.Properties)); got != c.stored {
				t.Errorf("the stream has %s, want %s", got, c.stored)
			}
		}
	})
}

// Publishers over HTTP can store properties that would make a packet malformed.
func TestSpecPropertiesFromHTTP(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		watcher, long := b.newWatcher(), strings.Repeat("A", 90_000)
		for _, c := range []struct{ stored, delivered string }{
			{`{"a":"\u0000","b\u0000":"1","c":"` + long + `","d":"ok"}`, " user:[{d ok}]"},
			{`{"mqtt-response-topic":"a/#","mqtt-payload-format":"7","mqtt-expires":"soon","mqtt-correlation-data":"` + long + `"}`, ""},
			{`{"mqtt-user-properties":"no list","a":"1"}`, " user:[{a 1}]"},
			{`{"mqtt-user-properties":"[[\"z\",\"1\"],[\"\\u0000\",\"2\"]]","a":"added","z":"1"}`, " user:[{z 1} {a added}]"},
		} {
			properties, err := value.Parse([]byte(c.stored), value.DefaultLimits)
			must(t, err)
			_, err = api.StreamsOf(b.service).Publish(t.Context(), b.callAs(rootKey), "news", []api.StreamMessage{{Key: "a", Payload: []byte("x"), Properties: properties}})
			must(t, err)
			watcher.expect("news/a=x" + c.delivered)
		}
	})
}

func rawExpiry(seconds uint32) string {
	return rawProperty32(packets.PropMessageExpiryInterval, seconds)
}

func TestSpecMessageExpiry(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		p, writer := b.handshake(persistentConnect(5, "a"), "CONNACK 00"), b.newPeer(5, "writer")
		p.subscribe("news/#", 2)
		writer.publish(flagQoS2, "news/begun=x", rawExpiry(2))
		p.expect("news/begun=x q2 expiry:2")
		p.dropConnection()
		writer.publish(flagQoS1|flagRetain, "news/short=x", rawExpiry(2))
		writer.publish(flagQoS1|flagRetain, "news/long=x", rawExpiry(10))
		writer.send(writer.rawPublish(flagQoS2, 3, "news/unreleased=x", rawExpiry(1)))
		writer.expect("PUBREC 3")
		time.Sleep(3 * time.Second)
		writer.sendAck(packets.Pubrel, 3)
		writer.expect("PUBCOMP 3")
		b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("news/begun=x q2 dup expiry:1", "news/long=x q1 expiry:7", "nothing")
		b.newWatcher().expect("news/long=x retain expiry:5", "nothing")
	})
}

func rawAlias(n int) string { return rawProperty(packets.PropTopicAlias, rawUint16(n)) }

func TestSpecAliasesFromClient(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		watcher, p := b.newWatcher(), b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		p.subscribe("news/other", 0)
		for _, c := range []struct {
			topic string
			alias int
			want  string
		}{{"news/a", 1, "news/a"}, {"news/b", maxAliases, "news/b"}, {"", 1, "news/a"}, {"news/c", 1, "news/c"}, {"", 1, "news/c"}, {"", maxAliases, "news/b"}} {
			p.publish(flagQoS1, c.topic+"=x", rawAlias(c.alias))
			watcher.expect(c.want + "=x")
		}
		p.send(p.rawPublish(flagQoS1, 1, "news/"+strings.Repeat("x", 2*maxTopicBytes), rawAlias(1)), p.rawPublish(flagQoS1, 2, "=x", rawAlias(1)))
		p.expect("PUBACK 1 90", "PUBACK 2 90")
		p.dropConnection()
		p = b.handshake(persistentConnect(5, "a"), "CONNACK 00 present")
		p.send(p.rawPublish(0, 0, "=x", rawAlias(maxAliases)))
		p.expectDisconnect("82")
	})
}

func TestSpecAliasesToClient(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		h := persistentConnect(5, "a")
		h.properties += rawProperty(packets.PropTopicAliasMaximum, rawUint16(2)) + rawProperty32(packets.PropMaximumPacketSize, 30)
		p, plain, writer := b.handshake(h, "CONNACK 00"), b.newWatcher(), b.newPeer(5, "writer")
		p.subscribe("news/#", 0)
		fits := "news/full=" + strings.Repeat("x", 16) // the alias would not fit
		for _, c := range []struct{ message, want string }{
			{"news/a=x", "news/a=x alias:1"}, {fits + "x", ""}, {fits, fits}, {"news/a=y", "=y alias:1"}, {"news/b=x", "news/b=x alias:2"},
			{"news/c=x", "news/c=x"}, {"news/b=y", "=y alias:2"},
		} {
			writer.publish(flagQoS1, c.message)
			plain.expect(c.message)
			if c.want != "" {
				p.expect(c.want)
			}
			p.ping()
		}
		synctest.Wait()
		p.disconnect()
		p = b.handshake(h, "CONNACK 00 present")
		writer.publish(flagQoS1, "news/b=z")
		p.expect("news/b=z alias:1")
	})
}
