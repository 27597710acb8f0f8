package layouts

import (
	"fmt"
	"slices"
	"strings"
)

// deploy returns the request that deploys a function. Each option ends with a comma.
func deploy(name, options, code string) string {
	return fmt.Sprintf(`PUT /functions/%s {%s"strict":true,"code":%q}`, name, options, "export default "+code)
}

func functionsArea() area {
	const raiseKey = `key => {
		const order = db.get('orders', key)
		return order && [db.update('orders', key, {total: order.total + 1})._key, db.get('orders', key).total, db.get('products', order.product)?.price]
	}`
	return area{
		name: "functions", period: 6, turns: 4,
		definitions: []string{
			deploy("raise", "", `(keys, db) => keys.map(`+raiseKey+`)`),
			deploy("raise-each", `"action":true,`, `async (keys, db) => keys.map(key => db.transaction(() => (`+raiseKey+`)(key)))`),
			deploy("hook", `"public":true,`, `({value}, db) => ({raised: value.map(`+raiseKey+`)})`),
			deploy("ask", "", `(text, db) => db.query(text)`),
			deploy("order", "", `({order, cancel}, db) => {
				const city = db.get('customers', order.customer).city
				const {_key} = db.upsert('orders', {...order, city})
				if (cancel) throw new FunctionError('cancelled', {status: 409, code: 'cancelled'})
				return db.get('orders', _key)
			}`),
		},
		next: func(p *program) {
			switch k, keys := p.key('o'), p.few('o'); p.IntN(6) {
			case 0:
				p.add("update", step{request: "POST /functions/raise/call " + array(keys, lookup), parts: partsOf(keys, raiseOne), filtered: true})
			case 1:
				p.add("action", step{request: "POST /functions/raise-each/call " + array(keys, lookup), bulk: true, run: raiseEach(keys)})
			case 2:
				p.send("webhook", "POST /web/hook [%s]", lookup(k)).run = callWebhook
			case 3:
				q := oneOf(p, p.scan, p.join, p.keyedQuery)()
				q.request = fmt.Sprintf("POST /functions/ask/call %q", q.request)
				p.read("query", q)
			case 4:
				p.send("read and insert", `POST /functions/order/call {"order":%s,"cancel":%t}`, p.order(k), p.chance(4))
			case 5:
				p.send("transaction in JavaScript", `POST /transaction {"collections":{"write":["orders"]},"params":%s,"action":%q}`, lookup(k),
					`function (key) { const {orders} = require('@arangodb').db; return orders.exists(key) && orders.update(key, {status: 'sent'})._key }`)
			}
		},
	}
}

func callWebhook(u *user) answer { return u.send(u.current.request, "Authorization", "") }

// raiseEach calls the action once for each key where a policy keeps it from writing one region with rows of another in hand.
func raiseEach(keys []key) func(*user) answer {
	return func(u *user) answer {
		if !u.isRestricted() || !slices.ContainsFunc(keys, func(k key) bool { return u.regionOf(k) != u.regionOf(keys[0]) }) {
			return u.fetch(u.current.request)
		}
		var results []any
		for _, k := range keys {
			a := u.fetch("POST /functions/raise-each/call [" + lookup(k) + "]")
			if !a.ok() {
				return a
			}
			results = append(results, items(a.body)...)
		}
		return success(results)
	}
}

func schedulesArea() area {
	// A row notes the first two runs. They have the same time if a scheduled time has reached it twice.
	const job = `(event, db) => { db.query('FOR j IN jobs FILTER LENGTH(j.runs) < 2 UPDATE j WITH {runs: PUSH(j.runs, @at)} IN jobs', {at: event.value.scheduledAt}) }`
	return area{
		name: "schedules", period: 40, turns: 1, scratch: []string{"jobs"},
		definitions: []string{`POST /collection {"name":"jobs","placement":PLACED(customer)}`},
		next: func(p *program) {
			keys, name := p.most(p.keys('j', everybody)), fmt.Sprint("job", p.seed)
			p.load("jobs", keys, func(k key) string { return fmt.Sprintf(`{"_key":"#%s",%s,"runs":[]}`, k, owned(k)) })
			p.add("deploy", step{request: deploy(name, `"schedule":"every 1s",EDITION2("scheduleIn":"regions",)`, job), pick: "error", auxiliary: true})
			p.read("runs", step{request: cursor(`FOR j IN jobs FILTER COUNT_DISTINCT(j.runs) == 2 RETURN j._key`), scans: true, unordered: true, oracle: constant(keys)})
			p.add("drop", step{request: "DELETE /functions/" + name, pick: "error", auxiliary: true})
		},
	}
}

func migrationsArea() area {
	return area{
		name: "migrations", period: 30, turns: 1, collections: []string{"archive"},
		definitions: []string{`POST /collection {"name":"archive","placement":PLACED(customer)}`},
		next: func(p *program) {
			p.load("archive", p.most(p.keys('o', everybody)), p.order)
			inC8QL := fmt.Sprintf(`FOR o IN archive FILTER o._key > @after AND %s SORT o._key LIMIT @limit UPDATE o WITH {total: o.total * 100} IN archive RETURN o._key`, p.condition("o"))
			const inJavaScript = `export default (cursor, db) => {
				const orders = db.query('FOR o IN archive FILTER o._key > @after SORT o._key LIMIT 4 RETURN o', {after: cursor ?? ''})
				for (const o of orders) db.update('archive', o._key, {total: o.total + (db.get('products', o.product)?.price ?? 1)})
				return orders.at(-1)?._key
			}`
			comment := fmt.Sprint(" // ", p.seed) // the same code under a new name counts as a renamed migration
			request := fmt.Sprintf(`POST /application/apply {"definition":{"collections":{"archive":{"placement":PLACED(customer)}},"seed":{"archive":%s},
				"migrations":[{"name":"%09d1-cents",EDITION2("runIn":"regions","writes":"pause",)"language":"c8ql","code":%q},{"name":"%09[2]d2-prices",EDITION2("runIn":"regions","writes":"pause",)"language":"js","code":%[4]q}]}}`,
				array(p.few('o'), p.order), p.seed, inC8QL+comment, inJavaScript+comment)
			p.add("apply", step{request: request, scans: true, bulk: true, run: apply})
			p.read("result", step{request: cursor(`FOR o IN archive SORT o.name RETURN o`), scans: true})
		},
	}
}

func apply(u *user) answer {
	for request := u.current.request; ; {
		a := u.send(request)
		if !a.ok() {
			return a
		}
		if member(a.body, "result", "done") == true {
			return success(nil)
		}
		request = fmt.Sprintf(`%s,"token":%q}`, strings.TrimSuffix(u.current.request, "}"), member(a.body, "result", "token"))
	}
}
