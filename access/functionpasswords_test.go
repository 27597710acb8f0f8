package access

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/internal/env"
)

func cheapFunctionPasswords() *FunctionPasswords {
	return newFunctionPasswords(&hasher{random: random{env.Real().Rand}, memory: 8, passes: 1}, env.RealClock())
}

func TestFunctionPasswords(t *testing.T) {
	t.Parallel()
	p, ctx := cheapFunctionPasswords(), t.Context()
	hash, _, err := p.Hash(ctx, "acme", "right")
	if again, _, _ := p.Hash(ctx, "acme", "right"); err != nil || again == hash {
		t.Fatalf("two hashes have the same salt, or failed: %s, %v", hash, err)
	}
	for pair, want := range map[[2]string]bool{{"right", hash}: true, {"wrong", hash}: false, {"right", ""}: false, {"", ""}: false} {
		if got, _, err := p.Verify(ctx, "acme", pair[0], pair[1]); got != want || err != nil {
			t.Errorf("%q: %v, %v", pair, got, err)
		}
	}
	for _, password := range []string{"", strings.Repeat("x", passwordMost+1)} {
		if _, _, err := p.Hash(ctx, "acme", password); !errors.Is(err, ErrBadArgument) {
			t.Errorf("a password of %d bytes: %v", len(password), err)
		}
	}
	for _, bad := range []string{"right", strings.Replace(hash, "m=8,t=1", "m=65537,t=1", 1), strings.Replace(hash, "m=8,t=1", "m=65536,t=5", 1)} {
		if _, _, err := p.Verify(ctx, "acme", "right", bad); !errors.Is(err, ErrBadArgument) {
			t.Errorf("the hash %s: %v", bad, err)
		}
	}
}

// TestFunctionPasswordsShareSlots checks the limit on concurrency, and that a tenant does not wait behind the backlog of another.
func TestFunctionPasswordsShareSlots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, started, finish := cheapFunctionPasswords(), make(chan string, 20), make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer close(finish)
		for _, tenant := range append(strings.Fields(strings.Repeat("busy ", 10)), "quiet") {
			go func() {
				_, _ = p.withSlot(ctx, tenant, func() error { // the end of the test cancels the rest
					started <- tenant
					<-finish
					return nil
				})
			}()
			synctest.Wait()
		}
		if len(started) != HashParallel {
			t.Fatalf("%d hashes run at once", len(started))
		}
		for range HashParallel {
			<-started
		}
		finish <- struct{}{}
		if next := <-started; next != "quiet" {
			t.Errorf("the free slot went to %s", next)
		}
	})
}
