package materialized_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

func TestPlans(t *testing.T) {
	t.Parallel()
	for text, because := range map[string]string{
		`FOR o IN orders RETURN o`: "",
		`FOR o IN orders FILTER o.n > 1 LET x = o.n * 2 SORT x RETURN {x}`:               "",
		`FOR o IN orders RETURN {_key: o._key, n: o.n}`:                                  "",
		`LET rate = 1.19 FOR o IN orders FOR i IN o.items RETURN i.price * rate`:         "",
		`FOR o IN orders RETURN (FOR i IN o.items FILTER i.n > 1 RETURN i)`:              "",
		`FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {_key: city, n}`: "",
		`FOR o IN orders COLLECT AGGREGATE s = SUM(o.n) RETURN s`:                        "",
		`FOR o IN orders RETURN DISTINCT o.city`:                                         "",
		`FOR o IN orders RETURN {_key: CONCAT(o.city, o.n)}`:                             "_key",
		`FOR o IN orders COLLECT c = o.city, n = o.n RETURN {_key: c}`:                   "_key",
		`FOR o IN orders LIMIT 10 RETURN o`:                                              "LIMIT",
		`FOR o IN orders FOR p IN people FILTER p._key == o.by RETURN p`:                 "several",
		`FOR o IN orders FOR p IN orders RETURN [o, p]`:                                  "several",
		`FOR o IN orders RETURN LENGTH(FOR p IN people RETURN 1)`:                        "several",
		`FOR o IN orders COLLECT c = o.city INTO rows RETURN rows`:                       "INTO",
		`FOR o IN orders COLLECT c = o.city AGGREGATE ns = PUSH(o.n) RETURN ns`:          "PUSH",
		`FOR o IN orders COLLECT c = o.city AGGREGATE m = MEDIAN(o.n) RETURN m`:          "MEDIAN",
		`FOR o IN orders COLLECT c = o.city RETURN DISTINCT 1`:                           "DISTINCT",
		`FOR o IN orders FILTER o.at > DATE_NOW() - 1000 RETURN o`:                       "time",
		`FOR o IN orders RETURN DOCUMENT(o.by)`:                                          "function",
		`FOR v IN 1..2 OUTBOUND "people/a" knows RETURN v`:                               "edges",
		`RETURN 1`: "loop",
		`FOR o IN orders WINDOW {preceding: 1} AGGREGATE s = SUM(o.n) RETURN s`: "WINDOW",
	} {
		p, err := materialized.Analyse(text)
		switch {
		case err != nil:
			t.Errorf("%s: %v", text, err)
		case because == "" && (p.Source != "orders" || p.RefreshReason != ""):
			t.Errorf("%s has to run again, because %s", text, p.RefreshReason)
		case because != "" && (p.Source != "" || !strings.Contains(p.RefreshReason, because)):
			t.Errorf("%s: source %q, because %q; want a reason with %s", text, p.Source, p.RefreshReason, because)
		}
	}
	for text, want := range map[string]string{
		`FOR o IN orders REMOVE o IN orders`:           "writes",
		`FOR o IN orders RETURN RAND()`:                "each time",
		`RETURN CALL("RAND")`:                          "CALL",
		`FOR o IN orders RETURN CURRENT_USER()`:        "depends on the caller",
		`FOR o IN orders FILTER o.n == @n RETURN o`:    "parameter",
		`FOR o IN orders FILTER`:                       "syntax",
		"RETURN '" + strings.Repeat("x", 70_000) + "'": "longer",
	} {
		if _, err := materialized.Analyse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v; want an error with %s", text, err, want)
		}
	}
}

func TestGroupKeys(t *testing.T) {
	t.Parallel()
	str, number := value.String, value.Int
	long := strings.Repeat("x", 300)
	seen := map[string]string{}
	for want, values := range map[string][]value.Value{
		"all": {}, "Berlin": {str("Berlin")}, "New%20York": {str("New York")}, "7": {number(7)}, "'7'": {str("7")}, "null": {value.Null()}, "'null'": {str("null")},
		"''": {str("")}, "''7''": {str("'7'")}, "12:30": {str("12:30")}, "a%3Ab:c": {str("a:b"), str("c")}, "a:b%3Ac": {str("a"), str("b:c")},
		"2024:Oslo": {number(2024), str("Oslo")}, "%5B1%5D": {value.Array(number(1))}, "'%5B1%5D'": {str("[1]")}, "": {str(long)}, " ": {str(long + "x")},
	} {
		key := materialized.GroupKey(values)
		if len(want) > 1 && key != want {
			t.Errorf("%v has the key %s, want %s", values, key, want)
		}
		if other, taken := seen[key]; taken || len(key) > 254 {
			t.Errorf("%v and %s have the key %s", values, other, key)
		}
		seen[key] = fmt.Sprint(values)
	}
}

// Totals from which values were taken are those of the values that are left, to the last digit.
func TestTotalsForget(t *testing.T) {
	t.Parallel()
	random := env.Seeded(1)
	below := func(n int) int { return int(random.Uint64() % uint64(n)) }
	for range 300 {
		numbers := func() value.Value {
			switch below(6) {
			case 0:
				return value.Null()
			case 1:
				return value.Int(int64(random.Uint64()))
			case 2:
				return value.Float(float64(below(1000)) / 1024 * 1e-9)
			}
			return value.Int(int64(below(100) - 50))
		}
		for _, function := range []string{"LENGTH", "SUM", "AVERAGE", "MIN", "MAX", "MEDIAN"} {
			total := materialized.NewAggregate(function)
			var kept, gone []value.Value
			for range 1 + below(8) {
				kept = append(kept, numbers())
			}
			for range below(8) {
				gone = append(gone, numbers())
			}
			for _, v := range append(append([]value.Value{}, gone...), kept...) {
				total.Add(v)
			}
			for _, v := range gone {
				total.Remove(v)
			}
			total2 := materialized.ReadAggregate(function, parse(t, total.Value().String()))
			total2.Stale = total.Stale
			if total2.Stale {
				renewal := total2.Recompute()
				for _, v := range kept {
					renewal.Add(v)
				}
				renewal.Done(&total2)
			}
			f, _ := fn.LookupAggregate(function)
			want := f.New()
			for _, v := range kept {
				want.Add(v)
			}
			got := total2.Result(int64(len(kept)))
			if near := value.Equal(got, want.Result()) || close(got, want.Result()); !near {
				t.Fatalf("%s of %v, without %v: %v, want %v", function, kept, gone, got, want.Result())
			}
		}
	}
}

// close allows the last digit of doubles: the aggregate of the query adds them with a compensation, and not exactly.
func close(a, b value.Value) bool {
	x, y := a.Float64(), b.Float64()
	return a.Kind() == value.KindNumber && b.Kind() == value.KindNumber && (x-y)*(x-y) <= x*x*1e-30
}

func parse(t *testing.T, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}
