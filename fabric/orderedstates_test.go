package fabric_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// A change feed in timestamp order reports each document's states: its images before and after the change. They reflect the
// order in which the location applied the writes. Here a applies its own write of y before b's earlier, concurrent write of x,
// so the change of x already shows the new y. A restart loses the images.
func TestOrderedFeedsIncludeStates(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found() // creates the fabric, with a as its first member
	a.join(b)
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil))
	a.must(write(t, fabric.Insert, "c", "k", `{"x":0,"y":0}`))
	all := []*replica{a, b}
	exchange(all)
	b.wall = max(a.wall, b.wall) + 10
	a.wall = b.wall + 10
	b.must(write(t, fabric.Update, "c", "k", `{"x":1}`))
	a.must(write(t, fabric.Update, "c", "k", `{"y":1}`))
	states := func() (out string) {
		b.wall = a.wall
		for range 3 {
			exchange(all)
			for _, r := range all {
				r.wall += 10
				r.renew()
			}
			a.learn(all) // advances a's watermark, up to which the ordered feed delivers
		}
		feed := a.orderedFeed("start", "c")
		feed.IncludeStates()
		for _, m := range drainOrdered(t, feed) {
			ch := m.Changes[0]
			out += fmt.Sprintf("%v %s>%s; ", ch.Before != nil && ch.After != nil, ch.Before, ch.After)
		}
		return out
	}
	if got, want := states(), `true >{"x":0,"y":0}; true {"x":0,"y":1}>{"x":1,"y":1}; true {"x":0,"y":0}>{"x":0,"y":1}; `; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	a.crash()
	if got, want := states(), "false >; false >; false >; "; got != want {
		t.Errorf("after a restart: %s", got)
	}
}
