package layouts

import "fmt"

// raise is not idempotent, so that a write which happens twice shows.
func raise(condition string) string {
	return cursor(`FOR o IN orders FILTER %s UPDATE o WITH {total: o.total + 1} IN orders RETURN [NEW._key, NEW.total]`, condition)
}

func raiseOne(k key) string { return raise("o._key == " + lookup(k)) }

func partsOf(keys []key, request func(key) string) (parts []part) {
	for _, k := range keys {
		parts = append(parts, part{k, request(k)})
	}
	return parts
}

func transactionsArea() area {
	return area{name: "transactions", period: 4, turns: 5, next: func(p *program) {
		k, keys := p.key('o'), p.few('o')
		orders := map[key]string{}
		for _, k := range keys {
			orders[k] = p.order(k)
		}
		list := array(keys, func(k key) string { return orders[k] })
		inserts := partsOf(keys, func(k key) string { return "POST /document/orders?overwriteMode=replace " + orders[k] })
		raises := step{parts: partsOf(p.keys('o', everybody), raiseOne), filtered: true, unordered: true}
		switch p.IntN(10) {
		case 0:
			p.add("UPDATE by keys", raises).request = raise("o._key IN " + array(keys, lookup))
		case 1:
			raises.scans = true
			p.add("UPDATE by value", raises).request = raise(fmt.Sprint("o.total == ", p.total()))
		case 2:
			p.add("UPDATE of a customer", raises).request = raise(fmt.Sprintf("o.customer == '$%s'", k.customer()))
		case 3:
			p.add("UPSERT", step{request: cursor(`UPSERT {_key: '~%s'} INSERT %s UPDATE {total: OLD.total + 1} IN orders RETURN NEW`, k, p.order(k))})
		case 4:
			p.add("REMOVE", step{request: cursor(`REMOVE '~%s' IN orders RETURN OLD`, k)})
		case 5:
			p.add("INSERT", step{request: cursor(`FOR o IN %s INSERT o INTO orders OPTIONS {overwriteMode: 'replace'} RETURN NEW`, list), parts: inserts})
		case 6:
			p.add("UPDATE from a scan", step{scans: true, parts: []part{{k, fmt.Sprintf(`PATCH /document/orders/~%s {"total":RESULT}`, k)}},
				request: cursor(`LET most = MAX(FOR o IN orders RETURN o.total) UPDATE '~%s' WITH {total: most} IN orders RETURN NEW.total`, k)})
		case 7:
			p.send("array", `POST /document/orders?transaction=all&overwriteMode=%s %s`, oneOf(p, "conflict", "replace"), list).parts = inserts
		case 8:
			p.send("batch", `POST /batch/atomic {"operations":%s}`, array(keys, func(k key) string {
				return fmt.Sprintf(`{"op":"insert","collection":"orders","document":%s,"options":{"overwrite":true,"returnNew":true}}`, orders[k])
			})).parts = inserts
		case 9:
			p.add("interactive", step{request: list, parts: inserts, run: interact})
		}
	}}
}

// interact sends the parts of a step in one interactive transaction, and reads each write back.
func interact(u *user) answer {
	a := u.send(`POST /transaction/begin {"collections":{"write":["orders"]}}`)
	if !a.ok() {
		return a
	}
	id := fmt.Sprint(member(a.body, "result", "id"))
	var replies []any
	for _, p := range u.current.parts {
		for _, request := range []string{p.request, "GET /document/orders/~" + string(p.key)} {
			if a = u.send(request, "x-gdn-trxid", id); !a.ok() {
				u.send("DELETE /transaction/" + id)
				return a
			}
			replies = append(replies, a.body)
		}
	}
	if a = u.send("PUT /transaction/" + id); !a.ok() {
		return a
	}
	return success(replies)
}

func promisesArea() area {
	account := func(p *program, k key) string {
		return fmt.Sprintf(`{"_key":"#%s",%s,"email":%q,"age":%d}`, k, owned(k), p.email(), p.total()-1)
	}
	return area{
		name: "promises", period: 6, turns: 8, collections: []string{"accounts", "wallets", "shows"},
		definitions: []string{
			`POST /collection {"name":"accounts","invariants":{"unique":[["email"]],"acrossRegions":true,"check":["age >= 0"]},"placement":PLACED(customer)}`,
			`POST /collection {"name":"wallets","strong":true,"placement":PLACED(customer)}`,
			`POST /collection {"name":"shows","crdt":{"left":{"type":"counter","min":0}},"placement":PLACED(customer)}`,
		},
		begin: func(p *program) {
			for _, collection := range []string{"wallets", "shows"} {
				p.load(collection, p.keys('u', "ab"), func(k key) string { return fmt.Sprintf(`{"_key":"#%s",%s,"left":3}`, k, owned(k)) })
			}
		},
		next: func(p *program) {
			switch k := oneOf(p, p.keys('u', "ab")[1:5]...); p.IntN(8) {
			case 0, 1, 2, 3:
				p.send("insert a unique value", `POST /document/accounts?overwriteMode=replace %s`, account(p, k))
			case 4:
				p.send("change a unique value", `PATCH /document/accounts/~%s {"email":%q}`, k, p.email())
			case 5:
				p.send("free a unique value", `DELETE /document/accounts/~%s`, k)
			case 6, 7:
				collection := oneOf(p, "wallets", "shows")
				p.add("spend from "+collection, step{request: cursor(`FOR d IN %s FILTER d._key == '~%s' UPDATE d WITH {left: d.left - %d} IN %[1]s RETURN NEW.left`,
					collection, k, 1+p.IntN(4))})
			}
		},
	}
}

func (p *program) email() string {
	return fmt.Sprintf("%s%d@example.com", oneOf(p, "ana", "ben", "kim"), p.seed)
}
