package fabric_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

func TestFoldingDoesNotRereadABacklog(t *testing.T) {
	t.Parallel()
	all := []*replica{newReplica(t, "a", 1), newReplica(t, "b", 2)}
	a, b := all[0], all[1]
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2}, nil))
	a.join(b)
	for _, content := range []string{`{"n":1,"m":1}`, `{"n":2,"m":1}`} {
		var writes []fabric.Write
		for i := range 1500 {
			writes = append(writes, put(t, "docs", fmt.Sprint(i), content))
		}
		a.must(writes...)
	}
	a.upkeep()
	// b lacks these writes, but its own keep moving the stable vector.
	for i := range 3 {
		b.must(put(t, "docs", fmt.Sprint("b", i), `{}`))
		a.pull(b, b.self, 100)
		a.learn(all)
		var more bool
		a.do(func() (err error) { more, err = a.core.Upkeep(a.wall); return err })
		if more && i > 0 {
			t.Fatal("upkeep reads more than one round of records that it cannot fold")
		}
		a.upkeep()
	}
	exchange(all)
	a.learn(all)
	a.upkeep()
	if left := a.bytesInSpace(layout.NewKeys(3).Space(nil, layout.Folding)); left > 0 {
		t.Errorf("the queue still has %d bytes", left)
	}
}
