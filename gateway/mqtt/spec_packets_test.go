package mqtt

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// TestSpecInvalidConnect checks that an invalid CONNECT closes the connection, after a CONNACK if the protocol version has a
// code for the error. Later packets have no effect.
func TestSpecInvalidConnect(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(t *testing.T, b *broker, level byte) {
		watcher, encoder := b.newWatcher(), peer{version: level}
		connect := func(flags byte, payload ...string) string {
			return rawPacket(0x10, rawText("MQTT"), string([]byte{level, flags, 0, 0}), encoder.rawProperties(), strings.Join(payload, ""))
		}
		connectWith := func(properties ...string) string {
			return connectPacket{level: 5, properties: strings.Join(properties, "")}.raw()
		}
		willWith := func(properties ...string) string {
			return connectPacket{level: 5, will: "news/a=x", willProperties: strings.Join(properties, "")}.raw()
		}
		id, user, expiry := rawText("a"), rawText(apiKeyUser), rawProperty32(packets.PropSessionExpiryInterval, 1)
		const silence, skip = "", "-"
		for _, c := range []struct{ name, raw, code3, code5 string }{
			{"another packet first", "\xc0\x00", silence, silence},
			{"flags in the fixed header", "\x11" + connectPacket{level: level}.raw()[1:], silence, silence},
			{"another protocol name", rawPacket(0x10, rawText("MQTX"), "\x04\x02\x00\x00", id), silence, silence},
			{"an unknown level", connectPacket{level: 6}.raw(), "01", skip},
			{"the name of 3.1.1 with the level of 3.1", rawPacket(0x10, rawText("MQTT"), "\x03\x02\x00\x00", id), "01", skip},
			{"the reserved flag", connect(0x03, id), silence, "81"},
			{"will QoS without a will", connect(0x0a, id), silence, "81"},
			{"will retain without a will", connect(0x22, id), silence, "81"},
			{"will QoS 3", connect(0x1e, id, encoder.rawProperties(), rawText("news/a"), rawText("x")), silence, "81"},
			{"a will flag without a will", connect(0x06, id), silence, "81"},
			{"a user flag without a name", connect(0x82, id), silence, "81"},
			{"a name without its flag", connect(0x02, id, user), silence, "81"},
			{"a password flag without a password", connect(0xc2, id, user), silence, "81"},
			{"a password without its flag", connect(0x82, id, user, rawText(rootKey)), silence, "81"},
			{"no client id", connect(0x02), silence, "81"},
			{"a client id with U+0000", connectPacket{level: level, client: "a\x00"}.raw(), silence, "81"},
			{"a user name that is not UTF-8", connect(0x82, id, rawText("\xff")), silence, "81"},
			{"a will topic with a surrogate", connectPacket{level: level, will: "\xed\xa0\x80=x"}.raw(), silence, "81"},
			{"a will topic with a wildcard", connectPacket{level: level, will: "news/#=x"}.raw(), silence, "90"},
			{"an empty will topic", connectPacket{level: level, will: "=x"}.raw(), silence, "90"},
			{"an empty id with a lasting session", connectPacket{level: level, resume: true, will: "news/a=x"}.raw(), "02", skip},
			{"a wrong password", connectPacket{level: level, key: "demo.root.wrong", will: "news/a=x"}.raw(), "05", "86"},
			{"a repeated property", connectWith(expiry, expiry), skip, "82"},
			{"a property of PUBLISH", connectWith("\x01\x01"), skip, "81"},
			{"a receive maximum of 0", connectWith("\x21\x00\x00"), skip, "82"},
			{"a maximum packet size of 0", connectWith("\x27\x00\x00\x00\x00"), skip, "82"},
			{"request problem information of 2", connectWith("\x17\x02"), skip, "82"},
			{"request response information of 2", connectWith("\x19\x02"), skip, "82"},
			{"an authentication method", connectWith("\x15" + rawText("SCRAM-SHA-1")), skip, "8c"},
			{"authentication data alone", connectWith("\x16" + rawText("x")), skip, "82"},
			{"a will with an alias", willWith("\x23\x00\x01"), skip, "81"},
			{"a will with two delays", willWith("\x18\x00\x00\x00\x01", "\x18\x00\x00\x00\x01"), skip, "82"},
		} {
			code, want := map[byte]string{4: c.code3, 5: c.code5}[level], "closed"
			if code == skip {
				continue
			}
			if code != silence {
				want = "CONNACK " + code + ", closed"
			}
			p := b.openPeer(level)
			p.send(c.raw, p.rawPublish(0, 0, "news/a=too early"))
			if got := p.transcript(); got != want {
				t.Errorf("%s: %s, want %s", c.name, got, want)
			}
		}
		watcher.expect("nothing")
	})
}

