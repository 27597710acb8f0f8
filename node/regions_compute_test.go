package node_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

func computeBody(member, text, more string) string {
	return `{"` + member + `":` + value.String(text).String() + more + `}`
}

// computeDo makes a request at fra that must succeed.
func computeDo(f regionFabric, method, path, body string, header ...string) string {
	f.t.Helper()
	reply := f.send("fra", method, path, body, header...)
	if reply.status >= 300 {
		f.t.Errorf("%s %s %s: %s", method, path, body, reply.body)
	}
	return reply.body
}

func computeHas(t *testing.T, body, want string) {
	if t.Helper(); !strings.Contains(body, want) {
		t.Errorf("%s lacks %s", body, want)
	}
}

// computeAwait repeats a read until its reply has a text. A read that is no path is a query.
func computeAwait(f regionFabric, location, read, want string, header ...string) {
	f.t.Helper()
	method, body := "GET", ""
	if read[0] != '/' {
		method, read, body = "POST", "/cursor", computeBody("query", read, "")
	}
	eventually(f.t, read+" "+body+" gives "+want, func() bool { return strings.Contains(f.send(location, method, read, body, header...).body, want) })
}

// regionsTotals runs the pipeline of the guide.
func regionsTotals(t *testing.T, p *regionPlanet) {
	regions := euAndUS("aggregates", "readings.kind")
	f := p.fabric(t, "totals", regions...)
	page, err := os.ReadFile("../docs/guides/regional-compute.md")
	f.must(err)
	program := strings.TrimPrefix(strings.Split(string(page), "```")[1], "sql")
	computeDo(f, "POST", "/streams/readings?global=true", `{"placement":{"here":["eu","us"]}}`)
	for _, c := range [][3]string{{"BY kind", "BY kind, machine", "readings.machine public"}, {"sum(", "max(", "policy forward"}, {"TABLE", "TABLE LOCAL", "the local"}} {
		computeHas(t, f.want(400, "fra", "PUT", "/pipelines/sums", computeBody("text", strings.Replace(program, c[0], c[1], 1), "")).body, c[2])
	}
	computeHas(t, computeDo(f, "PUT", "/pipelines/sums", computeBody("text", program, "")), `"regional":true`)
	computeDo(f, "PATCH", "/regions/us", `{"outside":"refuse"}`)
	f.settle()
	const reading = `{"eventTime":59999,"value":{"machine":"m","kind":"press","kwh":2}}`
	f.want(202, "lon", "POST", "/streams/readings/messages", "["+reading+","+reading+"]", region.Header, "eu")
	f.want(202, "nyc", "POST", "/streams/readings/messages", "["+reading+"]", region.Header, "us")
	const totals = "FOR t IN totals SORT t.region RETURN [t.region, t.kwh]"
	computeAwait(f, "nyc", "/pipelines/sums", "region us has the policy refuse", region.Header, "us")
	computeAwait(f, "nyc", totals, `[["eu",4]]`)
	computeDo(f, "PATCH", "/regions/us", `{"outside":"aggregates"}`)
	computeAwait(f, "fra", totals, `[["eu",4],["us",2]]`)
}

// computeShop has the region eu, the placed collections orders and copies, and the global products.
func computeShop(t *testing.T, p *regionPlanet, name string) regionFabric {
	f := p.fabric(t, name, euAndUS("forward")[0])
	computeDo(f, "POST", "/collection", `{"name":"orders","events":true,"placement":{"by":"_key"}}`)
	computeDo(f, "POST", "/collection", `{"name":"copies","placement":{"by":"_key"}}`)
	computeDo(f, "POST", "/collection", `{"name":"products"}`)
	computeDo(f, "POST", "/document/products", `{"_key":"tea","price":3}`)
	return f
}

