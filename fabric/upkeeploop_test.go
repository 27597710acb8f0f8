package fabric_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// countingClock counts the timers that are created.
type countingClock struct {
	env.Clock
	timers atomic.Int64
}

func (c *countingClock) Timer(d time.Duration) env.Timer {
	c.timers.Add(1)
	return c.Clock.Timer(d)
}

// TestIdleFabricRarelyWakes checks that an idle fabric rarely wakes, and that its background maintenance (upkeep) resumes after a commit.
func TestIdleFabricRarelyWakes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := env.Real()
		clock := &countingClock{Clock: e.Clock}
		e.Clock = clock
		f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: e, Options: fabric.Options{Number: 1}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a", Address: "a:1"}); err != nil {
			t.Fatal(err)
		}
		timersIn := func(d time.Duration) int64 {
			before := clock.timers.Load()
			time.Sleep(d)
			synctest.Wait()
			return clock.timers.Load() - before
		}
		timersIn(15 * time.Second)
		if n := timersIn(time.Minute); n > 15 {
			t.Errorf("a fabric that nobody uses woke %d times in a minute", n)
		}
		if err := f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2}, nil)); err != nil {
			t.Fatal(err)
		}
		if n := timersIn(time.Second); n < 3 {
			t.Errorf("upkeep had %d rounds in the second after a commit", n)
		}
	})
}
