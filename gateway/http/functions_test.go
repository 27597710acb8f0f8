package http_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// deploy deploys a function. Each option is JSON text for the request body, starting with a comma.
func (w *world) deploy(name, code string, options ...string) value.Value {
	w.t.Helper()
	body := `{"code":` + value.String(code).String() + strings.Join(options, "") + `}`
	return field(w.t, w.good(200, "PUT", base+"/functions/"+name, body), "result")
}

// callFunction calls a function and returns its result as JSON.
func (w *world) callFunction(name, event string) string {
	w.t.Helper()
	return w.good(200, "POST", base+"/functions/"+name+"/call", event).String()
}

func TestFunctions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/streams/sales", "")
		w.deploy("order", `export default function (event, db) {
  const stored = db.insert('orders', {sum: event.sum, by: 'function'})
  db.publish('sales', {key: stored._key}, {key: event.by})
  const all = db.query('FOR o IN orders SORT o.sum RETURN o.sum')
  return {all, read: db.get('orders', stored._key).sum, none: db.get('orders', 'none')}
}`)
		if got := w.callFunction("order", `{"sum":7,"by":"kim"}`); got != `{"all":[7],"none":null,"read":7}` {
			t.Errorf("the result is %s", got)
		}
		w.callFunction("order", `{"sum":3}`)
		w.expectCount("orders", "2")
		messages := field(t, w.good(200, "GET", base+"/streams/sales/messages", ""), "result")
		if messages.Len() != 2 || field(t, messages.Items()[0], "key").Str() != "kim" {
			t.Errorf("published %s", messages)
		}
		w.deploy("failing", `export default function (event, db) {
  console.log('before', event.n)
  db.insert('orders', {_key: 'half'})
  return db.insert('orders', {_key: 'half'})
}`)
		if got := w.bad(422, 30072, "POST", base+"/functions/failing/call", `{"n":1}`); !strings.Contains(got.String(), "line 4") {
			t.Errorf("the error is %s", got)
		}
		w.expectCount("orders", "2")
		logs := field(t, w.good(200, "GET", base+"/functions/failing/logs", ""), "result").Items()
		for i, want := range []string{`"calls":1,"delayed":0,"failed":1,"failing":true`, `"calls":2,"delayed":0,"failed":0`} {
			list := field(t, w.good(200, "GET", base+"/functions?figures=true", ""), "result").Items()
			if figures := field(t, list[i], "figures").Without("connections").String(); !strings.Contains(figures, want) {
				t.Errorf("the figures of %s are %s, want %s", list[i], figures, want)
			}
		}
		if len(logs) != 2 || field(t, logs[0], "text").Str() != "before 1" || field(t, logs[1], "level").Str() != "error" {
			t.Errorf("the log is %v", logs)
		}
		w.bad(404, 30070, "POST", base+"/functions/none/call", "")
		w.bad(404, 1203, "GET", base+"/collection/_functions", "")
		for _, hidden := range []string{"_functions", "_functioncode", "_queryfunctions"} {
			w.bad(404, 1203, "POST", base+"/cursor", `{"query":"FOR f IN `+hidden+` RETURN f"}`)
		}
	})
}

