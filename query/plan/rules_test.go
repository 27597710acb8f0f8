package plan

import (
	"slices"
	"strings"
	"testing"
)

// Data table: queries with their plans, and the plans when the rule is off. A leading - says that the rule must leave
// the query alone.
var rulePlans = []struct{ rule, query, with, without string }{
	{"fold-constants", "FOR x IN c FILTER x.a == 1 + 2 * 3 && x.b == UPPER('ab') RETURN x", `
			FOR x IN c  /* full scan; reads a, b; filter x.a == 7 && x.b == "AB" */
			  RETURN x`, `
			FOR x IN c  /* full scan; reads a, b; filter x.a == 1 + 2 * 3 && x.b == UPPER("ab") */
			  RETURN x`},
	{"-fold-constants", "RETURN 1 / 0", `
			RETURN 1 / 0`, `
			RETURN 1 / 0`},
	{"fold-constants", "FOR x IN c FILTER !(x.a < 3) RETURN true ? x.a : x.b", `
			FOR x IN c  /* full scan; reads a; no document; filter x.a >= 3 */
			  RETURN x.a`, `
			FOR x IN c  /* full scan; reads a, b; no document; filter !(x.a < 3) */
			  RETURN true ? x.a : x.b`},
	{"inline-subqueries", "FOR x IN (FOR y IN d FILTER y.a == 1 RETURN {b: y.b, s: y.s}) FILTER x.b > 2 RETURN x.s", `
			FOR y IN d  /* index persistent ab: a == 1 && b > 2; reads s; no document */
			  RETURN y.s`, `
			LET subquery1 = (
			    FOR y IN d  /* index persistent ab: a == 1 && b > 2; reads b, s; no document */
			      RETURN {"b": y.b, "s": y.s}
			FOR x IN subquery1
			  RETURN x.s`},
	{"-inline-subqueries", "FOR z IN c FOR x IN (FOR y IN d SORT y.s LIMIT 3 RETURN y) RETURN x", `
			LET subquery1 = (
			    FOR y IN d  /* index skiplist s in order; limit 3 */
			      LIMIT 3
			      RETURN y
			FOR _ IN c  /* full scan; no document */
			  FOR x IN subquery1
			    RETURN x`, `
			LET subquery1 = (
			    FOR y IN d  /* index skiplist s in order; limit 3 */
			      LIMIT 3
			      RETURN y
			FOR _ IN c  /* full scan; no document */
			  FOR x IN subquery1
			    RETURN x`},
	{"inline-calculations", "FOR x IN d LET o = {a: x.a, b: x.b} FILTER o.a == 1 RETURN o.b", `
			FOR x IN d  /* index persistent ab: a == 1; covering; reads b */
			  RETURN x.b`, `
			FOR x IN d  /* full scan; reads a, b; no document */
			  LET o = {"a": x.a, "b": x.b}
			  FILTER o.a == 1
			  RETURN o.b`},
	{"inline-calculations", "FOR x IN d LET a = x.a LET one = 1 FILTER a == one RETURN x", `
			FOR x IN d  /* index persistent ab: a == 1 */
			  RETURN x`, `
			LET one = 1
			FOR x IN d  /* index persistent ab: a == 1 */
			  LET a = x.a
			  RETURN x`},
	{"split-filters", "FOR x IN c FOR y IN small FILTER x.a == 1 && y.b == x.b RETURN y", `
			FOR x IN c  /* full scan; reads a, b; no document; filter x.a == 1 */
			  JOIN x.b == y.b  /* by hash */ WITH (
			      FOR y IN small  /* full scan */
			    RETURN y`, `
			FOR x IN c  /* full scan; reads a, b; no document */
			  FOR y IN small  /* full scan; reads b; filter x.a == 1 && y.b == x.b; by hash if cheaper: [y.b] */
			    RETURN y`},
	{"replace-or-with-in", "FOR x IN d FILTER x.a == 1 || x.a == 2 || x.a IN [3, 4] RETURN x", `
			FOR x IN d  /* index persistent ab: a IN [1,2,3,4] */
			  RETURN x`, `
			FOR x IN d  /* index persistent ab: a == 1 or index persistent ab: a == 2 or index persistent ab: a IN [3,4]; reads a; filter x.a == 1 || x.a == 2 || x.a IN [3,4] */
			  RETURN x`},
	{"remove-redundant-filters", "FOR x IN c FILTER x.a == 1 FILTER x.a == 1 RETURN x", `
			FOR x IN c  /* full scan; reads a; filter x.a == 1 */
			  RETURN x`, `
			FOR x IN c  /* full scan; reads a; filter x.a == 1 && x.a == 1 */
			  RETURN x`},
	{"remove-unnecessary-filters", "FOR x IN c FILTER true FILTER x.a == 1 && x.a == 2 RETURN x", `
			FOR x IN c  /* full scan; reads a; filter x.a == 1 */
			  NOTHING
			  RETURN x`, `
			FILTER true
			FOR x IN c  /* full scan; reads a; filter x.a == 1 && x.a == 2 */
			  RETURN x`},
	{"remove-unnecessary-filters", "FOR x IN c FILTER x.a > 3 && x.a < 2 RETURN x", `
			FOR x IN c  /* full scan; reads a; filter x.a > 3 */
			  NOTHING
			  RETURN x`, `
			FOR x IN c  /* full scan; reads a; filter x.a > 3 && x.a < 2 */
			  RETURN x`},
	{"remove-unnecessary-calculations", "FOR x IN c LET unused = CONCAT(x.a, 'x') LET s = (FOR y IN d RETURN y) COLLECT g = x.g AGGREGATE m = MAX(x.b), n = COUNT() INTO rows RETURN [g, n]", `
			FOR x IN c  /* full scan; reads g; no document */
			  COLLECT g = x.g AGGREGATE n = COUNT()  /* method hash */
			  SORT g
			  RETURN [g, n]`, `
			LET s = (
			    FOR y IN d  /* full scan */
			      RETURN y
			FOR x IN c  /* full scan */
			  LET unused = CONCAT(x.a, "x")
			  COLLECT g = x.g AGGREGATE m = MAX(x.b), n = COUNT() INTO rows = {x, unused, s}  /* method hash */
			  SORT g
			  RETURN [g, n]`},
	{"move-filters-up", "FOR x IN c SORT x.b FOR y IN small LET z = y.v + x.v FILTER x.a == 1 FILTER z > 2 RETURN z", `
			FOR x IN c  /* full scan; reads a, b, v; no document; filter x.a == 1 */
			  SORT x.b
			  FOR y IN small  /* full scan; reads v; no document */
			    LET z = y.v + x.v
			    FILTER z > 2
			    RETURN z`, `
			FOR x IN c  /* full scan; reads a, b, v; no document */
			  SORT x.b
			  FOR y IN small  /* full scan; reads v; no document; filter x.a == 1 */
			    LET z = y.v + x.v
			    FILTER z > 2
			    RETURN z`},
	{"move-filters-up", "FOR x IN c COLLECT g = x.g WITH COUNT INTO n FILTER g > 3 FILTER n > 1 RETURN g", `
			FOR x IN c  /* full scan; reads g; no document; filter x.g > 3 */
			  COLLECT g = x.g WITH COUNT INTO n  /* method hash */
			  FILTER n > 1
			  SORT g
			  RETURN g`, `
			FOR x IN c  /* full scan; reads g; no document */
			  COLLECT g = x.g WITH COUNT INTO n  /* method hash */
			  SORT g
			  FILTER g > 3
			  FILTER n > 1
			  RETURN g`},
	{"-move-filters-up", "FOR x IN c SORT x.b LIMIT 10 FILTER x.a == 1 RETURN x", `
			FOR x IN c  /* full scan */
			  SORT x.b  /* only the first 10 */
			  LIMIT 10
			  FILTER x.a == 1
			  RETURN x`, `
			FOR x IN c  /* full scan */
			  SORT x.b  /* only the first 10 */
			  LIMIT 10
			  FILTER x.a == 1
			  RETURN x`},
	{"stop-subqueries", "FOR x IN c FILTER LENGTH(FOR y IN d FILTER y.s == x.s RETURN 1) > 0 RETURN FIRST(FOR y IN d RETURN y.b)", `
			LET subquery2 = (  /* at most 1 */
			    FOR y IN d  /* full scan; reads b; no document; limit 1 */
			      LIMIT 1
			      RETURN y.b
			FOR x IN c  /* full scan; reads s; no document */
			  LET subquery1 = (  /* at most 1 */
			      FOR _ IN d  /* index skiplist s: s == x.s; covering; limit 1 */
			        LIMIT 1
			        RETURN 1
			  FILTER LENGTH(subquery1) > 0
			  RETURN FIRST(subquery2)`, `
			LET subquery2 = (
			    FOR y IN d  /* full scan; reads b; no document */
			      RETURN y.b
			FOR x IN c  /* full scan; reads s; no document */
			  LET subquery1 = (
			      FOR _ IN d  /* index skiplist s: s == x.s; covering */
			        COLLECT WITH COUNT INTO count  /* method count */
			        RETURN count
			  FILTER subquery1[0] > 0
			  RETURN FIRST(subquery2)`},
	{"count-subqueries", "RETURN LENGTH(FOR x IN c FILTER x.a == 1 RETURN x)", `
			LET subquery1 = (
			    FOR x IN c  /* full scan; reads a; no document; filter x.a == 1 */
			      COLLECT WITH COUNT INTO count  /* method count */
			      RETURN count
			RETURN subquery1[0]`, `
			LET subquery1 = (
			    FOR x IN c  /* full scan; reads a; filter x.a == 1 */
			      RETURN x
			RETURN LENGTH(subquery1)`},
	{"remove-redundant-sorts", "FOR x IN c SORT x.a COLLECT WITH COUNT INTO n SORT n RETURN n", `
			LET n = COUNT(c)
			SORT n
			RETURN n`, `
			FOR x IN c  /* full scan; reads a; no document */
			  SORT x.a
			  COLLECT WITH COUNT INTO n  /* method count */
			  SORT n
			  RETURN n`},
	{"traversal-filters", "FOR v, e, p IN 1..5 OUTBOUND 'c/1' e FILTER p.edges[*].kind ALL == 'x' FILTER p.vertices[1].open == true FILTER LENGTH(p.edges) < 4 RETURN v", `
			FOR v IN 1..3 FROM "c/1" BY OUTBOUND e  /* dfs; vertices unique none; edges unique path; every edge: step.kind == "x"; vertex 1: step.open == true */
			  RETURN v`, `
			FOR v, p IN 1..5 FROM "c/1" BY OUTBOUND e  /* dfs; vertices unique none; edges unique path */
			  FILTER p.edges[*].kind ALL == "x"
			  FILTER p.vertices[1].open == true
			  FILTER LENGTH(p.edges) < 4
			  RETURN v`},
	{"move-calculations-up", "FOR x IN d FILTER x._key IN (FOR y IN small RETURN y.v) RETURN x", `
			LET subquery1 = (
			    FOR y IN small  /* full scan; reads v; no document */
			      RETURN y.v
			FOR x IN d  /* index primary: _key IN subquery1 */
			  RETURN x`, `
			FOR x IN d  /* full scan */
			  LET subquery1 = (
			      FOR y IN small  /* full scan; reads v; no document */
			        RETURN y.v
			  FILTER x._key IN subquery1
			  RETURN x`},
	{"move-calculations-up", "FOR x IN c LET s = (FOR y IN small RETURN y.v) FILTER x.v IN s RETURN x", `
			LET s = (
			    FOR y IN small  /* full scan; reads v; no document */
			      RETURN y.v
			FOR x IN c  /* full scan; reads v; filter x.v IN s */
			  RETURN x`, `
			FOR x IN c  /* full scan */
			  LET s = (
			      FOR y IN small  /* full scan; reads v; no document */
			        RETURN y.v
			  FILTER x.v IN s
			  RETURN x`},
	{"move-calculations-down", "FOR x IN c LET s = CONCAT(x.a, x.b) SORT x.v LIMIT 5 RETURN s", `
			FOR x IN c  /* full scan; reads a, b, v; no document */
			  SORT x.v  /* only the first 5 */
			  LIMIT 5
			  LET s = CONCAT(x.a, x.b)
			  RETURN s`, `
			FOR x IN c  /* full scan; reads a, b, v; no document */
			  LET s = CONCAT(x.a, x.b)
			  SORT x.v  /* only the first 5 */
			  LIMIT 5
			  RETURN s`},
	{"filter-early", "FOR x IN c FILTER x.a == 1 RETURN x", `
			FOR x IN c  /* full scan; reads a; filter x.a == 1 */
			  RETURN x`, `
			FOR x IN c  /* full scan */
			  FILTER x.a == 1
			  RETURN x`},
	{"sort-limit", "FOR x IN c SORT x.a LIMIT 10, 5 RETURN x", `
			FOR x IN c  /* full scan */
			  SORT x.a  /* only the first 15 */
			  LIMIT 10, 5
			  RETURN x`, `
			FOR x IN c  /* full scan */
			  SORT x.a
			  LIMIT 10, 5
			  RETURN x`},
	{"optimize-traversals", "FOR v, e, p IN 1..2 ANY 'c/1' e RETURN 1", `
			FOR v IN 1..2 FROM "c/1" BY ANY e  /* dfs; vertices unique none; edges unique path; vertices not read; edges not read */
			  RETURN 1`, `
			FOR v, e, p IN 1..2 FROM "c/1" BY ANY e  /* dfs; vertices unique none; edges unique path */
			  RETURN 1`},
	{"reduce-projections", "FOR x IN c FILTER x.a.b > 1 SORT x.a RETURN [x.a.c, x['d'], x._key]", `
			FOR x IN c  /* full scan; reads _key, a, d; no document; filter x.a.b > 1 */
			  SORT x.a
			  RETURN [x.a.c, x.d, x._key]`, `
			FOR x IN c  /* full scan; filter x.a.b > 1 */
			  SORT x.a
			  RETURN [x.a.c, x.d, x._key]`},
	{"-move-filters-up", "FOR x IN c FILTER RAND() > 0.5 SORT x.b FILTER x.a == RAND() RETURN x", `
			FOR x IN c  /* full scan */
			  FILTER RAND() > 0.5
			  SORT x.b
			  FILTER x.a == RAND()
			  RETURN x`, `
			FOR x IN c  /* full scan */
			  FILTER RAND() > 0.5
			  SORT x.b
			  FILTER x.a == RAND()
			  RETURN x`},
	{"inline-subqueries", "FOR x IN (FOR y IN c SORT y.b LIMIT 3 RETURN y) FILTER x.a == 1 RETURN x", `
			FOR y IN c  /* full scan */
			  SORT y.b  /* only the first 3 */
			  LIMIT 3
			  FILTER y.a == 1
			  RETURN y`, `
			LET subquery1 = (
			    FOR y IN c  /* full scan */
			      SORT y.b  /* only the first 3 */
			      LIMIT 3
			      FILTER y.a == 1
			      RETURN y
			FOR x IN subquery1
			  RETURN x`},
}

func TestRules(t *testing.T) {
	t.Parallel()
	tested := map[string]bool{"parallel-scan": true} // below
	for _, c := range slices.Concat(rulePlans, accessPlans, shortcutPlans, searchPlans) {
		rule, idle := strings.CutPrefix(c.rule, "-")
		tested[rule] = true
		compare(t, c.query, "with "+rule, outline(t, c.query), c.with)
		compare(t, c.query, "without "+rule, outline(t, c.query, "-"+rule), c.without)
		if fired := slices.Contains(build(t, c.query, nil).Rules, rule); fired == idle {
			t.Errorf("%s: the rule %s fired: %t, want %t", c.query, rule, fired, !idle)
		}
	}
	for _, r := range Rules() {
		if !tested[r.Name] {
			t.Errorf("rule %s has no test", r.Name)
		}
		if r.Doc == "" || !strings.HasSuffix(r.Doc, ".") {
			t.Errorf("rule %s: %q is no sentence", r.Name, r.Doc)
		}
	}
}
