package guard_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// fixture is an in-memory fabric with the unguarded row store through which queries read it.
type fixture struct {
	testing.TB
	f     *fabric.Fabric
	store *rowset.Store
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	db := memory.New(memory.Options{})
	f, err := fabric.Open(fabric.Config{Name: "test", DB: db, Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = f.Close()
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	w := &fixture{t, f, rowset.New(f, rowset.Options{})}
	w.check(f.Create(context.Background(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here", Address: "a:1"}))
	return w
}

func (w *fixture) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// collection creates a collection with a persistent index on each of the given fields.
func (w *fixture) collection(name string, indexed ...string) {
	w.Helper()
	w.createCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection})
	for _, field := range indexed {
		_, _, err := w.f.CreateIndex(context.Background(), name, fabric.IndexSpec{Name: "by_" + field, Type: "persistent", Fields: []string{field}})
		w.check(err)
	}
}

func (w *fixture) createCollection(spec fabric.CollectionSpec) {
	w.Helper()
	_, err := w.f.CreateCollection(context.Background(), spec, nil)
	w.check(err)
}

func (w *fixture) put(collection, key, text string) {
	w.Helper()
	_, err := w.f.Commit(context.Background(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, key, mustParse(w, text))}})
	w.check(err)
}

func (w *fixture) fill(collection string, n int, doc func(i int) string) {
	w.Helper()
	for i := 0; i < n; {
		var t fabric.Transaction
		for ; i < n && len(t.Writes) < 1000; i++ {
			t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, collection, fmt.Sprintf("k%06d", i), mustParse(w, doc(i))))
		}
		_, err := w.f.Commit(context.Background(), t)
		w.check(err)
	}
}

// rightsOf builds rights from caller attributes and roles, all given as JSON.
func rightsOf(t testing.TB, attributes string, roles ...string) *policy.Rights {
	t.Helper()
	var list []policy.Role
	for _, text := range roles {
		r, err := policy.ParseRole(mustParse(t, text))
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, r)
	}
	r, err := policy.Make(list, mustParse(t, attributes))
	if err != nil {
		t.Fatal(err)
	}
	return r
}
