package partition

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// expectBoundedParking checks that parking (storing delayed or failed messages aside) stops at the storage quota. It allows one
// message from before the quota was reached, plus the window whose commit detects it.
func (c *connection) expectBoundedParking() {
	c.t.Helper()
	<-time.After(time.Second)
	v, coll, err := c.log.Open()
	check(c.t, err)
	defer closeView(v)
	parked, err := stream.ParkedTable{Log: c.log, ID: fabric.PositionTable(coll, "l")}.Summary(v, coll)
	if err != nil || parked.Messages > 1+smallWindow {
		c.t.Fatalf("%d messages are parked beyond the quota (%v)", parked.Messages, err)
	}
}

func TestDelayedMessagesWaitForTheQuota(t *testing.T) {
	t.Parallel()
	withConnection(t, "shared", 1, func(_ *testing.T, c *connection) {
		all := numberedPayloads("m", 4*smallWindow)
		c.overQuota.Store(true)
		c.publish("", time.Minute, all...)
		c.publish("", 0, "now")
		c.expectBoundedParking()
		c.overQuota.Store(false)
		c.receive("now")
		c.acknowledge("now", stream.Acknowledgement{})
		c.consumer.Leave(false)
		<-time.After(time.Minute)
		c.drainAndExpect(0, all...)
	})
}

func TestAParkedKeyDrainsInOrderBeyondTheQuota(t *testing.T) {
	t.Parallel()
	withConnection(t, "key-shared", 1, func(t *testing.T, c *connection) {
		all := numberedPayloads("m", 4*smallWindow)
		c.publish("k", 0, all[0])
		c.receive(all[0])
		c.acknowledge(all[0], stream.Acknowledgement{Failed: true, Delay: 20 * time.Second})
		check(t, c.consumer.Flush(t.Context()))
		c.overQuota.Store(true)
		c.publish("k", 0, all[1:]...)
		c.expectBoundedParking()
		for _, payload := range all {
			c.receive(payload)
			c.acknowledge(payload, stream.Acknowledgement{})
		}
	})
}