func TestFunctionVersions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		at := base + "/functions/greet"
		first := field(t, w.deploy("greet", `export default () => 1`), "version").Str()
		if got := w.bad(404, 30070, "POST", at+"/rollback", "").String(); !strings.Contains(got, "has no version before the one in use") {
			t.Errorf("without an earlier version: %s", got)
		}
		for i := 2; i <= 12; i++ {
			w.deploy("greet", "export default () => "+strconv.Itoa(i))
		}
		if got := w.bad(400, 30071, "PUT", at, `{"code":"export default () => {\n  retrun 1 }"}`); !strings.Contains(got.String(), "line 2") {
			t.Errorf("the error is %s", got)
		}
		for _, want := range []string{"12", "11", "10"} {
			if got := w.callFunction("greet", ""); got != want {
				t.Errorf("the function gives %s, want %s", got, want)
			}
			w.good(200, "POST", at+"/rollback", "")
		}
		shown := field(t, w.good(200, "GET", at, ""), "result")
		versions := field(t, shown, "versions").Items()
		if len(versions) != 10 || field(t, shown, "code").Str() != "export default () => 9" {
			t.Errorf("%s", shown)
		}
		w.bad(404, 30070, "POST", at+"/rollback", `{"version":"`+first+`"}`)
		w.good(200, "POST", at+"/rollback", `{"version":"`+field(t, versions[0], "version").Str()+`"}`)
		if got := w.callFunction("greet", ""); got != "12" {
			t.Errorf("after going back to the newest version: %s", got)
		}
		w.good(200, "DELETE", at, "")
		w.bad(404, 30070, "DELETE", at, "")
		w.bad(404, 30070, "GET", at, "")
		if got := field(t, w.good(200, "GET", base+"/functions", ""), "result"); got.Len() != 0 {
			t.Errorf("%s are left", got)
		}
	})
}

func TestBadFunctions(t *testing.T) {
	testnet.RunWithEndlessScripts(t, func(t *testing.T) {
		w := newWorld(t)
		const validCode = `"code":"export default () => 1"`
		for body, num := range map[string]int{
			`{}`: 10, `{"code":1}`: 10, `{` + validCode + `,"roles":[1]}`: 10, `{` + validCode + `,"roles":["nobody"]}`: 30044, `{` + validCode + `,"stream":"none"}`: 1203,
			`{` + validCode + `,"attempts":1000}`: 10, `{"code":"export const a = 1"}`: 30071, `{"code":"while (true) {}"}`: 30071,
		} {
			if got := w.call("PUT", base+"/functions/f", body); !strings.Contains(got.body, `"errorNum":`+strconv.Itoa(num)+",") {
				t.Errorf("%s: %s", body, got.body)
			}
		}
		w.bad(400, 1208, "PUT", base+"/functions/1f", `{`+validCode+`}`)
		w.deploy("f", `export default () => 1`)
		w.bad(400, 600, "POST", base+"/functions/f/call", `{`)
		w.bad(400, 10, "POST", base+"/functions/f/call", `{}`, "Selvedge-Consistency", "strong")
		for call, want := range map[string]string{
			`db.get('none', 'a')`: "collection or view not found", `db.get(1, 'a')`: "collection is number, want string", `db.insert('f')`: "document is null, want object",
			`db.publish('none', 1)`: "collection or view not found", `db.query('RETRUN 1')`: "syntax error", `db.get('_users', 'root')`: "collection or view not found",
			`db.query('FOR i IN 1..200000 RETURN i')`: "at most 100000 rows",
		} {
			w.deploy("f", `export default (event, db) => `+call)
			if got := w.bad(422, 30072, "POST", base+"/functions/f/call", `{}`); !strings.Contains(got.String(), want) {
				t.Errorf("%s: %s, want %s", call, got, want)
			}
		}
	})
}

