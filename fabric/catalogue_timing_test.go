package fabric_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/value"
)

// createMany creates collections from..to, many in one commit.
func createMany(b *testing.B, f *fabric.Fabric, from, to int) {
	b.Helper()
	const batch = 5000
	for ; from < to; from += batch {
		err := f.SchemaUpdate(b.Context(), func(s *schema.Schema) (writes []fabric.Write, err error) {
			for i := from; i < min(from+batch, to); i++ {
				one, err := fabric.CreateCollection(fabric.CollectionSpec{Name: fmt.Sprintf("idle%06d", i), Type: fabric.DocumentCollection}, nil)(s)
				if err != nil {
					return nil, err
				}
				writes = append(writes, one...)
			}
			return writes, nil
		})
		if err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCollections creates, alters and drops a collection among many idle ones. The disk is in memory, so it measures CPU time without syncs.
func BenchmarkCollections(b *testing.B) {
	for _, others := range []int{10, 1_000, 10_000, 50_000} {
		b.Run(fmt.Sprintf("others=%d", others), func(b *testing.B) {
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
			createMany(b, f, 0, others)
			counter := map[string]value.Value{"n": value.Object(value.Member{Name: "type", Value: value.String("counter")})}
			var took [3]time.Duration
			b.ResetTimer()
			for i := range b.N {
				name := fmt.Sprintf("new%09d", i)
				for step, change := range []fabric.SchemaChange{
					fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil),
					fabric.SetProperties(name, fabric.Properties{CRDT: counter}),
					fabric.DropCollection(name),
				} {
					began := time.Now()
					if err := f.SchemaUpdate(b.Context(), change); err != nil {
						b.Fatal(err)
					}
					took[step] += time.Since(began)
				}
			}
			for step, unit := range []string{"ns/create", "ns/declare", "ns/drop"} {
				b.ReportMetric(float64(took[step].Nanoseconds())/float64(b.N), unit)
			}
		})
	}
}

// BenchmarkIdleCollections measures the memory of an unused collection.
func BenchmarkIdleCollections(b *testing.B) {
	db, err := pebble.Open(b.TempDir(), pebble.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	f, err := founded(b.Context(), db)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	const idle = 50_000
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	for i := range b.N {
		createMany(b, f, i*idle, (i+1)*idle)
	}
	b.ReportMetric(float64(heap()-before)/float64(b.N*idle), "B/collection")
}
