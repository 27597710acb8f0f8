package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// evalFunction runs the code in its event, its request or its message.
const evalFunction = `export default (e, db, c) => eval(e.code ?? e.value.code)`

func (s *spreadSession) deploy(name, code, options string) {
	s.t.Helper()
	s.expect("fra PUT /functions/"+name+" "+bodyWithText("code", code, options), 200, "")
}

// eval calls an evalFunction. at is a location and the function's name.
func (s *spreadSession) eval(at, code string, status int, pattern string, header ...string) regionReply {
	s.t.Helper()
	location, name, _ := strings.Cut(at, " ")
	return s.expect(location+" POST /functions/"+name+"/call "+bodyWithText("code", code, ""), status, pattern, header...)
}

func (s *spreadSession) publishCode(location, stream, key, code string) {
	s.t.Helper()
	s.expect(location+" POST /streams/"+stream+`/messages [{"key":"`+key+`","value":`+bodyWithText("code", code, "")+"}]", 202, "")
}

func newFunctionShop(f regionFabric, orders, notes string) *spreadSession {
	s := &spreadSession{regionFabric: f}
	s.expect(`fra POST /collection {"name":"orders","placement":`+orders+`}`, 200, "")
	s.expect(`fra POST /streams/notes?global=true {"placement":`+notes+`}`, 202, "")
	s.expect(`fra POST /collection {"name":"reports"}`, 200, "")
	s.expect(`fra POST /streams/jobs?global=true`, 202, "")
	s.deploy("f", evalFunction, `,"stream":"jobs","attempts":1,"public":true,"roles":["admin"],"tickets":["read"]`)
	s.deploy("regional", evalFunction+" // timers", `,"stream":"notes","attempts":1`)
	s.deploy("action", evalFunction, `,"action":true`)
	s.awaitReplication()
	return s
}

// tickFunction makes a run that is repeated for one time visible: it would append that time again.
const tickFunction = `export default (e, db) => { db.query("FOR o IN orders UPDATE o WITH {ticks: PUSH(o.ticks || [], @at)} IN orders", {at: e.value.scheduledAt}) }`

const ticksAreUnique = `RETURN UNIQUE(FOR o IN orders RETURN LENGTH(o.ticks) >= 2 AND LENGTH(UNIQUE(o.ticks)) == LENGTH(o.ticks))`