func regionsDerivedRows(t *testing.T, p *regionPlanet) {
	f := computeShop(t, p, "derivedrows")
	const tables = `@App:language('2') CREATE TABLE products (_key STRING, price LONG); CREATE TABLE copies (_key STRING, price LONG); `
	computeDo(f, "PUT", "/pipelines/priced", computeBody("text", tables+`CREATE SOURCE orders WITH (type = 'database') (_key STRING, item STRING);
		CREATE TABLE latest (_key STRING); INSERT INTO latest SELECT item AS _key FROM orders;
		INSERT INTO copies SELECT o._key AS _key, p.price AS price FROM orders AS o JOIN products AS p ON p._key == o.item;`, ""))
	f.want(400, "fra", "PUT", "/pipelines/outside", computeBody("text", tables+`CREATE STREAM s (_key STRING, price LONG); INSERT INTO copies SELECT * FROM s;`, ""))
	f.want(400, "fra", "POST", "/collection", `{"name":"mixed","materialized":"FOR o IN orders FOR p IN products RETURN 1"}`)
	computeDo(f, "POST", "/collection", `{"name":"counts","materialized":"FOR o IN orders COLLECT item = o.item WITH COUNT INTO n RETURN {item, n}"}`)
	computeDo(f, "POST", "/regions", `{"name":"us","locations":["nyc"],"outside":"forward"}`)
	f.settle()
	for _, order := range []string{`{"_key":"eu:ana:1","item":"tea"}`, `{"_key":"us:bob:1","item":"tea"}`, `{"_key":"eu:eve:1","item":"no key"}`} {
		computeDo(f, "POST", "/document/orders", order)
	}
	computeAwait(f, "nyc", "/document/copies/us:bob:1", `"price":3`)
	computeAwait(f, "lon", "FOR l IN latest SORT l._key RETURN l._key", `["eu:tea","us:tea"]`)
	computeAwait(f, "lon", "/streams/priced-faults/messages?after=earliest", "refuses the row", region.Header, "eu")
	computeAwait(f, "lon", "/document/counts/eu:@tea", `"n":1`)
	computeAwait(f, "fra", "FOR c IN counts COLLECT AGGREGATE n = SUM(c.n) RETURN n", `[3]`)
	computeAwait(f, "fra", "/collection/counts/count", `"count":3`)
	computeDo(f, "DELETE", "/collection/counts", "")
	eventually(t, "the region drops its rows", func() bool {
		_, exists := f.open("nyc", "us").Collection("counts")
		return !exists
	})
}

func regionsFunctions(t *testing.T, p *regionPlanet) {
	f, eu := computeShop(t, p, "functions"), []string{region.Header, "eu"}
	computeDo(f, "POST", "/streams/sales?global=true", "")
	computeDo(f, "POST", "/kv/settings", "")
	computeDo(f, "PUT", "/kv/settings/value", `[{"_key":"tax","value":"reduced"}]`)
	computeDo(f, "PUT", "/secrets/token", `{"value":"0123456789"}`)
	const source = `export default (e, db, c) => {
		if (c.trigger.type == "timer") return db.publish("sales", e.value)
		if (c.trigger.type == "call") return e.path.reduce((o, name) => o[name], e.path[1] ? c : db)(...e.args)
		db.insert("copies", {_key: e.key, price: db.get("products", e.value.after.item).price})
		c.timers.after(0, "sold")
	}`
	computeDo(f, "PUT", "/functions/sell", computeBody("code", source, `,"stream":"orders:events","attempts":1,"secrets":["token"],"roles":["admin"]`))
	for _, c := range []struct{ region, path, args, want string }{
		{"eu", `"insert"`, `"orders",{"_key":"eu:ana:1","item":"tea"}`, `"orders/eu:ana:1"`},
		{"eu", `"insert"`, `"orders",{"_key":"eu:eve:1","item":"none"}`, `"orders/eu:eve:1"`},
		{"eu", `"kv","get"`, `"settings","tax"`, `"reduced"`},
		{"eu", `"secrets","get"`, `"token"`, `0123456789`},
		{"eu", `"query"`, `"FOR o IN orders FOR p IN products FILTER p._key == o.item RETURN p.price",{}`, `[3]`},
		{"eu", `"insert"`, `"products",{}`, `wrong-scope`},
		{"eu", `"get"`, `"orders","us:bob:1"`, `wrong-scope`},
		{"", `"get"`, `"orders","eu:ana:1"`, region.Header},
		{"", `"query"`, `"FOR o IN orders RETURN o",{}`, region.Header},
	} {
		event := `{"path":[` + c.path + `],"args":[` + c.args + `]}`
		computeHas(t, f.send("fra", "POST", "/functions/sell/call", event, region.Header, c.region).body, c.want)
	}
	computeAwait(f, "lon", "/document/copies/eu:ana:1", `"price":3`)
	computeAwait(f, "nyc", "/streams/sales/messages?after=earliest", `"selvedge-region":"eu"`)
	computeAwait(f, "fra", "/streams/sell-faults/messages?after=earliest", `"key":"eu:eve:1"`, eu...)
	computeHas(t, computeDo(f, "POST", "/functions/sell/faults/retry", "{}", eu...), `"failed":1`)
	computeHas(t, computeDo(f, "GET", "/functions/sell/logs", "", eu...), "TypeError")
	if logs := computeDo(f, "GET", "/functions/sell/logs", ""); strings.Contains(logs, "TypeError") {
		t.Errorf("the parent has the log of the region: %s", logs)
	}
	computeDo(f, "PUT", "/functions/act", computeBody("code", `export default async (e, db) => db.get("copies", "eu:ana:1")`, `,"action":true`))
	computeHas(t, computeDo(f, "POST", "/functions/act/call", "{}", region.Header, "eu", "Idempotency-Key", "1"), `"price":3`)
	computeHas(t, f.send("fra", "POST", "/live", `{"query":"FOR o IN orders RETURN o"}`).body, region.Header)
	computeHas(t, f.send("fra", "POST", "/live", `{"query":"FOR p IN products RETURN p"}`, eu...).body, "follows one scope")
}

