package logdedup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// TestRepeatedRecordsAreSuppressed checks that a failure logged ten times a second for two hours is written at growing intervals, and that different
// records are not suppressed.
func TestRepeatedRecordsAreSuppressed(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	h := slog.Handler(New(slog.NewTextHandler(&out, nil)))
	h = h.WithAttrs([]slog.Attr{slog.String("location", "fra")})
	now := time.Unix(1_000_000, 0)
	log := func(level slog.Level, message string, attrs ...slog.Attr) {
		r := slog.NewRecord(now, level, message, 0)
		r.AddAttrs(attrs...)
		if err := h.Handle(context.Background(), r); err != nil {
			t.Fatal(err)
		}
	}
	lines := func() int { return strings.Count(out.String(), "\n") }
	for i := range 72_000 {
		log(slog.LevelWarn, "store", slog.Any("error", fmt.Errorf("write %06d.sst: no space left", i)))
		now = now.Add(100 * time.Millisecond)
	}
	// The failure is written at 0 s, 10 s, 70 s, 430 s, 2590 s and 6190 s.
	if lines() != 6 || !strings.Contains(out.String(), " repeated=99\n") || !strings.Contains(out.String(), " repeated=35999\n") {
		t.Errorf("two hours of one failure:\n%s", &out)
	}
	out.Reset()
	log(slog.LevelWarn, "store", slog.Any("error", errors.New("another failure")))
	log(slog.LevelError, "store", slog.Any("error", errors.New("another failure")))
	log(slog.LevelError, "internal", slog.String("request", "a1"))
	log(slog.LevelError, "internal", slog.String("request", "a2"))
	log(slog.LevelInfo, "hello")
	log(slog.LevelInfo, "hello")
	if lines() != 6 {
		t.Errorf("six different records:\n%s", &out)
	}
	out.Reset()
	now = now.Add(3 * time.Hour)
	log(slog.LevelError, "store", slog.Any("error", errors.New("another failure")))
	log(slog.LevelError, "store", slog.Any("error", errors.New("another failure")))
	now = now.Add(minInterval)
	log(slog.LevelError, "store", slog.Any("error", errors.New("another failure")))
	if lines() != 2 || strings.Count(out.String(), "repeated=1\n") != 1 {
		t.Errorf("a failure that recurs after a long pause:\n%s", &out)
	}
	for i := range 3 * maxRecurrences {
		log(slog.LevelError, "other", slog.Int("n", i))
	}
	if n := len(h.(*Handler).history.recurrences); n > maxRecurrences {
		t.Errorf("%d records are remembered, at most %d should be", n, maxRecurrences)
	}
}
