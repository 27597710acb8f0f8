package node_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// bodyWithText returns a JSON object with text as the given member, followed by the raw members in more.
func bodyWithText(member, text, more string) string {
	return `{"` + member + `":` + value.String(text).String() + more + `}`
}

// sendAtFra makes a request at fra that must succeed.
func sendAtFra(f regionFabric, method, path, body string, header ...string) string {
	f.t.Helper()
	reply := f.send("fra", method, path, body, header...)
	if reply.status >= 300 {
		f.t.Errorf("%s %s %s: %s", method, path, body, reply.body)
	}
	return reply.body
}

func expectContains(t *testing.T, body, want string) {
	if t.Helper(); !strings.Contains(body, want) {
		t.Errorf("%s lacks %s", body, want)
	}
}

// awaitRead repeats a read until the reply contains want. read is a path if it starts with a slash, and otherwise a query.
func awaitRead(f regionFabric, location, read, want string, header ...string) {
	f.t.Helper()
	method, body := "GET", ""
	if read[0] != '/' {
		method, read, body = "POST", "/cursor", bodyWithText("query", read, "")
	}
	testplanet.Await(f.t, read+" "+body+" gives "+want, func() bool { return strings.Contains(f.send(location, method, read, body, header...).body, want) })
}

// regionsTotals runs the guide's pipeline, which aggregates rows inside each region (geo-partition) and writes global totals if
// the region's policy allows it. The locations fra and lon store the region eu, and nyc stores us. The policy, the setting
// "outside", says what may leave a region: nothing with "refuse", totals grouped by public fields with "aggregates", and rows
// too with "forward". The placement "here" stores a message in a region of the location that receives it.
func regionsTotals(t *testing.T, p *testplanet.Planet) {
	regions := euAndUS("aggregates", "readings.kind")
	f := createRegionFabric(p, "totals", regions...)
	sendAtFra(f, "PUT", "/database/edition", `{"edition":2}`)
	f.awaitReplication()
	page, err := os.ReadFile("../docs/regions/compute.md")
	f.must(err)
	program := strings.TrimPrefix(strings.Split(string(page), "```")[1], "sql")
	sendAtFra(f, "POST", "/streams/readings?global=true", `{"placement":{"here":["eu","us"]}}`)
	for _, c := range [][3]string{{"BY kind", "BY kind, machine", "readings.machine public"}, {"sum(", "max(", "policy forward"}, {"TABLE", "TABLE LOCAL", "the local"}} {
		expectContains(t, f.expectStatus(400, "fra", "PUT", "/pipelines/sums", bodyWithText("text", strings.Replace(program, c[0], c[1], 1), "")).body, c[2])
	}
	expectContains(t, sendAtFra(f, "PUT", "/pipelines/sums", bodyWithText("text", program, "")), `"regional":true`)
	sendAtFra(f, "PATCH", "/regions/us", `{"outside":"refuse"}`)
	f.awaitReplication()
	const reading = `{"eventTime":59999,"value":{"machine":"m","kind":"press","kwh":2}}`
	f.expectStatus(202, "lon", "POST", "/streams/readings/messages", "["+reading+","+reading+"]", region.Header, "eu")
	f.expectStatus(202, "nyc", "POST", "/streams/readings/messages", "["+reading+"]", region.Header, "us")
	const totals = "FOR t IN totals SORT t.region RETURN [t.region, t.kwh]"
	awaitRead(f, "nyc", "/pipelines/sums", "region us has the policy refuse", region.Header, "us")
	awaitRead(f, "nyc", totals, `[["eu",4]]`)
	sendAtFra(f, "PATCH", "/regions/us", `{"outside":"aggregates"}`)
	awaitRead(f, "fra", totals, `[["eu",4],["us",2]]`)
}

// newComputeShop creates a fabric with the region eu, the collections orders and copies, whose rows are stored in regions, and
// the global collection products.
func newComputeShop(t *testing.T, p *testplanet.Planet, name string) regionFabric {
	f := createRegionFabric(p, name, euAndUS("forward")[0])
	sendAtFra(f, "POST", "/collection", `{"name":"orders","events":true,"placement":{"by":"_key"}}`)
	sendAtFra(f, "POST", "/collection", `{"name":"copies","placement":{"by":"_key"}}`)
	sendAtFra(f, "POST", "/collection", `{"name":"products"}`)
	sendAtFra(f, "POST", "/document/products", `{"_key":"tea","price":3}`)
	return f
}