// TestSpecInvalidPackets: the connection is closed, in MQTT 5 after a DISCONNECT with the reason.
func TestSpecInvalidPackets(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(t *testing.T, b *broker, level byte) {
		watcher, encoder := b.newWatcher(), peer{version: level}
		one, none, filter := rawUint16(1), encoder.rawProperties(), rawFilter("news/a", 0)
		publishWith := func(properties ...string) string { return encoder.rawPublish(0, 0, "news/a=x", properties...) }
		subscribe := func(filters string, properties ...string) string {
			return rawPacket(0x82, one, encoder.rawProperties(properties...), filters)
		}
		for _, c := range []struct {
			name, raw, code string
			onlyLevel       byte // the protocol level that the case applies to; 0 for both
		}{
			{"a second CONNECT", connectPacket{level: level}.raw(), "82", 0},
			{"the reserved type", "\x00\x00", "82", 0},
			{"CONNACK", "\x20\x02\x00\x00", "82", 0},
			{"PINGRESP", "\xd0\x00", "82", 0},
			{"AUTH", "\xf0\x00", "82", 0},
			{"flags of AUTH", "\xf1\x00", "81", 0},
			{"flags of PUBACK", rawPacket(0x42, one), "81", 0},
			{"flags of PUBREL", rawPacket(0x60, one), "81", 0},
			{"flags of SUBSCRIBE", rawPacket(0x80, one, none, filter), "81", 0},
			{"flags of UNSUBSCRIBE", rawPacket(0xa0, one, none, rawText("a")), "81", 0},
			{"flags of PINGREQ", "\xc1\x00", "81", 0},
			{"flags of DISCONNECT", "\xe8\x00", "81", 0},
			{"a length of five bytes", "\xc0\x80\x80\x80\x80\x00", "81", 0},
			{"a padded length", "\xc0\x80\x00", "81", 5},
			{"a padded length of properties", rawPacket(0x30, rawText("news/a"), "\x80\x00"), "81", 5},
			{"PINGREQ with a body", "\xc0\x01\x00", "81", 0},
			{"PUBACK with a reason code", rawPacket(0x40, one, "\x00"), "81", 4},
			{"DISCONNECT with a reason code", "\xe0\x01\x00", "81", 4},
			{"PUBACK without an id", "\x40\x00", "81", 0},
			{"QoS 3", encoder.rawPublish(flagQoS1|flagQoS2, 1, "news/a=x"), "81", 0},
			{"DUP with QoS 0", encoder.rawPublish(flagDup, 0, "news/a=x"), "82", 0},
			{"PUBLISH with the id 0", encoder.rawPublish(flagQoS1, 0, "news/a=x"), "82", 0},
			{"PUBLISH without a topic", "\x30\x00", "81", 0},
			{"an empty topic", encoder.rawPublish(0, 0, "=x"), "82", 0},
			{"a topic with +", encoder.rawPublish(0, 0, "news/+=x"), "82", 0},
			{"a topic with #", encoder.rawPublish(0, 0, "news/#=x"), "82", 0},
			{"a topic with U+0000", encoder.rawPublish(0, 0, "news/\x00=x"), "81", 0},
			{"a topic with a surrogate", encoder.rawPublish(0, 0, "news/\xed\xa0\x80=x"), "81", 0},
			{"a topic with an overlong character", encoder.rawPublish(0, 0, "news/\xc0\xaf=x"), "81", 0},
			{"no length of properties", rawPacket(0x30, rawText("news/a")), "81", 5},
			{"properties beyond the packet", rawPacket(0x30, rawText("news/a"), "\x05\x01\x01"), "81", 5},
			{"a property beyond its list", rawPacket(0x30, rawText("news/a"), "\x02\x02\x00\x00\x00\x01"), "81", 5},
			{"an unknown property", publishWith("\x7f\x00"), "81", 5},
			{"a property of CONNECT", publishWith("\x21\x00\x01"), "81", 5},
			{"a repeated property", publishWith("\x01\x01", "\x01\x01"), "82", 5},
			{"a payload format of 2", publishWith("\x01\x02"), "82", 5},
			{"a content type that is not UTF-8", publishWith("\x03" + rawText("\xff")), "81", 5},
			{"a response topic that is not UTF-8", publishWith("\x08" + rawText("\xff")), "81", 5},
			{"a response topic with a wildcard", publishWith("\x08" + rawText("a/#")), "82", 5},
			{"a user property with U+0000", publishWith(rawUserProperty("a", "\x00")), "81", 5},
			{"PUBLISH with a subscription identifier", publishWith("\x0b\x01"), "82", 5},
			{"the alias 0", publishWith("\x23\x00\x00"), "94", 5},
			{"an alias beyond the maximum", publishWith("\x23" + rawUint16(maxAliases+1)), "94", 5},
			{"an alias that was not set", encoder.rawPublish(0, 0, "=x", "\x23\x00\x01"), "82", 5},
			{"PUBACK with a code of SUBACK", rawPacket(0x40, one, "\x01"), "82", 5},
			{"PUBREC with a code of PUBREL", rawPacket(0x50, one, "\x92"), "82", 5},
			{"PUBREL with a code of PUBACK", rawPacket(0x62, one, "\x80"), "82", 5},
			{"PUBCOMP with a code of PUBACK", rawPacket(0x70, one, "\x10"), "82", 5},
			{"DISCONNECT with an unknown code", "\xe0\x01\x05", "82", 5},
			{"DISCONNECT that makes a session last", rawPacket(0xe0, "\x00", rawList("\x11\x00\x00\x00\x01")), "82", 5},
			{"SUBSCRIBE with the id 0", rawPacket(0x82, rawUint16(0), none, filter), "82", 0},
			{"SUBSCRIBE without a filter", subscribe(""), "82", 0},
			{"SUBSCRIBE without options", subscribe(rawText("a")), "81", 0},
			{"a filter that is not UTF-8", subscribe(rawFilter("\xff", 0)), "81", 0},
			{"a filter with U+0000", subscribe(rawFilter("a\x00", 0)), "81", 0},
			{"a subscription with QoS 3", subscribe(rawFilter("a", 3)), "82", 0},
			{"reserved options", subscribe(rawFilter("a", 0x40)), "81", 0},
			{"options of MQTT 5", subscribe(rawFilter("a", optionNoLocal)), "81", 4},
			{"retain handling 3", subscribe(rawFilter("a", 0x30)), "82", 5},
			{"no local in a group", subscribe(rawFilter("$share/g/a", optionNoLocal)), "82", 5},
			{"the subscription identifier 0", subscribe(filter, "\x0b\x00"), "82", 5},
			{"two subscription identifiers", subscribe(filter, "\x0b\x01", "\x0b\x02"), "82", 5},
			{"UNSUBSCRIBE with the id 0", rawPacket(0xa2, rawUint16(0), none, rawText("a")), "82", 0},
			{"UNSUBSCRIBE without a filter", rawPacket(0xa2, one, none), "82", 0},
			{"UNSUBSCRIBE that is not UTF-8", rawPacket(0xa2, one, none, rawText("\xff")), "81", 0},
		} {
			if c.onlyLevel != 0 && c.onlyLevel != level {
				continue
			}
			p, want := b.newPeer(level, "bad"), "closed"
			if p.send(c.raw, "\xc0\x00"); level == 5 {
				want = "DISCONNECT " + c.code + ", closed"
			}
			if got := p.transcript(); got != want {
				t.Errorf("%s: %s, want %s", c.name, got, want)
			}
			if r := &p.last.Properties; level == 5 && (r.SessionExpiryIntervalFlag || len(r.User) > 0 || (r.ReasonString == "") != (c.code == "94")) {
				t.Errorf("%s: DISCONNECT has the properties %+v", c.name, r)
			}
		}
		watcher.expect("nothing")
	})
}

