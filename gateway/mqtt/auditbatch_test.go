package mqtt

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// TestRefusedBatchesAreAuditedOnce sends messages in one write, so that they share transactions. Each refused message counts once.
func TestRefusedBatchesAreAuditedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const messages = 50
		b := newBroker(t, api.Limits{})
		d := b.connect("reader", b.keyWithRight("reader", "read"), 0)
		d.write(func(all *bytes.Buffer) error {
			for id := range uint16(messages) {
				p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1}, PacketID: id + 1, TopicName: "news/a", Payload: []byte("1")}
				must(t, p.PublishEncode(all))
			}
			return nil
		})
		for range messages {
			d.expectCode(packets.ErrNotAuthorized)
		}
		b.expectAudit("publishMessages 403 reader _system news 50")
	})
}
