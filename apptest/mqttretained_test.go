package apptest

import (
	"fmt"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// retain publishes a retained message, and returns the reason code of the acknowledgement.
func (d *device) retain(topic, payload string, id uint16) byte {
	d.t.Helper()
	p := &packets.Packet{TopicName: topic, Payload: []byte(payload), PacketID: id}
	p.FixedHeader.Qos, p.FixedHeader.Retain = 1, true
	d.send(packets.Publish, p, p.PublishEncode)
	return d.next().ReasonCode
}

// TestMQTTRetained checks that retained messages can be queried, and that they are never written to a user's collection that
// happens to be named STREAM-retained.
func TestMQTTRetained(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := startOneLocation(t)
	c := at(t, m.port)
	for _, s := range []string{"doors", "mine"} {
		must(t, c.Stream(s).Create(t.Context(), client.StreamInfo{}))
	}
	_, err := c.CreateCollection(t.Context(), client.CollectionSpec{Name: "mine-retained"})
	must(t, err)
	d := newDevice(t, m.port, "door")
	if code := d.retain("doors/cellar", "open", 1); code != 0 {
		t.Errorf("refused with %#x", code)
	}
	if code := d.retain("mine/a", "open", 2); code < 0x80 {
		t.Errorf("written into a collection of somebody else: %#x", code)
	}
	var rows [][]string
	err = c.QueryAll(t.Context(), client.Query{Text: "FOR r IN `doors-retained` RETURN [r.key, r.value]"}, &rows)
	if err != nil || fmt.Sprint(rows) != "[[cellar open]]" {
		t.Errorf("the query gives %q, %v", rows, err)
	}
	if n, err := c.Count(t.Context(), "mine-retained"); err != nil || n != 0 {
		t.Error(fmt.Sprint("the other collection has ", n, " documents, ", err))
	}
}
