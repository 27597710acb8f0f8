package matview_test

import (
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/internal/env"
)

// logTimes records when lines are logged.
type logTimes struct {
	mu    sync.Mutex
	start time.Time
	times []time.Duration
}

func (l *logTimes) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = append(l.times, time.Since(l.start))
	return len(line), nil
}

// A materialized query that cannot create its collection retries with exponential backoff. The test takes the times of the attempts from the log.
func TestFailuresBackOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const text = `FOR o IN orders RETURN o.n`
		p := newLocation(t)
		defer p.close()
		p.createCollection("orders")
		p.put("orders", "a", `{"n":1}`)
		p.views.Load().Close()
		p.check(matview.Define(t.Context(), p.fabric, "numbers", matview.Definition{Query: text}))
		p.fabric.RefuseWrites("test", "not now")
		log := &logTimes{start: time.Now()}
		views := matview.New(matview.Config{Fabric: p.fabric, Area: "test", Queries: p.engine, Clock: env.RealClock(), Log: slog.New(slog.NewTextHandler(log, nil))})
		p.views.Store(views)
		views.Notify()
		time.Sleep(15 * time.Second)
		p.fabric.AllowWrites("test")
		time.Sleep(5 * time.Second)
		p.wantUpToDate(map[string]string{"numbers": text}, "the failures")
		views.Close()
		const ms = time.Millisecond
		if want := []time.Duration{0, 250 * ms, 750 * ms, 1750 * ms, 3750 * ms, 7750 * ms, 12750 * ms}; !slices.Equal(log.times, want) {
			t.Errorf("the attempts failed at %v, want %v", log.times, want)
		}
	})
}
