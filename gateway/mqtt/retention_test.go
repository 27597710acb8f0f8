package mqtt

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

// subscribeInBothScopes gives the stream news a retention, and the subscriptions local and global.
func (b *broker) subscribeInBothScopes(retention time.Duration, kind string) (names []string) {
	must(b.t, b.fabric.Streams().Alter(b.t.Context(), "news", fabric.StreamChange{Retention: &retention}))
	names = []string{"local", api.ScopeGlobal}
	for _, scope := range names {
		_, err := api.StreamsOf(b.service).Subscribe(b.t.Context(), b.callAs(rootKey), "news", scope, "", api.SubscriptionSpec{Type: kind, Scope: scope})
		must(b.t, err)
	}
	return names
}

func (b *broker) pull(subscription string, wait time.Duration) api.PullResult {
	got, err := api.ConsumersOf(b.service).Pull(b.t.Context(), b.callAs(rootKey), api.PullRequest{Stream: "news", Subscription: subscription, Max: 10, Lease: time.Hour, Wait: wait})
	must(b.t, err)
	return got
}

func TestDelayedMessagesWaitForLateConsumers(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		names := b.subscribeInBothScopes(2*time.Second, "shared")
		p := b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		p.subscribe("news/#", 1)
		p.disconnect()
		b.publishDelayed(25*time.Minute, "due")
		b.publish("expires")
		<-time.After(20 * time.Minute)
		b.crash()
		p = b.handshake(persistentConnect(5, "a"), "CONNACK 00 present")
		p.expect("nothing")
		for _, name := range names {
			if got := b.pull(name, 6*time.Minute).Messages; len(got) != 1 || string(got[0].Payload) != "due" {
				t.Errorf("the subscription %s delivers %v", name, got)
			}
		}
		p.expect("news/a=due q1")
	})
}

func TestDelayedMessagesWaitForConsumersThatConnectAfterTheDueTime(t *testing.T) {
	t.Parallel()
	for _, parked := range []bool{false, true} {
		withBroker(t, func(t *testing.T, b *broker) {
			names := b.subscribeInBothScopes(2*time.Second, "shared")
			p := b.handshake(persistentConnect(5, "a"), "CONNACK 00")
			p.subscribe("news/#", 1)
			if !parked {
				p.disconnect()
			}
			b.publishDelayed(25*time.Second, "due")
			if parked {
				for _, name := range names {
					b.pull(name, 3*time.Second)
				}
				p.disconnect()
			}
			b.expectParked(parked)
			<-time.After(10 * time.Minute)
			for _, name := range names {
				if got := b.pull(name, 10*time.Second).Messages; len(got) != 1 || string(got[0].Payload) != "due" {
					t.Errorf("parked %t: the subscription %s delivers %v", parked, name, got)
				}
			}
			b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expect("news/a=due q1")
		})
	}
}

func TestSkippedOmitsAcknowledgedMessages(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"shared", "key-shared"} {
		withBroker(t, func(t *testing.T, b *broker) {
			names, streams := b.subscribeInBothScopes(time.Minute, kind), api.StreamsOf(b.service)
			for _, keys := range []string{"ab", "cd"} {
				_, err := streams.Publish(t.Context(), b.callAs(rootKey), "news", []api.StreamMessage{{Key: keys[:1]}, {Key: keys[1:]}})
				must(t, err)
			}
			for _, name := range names {
				for got := b.pull(name, time.Second); len(got.Messages) > 0; got = b.pull(name, time.Second) {
					for _, m := range got.Messages {
						if m.Key != "b" {
							must(t, api.ConsumersOf(b.service).Acknowledge(t.Context(), b.callAs(rootKey), "news", name, got.Lease, []api.Acknowledgement{{ID: m.ID}}))
						}
					}
				}
			}
			<-time.After(20 * time.Minute)
			for _, name := range names {
				if info, err := streams.Subscription(t.Context(), b.callAs(rootKey), "news", name); err != nil || info.Skipped != 1 {
					t.Errorf("%s, %s: %d messages are skipped, want 1 (%v)", kind, name, info.Skipped, err)
				}
			}
		})
	}
}
