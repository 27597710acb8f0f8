package mqtt

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
)

func TestQueuedMessagesAreReadAgainAfterAPurge(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"news/#", "$share/g/news/#"} {
		withBroker(t, func(t *testing.T, b *broker) {
			h := persistentConnect(5, "a")
			h.properties += rawProperty(packets.PropReceiveMaximum, rawUint16(1))
			writer, p := b.newPeer(5, "writer"), b.handshake(h, "CONNACK 00")
			p.subscribe(filter, 1)
			for i := range 5 {
				writer.publish(flagQoS1, fmt.Sprint("news/a=", i))
			}
			id := p.expect("news/a=0 q1")
			synctest.Wait()
			news, _ := b.fabric.FindStream("news")
			must(t, fabric.PurgeMessages(map[string]fabric.MessageSelector{news.ID(): func(_ clock.Stamp, m *codec.Message) []string {
				if payload := string(m.Payload); payload == "1" || payload == "3" {
					return []string{"mark"}
				}
				return nil
			}}).Run(t.Context(), b.fabric))
			p.sendAck(packets.Puback, id)
			p.expectAndAck("news/a=2", "news/a=4")
			p.expect("nothing")
		})
	}
}
