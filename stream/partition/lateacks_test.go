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

// connection is a consumer of a local subscription that stays connected, and whose messages time out after a minute.
type connection struct {
	*subscriber
	consumer  *delivery.Consumer
	ids       map[string]string // by payload
	overQuota *atomic.Bool
}

func connected(t *testing.T, kind string, limit int, test func(t *testing.T, c *connection)) {
	synctest.Test(t, func(t *testing.T) {
		var overQuota atomic.Bool
		set := unclaimedWithQuota(t, kind, func() error {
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

func (c *connection) send(payload string, a stream.Acknowledgement) {
	c.t.Helper()
	a.ID = c.ids[payload]
	check(c.t, c.log.Acknowledge(c.consumer, a))
}

func TestACumulativeAcknowledgementFollowsTheOrderOfTheStream(t *testing.T) {
	t.Parallel()
	connected(t, "exclusive", 10, func(t *testing.T, c *connection) {
		c.publish("", time.Second, "delayed")
		c.publish("", 0, "before", "retried", "after")
		c.publish("", time.Second, "last")
		c.receive("before", "retried", "after", "delayed", "last")
		c.send("retried", stream.Acknowledgement{Failed: true})
		c.receive("retried")
		c.send("retried", stream.Acknowledgement{UpTo: true})
		c.consumer.Leave(false)
		c.expect(0, "after", "last")
	})
}

func TestABacklogDoesNotPreventALateAcknowledgement(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exclusive", "key-shared"} {
		connected(t, kind, 1, func(t *testing.T, c *connection) {
			all := numbered("m", 2*smallWindow)
			c.publish("k", 0, all...)
			c.receive(all[0])
			<-time.After(time.Minute + time.Second/2)
			c.send(all[0], stream.Acknowledgement{})
			c.consumer.Leave(false)
			c.expect(0, all[1:]...)
		})
	}
}

func TestAFailureMayBeReportedAgain(t *testing.T) {
	t.Parallel()
	connected(t, "exclusive", 1, func(t *testing.T, c *connection) {
		c.publish("", 0, "a", "b")
		for _, payload := range []string{"a", "b"} {
			c.receive(payload)
			c.send(payload, stream.Acknowledgement{Failed: true})
		}
		check(t, c.consumer.Flush(t.Context()))
		c.send("b", stream.Acknowledgement{Failed: true}) // it is parked
		c.receive("a")
		c.send("b", stream.Acknowledgement{Failed: true}) // it is recalled
		c.send("a", stream.Acknowledgement{})
		c.receive("b")
	})
}

func TestAWholeWindowMayBeAcknowledgedLate(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"exclusive", "shared", "key-shared"} {
		connected(t, kind, smallWindow, func(t *testing.T, c *connection) {
			all := numbered("m", smallWindow)
			c.publish("k", 0, all...)
			c.receive(all...)
			<-time.After(time.Minute + time.Second/2)
			for _, payload := range all {
				c.send(payload, stream.Acknowledgement{})
			}
			c.consumer.Leave(false)
			c.expect(0)
		})
	}
}
