package metering

import (
	"errors"
	"testing"
	"time"
)

func TestLimits(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		limits     Limits
		class      Class
		want       string
		retryAfter time.Duration // time until the next request is admitted
	}{
		{Limits{RequestsPerMinute: 3}, Reads, "requests-per-minute: 3 of 3 requests are used", 50 * time.Second},
		{Limits{ProcessorPerMinute: 30}, Queries, "processor-per-minute: 30 of 30 milliseconds are used", 50 * time.Second},
		{Limits{EgressPerDay: 300}, Reads, "egress-per-day: 300 of 300 bytes are used", 23*time.Hour + 59*time.Minute + 50*time.Second},
		{Limits{Streams: 3}, Streams, "streams: 3 of 3 streams are used", 0},
	} {
		h := &manualClock{now: 48*time.Hour + 10*time.Second}
		b := h.newMeter(2)
		b.Limits = func(string) *Limits { return &test.limits }
		var open [3]Work
		for i := range open {
			if err := b.Begin(t.Context(), &open[i], "one", test.class); err != nil {
				t.Fatal(err)
			}
			open[i].Tenant.AddBytesOut(100)
			if test.class != Streams {
				h.now += 10 * time.Millisecond
				b.End(&open[i])
			}
		}
		h.now = h.now.Truncate(time.Second)
		for range 2 { // refused requests do not count against the limit
			var w Work
			var e *LimitError
			if err := b.Begin(t.Context(), &w, "one", test.class); !errors.As(err, &e) || e.Error() != test.want || e.RetryAfter != test.retryAfter {
				t.Errorf("%v %+v, want %s", err, e, test.want)
			}
			b.End(&w)
		}
		h.now += test.retryAfter
		b.End(&open[0])
		admitted := 0 // the next period has the full allowance again
		for ; admitted < 10; admitted++ {
			var w Work
			if b.Begin(t.Context(), &w, "one", test.class) != nil {
				break
			}
			defer b.End(&w)
			w.Tenant.AddBytesOut(100)
			h.now += 10 * time.Millisecond
			if test.class != Streams {
				b.End(&w)
			}
		}
		if want := map[bool]int{false: 3, true: 1}[test.class == Streams]; admitted != want {
			t.Errorf("%s: %d more are admitted later, want %d", test.want, admitted, want)
		}
	}
}

// The daily limit resets at midnight of the wall clock.
func TestDailyLimitFollowsWallClock(t *testing.T) {
	t.Parallel()
	h := &manualClock{now: time.Hour}
	b := New(Config{Cores: 2, Now: func() time.Duration { return h.now }, Limits: func(string) *Limits { return &Limits{EgressPerDay: 100} },
		UnixMs: func() int64 { return (22*time.Hour + h.now).Milliseconds() }}) // it is eleven in the evening
	var stream Work
	if err := b.Begin(t.Context(), &stream, "one", Streams); err != nil {
		t.Fatal(err)
	}
	defer b.End(&stream)
	stream.Tenant.AddBytesOut(40)
	if err := stream.CheckEgress(); err != nil {
		t.Error(err)
	}
	stream.Tenant.RestoreEgress(60)
	var e *LimitError
	if err := stream.CheckEgress(); !errors.As(err, &e) || e.Error() != "egress-per-day: 100 of 100 bytes are used" || e.RetryAfter != time.Hour {
		t.Errorf("%v %+v", err, e)
	}
	h.now += time.Hour
	if err := stream.CheckEgress(); err != nil {
		t.Errorf("after midnight: %v", err)
	}
}

func TestCheckStorageFailsAtStorageLimit(t *testing.T) {
	t.Parallel()
	h := &manualClock{now: time.Hour}
	b := h.newMeter(2)
	b.Limits = func(string) *Limits { return &Limits{StoredBytes: 100} }
	h.request(t, b, "one", Writes, time.Millisecond)
	b.MeasureStorage(func(string) int64 { return 100 })
	var w Work
	defer b.End(&w)
	if err := b.Begin(t.Context(), &w, "one", Writes); err != nil {
		t.Error(err)
	}
	if err := w.CheckStorage(); err == nil || err.Error() != "stored-bytes: 100 of 100 bytes are used" {
		t.Error(err)
	}
	b.MeasureStorage(func(string) int64 { return 99 })
	if err := w.CheckStorage(); err != nil {
		t.Error(err)
	}
	b.MeasureStorage(func(string) int64 { t.Error("measured again though nothing was written"); return 0 })
}

