package dispatchtest

import (
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
)

// fullScript is for a client that can reach all rows. Each section begins with the rows that the last one left.
func fullScript(l layout) []step {
	script := slices.Concat(documents(), manyDocuments(), keyValues(), atomicBatches(), pointsAndMessages(), queries(), transactions(), roles(), refusals())
	if l.isPlaced() {
		script = append(script, scopeErrors()...)
	}
	return append(script, truncations()...)
}

func documents() []step {
	return []step{
		do(Get, docs, `"$a1"`, "document-not-found"),
		do(Insert, docs, `{"_key":"$a1","n":1,"text":"é\n\"","deep":[{"x":null},9007199254740993,0.5]}`, `"$a1"`).keyed("insert"),
		do(Get, docs, `"$a1"`, `{"_key":"$a1","deep":[{"x":null},9007199254740993,0.5],"n":1,"text":"é\n\""}`),
		do(Insert, docs, `{"_key":"$a1"}`, "duplicate-key"),
		do(Insert, docs, `{"_key":"$a2"}`, "idempotency-key-reused").keyed("insert"),
		do(Replace, docs, `{"_key":"$a1","n":2}`, `"$a1"`).keyed("replace"),
		do(Update, docs, `{"_key":"$a1","m":3}`, `"$a1"`).keyed("update"),
		do(Get, docs, `"$a1"`, `{"_key":"$a1","m":3,"n":2}`).as(operator),
		do(Update, docs, `{"_key":"$b1","m":3}`, "document-not-found"),
		do(Remove, docs, `"$a1"`, `"$a1"`).keyed("remove"),
		do(Remove, docs, `"$a1"`, "document-not-found"),
		do(Get, "missing", `"$a1"`, "collection-not-found"),
	}
}

func manyDocuments() []step {
	return []step{
		do(Insert, docs, `[{"_key":"$b1","n":3},{"_key":"$a1"},5,{"_key":"$b1"},{"_key":"$a2","n":2},{"_key":"$b2"},{"_key":"$a3"}]`,
			`["$b1","$a1","bad-document","duplicate-key","$a2","$b2","$a3"]`).keyed("insert many").split(2),
		do(UpdateMany, docs, `[{"_key":"$b2","n":4},{"_key":"$b3"},{"_key":"$a1","n":1}]`, `["$b2","document-not-found","$a1"]`).keyed("update many").split(2),
		do(RemoveMany, docs, `["$a3"]`, `["$a3"]`).keyed("remove many").split(1),
		do(GetMany, docs, `["$b2","$a3","$a1"]`, `[{"_key":"$b2","n":4},"document-not-found",{"_key":"$a1","n":1}]`).split(2),
		do(GetMany, docs, `["$a1"]`, `[{"_key":"$a1","n":1}]`).regional(),
		do(Count, docs, "", "4").split(2),
		do(Count, docs, "", "4").split(2).as(operator),
		do(List, docs, `{"limit":3}`, `[{"_key":"$a1","n":1},{"_key":"$a2","n":2},{"_key":"$b1","n":3}]`).split(2),
		do(List, docs, `{"after":"$a2","limit":9}`, `[{"_key":"$b1","n":3},{"_key":"$b2","n":4}]`).split(2),
	}
}

func keyValues() []step {
	return []step{
		do(SetValues, pairs, `[{"_key":"$b1","value":[1]},{"_key":"$a1","value":"x"},{"_key":"$a2","value":2},{"_key":"$b2","value":3}]`,
			`["$b1","$a1","$a2","$b2"]`).keyed("set").split(2),
		do(GetValue, pairs, `"$b1"`, `{"_key":"$b1","value":[1]}`),
		do(GetValue, pairs, `"$b3"`, "key-not-found"),
		do(GetValues, pairs, `["$b1","$a3","$a1"]`, `[{"_key":"$b1","value":[1]},{"_key":"$a1","value":"x"}]`).split(2),
		do(ListKeys, pairs, `{"after":"$a1","limit":2}`, `["$a2","$b1"]`).split(2),
		do(RemoveValue, pairs, `"$a2"`, `"$a2"`).keyed("remove value"),
		do(RemoveValues, pairs, `["$b2","$a2"]`, `["$b2","key-not-found"]`).keyed("remove values").split(2),
		do(CountValues, pairs, "", "2").split(2),
	}
}

func atomicBatches() []step {
	return []step{
		do(Atomic, "", `[{"op":"insert","collection":"$docs","document":{"_key":"$a3"}},{"op":"kvset","collection":"$pairs","key":"$a1","value":7}]`,
			`["$a3","$a1"]`).keyed("atomic"),
		do(Atomic, "", `[{"op":"kvset","collection":"$pairs","key":"$a1","value":8},{"op":"insert","collection":"$docs","document":{"_key":"$a3"}}]`,
			"duplicate-key@1"),
		do(GetValue, pairs, `"$a1"`, `{"_key":"$a1","value":7}`),
		do(Atomic, "", `[{"op":"remove","collection":"$docs","key":"$a3"}]`, `["$a3"]`),
	}
}