// Concurrent function calls that increment one document lose no update.
func TestFunctionRaces(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"counts"}`)
		w.good(202, "POST", base+"/document/counts", `{"_key":"all","n":0}`)
		w.deploy("count", `export default function (event, db) {
  const n = db.get('counts', 'all').n + 1
  db.update('counts', 'all', {n})
  return n
}`)
		var all sync.WaitGroup
		var mu sync.Mutex
		seen := map[string]bool{}
		for range 6 {
			all.Go(func() {
				for range 10 {
					n := w.callFunction("count", "")
					mu.Lock()
					if seen[n] {
						t.Errorf("%s was given twice", n)
					}
					seen[n] = true
					mu.Unlock()
				}
			})
		}
		all.Wait()
		if got := field(t, w.good(200, "GET", base+"/document/counts/all", ""), "n").String(); got != "60" {
			t.Errorf("counted %s of 60", got)
		}
	})
}

// A function has the permissions of its own roles, regardless of its caller.
func TestFunctionRights(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(200, "PUT", base+"/role/counter", `{"collections":{"orders":["read"]}}`)
		const code = `export default (event, db) => event.write ? db.insert('orders', {}) : db.query('RETURN [LENGTH(orders), CURRENT_USER()]')`
		w.deploy("all", code)
		w.deploy("some", code, `,"roles":["counter"]`)
		clerk := w.caller("clerk", `{"workers":{"all":["run"],"some":["run"]}}`)
		w.bad(404, 1203, "GET", base+"/collection/orders/count", "", clerk...)
		if got := w.good(200, "POST", base+"/functions/some/call", "", clerk...).String(); got != `[[0,"function some"]]` {
			t.Errorf("a reading function: %s", got)
		}
		w.good(200, "POST", base+"/functions/all/call", `{"write":true}`, clerk...)
		w.bad(422, 30072, "POST", base+"/functions/some/call", `{"write":true}`, clerk...)
		w.bad(403, 11, "PUT", base+"/functions/all", `{"code":"export default () => 1"}`, clerk...)
		w.bad(403, 11, "GET", base+"/functions/all", "", clerk...)
		w.expectCount("orders", "1")
	})
}

// A function handles each message of its stream once. A message on which it fails goes to its dead-letter stream, NAME-faults.
func TestFunctionOnStream(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"totals"}`)
		w.good(202, "POST", base+"/streams/sales", "")
		w.good(202, "POST", base+"/streams/done", "")
		w.good(202, "POST", base+"/streams/sales/messages", `[{"value":{"sum":1000}}]`) // published before the deployment, so not handled
		w.deploy("add", `export default function (event, db) {
  if (event.value.sum < 0) throw new Error('a sum below zero')
  const had = db.get('totals', event.key) ?? {sum: 0, count: 0}
  db.upsert('totals', {_key: event.key, sum: had.sum + event.value.sum, count: had.count + 1})
  db.publish('done', event.value.sum)
}`, `,"stream":"sales","attempts":1`)
		var want int
		for i := range 40 {
			var batch []string
			for k := range 5 {
				batch = append(batch, fmt.Sprintf(`{"key":"kim","value":{"sum":%d}}`, i*k))
				want += i * k
			}
			if i == 20 {
				batch = append(batch, `{"key":"kim","value":{"sum":-1}}`)
			}
			w.good(202, "POST", base+"/streams/sales/messages", "["+strings.Join(batch, ",")+"]")
		}
		handled := 0
		for after := "earliest"; handled < 200; {
			page := w.good(200, "GET", base+"/streams/done/messages?wait=20&limit=1000&after="+after, "")
			n := field(t, page, "result").Len()
			if n == 0 {
				t.Fatalf("%d of 200 messages are handled", handled)
			}
			handled, after = handled+n, field(t, page, "next").Str()
		}
		total := w.good(200, "GET", base+"/document/totals/kim", "")
		if field(t, total, "sum").String() != strconv.Itoa(want) || field(t, total, "count").String() != "200" {
			t.Errorf("%s, want a sum of %d in 200 messages", total, want)
		}
		faults := field(t, w.good(200, "GET", base+"/streams/add-faults/messages?wait=20", ""), "result").Items()
		if len(faults) != 1 || !strings.Contains(faults[0].String(), "a sum below zero") || !strings.Contains(faults[0].String(), `"sum":-1`) {
			t.Errorf("faults: %v", faults)
		}
		if logs := w.good(200, "GET", base+"/functions/add/logs", "").String(); !strings.Contains(logs, "add: a sum below zero (line 2") {
			t.Errorf("the log does not say why the function failed: %s", logs)
		}
	})
}

