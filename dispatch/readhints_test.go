package dispatch

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestReadHintIsForOneCallerAndExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hints, key := newReadHints(env.RealClock()), readHintKey{authorization: "ana", collection: "bank"}
		hints.put(key, "b")
		if machine, ok := hints.get(key); !ok || machine != "b" {
			t.Errorf("got %q, %v", machine, ok)
		}
		for i := range 10 * len(hints.slots) {
			if _, ok := hints.get(readHintKey{authorization: strconv.Itoa(i), collection: "bank"}); ok {
				t.Errorf("caller %d gets the hint of another", i)
			}
		}
		time.Sleep(readHintLifetime)
		if _, ok := hints.get(key); ok {
			t.Error("the hint has not expired")
		}
	})
}
