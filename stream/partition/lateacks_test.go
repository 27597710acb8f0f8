package partition

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// connection is a long-lived consumer of a local subscription. Its deliveries time out after a minute; a late acknowledgement
// is one that comes after that.
type connection struct {
	*subscriber
	consumer  *delivery.Consumer
	ids       map[string]string // by payload
	overQuota *atomic.Bool
}

func withConnection(t *testing.T, kind string, limit int, test func(t *testing.T, c *connection)) {
	synctest.Test(t, func(t *testing.T) {
		var overQuota atomic.Bool
		set := newUnclaimedSetWithQuota(t, kind, func() error {
			if overQuota.Load() {
				return errors.New("no storage")
			}
			return nil
		})
		s := &subscriber{t: t, log: set.sub.Log, coordinator: set.coordinator}
		cursor := s.cursor()
		cursor.Spec = stream.Spec{Type: kind}
		s.commit(cursor.Transaction())
		start := cursor.Start(smallWindow)
		start.Config.Timeout = time.Minute
		k, err := s.coordinator.subscriptions.Join(t.Context(), cursor.Key(), limit, cursor.Spec.Mode(), func() (delivery.Start, error) { return start, nil })
		check(t, err)
		test(t, &connection{s, k, map[string]string{}, &overQuota})
	})
}

func (c *connection) receive(payloads ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	for _, want := range payloads {
		d, err := c.consumer.Next(ctx)
		if err != nil || string(d.Payload) != want {
			c.t.Fatalf("received %q (%v), want %q", d.Payload, err, want)
		}
		c.ids[want] = stream.MessageID(&d.Message)
	}
}

func (c *connection) acknowledge(payload string, a stream.Acknowledgement) {
	c.t.Helper()
	a.ID = c.ids[payload]
	check(c.t, c.log.Acknowledge(c.consumer, a))
}

func TestACumulativeAcknowledgementFollowsTheOrderOfTheStream(t *testing.T) {
	t.Parallel()
	withConnection(t, "exclusive", 10, func(t *testing.T, c *connection) {
		c.publish("", time.Second, "delayed")
		c.publish("", 0, "before", "retried", "after")
		c.publish("", time.Second, "last")
		c.receive("before", "retried", "after", "delayed", "last")
		c.acknowledge("retried", stream.Acknowledgement{Failed: true})
		c.receive("retried")
		c.acknowledge("retried", stream.Acknowledgement{UpTo: true})
		c.consumer.Leave(false)
		c.drainAndExpect(0, "after", "last")
	})
}

func TestABacklogDoesNotPreventALateAcknowledgement(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exclusive", "key-shared"} {
		withConnection(t, kind, 1, func(t *testing.T, c *connection) {
			all := numberedPayloads("m", 2*smallWindow)
			c.publish("k", 0, all...)
			c.receive(all[0])
			<-time.After(time.Minute + time.Second/2)
			c.acknowledge(all[0], stream.Acknowledgement{})
			c.consumer.Leave(false)
			c.drainAndExpect(0, all[1:]...)
		})
	}
}

func TestAFailureMayBeReportedAgain(t *testing.T) {
	t.Parallel()
	withConnection(t, "exclusive", 1, func(t *testing.T, c *connection) {
		c.publish("", 0, "a", "b")
		for _, payload := range []string{"a", "b"} {
			c.receive(payload)
			c.acknowledge(payload, stream.Acknowledgement{Failed: true})
		}
		check(t, c.consumer.Flush(t.Context()))
		c.acknowledge("b", stream.Acknowledgement{Failed: true}) // b is parked: stored aside until its retry is due
		c.receive("a")
		c.acknowledge("b", stream.Acknowledgement{Failed: true}) // b has been loaded again for its retry
		c.acknowledge("a", stream.Acknowledgement{})
		c.receive("b")
	})
}

func TestAWholeWindowMayBeAcknowledgedLate(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exclusive", "shared", "key-shared"} {
		withConnection(t, kind, smallWindow, func(t *testing.T, c *connection) {
			all := numberedPayloads("m", smallWindow)
			c.publish("k", 0, all...)
			c.receive(all...)
			<-time.After(time.Minute + time.Second/2)
			for _, payload := range all {
				c.acknowledge(payload, stream.Acknowledgement{})
			}
			c.consumer.Leave(false)
			c.drainAndExpect(0)
		})
	}
}
