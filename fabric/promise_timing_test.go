package fabric_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/value"
)

// BenchmarkPromises measures the cost of constraints (promises) for upserts: none, single-writer documents, and a unique key.
// The writer owns all documents and unique values. The disk is in memory.
func BenchmarkPromises(b *testing.B) {
	for _, c := range []struct {
		name string
		schema.Promises
	}{{name: "none"}, {"strong", schema.Promises{Home: schema.HomeDocument}}, {"unique", schema.Promises{Unique: [][]string{{"email"}}}}} {
		b.Run(c.name, func(b *testing.B) {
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
			c.Owner = 1
			if _, err := f.CreateCollection(b.Context(), fabric.CollectionSpec{Name: "p", Type: 2, Extra: map[string]string{schema.ExtraPromises: c.Text()}}, nil); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			b.ResetTimer()
			for i := range b.N {
				doc := value.Object(value.Member{Name: "email", Value: value.String(fmt.Sprint("e", i))}, value.Member{Name: "n", Value: value.Int(int64(i))})
				w := fabric.NewWrite(fabric.Upsert, "p", fmt.Sprintf("k%04d", i%1000), doc)
				if _, err := f.Commit(b.Context(), fabric.Transaction{Writes: []fabric.Write{w}}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
