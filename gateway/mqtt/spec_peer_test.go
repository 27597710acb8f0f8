package mqtt

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// The conformance tests build packets byte by byte, and read replies with the library's decoder, which the server does not use.

func rawUint16(n int) string  { return string(binary.BigEndian.AppendUint16(nil, uint16(n))) }
func rawText(s string) string { return rawUint16(len(s)) + s }

// rawList concatenates the parts and prefixes their length, as in a property list.
func rawList(parts ...string) string {
	all := strings.Join(parts, "")
	return string(binary.AppendUvarint(nil, uint64(len(all)))) + all
}

func rawPacket(first byte, parts ...string) string { return string([]byte{first}) + rawList(parts...) }

// rawProperty returns a property with a value that is already encoded.
func rawProperty(id byte, value string) string { return string([]byte{id}) + value }

func rawProperty32(id byte, n uint32) string {
	return rawProperty(id, string(binary.BigEndian.AppendUint32(nil, n)))
}

func rawUserProperty(name, value string) string {
	return rawProperty(packets.PropUser, rawText(name)+rawText(value))
}

// The flags of PUBLISH, and the options of a subscription beyond its QoS.
const (
	flagRetain, flagQoS1, flagQoS2, flagDup                          = 1, 2, 4, 8
	optionNoLocal, optionKeepRetain, optionIfNew, optionSkipRetained = 4, 8, 0x10, 0x20
)

// connectPacket describes a CONNECT.
type connectPacket struct {
	level          byte // the protocol level: 3 is MQTT 3.1, 4 is 3.1.1, 5 is 5.0
	client         string
	key            string // the default is rootKey
	resume         bool   // clears the Clean Start flag
	keepAlive      int
	properties     string
	will           string // TOPIC=PAYLOAD
	willFlags      byte   // QoS and retain, encoded as the flags of PUBLISH
	willProperties string
}

// persistentConnect returns a CONNECT that resumes a session, and keeps it for at least an hour.
func persistentConnect(level byte, client string) connectPacket {
	return connectPacket{level: level, client: client, resume: true, properties: rawProperty32(packets.PropSessionExpiryInterval, 3600)}
}

func (h connectPacket) raw() string {
	list := func(properties string) string {
		if h.level != 5 {
			return ""
		}
		return rawList(properties)
	}
	name, flags, will := "MQTT", byte(0xc2), ""
	if h.level&^bridgeLevel == 3 {
		name = "MQIsdp"
	}
	if h.resume {
		flags &^= 2
	}
	if topic, payload, ok := strings.Cut(h.will, "="); ok {
		flags |= 4 | h.willFlags&6<<2 | h.willFlags&flagRetain<<5
		will = list(h.willProperties) + rawText(topic) + rawText(payload)
	}
	return rawPacket(0x10, rawText(name), string([]byte{h.level, flags}), rawUint16(h.keepAlive), list(h.properties), rawText(h.client), will,
		rawText(apiKeyUser), rawText(cmp.Or(h.key, rootKey)))
}

// peer is a client that sends raw packets.
type peer struct {
	t        *testing.T
	conn     net.Conn
	version  byte
	incoming chan *packets.Packet // closed with the connection
	ended    chan struct{}        // closed when the server has finished with the connection
	stop     context.CancelFunc   // simulates a server shutdown for this connection
	last     *packets.Packet
}

// withBroker runs a test with a broker in virtual time.
func withBroker(t *testing.T, test func(t *testing.T, b *broker)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		t.Cleanup(func() { b.server.Close() })
		test(t, b)
	})
}

// inBothVersions runs a test for MQTT 3.1.1 and 5.
func inBothVersions(t *testing.T, test func(t *testing.T, b *broker, level byte)) {
	t.Helper()
	for _, level := range []byte{4, 5} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { withBroker(t, func(t *testing.T, b *broker) { test(t, b, level) }) })
	}
}

// openPeer opens a connection and sends nothing.
func (b *broker) openPeer(level byte) *peer {
	near, far := net.Pipe()
	ctx, stop := context.WithCancel(context.Background())
	p := &peer{t: b.t, conn: near, version: level &^ bridgeLevel, incoming: make(chan *packets.Packet, 2000), ended: make(chan struct{}), stop: stop}
	server := b.server
	b.serving.Go(func() { defer close(p.ended); defer stop(); server.Serve(ctx, remoteConn{far}) })
	b.serving.Go(p.read)
	b.t.Cleanup(p.dropConnection)
	return p
}

