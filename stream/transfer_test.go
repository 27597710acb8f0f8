package stream

import (
	"errors"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

func TestTransferKeepsPositionAndParkedMessages(t *testing.T) {
	t.Parallel()
	l := logWith(t, "ab", "cd", "e")
	export := func(name string) (out Transfer, backlog int64) {
		v, coll, err := l.Open()
		check(t, err)
		defer closeView(v)
		check(t, v.Positions(coll, func(p fabric.Position) bool {
			if p.Name == name {
				out, err = ExportSubscription(l.Fabric, v, coll, p)
			}
			return true
		}))
		check(t, err)
		r, err := DecodeRecord(out.Record)
		check(t, err)
		backlog, err = CountAfter(v, coll, r.Position.Upto)
		check(t, err)
		return out, backlog
	}
	v, coll, err := l.Open()
	check(t, err)
	defer closeView(v)
	c, cells := l.Cursor("old"), []state.Cell{{Key: []byte("m1"), Value: []byte("copy")}}
	check(t, c.Seek(v, coll, "latest-2"))
	tx, err := c.Transaction()
	check(t, err)
	tx.Positions[0].Cells = []fabric.CellsWrite{{Table: fabric.PositionTable(coll, "old"), Changes: state.Changes{Cells: cells, Bytes: 6}}}
	_, err = l.Fabric.Commit(t.Context(), tx)
	check(t, err)

	for _, want := range []struct {
		name, source     string
		restart, created bool
		backlog          int64
	}{{"new", "x", false, true, 2}, {"new", "y", true, false, 2}, {"restarted", "x", true, true, 5}} {
		transfer, _ := export("old")
		transfer.Name, transfer.Restart = want.name, want.restart
		created, err := transfer.Import(t.Context(), l.Fabric, want.source)
		check(t, err)
		if got, backlog := export(want.name); created != want.created || backlog != want.backlog || !reflect.DeepEqual(got.Parked, cells) {
			t.Errorf("%+v: created %v, backlog %d, parked %q", want, created, backlog, got.Parked)
		}
	}

	transfer, _ := export("old")
	transfer.Name = "new"
	wantRepeated := func() {
		t.Helper()
		for _, source := range []string{"x", "y"} {
			if created, err := transfer.Import(t.Context(), l.Fabric, source); created || !errors.Is(err, ErrRepeatedTransfer) {
				t.Errorf("again from %s: created %v, %v", source, created, err)
			}
		}
	}
	wantRepeated()
	_, err = l.Fabric.Commit(t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: coll.Name, Name: "new"}}})
	check(t, err)
	if found, _ := l.Cursor("new").Load(); found {
		t.Fatal("the subscription still exists")
	}
	wantRepeated()
	later := l.Fabric.View()
	defer closeView(later)
	if _, found, _ := l.Fabric.Streams().Record(later, "\x01transferred/x/"+coll.ID()+"/new"); !found {
		t.Error("the key of the record has changed")
	}
}