func regionsFunctionsInShards(t *testing.T, p *testplanet.Planet) {
	const byKey = `{"shardBy":"_key","shards":2}`
	s := newFunctionShop(createRegionFabric(p, "shardcalls"), byKey, byKey)
	keys := map[string]string{} // a bare key of each shard
	for i := range 6 {
		key := fmt.Sprint("k", i)
		keys[s.eval("fra f", `try { db.insert("orders", {_key: "`+key+`", n: 1}) } catch {} [c.region]`, 200, `of2"]`).body] = key
	}
	named := strings.NewReplacer("ONE", `"`+keys[`["s1of2"]`]+`"`, "TWO", `"`+keys[`["s2of2"]`]+`"`).Replace
	const sum = `db.query("FOR o IN orders COLLECT AGGREGATE n = SUM(o.n) RETURN n")[0]`
	s.eval("lon f", `[`+sum+`, c.region]`, 200, `[6,null]`)
	s.eval("fra f", named(`db.update("orders", TWO, {n: db.get("orders", ONE).n + 1}); [`+sum+`, c.region]`), 200, `[7,"s2of2"]`)
	s.eval("fra f", named(`db.insert("reports", {_key: "a", n: db.get("orders", TWO).n}); [db.get("reports", "a").n, c.region]`), 200, `[2,null]`)
	s.eval("fra f", named(`db.remove("orders", ONE); try { db.remove("orders", TWO) } catch {}`), 400, `s1of2 and*s2of2`)
	s.eval("fra f", `db.query("FOR o IN orders REMOVE o IN orders OPTIONS {ignoreErrors: true}")`, 400, `wrong-scope`)
	s.eval("fra f", `db.query("FOR o IN orders FILTER o.n == 2 UPDATE o WITH {n: 1} IN orders"); [`+sum+`, c.region]`, 200, `[6,"s2of2"]`)
	s.eval("fra f", `db.remove("orders", db.insert("orders", {_key: crypto.randomUUID()})._key)`, 200, `of2:`)
	s.eval("fra f", `db.remove("orders", db.insert("orders", {})._key)`, 200, `of2:`)
	for _, name := range []string{"f", "action"} {
		claim := named(`db.update("orders", db.get("orders", ONE).` + name + ` ? TWO : ONE, {` + name + `: true})`)
		for _, location := range []string{"fra", "fra", "lon"} { // a second run would choose the other shard
			s.awaitReplication()
			s.eval(location+" "+name, claim, 200, `"s1of2:`, "Idempotency-Key", name)
		}
	}
	s.eval("fra action", named(`db.insert("reports", {}); [ONE, TWO].map(key => {
		const written = db.transaction(() => { db.update("orders", key, {m: db.get("orders", ONE).n}); return db.get("orders", key) })
		try { db.transaction(() => { db.remove("orders", key); throw 1 }) } catch {}
		return [written._rev == db.get("orders", key)._rev, c.region] })`), 200, `[[true,"s1of2"],[true,"s2of2"]]`)
	s.expect("fra POST /functions/try "+bodyWithText("code", named(`export default (e, db) => db.remove("orders", TWO)`), `,"event":{}`), 200, `"s2of2:`)
	timer := s.eval("fra regional", named(`db.get("orders", TWO); c.timers.after(1e9, null)`), 200, "").body
	s.eval("fra regional", `c.timers.cancel(`+timer+`)`, 200, "true")

	s.publishCode("fra", "jobs", "a", named(`db.update("orders", TWO, {n: db.get("orders", TWO).n + 10}); db.publish("notes",
		{code: 'db.update("orders", ONE, {n: 101}); c.timers.after(0, {code: "db.update(\'reports\', \'a\', {n: 3})"})'}, {key: TWO})`))
	awaitRead(s.regionFabric, "fra", "/document/reports/a", `"n":3`)
	s.deploy("tick", tickFunction, `,"schedule":"every 1s"`)
	s.deploy("report", `export default (e, db) => { db.insert("reports", {at: e.value.scheduledAt, n: `+sum+`}) }`, `,"schedule":"every 1s"`)
	s.deploy("each", `export default async (e, db, c) => { db.query("FOR o IN orders LIMIT 1 UPDATE o WITH {first: @r} IN orders", {r: c.region}) }`,
		`,"schedule":"every 1s","scheduleIn":"regions","action":true`)
	awaitRead(s.regionFabric, "fra", ticksAreUnique, `[[true]]`)
	awaitRead(s.regionFabric, "fra", `FOR r IN reports FILTER r.at COLLECT tick = r.at INTO sums = r.n RETURN sums`, `[116]`)
	awaitRead(s.regionFabric, "fra", `FOR o IN orders FILTER o.first SORT o.first RETURN o.first`, `["s1of2","s2of2"]`)
	for _, name := range []string{"tick", "report", "each"} {
		s.expect("fra DELETE /functions/"+name, 200, "")
	}
	s.expect("fra PUT /functions/both "+bodyWithText("code", `export default (e, db) => { db.insert("orders", e); db.insert("reports", e) }`, ""), 400, "wrong-scope")
	s.expect("fra PUT /functions/both "+bodyWithText("code", `export default (e, db) => { if (e.both) { db.insert("orders", e); db.insert("reports", e) } }`, ""), 200, "both may fail")
	s.checkSplitsKeepAnswers()
}

