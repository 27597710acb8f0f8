package http_test

import (
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestLogOfAllFunctions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		expect := func(query, want string, headers ...string) {
			t.Helper()
			got := ""
			for _, line := range field(t, w.good(200, "GET", base+"/application/logs"+query, "", headers...), "result").Items() {
				got += field(t, line, "function").Str()
			}
			if got != want {
				t.Errorf("%q has lines of %q, want %q", query, got, want)
			}
		}
		for _, name := range []string{"a", "b"} {
			w.deploy(name, `export default () => console.log(1)`, "")
			w.good(200, "POST", base+"/functions/"+name+"/call", "{}")
		}
		expect("", "ab")
		expect("?limit=1", "b")
		var call sync.WaitGroup
		defer call.Wait()
		call.Go(func() { w.call("POST", base+"/functions/a/call", "{}") })
		expect("?after=2&wait=60", "a")

		ada := w.createUser("ada")
		w.good(200, "PUT", "/_api/role/operator", `{"fabric":["admin"]}`)
		w.good(200, "PUT", "/_api/user/ada/roles", `["operator"]`)
		expect("", "aba", ada...)
		for _, role := range []string{`{"fabric":["read"]}`, `{"fabric":["admin"],"operations":{"deny":["listFunctionLogs"]}}`} {
			w.good(200, "PUT", "/_api/role/operator", role)
			w.good(403, "GET", base+"/application/logs", "", ada...)
		}
	})
}
