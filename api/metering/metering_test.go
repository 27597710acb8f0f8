package metering

import (
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// manualClock advances only when a test sets it.
type manualClock struct{ now time.Duration }

func (h *manualClock) newMeter(cores int) *Meter {
	return New(Config{Cores: cores, Now: func() time.Duration { return h.now }, Timer: env.RealClock().Timer})
}

func (h *manualClock) request(t *testing.T, b *Meter, tenant string, class Class, took time.Duration) {
	t.Helper()
	var w Work
	if err := b.Begin(t.Context(), &w, tenant, class); err != nil {
		t.Fatal(err)
	}
	h.now += took
	b.End(&w)
	b.End(&w)
}

func TestRequestsAreCounted(t *testing.T) {
	t.Parallel()
	h := &manualClock{now: time.Hour}
	b := h.newMeter(2)
	h.request(t, b, "one", Reads, time.Millisecond)
	h.request(t, b, "one", Writes, 2*time.Millisecond)
	var stream, waiting Work
	if err := errors.Join(b.Begin(t.Context(), &stream, "one", Streams), b.Begin(t.Context(), &waiting, "two", Writes)); err != nil {
		t.Fatal(err)
	}
	stream.Tenant.AddBytesOut(10)
	stream.Tenant.AddBytesIn(5)
	paused := waiting.Pause()
	h.now += time.Second
	waiting.Resume(t.Context(), paused, time.Millisecond)
	two := waiting.Tenant
	b.End(&waiting)
	want := Counters{Requests: [Classes]uint64{Reads: 1, Writes: 1, Streams: 1}, Processor: 3 * time.Millisecond, In: 5, Out: 10, Streams: 1}
	if got := stream.Tenant.Used(); got != want {
		t.Errorf("used %+v, want %+v", got, want)
	}
	if got := two.Used().Processor; got != time.Millisecond {
		t.Errorf("a request that waited is charged for %v", got)
	}
	b.End(&stream)
	b.End(&Work{})
}

func TestIdleTenantsAreEvicted(t *testing.T) {
	t.Parallel()
	h := &manualClock{now: time.Hour}
	b := h.newMeter(2)
	h.request(t, b, "done", Reads, time.Millisecond)
	var open Work
	if err := b.Begin(t.Context(), &open, "open", Streams); err != nil {
		t.Fatal(err)
	}
	known := func() (n int) {
		b.Each(func(*Tenant) { n++ })
		return n
	}
	if b.EvictIdle(time.Minute); known() != 2 {
		t.Errorf("%d tenants are known after a request, want 2", known())
	}
	h.now += time.Minute
	if b.EvictIdle(time.Minute); known() != 1 {
		t.Errorf("%d tenants are known after a minute, want the one with a stream", known())
	}
	h.request(t, b, "done", Reads, time.Millisecond)
	if known() != 2 {
		t.Errorf("%d tenants are known, want 2", known())
	}
}

func BenchmarkRequest(b *testing.B) {
	start := time.Now()
	all := &Limits{StoredBytes: 1 << 40, RequestsPerMinute: 1 << 40, ProcessorPerMinute: 1 << 40, EgressPerDay: 1 << 40}
	for name, limits := range map[string]*Limits{"unlimited": nil, "limited": all} {
		b.Run(name, func(b *testing.B) {
			meter := New(Config{Cores: 2, Now: func() time.Duration { return time.Since(start) }, PlanVersion: func() uint64 { return 1 }, Plan: func(string) *Limits { return limits }})
			b.ReportAllocs()
			for b.Loop() {
				var w Work
				if err := meter.Begin(b.Context(), &w, "one", Reads); err != nil {
					b.Fatal(err)
				}
				meter.End(&w)
			}
		})
	}
}
