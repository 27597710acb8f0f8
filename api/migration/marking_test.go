package migration

import (
	"context"
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// plainDatabase has transactions, but runs no migrations.
type plainDatabase struct {
	Database
	fabric *fabric.Fabric
}

type plainTx struct {
	Tx
	tx *fabric.Tx
}

func (t plainTx) Storage() *fabric.Tx { return t.tx }

func (d plainDatabase) Transact(ctx context.Context, do func(Tx) error) error {
	tx, err := d.fabric.Begin(fabric.TxOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err = do(plainTx{tx: tx}); err == nil {
		_, err = tx.Commit(ctx, fabric.TxCommit{})
	}
	return err
}

// The test also has the stored forms of a sweep and of a report.
func TestGapIsClosedOnce(t *testing.T) {
	t.Parallel()
	must := func(_ any, err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	must(nil, err)
	defer func() { must(nil, f.Close()) }()
	must(nil, f.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
	must(nil, reserved.Ensure(ctx, f, fabric.LateWritesCollection))
	must(f.CreateCollection(ctx, fabric.CollectionSpec{Name: "a", Type: fabric.DocumentCollection,
		Extra: map[string]string{schema.ExtraVersions: `{"migrated":true,"deferred":[{"region":"","level":0}]}`}}, nil))
	coll, _ := f.Collection("a")
	r, sweep := &Runner{Fabric: f, DB: plainDatabase{fabric: f}}, gap{Below: 1, id: fabric.LateWrites{Of: coll}.SweptKey(0), sweep: true}
	erased := fabric.Erasure{Subjects: []string{region.RecordKey("eu:ana")}}.SubjectSet("eu")
	if err := EraseMarkers(ctx, f, erased); !errors.Is(err, ErrNotYet) {
		t.Errorf("an erasure does not wait for the gap: %v", err)
	}
	must(nil, r.closeGap(ctx, coll, sweep))
	must(nil, EraseMarkers(ctx, f, erased))
	must(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "a", "migrated", value.Object())}}))
	if err := r.closeGap(ctx, coll, sweep); !errors.Is(err, ErrNotYet) {
		t.Errorf("the closed gap is closed again: %v", err)
	}
	must(nil, r.transact(ctx, func(tx Tx) error {
		return errors.Join(putReport(tx.Storage(), coll, "x", 1, Skip{"m", "a", failed}), putRecord(tx.Storage(), "sweeping:"+sweep.id, sweepState{Key: "x"}))
	}))
	v, got := f.View(), ""
	defer func() { _ = v.Close() }()
	must(nil, v.Each(fabric.LateWritesCollection, "", false, func(d fabric.Document) bool { got += d.Key + string(d.Text) + "\n"; return true }))
	const want = `left:773232abe9343f0e:2d711642b726b04401627ca9fbac32f5:d7d27c6d{"key":"x","level":1,"migration":"m","reason":"it fails on them"}
sweeping:swept:773232abe9343f0e:0{"json":"{\"key\":\"x\"}"}
swept:773232abe9343f0e:0{"json":"{}"}
`
	if got != want {
		t.Errorf("got %s", got)
	}
}