// regionsRunnersAndSubjects has a function and a pipeline write for a subject that is moving, and then erased.
func regionsRunnersAndSubjects(t *testing.T, p *regionPlanet) {
	f, eu := computeShop(t, p, "runners"), []string{region.Header, "eu"}
	receiver := httptest.NewServer(http.NotFoundHandler())
	defer receiver.Close()
	computeDo(f, "POST", "/streams/notes?global=true", `{"placement":{"by":"_key"}}`)
	computeDo(f, "PUT", "/pipelines/copy", computeBody("text", `CREATE STREAM notes (_key STRING); CREATE TABLE copies (_key STRING); INSERT INTO copies SELECT _key FROM notes;`, ""))
	computeDo(f, "PUT", "/functions/order", computeBody("code", `export default (e, db) => { db.insert("orders", e.value); db.request("`+receiver.URL+`", {}) }`,
		`,"stream":"notes","attempts":1,"hosts":["`+receiver.Listener.Addr().String()+`"]`))
	computeDo(f, "PUT", "/functions/tick", computeBody("code", `export default () => {}`, `,"schedule":"0 0 1 1 *"`))
	in := f.open("fra", "eu")
	f.must(reserved.Ensure(within(t), in, reserved.Subjects))
	setState := func(state string) {
		record := value.Object(value.Member{Name: "state", Value: value.String(state)})
		_, err := in.Commit(within(t), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Subjects, region.RecordKey("eu:ana"), record)}})
		f.must(err)
	}
	setState(region.Moving)
	computeDo(f, "POST", "/streams/notes/messages", `[{"key":"eu","value":{"_key":"eu:ana:1"}},{"key":"eu:bea","value":{"_key":"eu:bea:1"}}]`, eu...)
	computeAwait(f, "fra", "/pipelines/copy", "is moving", eu...)
	computeAwait(f, "fra", "/streams/order-faults/messages?after=earliest", `"key":"eu:bea"`, eu...) // its request has failed
	computeHas(t, computeDo(f, "GET", "/functions?figures=true", "", eu...), `"faultMessages":1`)
	setState(region.Closed)
	computeAwait(f, "fra", "/streams/copy-faults/messages?after=earliest", "none of its data", eu...)
	computeAwait(f, "fra", "/document/copies/eu:bea:1", `"_rev"`)
	if _, exists := in.Collection("tick-schedule"); exists {
		t.Error("the region has a schedule")
	}
}
