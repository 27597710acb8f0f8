package matview_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// BenchmarkBuild measures the initial build of a grouping query over existing documents. One operation is one document.
func BenchmarkBuild(b *testing.B) {
	machine := env.Real()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: machine, Options: fabric.Options{Number: 1}})
	if err == nil {
		err = f.Create(b.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here", Address: "a:1"})
	}
	if err == nil {
		_, err = f.CreateCollection(b.Context(), fabric.CollectionSpec{Name: "orders", Type: fabric.DocumentCollection}, nil)
	}
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	for from := 0; from < b.N; from += 1000 {
		var writes []fabric.Write
		for i := from; i < min(from+1000, b.N); i++ {
			writes = append(writes, fabric.NewWrite(fabric.Insert, "orders", fmt.Sprint("o", i), value.Object(
				value.Member{Name: "city", Value: value.String(fmt.Sprint("c", i%500))}, value.Member{Name: "total", Value: value.Int(int64(i % 97))})))
		}
		if _, err := f.Commit(b.Context(), fabric.Transaction{Writes: writes}); err != nil {
			b.Fatal(err)
		}
	}
	v := matview.New(matview.Config{Fabric: f, Area: "test", Clock: machine.Clock, Queries: query.New(query.Config{Clock: machine.Clock, Random: machine.Rand})})
	defer v.Close()
	b.ReportAllocs()
	b.ResetTimer()
	d := matview.Definition{Query: `FOR o IN orders COLLECT city = o.city AGGREGATE n = COUNT(), s = SUM(o.total), m = MAX(o.total) RETURN {city, n, s, m}`}
	if err := matview.Define(b.Context(), f, "per_city", d); err != nil {
		b.Fatal(err)
	}
	v.Notify()
	if err := v.AwaitBuilt(b.Context(), "per_city"); err != nil {
		b.Fatal(err)
	}
}
