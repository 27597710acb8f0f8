package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

const exampleFence = `'{"type": "Polygon", "coordinates": [[[0, 0], [2, 0], [2, 2], [0, 2], [0, 0]]]}'`

// workerFunctions set Program.NeedsWorkers. Those that use the state or the location are calls of a script whose name has a colon,
// which package flow answers itself. Like scripts, they are thus evaluated for each row.
var workerFunctions = []Function{
	{"context", "getVar", "name, [otherwise]", "For 'region', the name of the location that handles the event. For other names, `otherwise`.", `NOT_NULL(CALL_SCRIPT('context:getVar', @name), @otherwise)`, `context:getVar('colour', 'none')`, `"none"`},

	{"cache", "count", "", "How many keys the [cache](../pipelines/state.md#caches) has.", `CALL_SCRIPT('cache:count')`, `cache:count()`, `0`},
	{"cache", "delete", "key", "Removes a key, and gives true.", `CALL_SCRIPT('cache:delete', @key)`, `cache:delete('a')`, `true`},
	{"cache", "get", "key, [otherwise]", "The value of a key, or `otherwise`.", `NOT_NULL(CALL_SCRIPT('cache:get', @key), @otherwise)`, `cache:get('a', 0)`, `0`},
	{"cache", "purge", "", "Removes all keys, and gives true.", `CALL_SCRIPT('cache:purge')`, `cache:purge()`, `true`},
	{"cache", "put", "key, value", "Stores a value, and gives true. With null as the key it stores nothing, and gives false.", `CALL_SCRIPT('cache:put', @key, @value)`, `cache:put('a', 1)`, `true`},
	{"memcache", "get", "key", "The value of a key in a second cache, or null if it has expired.", `CALL_SCRIPT('memcache:get', @key)`, `memcache:get('a')`, `null`},
	{"memcache", "put", "key, value, [milliseconds]", "Stores a value for a time, by default 5 seconds of real time.", `CALL_SCRIPT('memcache:put', @key, @value, NOT_NULL(@milliseconds, 5000))`, `memcache:put('a', 1, 60000)`, `true`},

	{"geo", "equals", "longitude, latitude, shape", "Whether a shape is this point.", `SHAPE_EQUALS(` + givenPoint + `, @shape)`, `geo:equals(2, 1, geo:point(1, 2))`, `true`},
	{"geo", "intersects", "longitude, latitude, shape", "Whether the point is in or on a shape.", `SHAPE_INTERSECTS(` + givenPoint + `, @shape)`, `geo:intersects(1, 1, ` + exampleFence + `)`, `true`},
	{"geo", "overlaps", "shape, other", "Whether two areas, two lines or two sets of points share a part, and neither contains the other.", `SHAPE_OVERLAPS`, `geo:overlaps('{"type": "Circle", "coordinates": [2, 2], "radius": 1000}', ` + exampleFence + `)`, `true`},
	{"geo", "overlaps", "longitude, latitude, shape", "False, because a single point overlaps nothing.", `SHAPE_OVERLAPS(` + givenPoint + `, @shape)`, `geo:overlaps(1, 1, geo:point(1, 1))`, `false`},
	{"geo", "touches", "shape, other", "Whether two shapes meet only at a boundary.", `SHAPE_TOUCHES`, `geo:touches(geo:point(1, 1), ` + exampleFence + `)`, `false`},
	{"geo", "touches", "longitude, latitude, shape", "Whether the point is on the boundary of an area, or at the end of a line.", `SHAPE_TOUCHES(` + givenPoint + `, @shape)`, `geo:touches(0, 1, ` + exampleFence + `)`, `true`},
}

// ReferenceFunctions lists the functions whose results differ with @App:rules('reference').
func ReferenceFunctions() []Function { return slices.Clone(referenceFunctions) }

