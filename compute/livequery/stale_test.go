package livequery_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A result that another client has left behind may have rows that were erased since.
func TestStalledClientGetsNoOldResult(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		prompt, _ := x.open("", 0)
		stalled, _ := x.open("", 0)
		x.insert("read", "1")
		x.expect(prompt, firstInsert)
		if _, err := x.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, "read", "1", value.Null())}}); err != nil {
			t.Fatal(err)
		}
		x.insert("read", "2")
		time.Sleep(2 * fabric.MaxHold)
		x.expect(stalled, `{"changes":[{"at":0,"remove":0,"insert":[2]}]}`)
	})
}
