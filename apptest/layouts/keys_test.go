package layouts

import (
	"cmp"
	"fmt"
	"sync"
)

// keysArea has the uses of keys that the shard in front of them could disturb.
func keysArea() area {
	return area{
		name: "keys", period: 6, turns: 6, scratch: []string{"logins"}, collections: []string{"legs", "stops"},
		definitions: []string{
			`PUT /role/self {"collections":{"customers":["read"]},"rows":{"customers":"d._key == @user"}}`,
			`POST /collection {"name":"logins","invariants":{"unique":[["email"]]},"placement":PLACED(customer)}`,
			`POST /collection {"name":"stops","placement":PLACED(customer)}`,
			`POST /collection {"name":"legs","type":3,"placement":PLACED(_from)}`,
			`POST /graph {"name":"tours","edgeDefinitions":[{"collection":"legs","from":["customers"],"to":["stops"]}]}`,
		},
		next: func(p *program) {
			oneOf(p, p.insertTakenKey, p.readOwnRow, p.pageByKey, p.repeatElsewhere, p.upsertAtOnce, p.removeVertex)(oneOf(p, p.customers(settled)...))
		},
	}
}

// insertTakenKey gives the key of a customer to a row of another team.
func (p *program) insertTakenKey(c key) {
	row := fmt.Sprintf(`{"_key":"#%s","region":"^%[1]s","team":"other%d"}`, c, p.total())
	p.add("taken key", step{request: oneOf(p, "POST /document/customers "+row, "POST /document/customers?overwriteMode=ignore&returnNew=true "+row,
		cursor("INSERT %s INTO customers OPTIONS {%s}", row, oneOf(p, "", "ignoreErrors: true", "overwriteMode: 'ignore'")))})
}

// readOwnRow reads as the customer, or as somebody whose name is the customer's with a shard in front.
func (p *program) readOwnRow(c key) {
	isImpostor := p.chance(2)
	p.read("rule on the key", step{request: "GET /document/customers/~" + string(c), run: func(u *user) answer {
		name := string(c)
		if isImpostor {
			name = cmp.Or(u.scopeOf(c), "s1of2") + ":" + name
		}
		if u.hasRegions() {
			name = u.regionOf(c) + ":" + name
		}
		a := u.send(fmt.Sprintf(`POST /ticket {"roles":["self"],"attributes":{"user":%q}}`, name))
		if !a.ok() {
			return a
		}
		return u.send(u.current.request, "Authorization", fmt.Sprint("bearer ", member(a.body, "ticket")))
	}})
}

// pageByKey reads all orders in pages. Each layout has its own order, but must give each row once.
func (p *program) pageByKey(key) {
	walk, size := oneOf(p, [3]string{">", "ASC", ""}, [3]string{"<", "DESC", "~"}), 3+p.IntN(4)
	text := fmt.Sprintf("FOR o IN orders FILTER o._key %s @last SORT o._key %s LIMIT %d RETURN o._key", walk[0], walk[1], size)
	p.read("pages of a query", step{request: cursor("%s", text), scans: true, unordered: true, run: func(u *user) answer {
		var keys []any
		for last := walk[2]; len(keys) <= len(everybody)*rowsPerCustomer; {
			a := u.fetch(fmt.Sprintf(`POST /cursor {"query":%q,"bindVars":{"last":%q}}`, text, last))
			if !a.ok() {
				return a
			}
			if keys = append(keys, items(a.body)...); len(items(a.body)) < size {
				break
			}
			last = fmt.Sprint(keys[len(keys)-1])
		}
		return success(keys)
	}})
}

// repeatElsewhere repeats a query that would choose another row the second time. Another location remembers as little of the first
// request as one that has restarted.
func (p *program) repeatElsewhere(c key) {
	id, keys := fmt.Sprint(p.seed, "-", len(p.steps)), p.keys('o', string(c[len(c)-2]))
	request := cursor(`FOR o IN orders FILTER o._key IN %s SORT o.total, o.name LIMIT 1 UPDATE o WITH {total: o.total + 12} IN orders RETURN NEW.name`, array(keys, lookup))
	p.add("repeat elsewhere", step{request: request, run: func(u *user) answer {
		if a := u.fetch(request, "Idempotency-Key", id); !a.ok() {
			return a
		}
		if u.shards > 0 {
			u.at++
		}
		return u.fetch(request, "Idempotency-Key", id)
	}})
}

// upsertAtOnce offers one unique value under several keys.
func (p *program) upsertAtOnce(c key) {
	email := fmt.Sprint(p.seed, "-", len(p.steps))
	count := cursor(`RETURN LENGTH(FOR l IN logins FILTER l.customer == '$%s' AND l.email == %q RETURN 1)`, c, email)
	keys := p.keys('l', string(c[len(c)-2]))
	p.add("concurrent upserts", step{request: count, run: func(u *user) answer {
		answers, users := make([]answer, len(keys)), make([]user, len(keys))
		var all sync.WaitGroup
		for i, k := range keys {
			users[i] = *u
			users[i].exchanges = nil
			all.Go(func() {
				answers[i] = users[i].send(cursor(`UPSERT {customer: '$%s', email: %q} INSERT {_key: '%s-%[2]s', email: %[2]q, %[4]s} UPDATE {seen: %[3]q} IN logins`, c, email, k, owned(k)))
			})
		}
		all.Wait()
		for i, a := range answers {
			if u.exchanges = append(u.exchanges, users[i].exchanges...); !a.ok() {
				return a
			}
		}
		u.session = users[0].session // it has written the row, whichever writer has created that
		return u.fetch(count)
	}})
}

// removeVertex removes a vertex with an edge that another customer owns.
func (p *program) removeVertex(c key) {
	stop, leg := oneOf(p, p.keys('s', string(c[len(c)-2]))...), oneOf(p, p.keys('g', settled)...)
	p.send("insert a vertex", `POST /document/stops {"_key":"#%s",%s}`, stop, owned(stop)).auxiliary = true
	edge := p.send("insert its edge", `POST /document/legs {"_key":"#%s","team":%q,"_from":"customers/$%s","_to":"stops/$%s"}`, leg, leg.team(), leg.customer(), stop)
	edge.auxiliary, edge.bulk = true, true // it names a region that it does not need
	removal := "DELETE /graph/tours/vertex/stops/~" + string(stop)
	p.add("remove a vertex", step{request: removal, scans: true, bulk: true, parts: []part{{leg, "DELETE /document/legs/~" + string(leg)}, {stop, removal}}})
}
