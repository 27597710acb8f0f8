package http_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Without credentials, only public functions can be called. They run with the permissions of their own roles.
func TestPublicFunctions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(200, "PUT", base+"/role/counter", `{"collections":{"orders":["read"]}}`)
		const code = `export default (event, db) => {
  if (event.path === '/write') return db.insert('orders', {})
  if (event.path === '/page') return { status: 401, headers: { 'Content-Type': 'text/html', 'X-Shop': 'a' }, body: '<p>' + db.query('RETURN LENGTH(orders)')[0] }
  if (event.path === '/cookie') return { status: 200, headers: { 'Set-Cookie': 'a=b' } }
  return [event.method, event.path, event.query, event.headers.cookie ?? null, event.headers.authorization ?? null, event.value ?? null, event.text ?? null]
}`
		deployed := w.deploy("hook", code, `,"public":true,"roles":["counter"]`)
		at := field(t, deployed, "path").Str()
		sendAnonymous := func(method, path, body string, header ...string) (int, string, http.Header) {
			t.Helper()
			rec := w.sendUnchecked(method, path, body, append([]string{"Authorization", ""}, header...)...)
			return rec.Code, rec.Body.String(), rec.Header()
		}
		status, body, h := sendAnonymous("POST", at+"/a/b?x=1&x=2", `{"n":1}`, "Cookie", "a=b", "Authorization", "Basic eA==", "Origin", "https://shop.example")
		if want := `["POST","/a/b",{"x":"1"},null,null,{"n":1},"{\"n\":1}"]`; status != 200 || body != want {
			t.Errorf("%d %s, want %s", status, body, want)
		}
		if h.Get("Access-Control-Allow-Origin") != "*" || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox ") || h.Get("Selvedge-Session") != "" {
			t.Errorf("the headers are %v", h)
		}
		if status, body, h = sendAnonymous("GET", at+"/page", ""); status != 401 || body != "<p>0" || h.Get("Content-Type") != "text/html" || h.Get("X-Shop") != "a" {
			t.Errorf("%d %s %v", status, body, h)
		}
		if status, body, _ = sendAnonymous("GET", strings.TrimPrefix(at, "/_tenant/demo/_fabric/_system"), "", "Authorization", "Bearer other"); status != 200 || body != `["GET","/",{},null,"Bearer other",null,null]` {
			t.Errorf("%d %s", status, body)
		}
		for path, want := range map[string]string{"/write": "the log of the function has the cause", "/cookie": `the header \"Set-Cookie\"`} {
			if status, body, _ = sendAnonymous("GET", at+path, ""); status != 422 || !strings.Contains(body, want) {
				t.Errorf("%s: %d %s", path, status, body)
			}
		}
		if _, _, h = sendAnonymous("OPTIONS", at, ""); !strings.HasSuffix(h.Get("Access-Control-Allow-Headers"), ", *") {
			t.Errorf("browsers may send %v", h)
		}
		w.expectCount("orders", "0")
		w.deploy("closed", code)
		for path, want := range map[string]int{base + "/web/closed": 404, base + "/web/none": 404, "/_tenant/other/_fabric/_system/_api/web/hook": 404, "/_tenant/none/_fabric/x/_api/web/hook": 404,
			base + "/functions/hook": 401, base + "/functions/hook/call": 401} {
			if status, body, _ = sendAnonymous(map[bool]string{true: "POST", false: "GET"}[strings.HasSuffix(path, "call")], path, ""); status != want {
				t.Errorf("%s without credentials: %d %s, want %d", path, status, body, want)
			}
		}
		if status, body, _ = sendAnonymous("POST", at, strings.Repeat("x", 5<<20)); status != 413 {
			t.Errorf("a long body: %d %.100s", status, body)
		}
	})
}
