package fabric_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
	"github.com/selvedge-db/selvedge/value"
)

// declareAndAwait takes the steps of a request that declares invariants, at the only location of a fabric.
func declareAndAwait(t testing.TB, f *fabric.Fabric, collection, invariants string) {
	t.Helper()
	parsed := parse(t, invariants)
	d, err := f.Promises().Declare(nil, &parsed)
	if err == nil {
		err = f.Promises().CheckDeclaration(t.Context(), collection, &d)
	}
	if err == nil {
		err = f.SchemaUpdate(t.Context(), fabric.SetProperties(collection, fabric.Properties{Declaration: &d}))
	}
	if err != nil {
		t.Fatal(err)
	}
	f.SetStable(f.Seen())
	f.Promises().AwaitActive(t.Context(), collection)
	c, _ := f.Collection(collection)
	for _, s := range c.States() {
		if !s.Active {
			t.Fatalf("not active: %+v", s)
		}
	}
}

// awaitQuiet waits until the store has finished its flushes and compactions.
func awaitQuiet(b *testing.B) {
	for last := time.Duration(0); env.ProcessorTime()-last > 20*time.Millisecond; {
		last = env.ProcessorTime()
		_ = env.Sleep(b.Context(), env.Real().Clock, 2*time.Second)
	}
}

// BenchmarkDeclare measures the processor time of an index, a unique key and a reference over 200,000 documents of 600 bytes. It
// includes their removal.
func BenchmarkDeclare(b *testing.B) {
	const orders, customers = 200_000, 20_000
	f := openWith(b, b.TempDir(), pebble.Options{CacheBytes: 256 << 20, Records: recordcache.New(32<<20, layout.DocumentKeys{})})
	random := rand.New(rand.NewPCG(1, 2))
	load := func(collection string, n int) {
		create(b, f, collection, nil)
		var writes []fabric.Write
		for i := range n {
			var note strings.Builder
			for note.Len() < 490 {
				fmt.Fprintf(&note, "word%d ", random.IntN(1000))
			}
			doc := value.Object().With("customer", value.String(fmt.Sprintf("k%07d", random.IntN(customers)))).
				With("email", value.String(fmt.Sprintf("%x@example.com", random.Uint64()))).
				With("note", value.String(note.String())).With("total", value.Int(random.Int64N(1e6)))
			if writes = append(writes, fabric.NewWrite(fabric.Insert, collection, fmt.Sprintf("k%07d", i), doc)); len(writes) == 1000 {
				commit(b, f, writes...)
				writes = nil
			}
		}
	}
	load("customers", customers)
	load("orders", orders)
	measure := func(name string, job, undo func(b *testing.B)) {
		b.Run(name, func(b *testing.B) {
			awaitQuiet(b)
			began := env.ProcessorTime()
			for b.Loop() {
				job(b)
				undo(b)
			}
			awaitQuiet(b)
			b.ReportMetric(float64((env.ProcessorTime()-began).Milliseconds())/float64(b.N), "cpu-ms/op")
		})
	}
	declare := func(invariants string) func(*testing.B) {
		return func(b *testing.B) { declareAndAwait(b, f, "orders", invariants) }
	}
	measure("index", func(b *testing.B) {
		if _, _, err := f.CreateIndex(b.Context(), "orders", fabric.IndexSpec{Name: "total", Type: "persistent", Fields: []string{"total"}}); err != nil {
			b.Fatal(err)
		}
	}, func(b *testing.B) {
		if err := f.SchemaUpdate(b.Context(), fabric.DropIndex("orders", "total", new(fabric.Index))); err != nil {
			b.Fatal(err)
		}
	})
	measure("unique", declare(`{"unique":[["email"]]}`), declare(`{"unique":[]}`))
	measure("reference", declare(`{"reference":{"customer":"customers"}}`), declare(`{"reference":{}}`))
}
