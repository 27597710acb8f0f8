package http_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/wasi/wasitest"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// TestTypeScript deploys a function in TypeScript: errors and logs name its lines.
func TestTypeScript(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const code = `import type { Database } from './selvedge'

interface Order { sum: number }

enum Kind { Small, Large }

export default function (event: Order, db: Database): string {
  console.log(new Error('seen'))
  if (event.sum < 0) throw new RangeError('below zero')
  return Kind[event.sum > 100 ? Kind.Large : Kind.Small]
}`
		deployed := w.deploy("sort", code, `,"language":"ts"`)
		if field(t, deployed, "language").Str() != "ts" {
			t.Errorf("deployed %s", deployed)
		}
		if got := w.callFunction("sort", `{"sum":101}`); got != `"Large"` {
			t.Errorf("the result is %s", got)
		}
		if got := w.bad(422, 30072, "POST", base+"/functions/sort/call", `{"sum":-1}`).String(); !strings.Contains(got, "below zero (line 9, column ") {
			t.Errorf("the error is %s", got)
		}
		logs := field(t, w.good(200, "GET", base+"/functions/sort/logs", ""), "result").String()
		if !strings.Contains(logs, "sort.ts:8:") || !strings.Contains(logs, "sort.ts:9:") {
			t.Errorf("the log is %s", logs)
		}
		if got := field(t, field(t, w.good(200, "GET", base+"/functions/sort", ""), "result"), "code").Str(); got != code {
			t.Errorf("the code is %s", got)
		}
		for body, want := range map[string]string{
			`{"code":"export default (a: number) => {\n  retrun a\n}","language":"ts"}`: "(line 2, column 10)",
			`{"code":"export const a: number = 1","language":"ts"}`:                     "exports no function",
			`{"code":"fn main() {}","language":"rust"}`:                                 "want js for JavaScript, ts for TypeScript, or wasm for WebAssembly",
		} {
			if got := w.call("PUT", base+"/functions/sort", body); got.status != 400 || !strings.Contains(got.body, want) {
				t.Errorf("%s: %d %s, want %s", body, got.status, got.body, want)
			}
		}
		tried := w.good(200, "POST", base+"/functions/try", `{"code":"\nexport default (a: number) => { throw new Error('no') }","language":"ts","event":1}`).String()
		if !strings.Contains(tried, "no (line 2, column ") {
			t.Errorf("tried: %s", tried)
		}
	})
}