func pointsAndMessages() []step {
	return []step{
		do(Points, series, `[{"site":"$b1","at":[1,2],"v":[1,2]},{"site":"$a1","at":[1],"v":[4]}]`, "3").keyed("points").split(2),
		do(Query, "", `{"query":"FOR p IN $series SORT p.v RETURN p.v"}`, `{"hasMore":false,"result":[1,2,4]}`).split(2),
		do(Publish, news, `[{"key":"$b1","value":1},{"key":"$a1","value":2},{"key":"$b1","value":3}]`, "3").keyed("publish").split(2),
		do(Count, news, "", "3").split(2),
	}
}

func queries() []step {
	const increment = `{"query":"FOR d IN $docs FILTER d._key == @key UPDATE d WITH {n: d.n + 10} IN $docs RETURN NEW.n","bindVars":{"key":"$b2"}}`
	return []step{
		do(Query, "", `{"query":"FOR d IN $docs SORT d.n DESC RETURN d.n","batchSize":3}`, `{"hasMore":true,"result":[4,3,2]}`).split(2),
		do(Next, "", "", `{"hasMore":false,"result":[1]}`),
		do(Query, "", `{"query":"FOR i IN 1..3 RETURN i * DOCUMENT('$docs/$a2').n","batchSize":1}`, `{"hasMore":true,"result":[2]}`).regional(),
		do(Next, "", "", `{"hasMore":true,"result":[4]}`),
		do(Close, "", "", ""),
		do(Next, "", "", "cursor-not-found"),
		do(Query, "", increment, `{"hasMore":false,"result":[14]}`).keyed("query").split(1),
		do(Get, docs, `"$b2"`, `{"_key":"$b2","n":14}`),
		do(Query, "", `{"query":"FOR d IN"}`, "query-parse"),
	}
}

func transactions() []step {
	return []step{
		do(Begin, "", `["$docs","$pairs"]`, "").regional(),
		do(Insert, docs, `{"_key":"$a3","n":5}`, `"$a3"`),
		do(SetValues, pairs, `[{"_key":"$a3","value":5}]`, `["$a3"]`),
		do(Get, docs, `"$a3"`, `{"_key":"$a3","n":5}`),
		do(Query, "", `{"query":"FOR d IN $docs FILTER d.n == 5 RETURN d._key"}`, `{"hasMore":false,"result":["$a3"]}`),
		do(Get, docs, `"$a3"`, "document-not-found").as(reader),
		do(Commit, "", "", ""),
		do(GetValue, pairs, `"$a3"`, `{"_key":"$a3","value":5}`).as(reader),
		do(Begin, "", `["$docs"]`, "").regional(),
		do(Remove, docs, `"$a3"`, `"$a3"`),
		do(Abort, "", "", ""),
		do(Remove, docs, `"$a3"`, `"$a3"`),
	}
}

// roles checks that the rules for rows and fields hold wherever a command or its parts run.
func roles() []step {
	const a1, b1 = `{"_key":"$a1","n":1,"team":"red"}`, `{"_key":"$b1","n":3,"team":"red"}`
	return []step{
		do(UpdateMany, docs, `[{"_key":"$a1","team":"red","secret":1},{"_key":"$b1","team":"red","secret":2}]`, `["$a1","$b1"]`).split(2),
		do(Get, docs, `"$b1"`, b1).as(clerk),
		do(Get, docs, `"$b2"`, "document-not-found").as(clerk),
		do(GetMany, docs, `["$b1","$a2"]`, `[`+b1+`,"document-not-found"]`).as(clerk).split(2),
		do(List, docs, `{"limit":9}`, `[`+a1+`,`+b1+`]`).as(clerk).split(2),
		do(Count, docs, "", "2").as(clerk).split(2),
		do(Query, "", `{"query":"FOR d IN $docs SORT d.n RETURN d"}`, `{"hasMore":false,"result":[`+a1+`,`+b1+`]}`).as(clerk).split(2),
		do(Insert, docs, `{"_key":"$a3","team":"blue"}`, "forbidden").as(clerk),
		do(UpdateMany, docs, `[{"_key":"$b2","n":0},{"_key":"$a1","n":0}]`, `["document-not-found","$a1"]`).as(clerk).split(2),
		do(Insert, docs, `{"_key":"$a3","team":"red"}`, `"$a3"`).as(clerk).keyed("insert"), // a restricted key has its own idempotency keys
	}
}