// checkSplitsKeepAnswers deploys schedules that write both shards, and would remove other rows if each shard ran them alone.
func (s *spreadSession) checkSplitsKeepAnswers() {
	jobs := map[string]string{
		"ranks":  `db.query("FOR o IN orders SORT o.n LIMIT 6 REMOVE o IN orders")`,
		"totals": `db.query("LET n = MAX(FOR p IN orders RETURN p.n) FOR o IN orders FILTER o.n <= n REMOVE o IN orders")`,
		"joins":  `for (const o of db.query("FOR o IN orders RETURN o")) if (!db.query("FOR p IN orders FILTER p.parent == @k RETURN 1", {k: o._key}).length) db.remove("orders", o._key)`,
	}
	for name, code := range jobs {
		s.deploy(name, `export default (e, db) => { try { `+code+` } catch {} }`, `,"schedule":"every 1s","attempts":1`)
	}
	for name := range jobs {
		awaitRead(s.regionFabric, "fra", "/streams/"+name+"-faults/messages?after=earliest", "set scheduleIn")
		s.expect("fra DELETE /functions/"+name, 200, "")
	}
	s.expect("fra GET /collection/orders/count", 200, `"count":6`)
}

// checkActionCopiesNothing tries to take a value out of eu, whose policy is refuse, in a variable of an action.
func (s *spreadSession) checkActionCopiesNothing() {
	for _, code := range []string{
		`const {secret} = db.get("orders", "eu:ana"); db.get("orders", "us:bob"); db.update("orders", "us:bob", {secret})`,
		`const {secret} = db.get("orders", "eu:ana"); db.transaction(() => db.update("orders", db.get("orders", "us:bob")._key, {secret}))`,
		`db.update("orders", "us:bob", {all: db.query("FOR o IN orders RETURN o.secret")})`,
		// Only an attempt that is rolled back reads the row.
		`let secret; db.transaction(() => { secret ??= db.get("orders", "eu:ana").secret; db.insert("reports", {secret}) })`,
	} {
		if r := s.send("fra", "POST", "/functions/action/call", bodyWithText("code", code, "")); r.status != 400 || !strings.Contains(r.body, "policy forbids") {
			s.t.Errorf("%s: %d %s", code, r.status, r.body)
		}
	}
}

