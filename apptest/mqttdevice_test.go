package apptest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// device is an MQTT 5 client that a test drives packet by packet.
type device struct {
	t              *testing.T
	conn           net.Conn
	in             *bufio.Reader
	sessionPresent bool // from CONNACK
}

func newDevice(t *testing.T, port int, id string, options ...func(*packets.Packet)) *device {
	t.Helper()
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(patience)))
	d := &device{t: t, conn: conn, in: bufio.NewReader(conn)}
	hello := &packets.Packet{Connect: packets.ConnectParams{ProtocolName: []byte("MQTT"), ClientIdentifier: id, Clean: true, UsernameFlag: true, Username: []byte("apikey"),
		PasswordFlag: true, Password: []byte(apiKey)}}
	for _, add := range options {
		add(hello)
	}
	d.send(packets.Connect, hello, hello.ConnectEncode)
	got := d.next()
	if got.FixedHeader.Type != packets.Connack || got.ReasonCode != 0 {
		t.Fatalf("CONNECT is answered with %+v", got)
	}
	d.sessionPresent = got.SessionPresent
	return d
}

func (d *device) send(kind byte, p *packets.Packet, encode func(*bytes.Buffer) error) {
	d.t.Helper()
	p.FixedHeader.Type, p.ProtocolVersion = kind, 5
	var text bytes.Buffer
	must(d.t, encode(&text))
	_, err := d.conn.Write(text.Bytes())
	must(d.t, err)
}

// next reads a packet.
func (d *device) next() *packets.Packet {
	d.t.Helper()
	first, err := d.in.ReadByte()
	must(d.t, err)
	p := &packets.Packet{ProtocolVersion: 5}
	must(d.t, p.FixedHeader.Decode(first))
	p.FixedHeader.Remaining, _, err = packets.DecodeLength(d.in)
	must(d.t, err)
	body := make([]byte, p.FixedHeader.Remaining)
	_, err = io.ReadFull(d.in, body)
	must(d.t, err)
	switch p.FixedHeader.Type {
	case packets.Connack:
		err = p.ConnackDecode(body)
	case packets.Publish:
		err = p.PublishDecode(body)
	case packets.Suback:
		err = p.SubackDecode(body)
	case packets.Puback:
		err = p.PubackDecode(body)
	case packets.Pubrec:
		err = p.PubrecDecode(body)
	case packets.Pubrel:
		err = p.PubrelDecode(body)
	case packets.Pubcomp:
		err = p.PubcompDecode(body)
	case packets.Unsuback:
		err = p.UnsubackDecode(body)
	case packets.Disconnect:
		err = p.DisconnectDecode(body)
	}
	must(d.t, err)
	return p
}

func (d *device) subscribe(filter string) { d.t.Helper(); d.subscribeWithQoS(filter, 1) }

func (d *device) subscribeWithQoS(filter string, qos byte) {
	d.t.Helper()
	p := &packets.Packet{PacketID: 1, Filters: packets.Subscriptions{{Filter: filter, Qos: qos}}}
	p.FixedHeader.Qos = 1
	d.send(packets.Subscribe, p, p.SubscribeEncode)
	if got := d.next(); got.FixedHeader.Type != packets.Suback || got.ReasonCodes[0] != qos {
		d.t.Fatalf("SUBSCRIBE is answered with %+v", got)
	}
}

func (d *device) publish(topic, payload string, qos byte, id uint16) {
	d.t.Helper()
	p := &packets.Packet{TopicName: topic, Payload: []byte(payload), PacketID: id}
	p.FixedHeader.Qos = qos
	d.send(packets.Publish, p, p.PublishEncode)
}

