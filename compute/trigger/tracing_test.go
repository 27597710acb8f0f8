package trigger_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/internal/tracing/tracingtest"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// tracedLocation is a location that traces, and has the collection c with events. Its triggers are stopped at first.
type tracedLocation struct {
	*location
	spans tracingtest.Backend
}

func inTracedLocation(t *testing.T, test func(l *tracedLocation)) {
	inLocation(t, func(plain *location) {
		l := &tracedLocation{location: plain}
		l.stop()
		l.service.Tracer = tracing.New(&l.spans, env.Real(), 1, 100)
		_, err := l.fabric.CreateCollection(l.Context(), fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Model: api.ModelDoc, Events: true}, nil)
		l.check(err)
		test(l)
	})
}

// request returns the context of a request, which is traced if it has a name.
func (l *tracedLocation) request(name string) context.Context {
	if name == "" {
		return l.Context()
	}
	return tracing.NewContext(l.Context(), l.service.Tracer.Request(l.Context(), "", name))
}

// expectTraces compares the span path of each message in a stream with want, and returns the number of batches.
func (l *tracedLocation) expectTraces(name string, want ...string) (batches int) {
	l.Helper()
	v := l.fabric.View()
	defer func() { _ = v.Close() }()
	in, _ := v.Collection(name)
	var got []string
	l.check(stream.EachBatch(v, in, 0, math.MaxUint64, func(_ uint64, batch []delivery.Message) bool {
		for _, m := range batch {
			parked, err := delivery.DecodeCopy(m.EncodeCopy())
			l.check(err)
			got = append(got, l.spans.Path(parked.Trace))
		}
		batches++
		return true
	}))
	if !slices.Equal(got, want) {
		l.Errorf("the messages of %s have the traces %q, want %q", name, got, want)
	}
	return batches
}

func TestMessagesOfOneTransactionKeepTheirOwnTraces(t *testing.T) {
	t.Parallel()
	inTracedLocation(t, func(l *tracedLocation) {
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in"}, func(event value.Value, ask func(string, ...string)) error {
			if _, shown := event.Get("properties"); shown {
				l.Errorf("tracing has changed the event: %s", event)
			}
			ask("insert", `"c"`, "{}")
			return copyToOut(event, ask)
		})
		var want []string
		for _, name := range []string{"a", "", "b", "c", "", "d", "e"} {
			_, err := api.StreamsOf(l.service).Publish(l.request(name), l.rootCall(), "in", []api.StreamMessage{{Key: "k", Payload: []byte("1"), JSON: true}})
			if l.check(err); name != "" {
				name = "/" + name + "/commit/process in/commit"
			}
			want = append(want, name)
		}
		l.start()
		l.check(env.Sleep(l.Context(), env.RealClock(), time.Minute))
		l.expectTraces("c:events", want...)
		if l.expectTraces("out", want...) == len(want) {
			l.Error("no messages have shared a transaction")
		}
	})
}

// An idempotent retry with a different trace is still recognized as a duplicate. The message keeps the first trace.
func TestIdempotentRetryMayHaveAnotherTrace(t *testing.T) {
	t.Parallel()
	inTracedLocation(t, func(l *tracedLocation) {
		for _, name := range []string{"first", "second", ""} {
			c := l.rootCall()
			c.Idempotency = "once"
			_, err := api.StreamsOf(l.service).Publish(l.request(name), c, "in", []api.StreamMessage{{Payload: []byte("1")}})
			l.check(err)
		}
		l.expectTraces("in", "/first/commit")
	})
}

func TestEventsOfABulkWriteAreTraced(t *testing.T) {
	t.Parallel()
	inTracedLocation(t, func(l *tracedLocation) {
		insert := fabric.NewWrite(fabric.Insert, "c", "", value.Object())
		_, err := l.fabric.CommitChunk(l.request("bulk"), &fabric.Chunk{Writes: []fabric.Write{insert, insert}, Positions: []int{0, 1}})
		l.check(err)
		l.expectTraces("c:events", "/bulk/commit", "/bulk/commit")
	})
}

func TestATraceOutlastsRetryAfterAndARestart(t *testing.T) {
	t.Parallel()
	r := newReceiver(t)
	inTracedLocation(t, func(l *tracedLocation) {
		r.deploy(l.location)
		for _, event := range []string{`{"path":"/seconds","reply":"out"}`, `{"path":"/own","headers":{"traceparent":"mine"}}`} {
			_, err := functions.Of(l.service).Call(l.request("call"), l.rootCall(), "notify", []byte(event))
			l.check(err)
		}
		l.check(l.call("notify", `{"path":"/untraced"}`))
		for range 2 {
			l.start()
			l.check(env.Sleep(l.Context(), env.RealClock(), 90*time.Second))
			l.stop()
		}
		l.expectTraces("out", "/call/commit/postpone notify-requests/commit/process notify-requests/commit")
		if got := append(r.headerValues("/own", tracing.Header), r.headerValues("/untraced", tracing.Header)...); !slices.Equal(got, []string{"mine", ""}) {
			l.Errorf("the receiver got the headers %q", got)
		}
	})
}
