package api

import (
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// A bulk call that is retried with the same idempotency key records the version vector of the original writes, as a single write does, so that it can wait until other locations have them.
func TestBulkRetryRecordsOriginalCommits(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil); err != nil {
		t.Fatal(err)
	}
	s := &Service{limits: Limits{Parallel: 2, Items: 10}}
	for _, n := range []int{1, 3} {
		elements := make([]value.Value, n)
		for i := range elements {
			elements[i] = value.Object()
		}
		write := func() clock.Vector {
			c := Call{Identity: access.Identity{Tenant: "t", User: "u"}, Fabric: f, Idempotency: string(rune('a' + n))}
			o := DefaultWriteOptions()
			if items, err := s.WriteMany(t.Context(), &c, OpInsert, "c", elements, &o); err != nil || items[0].Err != nil {
				t.Fatal(err, items)
			}
			return c.replayed
		}
		if v := write(); len(v) > 0 {
			t.Errorf("the first call of %d items replays %s", n, v)
		}
		if v := write(); len(v) == 0 {
			t.Errorf("the second call of %d items replays nothing", n)
		}
	}
}