// TestMQTTSubscribers checks that devices at another location get exactly the messages that match their filter, each once and
// in the order of its topic. The devices read and acknowledge nothing until all messages are published.
func TestMQTTSubscribers(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
	}
	for _, p := range m.processes {
		p.waitReady()
	}
	const messages = 3000 // more than a device may have without acknowledging them
	filters := []string{"all/#", "all/a", "all/b", "all/+"}
	var devices []*device
	for i, filter := range filters {
		devices = append(devices, newDevice(t, m.port+1, fmt.Sprint("reader", i)))
		devices[i].subscribe(filter)
	}
	s := at(t, m.port).Stream("mqtt")
	until(t, "the stream is everywhere", func() string {
		if _, err := s.Subscriptions(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	writer := newDevice(t, m.port, "writer")
	for n := range messages {
		writer.publish([]string{"all/a", "all/b", "other"}[n%3], fmt.Sprint(n), 1, uint16(n%100+1))
		for id := uint16(1); id <= 100 && n%100 == 99; id++ {
			writer.expect(packets.Puback, id)
		}
	}
	_, err := s.Publish(t.Context(), client.StreamMessage{Key: "all/a", Value: []byte(`"last"`)}, client.StreamMessage{Key: "all/b", Value: []byte(`"last"`)})
	must(t, err)
	for i, d := range devices {
		last := map[string]int{"all/a": -3, "all/b": -2}
		openTopics := 2 // topics of the filter whose last message has not arrived
		if _, one := last[filters[i]]; one {
			openTopics = 1
		}
		for openTopics > 0 {
			got := d.next()
			answer := &packets.Packet{PacketID: got.PacketID}
			d.send(packets.Puback, answer, answer.PubackEncode)
			if string(got.Payload) == `"last"` {
				openTopics--
				continue
			}
			if !strings.Contains("all/# all/+ "+got.TopicName, filters[i]) || string(got.Payload) != fmt.Sprint(last[got.TopicName]+3) {
				t.Fatalf("%s gets %s of %s after %d", filters[i], got.Payload, got.TopicName, last[got.TopicName])
			}
			last[got.TopicName] += 3
		}
		for topic, n := range last {
			if strings.Contains("all/# all/+ "+topic, filters[i]) && n < messages-3 {
				t.Errorf("%s: the last of %s is %d", filters[i], topic, n)
			}
		}
	}
}

// No acknowledgement slows a publisher with QoS 0, and its messages must still be stored completely and in order.
func TestMQTTBurstWithoutAcknowledgements(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	const messages = 3000
	reader, writer := newDevice(t, m.port, "reader"), newDevice(t, m.port, "writer")
	reader.subscribe("burst")
	for n := range messages {
		writer.publish("burst", fmt.Sprint(n), 0, 0)
	}
	for n := range messages {
		if got := reader.next(); string(got.Payload) != fmt.Sprint(n) {
			t.Fatalf("message %d is %s", n, got.Payload)
		}
	}
}

// TestMQTTWill checks that a will is published when the connection drops or another client takes over its id, but not after a normal DISCONNECT.
func TestMQTTWill(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	watcher := newDevice(t, m.port, "watcher")
	watcher.subscribe("state/#")
	connectWithWill := func(id, will string) *device {
		return newDevice(t, m.port, id, func(p *packets.Packet) {
			c := &p.Connect
			c.WillFlag, c.WillTopic, c.WillPayload = true, "state/"+id, []byte(will)
		})
	}
	expect := func(want string) {
		t.Helper()
		if got := watcher.next(); got.TopicName+" "+string(got.Payload) != want {
			t.Errorf("the watcher gets %s of %s, want %s", got.Payload, got.TopicName, want)
		}
	}
	polite := connectWithWill("polite", "must not be seen")
	bye := &packets.Packet{}
	polite.send(packets.Disconnect, bye, bye.DisconnectEncode)
	if _, err := polite.in.ReadByte(); err == nil {
		t.Error("DISCONNECT is answered")
	}
	first := connectWithWill("lamp", "first")
	second := connectWithWill("lamp", "second")
	expect("state/lamp first")
	if got := first.next(); got.FixedHeader.Type != packets.Disconnect || got.ReasonCode != packets.ErrSessionTakenOver.Code {
		t.Errorf("the first lamp gets %+v", got)
	}
	must(t, second.conn.Close())
	expect("state/lamp second")
}

// TestMQTTExactlyOnce checks that a QoS 2 message that is resent before PUBREL is published once, and that an invalid packet
// ends the connection with a reason code.
func TestMQTTExactlyOnce(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	d := newDevice(t, m.port, "once")
	for range 2 {
		d.publish("counted", "1", 2, 7)
		if got := d.next(); got.FixedHeader.Type != packets.Pubrec || got.PacketID != 7 || got.ReasonCode != 0 {
			t.Fatalf("PUBLISH is answered with %+v", got)
		}
	}
	list, _, err := at(t, m.port).Stream("mqtt").Read(t.Context(), "earliest", 10, 0)
	if err != nil || len(list) != 1 {
		t.Errorf("the stream has %d messages (%v), want one", len(list), err)
	}
	for _, bad := range []string{
		"\x82\x06\x00\x01\x00\x00\x01a",      // SUBSCRIBE without options
		"\x10\x00",                           // a second CONNECT
		"\x30\xff\xff\xff\x7f",               // a PUBLISH of 256 MiB
		"\xf0\x00",                           // an unsolicited AUTH
		"\x36\x04\x00\x01a\x00",              // QoS 3
		"\x30\x05\x00\x01+\x00x",             // a topic with a wildcard
		"\x82\x08\x00\x00\x00\x00\x02a/\x00", // no packet id
	} {
		d := newDevice(t, m.port, "bad")
		_, err := d.conn.Write([]byte(bad))
		must(t, err)
		if got := d.next(); got.FixedHeader.Type != packets.Disconnect || got.ReasonCode < 0x80 {
			t.Errorf("%q is answered with %+v", bad, got)
		}
	}
}