// handshake sends CONNECT, and expects the reply want, in the format of describePacket.
func (b *broker) handshake(h connectPacket, want string) *peer {
	b.t.Helper()
	p := b.openPeer(h.level)
	p.send(h.raw())
	p.expect(want)
	return p
}

// newPeer connects with a clean session.
func (b *broker) newPeer(level byte, client string) *peer {
	b.t.Helper()
	return b.handshake(connectPacket{level: level, client: client}, "CONNACK 00")
}

// newWatcher connects an MQTT 5 client that subscribes to news/# with QoS 0.
func (b *broker) newWatcher() *peer {
	b.t.Helper()
	p := b.newPeer(5, "watcher")
	p.subscribe("news/#", optionKeepRetain)
	return p
}

func (p *peer) read() {
	defer close(p.incoming)
	for in := bufio.NewReader(p.conn); ; {
		first, err := in.ReadByte()
		size, sizeErr := binary.ReadUvarint(in)
		body := make([]byte, size)
		if _, bodyErr := io.ReadFull(in, body); cmp.Or(err, sizeErr, bodyErr) != nil {
			return
		}
		got, err := decodeFromServer(p.version, first, body)
		if err != nil {
			p.t.Errorf("the server sends %x with the body %q: %v", first, body, err)
		}
		p.incoming <- got
	}
}

func decodeFromServer(version, first byte, body []byte) (*packets.Packet, error) {
	p := &packets.Packet{ProtocolVersion: version, FixedHeader: packets.FixedHeader{Remaining: len(body)}}
	if err := p.FixedHeader.Decode(first); err != nil {
		return p, err
	}
	switch kind := p.FixedHeader.Type; {
	case version < 5 && kind != packets.Publish && kind != packets.Suback && len(body) > 2, version < 5 && kind == packets.Disconnect,
		kind == packets.Connack && body[0] > 1:
		return p, packets.ErrMalformedPacket
	case kind == packets.Connack:
		return p, p.ConnackDecode(body)
	case kind == packets.Publish:
		return p, p.PublishDecode(body)
	case kind == packets.Suback, kind == packets.Unsuback:
		return p, p.SubackDecode(body)
	case kind == packets.Disconnect:
		return p, p.DisconnectDecode(body)
	case kind == packets.Pingresp:
		return p, nil
	}
	return p, p.PubackDecode(body)
}

