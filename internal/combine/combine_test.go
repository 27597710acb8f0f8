package combine

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
)

func TestWaitingItemsShareTheNextOperation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var q Queue[int]
		var callers sync.WaitGroup
		var operations [][]int
		proceed, failure := make(chan struct{}), errors.New("failed")
		results := make([]string, 5)
		for i := range results {
			callers.Go(func() {
				alone, err := q.Do(i, 1, 3, func(items []int) error {
					<-proceed
					if operations = append(operations, items); len(items) > 1 {
						return failure
					}
					return nil
				})
				results[i] = fmt.Sprint(alone, " ", err)
			})
			synctest.Wait()
		}
		close(proceed)
		callers.Wait()
		if got := fmt.Sprint(operations, results); got != "[[0] [1 2 3] [4]] [true <nil> false failed false failed false failed true <nil>]" {
			t.Errorf("operations and results: %s", got)
		}
	})
}
