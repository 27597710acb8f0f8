package fabric_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// Group commit no longer counts a caller as waiting once it has its reply, even an asynchronous caller that did not wait for the sync.
func TestAnsweredCallersAreNotWaitedFor(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Model: "DOC"}, nil); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for i := range 40 {
		all.Go(func() {
			w := fabric.NewWrite(fabric.Insert, "c", fmt.Sprint(i), parse(t, `{}`))
			if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}, Async: i%2 == 0}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := fabric.Unanswered(f); n != 0 {
		t.Errorf("%d callers count as waiting", n)
	}
}
