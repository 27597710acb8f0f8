package lockqueue_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/lockqueue"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

var keys = layout.NewKeys(1)

func document(key string) []byte { return keys.Document(nil, 16, key) }

// readSet describes an attempt that has read the keys and lost on the first.
func readSet(list ...string) lockqueue.Loss {
	var out sequencer.Scanned
	for _, key := range list {
		out.Ranges = append(out.Ranges, sequencer.Point(document(key)))
	}
	return lockqueue.Loss{Reads: []sequencer.Scanned{out}, Key: document(list[0])}
}

func preparedWrite(key string) *sequencer.Prepared {
	return &sequencer.Prepared{Puts: []sequencer.Put{{Key: document(key)}}}
}

// A lock covers the keys that its transaction has read. It is granted, and the transaction runs, once no older lock overlaps it.
func TestLocksRunInOrderOfAge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var q lockqueue.Queue
		var order []int
		list := []*lockqueue.Lock{q.Enter(), q.Enter(), q.Enter(), q.Enter()}
		reads := []lockqueue.Loss{readSet("a", "b"), readSet("b", "c"), readSet("c"), readSet("d")}
		for i := range list {
			go func() {
				if err := q.Await(t.Context(), list[i], reads[i]); err != nil {
					t.Error(err)
				}
				order = append(order, i)
			}()
			synctest.Wait()
		}
		if want := []int{0, 3}; !slices.Equal(order, want) {
			t.Errorf("%v run at first, want %v", order, want)
		}
		for i, c := range list {
			q.End(c)
			synctest.Wait()
			q.End(c)
			if want := []int{0, 3, 1, 2}[:min(4, i+3)]; !slices.Equal(order, want) {
				t.Errorf("%v ran after lock %d had ended, want %v", order, i, want)
			}
		}
	})
}

// An age is a position in the queue. A commit with age 0 has none yet, and counts as younger than all locks.
func TestCommitsWaitForOlderLocks(t *testing.T) {
	t.Parallel()
	var q lockqueue.Queue
	age := q.NextAge()
	c := q.Enter()
	if q.Blocking(preparedWrite("a"), 0) != nil {
		t.Error("a lock blocks before it runs")
	}
	if err := q.Await(t.Context(), c, readSet("a")); err != nil {
		t.Fatal(err)
	}
	if q.Blocking(preparedWrite("a"), 0) != c || q.Blocking(preparedWrite("a"), q.NextAge()) != c {
		t.Error("a younger commit does not wait")
	}
	if q.Blocking(preparedWrite("a"), age) != nil || q.Blocking(preparedWrite("a"), c.Age()) != nil {
		t.Error("an older commit waits")
	}
	if q.Blocking(preparedWrite("b"), 0) != nil {
		t.Error("a commit waits for a lock on something else")
	}
	for _, key := range []string{"a", "a", "a", "a", "a", "c", "d", "e"} {
		if q.Blocking(preparedWrite("b"), 0) != nil {
			t.Errorf("another key is locked before the loss on %s", key)
		}
		if err := q.Await(t.Context(), c, readSet(key)); err != nil {
			t.Fatal(err)
		}
	}
	if q.Blocking(preparedWrite("b"), 0) != c {
		t.Error("the collection is not locked after losses on four different keys")
	}
	if q.Blocking(&sequencer.Prepared{Puts: []sequencer.Put{{Key: keys.Document(nil, 17, "a")}}}, 0) != nil {
		t.Error("another collection is locked")
	}
	q.End(c)
	if q.Blocking(preparedWrite("a"), 0) != nil {
		t.Error("a lock blocks after its end")
	}
}

func TestWaitingEndsWithItsContext(t *testing.T) {
	t.Parallel()
	var q lockqueue.Queue
	if err := q.Await(t.Context(), q.Enter(), readSet("a")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := q.Await(ctx, q.Enter(), readSet("a")); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}
