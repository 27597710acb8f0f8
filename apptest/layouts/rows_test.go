package layouts

import (
	"fmt"
	"net/url"
	"strings"
)

// The areas in this file read and write rows through their own routes.

func documentsArea() area {
	return area{name: "documents", period: 4, turns: 8, next: func(p *program) {
		switch k, keys := p.key('o'), p.few('o'); p.IntN(12) {
		case 0:
			p.send("get", `GET /document/orders/~%s`, k)
		case 1, 2:
			p.send("insert", `POST /document/orders?returnNew=true&overwriteMode=%s %s`, oneOf(p, "conflict", "replace", "update", "ignore"), p.order(k))
		case 3:
			p.send("update", `PATCH /document/orders/~%s?returnOld=true&returnNew=true&keepNull=false {"total":%d,"note":%s}`, k, p.total(), oneOf(p, "null", `{"a":1}`))
		case 4:
			p.send("replace", `PUT /document/orders/~%s?returnOld=true {%s%s}`, k, oneOf(p, "", `"_key":"$`+string(k)+`",`), p.orderFields(k))
		case 5:
			p.send("remove", `DELETE /document/orders/~%s?returnOld=true`, k)
		case 6:
			p.send("get many", `PUT /document/orders?onlyget=true %s`, array(keys, lookup)).readOnly = true
		case 7:
			p.send("insert many", `POST /document/orders?returnNew=true %s`, array(append(keys, k), p.order)).bulk = true
		case 8:
			p.send("update many", `PATCH /document/orders?returnNew=true %s`, array(keys, func(k key) string {
				return fmt.Sprintf(`{"_key":"~%s","status":%q}`, k, p.status())
			})).bulk = true
		case 9:
			p.send("remove many", `DELETE /document/orders ["~%s","orders/~%s"]`, k, keys[0]).bulk = true
		case 10:
			p.read("count", step{request: "GET /collection/orders/count", pick: "count", scans: true, aggregates: true})
		case 11:
			p.send("precondition", `GET /document/orders/~%s`, k).updateTwice(k)
		}
	}}
}

// updateTwice makes the step use the revision that it reads for two updates, of which the second must fail.
func (st *step) updateTwice(k key) {
	st.readOnly = false
	st.run = func(u *user) answer {
		a := u.send(st.request)
		if !a.ok() {
			return a
		}
		revision := fmt.Sprint(member(a.body, "_rev"))
		update := fmt.Sprintf(`PATCH /document/orders/~%s {"total":%v}`, k, member(a.body, "total").(float64)+1)
		return success([]any{u.send(update, "If-Match", revision).body, u.send(update, "If-Match", revision).body})
	}
}

// A document without a key can go to any shard of a collection that is sharded by key, so none of these writes two scopes. Each is sent
// twice with one idempotency key.
func generatedKeysArea() area {
	return area{
		name: "generated-keys", period: 12, turns: 3,
		definitions: []string{
			`POST /collection {"name":"notes","placement":PLACED(customer)}`,
			deploy("note", "", `(notes, db) => { for (const note of notes) db.insert('notes', {...note, at: Math.random()}) }`),
		},
		next: func(p *program) {
			k := p.key('o')
			first, second := "{"+p.orderFields(k)+"}", "{"+p.orderFields(k)+"}"
			both := "[" + first + "," + second + "]"
			st := oneOf(p,
				step{name: "insert", request: "POST /document/notes " + first},
				step{name: "array", request: "POST /document/notes" + oneOf(p, " ", "?transaction=all ") + both},
				step{name: "import", request: "POST /import?collection=notes " + both},
				step{name: "query", request: cursor("FOR n IN %s INSERT MERGE(n, {at: RAND()}) INTO notes", both)},
				step{name: "function", request: "POST /functions/note/call " + both},
				step{name: "batch", request: fmt.Sprintf(`POST /batch/atomic {"operations":[{"op":"insert","collection":"notes","document":%s},
					{"op":"insert","collection":"orders","document":%s,"options":{"overwrite":true}}]}`, first, p.order(k))})
			repeat := p.sendTwice()
			p.add(st.name, st).run = func(u *user) answer {
				a := repeat(u)
				if a.ok() {
					a.body = nil // the keys differ
				}
				return a
			}
		},
		end: func(p *program) {
			p.read("find by key", step{request: cursor(`FOR n IN notes RETURN KEEP(DOCUMENT(n._id), 'name', 'total')`), scans: true, unordered: true})
		},
		scratch: []string{"notes"},
	}
}

