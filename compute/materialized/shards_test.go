package materialized_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/materialized"
)

func TestSplitsByShard(t *testing.T) {
	t.Parallel()
	for rest, want := range map[string]bool{
		`RETURN {_key: o.mail}`:                                      true,
		`LET c = o.city COLLECT i = o.item, k = c RETURN {i, k}`:     true,
		`RETURN DISTINCT {c: o.city, i: o.item}`:                     true,
		`FOR s IN shops FILTER s.open AND s.town == o.city RETURN s`: true,
		`FOR s IN shops FILTER s.open OR s.town == o.city RETURN s`:  false,
		`FOR k IN keyed FILTER k._key == o.city RETURN k`:            false,
		`FOR p IN products RETURN p`:                                 false,
		`COLLECT c = LOWER(o.city) RETURN c`:                         false,
		`COLLECT c = o.city LIMIT 3 RETURN c`:                        false,
		`COLLECT c = o.city COLLECT WITH COUNT INTO n RETURN n`:      false,
		`COLLECT c = o.city WITH COUNT INTO n RETURN DISTINCT n`:     false,
		`COLLECT c = o.city RETURN (FOR p IN orders RETURN 1)`:       false,
		`COLLECT c = o.city RETURN LENGTH(orders)`:                   false,
	} {
		plan, err := materialized.Analyse("FOR o IN orders " + rest)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := plan.SplitsByShard(map[string]string{"orders": "city", "shops": "town", "keyed": "_key"}); got != want {
			t.Errorf("%s: %t", rest, got)
		}
	}
}
