package query_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/region"
)

// generator writes random queries whose result does not depend on the order of unsorted rows.
type generator struct {
	*rand.Rand
	ops       []string
	values    []string // expressions in scope
	locators  []string // expressions that determine a row's region
	identity  []string // expressions that together order the rows totally
	ordered   bool
	nameCount *int
}

func (g *generator) name() string {
	*g.nameCount++
	return fmt.Sprint("v", *g.nameCount)
}

func (g *generator) add(format string, args ...any) {
	g.ops = append(g.ops, fmt.Sprintf(format, args...))
}
func (g *generator) oneOf(of ...string) string { return pick(g.Rand, of...) }
func (g *generator) value() string             { return g.oneOf(g.values...) }

func (g *generator) loop() {
	collection, field, _ := strings.Cut(g.oneOf("customers region", "orders customer", "orders customer", "customers _key", "visits _key", "clicks user", "products kind"), " ")
	v := g.name()
	g.add("FOR %s IN %s", v, collection)
	if own := v + "." + field; len(g.locators) > 0 && g.IntN(8) > 0 {
		g.add(g.oneOf("FILTER %s == %s", "FILTER %[2]s == %[1]s", "FILTER %s == %s", "FILTER %s == %s && true", "FILTER %s >= %s"), own, g.oneOf(g.locators...))
	}
	g.locators = append(g.locators, v+"."+field, v+"."+field, v+"._key")
	g.values = append(g.values, v+".n", v+".n", v+".kind", v+"."+field)
	g.identity, g.ordered = append(g.identity, v+"._key"), false
}

func (g *generator) condition() string {
	switch n := g.IntN(9); {
	case n < 2:
		return "(" + g.condition() + g.oneOf(" && ", " || ", " || ") + g.condition() + ")"
	case n == 2:
		return "!(" + g.condition() + ")"
	case n < 6 && len(g.locators) > 0:
		return g.oneOf(g.locators...) + g.oneOf(" == @key", ` != "us:bob"`, " IN @keys", " NOT IN @keys", " IN @regions", ` == "eu"`, " IN [1, @two]", ` LIKE "us:%"`, " > @key", " != null")
	}
	return g.value() + g.oneOf(" != ", " >= ", " <= ") + g.oneOf(g.value(), "1", "@two", `"a"`)
}

func (g *generator) sort() {
	g.add("SORT %s %s, %s", g.oneOf(g.value(), "TO_STRING("+g.value()+")"), g.oneOf("ASC", "DESC"), strings.Join(g.identity, ", "))
	g.ordered = true
}

func (g *generator) collect() {
	group, total, text := g.name(), g.name(), "COLLECT"
	values := []string{total}
	if g.locators = nil; g.IntN(4) > 0 {
		text, values, g.locators = text+" "+group+" = "+g.value(), append(values, group), []string{group}
	}
	switch n := g.IntN(6); {
	case n == 0:
		g.add("%s WITH COUNT INTO %s", text, total)
	case n == 1 && len(values) > 1:
		g.add("%s INTO %s = %s", text, total, g.value())
		values[0] = "SORTED(" + total + ")"
	default:
		g.add("%s AGGREGATE %s = %s(%s)", text, total, g.oneOf("SUM", "SUM", "AVG", "COUNT", "MIN", "MAX", "STDDEV", "VARIANCE_SAMPLE", "COUNT_DISTINCT", "UNIQUE", "MEDIAN"), g.value())
	}
	g.values, g.identity, g.ordered = values, slices.Clone(values), true
}

func (g *generator) let(depth int) {
	v, inner := g.name(), &generator{Rand: g.Rand, nameCount: g.nameCount}
	if g.IntN(3) > 0 {
		inner.values, inner.locators = slices.Clone(g.values), slices.Clone(g.locators)
	}
	switch n := g.IntN(4); {
	case n < 2 && depth < 2:
		g.add("LET %s = %s(%s)", v, g.oneOf("SORTED", "LENGTH"), inner.block(depth+1))
	case n == 2:
		g.add("LET %s = DOCUMENT(customers, %s).n", v, g.oneOf(append([]string{"@key"}, g.locators...)...))
	default:
		g.add("LET %s = %s", v, g.oneOf(append([]string{"@two", "LENGTH(orders)"}, g.values...)...))
	}
	g.values = append(g.values, v)
}

