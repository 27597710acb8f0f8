package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestUniqueKeyOverAPlainIndexRefusesDuplicates(t *testing.T) {
	t.Parallel()
	for _, spec := range []fabric.IndexSpec{{Fields: []string{"a", "b"}}, {Fields: []string{"a", "b"}, Sparse: true}, {Fields: []string{"a", "b", "c"}}} {
		f := openRunning(t, memory.New(memory.Options{}), configOf(1))
		spec.Type = "persistent"
		_, _, err := f.CreateIndex(t.Context(), "c", spec)
		noError(t, err)
		if coll, _ := f.Collection("c"); !coll.Indexes[0].Ready {
			t.Fatal("the scan cannot use the index")
		}
		d, err := f.Promises().Declare(nil, new(value.Lazy(`{"unique":[["a","b"]]}`)))
		noError(t, err)
		commit(t, f, put(t, "c", "1", `{"a":1,"b":1}`), put(t, "c", "2", `{"a":1,"b":2}`), put(t, "c", "3", `{"a":1.0,"b":1,"c":1}`))
		if err := f.Promises().CheckDeclaration(t.Context(), "c", &d); fabric.CodeOf(err) != fabric.InvariantBroken {
			t.Errorf("%+v: a declaration over duplicates: %v", spec, err)
		}
		commit(t, f, put(t, "c", "3", `{"a":1}`), put(t, "c", "4", `{"a":1}`)) // missing values are no duplicates
		noError(t, f.Promises().CheckDeclaration(t.Context(), "c", &d))
	}
}
