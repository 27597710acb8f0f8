package metering

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// shop is a book in virtual time. A request works by letting time pass.
type shop struct {
	*testing.T
	*Meter
	over atomic.Bool
	all  sync.WaitGroup
}

func (s *shop) open(cores int) {
	clock := env.RealClock()
	s.Meter = New(Config{Cores: cores, Now: clock.Monotonic, Timer: clock.Timer})
	time.Sleep(time.Second) // the zero of the clock is special
}

// clients ask again and again until the shop closes: each request works and is followed by a pause.
type clients struct {
	worked, longest atomic.Int64 // longest wait for a turn
}

func (s *shop) clients(tenant string, n int, work, pause time.Duration) *clients {
	c := &clients{}
	for i := range n {
		s.all.Go(func() {
			time.Sleep(time.Duration(i) * time.Microsecond)
			for !s.over.Load() {
				c.ask(s, tenant, work)
				time.Sleep(pause)
			}
		})
	}
	return c
}

func (c *clients) ask(s *shop, tenant string, work time.Duration) {
	began := s.Now()
	var w Work
	if err := s.Begin(s.Context(), &w, tenant, Reads); err != nil {
		s.Error(err)
	}
	for waited := int64(s.Now() - began); waited > c.longest.Load(); {
		c.longest.Store(waited) // of two at once either will do
	}
	for left := work; left > 0; left -= timeSlice {
		time.Sleep(min(left, timeSlice))
		w.GiveWay(s.Context())
	}
	s.End(&w)
	c.worked.Add(int64(work))
}

func (s *shop) close(after time.Duration) {
	time.Sleep(after)
	s.over.Store(true)
	s.all.Wait()
	if running, queued := s.running.Load(), s.queued.Load(); running != 0 || queued != 0 {
		s.Errorf("%d turns are taken and %d requests wait after all have ended", running, queued)
	}
}

func TestAloneATenantNeverWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &shop{T: t}
		s.open(2)
		alone := s.clients("alone", 20, time.Millisecond, 0)
		s.close(2 * time.Second)
		if longest := time.Duration(alone.longest.Load()); longest > 0 {
			t.Errorf("a request waited %v", longest)
		}
	})
}

func TestShortRequestsPassLongWork(t *testing.T) {
	t.Parallel()
	for _, cores := range []int{1, 2, 8} {
		t.Run(fmt.Sprint(cores), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &shop{T: t}
				s.open(cores)
				light := s.clients("light", 1, 100*time.Microsecond, 10*time.Millisecond)
				time.Sleep(50 * time.Millisecond) // from here on there are two
				heavy := s.clients("heavy", 64, 20*time.Millisecond, 0)
				s.close(5 * time.Second)
				if longest := time.Duration(light.longest.Load()); longest > 2*timeSlice {
					t.Errorf("a short request waited %v", longest)
				}
				if part := time.Duration(heavy.worked.Load()).Seconds() / 5 / float64(cores); part < 0.8 {
					t.Errorf("the tenant with much to do had %.2f of the cores", part)
				}
			})
		})
	}
}

func TestTheBusyShareEqually(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &shop{T: t}
		s.open(2)
		few, many := s.clients("few", 4, time.Millisecond, 0), s.clients("many", 60, time.Millisecond, 0)
		s.close(5 * time.Second)
		if ratio := float64(few.worked.Load()) / float64(many.worked.Load()); ratio < 0.9 || ratio > 1.1 {
			t.Errorf("4 clients had %.2f times what 60 had", ratio)
		}
	})
}

// Requests that wait for something else without saying so do not keep the others out.
func TestTurnsThatAreNotUsed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &shop{T: t}
		s.open(2)
		s.clients("other", 1, 100*time.Microsecond, time.Millisecond)
		time.Sleep(10 * time.Millisecond)
		var asleep [2]Work
		for i := range asleep {
			if err := s.Begin(t.Context(), &asleep[i], "stuck", Writes); err != nil {
				t.Fatal(err)
			}
		}
		late := s.clients("late", 3, time.Millisecond, time.Millisecond)
		time.Sleep(time.Second)
		if worked := time.Duration(late.worked.Load()); worked < 500*time.Millisecond {
			t.Errorf("the others worked for %v in a second", worked)
		}
		for i := range asleep {
			s.End(&asleep[i])
		}
		s.close(0)
	})
}

// Whatever requests do, and whenever their callers go away, each turn is given back, and no more are taken than there are cores.
func TestTurnsAreKept(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			s := &shop{T: t}
			s.open(2)
			var working, most atomic.Int64
			work := func(random env.Rand) {
				if n := working.Add(1); n > most.Load() {
					most.Store(n)
				}
				time.Sleep(time.Duration(random.Uint64()%900) * time.Microsecond)
				working.Add(-1)
			}
			s.clients("other", 1, 0, 100*time.Microsecond) // so that there are always several
			time.Sleep(time.Millisecond)
			for i := range 12 {
				random := env.Seeded(seed<<8 + uint64(i))
				s.all.Go(func() {
					for !s.over.Load() {
						request(s, fmt.Sprint("tenant", i%3), random, work)
					}
				})
			}
			s.close(200 * time.Millisecond)
			if most.Load() > 2 {
				t.Errorf("seed %d: %d requests worked at once on 2 cores", seed, most.Load())
			}
		})
	}
}

// request is one of many steps in any order.
func request(s *shop, tenant string, random env.Rand, work func(env.Rand)) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Duration(random.Uint64()%20)*time.Millisecond)
	defer cancel()
	var w, part Work
	defer s.End(&w)
	if s.Begin(ctx, &w, tenant, Class(random.Uint64()%Classes)) != nil || w.class == Calls || w.class == Streams {
		return // who went away, or has no turn, does not work
	}
	for range random.Uint64() % 6 {
		switch random.Uint64() % 4 {
		case 0:
			w.Wait(ctx, func() { time.Sleep(time.Millisecond) })
		case 1:
			w.Wait(ctx, func() {
				end := w.BeginPart(ctx, &part)
				if ctx.Err() == nil {
					work(random)
				}
				end()
			})
		case 2:
			w.Tenant.Pause()
			time.Sleep(100 * time.Microsecond)
			w.Tenant.Resume(ctx)
		default:
			work(random)
			w.GiveWay(ctx)
		}
		if ctx.Err() != nil {
			return
		}
	}
}
