package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Each name has its greatest length, and the objects whose names derive from it must work.
func TestLongestNames(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra, _ := startWorkerSites(t)
		receiver := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(receiver.Close)
		pairs := []string{"HOST", receiver.Listener.Addr().String()}
		for name, length := range map[string]int{"FABRIC": 64, "REGION": 32, "ORDERS": 64, "VIEW": 64, "STREAM": 64, "PLACED": 64, "SUB": 64, "DEAD": 64,
			"FN": 45, "CLOCK": 45, "PIPE": 48, "ZONED": 40, "QUERY": 128} {
			pairs = append(pairs, name, strings.ToLower(name)+strings.Repeat("x", length-len(name)))
		}
		long := strings.NewReplacer(pairs...).Replace
		send := func(class int, method, path, body string, parts ...string) {
			t.Helper()
			fra.expect(class, method, long(path), long(body), parts...)
		}
		await := func(path, part string) {
			t.Helper()
			fra.await("GET", long(path), "", part)
		}
		const messages = "/messages?after=earliest"
		send(2, "POST", "/database", `{"name":"FABRIC","options":{"dcList":"fra"}}`)
		fra.base = long("/_fabric/FABRIC/_api")
		send(2, "POST", "/collection", `{"name":"ORDERS","events":true}`)
		send(2, "POST", "/collection", `{"name":"VIEW","materialized":"FOR o IN ORDERS COLLECT x = o.x WITH COUNT INTO n RETURN {x, n}"}`)
		send(2, "POST", "/streams/STREAM", "")
		send(4, "PUT", "/streams/STREAM/subscriptions/SUB", `{"attempts":1}`, "deadLetter")
		send(2, "PUT", "/streams/STREAM/subscriptions/SUB", `{"scope":"global","type":"shared","attempts":1,"deadLetter":"DEAD"}`)
		send(2, "POST", "/restql", `{"query":{"name":"QUERY","value":"INSERT {sunk: @x} INTO STREAM"}}`)
		send(2, "PUT", "/functions/CLOCK", `{"schedule":"every 1s","code":"export default (e, db) => db.upsert('ORDERS', {_key: 'tick', x: 7})"}`)
		send(2, "PUT", "/functions/FN", `{"stream":"ORDERS:events","attempts":1,"hosts":["HOST"],"code":"export default (e, db, {timers, trigger}) => {`+
			`if (trigger.type === 'timer') throw new Error('fired'); timers.after(1, 1); db.request('http://HOST/') }"}`)
		send(2, "PUT", "/pipelines/PIPE", `{"text":"CREATE SOURCE ORDERS WITH (type = 'database') (x LONG); CREATE SINK l WITH (type = 'log') (x LONG);`+
			`CREATE SINK q WITH (type = 'query-worker', query.worker.name = 'QUERY') (x LONG); INSERT INTO q SELECT x FROM ORDERS; INSERT INTO l SELECT x FROM ORDERS;"}`)
		send(2, "POST", "/document/ORDERS", `[{"x":1},{"x":"bad"}]`)
		send(2, "POST", "/regions", `{"name":"REGION","locations":["fra"],"outside":"forward"}`)
		send(2, "POST", "/streams/PLACED?global=true", `{"placement":{"here":["REGION"]}}`)
		send(2, "PUT", "/pipelines/ZONED", `{"text":"create stream PLACED (x LONG); INSERT INTO exported SELECT x FROM PLACED;"}`)
		send(2, "POST", "/streams/PLACED/messages", `[{"value":{"x":5}}]`)
		if t.Failed() {
			return
		}
		await("/streams/exported"+messages, `"x":5`)
		await("/streams/STREAM"+messages, `"sunk":1`)
		await("/streams/PIPE-log"+messages, `"x":1`)
		await("/streams/PIPE-faults"+messages, "bad")
		await("/streams/FN-faults"+messages, "fired")
		await("/functions/FN/deliveries", `"attempt":1`)
		fra.awaitRows(long("FOR r IN VIEW SORT r.x RETURN r.x"), `[1,7,"bad"]`)
		send(2, "POST", "/streams/STREAM/subscriptions/SUB/pull?wait=30", "", "sunk")
		send(2, "POST", "/functions/FN/faults/retry", "")
		send(2, "POST", "/pipelines/PIPE/faults/retry", "")
		for _, path := range []string{"/functions/FN", "/pipelines/PIPE", "/collection/VIEW"} {
			send(2, "DELETE", path, "")
		}
	})
}
