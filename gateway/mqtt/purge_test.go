package mqtt

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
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

func TestMessagesThatWereReadAfterAPurgeAreCurrent(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.newPeer(5, "writer").publish(flagQoS1|flagRetain, "news/a=1")
		store := mqttstore.New(&mqttstore.Config{Service: b.service, Clock: env.RealClock()}, b.callAs(rootKey))
		news, _ := store.Stream("news")
		purge := func() {
			coll, _ := b.fabric.FindStream("news")
			none := func(clock.Stamp, *codec.Message) []string { return nil }
			must(t, fabric.PurgeMessages(map[string]fabric.MessageSelector{coll.ID(): none}).Run(t.Context(), b.fabric))
		}
		purge()
		read, _, err := news.Retained(t.Context(), "", "")
		must(t, err)
		refs := []mqttstore.Ref{read[0].Ref}
		_, _, err = news.Read(news.Beginning(), func(m *mqttstore.Message) bool { refs = append(refs, m.Ref); return true })
		must(t, err)
		for _, ref := range refs {
			m, _, err := (&mqttstore.Loader{Store: store}).Load(&ref)
			must(t, err)
			read = append(read, *m)
		}
		for _, want := range []bool{false, true} {
			for i := range 3 {
				if got := store.MayBePurged(&read[i]); got != want {
					t.Errorf("message %d may be purged: got %v, want %v", i, got, want)
				}
			}
			purge()
		}
	})
}
