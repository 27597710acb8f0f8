package function_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// failingReads is a store whose reads fail on demand.
type failingReads struct {
	kv.DB
	fail atomic.Bool
}

func (d *failingReads) Get(key []byte) ([]byte, bool, error) {
	if d.fail.Load() {
		return nil, false, errors.New("the read failed")
	}
	return d.DB.Get(key)
}

// A failed read must not be reported as "not found", because callers stop the work of a function that they believe was dropped.
func TestFailedReadIsNotReportedAsNotFound(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), &failingReads{DB: memory.New(memory.Options{})}
	in, err := fabric.Open(fabric.Config{Name: "shop", DB: db, Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = in.Close() }()
	if err := in.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: "demo/shop", Name: "fra"}); err != nil {
		t.Fatal(err)
	}
	f, code := function.Function{Name: "book"}, function.Code{Source: "export default () => 1"}
	f.Version = f.VersionID(code.Source)
	if _, err := function.Deploy(ctx, in, &f, &code); err != nil {
		t.Fatal(err)
	}
	if _, err := function.Find(ctx, in, "other"); !errors.Is(err, function.ErrNotFound) {
		t.Errorf("a function that does not exist: %v", err)
	}
	db.fail.Store(true)
	_, errFind := function.Find(ctx, in, f.Name)
	_, errVersion := function.Version(ctx, in, f.Name, f.Version)
	_, errCode := f.Code(ctx, in)
	for _, err := range []error{errFind, errVersion, errCode} {
		if err == nil || errors.Is(err, function.ErrNotFound) || errors.Is(err, function.ErrVersionNotFound) {
			t.Errorf("after a failed read: %v", err)
		}
	}
}
