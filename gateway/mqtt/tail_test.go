package mqtt

import (
	"io"
	"sync"
	"sync/atomic"
	"testing"
)

// A tail reads a stream once on behalf of all sessions' readers (feeds). A reader that is added while the tail fails must
// either be rejected or be notified of the failure.
func TestFailingTailRejectsOrNotifiesNewFeeds(t *testing.T) {
	t.Parallel()
	for range 500 {
		streamTail := &tail{}
		var added, notified atomic.Int64
		var work sync.WaitGroup
		for range 4 {
			work.Go(func() {
				if streamTail.add(&feed{fail: func(error) { notified.Add(1) }}) {
					added.Add(1)
				}
			})
		}
		work.Go(func() { streamTail.fail(io.EOF) })
		work.Wait()
		if added.Load() != notified.Load() {
			t.Fatalf("%d readers were added, but %d were notified of the failure", added.Load(), notified.Load())
		}
	}
}