// TestSpecValidForms sends encodings that are rare but valid.
func TestSpecValidForms(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		for _, level := range []byte{3, 4} {
			old := b.newPeer(level, "0123456789abcdefghijKLM")
			old.send("\xc0\x80\x00") // a padded length
			old.expect("PINGRESP")
			old.disconnect()
		}
		p := b.openPeer(5)
		p.send(rawPacket(0x10, rawText("MQTT"), "\x05\x42\x00\x00", rawList(rawUserProperty("a", "1"), rawUserProperty("a", "1")), rawText("a"), rawText(rootKey)))
		p.expect("CONNACK 00") // a password needs no name in MQTT 5
		for _, one := range []byte(rawPacket(0x82, rawUint16(1), rawList(), rawFilter("news/#", 1))) {
			p.send(string([]byte{one}))
		}
		p.expect("SUBACK 1 01")
		writer := b.newPeer(5, "writer")
		for _, rest := range []string{"", "\x00", "\x10\x00", "\x80" + rawList("\x1f"+rawText("no"), rawUserProperty("a", "1"))} {
			writer.publish(flagQoS1, "news/a=x")
			p.sendAck(packets.Puback, p.expect("news/a=x q1"), rest)
		}
		p.ping()
		p.disconnect("\x00", rawList("\x1f"+rawText("done"), "\x11\x00\x00\x00\x00"))
	})
}

