package http

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// atomicAck is the body of a transaction that acknowledges one message of the subscription crew.
func atomicAck(t *testing.T, lease string, message value.Value) string {
	return `{"operations":[{"op":"ack","stream":"orders","subscription":"crew","lease":"` + lease + `","ids":["` + field(t, message, "id").Str() + `"]}]}`
}

// TestFirstConsumersShareOneClaim starts consumers while the first claim of a slice waits for the disk. A second claim would fence off the first consumer.
func TestFirstConsumersShareOneClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := crewWorld(t, `"type":"shared"`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2},{"value":3}]`)
		commits := func() uint64 {
			synctest.Wait()
			v := w.fabrics["demo/_system"].View()
			defer func() { _ = v.Close() }()
			return v.Number()
		}
		before, resume := commits(), w.disks["demo/_system"].block()
		var pulls sync.WaitGroup
		acks := make([]string, 3)
		for i := range acks {
			pulls.Go(func() {
				lease, got := w.crewPull(t, 1, "?limit=1&wait=20")
				acks[i] = atomicAck(t, lease, got[0])
			})
			synctest.Wait()
		}
		resume()
		pulls.Wait()
		if n := commits() - before; n != 1 {
			t.Errorf("the consumers began with %d commits, want one claim", n)
		}
		for _, ack := range acks {
			w.good(202, "POST", base+"/batch/atomic", ack)
		}
	})
}

// TestFencedConsumersEnd gives a slice a new term while consumers hold leases, as when its home leaves and comes back. The next consumer commits,
// although one of the old term has not left.
func TestFencedConsumersEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := crewWorld(t, `"type":"shared"`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
		lease, got := w.crewPull(t, 1, "?limit=1")
		w.crewPull(t, 1, "?limit=1")
		f := w.fabrics["demo/_system"]
		var terms fabric.Transaction
		v := f.View()
		err := v.Each(fabric.SlicesCollection, "s:", false, func(d fabric.Document) bool {
			terms.Writes = append(terms.Writes, fabric.NewWrite(fabric.UpsertPatch, fabric.SlicesCollection, d.Key, value.Object(value.Member{Name: "term", Value: value.String("later")})))
			return true
		})
		if _ = v.Close(); err == nil {
			_, err = f.Commit(t.Context(), terms)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.bad(409, 30063, "POST", base+"/batch/atomic", atomicAck(t, lease, got[0]))
		synctest.Wait()
		lease, got = w.crewPull(t, 2, "")
		for _, m := range got {
			w.good(202, "POST", base+"/batch/atomic", atomicAck(t, lease, m))
		}
	})
}