func regionsFunctionsUnderPolicies(t *testing.T, p *testplanet.Planet) {
	regions := euAndUS("forward")
	regions[0].Outside = "refuse"
	s := newFunctionShop(createRegionFabric(p, "policycalls", regions...), `{"by":"region"}`, `{"by":"_key"}`)
	const insert = `db.insert("orders", {_key: "ana", region: "eu", n: 1, secret: "hidden"})`
	s.eval("nyc f", insert, 421, p.Node("fra").URL())
	s.eval("nyc action", `try { `+insert+` } catch {}`, 421, "outside-region")
	s.eval("nyc action", `db.insert("reports", {}); `+insert, 422, "policy") // a client must not repeat it at a member
	to := s.expect("nyc POST /web/f/paid?a=1 "+bodyWithText("code", insert, ""), 307, "").header.Get("Location")
	if member, _ := strings.CutSuffix(to, "/_fabric/policycalls/_api/web/f/paid?a=1"); member != p.Node("fra").URL() && member != p.Node("lon").URL() {
		t.Errorf("the webhook is redirected to %s", to)
	}
	var inserted map[string]string
	s.must(s.client("nyc").CallFunction(p.Ctx(), "f", map[string]string{"code": insert}, &inserted))
	s.expect("fra POST /web/f "+bodyWithText("code", `db.insert("orders", {_key: "bob", region: "us", n: 1})`, ""), 200, "us:bob")
	s.awaitReplication()
	for _, name := range []string{"f", "action", "f", "action"} {
		s.eval("fra "+name, `db.update("orders", "us:bob", {n: db.get("orders", "us:bob").n + 1})`, 200, "us:bob", "Idempotency-Key", name)
	}
	s.eval("fra f", `db.query("FOR o IN orders SORT o.n RETURN o.n")`, 200, "[1,3]")
	s.eval("nyc f", `db.query("FOR o IN orders RETURN o.n")`, 421, "outside-region")
	s.eval("fra f", `db.update("orders", "eu:ana", {n: db.get("orders", "us:bob").n}); [c.region, c.tickets.issue({subject: "guest:1"})]`, 200, `"eu"*"ticket"`)
	s.eval("fra f", `db.query("UPSERT {region: 'eu', n: 3} INSERT {region: 'eu'} UPDATE {m: 1} IN orders RETURN NEW._key")`, 200, `eu:ana`)
	s.eval("fra f", `db.insert("reports", {n: db.get("orders", "eu:ana").n})`, 400, "policy forbids")
	for _, read := range []string{`db.get("orders", "eu:ana")`, `db.query("FOR o IN orders FILTER o.region == 'eu' RETURN o")[0]`, `db.query("FOR o IN orders RETURN o")[0]`} {
		for _, write := range []string{`db.insert("reports", {n})`, `db.publish("jobs", {n})`} {
			s.eval("fra action", `const {n} = `+read+`; `+write, 400, "policy forbids")
		}
	}
	s.eval("fra action", `db.insert("orders", {region: "us", n: db.get("orders", "eu:ana").n})`, 400, "policy forbids")
	s.checkActionCopiesNothing()
	s.eval("fra action", `for (const key of ["us:bob", "eu:ana"]) db.transaction(() => db.update("orders", key, {n: db.get("orders", key).n}))`, 200, "")
	// A timer goes to the region whose rows it may hold.
	s.deploy("reminder", evalFunction+" // timers", `,"action":true`)
	s.awaitReplication()
	s.eval("fra reminder", `c.timers.after(0, {code: 'db.update("orders", "eu:ana", {reminded: e.value.n})', n: db.get("orders", "eu:ana").n})`, 200, "")
	awaitRead(s.regionFabric, "fra", "/document/orders/eu:ana", `"reminded":3`)
	s.awaitReplication()
	s.eval("fra action", `db.insert("reports", {n: db.get("orders", "us:bob").n})`, 200, "")
	s.eval("fra f", `db.publish("jobs", db.query("FOR o IN orders RETURN o"))`, 400, "policy forbids")
	s.eval("fra f", `db.update("orders", "us:bob", {n: db.get("orders", "eu:ana").n})`, 421, "outside-region")
	s.eval("fra f", `db.get("orders", "us:bob")`, 400, "wrong-scope", "Selvedge-Region", "eu")
	s.eval("fra f", `db.get("orders", "us:bob"); throw new FunctionError("sold out", {status: 409, code: "none", data: [7]})`, 409, `sold out*[7]`)
	for range 2 {
		const count = `const calls = (db.get("orders", "eu:ana").calls ?? 0) + 1; db.update("orders", "eu:ana", {calls}); [calls, db.get("orders", "us:bob").n]`
		s.eval("fra f", count, 200, "[1,3]", "Idempotency-Key", "foreign")
	}
	s.checkRowRules()
	s.eval("fra action", `console.log("from the action", db.get("orders", "eu:ana").n)`, 200, "")
	s.expect("fra GET /functions/action/logs", 200, "from the action 3", "Selvedge-Region", "eu")

	s.publishCode("nyc", "jobs", "a", `const o = db.get("orders", "eu:ana"); if (!o.ready) throw new Error(o.secret); db.update("orders", o._key, {n: o.n + 10})`)
	const faults = "/streams/f-faults/messages?after=earliest"
	awaitRead(s.regionFabric, "nyc", faults, "only its log")
	if body := s.expect("nyc GET "+faults, 200, "").body; strings.Contains(body, "hidden") {
		t.Errorf("a global fault has a value of the region: %s", body)
	}
	s.expect(`fra PATCH /document/orders/eu:ana {"ready":true}`, 202, "")
	s.awaitReplication()
	s.expect("nyc POST /functions/f/faults/retry {}", 200, `"retried":1`)
	awaitRead(s.regionFabric, "fra", "/document/orders/eu:ana", `"n":13`)
	s.publishCode("fra", "notes", "eu:ana", `db.insert("reports", {_key: "eu"})`)
	s.publishCode("nyc", "notes", "us:bob", `db.insert("reports", {_key: "us"})`)
	awaitRead(s.regionFabric, "fra", "/streams/regional-faults/messages?after=earliest", "policy forbids", "Selvedge-Region", "eu")
	awaitRead(s.regionFabric, "fra", "/document/reports/us", `"_rev"`)
	s.expect("fra PUT /functions/leak "+bodyWithText("code", `export default (e, db) => db.insert("reports", e)`, `,"stream":"notes"`), 200, "warnings*policy forbids")
	s.expect("fra DELETE /functions/leak", 200, "")

	// Each time is delivered twice, because us fails after eu has committed.
	s.deploy("tick", strings.Replace(tickFunction, "(e, db) => {", `(e, db, c) => { if (c.region == "us" && e.attempt == 1) throw new Error("later");`, 1), `,"schedule":"every 1s"`)
	awaitRead(s.regionFabric, "fra", ticksAreUnique, `[[true]]`)
	s.expect("fra DELETE /functions/tick", 200, "")

	// One run could not write us with the rows of eu in hand.
	s.deploy("visit", `export default async (e, db) => { for (const key of db.query("FOR o IN orders RETURN o._key")) db.update("orders", key, {visited: true}) }`,
		`,"schedule":"every 1s","action":true`)
	awaitRead(s.regionFabric, "fra", `RETURN UNIQUE(FOR o IN orders RETURN o.visited)`, `[[true]]`)
	s.expect("fra DELETE /functions/visit", 200, "")
}

