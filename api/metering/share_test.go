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

// simulation runs a Meter in virtual time, to test how it shares processor cores between tenants. A request needs a turn, a
// permit to use one core, and simulates work by sleeping.
type simulation struct {
	*testing.T
	*Meter
	stopped atomic.Bool
	workers sync.WaitGroup
}

func (s *simulation) open(cores int) {
	clock := env.RealClock()
	s.Meter = New(Config{Cores: cores, Now: clock.Monotonic, Timer: clock.Timer})
	time.Sleep(time.Second) // the zero of the clock is special
}

// clients holds the statistics of a group of clients that send requests in a loop until the simulation stops.
type clients struct {
	worked, longestWait atomic.Int64 // total work time, and longest wait for a core, in nanoseconds
}

func (s *simulation) startClients(tenant string, n int, work, pause time.Duration) *clients {
	c := &clients{}
	for i := range n {
		s.workers.Go(func() {
			time.Sleep(time.Duration(i) * time.Microsecond)
			for !s.stopped.Load() {
				c.runRequest(s, tenant, work)
				time.Sleep(pause)
			}
		})
	}
	return c
}

func (c *clients) runRequest(s *simulation, tenant string, work time.Duration) {
	began := s.Now()
	var w Work
	if err := s.Begin(s.Context(), &w, tenant, Reads); err != nil {
		s.Error(err)
	}
	for waited := int64(s.Now() - began); waited > c.longestWait.Load(); {
		c.longestWait.Store(waited) // if two stores race, either value is good enough
	}
	for left := work; left > 0; left -= timeSlice {
		time.Sleep(min(left, timeSlice))
		w.GiveWay(s.Context())
	}
	s.End(&w)
	c.worked.Add(int64(work))
}

func (s *simulation) close(after time.Duration) {
	time.Sleep(after)
	s.stopped.Store(true)
	s.workers.Wait()
	if running, queued := s.running.Load(), s.queued.Load(); running != 0 || queued != 0 {
		s.Errorf("%d turns are taken and %d requests wait after all have ended", running, queued)
	}
}

func TestSingleTenantNeverWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{T: t}
		s.open(2)
		alone := s.startClients("alone", 20, time.Millisecond, 0)
		s.close(2 * time.Second)
		if longest := time.Duration(alone.longestWait.Load()); longest > 0 {
			t.Errorf("a request waited %v", longest)
		}
	})
}

func TestLongWorkPausesOnlyForWritesWithoutACore(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cores  int
		class  Class
		pauses bool
	}{{2, Writes, true}, {2, Reads, false}, {3, Writes, false}} {
		synctest.Test(t, func(t *testing.T) {
			s := &simulation{T: t}
			s.open(c.cores)
			var pauses atomic.Int64
			s.Timer = func(d time.Duration) env.Timer { pauses.Add(1); return env.RealClock().Timer(d) }
			s.startClients("alone", 2, 100*time.Millisecond, 0)
			time.Sleep(10 * time.Millisecond)
			var w Work
			if err := s.Begin(t.Context(), &w, "alone", c.class); err != nil {
				t.Error(err)
			}
			s.End(&w)
			if s.close(0); pauses.Load() > 0 != c.pauses {
				t.Errorf("%+v: %d pauses", c, pauses.Load())
			}
		})
	}
}

func TestShortRequestsOvertakeLongOnes(t *testing.T) {
	t.Parallel()
	for _, cores := range []int{1, 2, 8} {
		t.Run(fmt.Sprint(cores), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &simulation{T: t}
				s.open(cores)
				light := s.startClients("light", 1, 100*time.Microsecond, 10*time.Millisecond)
				time.Sleep(50 * time.Millisecond) // two tenants are active from here on
				heavy := s.startClients("heavy", 64, 20*time.Millisecond, 0)
				s.close(5 * time.Second)
				if longest := time.Duration(light.longestWait.Load()); longest > 2*timeSlice {
					t.Errorf("a short request waited %v", longest)
				}
				if part := time.Duration(heavy.worked.Load()).Seconds() / 5 / float64(cores); part < 0.8 {
					t.Errorf("the heavy tenant had %.2f of the cores", part)
				}
			})
		})
	}
}

func TestBusyTenantsGetEqualShares(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{T: t}
		s.open(2)
		few, many := s.startClients("few", 4, time.Millisecond, 0), s.startClients("many", 60, time.Millisecond, 0)
		s.close(5 * time.Second)
		if ratio := float64(few.worked.Load()) / float64(many.worked.Load()); ratio < 0.9 || ratio > 1.1 {
			t.Errorf("the tenant with 4 clients got %.2f times the processor time of the tenant with 60", ratio)
		}
	})
}

// Requests that block without releasing their core do not starve other tenants.
func TestStalledRequestsDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{T: t}
		s.open(2)
		s.startClients("other", 1, 100*time.Microsecond, time.Millisecond)
		time.Sleep(10 * time.Millisecond)
		var asleep [2]Work
		for i := range asleep {
			if err := s.Begin(t.Context(), &asleep[i], "stuck", Writes); err != nil {
				t.Fatal(err)
			}
		}
		late := s.startClients("late", 3, time.Millisecond, time.Millisecond)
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

// Under random operations and cancellations, every turn is released, and no more requests work at once than there are cores.
func TestTurnsAreBoundedAndReleased(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			s := &simulation{T: t}
			s.open(2)
			var working, peak atomic.Int64
			work := func(random env.Rand) {
				if n := working.Add(1); n > peak.Load() {
					peak.Store(n)
				}
				time.Sleep(time.Duration(random.Uint64()%900) * time.Microsecond)
				working.Add(-1)
			}
			s.startClients("other", 1, 0, 100*time.Microsecond) // keeps several tenants active at all times
			time.Sleep(time.Millisecond)
			for i := range 12 {
				random := env.Seeded(seed<<8 + uint64(i))
				s.workers.Go(func() {
					for !s.stopped.Load() {
						randomRequest(s, fmt.Sprint("tenant", i%3), random, work)
					}
				})
			}
			s.close(200 * time.Millisecond)
			if peak.Load() > 2 {
				t.Errorf("seed %d: %d requests worked at once on 2 cores", seed, peak.Load())
			}
		})
	}
}

// randomRequest runs one request that works, waits and pauses in random order, with a random timeout.
func randomRequest(s *simulation, tenant string, random env.Rand, work func(env.Rand)) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Duration(random.Uint64()%20)*time.Millisecond)
	defer cancel()
	var w, part Work
	defer s.End(&w)
	if s.Begin(ctx, &w, tenant, Class(random.Uint64()%Classes)) != nil || w.class == Calls || w.class == Streams {
		return // the request was cancelled, or its class takes no turn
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
