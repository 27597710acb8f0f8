package fabric_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// slowReads delays the read of one document until the clock has passed its ceiling, the persisted upper bound for commit timestamps.
type slowReads struct{ kv.DB }

func (d slowReads) Get(key []byte) ([]byte, bool, error) {
	if bytes.Contains(key, []byte("sluggish")) {
		time.Sleep(time.Minute)
	}
	return d.DB.Get(key)
}

// TestSlowTransactionCommits checks that an otherwise idle location commits a transaction whose preparation takes very long, as
// that of a large one can on a busy machine.
func TestSlowTransactionCommits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, err := founded(t.Context(), slowReads{memory.New(memory.Options{})})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", "sluggish", value.Object())}}); err != nil {
			t.Error(err)
		}
	})
}