func (g *generator) block(depth int) string {
	switch g.IntN(8) {
	case 0:
		g.let(depth)
	case 1:
		v := g.name()
		g.add("FOR %s IN @keys", v)
		g.locators, g.identity = append(g.locators, v), append(g.identity, v)
	}
	g.loop()
	for range g.IntN(5 - depth) {
		switch g.IntN(7) {
		case 0:
			g.loop()
		case 1:
			g.sort()
		case 2:
			g.sort()
			g.add("LIMIT %s", g.oneOf("1", "4", "@two, 3", "1, @two"))
		case 3:
			g.collect()
		case 4:
			g.let(depth)
		default:
			g.add("FILTER %s", g.condition())
		}
	}
	g.add("RETURN %s[%s, %s]", g.oneOf("", "", "DISTINCT "), g.value(), g.values[len(g.values)-1])
	return strings.Join(g.ops, " ")
}

// Random queries over rows that are partitioned among regions must return what a naive evaluator returns over all rows
// together. The coordinator must split two thirds of them. No region may be sent
// the keys of another.
func TestRandomQueriesEqualNaiveOverTheUnion(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	p := newFakeRegions(t, region.Refuse).joinAll()
	seeds := testsize.Of(250, 3000)
	for seed := 0; seed < seeds && !t.Failed(); seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), nameCount: new(int)}
		text := g.block(0)
		if err := p.compareWithNaive(text, g.ordered, seed%2 == 0); err != nil {
			t.Errorf("seed %d: %s: %v\nsent %q", seed, text, err, p.received)
		}
		p.checkIsolation(text)
	}
	if p.unsplit > seeds/3 {
		t.Errorf("%d of %d queries were not split", p.unsplit, seeds)
	}
}

