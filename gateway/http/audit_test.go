package http_test

import (
	"bufio"
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// auditEntries reads the audit log. It formats each entry as "TENANT USER KEY OPERATION OUTCOME COLLECTION NAME xCOUNT", without the empty parts.
func (w *world) auditEntries(query string, header ...string) []string {
	w.t.Helper()
	var out []string
	for _, e := range field(w.t, w.good(200, "GET", base+"/audit?"+query, "", header...), "result").Items() {
		var words []string
		for _, name := range []string{"tenant", "user", "key", "operation", "outcome", "collection", "name"} {
			if v, _ := e.Get(name); v.Str() != "" {
				words = append(words, v.Str())
			}
		}
		if n, _ := e.Get("count"); !n.IsNull() {
			words = append(words, "x"+n.String())
		}
		out = append(out, strings.Join(words, " "))
	}
	return out
}

func TestAuditLog(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { // repeats are counted per minute, so the test must not cross a minute boundary
		w := newWorld(t)
		w.good(201, "POST", "/_api/user", `{"user":"ann","passwd":"secret of ann"}`)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"o"}`)
		w.good(200, "GET", base+"/collection/orders", "")
		w.good(201, "POST", base+"/index?collection=orders", `{"type":"persistent","fields":["a"]}`)
		w.bad(409, 1702, "POST", "/_api/user", `{"user":"ann","passwd":"secret of ann"}`)
		for range 3 {
			w.good(200, "POST", "/_open/auth", `{"username":"ann","password":"secret of ann"}`, "Authorization", "")
			w.bad(401, 11, "POST", "/_open/auth", `{"username":"ann","password":"wrong"}`, "Authorization", "")
			w.bad(401, 11, "GET", base+"/collection", "", "Authorization", "apikey demo.root.wrong")
		}
		w.bad(401, 11, "POST", "/_open/auth", `{"username":"a password in the wrong field","password":""}`, "Authorization", "")
		w.good(200, "DELETE", base+"/collection/orders", "")
		got := strings.Join(w.auditEntries(""), "\n")
		want := strings.Join([]string{"demo root root createUser done ann", "demo root root createCollection done orders", "demo root root createIndex done orders",
			"demo root root createUser failed ann", "demo ann signIn done x3", "demo ann signIn refused x3", "listCollections refused x3", "signIn refused",
			"demo root root dropCollection done orders"}, "\n")
		if got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
		whole := w.good(200, "GET", base+"/audit", "")
		for _, secret := range []string{"secret", "wrong"} {
			if strings.Contains(whole.String(), secret) {
				t.Errorf("the log has %q", secret)
			}
		}
		if got := w.auditEntries("user=ann&operation=signIn&limit=1"); len(got) != 1 || got[0] != "demo ann signIn refused x3" {
			t.Errorf("filtered: %q", got)
		}
		all := field(t, whole, "result").Items()
		key, _ := all[2].Get("_key")
		if got := w.auditEntries("since=1h&until=" + url.QueryEscape(key.Str())); len(got) != 2 {
			t.Errorf("before the third: %q", got)
		}
		if got := w.auditEntries("until=1999-01-01T00:00:00Z"); len(got) != 0 {
			t.Errorf("long ago: %q", got)
		}
		w.bad(400, 10, "GET", base+"/audit?since=whenever", "")
	})
}

// The audit log cannot be modified, and only administrators of _system can read it.
func TestAuditLogIsReadOnlyAndRestricted(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.open("demo", "shop")
		w.good(201, "POST", "/_api/user", `{"user":"ann","passwd":"secret of ann"}`)
		key, _ := field(t, w.good(200, "GET", base+"/audit", ""), "result").Items()[0].Get("_key")
		for _, request := range []string{"GET /document/_audit/" + key.Str(), "DELETE /document/_audit/" + key.Str(), "PATCH /document/_audit/" + key.Str(), "DELETE /collection/_audit",
			"PUT /collection/_audit/truncate", "PUT /collection/_audit/properties", "POST /document/_audit", "GET /export/_audit"} {
			method, path, _ := strings.Cut(request, " ")
			w.bad(404, 1203, method, base+path, `{"name":"x"}`)
		}
		w.bad(404, 1203, "POST", base+"/cursor", `{"query":"FOR e IN _audit REMOVE e IN _audit"}`)
		w.bad(409, 1207, "POST", base+"/collection", `{"name":"_audit","isSystem":true}`)
		if got := w.auditEntries("operation=createUser"); len(got) != 1 {
			t.Errorf("afterwards: %q", got)
		}
		ctx := context.Background()
		ann, err := w.access.CreateKey(ctx, "demo", "ann", "ann", "")
		if err != nil {
			t.Fatal(err)
		}
		w.good(200, "GET", base+"/audit", "", "Authorization", "apikey "+ann)
		if err := w.access.SetRoles(ctx, access.Holder{Tenant: "demo", Name: "ann"}, "_system", []string{"write"}); err != nil {
			t.Fatal(err)
		}
		w.bad(403, 11, "GET", base+"/audit", "", "Authorization", "apikey "+ann)
		w.bad(404, 1203, "POST", base+"/changes/ticket?collection=_audit", "", "Authorization", "apikey "+ann)
		w.good(201, "POST", base+"/changes/ticket?collection=_audit", "")
		if a := w.call("GET", "/_fabric/shop/_api/audit", ""); a.status < 400 {
			t.Errorf("outside _system: %s", a.body)
		}
	})
}

// Operations that need administrator rights or more are always audited; reads are not.
func TestWhichOperationsAreAudited(t *testing.T) {
	t.Parallel()
	audited := map[string]bool{}
	for _, o := range openapi.All() {
		audited[o.ID] = o.Audit == operation.AuditAlways
	}
	for id, want := range map[string]bool{"signIn": true, "createUser": true, "updateUser": true, "removeKey": true, "createKey": true, "dropFabric": true, "setCollectionProperties": true,
		"truncateCollection": true, "setLink": true, "evictLocation": true, "backUp": true, "createIndex": true, "insertDocument": false, "listUsers": false, "runQuery": false, "getMetrics": false} {
		if audited[id] != want {
			t.Errorf("%s: %v", id, audited[id])
		}
	}
}

// A change feed on the audit log delivers new entries.
func TestAuditLogChangeFeed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		feed := getWithoutHeaders(t, "http://"+w.listen()+base+"/changes?since=now&collection=_audit&"+"ticket="+field(t, w.good(201, "POST", base+"/changes/ticket?collection=_audit", ""), "ticket").Str())
		w.good(201, "POST", "/_api/user", `{"user":"ann","passwd":"secret of ann"}`)
		lines := bufio.NewScanner(feed.Body)
		for lines.Scan() {
			if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				message, err := value.Parse([]byte(text), value.DefaultLimits)
				if err != nil {
					t.Fatal(err)
				}
				if name := field(t, field(t, message, "changes").Items()[0], "document.name"); name.Str() != "ann" {
					t.Errorf("the feed sent %s", text)
				}
				return
			}
		}
		t.Errorf("the feed sent nothing: %v", lines.Err())
	})
}

func TestPanicIsAuditedAsFailed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.server.ReplaceHandler("createCollection", func() error { panic("boom") })
		defer func() {
			if p, got := recover(), w.auditEntries("operation=createCollection"); p != "boom" || len(got) != 1 || !strings.Contains(got[0], "failed") {
				t.Errorf("after the panic %v: %q", p, got)
			}
		}()
		w.sendUnchecked("POST", base+"/collection", `{"name":"c"}`)
	})
}