// describePacket formats a packet for comparison, as in "news/a=1 q1 dup" or "CONNACK 00 present". It omits the server-chosen
// id of PUBLISH and PUBREL, and the properties of CONNACK and DISCONNECT.
func describePacket(p *packets.Packet) string {
	h, name := &p.FixedHeader, strings.ToUpper(packets.PacketNames[p.FixedHeader.Type])
	words := []string{name}
	add := func(present bool, format string, args ...any) {
		if present {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	switch h.Type {
	case packets.Connack, packets.Disconnect:
		add(true, "%02x", p.ReasonCode)
		add(p.SessionPresent, "present")
		return strings.Join(words, " ")
	case packets.Publish:
		words = []string{p.TopicName + "=" + string(p.Payload)}
		add(h.Qos > 0, "q%d", h.Qos)
		add(h.Qos > 0 && p.PacketID == 0, "without an id")
		add(h.Dup, "dup")
		add(h.Retain, "retain")
	case packets.Pingresp, packets.Pubrel:
	default:
		add(true, "%d", p.PacketID)
	}
	r := &p.Properties
	add(p.ReasonCode != 0, "%02x", p.ReasonCode)
	add(len(p.ReasonCodes) > 0, "% x", p.ReasonCodes)
	add(r.ReasonString != "", "reason:%s", r.ReasonString)
	add(r.PayloadFormatFlag, "format:%d", r.PayloadFormat)
	add(r.MessageExpiryInterval > 0, "expiry:%d", r.MessageExpiryInterval)
	add(r.ContentType != "", "type:%s", r.ContentType)
	add(r.ResponseTopic != "", "response:%s", r.ResponseTopic)
	add(r.CorrelationData != nil, "correlation:%x", r.CorrelationData)
	add(len(r.SubscriptionIdentifier) > 0, "ids:%v", slices.Sorted(slices.Values(r.SubscriptionIdentifier)))
	add(r.TopicAliasFlag, "alias:%d", r.TopicAlias)
	add(len(r.User) > 0, "user:%v", r.User)
	return strings.Join(words, " ")
}

// next describes the next packet. It gives "closed" at the end of the connection, and "nothing" after two seconds of virtual time.
func (p *peer) next() string {
	select {
	case got, ok := <-p.incoming:
		if !ok {
			return "closed"
		}
		p.last = got
		return describePacket(got)
	case <-time.After(2 * time.Second):
		return "nothing"
	}
}

// expect compares the next packets, and returns the id of the last one.
func (p *peer) expect(want ...string) (id int) {
	p.t.Helper()
	for _, one := range want {
		if got := p.next(); got != one {
			p.t.Fatalf("the client gets %q, want %q of %q", got, one, want)
		}
	}
	if p.last == nil {
		return 0
	}
	return int(p.last.PacketID)
}

// transcript describes all packets until the connection ends or the server is silent.
func (p *peer) transcript() string {
	var all []string
	for {
		got := p.next()
		if all = append(all, got); got == "closed" || got == "nothing" {
			return strings.Join(all, ", ")
		}
	}
}

// expectDisconnect expects the end of the connection, in MQTT 5 after a DISCONNECT with a reason code.
func (p *peer) expectDisconnect(code string) {
	p.t.Helper()
	if p.version == 5 {
		p.expect("DISCONNECT " + code)
	}
	p.expect("closed")
	<-p.ended
}

// send ignores errors, because the server may close the connection before it has read everything.
func (p *peer) send(raw ...string) { _, _ = io.WriteString(p.conn, strings.Join(raw, "")) }

// dropConnection closes the connection without DISCONNECT, and waits until the server is done with it.
func (p *peer) dropConnection() {
	_ = p.conn.Close()
	<-p.ended
}

// disconnect ends the connection with DISCONNECT.
func (p *peer) disconnect(body ...string) {
	p.t.Helper()
	p.send(rawPacket(0xe0, body...))
	p.expect("closed")
	<-p.ended
}

// rawProperties encodes a property list, or nothing for versions before MQTT 5.
func (p *peer) rawProperties(properties ...string) string {
	if p.version != 5 {
		return ""
	}
	return rawList(properties...)
}

// rawPublish encodes the message TOPIC=PAYLOAD.
func (p *peer) rawPublish(flags byte, id int, message string, properties ...string) string {
	topic, payload, _ := strings.Cut(message, "=")
	head := rawText(topic)
	if flags&(flagQoS1|flagQoS2) != 0 {
		head += rawUint16(id)
	}
	return rawPacket(0x30|flags, head, p.rawProperties(properties...), payload)
}

// publish sends the message TOPIC=PAYLOAD, and completes its exchange.
func (p *peer) publish(flags byte, message string, properties ...string) {
	p.t.Helper()
	p.send(p.rawPublish(flags, 9, message, properties...))
	switch {
	case flags&flagQoS1 != 0:
		p.expect("PUBACK 9")
	case flags&flagQoS2 != 0:
		p.expect("PUBREC 9")
		p.sendAck(packets.Pubrel, 9)
		p.expect("PUBCOMP 9")
	default:
		time.Sleep(100 * time.Millisecond) // virtual time advances only after the commit has finished
	}
}

func (p *peer) sendAck(kind byte, id int, rest ...string) {
	first := kind << 4
	if kind == packets.Pubrel {
		first |= 2
	}
	p.send(rawPacket(first, rawUint16(id), strings.Join(rest, "")))
}

func rawFilter(filter string, options byte) string { return rawText(filter) + string([]byte{options}) }

func (p *peer) subscribe(filter string, options byte, properties ...string) {
	p.t.Helper()
	p.send(rawPacket(0x82, rawUint16(1), p.rawProperties(properties...), rawFilter(filter, options)))
	p.expect(fmt.Sprintf("SUBACK 1 %02x", options&3))
}

// ping proves that the connection is open, and that the server has read all earlier packets.
func (p *peer) ping() {
	p.t.Helper()
	p.send("\xc0\x00")
	p.expect("PINGRESP")
}
