package layouts

import (
	"fmt"
	"strings"
)

func queriesArea() area {
	return area{name: "queries", period: 3, turns: 8, next: func(p *program) {
		q := oneOf(p, p.scan, p.scan, p.join, p.join, p.keyedQuery)()
		options := oneOf(p, ``, ``, `,"batchSize":5`, `,"batchSize":7,"stream":true`)
		if q.name == "top" && p.chance(2) {
			options = `,"count":true,"fullCount":true`
		}
		q.request = fmt.Sprintf(`POST /cursor {"query":%q%s}`, q.request, options)
		p.read(q.name, q)
	}}
}

// condition returns a condition on an order that tells nothing about its region.
func (p *program) condition(o string) string {
	switch p.IntN(8) {
	case 0:
		return fmt.Sprintf("(%s OR %s)", p.condition(o), p.condition(o))
	case 1:
		return fmt.Sprintf("NOT (%s)", p.condition(o))
	case 2:
		return fmt.Sprintf("'gift' IN %s.tags", o)
	case 3, 4:
		return fmt.Sprintf("%s.status %s '%s'", o, oneOf(p, "==", "!="), p.status())
	}
	return fmt.Sprintf("%s.total %s %d", o, oneOf(p, "<", ">=", "!="), p.total())
}

func sumOfOrders() step {
	return step{request: cursor(`FOR o IN orders COLLECT AGGREGATE n = COUNT(), s = SUM(o.total) RETURN [n, s]`), scans: true, aggregates: true}
}

// scan, join and keyedQuery return a step whose request is only the text of a query.
func (p *program) scan() step {
	q := oneOf(p,
		step{name: "rows", request: `RETURN o`, unordered: true},
		step{name: "top", request: fmt.Sprintf(`SORT o.total %s, o.name LIMIT %d, %d RETURN o._id`, oneOf(p, "ASC", "DESC"), p.IntN(3), 1+p.IntN(6))},
		step{name: "distinct", request: `RETURN DISTINCT o.product`, unordered: true},
		step{name: "public groups", request: `COLLECT s = o.status AGGREGATE n = COUNT(), t = SUM(o.total), a = AVG(o.total) RETURN {s, n, t, a}`, aggregates: true},
		step{name: "count", request: `COLLECT WITH COUNT INTO n RETURN n`, aggregates: true},
		step{name: "groups", request: fmt.Sprintf(`COLLECT g = o.%s AGGREGATE v = %s(o.total) RETURN {g, v}`, oneOf(p, "product", "customer"),
			oneOf(p, "SUM", "MIN", "MAX", "COUNT_DISTINCT", "SORTED_UNIQUE")), unordered: true},
		step{name: "members of groups", request: `COLLECT s = o.status INTO names = o.name RETURN [s, SORTED(names)]`},
		step{name: "arrays", request: `FOR t IN o.tags COLLECT tag = t WITH COUNT INTO n RETURN [tag, n]`},
		step{name: "global join", request: `FOR x IN products FILTER x._key == o.product SORT o.name RETURN [o._key, o.total * x.price]`})
	q.request, q.scans = "FOR o IN orders FILTER "+p.condition("o")+" "+q.request, true
	return q
}

func (p *program) join() step {
	q := oneOf(p,
		step{name: "join by key", request: `FOR o IN orders FILTER ? FOR c IN customers FILTER c._key == o.customer SORT o.name RETURN [o._key, c.city]`},
		step{name: "grouped join", request: `FOR c IN customers FOR o IN orders FILTER o.team == c.team AND ? COLLECT city = c.city AGGREGATE t = SUM(o.total) RETURN [city, t]`},
		step{name: "join by value", request: `FOR o IN orders FILTER ? FOR b IN orders FILTER b.total == o.total AND b.name < o.name SORT o.name, b.name RETURN [o._key, b._key]`},
		step{name: "subquery by key", request: `FOR c IN customers SORT c.name RETURN [c._key, (FOR o IN orders FILTER o.customer == c._key AND ? SORT o.name RETURN o.total)]`},
		step{name: "subquery for global rows", request: `FOR x IN products SORT x._key RETURN (FOR o IN orders FILTER o.product == x._key AND ? SORT o.name LIMIT 2 RETURN o._key)`},
		step{name: "independent subquery", request: `LET most = MAX(FOR b IN orders RETURN b.total) FOR o IN orders FILTER o.total > most / 2 AND ? SORT o.name RETURN o._key`},
		step{name: "DOCUMENT of a field", request: `FOR c IN customers SORT c.name RETURN [c._key, DOCUMENT('customers', c.friend).city]`})
	q.request, q.scans = strings.Replace(q.request, "?", p.condition("o"), 1), true
	return q
}

