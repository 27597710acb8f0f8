package trigger_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Two calls take longer than another writer waits for a lock, so a function that reads the counter needs its batch split.
// The sleeps pass in the virtual time of inLocation.
func TestSlowTriggerOnHotCounter(t *testing.T) {
	t.Parallel()
	for reads, maxCalls := range map[bool]int32{false: 3, true: 24} {
		inLocation(t, func(l *location) {
			const increment = `{"_key":"a","n":1}`
			spec := fabric.CollectionSpec{Name: "totals", Type: fabric.DocumentCollection}
			_, err := l.fabric.CreateCollection(l.Context(), spec, map[string]value.Value{"n": value.Lazy([]byte(`{"type":"counter"}`))})
			l.check(err)
			var calls atomic.Int32
			l.deploy(functions.DeployRequest{Name: "count", Stream: "in"}, func(event value.Value, ask func(string, ...string)) error {
				if calls.Add(1); reads {
					ask("get", `"totals"`, `"a"`)
				}
				ask("increment", `"totals"`, increment)
				time.Sleep(703 * time.Millisecond)
				return copyToOut(event, ask)
			})
			l.publish("in", "1", "2", "3")
			for range 100 {
				_, err := l.fabric.Commit(l.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Increment, "totals", "", value.Lazy([]byte(increment)))}})
				l.check(err)
				time.Sleep(100 * time.Millisecond)
			}
			synctest.Wait()
			l.expect("out", "1 2 3")
			doc, _, err := l.fabric.Get(l.Context(), "totals", "a")
			if l.check(err); string(doc.Text) != `{"n":103}` || calls.Load() > maxCalls {
				l.Errorf("with reads=%t: %s after %d calls", reads, doc.Text, calls.Load())
			}
		})
	}
}
