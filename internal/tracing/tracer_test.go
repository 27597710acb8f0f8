package tracing_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/internal/tracing/tracingtest"
)

const parent tracing.Context = "0123456789abcdef01234567"

func TestNilTracerAllocatesNothing(t *testing.T) {
	var off *tracing.Tracer
	ctx, header := t.Context(), parent.Traceparent()
	allocations := testing.AllocsPerRun(10, func() {
		span := tracing.FromContext(tracing.NewContext(ctx, off.Request(ctx, header, "read"))).Child(tracing.Internal, "function", "f")
		span.SetFabric("demo", "shop")
		span.SetInt("n", 1)
		span.End("failed")
		off.Message(parent, "process", "in").End("")
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestSamplingIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		expectSpans := func(what string, minSpans, maxSpans int, start func() *tracing.Span) {
			t.Helper()
			n := 0
			for range 1000 {
				if start() != nil {
					n++
				}
			}
			if n < minSpans || n > maxSpans {
				t.Errorf("%s: %d spans, want %d to %d", what, n, minSpans, maxSpans)
			}
		}
		e := env.Env{Clock: env.RealClock(), Rand: env.Seeded(1)}
		tracer := tracing.New(new(tracingtest.Backend), e, 1, 5)
		request := func(header string) func() *tracing.Span {
			return func() *tracing.Span { return tracer.Request(t.Context(), header, "read") }
		}
		for range 2 {
			expectSpans("declined by the client", 0, 0, request(parent.Traceparent()[:53]+"00"))
			expectSpans("asked for by the client", 5, 5, request(parent.Traceparent()))
			expectSpans("sampled by the location", 5, 5, request("malformed"))
			expectSpans("messages", 50, 50, func() *tracing.Span { return tracer.Message(parent, "process", "in") })
			time.Sleep(time.Hour) // unused budget does not accumulate
		}
		outer := tracing.NewContext(t.Context(), request("")())
		expectSpans("parts of one request", 128, 128, func() *tracing.Span { return tracer.Request(outer, "", "part") })
		tracer = tracing.New(new(tracingtest.Backend), e, 0.1, 1000)
		expectSpans("a tenth", 70, 130, request(""))
	})
}
