package querytest

import (
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// shortcuts generates random queries in the forms that the planner has special optimizations for, and queries that narrowly miss those forms.
type shortcuts struct {
	*source
	g *generator // binds the constants
}

func (s shortcuts) query() string {
	return pick(s.source, s.optionalFilters, s.extremes, s.groupSizes, s.subqueryJoin, s.subqueryFilter)()
}

// optionalFilters makes filters that parameters switch off.
func (s shortcuts) optionalFilters() string {
	text := "FOR v IN items"
	for range s.between(1, 3) {
		bound := pick(s.source, value.Null(), value.Null(), s.g.constantValue(numeric), s.g.constantValue(numeric), odd(s.source))
		text += " FILTER " + strings.NewReplacer("@p", "@"+s.g.parameter("p", bound), "v.a", "v."+pick(s.source, "n", "sp", "o.x", "any")).Replace(pick(s.source,
			"@p == null || v.a == @p", "v.a >= @p || IS_NULL(@p)", "!@p || v.a < @p", "@p ? v.a == @p : true", "@p ?: v.a > 3",
			"LENGTH(@p) == 0 || v.a IN @p", "(v.a > 2 && @p > 3) || (@p.x == null && v.a == 1)", "(v.a || @p) == 2", "v.a + 1 > 3 || @p != []"))
	}
	return text + " RETURN v._key"
}

// extremes makes MIN and MAX of attributes that may have an index.
func (s shortcuts) extremes() string {
	name := pick(s.source, "n", "n", "n", "s", "o.x", "sp", "u", "any", "ms", "tags", "_key")
	field, function := "v."+name, pick(s.source, "MIN", "MAX")
	loop := "FOR v IN items" + pick(s.source, "", "", "", " FILTER v.s == "+s.g.constant(textual), ` FILTER "oak" IN v.tags`,
		" FILTER "+field+pick(s.source, " < ", " >= ", " == ")+s.g.constant(anything), " FILTER v.n IN [null, 2, 5]")
	return pick(s.source,
		loop+" COLLECT AGGREGATE m = "+function+"("+field+") RETURN m",
		loop+" COLLECT AGGREGATE a = MIN("+field+"), b = "+pick(s.source, "MAX("+field+")", "MAX(v.n)", "COUNT()")+" RETURN [a, b]",
		"LET l = ("+loop+" RETURN "+field+") RETURN ["+function+"(l)"+pick(s.source, "", "", ", MAX(l)")+"]",
		"FOR w IN groups RETURN "+function+"(FOR v IN items FILTER v.s == w.s RETURN v.n)")
}

// groupSizes makes COLLECT ... INTO queries, most of which read only the length of each group.
func (s shortcuts) groupSizes() string {
	return pick(s.source, "FOR v IN items COLLECT k = v.s", "FOR v IN items COLLECT k = v.n AGGREGATE m = MAX(v.u)", "FOR v IN plain COLLECT k = v.o.x") +
		" INTO g" + pick(s.source, "", "", " = v.n", " = {n: v.n}", " KEEP v") + pick(s.source, "", " FILTER LENGTH(g) > 1") +
		pick(s.source, " RETURN [k, COUNT(g)]", " RETURN [LENGTH(g), IS_ARRAY(g)]", " COLLECT n = LENGTH(g) INTO h RETURN [n, LENGTH(h)]",
			" COLLECT n = LENGTH(g) INTO h RETURN [n, LENGTH(h[0].g)]", " RETURN (FOR i IN 1..2 RETURN i * LENGTH(g))")
}

// derivedRows makes a subquery of objects with the members k and n.
func (s shortcuts) derivedRows() string {
	key := pick(s.source, "w.n", "w.n", "w.o.x", "w.any")
	return "(FOR w IN items " + pick(s.source,
		"COLLECT k = "+key+" WITH COUNT INTO n RETURN {k, n}", "COLLECT k = "+key+" INTO g RETURN {k, n: LENGTH(g) + 1}",
		"RETURN DISTINCT {k: "+key+", n: w.sp}", "SORT w._key LIMIT 20 RETURN {k: "+key+", n: w.u}") + ")"
}

// subqueryJoin joins a collection with the rows of a subquery.
func (s shortcuts) subqueryJoin() string {
	search := "FOR x IN l FILTER " + pick(s.source, "x.k == v.n", "v.o.x == x.k", "x.n > 1 && x.k == v.n", "[x.k] == [v.n]", "x.k + v.o.x == v.n")
	return pick(s.source,
		"LET l = "+s.derivedRows()+" FOR v IN plain "+search+" RETURN [v._key, x.n]",
		"LET l = "+s.derivedRows()+" FOR v IN plain RETURN [v._key, SORTED("+search+" RETURN x.n)]",
		"FOR i IN 1..3 LET l = (FOR j IN 1..4 RETURN {k: i + j, n: j}) FOR v IN plain "+search+" RETURN [i, v._key, x.n]")
}

// subqueryFilter filters the rows of a subquery.
func (s shortcuts) subqueryFilter() string {
	return "LET l = " + s.derivedRows() + pick(s.source, "", " FOR i IN 1..2") + " FOR x IN l FILTER " +
		pick(s.source, "x.k == ", "x.k > ", "x.n <= ", "x.k IN [1, 2, null] && x.n != ", "x.other == null || x.k == ") + s.g.constant(numeric) +
		" RETURN " + pick(s.source, "x", "x.n", "[x, LENGTH(l)]")
}
