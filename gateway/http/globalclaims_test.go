package http_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// startCrewPull starts a long poll for one message of the global subscription "crew", and returns once the poll blocks.
func (w *world) startCrewPull() <-chan value.Value {
	pulled := make(chan value.Value, 1)
	go func() {
		got, _ := value.Parse([]byte(w.call("POST", crewPath+"/pull?limit=1&wait=20", "").body), value.DefaultLimits) // atomicAck checks it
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

// startNewTerm gives all partitions a new term (ownership epoch), as if their ownership had moved away and back.
func (w *world) startNewTerm(t *testing.T) {
	t.Helper()
	f := w.fabric("_system")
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

// A claim is the commit that begins a partition's term. Consumers that start while the first claim waits for the disk must
// share it, because a second claim would fence off the first consumer.
func TestFirstConsumersShareOneClaim(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"shared"`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
		commits := func() uint64 {
			synctest.Wait()
			v := w.fabric("_system").View()
			defer func() { _ = v.Close() }()
			return v.Number()
		}
		before, resume := commits(), w.disk.block()
		first, second := w.startCrewPull(), w.startCrewPull()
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

// A consumer holds a lease while its partition gets a new term, so its acknowledgement is refused. The next consumer must
// receive the message at once and commit, whether it was already waiting or joins before that refusal. With a full window of
// unacknowledged messages, the subscription does not read the stream and cannot notice the new term that way.
func TestNewTermFencesLeaseAndRedelivers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		window int
		waited bool
	}{{1, true}, {1, false}, {100, true}, {100, false}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := limitedWorld(t, api.Limits{Streams: api.StreamLimits{Window: c.window}})
				w.good(202, "POST", base+"/streams/orders", "")
				w.good(200, "PUT", crewPath, `{"scope":"global","type":"shared"}`)
				w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1}]`)
				staleAck := atomicAck(t, w.good(200, "POST", crewPath+"/pull?limit=1", ""))
				began := time.Now()
				var next value.Value
				if c.waited {
					pending := w.startCrewPull()
					w.startNewTerm(t)
					w.bad(409, 30063, "POST", base+"/batch/atomic", staleAck)
					next = <-pending
				} else {
					synctest.Wait()
					w.startNewTerm(t)
					next = w.good(200, "POST", crewPath+"/pull?limit=1", "")
					w.bad(409, 30063, "POST", base+"/batch/atomic", staleAck)
				}
				if took := time.Since(began); took >= 100*time.Millisecond { // virtual time
					t.Errorf("%+v: the message came after %v", c, took)
				}
				w.good(202, "POST", base+"/batch/atomic", atomicAck(t, next))
			})
		})
	}
}