// Queries can call the exports of a deployed function, and user-defined functions that a client has registered.
func TestFunctionsInQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/document/orders", `[{"_key":"a","net":10},{"_key":"b","net":20},{"_key":"c","net":10}]`)
		w.deploy("shop", `export function price(order, rate) {
  if (order.net === 20 && rate > 1) throw new RangeError('a rate above 1')
  return order.net * (1 + rate)
}
export default (event, db) => db.query('FOR o IN orders FILTER shop::price(o, 0.5) > 20 RETURN o._key')`)
		rows := func(text string) string {
			return field(t, w.good(201, "POST", base+"/cursor", value.Object(value.Member{Name: "query", Value: value.String(text)}).String()), "result").String()
		}
		if got := rows(`FOR o IN orders SORT o._key RETURN shop::price(o, 0.5)`); got != `[15,30,15]` {
			t.Errorf("the rows are %s", got)
		}
		if got := w.callFunction("shop", ""); got != `["b"]` {
			t.Errorf("a function whose query calls one: %s", got)
		}
		for text, want := range map[string]string{
			`FOR o IN orders RETURN shop::price(o, 2)`: `"errorNum":30072`, `RETURN shop::cost(1)`: "the module exports no function cost: it exports default, price",
			`RETURN none::price(1)`: "deployed are shop", `RETURN shpo::price(1)`: "did you mean shop::price?", `RETURN shop::price()`: "TypeError",
		} {
			if got := w.call("POST", base+"/cursor", value.Object(value.Member{Name: "query", Value: value.String(text)}).String()); got.status < 400 || !strings.Contains(got.body, want) {
				t.Errorf("%s: %d %s, want %s", text, got.status, got.body, want)
			}
		}
		if got := w.call("POST", base+"/collection", `{"name":"prices","materialized":"FOR o IN orders RETURN {price: shop::price(o, 1)}"}`); got.status != 400 || !strings.Contains(got.body, "cannot call functions in JavaScript") {
			t.Errorf("a materialized query: %d %s", got.status, got.body)
		}
		if got := field(t, w.good(200, "GET", base+"/functions/shop/logs", ""), "result").String(); !strings.Contains(got, "a rate above 1") {
			t.Errorf("the log is %s", got)
		}
		clerk := w.caller("clerk", `{"collections":{"orders":["read"]}}`)
		w.bad(400, 1540, "POST", base+"/cursor", `{"query":"RETURN shop::price({net: 1}, 1)"}`, clerk...)

		for _, path := range []string{"/c8qlfunction", "/aqlfunction"} {
			w.good(201, "POST", base+path, `{"name":"Shop::Tax::rate","code":"function (x) { return x / 2 }","isDeterministic":true}`)
			w.good(200, "POST", base+path, `{"name":"shop::tax::rate","code":"x => x / 4;"}`)
			if got := rows(`RETURN SHOP::TAX::RATE(8)`); got != "[2]" {
				t.Errorf("a registered function gives %s", got)
			}
			w.bad(400, 30071, "POST", base+path, `{"name":"shop::wrong","code":"function ("}`)
			w.bad(400, 1208, "POST", base+path, `{"name":"wrong","code":"x => x"}`)
			if got := field(t, w.good(200, "GET", base+path+"?namespace=shop", ""), "result").String(); got != `[{"code":"x => x / 4;","isDeterministic":false,"name":"shop::tax::rate"}]` {
				t.Errorf("registered are %s", got)
			}
			if got := w.good(200, "DELETE", base+path+"/shop?group=true", ""); field(t, got, "deletedCount").String() != "1" {
				t.Errorf("removed: %s", got)
			}
			w.bad(404, 30070, "DELETE", base+path+"/shop::tax::rate", "")
		}
	})
}

