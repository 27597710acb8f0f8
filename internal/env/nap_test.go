package env_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestWakeEndsANap(t *testing.T) {
	t.Parallel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		var n env.Napper
		defer n.Close()
		n.Nap(0)
		n.Nap(time.Microsecond)
		for range 100 {
			n.Wake()
			n.Nap(time.Hour)
			go n.Wake()
			n.Nap(time.Hour)
		}
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("a nap has not ended")
	}
}
