package pipelinerunner_test

import (
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// sleepCounter is a clock that counts how often its timers are armed.
type sleepCounter struct {
	env.Clock
	sleeps atomic.Int64
}

func (c *sleepCounter) Timer(d time.Duration) env.Timer {
	c.sleeps.Add(1)
	return countedTimer{c.Clock.Timer(d), c}
}

type countedTimer struct {
	env.Timer
	clock *sleepCounter
}

func (t countedTimer) Reset(d time.Duration) {
	t.clock.sleeps.Add(1)
	t.Timer.Reset(d)
}

// An idle pipeline only checks its input every ten seconds.
func TestIdlePipelineRarelyWakesAndCommitsNothing(t *testing.T) {
	t.Parallel()
	const copies = `CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;`
	for _, program := range []string{
		copies,
		`@App:placement('key') ` + copies,
		`@App:placement('everywhere') CREATE STREAM LOCAL out (x LONG); ` + copies,
		copies + `CREATE STREAM b (x LONG); INSERT INTO out SELECT x FROM b;`,
		`CREATE STREAM s (x LONG); INSERT INTO out SELECT sum(x) AS x FROM s WINDOW TUMBLING_TIME(1 sec);`,
	} {
		atLocation(t, func(l *location) {
			counter := &sleepCounter{Clock: l.service.Compute.Clock}
			l.stop()
			l.clock = counter
			l.start()
			l.deploy(program)
			l.publish("s", `{"x":1}`)
			l.advance(time.Minute)
			counter.sleeps.Store(0)
			seen := l.fabric.Seen()
			time.Sleep(100 * time.Second)
			synctest.Wait()
			if n := counter.sleeps.Load(); n > 12 || !reflect.DeepEqual(seen, l.fabric.Seen()) {
				l.t.Errorf("%s woke %d times in 100 s, and the fabric went from %v to %v", program, n, seen, l.fabric.Seen())
			}
			l.publish("s", `{"x":2}`)
			l.advance(5 * time.Second)
			l.wantMessages("out", `{"x":1} {"x":2}`)
		})
	}
}
