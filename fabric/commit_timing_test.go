package fabric_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/value"
)

// BenchmarkCommit inserts small documents. The disk is in memory, so it measures the commit's CPU time without syncs.
func BenchmarkCommit(b *testing.B) {
	for _, writers := range []int{1, 64} {
		b.Run(fmt.Sprintf("writers=%d", writers), func(b *testing.B) {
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
			document := value.Object(value.Member{Name: "n", Value: value.Int(1)})
			b.ReportAllocs()
			b.ResetTimer()
			var wait sync.WaitGroup
			for w := range writers {
				wait.Go(func() {
					for i := w; i < b.N; i += writers {
						insert := fabric.NewWrite(fabric.Insert, "c", fmt.Sprintf("k%09d", i), document)
						if _, err := f.Commit(b.Context(), fabric.Transaction{Writes: []fabric.Write{insert}}); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wait.Wait()
		})
	}
}
