package fabric_test

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// TestAutoincrementKeysAreNeverReused checks that autoincrement keys are never reused: neither by concurrent writers, nor after the
// highest keys are removed and the fabric restarts.
func TestAutoincrementKeysAreNeverReused(t *testing.T) {
	t.Parallel()
	dir, empty := t.TempDir(), value.Object()
	const writers, insertsPerWriter = 8, 25
	t.Run("write", func(t *testing.T) {
		f := open(t, dir)
		spec := fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Local: true,
			Extra: map[string]string{schema.ExtraKeyOptions: `{"type":"autoincrement"}`}}
		if _, err := f.CreateCollection(context.Background(), spec, nil); err != nil {
			t.Fatal(err)
		}
		var all sync.Map
		var wait sync.WaitGroup
		for range writers {
			wait.Go(func() {
				for range insertsPerWriter {
					r, err := f.Commit(context.Background(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", "", empty)}})
					if err != nil {
						t.Error(err)
						return
					}
					if _, twice := all.LoadOrStore(r.Results[0].Key, true); twice {
						t.Errorf("key %s is given twice", r.Results[0].Key)
					}
				}
			})
		}
		wait.Wait()
		for n := range 10 {
			commit(t, f, fabric.NewWrite(fabric.Remove, "c", strconv.Itoa(writers*insertsPerWriter-n), value.Null()))
		}
	})
	f := open(t, dir)
	for _, want := range []int{writers*insertsPerWriter + 1, writers*insertsPerWriter + 2} {
		if got := commit(t, f, fabric.NewWrite(fabric.Insert, "c", "", empty)).Results[0].Key; got != strconv.Itoa(want) {
			t.Errorf("after reopening: key %s, want %d", got, want)
		}
	}
}
