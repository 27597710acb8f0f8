package replicaquery

import (
	"testing"
	"time"
)

func TestPausesDoubleUntilASuccess(t *testing.T) {
	t.Parallel()
	var b backoff
	var now time.Duration
	key := keyOf("demo/shop", "", "RETURN 1")
	for range 2 {
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			b.pause(key, now)
			b.pause(key, now)
			if b.isPaused(key+backoffSlots, now) || b.isPaused(keyOf("other/shop", "", "RETURN 1"), now) {
				t.Fatal("another query is paused")
			}
			if now += seconds * time.Second; !b.isPaused(key, now-1) || b.isPaused(key, now) {
				t.Fatalf("want a pause of %s", seconds*time.Second)
			}
		}
		b.reset(key)
	}
}