// MeasureStorage skips a tenant in the next round only if measuring its storage was slow.
func TestMeasureBacksOffWhenSlow(t *testing.T) {
	t.Parallel()
	for took, want := range map[time.Duration]int{90 * time.Millisecond: 2, time.Second: 1} {
		h := &manualClock{now: time.Hour}
		b, measured := h.newMeter(2), 0
		for range 2 {
			h.request(t, b, "one", Writes, time.Millisecond)
			b.MeasureStorage(func(string) int64 { measured++; h.now += took; return 1 })
		}
		if measured != want {
			t.Errorf("a tenant that takes %v to measure was measured %d times, want %d", took, measured, want)
		}
	}
}

// A tenant's plan (its set of limits) is looked up once per plan version.
func TestPlanIsCachedPerVersion(t *testing.T) {
	t.Parallel()
	h := &manualClock{now: time.Hour}
	version, lookups, plan := uint64(1), 0, &Limits{RequestsPerMinute: 2}
	b := New(Config{Cores: 2, Now: func() time.Duration { return h.now }, PlanVersion: func() uint64 { return version },
		Plan: func(string) *Limits { lookups++; return plan }, Limits: func(string) *Limits { return &Limits{RequestsPerMinute: 4} }})
	countAdmitted := func() (n int) {
		for range 10 {
			var w Work
			if b.Begin(t.Context(), &w, "one", Reads) == nil {
				n++
			}
			b.End(&w)
		}
		return n
	}
	if n := countAdmitted(); n != 2 || lookups != 1 {
		t.Errorf("%d requests are admitted and the plan is looked up %d times, want 2 and once", n, lookups)
	}
	version, plan = 2, nil
	if n := countAdmitted(); n != 2 || lookups != 2 {
		t.Errorf("without a plan %d more are admitted, after %d lookups, want 2 and 2", n, lookups)
	}
}

func TestBackgroundWorkIsMeasuredAndStopsAtTwiceTheLimit(t *testing.T) {
	t.Parallel()
	b := (&manualClock{now: time.Hour}).newMeter(2)
	b.Limits = func(string) *Limits { return &Limits{StoredBytes: 100} }
	for _, stored := range []int64{199, 200, 0} {
		var w Work
		b.BeginBackground(t.Context(), &w, "one")
		b.End(&w)
		b.MeasureStorage(func(string) int64 { return stored })
		if err := b.CheckGrowth("one"); (err != nil) != (stored == 200) || b.CheckGrowth("other") != nil {
			t.Errorf("with %d bytes: %v", stored, err)
		}
	}
}

func TestGrowthWithoutRequestsIsMeasured(t *testing.T) {
	t.Parallel()
	b := (&manualClock{now: time.Hour}).newMeter(2)
	b.Limits = func(string) *Limits { return &Limits{StoredBytes: 100} }
	var w Work
	if err := b.Begin(t.Context(), &w, "one", Streams); err != nil {
		t.Fatal(err)
	}
	defer b.End(&w)
	for _, stored := range []int64{0, 200, 50} {
		b.MeasureStorage(func(string) int64 { return stored })
		if err := b.CheckGrowth("one"); (err != nil) != (stored == 200) {
			t.Errorf("with %d bytes: %v", stored, err)
		}
	}
}

// Background work starts before a location can read plans.
func TestGrowthNeedsNoPlanBeforeTheFirstMeasurement(t *testing.T) {
	t.Parallel()
	b := (&manualClock{now: time.Hour}).newMeter(2)
	b.PlanVersion = func() uint64 { t.Error("the version of the plans was read"); return 1 }
	b.Plan = func(string) *Limits { t.Error("a plan was read"); return nil }
	var w Work
	b.BeginBackground(t.Context(), &w, "one")
	defer b.End(&w)
	if err := b.CheckGrowth("one"); err != nil {
		t.Error(err)
	}
}

func TestHugeProcessorLimit(t *testing.T) {
	t.Parallel()
	b := new(manualClock).newMeter(2)
	b.Limits = func(string) *Limits { return &Limits{ProcessorPerMinute: 9999999999999} }
	var w Work
	defer b.End(&w)
	if err := b.Begin(t.Context(), &w, "one", Reads); err != nil {
		t.Error(err)
	}
}