// TestUsualShapesAreAccepted compares common query shapes with the naive evaluator. Each line starts with the regions that the
// query must contact; * skips that check.
func TestUsualShapesAreAccepted(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Refuse).joinAll()
	for line := range strings.Lines(`* | FOR o IN orders RETURN UNSET(o, "_rev")
* | FOR o IN orders COLLECT k = o.kind AGGREGATE s = SUM(o.n), a = AVG(o.n), c = COUNT() SORT s DESC, k LIMIT 3 RETURN {k, s, a, c}
* | FOR o IN orders FOR p IN products FILTER p._key == o.product COLLECT k = p.kind AGGREGATE s = SUM(p.price) RETURN [k, s]
* | FOR p IN products SORT p.price DESC LIMIT 2 FOR o IN orders FILTER o.product == p._key RETURN p.price
* | FOR c IN customers FOR o IN orders FILTER o.customer == c._key && o.n > 0 RETURN [c.bio, o.n]
* | FOR c IN customers SORT c.lat LIMIT 1, 3 RETURN [c._key, LENGTH(FOR o IN orders FILTER o.customer == c._key RETURN 1)]
* | FOR c IN customers SORT c.lat LIMIT 3 FOR o IN orders FILTER o.customer == c._key RETURN [c._key, o.customer]
* | FOR o IN orders COLLECT c = o.customer AGGREGATE s = SUM(o.n) SORT s, c LIMIT 2 RETURN [DOCUMENT(customers, c).bio, s]
* | FOR o IN orders SORT o._key LIMIT 5 RETURN [DOCUMENT(CONCAT("customers/", o.customer)).lat, DOCUMENT(products, o.product).price]
* | FOR o IN orders LET x = o.n COLLECT k = o.kind INTO g RETURN [k, SORTED(g[*].o._key), SORTED(g[*].x)]
* | LET total = LENGTH(orders) FOR o IN orders COLLECT k = o.kind WITH COUNT INTO n RETURN n / total
* | FOR o IN orders COLLECT k = o.kind WITH COUNT INTO n RETURN n / COLLECTION_COUNT("orders")
* | LET mean = AVG(FOR c IN customers RETURN c.lat) FOR c IN customers FILTER c.lat > mean RETURN c._key
* | FOR o IN orders SORT o._key WINDOW {preceding: 1} AGGREGATE s = SUM(o.n) RETURN s
* | FOR o IN orders FOR x IN cache FILTER x._key == o.product RETURN o._key
* | FOR o IN orders RETURN DOCUMENT(CONCAT("cache/", o.product))._key
* | RETURN [SORTED(customers[*].lat), COUNT(readings), SCHEMA_GET(orders)]
* | FOR r IN readings FILTER r.at >= DATE_ISO8601(@two) COLLECT t = TIME_BUCKET(r.at, "1s") AGGREGATE a = AVG(r.v), l = LAST(r.v, r.at) FILTER t > "1970-01-01" RETURN [t, a, l]
* | FOR c IN customers SORT DISTANCE(c.lat, c.lon, 0, 0) LIMIT 3 RETURN c._key
* | RETURN [NEAR(customers, 0, 0, 3)[*]._key, WITHIN("customers", 0, 0, 250000, "d")[*].d, LENGTH(NEAR(customers, 0, 0)[0])]
* | RETURN [FULLTEXT(customers, "bio", "likes", 2)[*]._key, WITHIN_RECTANGLE(customers, 0.5, -1, 3.5, 1)[*]._key]
* | FOR c IN FULLTEXT(customers, "bio", "tea") FOR o IN orders FILTER o.customer == c._key RETURN o._key
* | FOR c IN customers FOR v IN 1..2 OUTBOUND c bought RETURN [c._key, v.price]
* | FOR v IN INBOUND "products/p0" bought RETURN v.lat
* | FOR c IN customers RETURN (FOR o IN orders FILTER o.customer == c._key && o.customer == @key && o.kind == "for-eu" RETURN 1)
s1of2 s2of2 | FOR a IN clicks FOR b IN carts FILTER a.user == b.user RETURN [a._key, b._key]
eu us | FOR v IN visits RETURN DISTINCT v.kind
eu | FOR v IN 0..2 OUTBOUND CONCAT("customers/", @key) bought RETURN v._key
eu us | FOR id IN ["customers/eu:ana", "customers/us:bob"] FOR v IN OUTBOUND id bought RETURN [id, v.price]
eu | FOR o IN orders FILTER o.customer == @key RETURN o.n
eu | FOR o IN orders FILTER o.customer == @ids.a RETURN o.n
eu | FOR o IN orders FILTER STARTS_WITH(o._key, "eu:ana:") RETURN o.n
eu | FOR r IN readings FILTER r.device == @key RETURN r
eu | LET c = DOCUMENT(customers, @key) FOR o IN orders FILTER o.customer == c._key RETURN [c.bio, o.n]
eu | FOR c IN customers FILTER c.region == "eu" FOR o IN orders FILTER o.customer == @key RETURN [c.lat, o.n]
ap eu | FOR c IN customers FILTER c.region IN @regions RETURN c._key
eu us | LET keys = @keys FOR c IN customers FILTER c._key IN keys RETURN [c._key, keys]
eu us | FOR c IN customers FILTER c._id == "customers/eu:ana" && c.bio != "for-eu" || c.region == "us" && c.bio != "for-us" RETURN c._key
eu us | FOR w IN @wanted FOR c IN customers FILTER c._key == w.id RETURN [c.lat, w.word]
eu us | RETURN [DOCUMENT(customers, @keys)[*].lat, DOCUMENT("customers/us:joe").lat, (FOR k IN @keys RETURN DOCUMENT("customers", k).lat)]
us | FOR c IN customers FILTER c._key > "us:bob" SORT c._key LIMIT 2 RETURN c._key
 | FOR c IN customers FILTER c.region == "mars" COLLECT AGGREGATE n = COUNT(), s = SUM(c.n) RETURN [n, s]`) {
		want, text, _ := strings.Cut(line, " | ")
		for _, preferSplit := range []bool{false, true} {
			if err := p.compareWithNaive(text, strings.Contains(text, "SORT "), preferSplit); err != nil {
				t.Errorf("%s: %v\nsent %q", text, err, p.received)
			}
			if asked := strings.Join(slices.Sorted(maps.Keys(p.received)), " "); want != "*" && asked != want {
				t.Errorf("%s asked %q, want %q", text, asked, want)
			}
			if p.checkIsolation(text); p.unsplit > 0 {
				t.Fatalf("%s was not split", text)
			}
		}
	}
}
