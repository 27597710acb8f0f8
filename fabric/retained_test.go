package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

func TestTheLaterRetainedMessageWinsEachOfItsFields(t *testing.T) {
	t.Parallel()
	const name, later = "s-retained", `{"key":"k","value":{"on":false,"watts":1}}`
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{fabric.RetainsOption: "true"}}, nil))
	a.join(b)
	a.must(write(t, fabric.Upsert, name, "old", `{"key":"k","value":{"on":false,"watts":0}}`))
	agree(all)
	for _, key := range []string{"old", "new"} {
		a.must(write(t, fabric.Upsert, name, key, `{"key":"k","message":"AA==","payload":"AA==","properties":{"p":"q"},"value":{"on":true,"watts":7}}`))
		b.wall = max(a.wall, b.wall) + 100
		b.must(write(t, fabric.Upsert, name, key, later))
		agree(all)
		for _, r := range all {
			if got := r.text(name, key); got != later {
				t.Errorf("%s has %s under %s", r.name, got, key)
			}
		}
	}
}