// A function's db.update merges as PATCH does: null is stored as a value, and a counter refuses it.
func TestFunctionUpdates(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"products","crdt":{"stock":{"type":"counter","min":0}}}`)
		w.good(202, "POST", base+"/document/products", `{"_key":"desk","stock":3,"note":"x"}`)
		w.deploy("reserve", `export default (event, db) => { db.update('products', 'desk', event) }`)
		if got := w.bad(422, 30072, "POST", base+"/functions/reserve/call", `{"stock":null}`).String(); !strings.Contains(got, "it takes numbers, not null") {
			t.Errorf("a counter that becomes null: %s", got)
		}
		w.callFunction("reserve", `{"note":null}`)
		doc := w.good(200, "GET", base+"/document/products/desk", "")
		if note, there := doc.Get("note"); field(t, doc, "stock").String() != "3" || !there || !note.IsNull() {
			t.Errorf("the document is %s", doc)
		}
	})
}

// TestRepeatedFunctionCalls repeats a call with its idempotency key: it happens once, and both replies are equal.
func TestRepeatedFunctionCalls(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.deploy("order", `export default (event, db) => { db.insert('orders', {sum: event.sum}); return {number: db.query('RETURN LENGTH(orders)')[0]} }`)
		at := base + "/functions/order/call"
		for range 3 {
			if got := w.good(200, "POST", at, `{"sum":7}`, "Idempotency-Key", "first").String(); got != `{"number":1}` {
				t.Errorf("the reply is %s", got)
			}
		}
		w.bad(422, 30012, "POST", at, `{"sum":8}`, "Idempotency-Key", "first")
		if got := w.good(200, "POST", at, `{"sum":8}`, "Idempotency-Key", "second").String(); got != `{"number":2}` {
			t.Errorf("the reply to another call is %s", got)
		}
		w.expectCount("orders", "2")
	})
}

// A caller who may only run a function sees the errors that the code throws itself, but no details of database errors.
func TestFunctionErrorsForCallers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"vault"}`)
		w.good(202, "POST", base+"/document/vault", `{"_key":"treasure"}`)
		w.deploy("take", `export default (event, db) => { if (event.say) throw new Error('sold out'); db.insert('vault', {_key: 'treasure'}) }`)
		clerk := w.caller("clerk", `{"workers":{"take":["run"]}}`)
		if got := w.bad(422, 30072, "POST", base+"/functions/take/call", `{"say":true}`, clerk...).String(); !strings.Contains(got, "sold out") {
			t.Errorf("the caller does not learn what the function says: %s", got)
		}
		if got := w.bad(422, 30072, "POST", base+"/functions/take/call", `{}`, clerk...).String(); strings.Contains(got, "treasure") || strings.Contains(got, "vault") {
			t.Errorf("the caller learns of the data: %s", got)
		}
	})
}

// awaitMessages waits until a stream has at least want messages, and returns their values.
func (w *world) awaitMessages(stream string, want int) (out []string) {
	w.t.Helper()
	for after := "earliest"; len(out) < want; {
		page := w.good(200, "GET", base+"/streams/"+stream+"/messages?wait=20&limit=1000&after="+after, "")
		list := field(w.t, page, "result").Items()
		if len(list) == 0 {
			w.t.Fatalf("the stream %s has %d messages after 20 seconds, want %d: %v", stream, len(out), want, out)
		}
		for _, m := range list {
			out = append(out, field(w.t, m, "value").String())
		}
		after = field(w.t, page, "next").Str()
	}
	return out
}

// A function that keeps triggering itself, through change events or the replies to its requests, is stopped with a dead letter.
func TestSelfTriggeringFunctionIsStopped(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"counts","events":true}`)
		w.deploy("more", `export default (event, db) => { db.query('FOR c IN counts UPDATE c WITH {n: c.n + 1} IN counts') }`, `,"stream":"counts:events","attempts":1`)
		w.good(202, "POST", base+"/document/counts", `{"_key":"a","n":0}`)
		if faults := w.awaitMessages("more-faults", 1); !strings.Contains(faults[0], "end the loop") || !strings.Contains(faults[0], `"n":16`) {
			t.Errorf("faults: %v", faults)
		}
		server := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer server.Close()
		w.good(202, "POST", base+"/streams/answers", "")
		w.deploy("poll", `export default (event, db) => { db.request('`+server.URL+`', {reply: 'answers'}) }`, `,"stream":"answers","attempts":1,"hosts":["`+strings.TrimPrefix(server.URL, "http://")+`"]`)
		w.good(202, "POST", base+"/streams/answers/messages", `[{"value":0}]`)
		if faults := w.awaitMessages("poll-faults", 1); !strings.Contains(faults[0], "end the loop") {
			t.Errorf("faults: %v", faults)
		}
	})
}