// sendTwice returns a step's function that repeats its request with an idempotency key.
func (p *program) sendTwice() func(*user) answer {
	id := fmt.Sprint(p.seed, "-", len(p.steps))
	return func(u *user) answer {
		if a := u.fetch(u.current.request, "Idempotency-Key", id); !a.ok() {
			return a
		}
		return u.fetch(u.current.request, "Idempotency-Key", id)
	}
}

func (p *program) entry(k key) string {
	return fmt.Sprintf(`{"_key":"#%s","value":%d,"groupID":%q,"expireAt":%d}`, k, p.total(), p.city(), oneOf[int64](p, -1, -1, 4102444800))
}

func keyValuesArea() area {
	return area{
		name: "key-values", period: 8, turns: 8, collections: []string{"carts"},
		definitions: []string{`POST /kv/carts?expiration=true {"placement":PLACED(_key)}`},
		begin: func(p *program) {
			p.send("set many", `PUT /kv/carts/value %s`, array(p.most(p.keys('v', everybody)), p.entry)).bulk = true
		},
		next: func(p *program) {
			switch k, group := p.key('v'), oneOf(p, "", "groupID="+p.city()); p.IntN(11) {
			case 0:
				p.send("get", `GET /kv/carts/value/~%s`, k)
			case 1:
				p.send("set", `PUT /kv/carts/value [%s]`, p.entry(k))
			case 2:
				p.send("remove", `DELETE /kv/carts/value/~%s`, k)
			case 3:
				p.send("remove many", `DELETE /kv/carts/values %s`, array(p.few('v'), lookup)).bulk = true
			case 4:
				p.send("get many", `POST /kv/carts/values %s`, array(p.few('v'), lookup)).readOnly = true
			case 5:
				p.read("count", step{request: "GET /kv/carts/count?" + group, scans: true, aggregates: group == ""})
			case 6:
				p.pages(oneOf(p, "GET /kv/carts/keys?", "POST /kv/carts/values?") + group)
			case 7:
				p.read("groups", step{request: fmt.Sprintf("GET /kv/carts/groups?offset=%d&limit=2", p.IntN(2)), scans: true})
			case 8:
				p.send("rename a group", `PUT /kv/carts/groupID {"oldGroupID":%q,"newGroupID":%q}`, p.city(), p.city()).scans = true
			case 9:
				p.add("remove a group", step{request: "DELETE /kv/carts/groups?groupID=" + p.city() + "EDITION2(&atomic=false)", pick: "name", scans: true}) // several scopes add a warning
			case 10:
				p.read("query", step{request: cursor(`FOR e IN carts FILTER e._key IN %s RETURN e`, array(p.few('v'), lookup)), unordered: true})
			}
		},
	}
}

// pages adds a step that reads a listing page by page. Its order is that of the whole keys, so each layout has its own.
func (p *program) pages(request string) {
	size, byOffset, order := 4+p.IntN(5), p.chance(2), oneOf(p, "asc", "desc")
	if strings.HasPrefix(request, "POST") {
		order = "asc"
	}
	request += fmt.Sprintf("&limit=%d&order=%s", size, order)
	p.read("pages", step{request: request, scans: true, unordered: true, run: func(u *user) answer {
		var rows []any
		for last, from := "", ""; ; {
			a := u.send(request + from)
			if !a.ok() {
				return a
			}
			page := items(member(a.body, "result"))
			for _, row := range page {
				k, isKey := row.(string)
				if !isKey {
					k = fmt.Sprint(member(row, "_key"))
				}
				if k == last || last != "" && (k < last) != (order == "desc") {
					return failure(fmt.Errorf("%s follows %s", k, last))
				}
				rows, last = append(rows, row), k
			}
			if len(page) < size {
				return success(rows)
			}
			if from = "&after=" + url.QueryEscape(last); byOffset {
				from = fmt.Sprint("&offset=", len(rows))
			}
		}
	}})
}

func transferArea() area {
	return area{name: "export-import", period: 8, turns: 4, next: func(p *program) {
		switch p.IntN(6) {
		case 0:
			p.pages("GET /export/orders?")
		case 1:
			p.send("import lines", "POST /import?collection=orders&onDuplicate=%s %s", oneOf(p, "error", "update", "replace", "ignore"),
				strings.Join(each(p.few('o'), p.order), "\n")).bulk = true
		case 2:
			p.send("import an array", `POST /import/orders {"data":%s,"replace":%t}`, array(p.few('o'), p.order), p.chance(2)).bulk = true
		case 3:
			p.read("export a query", step{request: fmt.Sprintf(`POST /export {"query":"FOR o IN orders FILTER %s SORT o.name RETURN o"}`, p.condition("o")), scans: true})
		case 4:
			p.read("export CSV", step{request: "GET /export/customers?format=csv" + oneOf(p, "", "&columns=_key,city"), scans: true, unordered: true, run: exportLines})
		case 5:
			format := oneOf(p, "jsonl", "parquet")
			p.add("export and import", step{request: "GET /export/orders?format=" + format, spools: format == "parquet", scans: true, run: reimport})
		}
	}}
}

