package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// Pipelines at syd write documents whose constraints need the consent of fra. During a network partition, those documents
// change at fra. No row is checked against the stale copy: each waits, and is written or refused once the link is back.
func TestPipelineRowsWaitForTheirDecidingLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		send := func(n *node.Node, method, path, body string) string {
			t.Helper()
			status, text := sendRequest(t, n, "apikey "+key, method, "/_api"+path, body)
			if status >= 300 {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
			return text
		}
		await := func(path, part string) {
			t.Helper()
			p.Await(path+" has "+part, func() bool {
				_, text := sendRequest(t, syd, "apikey "+key, "GET", "/_api"+path, "")
				return strings.Contains(text, part)
			})
		}
		const add = `UPDATE t SET v = t.v + by ON t._key == k SELECT k, v AS by FROM s;`
		cases := map[string]struct {
			constraint, statement, rows, want string
			faults                            int // the number of rows that are refused and become dead letters
		}{
			"users":    {`"invariants":{"unique":[["v"]]}`, `INSERT INTO t SELECT k AS _key, v FROM s;`, `[{"value":{"k":"b","v":10}},{"value":{"k":"c","v":11}}]`, `["a10","c11"]`, 1},
			"shows":    {`"crdt":{"v":{"type":"counter","min":0}}`, add, `[{"value":{"k":"a","v":-3}},{"value":{"k":"a","v":-30}}]`, `["a7"]`, 1},
			"accounts": {`"strong":true,"invariants":{"check":["v >= 0"]}`, add, `[{"value":{"k":"a","v":-3}},{"value":{"k":"a","v":-30}}]`, `["a7"]`, 1},
			"wallets":  {`"strong":true`, add, `[{"value":{"k":"a","v":1}},{"value":{"k":"a","v":2}}]`, `["a13"]`, 0},
		}
		for name, c := range cases {
			send(fra, "POST", "/collection", `{"name":"`+name+`",`+c.constraint+`}`)
		}
		for name, c := range cases {
			p.Await(name+" takes writes", func() bool {
				status, _ := sendRequest(t, fra, "apikey "+key, "POST", "/_api/document/"+name, `{"_key":"a","v":0}`)
				return status < 300
			})
			await("/document/"+name+"/a", `"v":0`)
			program := fmt.Sprintf(`CREATE STREAM s (k STRING, v LONG) WITH (stream = 'to-%[1]s'); CREATE TABLE t (_key STRING, v LONG) WITH (collection = '%[1]s'); %s`, name, c.statement)
			send(syd, "PUT", "/pipelines/"+name, `{"locations":["syd"],"text":`+value.String("@App:placement('one') "+program).String()+`}`)
			send(syd, "POST", "/streams/to-"+name+"/messages", `[{"value":"a fault, which shows that syd has the slice"}]`)
			await("/pipelines/"+name, `"events":1`) // the malformed message was counted, so syd owns the input partition
		}
		heal := p.Cut("fra", "syd")
		for name, c := range cases {
			send(fra, "PATCH", "/document/"+name+"/a", `{"v":10}`)
			send(syd, "POST", "/streams/to-"+name+"/messages", c.rows)
		}
		for name := range cases {
			p.Await(name+" waits for fra or goes on", func() bool {
				state, _ := value.Lazy(send(syd, "GET", "/pipelines/"+name, "")).Get("result")
				events, _ := state.Get("events")
				waits, _ := state.Get("waits")
				return events.String() == "3" || strings.Contains(waits.Str(), "fra")
			})
		}
		heal()
		for name, c := range cases {
			await("/pipelines/"+name, `"events":3`)
			got := send(syd, "POST", "/cursor", `{"query":"FOR d IN `+name+` SORT d._key RETURN CONCAT(d._key, d.v)"}`)
			if state := send(syd, "GET", "/pipelines/"+name, ""); !strings.Contains(got, c.want) || !strings.Contains(state, fmt.Sprintf(`"faultMessages":%d`, 1+c.faults)) {
				t.Errorf("%s, want %s and %d refusals: %s %s", name, c.want, c.faults, got, state)
			}
		}
	})
}

func TestPipelineResumeKeepsConcurrentDeployment(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		send := func(at, method, path, body string) value.Value {
			t.Helper()
			status, text := sendRequest(t, p.Node(at), "apikey "+key, method, "/_api"+path, body)
			if status >= 300 && method != "GET" {
				t.Fatalf("%s %s: %d %s", method, path, status, text)
			}
			result, _ := value.Lazy(text).Get("result")
			return result
		}
		await := func(part string) {
			t.Helper()
			p.Await("syd has "+part, func() bool { return strings.Contains(send("syd", "GET", "/pipelines/p", "").String(), part) })
		}
		const program = "CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;"
		send("fra", "PUT", "/pipelines/p", `{"active":false,"text":"`+program+`"}`)
		await(program)
		heal := p.Cut("fra", "syd")
		deployed := send("fra", "PUT", "/pipelines/p", `{"text":"`+program+` -- newer"}`)
		send("syd", "PATCH", "/streamapps/p/active", "")
		heal()
		await("newer")
		merged := send("syd", "GET", "/pipelines/p", "")
		for _, name := range []string{"text", "user", "deployed", "active"} {
			want, _ := deployed.Get(name)
			if got, found := merged.Get(name); !found || got.String() != want.String() {
				t.Errorf("%s is %s, want %s", name, got, want)
			}
		}
	})
}