// TestFunctionSchedule deploys schedules. Package trigger tests when they fire.
func TestFunctionSchedule(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/done", "")
		if got := field(t, w.deploy("clock", `export default () => 1`, `,"schedule":"every 1s"`), "schedule").Str(); got != "every 1s" {
			t.Errorf("the schedule is %q", got)
		}
		w.good(200, "GET", base+"/streams/clock-schedule/messages", "")
		w.bad(400, 10, "PUT", base+"/functions/clock", `{"code":"export default () => 1","schedule":"now and then"}`)
		w.bad(400, 10, "PUT", base+"/functions/clock", `{"code":"export default () => 1","schedule":"every 1h","stream":"done"}`)
	})
}

// A function's outgoing request is sent only if the call succeeds, and is retried with the same idempotency key after a 503.
func TestFunctionRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		var mu sync.Mutex
		keys, bodies := map[string]int{}, []string(nil)
		server := testnet.NewServer(t, http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			bodies = append(bodies, string(body))
			if keys[r.Header.Get("Idempotency-Key")]++; len(bodies) == 1 {
				answer.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			_, _ = io.WriteString(answer, `{"seen":`+string(body)+`}`)
		}))
		defer server.Close()
		host := strings.TrimPrefix(server.URL, "http://")
		w.good(202, "POST", base+"/streams/answers", "")
		w.deploy("notify", `export default (event, db) => {
  db.request(event.url, {body: {n: event.n}, reply: 'answers'})
  if (event.n < 0) throw new Error('below zero')
}`, `,"hosts":["`+host+`"]`)
		call := func(url string, n int) string { return fmt.Sprintf(`{"url":%q,"n":%d}`, url, n) }
		w.bad(422, 30072, "POST", base+"/functions/notify/call", call(server.URL, -1))
		w.deploy("bare", `export default (event, db) => { db.request(event.url) }`)
		if got := w.bad(422, 30072, "POST", base+"/functions/bare/call", call(server.URL, 1)).String(); !strings.Contains(got, `not send requests to \"`+host+`\"`) {
			t.Errorf("a host that is not granted: %s", got)
		}
		w.callFunction("notify", call(server.URL, 7))
		if got := w.awaitMessages("answers", 1); got[0] != `{"status":200,"url":"`+server.URL+`","value":{"seen":{"n":7}}}` {
			t.Errorf("the answer is %s", got)
		}
		mu.Lock()
		defer mu.Unlock()
		if len(keys) != 1 || fmt.Sprint(bodies) != `[{"n":7} {"n":7}]` {
			t.Errorf("the server got %v with the keys %v, want one request twice", bodies, keys)
		}
	})
}

