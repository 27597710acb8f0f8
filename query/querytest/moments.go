package querytest

import "strings"

// timeMeanings returns queries with their expected results, on the time series of World, whose points 0 to 3 are a minute
// apart from 2030-01-31T12:00Z. Each query runs on the series with ISO times and on the one
// with milliseconds.
func timeMeanings() []Meaning {
	var out []Meaning
	for _, m := range timeQueries {
		for _, name := range []string{"texts", "numbers"} {
			out = append(out, Meaning{Query: strings.ReplaceAll(m.Query, "points", name), Result: m.Result})
		}
	}
	return out
}

var timeQueries = []Meaning{
	// Every form that a write accepts denotes the same instant.
	{`FOR p IN points FILTER p.at == "2030-01-31T12:01:00.000Z" RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at == "2030-01-31T12:01:00Z" RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at == "2030-01-31T12:01" RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at == "2030-01-31 12:01:00.0004" RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at == "2030-01-31T14:01:00+02:00" RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at == "2030-01-31t07:01:00,000-0500" RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at == 1896091260000 RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER "2030-01-31T12:01Z" == p.at RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER p.at != "2030-01-31T12:01Z" RETURN p.v`, `[0,2,3]`},
	{`FOR p IN points FILTER NOT (p.at == "2030-01-31T12:01Z") RETURN p.v`, `[0,2,3]`},

	// Ranges, with their ends.
	{`FOR p IN points FILTER p.at >= "2030-01-31T12:01:00Z" AND p.at < "2030-01-31T12:03:00Z" RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER "2030-01-31T12:01:00Z" < p.at && p.at <= 1896091380000 RETURN p.v`, `[2,3]`},
	{`FOR p IN points FILTER p.at > "2030-01-31T13:01:00+01:00" RETURN p.v`, `[2,3]`},
	{`FOR p IN points FILTER p.at >= 1896091260000 AND p.at <= "2030-01-31T12:02" RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER p.at >= 1896091260000.5 RETURN p.v`, `[2,3]`},
	{`FOR p IN points FILTER p.at < 1896091260000.5 RETURN p.v`, `[0,1]`},
	{`FOR p IN points FILTER p.at > 1896091259999.5 AND p.at <= 1896091320000.5 RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER p.at == 1896091260000.5 RETURN p.v`, `[]`},
	{`FOR p IN points FILTER p.at < 1e300 AND p.at > -1e300 RETURN p.v`, `[0,1,2,3]`},
	{`FOR p IN points FILTER p.at > 1e300 OR p.at < -1e300 OR p.at == 1e300 RETURN p.v`, `[]`},
	{`FOR p IN points FILTER IN_RANGE(p.at, "2030-01-31T12:01Z", "2030-01-31T12:03Z", true, false) RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER IN_RANGE(p.at, 1896091259999.5, 1896091320000.5) RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER IN_RANGE(p.at, 1896091200000.5, 1896091379999.5, true, true) RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER IN_RANGE(p.at, 1896091259999.5, 1896091320000.5, p.v < 0, p.v < 0) RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER IN_RANGE(p.at, 1896091200000.5, 1896091379999.5, p.v < 9, p.v < 9) RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER IN_RANGE(p.at, 1896091260000, "2030-01-31T12:03Z", p.v < 9, p.v < 0) RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER p.at >= "2030-01-31T12" AND p.at >= "2030-01" AND p.at > "2030" AND p.at < "2031" RETURN p.v`, `[0,1,2,3]`},
	{`FOR p IN points FILTER p.at >= "2030-02-01" RETURN p.v`, `[]`},

	// Arrays.
	{`FOR p IN points FILTER p.at IN ["2030-01-31T12:01Z", 1896091320000, "soon", null] RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER p.at NOT IN ["2030-01-31T12:01Z", 1896091320000, "soon"] RETURN p.v`, `[0,3]`},
	{`FOR p IN points FILTER p.at == "2030-01-31T12:01Z" OR p.at == 1896091380000 RETURN p.v`, `[1,3]`},
	{`FOR p IN points FILTER ["2030-01-31T12:01Z", "2030-01-31T12:02Z"] ANY == p.at RETURN p.v`, `[1,2]`},
	{`FOR p IN points FILTER ["2030-01-31T12:01Z", "2030-01-31T12:02Z"] ALL < p.at RETURN p.v`, `[3]`},
	{`FOR p IN points FILTER POSITION(["2030-01-31T12:01Z"], p.at) RETURN p.v`, `[1]`},
	{`LET ts = (FOR p IN points RETURN p.at) RETURN ["2030-01-31T12:01Z" IN ts, ts ANY > "2030-01-31T12:03Z", ts ALL >= "2030-01-31T12:00Z", ts[0] == 1896091200000]`,
		`[[true,false,true,true]]`},
	{`LET ts = (FOR p IN points RETURN p) RETURN ts[* FILTER CURRENT.at > "2030-01-31T12:01Z"].v`, `[[2,3]]`},
	{`FOR p IN points FILTER [p.m, p.at] == ["a", "2030-01-31T12:01Z"] RETURN p.v`, `[1]`},
	{`FOR p IN points FILTER MATCHES(p, [{at: "2030-01-31T12:01Z"}, {m: "a", at: 1896091320000}]) RETURN p.v`, `[1,2]`},

	// Other types keep their order. An omitted bound is null.
	{`FOR p IN points FILTER p.at >= null AND p.at > false RETURN p.v`, `[0,1,2,3]`},
	{`FOR p IN points FILTER p.at == null OR p.at < true RETURN p.v`, `[]`},

	// A string that is not a time sorts as usual: after numbers, and alphabetically among strings.
	{`FOR p IN points FILTER p.at == "soon" RETURN p.v`, `[]`},
	{`FOR p IN points FILTER p.at < "soon" RETURN p.v`, `[0,1,2,3]`},
	{`FOR p IN points FILTER p.at >= "soon" RETURN p.v`, `[]`},
	{`FOR p IN points FILTER "2030-02-31" > p.at RETURN p.v`, `[0,1,2,3]`},
	{`FOR p IN points FILTER p.at != "" RETURN p.v`, `[0,1,2,3]`},
	{`FOR p IN texts FILTER p.at >= "" AND p.at < "~" AND p.at >= "2030-01-31T12:0" RETURN p.v`, `[0,1,2,3]`},

	// Joins with dates in documents, which an index stores in another form, and joins with another series.
	{`FOR p IN points FOR d IN visits FILTER d.on == p.at RETURN [p.v, d._key]`, `[[0,"0"],[1,"1"],[2,"2"]]`},
	{`FOR d IN visits FOR p IN points FILTER p.at == d.on RETURN [p.v, d._key]`, `[[0,"0"],[1,"1"],[2,"2"]]`},
	{`FOR d IN visits FILTER d._key IN ["0", "1"] FOR p IN points FILTER p.at > d.on SORT d._key, p.v RETURN [d._key, p.v]`,
		`[["0",1],["0",2],["0",3],["1",2],["1",3]]`},
	{`FOR p IN points FOR q IN texts FILTER q.at == p.at RETURN [p.v, q.v]`, `[[0,0],[1,1],[2,2],[3,3]]`},
	{`FOR p IN points FOR q IN numbers FILTER q.at < p.at AND p.v == 2 RETURN q.v`, `[0,1]`},

	// Times keep their form through variables.
	{`FOR p IN points LET t = p.at FILTER t >= "2030-01-31T12:02Z" RETURN p.v`, `[2,3]`},
	{`FOR p IN points LET o = {t: p.at} SORT p.v DESC FILTER o.t >= "2030-01-31T12:02Z" RETURN p.v`, `[3,2]`},
	{`FOR x IN (FOR p IN points RETURN {at: p.at, w: p.v}) FILTER x.at == "2030-01-31T12:02Z" RETURN x.w`, `[2]`},
	{`LET last = FIRST(FOR p IN points SORT p.at DESC LIMIT 1 RETURN p.at) RETURN last == "2030-01-31T12:03Z"`, `[true]`},
	{`LET from = "2030-01-31T12:02Z" FOR p IN points FILTER p.at >= from RETURN p.v`, `[2,3]`},
	{`FOR p IN points FILTER DATE_TIMESTAMP(p.at) >= "2030-01-31T12:02Z" RETURN p.v`, `[2,3]`},
	{`FOR p IN points FILTER DATE_TRUNC(p.at, "hour") == "2030-01-31T12:00Z" RETURN p.v`, `[0,1,2,3]`},

	// Groups and aggregates, with and without roll-ups.
	{`FOR p IN points FILTER p.at >= "2030-01-31T13:01:00+01:00" COLLECT b = TIME_BUCKET(p.at, "2m") AGGREGATE s = SUM(p.v) SORT b RETURN [DATE_TIMESTAMP(b), s]`,
		`[[1896091200000,1],[1896091320000,5]]`},
	{`FOR p IN points COLLECT b = TIME_BUCKET(p.at, "2m") AGGREGATE s = SUM(p.v) FILTER b == "2030-01-31T12:02Z" RETURN s`, `[5]`},
	{`FOR p IN points COLLECT m = p.m AGGREGATE first = MIN(p.at), last = MAX(p.at) RETURN [first == "2030-01-31T12:00Z", last <= 1896091380000]`, `[[true,true]]`},
	{`FOR p IN points COLLECT m = p.m INTO g RETURN g[* FILTER CURRENT.p.at == "2030-01-31T12:03Z"].p.v`, `[[3]]`},
	{`LET one = 1 FOR p IN points COLLECT at = p.at SORT at FILTER at < "2030-01-31T12:01Z" RETURN one`, `[1]`},
}
