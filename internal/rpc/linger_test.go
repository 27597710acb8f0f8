package rpc

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestLingerSparesALoneCallerBesideLongPolls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		caller, server := New(t.Context(), near, env.RealClock(), time.Hour), New(t.Context(), far, env.RealClock(), time.Hour)
		server.handle("echo", func(_ context.Context, body []byte) ([]byte, error) { return body, nil })
		server.handle("poll", func(ctx context.Context, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, nil })
		var polls sync.WaitGroup
		defer polls.Wait()
		for range 4 * fullBatch {
			polls.Go(func() { _, _ = caller.Call(t.Context(), "poll", nil) })
		}
		synctest.Wait()
		for _, c := range []*Conn{caller, server} {
			c.Linger(env.RealClock())
			c.Start()
			defer c.Close()
		}
		synctest.Wait()
		for _, want := range []time.Duration{maxLinger, 0, 0} { // only the first follows a shared write
			start := time.Now()
			if reply, err := caller.Call(t.Context(), "echo", []byte("a")); string(reply) != "a" || time.Since(start) != want {
				t.Errorf("got %q after %v, want %v: %v", reply, time.Since(start), want, err)
			}
		}
	})
}
