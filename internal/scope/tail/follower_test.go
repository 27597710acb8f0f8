package tail_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// source is a log whose positions are indexes. An empty item stands for a change of another source, or for an erased one.
type source struct {
	delay time.Duration // of each direction

	mu      sync.Mutex
	items   []string
	changed chan struct{}
	reads   int
	failure error
}

func newSource(delay time.Duration, items ...string) *source {
	return &source{delay: delay, items: items, changed: make(chan struct{})}
}

func (s *source) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *source) add(items ...string) { s.update(func() { s.items = append(s.items, items...) }) }

func (s *source) tail(ctx context.Context, r tail.Request) (page tail.Page[string], err error) {
	time.Sleep(s.delay)
	defer time.Sleep(s.delay)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	at, _ := strconv.Atoi(r.Position)
	for timeout := time.After(tail.MaxWait); ; {
		for ; at < len(s.items) && len(page.Entries) < r.Limit; at++ {
			if s.items[at] != "" {
				page.Entries = append(page.Entries, tail.Entry[string]{Position: strconv.Itoa(at + 1), Item: s.items[at]})
			}
		}
		if page.Quiet = len(page.Entries) == 0; !page.Quiet || !r.Wait || s.failure != nil {
			page.Position, page.More, page.Member, page.Mark = strconv.Itoa(at), at < len(s.items), "fra", uint64(at)
			return page, s.failure
		}
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-timeout:
			r.Wait = false
		case <-ctx.Done():
			r.Wait = false
		}
		s.mu.Lock()
	}
}

func follow(t *testing.T, waits *tail.Waits, sources map[string]*source) *tail.Follower[string] {
	f := &tail.Follower[string]{Clock: env.RealClock(), Waits: waits, Position: tail.Position{}, Oldest: "0",
		Open: func(_ context.Context, scope string) tail.Tail[string] { return sources[scope].tail },
		Scopes: func(context.Context) (names []string, _ error) {
			for name := range sources {
				names = append(names, name)
			}
			return names, nil
		}}
	t.Cleanup(f.Close)
	return f
}

func next(t *testing.T, f *tail.Follower[string]) string {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	_, item, err := f.Next(ctx)
	if err != nil {
		t.Errorf("Next: %v", err)
	}
	return item
}

func TestIdleReadersShareOneWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const readers, idleSeconds = 50, 10
		s, waits := newSource(time.Millisecond), new(tail.Waits)
		var reading sync.WaitGroup
		for range readers {
			f := follow(t, waits, map[string]*source{"eu": s})
			reading.Go(func() { next(t, f) })
		}
		time.Sleep(idleSeconds * time.Second)
		s.update(func() {
			if s.reads > readers+idleSeconds+1 {
				t.Errorf("%d idle readers have read %d times", readers, s.reads)
			}
		})
		s.add("a")
		reading.Wait()
	})
}

// Readers come and go between changes of their own source and of others. None may sleep through an item.
func TestSharedWaitWakesEveryReader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const items = 200
		s, waits := newSource(3*time.Millisecond), new(tail.Waits)
		var reading sync.WaitGroup
		start := time.Now()
		for i := range 8 {
			f := follow(t, waits, map[string]*source{"eu": s})
			reading.Go(func() {
				time.Sleep(time.Duration(i) * 7 * time.Millisecond)
				for n := range 1 + items*i/8 {
					var number int
					var added time.Duration
					_, _ = fmt.Sscan(next(t, f), &number, &added) // a failure leaves wrong values
					if late := time.Since(start) - added; number != n || n > 5 && late >= tail.MaxWait/4 {
						t.Errorf("reader %d gets item %d for %d, after %v", i, number, n, late)
					}
				}
				f.Close()
			})
		}
		for n := range items {
			s.add("")
			time.Sleep([]time.Duration{1, 5, 11, 1300, 2, 8, 40}[n%7] * time.Millisecond)
			s.add(fmt.Sprint(n, int64(time.Since(start))))
			time.Sleep(time.Duration(n%9) * time.Millisecond)
		}
		reading.Wait()
	})
}

func TestHeldEntriesAreReadAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSource(0, "a", "secret", "b")
		f := follow(t, new(tail.Waits), map[string]*source{"eu": s})
		first := next(t, f)
		s.update(func() { s.items[1] = "" })
		time.Sleep(tail.MaxHold)
		if second := next(t, f); first != "a" || second != "b" || f.Position.String() != "1,eu:3" {
			t.Errorf("read %s and %s, up to %s", first, second, f.Position)
		}
	})
}

func TestSlowClientGetsTheDistantScopeToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, new(tail.Waits), map[string]*source{"eu": newSource(0, slices.Repeat([]string{"near"}, 100)...), "us": newSource(100*time.Millisecond, "far", "far")})
		counts := map[string]int{}
		for range 6 {
			counts[next(t, f)]++
			time.Sleep(2 * tail.MaxHold)
		}
		if counts["far"] != 2 {
			t.Errorf("read %v", counts)
		}
	})
}

func TestFailuresOfScopes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		eu, us := newSource(0, "a"), newSource(time.Millisecond, "b")
		eu.failure = errcode.Fail(errcode.RegionUnreachable, "cut")
		sources := map[string]*source{"eu": eu, "us": us}
		f := follow(t, new(tail.Waits), sources)
		if item := next(t, f); item != "b" || fmt.Sprint(f.Unreachable()) != "[eu]" {
			t.Errorf("read %s without %v", item, f.Unreachable())
		}
		delete(sources, "us")
		us.update(func() { us.failure = errcode.Fail(errcode.RegionNotFound, "dropped") })
		eu.update(func() { eu.failure = nil })
		if item := next(t, f); item != "a" || f.Position.String() != "1,eu:1" {
			t.Errorf("read %s, up to %s", item, f.Position)
		}
		eu.update(func() { eu.failure = errcode.Fail(errcode.HistoryGone, "trimmed") })
		for range 2 {
			if _, _, err := f.Next(t.Context()); err == nil || errcode.From(err).Code != errcode.HistoryGone {
				t.Errorf("after the end of the history: %v", err)
			}
		}
	})
}

func TestIdleScopeAdvances(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := follow(t, new(tail.Waits), map[string]*source{"eu": newSource(0, "", "")})
		f.Advances = true
		if item := next(t, f); item != "" || f.Position["eu"] != "2" {
			t.Errorf("read %q, up to %s", item, f.Position)
		}
	})
}
