package sandbox

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

// One tenant cannot take all call slots, and a freed slot goes to the waiting tenant that holds the fewest.
func TestCallSlotsAreSharedFairly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var p callSlots
		ctx, cancel := context.WithCancel(t.Context())
		got := make(chan string, 100)
		wait := func(tenant string, times int) {
			for range times {
				go func() {
					if err := p.acquire(ctx, tenant); err == nil {
						got <- tenant
					} else if !errors.Is(err, context.Canceled) {
						t.Error(err)
					}
				}()
			}
			synctest.Wait()
		}
		admitted := func() (out []string) {
			synctest.Wait()
			for len(got) > 0 {
				out = append(out, <-got)
			}
			return out
		}
		wait("greedy", maxCalls)
		if n := len(admitted()); n != MaxCallsPerTenant {
			t.Errorf("one tenant has %d slots, want %d", n, MaxCallsPerTenant)
		}
		wait("modest", maxCalls-MaxCallsPerTenant+2)
		if all := admitted(); len(all) != maxCalls-MaxCallsPerTenant || slices.Contains(all, "greedy") {
			t.Errorf("the remaining slots go to %v", all)
		}
		p.release("greedy")
		p.release("modest")
		if next := admitted(); !slices.Equal(next, []string{"modest", "modest"}) {
			t.Errorf("the next slots go to %v, want the tenant that has fewer", next)
		}
		cancel()
		synctest.Wait()
		if len(p.waiting) != 0 || p.total != maxCalls || p.taken["greedy"]+p.taken["modest"] != maxCalls {
			t.Errorf("%d wait and %d slots are taken, %v", len(p.waiting), p.total, p.taken)
		}
	})
}
