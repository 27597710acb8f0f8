package mqtt

import (
	"io"
	"sync"
	"sync/atomic"
	"testing"
)

// TestNobodyJoinsAnEndedTail: a reader that joins a tail hears of its end, whenever that is.
func TestNobodyJoinsAnEndedTail(t *testing.T) {
	t.Parallel()
	for range 500 {
		of := &tail{}
		var joined, told atomic.Int64
		var work sync.WaitGroup
		for range 4 {
			work.Go(func() {
				if of.add(&feed{fail: func(error) { told.Add(1) }}) {
					joined.Add(1)
				}
			})
		}
		work.Go(func() { of.fail(io.EOF) })
		work.Wait()
		if joined.Load() != told.Load() {
			t.Fatalf("%d readers have joined, %d hear of the end", joined.Load(), told.Load())
		}
	}
}
