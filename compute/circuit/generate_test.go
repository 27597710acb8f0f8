package circuit_test

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/internal/env"
)

// generator makes queries and documents over few values, so that ties, nulls and join matches are frequent.
type generator struct {
	env.Rand
	values    []string // expressions over the variables in scope
	variables int
}

func (g *generator) below(n int) int               { return int(g.Uint64() % uint64(n)) }
func (g *generator) pick(choices ...string) string { return choices[g.below(len(choices))] }
func (g *generator) value() string                 { return g.pick(g.values...) }

func (g *generator) document(key string) string {
	return fmt.Sprintf(`{"_key":%q,%s"y":%s}`, key, g.pick(``, `"x":null,`, `"x":1,`, `"x":1,`, `"x":2,`, `"x":"a",`, `"x":[1],`),
		g.pick("null", "0", "1", "2", "0.1", "0.2", "-3", "1e17"))
}

func (g *generator) declare() string {
	g.variables++
	name := fmt.Sprint("v", g.variables)
	g.values = append(g.values, name)
	return name
}

func (g *generator) loop() (text, field string) {
	v := g.declare()
	g.values = append(g.values, v+".x", v+".y", v+".y", v+"._key")
	return "FOR " + v + " IN " + g.pick("a", "b"), v + g.pick(".x", ".y")
}

func (g *generator) query() string {
	g.values = nil
	first, _ := g.loop()
	ops := []string{"LET one = @one", first}
	for range g.below(5) {
		ops = append(ops, g.operation())
	}
	return strings.Join(ops, " ") + " RETURN " + g.pick("", "", "DISTINCT ") + "[" + g.value() + ", " + g.value() + ", one]"
}

func (g *generator) operation() string {
	a, b := g.value(), g.value()
	switch g.below(10) {
	case 0:
		return "FILTER " + a + g.pick(" != ", " <= ", " > ") + g.pick(b, "one", "null")
	case 1:
		return "LET " + g.declare() + " = " + g.pick(a+" || "+b, "(FOR i IN ["+a+", "+b+", one] SORT i LIMIT 2 RETURN i)",
			"[1, 2][* RETURN (FOR i IN ["+a+"] RETURN [i, CURRENT])]", "LENGTH(FOR i IN b FILTER i.x == "+a+" RETURN 1)")
	case 2:
		return "FOR " + g.declare() + " IN " + g.pick("["+a+", "+b+"]", "UNIQUE(["+a+", 1])")
	case 3, 4:
		loop, field := g.loop()
		return loop + " FILTER " + g.pick(a+" == "+field, field+" == "+a, field+" == "+a+" AND "+g.value()+" != "+g.value(), field+" < "+a)
	case 5:
		return "SORT " + a + g.pick("", " DESC") + g.pick("", ", "+b, ", "+b+" DESC")
	case 6, 7:
		return g.pick("", "SORT "+a+" ", "SORT "+a+" DESC ") + "LIMIT " + g.pick("", "", "@one, ", "3, ") + g.pick("0", "1", "2", "2", "4")
	}
	g.values = nil
	text := "COLLECT "
	if g.below(4) > 0 {
		text += g.declare() + " = " + a
	}
	function := g.pick("SUM", "SUM", "AVG", "MIN", "MAX", "COUNT_DISTINCT", "VARIANCE", "STDDEV_SAMPLE", "MEDIAN")
	return text + " AGGREGATE " + g.declare() + " = COUNT(), " + g.declare() + " = " + function + "(" + b + ")"
}
