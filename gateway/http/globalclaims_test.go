package http

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// crewWaits starts a pull of one message, and returns when it waits.
func (w *world) crewWaits() <-chan value.Value {
	pulled := make(chan value.Value, 1)
	go func() {
		got, _ := value.Parse([]byte(w.call("POST", crew+"/pull?limit=1&wait=20", "").body), value.DefaultLimits) // atomicAck checks it
		pulled <- got
	}()
	synctest.Wait()
	return pulled
}

// atomicAck is the body of a transaction that acknowledges the first message of a pull.
func atomicAck(t *testing.T, pulled value.Value) string {
	t.Helper()
	got := field(t, pulled, "result").Items()
	if len(got) == 0 {
		t.Fatalf("pulled no message: %s", pulled)
	}
	return `{"operations":[{"op":"ack","stream":"orders","subscription":"crew","lease":` + field(t, pulled, "lease").String() + `,"ids":[` + field(t, got[0], "id").String() + `]}]}`
}

// laterTerm gives all slices a new term, as when their homes leave and come back.
func (w *world) laterTerm(t *testing.T) {
	t.Helper()
	f := w.fabrics["demo/_system"]
	var terms fabric.Transaction
	v := f.View()
	err := v.Each(fabric.PartitionsCollection, "s:", false, func(d fabric.Document) bool {
		terms.Writes = append(terms.Writes, fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, d.Key, value.Object(value.Member{Name: "term", Value: value.String("later")})))
		return true
	})
	if _ = v.Close(); err == nil {
		_, err = f.Commit(t.Context(), terms)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestFirstConsumersShareOneClaim starts consumers while the first claim of a slice waits for the disk. A second claim would fence off the first
// consumer.
func TestFirstConsumersShareOneClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := crewWorld(t, `"type":"shared"`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
		commits := func() uint64 {
			synctest.Wait()
			v := w.fabrics["demo/_system"].View()
			defer func() { _ = v.Close() }()
			return v.Number()
		}
		before, resume := commits(), w.disks["demo/_system"].block()
		first, second := w.crewWaits(), w.crewWaits()
		resume()
		pulls := []value.Value{<-first, <-second}
		if n := commits() - before; n != 1 {
			t.Errorf("the consumers began with %d commits, want one claim", n)
		}
		for _, pulled := range pulls {
			w.good(202, "POST", base+"/batch/atomic", atomicAck(t, pulled))
		}
	})
}

// TestConsumersOfAnEarlierTerm has a consumer hold a lease while its slice gets a new term. Its acknowledgement is refused. The next consumer receives
// the message at once and commits, whether it waited already or joins before that refusal. With a full window the subscription does not read the
// stream, and so cannot learn of the term there.
func TestConsumersOfAnEarlierTerm(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		window int
		waited bool
	}{{1, true}, {1, false}, {100, true}, {100, false}} {
		synctest.Test(t, func(t *testing.T) {
			w := limitedWorld(t, api.Limits{Streams: api.StreamLimits{Window: c.window}})
			w.good(202, "POST", base+"/streams/orders", "")
			w.good(200, "PUT", crew, `{"scope":"global","type":"shared"}`)
			w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1}]`)
			refused := atomicAck(t, w.good(200, "POST", crew+"/pull?limit=1", ""))
			began := time.Now()
			var next value.Value
			if c.waited {
				waits := w.crewWaits()
				w.laterTerm(t)
				w.bad(409, 30063, "POST", base+"/batch/atomic", refused)
				next = <-waits
			} else {
				synctest.Wait()
				w.laterTerm(t)
				next = w.good(200, "POST", crew+"/pull?limit=1", "")
				w.bad(409, 30063, "POST", base+"/batch/atomic", refused)
			}
			if took := time.Since(began); took >= 100*time.Millisecond { // virtual time
				t.Errorf("%+v: the message came after %v", c, took)
			}
			w.good(202, "POST", base+"/batch/atomic", atomicAck(t, next))
		})
	}
}
