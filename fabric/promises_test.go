package fabric_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
)

func TestPromisesAndStreamsWorkOnAReplacedCore(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	spec := fabric.CollectionSpec{Name: "s", Type: fabric.DocumentCollection, Model: "DOC", Stream: &fabric.StreamSpec{}}
	if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
		t.Fatal(err)
	}
	if err := fabric.Reopen(f); err != nil {
		t.Fatal(err)
	}
	self, _ := f.Membership()
	strong := parse(t, `true`)
	if d, err := f.Promises().Declare(&strong, nil); err != nil || d.By != self {
		t.Errorf("declared by %v, want %v: %v", d.By, self, err)
	}
	retention := time.Hour
	if err := f.Streams().Alter(t.Context(), "s", fabric.StreamChange{Retention: &retention}); err != nil {
		t.Fatal(err)
	}
	if in, _ := f.Collection("s"); in.Stream.Retention != retention {
		t.Errorf("the retention is %v, want %v", in.Stream.Retention, retention)
	}
}
