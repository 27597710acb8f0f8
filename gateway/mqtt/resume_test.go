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

// run answers until the server is silent. If dropAt is a packet type, it drops the connection instead of answering the first such packet.
func (r *receiver) run(d *device, dropAt byte) {
	for p := d.next(); p != nil; p = d.next() {
		kind, id := p.FixedHeader.Type, p.PacketID
		if _, known := r.held[id]; kind == packets.Publish && !known {
			r.held[id] = string(p.Payload)
		}
		if kind == dropAt {
			d.dropConnection()
			return
		}
		if kind == packets.Publish && p.FixedHeader.Qos == 2 {
			d.sendAck(packets.Pubrec, id)
			continue
		}
		if payload, known := r.held[id]; known {
			r.got = append(r.got, payload)
			delete(r.held, id)
		}
		if kind == packets.Publish {
			d.sendAck(packets.Puback, id)
		} else {
			d.sendAck(packets.Pubcomp, id)
		}
	}
}

// The last argument of connect is the Session Expiry Interval in seconds, and resumed is the Session Present flag of CONNACK.
func TestInterruptedQoS2DeliveryResumes(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"news/#", "$share/group/news/#"} {
		for _, c := range []struct {
			dropAt  byte
			restart bool
			want    string
		}{
			{packets.Pubrel, false, "zero one two three"},
			{packets.Publish, false, "zero one two three"},
			{packets.Pubrel, true, "zero one two three"},
			{packets.Publish, true, "zero one two three"},
		} {
			synctest.Test(t, func(t *testing.T) {
				b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
				d := b.connect("lamp", rootKey, 3600)
				d.subscribe(filter, 2)
				b.publish("zero")
				r.run(d, 0)
				b.publish("one")
				r.run(d, c.dropAt)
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

// Many messages are queued, and the connection breaks again and again.
func TestBacklogArrivesOnceDespiteDisconnects(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
		d := b.connect("lamp", rootKey, 3600)
		d.subscribe("news/#", 2)
		d.dropConnection()
		var want []string
		for i := range 200 {
			want = append(want, fmt.Sprint(i))
		}
		b.publish(want...)
		for _, dropAt := range []byte{packets.Pubrel, packets.Publish, packets.Pubrel, packets.Publish, 0} {
			r.run(b.connect("lamp", rootKey, 3600), dropAt)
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
		d.dropConnection()
		b.publish("one", "two")
		d = b.connect("lamp", rootKey, 0)
		if r.run(d, 0); !d.resumed || fmt.Sprint(r.got) != "[one two]" {
			t.Errorf("session present %v, received %v", d.resumed, r.got)
		}
		if d.dropConnection(); b.connect("lamp", rootKey, 0).resumed {
			t.Error("a session without expiry has outlived its connection")
		}
	})
}

func TestSharedSubscriptionSurvivesUnrelatedUnsubscribe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBroker(t, api.Limits{}), receiver{held: map[uint16]string{}}
		d := b.connect("lamp", rootKey, 3600)
		d.subscribe("$share/group/news/#", 1)
		d.subscribe("news/b", 1)
		d.unsubscribe("news/b")
		d.dropConnection()
		b.publish("one")
		d = b.connect("lamp", rootKey, 3600)
		if r.run(d, 0); fmt.Sprint(r.got) != "[one]" {
			t.Fatalf("received %v", r.got)
		}
		d.unsubscribe("$share/group/news/#")
		if d.dropConnection(); !b.connect("lamp", rootKey, 3600).resumed {
			t.Error("a session without filters is not present")
		}
	})
}

// A publisher that has only the right to write loses its connection before PUBREL, and uses the packet id again.
func TestReusedPacketIDIsPublished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		for _, key := range []string{rootKey, b.keyWithRight("sensor", "write")} {
			reader, err := api.StreamsOf(b.service).Read(t.Context(), b.callAs(rootKey), "news", api.FromLatest)
			must(t, err)
			for i, payload := range []string{"one", "one", "two", "two"} {
				if i == 3 {
					time.Sleep(time.Hour) // virtual time: the session expires
				}
				d := b.connect("sensor", key, 60)
				d.publish(payload)
				d.dropConnection()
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

// The session limit applies per credential. Expired sessions stop counting even if their clients never reconnect.
func TestSessionsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{Streams: api.StreamLimits{Subscriptions: 1, Sessions: 3}})
		ann, bob := b.keyWithRight("ann", "read"), b.keyWithRight("bob", "read")
		for i, expiry := range []uint32{60, 60, 3600} {
			d := b.connect(fmt.Sprint("lamp", i), ann, expiry)
			d.expectSubscribe("news/#", 1)
			d.dropConnection()
		}
		b.dial("more", apiKeyUser, ann, 60).expectCode(packets.ErrQuotaExceeded)
		b.connect("clean", ann, 0)
		if b.connect("lamp2", bob, 60).resumed {
			t.Error("another credential has resumed the session")
		}
		time.Sleep(2 * time.Minute) // virtual time
		b.connect("new0", ann, 60)
		b.connect("new1", ann, 60)
		b.dial("more", apiKeyUser, ann, 60).expectCode(packets.ErrQuotaExceeded)
		if !b.connect("lamp2", ann, 60).resumed {
			t.Error("the session that has not expired is gone")
		}
	})
}
