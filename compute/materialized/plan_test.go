package materialized_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/value"
)

func TestPlans(t *testing.T) {
	t.Parallel()
	const keyedByResult = "incremental, with the keys of a full refresh"
	for text, wantReason := range map[string]string{
		`FOR o IN orders RETURN o`: "",
		`FOR o IN orders FILTER o.n > 1 LET x = o.n * 2 SORT x RETURN {x}`:               "",
		`FOR o IN orders RETURN {_key: o._key, n: o.n}`:                                  "",
		`LET rate = 1.19 FOR o IN orders FOR i IN o.items RETURN i.price * rate`:         "",
		`FOR o IN orders RETURN (FOR i IN o.items FILTER i.n > 1 RETURN i)`:              "",
		`FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {_key: city, n}`: "",
		`FOR o IN orders COLLECT AGGREGATE s = SUM(o.n) RETURN s`:                        "",
		`FOR o IN orders RETURN DISTINCT o.city`:                                         "",
		`FOR o IN orders RETURN {_key: CONCAT(o.city, o.n)}`:                             keyedByResult,
		`FOR o IN orders COLLECT c = o.city, n = o.n RETURN {_key: c}`:                   keyedByResult,
		`FOR o IN orders LIMIT 10 RETURN o`:                                              keyedByResult,
		`FOR o IN orders FOR p IN people FILTER p._key == o.by RETURN p`:                 keyedByResult,
		`FOR o IN orders FOR p IN orders RETURN [o, p]`:                                  "equality",
		`FOR o IN orders RETURN LENGTH(FOR p IN people RETURN 1)`:                        "subquery",
		`FOR o IN orders COLLECT c = o.city INTO rows RETURN rows`:                       "INTO",
		`FOR o IN orders COLLECT c = o.city AGGREGATE ns = PUSH(o.n) RETURN ns`:          "PUSH",
		`FOR o IN orders COLLECT c = o.city AGGREGATE m = MEDIAN(o.n) RETURN m`:          "MEDIAN",
		`FOR o IN orders COLLECT c = o.city RETURN DISTINCT 1`:                           keyedByResult,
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
		case wantReason == "" || wantReason == keyedByResult:
			if p.Circuit == nil || p.HasSourceKeys() != (wantReason == "") {
				t.Errorf("%s: HasSourceKeys is %v, the refresh reason is %q", text, p.HasSourceKeys(), p.RefreshReason)
			}
		case p.Circuit != nil || !strings.Contains(p.RefreshReason, wantReason):
			t.Errorf("%s: the refresh reason is %q; want a reason with %s", text, p.RefreshReason, wantReason)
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