// checkRowRules checks that the roles of a function, or of its caller, apply in every scope. They allow eu:ana and not us:bob.
func (s *spreadSession) checkRowRules() {
	s.expect(`fra PUT /role/some {"collections":{"orders":["read","write"]},"rows":{"orders":"d.secret == 'hidden'"},"workers":{"own":["run"],"owntx":["run"]}}`, 200, "")
	s.deploy("limited", evalFunction, `,"roles":["some"]`)
	s.deploy("own", evalFunction, `,"runAs":"caller"`)
	s.deploy("owntx", evalFunction, `,"runAs":"caller","action":true`)
	s.deploy("login", evalFunction, `,"tickets":["some"]`)
	s.awaitReplication()
	ticket := s.eval("fra login", `db.get("orders", "us:bob"); c.tickets.issue({subject: "guest:2"})`, 200, "").field("ticket").Str()
	for name, credential := range map[string]string{"limited": "apikey " + key, "own": "Bearer " + ticket, "owntx": "Bearer " + ticket} {
		for code, want := range map[string]string{
			`[db.get("orders", "us:bob")]`:                               `[null]`,
			`[db.get("orders", "eu:ana").n, db.get("orders", "us:bob")]`: `[3,null]`,
			`db.query("FOR o IN orders RETURN o._key")`:                  `["eu:ana"]`,
		} {
			s.eval("fra "+name, code, 200, want, "Authorization", credential)
		}
		s.eval("fra "+name, `db.remove("orders", "us:bob")`, 422, "", "Authorization", credential)
	}
}

// regionsOutputPassesALocalStream publishes from a region whose only member has a local stream with the name of the global one.
func regionsOutputPassesALocalStream(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "shadowed")}
	s.expect(`fra POST /regions {"name":"us","locations":["nyc"],"outside":"forward"}`, 201, "")
	s.expect("nyc POST /streams/c8locals.sales", 202, "")
	s.expect("fra POST /streams/c8globals.sales", 202, "")
	s.expect(`fra POST /streams/orders {"placement":{"here":["us"]}}`, 202, "")
	s.deploy("f", evalFunction, "")
	s.expect(`fra PUT /pipelines/p {"text":"CREATE STREAM orders (item STRING); INSERT INTO sales SELECT item FROM orders;"}`, 200, "")
	s.awaitReplication()
	s.eval("nyc f", `db.publish("sales", "apple")`, 200, "", "Selvedge-Region", "us")
	s.expect(`nyc POST /streams/orders/messages [{"value":{"item":"banana"}}]`, 202, "")
	if t.Failed() {
		return
	}
	for _, item := range []string{"apple", "banana"} {
		awaitRead(s.regionFabric, "fra", "/streams/sales/messages?after=earliest", item)
	}
}
