package mqtt

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

// expectSessions compares the subscriptions of a stream, each as CLIENT/CONSUMERS/BACKLOG.
func (b *broker) expectSessions(stream, want string) {
	b.t.Helper()
	list, err := api.StreamsOf(b.service).Subscriptions(b.t.Context(), b.callAs(rootKey), stream)
	must(b.t, err)
	var got []string
	for i := range list {
		if s := &list[i]; api.IsSessionSubscription(s.Name) {
			got = append(got, fmt.Sprintf("%s/%d/%d", strings.Split(s.Name, ":")[1], s.Consumers, s.Backlog))
		}
	}
	if strings.Join(got, " ") != want {
		b.t.Fatalf("%s has the sessions %q, want %q", stream, got, want)
	}
}

// createOfflineSession connects, subscribes to the filters and drops the connection. It returns the name of the session's subscription.
func (b *broker) createOfflineSession(client, key string, filters ...string) string {
	d := b.connect(client, key, 3600)
	for _, filter := range filters {
		d.expectSubscribe(filter, 1)
	}
	d.dropConnection()
	return api.SessionSubscription(b.callAs(key), client)
}

func (b *broker) removeSession(stream, name, key string) {
	b.t.Helper()
	if found, err := api.StreamsOf(b.service).Unsubscribe(b.t.Context(), b.callAs(key), stream, name); !found || err != nil {
		b.t.Fatalf("removing %s from %s: %v, %v", name, stream, found, err)
	}
}

func TestSessionsAreListedAndRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		streams, owner, other := api.StreamsOf(b.service), b.keyWithRight("owner", "read"), b.keyWithRight("other", "read")
		lamp, pump := b.createOfflineSession("lamp", owner, "news/#"), b.createOfflineSession("pump", rootKey, "news/#", "pumps/#")
		member := b.createOfflineSession("member", rootKey, "$share/g/news/#")
		b.publish("1", "2")
		b.expectSessions("news", "lamp/0/2 member/0/0 pump/0/2")
		if _, err := streams.Unsubscribe(t.Context(), b.callAs(other), "news", lamp); err == nil || api.AsError(err).Code != api.Forbidden {
			t.Errorf("another reader removes the session: %v", err)
		}
		d := b.connect("lamp", owner, 3600)
		d.expect(packets.Publish)
		d.expect(packets.Publish)
		b.expectSessions("news", "lamp/1/2 member/0/0 pump/0/2")
		if _, err := streams.Unsubscribe(t.Context(), b.callAs(rootKey), "news", lamp); err == nil || api.AsError(err).Code != api.SubscriptionInUse {
			t.Errorf("a connected session is removed: %v", err)
		}
		d.dropConnection()
		b.removeSession("news", lamp, owner)
		b.removeSession("news", pump, rootKey)
		b.removeSession("news", member, rootKey)
		b.expectSessions("news", "")
		b.expectSessions(DefaultStream, "pump/0/0")
		if found, err := streams.Unsubscribe(t.Context(), b.callAs(rootKey), "news", pump); found || err != nil {
			t.Errorf("removing it again: %v, %v", found, err)
		}
		if b.connect("lamp", owner, 0).resumed {
			t.Error("the removed session is present")
		}
		if d = b.connect("pump", rootKey, 3600); !d.resumed || d.next() != nil {
			t.Error("the session with a filter in another stream is gone, or gets messages of the removed filter")
		}
	})
}

// Sessions that do not fit into the listing of subscriptions are still counted, and their positions can be changed.
func TestSessionsBeyondTheListAreCountedAndMoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{Streams: api.StreamLimits{Subscriptions: 1}})
		streams, last := api.StreamsOf(b.service), ""
		for _, client := range []string{"e", "d", "c", "b", "a"} {
			last = b.createOfflineSession(client, rootKey, "news/#")
			b.publish(client)
		}
		b.expectSessions("news", "c/0/3 d/0/4 e/0/5")
		if more, err := b.service.Sessions.CountUnlisted(b.callAs(rootKey), "news"); more != 2 || err != nil {
			t.Errorf("%d sessions are not listed (%v), want 2", more, err)
		}
		must(t, streams.SkipBacklog(t.Context(), b.callAs(rootKey), "news", last, api.FromLatest))
		if d := b.connect("a", rootKey, 3600); !d.resumed || d.next() != nil {
			t.Error("the session is gone, or gets a message that was skipped")
		}
		info, err := streams.Seek(t.Context(), b.callAs(rootKey), api.SeekRequest{Stream: "news", Subscription: last, After: "earliest"})
		if err != nil || info.Backlog != 5 || info.Consumers != 0 {
			t.Fatalf("after the seek the session is %+v (%v)", info, err)
		}
		if got := b.connect("a", rootKey, 3600).expect(packets.Publish); string(got.Payload) != "e" {
			t.Errorf("the replay begins with %s", got.Payload)
		}
	})
}

// One ticket can have at most 100 stored sessions.
func TestSessionsPerTicketAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		ticket := b.vehicleTicket("a")
		for i := range 100 {
			b.connect(strconv.Itoa(i), ticket, 3600).dropConnection()
		}
		if got := b.dial("more", apiKeyUser, ticket, 3600).next(); got.ReasonCode != packets.ErrQuotaExceeded.Code {
			t.Errorf("one more session is answered with %+v", got)
		}
		b.connect("more", b.vehicleTicket("b"), 3600)
	})
}

func TestCorruptLegacySessionDoesNotBlockOtherClients(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		broken := fabric.PositionWrite{Stream: "news", Name: api.SessionSubscription(b.callAs(rootKey), "old"), Data: []byte{0xff}}
		_, err := b.fabric.Commit(t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{broken}})
		must(t, err)
		b.connect("lamp", rootKey, 3600).expectSubscribe("news/#", 1)
	})
}
