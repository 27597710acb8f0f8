// Package logdedup keeps a log from being flooded: a recurring warning or error is written once, and then summarised at
// growing intervals.
//
// Records are equal when they have the same level, message and attributes. Numbers in errors are ignored, because they
// count files and attempts. A record that follows dropped ones has the attribute "repeated" with their number. Records
// dropped just before a failure ends are not reported. Records below the level of warnings always pass.
package logdedup

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	// minInterval is the first interval in which a record is suppressed. Each further one is growth times as long, up
	// to maxInterval.
	minInterval = 10 * time.Second
	maxInterval = time.Hour
	growth      = 6
	// maxRecurrences bounds how many different records are remembered.
	maxRecurrences = 1000
)

// Handler passes records to another handler, and drops repetitions.
type Handler struct {
	next      slog.Handler
	keyPrefix string // the attributes and groups that were added
	history   *history
}

// New returns a Handler that wraps next.
func New(next slog.Handler) *Handler {
	return &Handler{next: next, history: &history{recurrences: map[string]*recurrence{}}}
}

// Enabled implements slog.Handler.
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	scope := h.keyPrefix
	for _, a := range attrs {
		scope += attrKey(a)
	}
	return &Handler{h.next.WithAttrs(attrs), scope, h.history}
}

// WithGroup implements slog.Handler.
func (h *Handler) WithGroup(name string) slog.Handler {
	return &Handler{h.next.WithGroup(name), h.keyPrefix + name + "\x01", h.history}
}

// Handle implements slog.Handler.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.next.Handle(ctx, r)
	}
	var key strings.Builder
	fmt.Fprintf(&key, "%s%d\x00%s\x00", h.keyPrefix, r.Level, r.Message)
	r.Attrs(func(a slog.Attr) bool {
		key.WriteString(attrKey(a))
		return true
	})
	write, dropped := h.history.admit(key.String(), r.Time)
	if !write {
		return nil
	}
	if dropped > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("repeated", dropped))
	}
	return h.next.Handle(ctx, r)
}

var numbers = regexp.MustCompile(`[0-9]+`)

// attrKey returns the form of an attribute by which records are compared.
func attrKey(a slog.Attr) string {
	v := a.Value.Resolve()
	if err, ok := v.Any().(error); ok {
		return a.Key + "=" + numbers.ReplaceAllString(err.Error(), "#") + "\x00"
	}
	return a.Key + "=" + v.String() + "\x00"
}

// history holds the records that were written recently.
type history struct {
	mu          sync.Mutex
	recurrences map[string]*recurrence
}

// recurrence is the state of a recurring record.
type recurrence struct {
	last     time.Time     // its latest occurrence
	next     time.Time     // when it may be written again
	interval time.Duration // the current suppression interval
	dropped  int           // equal records dropped since it was last written
}

// admit reports whether to write a record, and how many equal ones were dropped since it was last written.
func (s *history) admit(key string, now time.Time) (write bool, dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.recurrences[key]
	if e == nil {
		s.evict(now)
		e = &recurrence{}
		s.recurrences[key] = e
	}
	elapsed := now.Sub(e.last)
	e.last = now
	switch {
	case elapsed > max(e.interval, minInterval): // the record had stopped recurring
		e.interval = minInterval
	case now.Before(e.next):
		e.dropped++
		return false, 0
	default:
		e.interval = min(e.interval*growth, maxInterval)
	}
	e.next = now.Add(e.interval)
	dropped, e.dropped = e.dropped, 0
	return true, dropped
}

// evict makes room for one more recurrence. It removes those that have ended, or all if none has.
func (s *history) evict(now time.Time) {
	if len(s.recurrences) < maxRecurrences {
		return
	}
	for key, e := range s.recurrences {
		if now.Sub(e.last) > e.interval {
			delete(s.recurrences, key)
		}
	}
	if len(s.recurrences) >= maxRecurrences {
		clear(s.recurrences)
	}
}