// TestJavaScriptTransactions runs JavaScript transactions as the drivers of AQL databases send them.
func TestJavaScriptTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"accounts"}`)
		w.good(202, "POST", base+"/document/accounts", `[{"_key":"a","sum":10},{"_key":"b","sum":0}]`)
		body := func(action, params string) string {
			return `{"collections":{"write":"accounts"},"action":` + value.String(action).String() + `,"params":` + params + `}`
		}
		const move = `function (params) {
  const { db, aql } = require("@arangodb");
  const from = db.accounts.document("a"), to = db._collection("accounts").document("accounts/b");
  db.accounts.update(to, { sum: to.sum + params.sum });
  if (from.sum < params.sum) throw new Error("too little");
  db.accounts.update("a", { sum: from.sum - params.sum });
  return db._query(aql` + "`FOR x IN ${db.accounts} FILTER x.sum > ${0} SORT x._key RETURN x.sum`" + `).toArray();
};`
		if got := field(t, w.good(200, "POST", base+"/transaction", body(move, `{"sum":4}`)), "result").String(); got != `[6,4]` {
			t.Errorf("the result is %s", got)
		}
		if got := w.bad(422, 30072, "POST", base+"/transaction", body(move, `{"sum":40}`)).String(); !strings.Contains(got, "too little (line 5") {
			t.Errorf("the error is %s", got)
		}
		w.bad(409, 1210, "POST", base+"/transaction", body(`() => require("@arangodb").db.accounts.insert({_key: "a"})`, "null"))
		w.bad(404, 1202, "POST", base+"/transaction", body(`() => require("@arangodb").db.accounts.document("none")`, "null"))
		w.bad(400, 10, "POST", base+"/transaction", `{"collections":{}}`)
		clerk := w.caller("clerk", `{"collections":{"accounts":["read"]}}`)
		w.bad(403, 11, "POST", base+"/transaction", body(move, `{"sum":1}`), clerk...)
		if got := field(t, w.good(200, "GET", base+"/document/accounts/b", ""), "sum").String(); got != "4" {
			t.Errorf("the sum is %s, want 4", got)
		}
	})
}

// A function's active version can be missing if one location rolls back to it while another prunes it. A further rollback recovers.
func TestLostFunctionVersion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.deploy("greet", `export default () => 1`)
		version := field(t, w.deploy("greet", `export default () => 2`), "version").Str()
		lost := fabric.NewWrite(fabric.Remove, "_functions", w.functionKey("greet")+":"+version, value.Null())
		if _, err := w.fabric("_system").Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{lost}}); err != nil {
			t.Fatal(err)
		}
		w.bad(404, 30070, "POST", base+"/functions/greet/call", "")
		w.good(200, "POST", base+"/functions/greet/rollback", "")
		if got := w.callFunction("greet", ""); got != "1" {
			t.Errorf("after the rollback: %s", got)
		}
	})
}

// TestWebAssemblyFunctions deploys a program in WebAssembly, which uses the database like other functions.
func TestWebAssemblyFunctions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"seats"}`)
		deploy := func(code []byte) string {
			return `{"language":"wasm","code":"` + base64.StdEncoding.EncodeToString(code) + `"}`
		}
		w.good(200, "PUT", base+"/functions/reserve", deploy(wasitest.HostCallProgram("insert", `["seats",{"_key":"12a"}]`)))
		if got := w.callFunction("reserve", ""); got != `{"_id":"seats/12a","_key":"12a"}` {
			t.Errorf("the result is %s", got)
		}
		if got := w.bad(422, 30072, "POST", base+"/functions/reserve/call", "").String(); !strings.Contains(got, "unique constraint violated") {
			t.Errorf("the error of a failed host call: %s", got)
		}
		w.expectCount("seats", "1")
		if got := field(t, w.good(200, "GET", base+"/functions/reserve", ""), "result"); field(t, got, "code").Str() != "" || field(t, got, "language").Str() != "wasm" {
			t.Errorf("the function is %s", got)
		}
		w.good(200, "PUT", base+"/functions/reserve", deploy(wasitest.Failing("seat 12a is taken")))
		if got := w.bad(422, 30072, "POST", base+"/functions/reserve/call", "").String(); !strings.Contains(got, "seat 12a is taken (exit code 3)") {
			t.Errorf("the error is %s", got)
		}
		for body, want := range map[string]string{
			deploy([]byte("export default () => 1")): "the module is not valid", `{"language":"wasm","code":"export default () => 1"}`: "in base64",
			deploy(wasitest.Module("env", "_start", 1, nil, 0, "")): "build it for WASI preview 1",
		} {
			if got := w.call("PUT", base+"/functions/reserve", body); got.status != 400 || !strings.Contains(got.body, want) {
				t.Errorf("%.60s: %d %s, want %s", body, got.status, got.body, want)
			}
		}
		w.bad(422, 30072, "POST", base+"/cursor", `{"query":"RETURN reserve::seat(1)"}`)
		const texts = "gettimers.after[0,1]" // compilers concatenate string constants like this
		w.good(200, "PUT", base+"/functions/remind", deploy(wasitest.Program(wasitest.Code(wasitest.Store(0, wasitest.Number(4096)),
			wasitest.Store(4, wasitest.Call(wasitest.Ask, 1024+3, 12, 1024+15, 5)), wasitest.Call(wasitest.Answer, 4096), wasitest.Call(wasitest.FdWrite, 1, 0, 1, 512), wasitest.Drop), 1024, texts)))
		if got := w.callFunction("remind", ""); len(got) != len(`""`)+31 {
			t.Errorf("the timer is %s", got)
		}
	})
}
