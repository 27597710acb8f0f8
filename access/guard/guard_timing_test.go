package guard_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// BenchmarkRowRule compares a role's row condition with the same filter written in the query, alternating between them in one
// run. The ratio should stay below 1.2 where both use an index; a scan evaluates the condition twice.
func BenchmarkRowRule(b *testing.B) {
	w := newFixture(b)
	w.collection("orders", "owner")
	w.fill("orders", 20_000, func(i int) string {
		return fmt.Sprintf(`{"owner":"u%d","amount":%d,"status":"open","created":"2025-01-01T00:00:00Z","items":[{"sku":"a%d","n":1},{"sku":"b","n":2}]}`, i%200, i%977, i)
	})
	w.collection("plain")
	w.fill("plain", 2000, func(i int) string {
		return fmt.Sprintf(`{"owner":"u%d","amount":%d,"status":"open","created":"2025-01-01T00:00:00Z"}`, i%20, i%977)
	})
	limited := guard.Store(w.store, rightsOf(b, `{"user":"u7"}`, `{"rows":{"*":"d.owner == @user"}}`))
	engine := query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)})
	user := value.Object(value.Member{Name: "u", Value: value.String("u7")})
	for _, c := range []struct {
		name, withRule, withFilter string
		rows                       int
	}{
		{"Documents", "FOR d IN orders RETURN d", "FOR d IN orders FILTER d.owner == @u RETURN d", 100},
		{"Projection", "FOR d IN orders SORT d.amount LIMIT 10 RETURN d.amount", "FOR d IN orders FILTER d.owner == @u SORT d.amount LIMIT 10 RETURN d.amount", 10},
		{"Count", "RETURN LENGTH(FOR d IN orders RETURN 1)", "RETURN LENGTH(FOR d IN orders FILTER d.owner == @u RETURN 1)", 1},
		{"Scan", "FOR d IN plain RETURN d", "FOR d IN plain FILTER d.owner == @u RETURN d", 100},
	} {
		b.Run(c.name, func(b *testing.B) {
			var took [2][]time.Duration
			timeQuery := func(which int, r query.Request) {
				begun := time.Now()
				x, err := engine.Start(b.Context(), r)
				if err != nil {
					b.Fatal(err)
				}
				if _, n, _, err := x.Next(context.Background(), nil, 1000); err != nil || n != c.rows {
					b.Fatal(n, err)
				}
				if err := x.Close(); err != nil {
					b.Fatal(err)
				}
				took[which] = append(took[which], time.Since(begun))
			}
			for b.Loop() {
				timeQuery(0, query.Request{Text: c.withRule, Store: limited, Fabric: "f"})
				timeQuery(1, query.Request{Text: c.withFilter, Bind: user, Store: rows.Store(w.store), Fabric: "f"})
			}
			// Use the first quartile, which is insensitive to other load on the machine.
			var typical [2]float64
			for i, list := range took {
				slices.Sort(list)
				typical[i] = float64(list[len(list)/4])
			}
			b.ReportMetric(typical[0]/typical[1], "rule/hand")
			b.ReportMetric(typical[1], "ns/hand")
		})
	}
}