// TestFunctionOnChanges has a function that handles the changes of a collection.
func TestFunctionOnChanges(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/streams/done", "")
		const code = `export default (event, db) => { db.publish('done', [event.value.type, event.value.before?.sum ?? null, event.value.after?.sum ?? null]) }`
		if got := w.bad(400, 10, "PUT", base+"/functions/watch", `{"code":"export default () => 1","stream":"orders:events"}`).String(); !strings.Contains(got, "does not publish its changes") {
			t.Errorf("a collection without events: %s", got)
		}
		w.good(200, "PUT", base+"/collection/orders/properties", `{"events":true}`)
		w.deploy("watch", code, `,"stream":"orders:events"`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"a","sum":1}`)
		w.good(202, "PATCH", base+"/document/orders/a", `{"sum":2}`)
		w.good(202, "DELETE", base+"/document/orders/a", "")
		if got := fmt.Sprint(w.awaitMessages("done", 3)); got != `[["insert",null,1] ["update",1,2] ["remove",2,null]]` {
			t.Errorf("handled %s", got)
		}
	})
}

func TestTryFunction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/streams/sales", "")
		try := func(code, more string) value.Value {
			t.Helper()
			return field(t, w.good(200, "POST", base+"/functions/try", `{"code":`+value.String(code).String()+more+`}`), "result")
		}
		outcome := try(`export default function (event, db) {
  console.warn('trying', event.n)
  db.insert('orders', {_key: 'a', n: event.n})
  db.publish('sales', event.n)
  db.request('https://api.example.org/paid', {body: event.n})
  return db.get('orders', 'a').n
}`, `,"event":{"n":7},"hosts":["api.example.org"]`)
		want := `[{"arguments":["orders",{"_key":"a","n":7}],"method":"insert"},{"arguments":["sales",7,{}],"method":"publish"},{"arguments":["https://api.example.org/paid",{"body":7}],"method":"request"}]`
		if got := field(t, outcome, "writes").String(); got != want || field(t, outcome, "result").String() != "7" || field(t, outcome, "logs").String() != `[{"level":"warn","text":"trying 7"}]` {
			t.Errorf("the trial is %s", outcome)
		}
		w.expectCount("orders", "0")
		if got := field(t, w.good(200, "GET", base+"/streams/sales/messages", ""), "result"); got.Len() != 0 {
			t.Errorf("a trial has published %s", got)
		}
		outcome = try("export default function (event, db) {\n  console.log('before')\n  throw new Error('no')\n}", `,"event":{}`)
		if got := field(t, outcome, "error").Str(); !strings.Contains(got, "no (line 3,") || field(t, outcome, "logs").Len() != 1 {
			t.Errorf("the failed trial is %s", outcome)
		}
		if outcome = try("export default () => { throw new Error('is not run') }", ""); field(t, outcome, "error").Str() != "" {
			t.Errorf("the check is %s", outcome)
		}
		w.bad(400, 30071, "POST", base+"/functions/try", `{"code":"export default function () { retrun 1 }"}`)
	})
}

func TestTryPipeline(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		program := value.String("CREATE STREAM readings (machine STRING, n LONG); CREATE TABLE machines (_key STRING, most LONG);" +
			"INSERT INTO sums SELECT machine, sum(n) AS n FROM readings WINDOW TUMBLING_TIME(1 sec) GROUP BY machine;" +
			"INSERT INTO above SELECT r.machine AS machine, n - most AS by FROM readings AS r JOIN machines AS m ON r.machine == m._key AND n > most;").String()
		outcome := field(t, w.good(200, "POST", base+"/pipelines/try", `{"text":`+program+`,"documents":{"machines":[{"_key":"press","most":3}]},"messages":[
		{"value":{"machine":"press","n":2},"eventTime":1767225600000},{"value":{"machine":"press","n":5},"eventTime":1767225600500},{"value":{"machine":3}}]}`), "result")
		rows := map[string]string{}
		for _, r := range field(t, outcome, "rows").Items() {
			rows[field(t, r, "into").Str()] += field(t, r, "value").String()
		}
		if rows["above"] != `{"by":2,"machine":"press"}` || rows["sums"] != `{"machine":"press","n":7}` {
			t.Errorf("the rows are %v", rows)
		}
		if faults := field(t, outcome, "faults"); faults.Len() != 1 || field(t, faults.Items()[0], "message").String() != "2" {
			t.Errorf("the faults are %s", faults)
		}
		if got := w.good(200, "GET", base+"/streams", ""); field(t, got, "result").Len() != 0 {
			t.Errorf("a trial has made %s", got)
		}
		if outcome = field(t, w.good(200, "POST", base+"/pipelines/try", `{"text":`+program+`}`), "result"); field(t, outcome, "reads").Str() != "readings" {
			t.Errorf("the check is %s", outcome)
		}
		outcome = field(t, w.good(200, "POST", base+"/pipelines/try", `{"text":`+program+`,"messages":[{"value":{"machine":"press","number":2}}]}`), "result")
		if !strings.Contains(field(t, outcome, "warnings").String(), `no message of readings has these fields, so they are null: n"`) {
			t.Errorf("a misspelled field gives %s", outcome)
		}
		w.bad(400, 30081, "POST", base+"/pipelines/try", `{"text":"CREATE STREAM readings"}`)
	})
}
