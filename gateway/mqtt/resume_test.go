package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// receiver is the session state of a client that passes a message of QoS 2 to its application at PUBREL.
type receiver struct {
	held map[uint16]string
	got  []string
}

// run answers until the server is silent. If cutAt is a packet type, the connection breaks in place of the first answer to such a packet.
func (r *receiver) run(d *device, cutAt byte) {
	for p := d.next(); p != nil; p = d.next() {
		kind, id := p.FixedHeader.Type, p.PacketID
		if _, known := r.held[id]; kind == packets.Publish && !known {
			r.held[id] = string(p.Payload)
		}
		if kind == cutAt {
			d.cut()
			return
		}
		if kind == packets.Publish && p.FixedHeader.Qos == 2 {
			d.answer(packets.Pubrec, id)
			continue
		}
		if payload, known := r.held[id]; known {
			r.got = append(r.got, payload)
			delete(r.held, id)
		}
		if kind == packets.Publish {
			d.answer(packets.Puback, id)
		} else {
			d.answer(packets.Pubcomp, id)
		}
	}
}

func TestBrokenDeliveriesContinue(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"news/#", "$share/group/news/#"} {
		for _, c := range []struct {
			cutAt   byte
			restart bool
			want    string
		}{
			{packets.Pubrel, false, "zero one two three"},
			{packets.Publish, false, "zero one two three"},
			{packets.Pubrel, true, "zero one two three"},
			{packets.Publish, true, "zero one one two three"}, // the server cannot know that the client has the message
		} {
			synctest.Test(t, func(t *testing.T) {
				b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
				d := b.connect("lamp", rootKey, 3600)
				d.subscribe(filter, 2)
				b.publish("zero")
				r.run(d, 0)
				b.publish("one")
				r.run(d, c.cutAt)
				if b.publish("two", "three"); c.restart {
					b.restart()
				}
				d = b.connect("lamp", rootKey, 3600)
				r.run(d, 0)
				if got := strings.Join(r.got, " "); !d.resumed || got != c.want {
					t.Errorf("%s, %+v: session present %v, received %q", filter, c, d.resumed, got)
				}
			})
		}
	}
}

// More messages are queued than there are packet ids for QoS 2, and the connection breaks again and again.
func TestBacklogArrivesOnceThroughBreaks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
		d := b.connect("lamp", rootKey, 3600)
		d.subscribe("news/#", 2)
		d.cut()
		var want []string
		for i := range 200 {
			want = append(want, fmt.Sprint(i))
		}
		b.publish(want...)
		for _, cutAt := range []byte{packets.Pubrel, packets.Publish, packets.Pubrel, packets.Publish, 0} {
			r.run(b.connect("lamp", rootKey, 3600), cutAt)
		}
		if fmt.Sprint(r.got) != fmt.Sprint(want) {
			t.Errorf("received %v", r.got)
		}
	})
}

func TestResumeWithoutExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
		d := b.connect("lamp", rootKey, 3600)
		d.subscribe("news/#", 1)
		d.cut()
		b.publish("one", "two")
		d = b.connect("lamp", rootKey, 0)
		if r.run(d, 0); !d.resumed || fmt.Sprint(r.got) != "[one two]" {
			t.Errorf("session present %v, received %v", d.resumed, r.got)
		}
		if d.cut(); b.connect("lamp", rootKey, 0).resumed {
			t.Error("a session without expiry has outlived its connection")
		}
	})
}

func TestSharedFiltersOutliveOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
		d := b.connect("lamp", rootKey, 3600)
		d.subscribe("$share/group/news/#", 1)
		d.subscribe("news/b", 1)
		d.unsubscribe("news/b")
		d.cut()
		b.publish("one")
		d = b.connect("lamp", rootKey, 3600)
		if r.run(d, 0); fmt.Sprint(r.got) != "[one]" {
			t.Fatalf("received %v", r.got)
		}
		d.unsubscribe("$share/group/news/#")
		if d.cut(); b.connect("lamp", rootKey, 3600).resumed {
			t.Error("a session without filters is present")
		}
	})
}