func regionsDerivedRows(t *testing.T, p *testplanet.Planet) {
	f := newComputeShop(t, p, "derivedrows")
	const tables = `@App:language('2') CREATE TABLE products (_key STRING, price LONG); CREATE TABLE copies (_key STRING, price LONG); `
	sendAtFra(f, "PUT", "/pipelines/priced", bodyWithText("text", tables+`CREATE SOURCE orders WITH (type = 'database') (_key STRING, item STRING);
		CREATE TABLE latest (_key STRING); INSERT INTO latest SELECT item AS _key FROM orders;
		INSERT INTO copies SELECT o._key AS _key, p.price AS price FROM orders AS o JOIN products AS p ON p._key == o.item;`, ""))
	f.expectStatus(400, "fra", "PUT", "/pipelines/outside", bodyWithText("text", tables+`CREATE STREAM s (_key STRING, price LONG); INSERT INTO copies SELECT * FROM s;`, ""))
	sendAtFra(f, "POST", "/collection", `{"name":"counts","materialized":"FOR o IN orders COLLECT item = o.item WITH COUNT INTO n RETURN {item, n}"}`)
	sendAtFra(f, "POST", "/regions", `{"name":"us","locations":["nyc"],"outside":"forward"}`)
	f.awaitReplication()
	for _, order := range []string{`{"_key":"eu:ana:1","item":"tea"}`, `{"_key":"us:bob:1","item":"tea"}`, `{"_key":"eu:eve:1","item":"no key"}`} {
		sendAtFra(f, "POST", "/document/orders", order)
	}
	awaitRead(f, "nyc", "/document/copies/us:bob:1", `"price":3`)
	awaitRead(f, "lon", "FOR l IN latest SORT l._key RETURN l._key", `["eu:tea","us:tea"]`)
	awaitRead(f, "lon", "/streams/priced-faults/messages?after=earliest", "refuses the row", region.Header, "eu")
	awaitRead(f, "lon", "/document/counts/eu:@tea", `"n":1`)
	awaitRead(f, "fra", "FOR c IN counts COLLECT AGGREGATE n = SUM(c.n) RETURN n", `[3]`)
	awaitRead(f, "fra", "/collection/counts/count", `"count":3`)
	sendAtFra(f, "DELETE", "/collection/counts", "")
	p.Await("the region drops its rows", func() bool {
		_, exists := f.open("nyc", "us").Collection("counts")
		return !exists
	})
}

// regionsFunctions runs functions in the region eu. They can read global data. A write to a global collection, or a read of
// another region's row, fails with the error wrong-scope.
func regionsFunctions(t *testing.T, p *testplanet.Planet) {
	f, eu := newComputeShop(t, p, "functions"), []string{region.Header, "eu"}
	sendAtFra(f, "POST", "/streams/sales?global=true", "")
	sendAtFra(f, "POST", "/kv/settings", "")
	sendAtFra(f, "PUT", "/kv/settings/value", `[{"_key":"tax","value":"reduced"}]`)
	sendAtFra(f, "PUT", "/secrets/token", `{"value":"0123456789"}`)
	const source = `export default (e, db, c) => {
		if (c.trigger.type == "timer") return db.publish("sales", e.value)
		if (c.trigger.type == "call") return e.path.reduce((o, name) => o[name], e.path[1] ? c : db)(...e.args)
		db.insert("copies", {_key: e.key, price: db.get("products", e.value.after.item).price})
		c.timers.after(0, "sold")
	}`
	sendAtFra(f, "PUT", "/functions/sell", bodyWithText("code", source, `,"stream":"orders:events","attempts":1,"secrets":["token"],"roles":["admin"]`))
	for _, c := range []struct{ region, path, args, want string }{
		{"eu", `"insert"`, `"orders",{"_key":"eu:ana:1","item":"tea"}`, `"orders/eu:ana:1"`},
		{"eu", `"insert"`, `"orders",{"_key":"eu:eve:1","item":"none"}`, `"orders/eu:eve:1"`},
		{"eu", `"kv","get"`, `"settings","tax"`, `"reduced"`},
		{"eu", `"secrets","get"`, `"token"`, `0123456789`},
		{"eu", `"query"`, `"FOR o IN orders FOR p IN products FILTER p._key == o.item RETURN p.price",{}`, `[3]`},
		{"eu", `"insert"`, `"products",{}`, `wrong-scope`},
		{"eu", `"get"`, `"orders","us:bob:1"`, `wrong-scope`},
		{"", `"get"`, `"orders","eu:ana:1"`, `"item":"tea"`},
		{"", `"query"`, `"FOR o IN orders RETURN o",{}`, `"eu:eve:1"`},
	} {
		event := `{"path":[` + c.path + `],"args":[` + c.args + `]}`
		expectContains(t, f.send("fra", "POST", "/functions/sell/call", event, region.Header, c.region).body, c.want)
	}
	awaitRead(f, "lon", "/document/copies/eu:ana:1", `"price":3`)
	awaitRead(f, "nyc", "/streams/sales/messages?after=earliest", `"selvedge-region":"eu"`)
	awaitRead(f, "fra", "/streams/sell-faults/messages?after=earliest", `"key":"eu:eve:1"`, eu...)
	expectContains(t, sendAtFra(f, "POST", "/functions/sell/faults/retry", "{}", eu...), `"failed":1`)
	expectContains(t, sendAtFra(f, "GET", "/functions/sell/logs", "", eu...), "TypeError")
	if logs := f.expectStatus(200, "nyc", "GET", "/functions/sell/logs", "").body; strings.Contains(logs, "TypeError") {
		t.Errorf("the parent has the log of the region: %s", logs)
	}
	sendAtFra(f, "PUT", "/functions/act", bodyWithText("code", `export default async (e, db) => db.get("copies", "eu:ana:1")`, `,"action":true`))
	expectContains(t, sendAtFra(f, "POST", "/functions/act/call", "{}", region.Header, "eu", "Idempotency-Key", "1"), `"price":3`)
}