func (p *program) keyedQuery() step {
	k, keys := p.key('o'), array(p.few('o'), lookup)
	return oneOf(p,
		step{name: "DOCUMENT", request: fmt.Sprintf(`RETURN DOCUMENT('orders/~%s')`, k)},
		step{name: "DOCUMENT of keys", request: fmt.Sprintf(`RETURN DOCUMENT('orders', %s)`, keys)},
		step{name: "equal key", request: fmt.Sprintf(`FOR o IN orders FILTER %s~%s' RETURN o`, oneOf(p, "o._key == '", "o._id == 'orders/"), k)},
		step{name: "keys", request: fmt.Sprintf(`FOR o IN orders FILTER o._key IN %s SORT o.name RETURN o`, keys)},
		step{name: "other keys", request: fmt.Sprintf(`FOR o IN orders FILTER o._key %s SORT o.name RETURN o._key`, oneOf(p, "!= "+lookup(k), "NOT IN "+keys)), scans: true},
		step{name: "loop over keys", request: fmt.Sprintf(`FOR k IN %s FOR o IN orders FILTER o._key == k RETURN o.total`, keys), unordered: true},
		step{name: "one customer", request: fmt.Sprintf(`FOR o IN orders FILTER o.customer == '$%s' FOR x IN products FILTER x._key == o.product SORT o.name RETURN [o._key, x.price]`, k.customer())},
		step{name: "one team", request: fmt.Sprintf(`FOR o IN orders FILTER o.team == '%s' SORT o.name RETURN o`, k.team()), scans: true},
		step{name: "one region", request: fmt.Sprintf(`FOR c IN customers FILTER c.region == '^%s' SORT c.name RETURN c`, k)})
}

func graphsArea() area {
	return area{
		name: "graphs", period: 10, turns: 5, collections: []string{"knows"},
		definitions: []string{
			`POST /collection {"name":"knows","type":3,"placement":PLACED(_from)}`,
			`POST /graph {"name":"friends","edgeDefinitions":[{"collection":"knows","from":["customers"],"to":["customers"]}]}`,
		},
		begin: func(p *program) { p.load("knows", p.sample(p.keys('e', settled), 6), p.edge) },
		next: func(p *program) {
			// The regions of a traversal depend on the edges, so it is sent where all are allowed.
			start, direction := oneOf(p, p.customers(settled)...), oneOf(p, "OUTBOUND", "INBOUND", "ANY")
			everywhere := step{scans: true, bulk: true, unordered: true}
			switch e := oneOf(p, p.keys('e', settled)...); p.IntN(6) {
			case 0, 1:
				p.read("traversal", everywhere).request = cursor(`FOR v, e IN 1..%d %s 'customers/~%s' %s RETURN [v.name, e._key]`,
					1+p.IntN(3), direction, start, oneOf(p, "knows", "GRAPH 'friends'"))
			case 2:
				p.read("shortest path", everywhere).request = cursor(`RETURN LENGTH(FOR v IN %s SHORTEST_PATH 'customers/~%s' TO 'customers/~%s' knows RETURN 1)`,
					direction, start, e.customer())
			case 3:
				everywhere.pick = "edges"
				p.read("edges", everywhere).request = fmt.Sprintf(`GET /edges/knows?vertex=customers/~%s%s`, start, oneOf(p, "", "&direction=in", "&direction=out"))
			case 4:
				edge := p.edge(e)
				p.send("insert an edge", `POST /graph/friends/edge/knows %s`, edge).parts = []part{{e, "POST /document/knows " + edge}}
			case 5:
				p.send("remove an edge", `DELETE /graph/friends/edge/knows/~%s`, e)
			}
		},
	}
}

func (p *program) edge(k key) string {
	return fmt.Sprintf(`{"_key":"#%s","team":%q,"_from":"customers/$%s","_to":"customers/$%s"}`, k, k.team(), k.customer(), oneOf(p, p.customers(settled)...))
}