// A publisher that has only the right to write loses its connection before PUBREL, and uses the packet id again.
func TestReusedPacketIDIsPublished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		for _, key := range []string{rootKey, b.key("sensor", "write")} {
			reader, err := api.StreamsOf(b.service).Read(t.Context(), b.call(rootKey), "news", api.FromLatest)
			must(t, err)
			for i, payload := range []string{"one", "one", "two", "two"} {
				if i == 3 {
					time.Sleep(time.Hour) // virtual time: the session expires
				}
				d := b.connect("sensor", key, 60)
				d.publish(payload)
				d.cut()
			}
			limits, got := b.service.Limits().Streams, ""
			list, err := reader.Page(t.Context(), &limits, 10, 0)
			must(t, err)
			for i := range list {
				got += string(list[i].Payload) + " "
			}
			if got != "one two two " {
				t.Errorf("published %q", got)
			}
			if code := b.connect("sensor", key, 0).subscribe("news/#", 1); (code == packets.ErrNotAuthorized.Code) != (key != rootKey) {
				t.Errorf("SUBSCRIBE is answered with %#x", code)
			}
		}
	})
}

// Other readers can neither take nor remove what is queued for a session, but the expired sessions of others make room for theirs.
func TestSessionsArePrivate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{Streams: api.StreamLimits{Subscriptions: 2}})
		streams, ann, bob := api.StreamsOf(b.service), b.key("ann", "read"), b.key("bob", "read")
		d := b.connect("lamp", ann, 60)
		d.subscribe("news/#", 1)
		d.cut()
		b.publish("one")
		list, err := streams.Subscriptions(t.Context(), b.call(bob), "news")
		must(t, err)
		name := list[0].Name
		d = b.connect("lamp", bob, 3600)
		if code := d.subscribe("$share/"+name+"/news/#", 1); code != packets.ErrNotAuthorized.Code {
			t.Errorf("a group with the name of the session: %#x", code)
		}
		_, pulled := streams.Pull(t.Context(), b.call(bob), api.PullRequest{Stream: "news", Subscription: name, Most: 1, Lease: time.Second})
		_, removed := streams.Unsubscribe(t.Context(), b.call(bob), "news", name)
		for _, err := range []error{pulled, removed} {
			if err == nil || api.AsError(err).Code != api.Forbidden {
				t.Errorf("another reader gets %v", err)
			}
		}
		b.connect("door", bob, 3600).subscribe("news/#", 1)
		if code := d.subscribe("news/#", 1); code != packets.ErrQuotaExceeded.Code {
			t.Errorf("a second session of a reader went beyond the limit: %#x", code)
		}
		time.Sleep(2 * time.Minute) // virtual time
		if code := d.subscribe("news/#", 1); code != 1 {
			t.Errorf("after the other session has expired: %#x", code)
		}
	})
}

// All packet ids are under way for one stream when the connection breaks, and another stream has a message at the next connection.
func TestOneStreamLeavesTheIDsOfAnother(t *testing.T) {
	t.Parallel()
	for range 8 { // the streams are resumed in any order
		synctest.Test(t, func(t *testing.T) {
			b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
			streams := api.StreamsOf(b.service)
			_, err := streams.Create(t.Context(), b.call(rootKey), api.StreamInfo{Name: "sport"})
			must(t, err)
			d := b.connect("lamp", rootKey, 3600)
			d.subscribe("news/#", 2)
			d.subscribe("sport/#", 2)
			for i := range sessionIDs {
				b.publish(fmt.Sprint(i))
				p := d.expect(packets.Publish)
				r.held[p.PacketID] = string(p.Payload)
			}
			d.cut()
			_, err = streams.Publish(t.Context(), b.call(rootKey), "sport", []api.StreamMessage{{Key: "a", Payload: []byte("goal")}})
			must(t, err)
			r.run(b.connect("lamp", rootKey, 3600), 0)
			if len(r.got) != sessionIDs+1 {
				t.Errorf("%d messages arrived as %d", sessionIDs+1, len(r.got))
			}
		})
	}
}

// Another member of the group takes the messages that have all packet ids, so they never come again.
func TestIDsOfMessagesThatWentElsewhereAreReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
		d := b.connect("lamp", rootKey, 3600)
		d.subscribe("$share/group/news/#", 2)
		for i := range sessionIDs {
			b.publish(fmt.Sprint(i))
			d.expect(packets.Publish)
		}
		d.cut()
		other := b.connect("door", rootKey, 0)
		other.subscribe("$share/group/news/#", 2)
		(&receiver{held: map[uint16]string{}}).run(other, 0)
		other.cut()
		b.publish("next")
		if r.run(b.connect("lamp", rootKey, 3600), 0); fmt.Sprint(r.got) != "[next]" {
			t.Errorf("received %v", r.got)
		}
	})
}
