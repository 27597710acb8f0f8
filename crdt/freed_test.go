package crdt

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// An insert turns the freed values into absent children, which a fold drops while a later removal is still unstable.
func TestFoldOfADocumentThatWasRemovedTwice(t *testing.T) {
	t.Parallel()
	var d Document
	email := value.Path{"email"}
	upTo := func(at clock.Time) clock.Vector { return clock.VectorOf(clock.Row{Origin: 1, Time: at}) }
	merge := func(at clock.Time, op Op) {
		if _, err := d.Merge(clock.Stamp{Time: at, Origin: 1}, upTo(at-1), op, nil); err != nil {
			t.Fatal(err)
		}
	}
	merge(2, Op{Kind: OpInsert, Value: value.Object().With("email", value.String("a"))})
	d.KeepFreed(email)
	merge(3, Op{Kind: OpUnset, Path: email})
	merge(3, Op{Kind: OpUnset})
	d.Fold(upTo(2), Declarations{})
	if freed, _ := d.Freed(); len(freed) != 1 {
		t.Fatalf("the tombstone keeps %v", freed)
	}
	merge(4, Op{Kind: OpInsert, Value: value.Object()})
	merge(5, Op{Kind: OpUnset})
	if d.Fold(upTo(4), Declarations{}) || !d.Stable(upTo(5)) || !d.Fold(upTo(5), Declarations{}) {
		t.Error("the tombstone must stay until its removal is stable, and no longer")
	}
}