var referenceFunctions = []Function{
	{"geo", "contains", "shape, fence", "Whether the second shape contains the first.", `SHAPE_WITHIN`, `geo:contains(geo:point(1, 1), ` + exampleFence + `)`, `true`},
	{"geo", "contains", "longitude, latitude, fence", "Whether a shape contains the point.", `SHAPE_WITHIN(` + givenPoint + `, @fence)`, `geo:contains(0, 0, "{'type': 'Circle', 'coordinates': [0, 1], 'radius': 120000}")`, `true`},
	{"geo", "disjoint", "shape, other", "Whether two shapes have no point in common.", `SHAPE_DISJOINT`, `geo:disjoint(geo:point(3, 3), ` + exampleFence + `)`, `true`},
	{"geo", "disjoint", "longitude, latitude, shape", "Whether the point is outside a shape.", `SHAPE_DISJOINT(` + givenPoint + `, @shape)`, `geo:disjoint(1, 1, ` + exampleFence + `)`, `false`},
	{"geo", "equals", "shape, other", "Whether two shapes cover the same points.", `SHAPE_EQUALS`, `geo:equals(geo:point(1, 2), "{'type': 'Point', 'coordinates': [2, 1]}")`, `true`},
	{"geo", "intersects", "shape, other", "Whether two shapes have a point in common.", `SHAPE_INTERSECTS`, `geo:intersects(geo:point(1, 1), ` + exampleFence + `)`, `true`},
	{"geo", "withinDistance", "shape, other, metres", "Whether the nearest points of two shapes, not their centres, are within a distance.", `NULL_GUARD(SHAPE_GAP(@shape, @other) <= @metres, @shape, @other, @metres)`, `geo:withinDistance(geo:point(1, 3), ` + exampleFence + `, 112000)`, `true`},
	{"geo", "withinDistance", "longitude, latitude, shape, metres", "The same for a point.", `NULL_GUARD(SHAPE_GAP(` + givenPoint + `, @shape) <= @metres, @longitude, @latitude, @shape, @metres)`, `geo:withinDistance(3, 1, ` + exampleFence + `, 110000)`, `false`},
	{"json", "getString", "json, path", "The string at a path, or the JSON text of another value there.", `IS_STRING(` + jsonAt + `) ? ` + jsonAt + ` : OTHER_TEXT(` + jsonAt + `)`, `json:getString(json:toObject('{"a": 7}'), '$.a')`, `"7"`},
}

// checkPath reports a constant JSON path with a wildcard before its end, which would never find anything.
func (c *checker) checkPath(f *Function, args []ast.Expr) {
	if f.Params != "json, path" {
		return
	}
	path, _ := stringLiteral(args[1])
	inner, endsInWildcard := strings.CutSuffix(path, "[*]")
	if strings.Contains(inner, "[*]") {
		c.reportMistake(args[1].At().Offset, "[*] can only end a path", "select the elements with #json:tokenize, and then their members")
	} else if endsInWildcard {
		c.NeedsWorkers = true
	}
}

// WholeDocument is the field in which a source of changes gets the document as JSON text, unless the document has such a field.
const WholeDocument = "_json"

// markWholeDocuments fills the field WholeDocument only under the reference rules, because other programs expect null in it.
func (c *checker) markWholeDocuments() {
	for _, s := range c.Streams {
		s.WholeDocument = c.ReferenceRules && s.ChangesOf != ""
	}
}

// noteCacheCall records a call of a function, if it is one of a cache.
func (r *resolver) noteCacheCall(f *Function, at int) {
	if !strings.HasSuffix(f.Family, "cache") {
		return
	}
	r.UsesCache, r.query.UsesCache = true, true
	r.cacheCalls[f.qualifiedName()] = at
}

// checkCaches reports the uses of caches that cannot give the intended results.
func (c *checker) checkCaches() {
	for _, pair := range [][2]string{{"cache:get", "cache:put"}, {"memcache:get", "memcache:put"}} {
		at, reads := c.cacheCalls[pair[0]]
		if _, writes := c.cacheCalls[pair[1]]; reads && !writes {
			c.reportMistake(at, "each pipeline has its own cache, and this one puts nothing into it", "share values through a table, with UPDATE OR INSERT INTO and JOIN")
		}
	}
}

// orderEvaluation makes a query that calls a cache compute its columns in the order of written, their expressions as the text has them.
func (c *checker) orderEvaluation(s *statement, q *Query, written []Column) {
	if !q.UsesCache {
		return
	}
	if q.Window != nil || q.Pattern != nil || q.StreamJoin != nil || q.Rate != nil {
		c.fail(s.at, "a query that holds rows back or aggregates them cannot call a cache", "call it in a query before or after this one")
	}
	for _, w := range written {
		q.ColumnOrder = append(q.ColumnOrder, slices.IndexFunc(q.Select, func(column Column) bool { return column.Expr == w.Expr }))
	}
}

// otherTextCall gives the JSON text of a value for json:getString. Text prints it as the null that earlier releases have in its place, so
// that windows find their stored state.
const otherTextCall = "OTHER_TEXT"