// regionsRunnersAndSubjects runs a function and a pipeline that write rows of a data subject (a person), first while the
// subject is moving to another region and then after its erasure.
func regionsRunnersAndSubjects(t *testing.T, p *testplanet.Planet) {
	f, eu := newComputeShop(t, p, "runners"), []string{region.Header, "eu"}
	receiver := testnet.NewServer(t, http.NotFoundHandler())
	defer receiver.Close()
	sendAtFra(f, "POST", "/streams/notes?global=true", `{"placement":{"by":"_key"}}`)
	sendAtFra(f, "PUT", "/pipelines/copy", bodyWithText("text", `CREATE STREAM notes (_key STRING); CREATE TABLE copies (_key STRING); INSERT INTO copies SELECT _key FROM notes;`, ""))
	sendAtFra(f, "PUT", "/functions/order", bodyWithText("code", `export default (e, db) => { db.insert("orders", e.value); db.request("`+receiver.URL+`", {}) }`,
		`,"stream":"notes","attempts":1,"hosts":["`+receiver.Listener.Addr().String()+`"]`))
	sendAtFra(f, "PUT", "/functions/tick", bodyWithText("code", `export default () => {}`, `,"schedule":"0 0 1 1 *"`))
	euFabric := f.open("fra", "eu")
	f.must(reserved.Ensure(p.Ctx(), euFabric, reserved.Subjects))
	setState := func(state string) {
		record := value.Object(value.Member{Name: "state", Value: value.String(state)})
		_, err := euFabric.Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Subjects, region.RecordKey("eu:ana"), record)}})
		f.must(err)
	}
	setState(region.Moving)
	sendAtFra(f, "POST", "/streams/notes/messages", `[{"key":"eu","value":{"_key":"eu:ana:1"}},{"key":"eu:bea","value":{"_key":"eu:bea:1"}}]`, eu...)
	awaitRead(f, "fra", "/pipelines/copy", "is moving", eu...)
	awaitRead(f, "fra", "/streams/order-faults/messages?after=earliest", `"key":"eu:bea"`, eu...) // its request has failed
	expectContains(t, sendAtFra(f, "GET", "/functions?figures=true", "", eu...), `"faultMessages":1`)
	setState(region.Closed)
	awaitRead(f, "fra", "/streams/copy-faults/messages?after=earliest", "none of its data", eu...)
	awaitRead(f, "fra", "/document/copies/eu:bea:1", `"_rev"`)
	if _, exists := euFabric.Collection("tick-schedule"); exists {
		t.Error("the region has a schedule")
	}
}
