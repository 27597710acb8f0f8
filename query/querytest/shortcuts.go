package querytest

import (
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// The queries of this file have forms that the planner has shortcuts for, or narrowly miss them.

// optionalFilters makes filters that parameters switch off.
func optionalFilters(g *generator) string {
	text := "FOR v IN items"
	for range g.between(1, 3) {
		bound := pick(g.source, value.Null(), value.Null(), g.constantValue(numeric), g.constantValue(numeric), odd(g.source))
		text += " FILTER " + strings.NewReplacer("@p", "@"+g.parameter("p", bound), "v.a", "v."+pick(g.source, "n", "sp", "o.x", "any")).Replace(pick(g.source,
			"@p == null || v.a == @p", "v.a >= @p || IS_NULL(@p)", "!@p || v.a < @p", "@p ? v.a == @p : true", "@p ?: v.a > 3",
			"LENGTH(@p) == 0 || v.a IN @p", "(v.a > 2 && @p > 3) || (@p.x == null && v.a == 1)", "(v.a || @p) == 2", "v.a + 1 > 3 || @p != []"))
	}
	return text + " RETURN v._key"
}

// extremes makes MIN and MAX of attributes that may have an index.
func extremes(g *generator) string {
	name := pick(g.source, "n", "n", "n", "s", "o.x", "sp", "u", "any", "ms", "tags", "_key")
	field, function := "v."+name, pick(g.source, "MIN", "MAX")
	loop := "FOR v IN items" + pick(g.source, "", "", "", " FILTER v.s == "+g.constant(textual), ` FILTER "oak" IN v.tags`,
		" FILTER "+field+pick(g.source, " < ", " >= ", " == ")+g.constant(anything), " FILTER v.n IN [null, 2, 5]")
	return pick(g.source,
		loop+" COLLECT AGGREGATE m = "+function+"("+field+") RETURN m",
		loop+" COLLECT AGGREGATE a = MIN("+field+"), b = "+pick(g.source, "MAX("+field+")", "MAX(v.n)", "COUNT()")+" RETURN [a, b]",
		"LET l = ("+loop+" RETURN "+field+") RETURN ["+function+"(l)"+pick(g.source, "", "", ", MAX(l)")+"]",
		"FOR w IN groups RETURN "+function+"(FOR v IN items FILTER v.s == w.s RETURN v.n)")
}

// groupSizes makes groups of which mostly the length is read.
func groupSizes(g *generator) string {
	return pick(g.source, "FOR v IN items COLLECT k = v.s", "FOR v IN items COLLECT k = v.n AGGREGATE m = MAX(v.u)", "FOR v IN plain COLLECT k = v.o.x") +
		" INTO g" + pick(g.source, "", "", " = v.n", " = {n: v.n}", " KEEP v") + pick(g.source, "", " FILTER LENGTH(g) > 1") +
		pick(g.source, " RETURN [k, COUNT(g)]", " RETURN [LENGTH(g), IS_ARRAY(g)]", " COLLECT n = LENGTH(g) INTO h RETURN [n, LENGTH(h)]",
			" COLLECT n = LENGTH(g) INTO h RETURN [n, LENGTH(h[0].g)]", " RETURN (FOR i IN 1..2 RETURN i * LENGTH(g))")
}

// derivedRows makes a subquery of objects with the members k and n.
func derivedRows(g *generator) string {
	key := pick(g.source, "w.n", "w.n", "w.o.x", "w.any")
	return "(FOR w IN items " + pick(g.source,
		"COLLECT k = "+key+" WITH COUNT INTO n RETURN {k, n}", "COLLECT k = "+key+" INTO g RETURN {k, n: LENGTH(g) + 1}",
		"RETURN DISTINCT {k: "+key+", n: w.sp}", "SORT w._key LIMIT 20 RETURN {k: "+key+", n: w.u}") + ")"
}

// subqueryJoin joins a collection with the rows of a subquery.
func subqueryJoin(g *generator) string {
	search := "FOR x IN l FILTER " + pick(g.source, "x.k == v.n", "v.o.x == x.k", "x.n > 1 && x.k == v.n", "[x.k] == [v.n]", "x.k + v.o.x == v.n")
	return pick(g.source,
		"LET l = "+derivedRows(g)+" FOR v IN plain "+search+" RETURN [v._key, x.n]",
		"LET l = "+derivedRows(g)+" FOR v IN plain RETURN [v._key, SORTED("+search+" RETURN x.n)]",
		"FOR i IN 1..3 LET l = (FOR j IN 1..4 RETURN {k: i + j, n: j}) FOR v IN plain "+search+" RETURN [i, v._key, x.n]")
}

// subqueryFilter filters the rows of a subquery.
func subqueryFilter(g *generator) string {
	return "LET l = " + derivedRows(g) + pick(g.source, "", " FOR i IN 1..2") + " FOR x IN l FILTER " +
		pick(g.source, "x.k == ", "x.k > ", "x.n <= ", "x.k IN [1, 2, null] && x.n != ", "x.other == null || x.k == ") + g.constant(numeric) +
		" RETURN " + pick(g.source, "x", "x.n", "[x, LENGTH(l)]")
}
