package apptest

import (
	"strings"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// startOneLocation starts a cluster of one location, with extra environment variables.
func startOneLocation(t *testing.T, env ...string) *planetOfProcesses {
	t.Helper()
	m := newMesh(t, env)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	return m
}

// withSessionExpiry is a CONNECT option for a session that outlives its connection by the given seconds.
func withSessionExpiry(seconds uint32) func(*packets.Packet) {
	return func(p *packets.Packet) {
		p.Connect.Clean = false
		p.Properties.SessionExpiryInterval, p.Properties.SessionExpiryIntervalFlag = seconds, true
	}
}

func (d *device) unsubscribe(filter string) {
	d.t.Helper()
	p := &packets.Packet{PacketID: 2, Filters: packets.Subscriptions{{Filter: filter}}}
	p.FixedHeader.Qos = 1
	d.send(packets.Unsubscribe, p, p.UnsubscribeEncode)
	if got := d.next(); got.FixedHeader.Type != packets.Unsuback || got.ReasonCodes[0] != 0 {
		d.t.Fatalf("UNSUBSCRIBE is answered with %+v", got)
	}
}

// disconnect sends DISCONNECT and waits until the location, having processed all earlier packets, closes the connection.
func (d *device) disconnect() {
	d.t.Helper()
	bye := &packets.Packet{}
	d.send(packets.Disconnect, bye, bye.DisconnectEncode)
	if _, err := d.in.ReadByte(); err == nil {
		d.t.Fatal("DISCONNECT is answered")
	}
}

// expectPublish reads the next packet, checks its topic and payload, and returns its packet id.
func (d *device) expectPublish(topic, payload string) uint16 {
	d.t.Helper()
	got := d.next()
	if got.FixedHeader.Type != packets.Publish || got.TopicName != topic || string(got.Payload) != payload {
		d.t.Fatalf("the device gets %+v, want %s of %s", got, payload, topic)
	}
	return got.PacketID
}

func (d *device) acknowledge(kind byte, id uint16) {
	d.t.Helper()
	p := &packets.Packet{PacketID: id}
	switch kind {
	case packets.Puback:
		d.send(kind, p, p.PubackEncode)
	case packets.Pubrec:
		d.send(kind, p, p.PubrecEncode)
	case packets.Pubcomp:
		d.send(kind, p, p.PubcompEncode)
	}
}

// expect reads the next packet, and checks that it is a successful acknowledgement of the given kind and packet id.
func (d *device) expect(kind byte, id uint16) {
	d.t.Helper()
	if got := d.next(); got.FixedHeader.Type != kind || got.PacketID != id || got.ReasonCode != 0 {
		d.t.Fatalf("the device gets %+v, want a packet of type %d for %d", got, kind, id)
	}
}

// TestMQTTSessionFilters: a session keeps all of its filters, and changing them sends nothing again. A device may acknowledge after it has
// unsubscribed.
func TestMQTTSessionFilters(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startOneLocation(t)
	writer := newDevice(t, m.port, "writer")
	publish := func(topic, payload string) {
		t.Helper()
		writer.publish(topic, payload, 1, 1)
		writer.expect(packets.Puback, 1)
	}
	d := newDevice(t, m.port, "reader", withSessionExpiry(3600))
	d.subscribe("a/#")
	publish("a/1", "first")
	first := d.expectPublish("a/1", "first")
	d.subscribe("b/#")
	d.subscribe("c/#")
	publish("b/1", "second")
	second := d.expectPublish("b/1", "second") // and not the first again
	d.unsubscribe("a/#")
	d.acknowledge(packets.Puback, first)
	publish("a/1", "unseen")
	publish("c/1", "third")
	d.acknowledge(packets.Puback, d.expectPublish("c/1", "third"))
	d.acknowledge(packets.Puback, second)
	d.disconnect()

	d = newDevice(t, m.port, "reader", withSessionExpiry(3600))
	if !d.sessionPresent {
		t.Error("the session was not resumed")
	}
	for _, topic := range []string{"a/2", "b/2", "c/2"} {
		publish(topic, "later")
	}
	d.acknowledge(packets.Puback, d.expectPublish("b/2", "later"))
	last := d.expectPublish("c/2", "later")
	d.unsubscribe("b/#")
	d.unsubscribe("c/#")
	d.acknowledge(packets.Puback, last)
	d.disconnect()
	d = newDevice(t, m.port, "reader", withSessionExpiry(3600))
	d.subscribe("d")
	publish("d", "end")
	d.expectPublish("d", "end")
}

// TestMQTTMaximumPacketSize checks that a message above a client's maximum packet size is skipped and counts as delivered.
func TestMQTTMaximumPacketSize(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startOneLocation(t)
	small := func(p *packets.Packet) { p.Properties.MaximumPacketSize = 100 }
	d := newDevice(t, m.port, "small", withSessionExpiry(3600), small)
	d.subscribe("a")
	writer := newDevice(t, m.port, "writer")
	for i, payload := range []string{strings.Repeat("long", 30), "short"} {
		writer.publish("a", payload, 1, uint16(i+1))
		writer.expect(packets.Puback, uint16(i+1))
	}
	d.acknowledge(packets.Puback, d.expectPublish("a", "short"))
	d.disconnect()
	d = newDevice(t, m.port, "small", withSessionExpiry(3600))
	writer.publish("a", "end", 1, 3)
	writer.expect(packets.Puback, 3)
	d.expectPublish("a", "end")
}