// refusals has requests with several faults each. The credential is checked first, then the tenant, the fabric, the rights, and last
// the argument and the region's policy.
func refusals() []step {
	return []step{
		refuse(impostor, Insert, "missing", "5", errcode.Unauthorized),
		refuse(stranger, Insert, "missing", "5", errcode.Forbidden),
		refuse(lost, Insert, "missing", "5", errcode.FabricNotFound),
		refuse(clerk, GetValue, pairs, `"mars:1"`, errcode.CollectionNotFound),
		refuse(clerk, CountValues, pairs, "", errcode.CollectionNotFound),
		refuse(clerk, RemoveMany, docs, `["$a1","$b1"]`, errcode.Forbidden),
		refuse(clerk, Truncate, docs, "", errcode.Forbidden),
		refuse(reader, Insert, docs, "5", errcode.Forbidden),
		refuse(reader, Remove, docs, `"mars:1"`, errcode.Forbidden),
		refuse(reader, UpdateMany, docs, `[{"_key":"$a1"},5]`, errcode.Forbidden),
		refuse(reader, SetValues, pairs, `[{"_key":"$a1"}]`, errcode.Forbidden),
		refuse(reader, TruncateValues, pairs, "", errcode.Forbidden),
		refuse(reader, Points, series, `[{"site":"$a1"}]`, errcode.Forbidden),
		refuse(reader, Publish, news, `[{"key":"mars:1","value":1}]`, errcode.Forbidden),
	}
}

func scopeErrors() []step {
	return []step{
		refuse(admin, Get, docs, `"$b1"`, errcode.WrongScope).regional(),
		refuse(admin, Atomic, "", `[{"op":"remove","collection":"$docs","key":"$a1"},{"op":"remove","collection":"$docs","key":"$b1"}]`, errcode.WrongScope+"@1"),
		do(Count, docs, "", "3").regional(),
	}
}

func truncations() []step {
	return []step{
		do(Count, docs, "", "5").split(2),
		do(Truncate, docs, "", "").keyed("truncate").split(2),
		do(Insert, docs, `{"_key":"$b1"}`, `"$b1"`),
		do(Truncate, docs, "", "").keyed("truncate").split(2),
		do(Count, docs, "", "1").split(2),
		do(TruncateValues, pairs, "", "").split(2),
		do(ListKeys, pairs, `{"limit":9}`, "[]").split(2),
	}
}

// seedRows writes what an outsider then tries to reach.
func seedRows() []step {
	return []step{
		do(Insert, docs, `[{"_key":"$a1","n":1},{"_key":"$b1","n":2}]`, `["$a1","$b1"]`),
		do(SetValues, pairs, `[{"_key":"$a1","value":1},{"_key":"$b1","value":2}]`, `["$a1","$b1"]`),
	}
}

func seededRowsAreUnchanged() []step {
	return []step{
		do(List, docs, `{"limit":9}`, `[{"_key":"$a1","n":1},{"_key":"$b1","n":2}]`),
		do(ListKeys, pairs, `{"limit":9}`, `["$a1","$b1"]`),
		do(Count, series, "", "0"),
		do(Count, news, "", "0"),
	}
}

// barredScript is for an outsider of regions that do not allow forwarding.
func barredScript(policy region.Policy) []step {
	const outside = "outside-region"
	aggregates := []step{
		do(Count, docs, "", "2").split(2),
		do(CountValues, pairs, "", "2").split(2),
		do(Query, "", `{"query":"FOR d IN $docs COLLECT AGGREGATE sum = SUM(d.n) RETURN sum"}`, `{"hasMore":false,"result":[3]}`).split(2),
	}
	if policy == region.Refuse {
		for i := range aggregates {
			aggregates[i].want, aggregates[i].parts = outside, 0
		}
	}
	return slices.Concat(refusals(), aggregates, []step{
		refuse(admin, Get, docs, `"$a1"`, outside),
		refuse(admin, Insert, docs, `{"_key":"$a2"}`, outside),
		refuse(admin, Update, docs, `{"_key":"$a1","n":0}`, outside),
		refuse(admin, Replace, docs, `{"_key":"$a1"}`, outside),
		refuse(admin, Remove, docs, `"$a1"`, outside),
		refuse(admin, GetValue, pairs, `"$a1"`, outside),
		refuse(admin, RemoveValue, pairs, `"$a1"`, outside),
		refuse(admin, Atomic, "", `[{"op":"remove","collection":"$docs","key":"$a1"}]`, outside),
		refuse(admin, Begin, "", `["$docs"]`, outside).regional(),
		refuse(admin, List, docs, `{"limit":9}`, outside).regional(),
		do(Insert, docs, `[{"_key":"$a2"},{"_key":"$b2"}]`, outside),
		do(GetMany, docs, `["$a1","$b1"]`, outside),
		do(UpdateMany, docs, `[{"_key":"$a1","n":0}]`, outside),
		do(RemoveMany, docs, `["$a1","$b1"]`, outside),
		do(List, docs, `{"limit":9}`, outside),
		do(Truncate, docs, "", outside),
		do(GetValues, pairs, `["$a1"]`, outside),
		do(SetValues, pairs, `[{"_key":"$a2","value":1}]`, outside),
		do(RemoveValues, pairs, `["$a1"]`, outside),
		do(ListKeys, pairs, `{"limit":9}`, outside),
		do(TruncateValues, pairs, "", outside),
		do(Points, series, `[{"site":"$a1","at":[1],"v":[1]}]`, outside),
		do(Publish, news, `[{"key":"$a1","value":1}]`, outside),
		do(Query, "", `{"query":"FOR d IN $docs RETURN d"}`, outside),
	})
}
