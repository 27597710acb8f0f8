package apptest

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestMQTTMovesBetweenLocations checks that once a device has connected to another location, the will of its old connection is
// not published, and that its messages reach the first location with their properties.
func TestMQTTMovesBetweenLocations(t *testing.T) {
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
	must(t, at(t, m.port).Stream("mqtt").Create(t.Context(), client.StreamInfo{}))
	until(t, "the stream is everywhere", func() string {
		if _, err := at(t, m.port+1).Stream("mqtt").Subscriptions(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	properties := packets.Properties{ResponseTopic: "replies/1", CorrelationData: []byte{0, 255}, PayloadFormat: 1, PayloadFormatFlag: true,
		User: []packets.UserProperty{{Key: "z", Val: "1"}, {Key: "a", Val: "2"}, {Key: "z", Val: "3"}}}
	attempt := 0
	// Nothing shows when the record of the new connection has arrived. It usually precedes the message, and the test repeats if it did not.
	until(t, "the old will is dropped", func() string {
		attempt++
		id := fmt.Sprint("van", attempt)
		will := func(text string) func(*packets.Packet) {
			return func(p *packets.Packet) {
				p.Connect.WillFlag, p.Connect.WillTopic, p.Connect.WillPayload = true, id, []byte(text)
			}
		}
		watcher := newDevice(t, m.port, "watcher")
		watcher.subscribeWithQoS(id, 0)
		old, moved := newDevice(t, m.port, id, will("old")), newDevice(t, m.port+1, id, will("moved"))
		on := &packets.Packet{TopicName: id, Payload: []byte("on"), Properties: properties, Mods: packets.Mods{AllowResponseInfo: true}}
		moved.send(packets.Publish, on, on.PublishEncode)
		if got := watcher.next(); !reflect.DeepEqual(got.Properties, properties) {
			t.Fatalf("the other location delivers %+v", got)
		}
		_, err := old.conn.Write([]byte("\xe0\x01\x04")) // DISCONNECT with will
		must(t, err)
		if _, err := old.in.ReadByte(); err == nil {
			t.Fatal("DISCONNECT is answered")
		}
		must(t, moved.conn.Close())
		first := string(watcher.next().Payload)
		marker := newDevice(t, m.port, id) // it is accepted only after the old connection has dealt with its will
		marker.publish(id, "end", 0, 0)
		if second := string(watcher.next().Payload); first != "moved" || second != "end" {
			return fmt.Sprintf("the watcher gets %s and %s", first, second)
		}
		return ""
	})
}