func TestSpecConnack(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		limits := packets.Properties{ReceiveMaximum: maxInFlight, MaximumPacketSize: uint32(b.server.maxPacketBytes()), TopicAliasMaximum: maxAliases}
		for _, properties := range []string{"", "\x19\x01\x17\x00"} {
			if got := b.handshake(connectPacket{level: 5, client: "a", properties: properties}, "CONNACK 00").last.Properties; !reflect.DeepEqual(got, limits) {
				t.Errorf("CONNACK has the properties %+v", got)
			}
		}
		first, second := b.handshake(persistentConnect(5, ""), "CONNACK 00"), b.newPeer(5, "")
		id := first.last.Properties.AssignedClientID
		if other := second.last.Properties.AssignedClientID; id == "" || other == "" || id == other {
			t.Fatalf("the assigned ids are %q and %q", id, other)
		}
		first.subscribe("news/#", 1)
		b.handshake(persistentConnect(5, id), "CONNACK 00 present")
		first.expectDisconnect("8e")
		third, fourth := b.newPeer(4, ""), b.newPeer(4, "")
		for _, p := range []*peer{second, third, fourth} {
			p.ping()
		}
	})
}

func TestSpecKeepAlive(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		watcher := b.newWatcher()
		p := b.handshake(connectPacket{level: level, client: "a", keepAlive: 4, will: "news/a=off"}, "CONNACK 00")
		time.Sleep(5900 * time.Millisecond)
		p.ping()
		time.Sleep(5900 * time.Millisecond)
		p.expectDisconnect("8d")
		watcher.expect("news/a=off")
		watcher.ping() // it has no keep-alive
	})
}

func TestSpecMaximumPacketSize(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		limited := func(size uint32) connectPacket {
			h := persistentConnect(5, "small")
			h.properties += rawProperty32(packets.PropMaximumPacketSize, size) + "\x21\x00\x01"
			return h
		}
		b.handshake(limited(5), "closed") // no CONNACK fits, and DISCONNECT may not come first
		h := limited(20)
		h.resume = false
		p, writer := b.handshake(h, "CONNACK 00"), b.newPeer(5, "writer")
		p.subscribe("news/#", 2)
		writer.publish(flagQoS1, "news/a=12345678")
		writer.publish(flagQoS2, "news/a=12345678")
		writer.publish(flagQoS1, "news/a=1234567")
		p.sendAck(packets.Puback, p.expect("news/a=1234567 q1"))
		p.send("\xc1\x00")
		p.expectDisconnect("81") // without its reason string
		b.handshake(persistentConnect(5, "small"), "CONNACK 00 present").expect("nothing")

		const header = 4 + 8 + 2 + 1 // the fixed header, the topic, the id and the length of the properties
		payload := strings.Repeat("x", b.server.maxPacketBytes()-header)
		writer.send(writer.rawPublish(flagQoS1, 1, "news/a="+payload))
		writer.expect("PUBACK 1 83") // the packet fits, but the message is too large for the stream
		writer.send(writer.rawPublish(flagQoS1, 1, "news/a=x"+payload))
		writer.expectDisconnect("95")
	})
}

