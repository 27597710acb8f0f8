package http

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestPercentiles(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		times := rapid.SliceOfN(rapid.Int64Range(0, int64(time.Hour)), 1, 50).Draw(t, "times")
		quantile := rapid.Float64Range(0.01, 1).Draw(t, "share")
		s := &Server{metrics: &metrics{}}
		s.metrics.latency.count(time.Minute)
		before := s.Counters()
		for _, took := range times {
			s.metrics.latency.count(time.Duration(took))
		}
		slices.Sort(times)
		want := time.Duration(times[max(int(quantile*float64(len(times))+0.5), 1)-1])
		got, known := s.Counters().Percentile(before, quantile)
		if !known || got < want || got > want+want/8+2*time.Microsecond {
			t.Fatalf("%v, %v; want %v or up to an eighth more", got, known, want)
		}
	})
	if _, known := (&Counters{}).Percentile(&Counters{}, 0.5); known {
		t.Error("there is a percentile of nothing")
	}
}
