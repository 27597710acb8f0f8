package plan

// Data table: like rulePlans, the plan of each query with and without one optimizer rule. Every bind parameter is 1.
var shortcutPlans = []struct{ rule, query, with, without string }{
	{"fold-parameters", "FOR x IN d FILTER @x == null || x.s == @x RETURN x", `
			FOR x IN d  /* index skiplist s: s == @x */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads s; filter @x == null || x.s == @x */
			  RETURN x`},
	{"count-groups", "FOR x IN c COLLECT a = x.a INTO g RETURN LENGTH(g)", `
			FOR x IN c  /* full scan; reads a; no document */
			  COLLECT a = x.a AGGREGATE gLength = LENGTH()  /* method hash */
			  SORT a
			  RETURN gLength`, `
			FOR x IN c  /* full scan */
			  COLLECT a = x.a INTO g = {x}  /* method hash */
			  SORT a
			  RETURN LENGTH(g)`},
	{"min-max-index", "FOR x IN d FILTER x.a == @x COLLECT AGGREGATE m = MAX(x.b) RETURN m", `
			LET subquery1 = (
			    FOR x IN d  /* index persistent ab: a == @x && b > null; backwards; covering; reads b; limit 1 */
			      LIMIT 1
			      RETURN x.b
			LET m = subquery1[0]
			RETURN m`, `
			FOR x IN d  /* index persistent ab: a == @x; covering; reads b */
			  COLLECT AGGREGATE m = MAX(x.b)  /* method hash */
			  RETURN m`},
	{"push-filters-into-subqueries", "FOR x IN (FOR y IN d RETURN DISTINCT y.s) FILTER x == 1 RETURN x", `
			LET subquery1 = (
			    FOR y IN d  /* index skiplist s: s == 1; covering; reads s */
			      DISTINCT unique = y.s
			      RETURN unique
			FOR x IN subquery1
			  RETURN x`, `
			LET subquery1 = (
			    FOR y IN d  /* full scan; reads s; no document */
			      DISTINCT unique = y.s
			      RETURN unique
			FOR x IN subquery1
			  FILTER x == 1
			  RETURN x`},
	{"hash-join-ranges", "FOR x IN c FOR y IN c FILTER x.e == y.e && x._key < y._key RETURN 1", `
			FOR x IN c  /* full scan; reads _key, e; no document */
			  FOR y IN c  /* index primary: _key > x._key; reads e; no document; filter x.e == y.e; by hash if cheaper: [y.e] */
			    RETURN 1`, `
			FOR x IN c  /* full scan; reads _key, e; no document */
			  FOR y IN c  /* index primary: _key > x._key; reads e; no document; filter x.e == y.e */
			    RETURN 1`},
	{"hash-join-lists", "FOR x IN @x FOR y IN @y FILTER y.a == x RETURN y", `
			FOR x IN @x
			  FOR y IN @y  /* by hash: y.a == x */
			    RETURN y`, `
			FOR x IN @x
			  FOR y IN @y
			    FILTER y.a == x
			    RETURN y`},
}
