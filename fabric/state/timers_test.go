package state

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// fireRandomTimers sets timers before and after the current time, also while others fire. The model names a timer by time*10 + key.
func fireRandomTimers(set func(t Timers, at int64, key, value []byte)) (err error) {
	random, store, table := rand.New(rand.NewPCG(1, 2)), &Memory{}, NewTable(NewCache(1), 0)
	table.Begin(store)
	timers, model := NewTimers(table, []byte("t")), map[int64]bool{}
	for now := int64(-200); now < 300 && err == nil; now++ {
		change := func() {
			at, key := now-5+random.Int64N(20), random.Int64N(3)
			if now > 200 || random.IntN(4) == 0 {
				timers.Cancel(at, []byte{byte(key)})
				delete(model, at*10+key)
				return
			}
			set(timers, at, []byte{byte(key)}, nil)
			model[at*10+key] = true
		}
		first := func() int64 { return slices.Min(append(slices.Collect(maps.Keys(model)), 1e9)) }
		change()
		done := timers.Fire(now, func(at int64, key, _ []byte) bool {
			if got := at*10 + int64(key[0]); got != first() || at > now {
				err = fmt.Errorf("at %d, %d fired instead of %d", now, got, first())
			}
			if random.IntN(8) == 0 {
				return false
			}
			delete(model, first())
			change()
			return true
		})
		count := 0
		timers.Each(func(int64, []byte, []byte) bool { count++; return true })
		if next, ok := timers.Next(); count != len(model) || count > 0 && (!ok || next*10 > first() || done && next <= now) {
			return fmt.Errorf("at %d there are %d timers from %d on, want %v", now, count, next, model)
		}
		if random.IntN(3) == 0 {
			store.Apply(table.Changes())
			table.Committed()
		}
	}
	if err == nil && store.Len() > 0 {
		return errors.New("cells are left")
	}
	return err
}

func TestTimersFireInOrder(t *testing.T) {
	t.Parallel()
	if err := fireRandomTimers(Timers.Set); err != nil {
		t.Error(err)
	}
	// An injected bug, which the model must detect: Set does not lower the stored bound on the earliest timer.
	keepsBound := func(t Timers, at int64, key, value []byte) {
		bound := t.bound()
		if t.Set(at, key, value); bound != nil {
			t.table.Put(t.prefix, bound)
		}
	}
	if fireRandomTimers(keepsBound) == nil {
		t.Error("the mutant that loses a timer below the bound is not found")
	}
}
