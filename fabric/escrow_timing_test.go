package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/value"
)

// BenchmarkDecrement decrements a bounded and an unbounded counter in one document. The disk is in memory, so it measures CPU time.
func BenchmarkDecrement(b *testing.B) {
	for name, declaration := range map[string]string{"plain": `{"type":"counter"}`, "bounded": `{"type":"counter","min":0}`} {
		b.Run(name, func(b *testing.B) {
			db, err := pebble.Open("data", pebble.Options{FS: disk.Memory()})
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = db.Close() }()
			f, err := founded(b.Context(), db)
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			create(b, f, "items", map[string]value.Value{"stock": parse(b, declaration)})
			item := parse(b, `{"name":"a chair","price":129.5,"colour":"red","size":{"width":45,"height":90},"tags":["wood","garden"],"about":"It stands outside and inside."}`)
			commit(b, f, fabric.NewWrite(fabric.Insert, "items", "a", item.With("stock", value.Int(1<<40))))
			b.ReportAllocs()
			for left := int64(1<<40 - 1); b.Loop(); left-- {
				commit(b, f, fabric.NewWrite(fabric.Update, "items", "a", value.Object(value.Member{Name: "stock", Value: value.Int(left)})))
			}
		})
	}
}