func exportLines(u *user) answer {
	a := u.send(u.current.request)
	if !a.ok() {
		return a
	}
	var lines []any
	for line := range strings.Lines(fmt.Sprint(a.body)) {
		lines = append(lines, line)
	}
	return success(lines)
}

func reimport(u *user) answer {
	a := u.send(u.current.request)
	if !a.ok() {
		return a
	}
	file, isText := a.body.(string)
	if !isText {
		file = encode(a.body)
	}
	a = u.sendOnce("POST /import?collection=orders&overwrite=true "+file, nil)
	return answer{a.status, member(a.body, "created")}
}

func seriesArea() area {
	const start = 1896091200000
	write := func(p *program) {
		p.send("write points", `POST /timeseries/power %s`, array(p.sample(p.customers(everybody), 1+p.IntN(4)), func(k key) string {
			p.serial++
			at := start + int64(p.serial)*600_000
			return fmt.Sprintf(`{"meter":"$%s","at":[%d,%d],"watts":[%d,%d]}`, k, at, at+1000, p.total(), p.total())
		}))
	}
	return area{
		name: "series", period: 12, turns: 4, collections: []string{"power"}, begin: write,
		definitions: []string{`POST /collection {"name":"power","timeseries":{"series":["meter"],"time":"at","values":["watts"],"rollups":["1h"]},"placement":PLACED(meter)}`},
		next: func(p *program) {
			switch p.IntN(6) {
			case 5:
				p.read("export", step{request: "GET /export/power?format=csv", scans: true, unordered: true, run: exportLines})
			case 0:
				write(p)
			case 1:
				p.read("one series", step{request: cursor(`FOR r IN power FILTER r.meter == '$%s' SORT r.at RETURN r`, oneOf(p, p.customers(everybody)...))})
			case 2:
				p.read("buckets", step{request: cursor(`FOR r IN power COLLECT h = TIME_BUCKET(r.at, '1h') AGGREGATE s = SUM(r.watts), m = MAX(r.watts) RETURN [h, s, m]`), scans: true})
			case 3:
				p.read("latest", step{request: cursor(`FOR r IN power SORT r.at DESC LIMIT 3 RETURN r`), scans: true})
			case 4:
				p.read("count", step{request: "GET /collection/power/count", pick: "count", scans: true, aggregates: true})
			}
		},
	}
}

// Every program is one session. This area reads a write at once at another location, and repeats writes.
func sessionsArea() area {
	return area{name: "sessions", period: 8, turns: 3, next: func(p *program) {
		k := p.key('o')
		write := p.send("write", `POST /document/orders?overwriteMode=replace %s`, p.order(k))
		if p.chance(2) {
			write = p.add("repeat", step{request: oneOf(p, raiseOne(k), `DELETE /document/orders/~`+string(k)), run: p.sendTwice()})
		}
		p.read("read elsewhere", oneOf(p, step{request: `GET /document/orders/~` + string(k)}, sumOfOrders())).at = write.at + 1
	}}
}

func endUsersArea() area {
	return area{
		name: "end-users", period: 10, turns: 4,
		definitions: []string{`PUT /role/buyer {"collections":{"orders":["read","write"],"products":["read"]},"rows":{"orders":"d.customer == @user"}}`},
		next: func(p *program) {
			k := p.key('o')
			request := oneOf(p,
				cursor(`FOR o IN orders FILTER %s SORT o.name RETURN o`, p.condition("o")),
				cursor(`FOR o IN orders FOR x IN products FILTER x._key == o.product COLLECT AGGREGATE s = SUM(x.price) RETURN s`),
				cursor(`RETURN LENGTH(orders)`),
				fmt.Sprintf(`PATCH /document/orders/~%s {"total":%d}`, k, p.total()),
				fmt.Sprintf(`GET /document/orders/~%s`, p.key('o')))
			ticket := fmt.Sprintf(`POST /ticket {"roles":["buyer"],"attributes":{"user":"$%s"}}`, k.customer())
			st := p.add("by key", step{request: request, run: func(u *user) answer {
				a := u.send(ticket)
				if !a.ok() {
					return a
				}
				return u.fetch(request, "Authorization", fmt.Sprint("bearer ", member(a.body, "ticket")))
			}})
			if strings.HasPrefix(request, "POST /cursor") { // it needs the region of the user
				st.name, st.request, st.readOnly, st.aggregates = "query", ticket+" "+request, true, !strings.Contains(request, "SORT")
			}
		},
	}
}
