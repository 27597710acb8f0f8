package mqtt

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

// With QoS 2 the message moves from the group to the session, which has to repeat it although the stream has deleted it.
func TestGroupsDeliverParkedMessagesAfterTheRetention(t *testing.T) {
	t.Parallel()
	for _, scope := range []string{"local", api.ScopeGlobal} {
		inBubble(t, func(t *testing.T, b *broker) {
			streams, retention := api.StreamsOf(b.service), time.Second
			must(t, b.fabric.Streams().Alter(t.Context(), "news", fabric.StreamChange{Retention: &retention}))
			_, err := streams.Subscribe(t.Context(), b.call(rootKey), "news", "g", "", api.SubscriptionSpec{Type: "shared", Scope: scope})
			must(t, err)
			p := b.greet(lastingHello(5, "member"), "CONNACK 00")
			p.subscribe("$share/g/news/#", 2)
			_, err = streams.Publish(t.Context(), b.call(rootKey), "news", []api.StreamMessage{{Key: "a", Payload: []byte("1"), Due: time.Now().Add(70 * time.Second).UnixMilli()}})
			must(t, err)
			p.expect("nothing")
			<-time.After(70 * time.Second)
			p.expect("news/a=1 q2")
			p.cut()
			b.greet(lastingHello(5, "member"), "CONNACK 00 present").expect("news/a=1 q2 dup")
		})
	}
}