// TestSpecReasonCodes checks that every error is encoded as a reason code that the packet's type allows.
func TestSpecReasonCodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version, kind byte
		allowed       string
	}{
		{4, packets.Connack, "01 02 03 04 05"},
		{4, packets.Suback, "80"},
		{5, packets.Connack, "80 81 82 83 84 85 86 87 88 89 8a 8c 90 95 97 99 9a 9b 9c 9d 9f"},
		{5, packets.Puback, "80 83 87 90 91 97 99"},
		{5, packets.Pubrec, "80 83 87 90 91 97 99"},
		{5, packets.Pubrel, "92"},
		{5, packets.Pubcomp, "92"},
		{5, packets.Suback, "80 83 87 8f 91 97 9e a1 a2"},
		{5, packets.Unsuback, "80 83 87 8f 91"},
		{5, packets.Disconnect, "80 81 82 83 87 89 8b 8c 8d 8e 8f 90 93 94 95 96 97 98 99 9a 9b 9c 9d 9e 9f a0 a1 a2"},
	} {
		for code := byte(0x80); code <= 0xa2; code++ {
			var out bytes.Buffer
			must(t, encode(&out, &packets.Packet{ProtocolVersion: c.version, FixedHeader: packets.FixedHeader{Type: c.kind}, PacketID: 1, ReasonCode: code, ReasonCodes: []byte{code}}))
			p, err := decodeFromServer(c.version, out.Bytes()[0], out.Bytes()[2:])
			must(t, err)
			got, asked := fmt.Sprintf("%02x", append(p.ReasonCodes, p.ReasonCode)[0]), fmt.Sprintf("%02x", code)
			if !strings.Contains(c.allowed, got) || strings.Contains(c.allowed, asked) && got != asked {
				t.Errorf("%s of level %d has the code %s for %s", packets.PacketNames[c.kind], c.version, got, asked)
			}
		}
	}
}

func TestSpecShutdown(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		p := b.newPeer(level, "a")
		synctest.Wait()
		p.stop()
		p.expectDisconnect("8b")
	})
}

func TestSpecWebSocket(t *testing.T) {
	t.Parallel()
	b := newBroker(t, api.Limits{})
	ended := make(chan struct{}) // an HTTP server does not wait for its WebSockets
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { defer close(ended); b.server.ServeHTTP(w, r) }))
	defer b.server.Close()
	defer web.Close()
	socket, _, err := websocket.Dial(t.Context(), web.URL, &websocket.DialOptions{Subprotocols: []string{"mqttv3.1", "mqtt"}})
	must(t, err)
	defer func() { _ = socket.CloseNow(); <-ended }()
	if socket.Subprotocol() != "mqtt" {
		t.Errorf("the subprotocol is %q", socket.Subprotocol())
	}
	all := connectPacket{level: 4, client: "a"}.raw() + "\xc0\x00\xc0\x00"
	for _, frame := range []string{all[:1], all[1:9], all[9 : len(all)-1], all[len(all)-1:]} {
		must(t, socket.Write(t.Context(), websocket.MessageBinary, []byte(frame)))
	}
	want := "\x20\x02\x00\x00\xd0\x00\xd0\x00"
	got, conn := make([]byte, len(want)), websocket.NetConn(t.Context(), socket, websocket.MessageBinary) // it refuses text frames
	if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
		t.Fatalf("the client gets %q (%v), want %q", got, err, want)
	}
	must(t, socket.Write(t.Context(), websocket.MessageText, []byte("0\x00")))
	if _, _, err := socket.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusUnsupportedData {
		t.Errorf("after a text frame: %v", err)
	}
}
