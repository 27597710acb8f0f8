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

// slowReads takes longer to read one document than the clock's durable ceiling lasts.
type slowReads struct{ kv.DB }

func (d slowReads) Get(key []byte) ([]byte, bool, error) {
	if bytes.Contains(key, []byte("sluggish")) {
		time.Sleep(time.Minute)
	}
	return d.DB.Get(key)
}

// TestSlowTransactionCommits prepares a transaction for long, as a very large one on a busy machine takes, at a location that has no other commits.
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
