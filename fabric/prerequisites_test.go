package fabric_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// openWithLockingTx returns a fabric and a transaction that is being retried after a conflict. The retry holds a lock on c/a,
// which gives it priority over other writers.
func openWithLockingTx(t *testing.T) (*fabric.Fabric, *fabric.Tx) {
	t.Helper()
	f, err := founded(t.Context(), memory.New(memory.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	commit(t, f, fabric.NewWrite(fabric.Insert, "c", "a", parse(t, `{"n":0}`)))
	lost, err := f.Begin(fabric.TxOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lost.Write(fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":1}`))); err != nil {
		t.Fatal(err)
	}
	commit(t, f, fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":2}`)))
	if _, err := lost.Commit(t.Context(), fabric.TxCommit{}); fabric.CodeOf(err) != fabric.Conflict {
		t.Fatalf("a transaction that lost: %v", err)
	}
	again, err := lost.Again(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return f, again
}

// A commit must wait for the holder of a lock, and then be prepared again, because its first preparation would be stale.
func TestCommitWaitsForLockHolder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, older := openWithLockingTx(t)
		defer f.Close()
		answer := make(chan fabric.Receipt, 1)
		go func() {
			w := fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"other":true}`))
			r, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
			if err != nil {
				t.Error(err)
			}
			answer <- r
		}()
		synctest.Wait()
		if len(answer) > 0 {
			t.Error("the commit did not wait")
		}
		stale := f.Status().Counters.Stale
		if _, err := older.Write(fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"n":3}`))); err != nil {
			t.Fatal(err)
		}
		first, err := older.Commit(t.Context(), fabric.TxCommit{})
		if err != nil {
			t.Fatal(err)
		}
		if r := <-answer; r.Results[0].OldRev != first.Results[0].Rev {
			t.Errorf("the commit changed revision %s, want %s of the older transaction", r.Results[0].OldRev, first.Results[0].Rev)
		}
		if got := text(t, f, "c", "a"); got != `{"n":3,"other":true}` {
			t.Errorf("both wrote, and the document is %s", got)
		}
		if now := f.Status().Counters.Stale; now != stale {
			t.Errorf("the commit lost %d times after it had waited", now-stale)
		}
	})
}

// A commit waits at most a second for a lock whose holder never finishes, and then proceeds.
func TestLockWaitIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, older := openWithLockingTx(t)
		defer f.Close()
		defer func() { _ = older.Rollback() }()
		began := time.Now()
		commit(t, f, fabric.NewWrite(fabric.Update, "c", "a", parse(t, `{"other":true}`)))
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("the commit waited %v in virtual time, want 1s", waited)
		}
	})
}
