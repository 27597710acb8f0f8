package plan

// Data table: like rulePlans, for the rules that choose how collections are read and joined.
var accessPlans = []struct{ rule, query, with, without string }{
	{"interchange-adjacent-enumerations", "FOR x IN big FOR y IN d FILTER y.u == 1 FILTER x.a == y.a RETURN x", `
			FOR y IN d  /* index persistent unique: u == 1; reads a; no document */
			  FOR x IN big  /* full scan; reads a; filter x.a == y.a; by hash if cheaper: [x.a] */
			    RETURN x`, `
			FOR x IN big  /* full scan */
			  FOR y IN d  /* index persistent unique: u == 1; reads a; no document; filter x.a == y.a */
			    RETURN x`},
	{"legacy-searches", "FOR x IN NEAR(d, 50, 8, 5) FILTER x.a == 1 RETURN x", `
			FOR x IN d  /* index geo place: distance from [8,50] && nearest first; limit 5 */
			  LIMIT 5
			  FILTER x.a == 1
			  RETURN x`, `
			FOR x IN NEAR("d", 50, 8, 5)
			  FILTER x.a == 1
			  RETURN x`},
	{"legacy-searches", "FOR x IN FULLTEXT(d, 'text', 'fox') RETURN x", `
			FOR x IN d  /* index fulltext words: words "fox" */
			  RETURN x`, `
			FOR x IN FULLTEXT("d", "text", "fox")
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x.a == 1 && x.b > 2 && x.b <= @x && x.c == 3 RETURN x", `
			FOR x IN d  /* index persistent ab: a == 1 && b > 2 && b <= @x; reads c; filter x.c == 3 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads a, b, c; filter x.a == 1 && x.b > 2 && x.b <= @x && x.c == 3 */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x._key IN @list RETURN x", `
			FOR x IN d  /* index primary: _key IN @list */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads _key; filter x._key IN @list */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x._id == 'd/1' RETURN x", `
			FOR x IN d  /* index primary: _id == "d/1" */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads _id; filter x._id == "d/1" */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x.h.x == @x RETURN x", `
			FOR x IN d  /* index hash h: h.x == @x */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads h.x; filter x.h.x == @x */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER (x.a == 1 && x.b == 2) || x.s == 3 RETURN x", `
			FOR x IN d  /* index persistent ab: a == 1 && b == 2 or index skiplist s: s == 3; reads a, b, s; filter x.a == 1 && x.b == 2 || x.s == 3 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads a, b, s; filter x.a == 1 && x.b == 2 || x.s == 3 */
			  RETURN x`},
	{"-use-indexes", "FOR x IN d FILTER x.a == 1 || x.zz == 3 RETURN x", `
			FOR x IN d  /* full scan; reads a, zz; filter x.a == 1 || x.zz == 3 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads a, zz; filter x.a == 1 || x.zz == 3 */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER 'v' IN x.tags RETURN x", `
			FOR x IN d  /* index persistent tags: tags[*] == "v" */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads tags; filter "v" IN x.tags */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER 'v' IN x.p[*].name && x.q > 1 RETURN x", `
			FOR x IN d  /* index persistent names: p[*].name == "v" && q > 1 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads p, q; filter "v" IN x.p[*].name && x.q > 1 */
			  RETURN x`},
	{"-use-indexes", "FOR x IN d FILTER x.q > 1 RETURN x", `
			FOR x IN d  /* full scan; reads q; filter x.q > 1 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads q; filter x.q > 1 */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x.s LIKE 'abc%' RETURN x", `
			FOR x IN d  /* index skiplist s: s >= "abc" && s < "abd"; reads s; filter x.s LIKE "abc%" */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads s; filter x.s LIKE "abc%" */
			  RETURN x`},
	{"-use-indexes", "FOR x IN d FILTER x.s LIKE '1%' RETURN x", `
			FOR x IN d  /* full scan; reads s; filter x.s LIKE "1%" */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads s; filter x.s LIKE "1%" */
			  RETURN x`},
	{"-use-indexes", "FOR x IN d FILTER x.sp == null RETURN x", `
			FOR x IN d  /* full scan; reads sp; filter x.sp == null */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads sp; filter x.sp == null */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x.sp >= @x RETURN x", `
			FOR x IN d  /* index persistent sparse: sp >= @x, all if @x is null; reads sp; filter x.sp >= @x */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads sp; filter x.sp >= @x */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x.sp > @x RETURN x", `
			FOR x IN d  /* index persistent sparse: sp > @x */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads sp; filter x.sp > @x */
			  RETURN x`},
	{"use-indexes", "FOR x IN c FOR y IN e FILTER y._from == x._id RETURN y._to", `
			FOR x IN c  /* full scan; reads _id; no document */
			  FOR y IN e  /* index edge edge: _from == x._id; covering; reads _to */
			    RETURN y._to`, `
			FOR x IN c  /* full scan; reads _id; no document */
			  JOIN x._id == y._from  /* by hash */ WITH (
			      FOR y IN e  /* full scan; reads _from, _to; no document */
			    RETURN y._to`},
	{"use-indexes", "FOR x IN d OPTIONS {indexHint: 's', forceIndexHint: true} FILTER x.a == 1 && x.s == 2 RETURN x", `
			FOR x IN d  /* index skiplist s: s == 2; reads a; filter x.a == 1 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads a, s; filter x.a == 1 && x.s == 2 */
			  RETURN x`},
	{"use-indexes", "FOR x IN d FILTER x._key > @x SORT x._key LIMIT 10 RETURN x", `
			FOR x IN d  /* index primary: _key > @x; limit 10 */
			  LIMIT 10
			  RETURN x`, `
			FOR x IN d  /* full scan; reads _key; filter x._key > @x; limit 10 */
			  LIMIT 10
			  RETURN x`},
	{"hash-join", "FOR x IN c RETURN {x, all: (FOR y IN small FILTER y.v == x.v && y.w > 1 RETURN y.w)}", `
			FOR x IN c  /* full scan */
			  LET subquery1 = (
			      JOIN x.v == y.v  /* by hash */ WITH (
			          FOR y IN small  /* full scan; reads v, w; no document; filter y.w > 1 */
			        RETURN y.w
			  RETURN {"x": x, "all": subquery1}`, `
			FOR x IN c  /* full scan */
			  LET subquery1 = (
			      FOR y IN small  /* full scan; reads v, w; no document; filter y.v == x.v && y.w > 1 */
			        RETURN y.w
			  RETURN {"x": x, "all": subquery1}`},
	{"geo-index", "FOR x IN d FILTER GEO_DISTANCE([8, 50], x.loc) <= 1000 RETURN [x, GEO_DISTANCE([8, 50], x.loc)]", `
			FOR x IN d  /* index geo place: distance from [8,50] <= 1000 && distance = distance; filter distance <= 1000 */
			  RETURN [x, distance]`, `
			FOR x IN d  /* full scan; reads loc; filter GEO_DISTANCE([8,50], x.loc) <= 1000 */
			  RETURN [x, GEO_DISTANCE([8,50], x.loc)]`},
	{"geo-index", "FOR x IN d SORT DISTANCE(x.lat, x.lon, 50, 8) LIMIT 10 RETURN x", `
			FOR x IN d  /* index geo pair: distance from [8,50] && nearest first && distance = distance; limit 10 */
			  LIMIT 10
			  RETURN x`, `
			FOR x IN d  /* full scan */
			  SORT DISTANCE(x.lat, x.lon, 50, 8)  /* only the first 10 */
			  LIMIT 10
			  RETURN x`},
	{"geo-index", "FOR x IN d FILTER GEO_CONTAINS(@x, x.loc) RETURN x", `
			FOR x IN d  /* index geo place: contains @x; reads loc; filter GEO_CONTAINS(@x, x.loc) */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads loc; filter GEO_CONTAINS(@x, x.loc) */
			  RETURN x`},
	{"geo-index", "FOR x IN d LET far = GEO_DISTANCE(x.loc, @x) FILTER far > 10 && far < 100 SORT far RETURN far", `
			FOR _ IN d  /* index geo place: distance from @x > 10 < 100 && nearest first && distance = distance; no document */
			  LET far = distance
			  FILTER far > 10
			  FILTER far < 100
			  RETURN far`, `
			FOR x IN d  /* full scan; reads loc; no document */
			  LET far = GEO_DISTANCE(x.loc, @x)
			  FILTER far > 10
			  FILTER far < 100
			  SORT far
			  RETURN far`},
	{"use-index-for-sort", "FOR x IN d SORT x.s DESC LIMIT 10 RETURN x", `
			FOR x IN d  /* index skiplist s in order; backwards; limit 10 */
			  LIMIT 10
			  RETURN x`, `
			FOR x IN d  /* full scan */
			  SORT x.s DESC  /* only the first 10 */
			  LIMIT 10
			  RETURN x`},
	{"use-index-for-sort", "FOR x IN d FILTER x.a == 1 SORT x.a, x.b, x.c RETURN x", `
			FOR x IN d  /* index persistent ab: a == 1 */
			  SORT x.a, x.b, x.c  /* 2 sorted already */
			  RETURN x`, `
			FOR x IN d  /* index persistent ab: a == 1 */
			  SORT x.a, x.b, x.c
			  RETURN x`},
	{"use-index-for-sort", "FOR x IN d FILTER x.a == 1 SORT x.b DESC RETURN x", `
			FOR x IN d  /* index persistent ab: a == 1; backwards */
			  RETURN x`, `
			FOR x IN d  /* index persistent ab: a == 1 */
			  SORT x.b DESC
			  RETURN x`},
	{"use-index-for-sort", "FOR x IN c SORT x._key DESC RETURN x", `
			FOR x IN c  /* full scan; backwards */
			  RETURN x`, `
			FOR x IN c  /* full scan */
			  SORT x._key DESC
			  RETURN x`},
	{"use-index-for-sort", "FOR x IN d SORT x.a, x.b DESC LIMIT 1 RETURN x", `
			FOR x IN d  /* index persistent ab in order */
			  SORT x.a, x.b DESC  /* only the first 1; 1 sorted already */
			  LIMIT 1
			  RETURN x`, `
			FOR x IN d  /* full scan */
			  SORT x.a, x.b DESC  /* only the first 1 */
			  LIMIT 1
			  RETURN x`},
	{"series-range", "FOR p IN ts FILTER p.host == 'h' && p.time >= 1000 && p.time < @x && p.load > 1 RETURN p.load", `
			FOR p IN ts  /* series; host == "h"; time >= 1000 && time < AS_TIME(@x, "ms", "<"); reads load; filter p.load > 1 */
			  RETURN p.load`, `
			FOR p IN ts  /* series; reads host, load, time; filter p.host == "h" && p.time >= 1000 && p.time < AS_TIME(@x, "ms", "<") && p.load > 1 */
			  RETURN p.load`},
	{"series-range", "FOR p IN ts FILTER DATE_TIMESTAMP(p.time) >= DATE_TIMESTAMP('2024-01-01') RETURN p.load", `
			FOR p IN ts  /* series; time >= 1704067200000; reads load */
			  RETURN p.load`, `
			FOR p IN ts  /* series; reads load, time; filter DATE_TIMESTAMP(p.time) >= 1704067200000 */
			  RETURN p.load`},
	{"use-rollups", "FOR p IN ts FILTER p.host == 'h' COLLECT t = TIME_BUCKET(p.time, '1d') AGGREGATE a = AVG(p.load), l = MAX(p.temp) RETURN [t, a, l]", `
			FOR t IN ts  /* series; host == "h"; kept roll-up 1h: a = AVERAGE(load) l = MAX(temp) */
			  SORT t
			  RETURN [t, a, l]`, `
			FOR p IN ts  /* series; host == "h"; reads load, temp, time */
			  COLLECT t = TIME_BUCKET(p.time, "1d") AGGREGATE a = AVG(p.load), l = MAX(p.temp)  /* method hash */
			  SORT t
			  RETURN [t, a, l]`},
	{"-use-rollups", "FOR p IN ts COLLECT t = TIME_BUCKET(p.time, '1h') AGGREGATE l = LAST(p.load, p.time) RETURN [t, l]", `
			FOR p IN ts  /* series; reads load, time */
			  COLLECT t = TIME_BUCKET(p.time, "1h") AGGREGATE l = LAST([p.load, p.time])  /* method hash */
			  SORT t
			  RETURN [t, l]`, `
			FOR p IN ts  /* series; reads load, time */
			  COLLECT t = TIME_BUCKET(p.time, "1h") AGGREGATE l = LAST([p.load, p.time])  /* method hash */
			  SORT t
			  RETURN [t, l]`},
	{"use-rollups", "FOR p IN ts COLLECT t = TIME_BUCKET(p.time, '10s') AGGREGATE a = AVG(p.load) RETURN [t, a]", `
			FOR t IN ts  /* series; runs of points: a = AVERAGE(load) */
			  SORT t
			  RETURN [t, a]`, `
			FOR p IN ts  /* series; reads load, time */
			  COLLECT t = TIME_BUCKET(p.time, "10s") AGGREGATE a = AVG(p.load)  /* method hash */
			  SORT t
			  RETURN [t, a]`},
	{"count-only", "FOR x IN c COLLECT WITH COUNT INTO n RETURN n", `
			LET n = COUNT(c)
			RETURN n`, `
			FOR _ IN c  /* full scan; no document */
			  COLLECT WITH COUNT INTO n  /* method count */
			  RETURN n`},
	{"count-only", "FOR x IN c COLLECT AGGREGATE n = LENGTH(1) RETURN n", `
			LET n = COUNT(c)
			RETURN n`, `
			FOR _ IN c  /* full scan; no document */
			  COLLECT AGGREGATE n = LENGTH(1)  /* method hash */
			  RETURN n`},
	{"collect-sorted", "FOR x IN d FILTER x.a == 1 COLLECT b = x.b WITH COUNT INTO n RETURN [b, n]", `
			FOR x IN d  /* index persistent ab: a == 1; covering; reads b */
			  COLLECT b = x.b WITH COUNT INTO n  /* method sorted */
			  RETURN [b, n]`, `
			FOR x IN d  /* index persistent ab: a == 1; covering; reads b */
			  COLLECT b = x.b WITH COUNT INTO n  /* method hash */
			  SORT b
			  RETURN [b, n]`},
	{"collect-sorted", "FOR x IN d COLLECT s = x.s WITH COUNT INTO n RETURN [s, n]", `
			FOR x IN d  /* index skiplist s in order; covering; reads s */
			  COLLECT s = x.s WITH COUNT INTO n  /* method sorted */
			  RETURN [s, n]`, `
			FOR x IN d  /* full scan; reads s; no document */
			  COLLECT s = x.s WITH COUNT INTO n  /* method hash */
			  SORT s
			  RETURN [s, n]`},
	{"collect-sorted", "FOR x IN c COLLECT s = x.s INTO g OPTIONS {method: 'sorted'} RETURN [s, g]", `
			FOR x IN c  /* full scan */
			  SORT x.s
			  COLLECT s = x.s INTO g = {x}  /* method sorted */
			  RETURN [s, g]`, `
			FOR x IN c  /* full scan */
			  COLLECT s = x.s INTO g = {x}  /* method hash */
			  SORT s
			  RETURN [s, g]`},
	{"hash-join", "FOR x IN c FOR y IN small FILTER x.a == y.b && y.c > 1 && y.d > x.d RETURN [x.k, y.k]", `
			FOR x IN c  /* full scan; reads a, d, k; no document */
			  JOIN x.a == y.b  /* by hash */ WITH (
			      FOR y IN small  /* full scan; reads b, c, d, k; no document; filter y.c > 1 */
			    FILTER y.d > x.d
			    RETURN [x.k, y.k]`, `
			FOR y IN small  /* full scan; reads b, c, d, k; no document; filter y.c > 1 */
			  FOR x IN c  /* full scan; reads a, d, k; no document; filter x.a == y.b && y.d > x.d */
			    RETURN [x.k, y.k]`},
	{"hash-join", "FOR x IN c FOR y IN d FILTER x.a == y.s RETURN [x.k, y.k]", `
			FOR y IN d  /* full scan; reads k, s; no document */
			  JOIN y.s == x.a  /* by hash */ WITH (
			      FOR x IN c  /* full scan; reads a, k; no document */
			    RETURN [x.k, y.k]`, `
			FOR x IN c  /* full scan; reads a, k; no document */
			  FOR y IN d  /* index skiplist s: s == x.a; reads k; no document */
			    RETURN [x.k, y.k]`},
	{"limit-scans", "FOR x IN c FILTER x.a > 1 LIMIT @x, 5 RETURN x", `
			FOR x IN c  /* full scan; reads a; filter x.a > 1; limit @x + 5 */
			  LIMIT @x, 5
			  RETURN x`, `
			FOR x IN c  /* full scan; reads a; filter x.a > 1 */
			  LIMIT @x, 5
			  RETURN x`},
	{"index-covering", "FOR x IN d FILTER x.a == 1 RETURN {b: x.b, k: x._key}", `
			FOR x IN d  /* index persistent ab: a == 1; covering; reads _key, b */
			  RETURN {"b": x.b, "k": x._key}`, `
			FOR x IN d  /* index persistent ab: a == 1; reads _key, b; no document */
			  RETURN {"b": x.b, "k": x._key}`},
	{"index-covering", "FOR x IN e FILTER x._to == 'c/1' RETURN x._from", `
			FOR x IN e  /* index edge edge: _to == "c/1"; covering; reads _from */
			  RETURN x._from`, `
			FOR x IN e  /* index edge edge: _to == "c/1"; reads _from; no document */
			  RETURN x._from`},
	{"use-indexes", "FOR x IN d FILTER x.u == @x LIMIT 1 RETURN x", `
			FOR x IN d  /* index persistent unique: u == @x; limit 1 */
			  LIMIT 1
			  RETURN x`, `
			FOR x IN d  /* full scan; reads u; filter x.u == @x; limit 1 */
			  LIMIT 1
			  RETURN x`},
	{"-use-indexes", "FOR x IN d OPTIONS {disableIndex: true} FILTER x.a == 1 RETURN x", `
			FOR x IN d  /* full scan; reads a; filter x.a == 1 */
			  RETURN x`, `
			FOR x IN d  /* full scan; reads a; filter x.a == 1 */
			  RETURN x`},
	{"-use-indexes", "FOR x IN d FILTER x.a == RAND() RETURN x", `
			FOR x IN d  /* full scan */
			  FILTER x.a == RAND()
			  RETURN x`, `
			FOR x IN d  /* full scan */
			  FILTER x.a == RAND()
			  RETURN x`},
	{"-interchange-adjacent-enumerations", "FOR x IN big FOR y IN d FILTER RAND() > x.a FILTER y.u == 1 RETURN x", `
			FOR x IN big  /* full scan */
			  FOR y IN d  /* full scan; reads u; no document */
			    FILTER RAND() > x.a
			    FILTER y.u == 1
			    RETURN x`, `
			FOR x IN big  /* full scan */
			  FOR y IN d  /* full scan; reads u; no document */
			    FILTER RAND() > x.a
			    FILTER y.u == 1
			    RETURN x`},
}
