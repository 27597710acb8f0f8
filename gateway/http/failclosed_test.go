package http_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// ticketWith has root create a ticket (a short-lived access token) from the request body, and returns its authorization header.
func (w *world) ticketWith(body string) []string {
	w.t.Helper()
	return []string{"Authorization", "bearer " + field(w.t, w.good(201, "POST", base+"/ticket", body), "ticket").Str()}
}

// storeRole stores a role without validation, as an earlier version could, and returns the authorization header of a ticket with that role.
func (w *world) storeRole(name, rules string) []string {
	w.t.Helper()
	doc := value.Lazy(`{"fabric":"_system","role":"` + name + `","rules":` + rules + `,"tenant":"demo"}`)
	write := fabric.NewWrite(fabric.Upsert, "_roles", "demo:_system:"+name, doc)
	if _, err := w.fabric("_system").Commit(w.t.Context(), fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
		w.t.Fatal(err)
	}
	w.converge()
	return w.ticketWith(`{"roles":["` + name + `"]}`)
}

func wantText(t *testing.T, got value.Value, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got.String(), part) {
			t.Errorf("%s lacks %s", got, part)
		}
	}
}

func TestKeysAndUsersAreCreatedWithRoles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const shop = "/_fabric/shop/_api"
		w.good(201, "POST", base+"/database", `{"name":"shop"}`)
		w.good(200, "POST", shop+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", shop+"/document/orders", `[{"_key":"eu","region":"eu"},{"_key":"us","region":"us"}]`)
		w.good(200, "PUT", shop+"/role/clerk", `{"collections":{"orders":["read"]},"rows":{"orders":"d.region == @region"}}`)
		system := w.fabric("_system")
		commits := func() uint64 {
			w.auditEntries("limit=1") // waits until the audit log is written
			return system.Status().Counters.Commits - w.server.Service().AuditFigures().Commits
		}
		before := commits()
		key := w.good(201, "POST", shop+"/key", `{"keyid":"till","roles":["clerk"],"attributes":{"region":"eu"}}`)
		user := w.good(201, "POST", "/_api/user", `{"user":"kim","passwd":"long enough","roles":{"shop":["clerk"]},"attributes":{"region":"eu"}}`)
		if n := commits() - before; n != 2 {
			t.Errorf("a key and a user took %d commits: roles must arrive in the commit that creates their holder", n)
		}
		wantText(t, key, `"unlimited":false`)
		wantText(t, user, `"unlimited":false`)
		for _, credential := range []string{"apikey " + field(t, key, "key").Str(), "Basic " + base64.StdEncoding.EncodeToString([]byte("demo/kim:long enough"))} {
			w.good(200, "GET", shop+"/document/orders/eu", "", "Authorization", credential)
			w.bad(404, 1202, "GET", shop+"/document/orders/us", "", "Authorization", credential)
			w.bad(403, 11, "POST", shop+"/document/orders", `{}`, "Authorization", credential)
			w.bad(403, 11, "POST", base+"/collection", `{"name":"mine"}`, "Authorization", credential)
			w.bad(403, 11, "POST", shop+"/key", `{"keyid":"more","roles":["admin"]}`, "Authorization", credential)
		}
		none := field(t, w.good(201, "POST", "/_api/key", `{"keyid":"none","roles":[]}`), "key").Str()
		w.bad(403, 11, "POST", base+"/collection", `{"name":"mine"}`, "Authorization", "apikey "+none)
		wantText(t, w.good(201, "POST", "/_api/key", `{"keyid":"all"}`), `"unlimited":true`)
	})
}

func TestRefusedRoleAssignmentCreatesNoUserOrKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		for path, start := range map[string]string{"/key": `{"keyid":"fresh",`, "/user": `{"user":"fresh","passwd":"long enough",`} {
			w.bad(404, 30044, "POST", base+path, start+`"roles":["nosuch"]}`)
			w.bad(404, 1228, "POST", base+path, start+`"roles":{"nosuch":["read"]}}`)
			for _, rest := range []string{`"roles":"read"}`, `"roles":{"_system":"read"}}`, `"role":"read"}`, `"attributes":{"a":{}}}`} {
				w.bad(400, 10, "POST", base+path, start+rest)
			}
			// Roles of a key outlast the rights of its user, so only root gives them.
			w.bad(403, 11, "POST", base+path, start+`"roles":["admin"]}`, ann...)
			w.bad(403, 11, "POST", base+path, start+`"attributes":{"user":"bob"}}`, ann...)
			if a := w.call("GET", base+path+"/fresh", ""); a.status != 404 {
				t.Errorf("a refused request created %s", a.body)
			}
		}
		w.bad(400, 10, "PATCH", base+"/user/ann", `{"roles":["read"]}`)
		w.bad(400, 10, "PUT", base+"/user/ann", `{"passwd":"long enough","roles":["read"]}`)
		w.bad(400, 10, "POST", base+"/token/ann", `{"name":"t","roles":["read"]}`)
		w.bad(400, 10, "POST", base+"/ticket", `{"role":"read"}`)
		w.bad(400, 10, "POST", base+"/database", `{"name":"shop","users":[{"username":"eve","passwd":"long enough","roles":["read"]}]}`)
	})
}

func TestRestrictionsWorkOrAreRefused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/document/orders", `{"_key":"o","owner":"bob","addresses":[{"street":"Hidden Lane","city":"Oslo"}]}`)
		const read = `{"collections":{"orders":["read"]},`
		for i, c := range []struct{ rules, refusal, request, body string }{
			{rules: read + `"fields":{"orders":{"hide":["addresses[*].street"]}}}`},
			{rules: read + `"fields":{"orders":{"hide":["addresses[].street"]}}}`},
			{rules: read + `"fields":{"orders":{"hide":["addresses[0].street"]}}}`, refusal: "addresses.street"},
			{rules: read + `"fields":{"orders":{"hide":["addresses.*.street"]}}}`, refusal: "wildcard"},
			{rules: read + `"fields":{"orders":{"hide":["*.street"]}}}`, refusal: "wildcard"},
			{rules: read + `"rows":{"order":"d.owner == @user"}}`, refusal: `did you mean \"orders\"`},
			{rules: `{"fabric":["read"],"fields":{"Orders":{"hide":["addresses"]}}}`, refusal: `did you mean \"orders\"`},
			{rules: read + `"operations":{"deny":["exportColection"]}}`, refusal: `did you mean \"exportCollection\"`, request: "GET /export/orders"},
			{rules: read + `"operations":{"deny":["export"]}}`, refusal: "exportCollection", request: "GET /export/orders"},
			{rules: read + `"operations":{"deny":["exportCollection"]}}`, request: "POST /export", body: `{"query":"FOR o IN orders RETURN o"}`},
			{rules: read + `"operations":{"deny":["getDocument"]}}`, request: "PUT /document/orders?onlyget=true", body: `["o"]`},
		} {
			name := "r" + string(rune('a'+i))
			set := w.sendUnchecked("PUT", base+"/role/new"+name, c.rules)
			if (set.Code == 400) != (c.refusal != "") || !strings.Contains(set.Body.String(), c.refusal) {
				t.Errorf("%s: %d %s, want the refusal %q", c.rules, set.Code, set.Body, c.refusal)
			}
			holders := [][]string{w.storeRole(name, c.rules)}
			if c.refusal == "" {
				holders = append(holders, w.ticketWith(`{"roles":["new`+name+`"]}`))
			} else {
				wantText(t, w.good(200, "GET", base+"/role/"+name, ""), `"warnings"`, c.refusal)
			}
			method, path, ok := strings.Cut(c.request, " ")
			if !ok {
				method, path = "GET", "/document/orders/o"
			}
			for _, holder := range holders {
				got := w.sendUnchecked(method, base+path, c.body, holder...)
				if text := got.Body.String(); strings.Contains(text, "Hidden Lane") || got.Code >= 500 || c.refusal == "" && !ok && !strings.Contains(text, "Oslo") {
					t.Errorf("%s: %s %s: %d %s", c.rules, method, path, got.Code, text)
				}
			}
		}
		w.bad(400, 10, "PUT", base+"/role/r", `{"operations":{"deny":["signIn"]}}`)
		w.bad(400, 10, "PUT", base+"/role/r", `{"fields":{"orders":{"change":["addresses[*].city"]}}}`)
		w.good(200, "PUT", base+"/role/r", `{"collections":{"orders":["read"],"order":["read"]},"rows":{"order":"d.owner == @user"}}`)
	})
}

func TestRolesShowImpliedGrantsAndWarnings(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"customers"}`)
		w.good(202, "POST", base+"/document/customers", `{"password":"x","region":"eu","addresses":[{"street":"a"}]}`)
		w.good(200, "POST", base+"/restql", `{"query":{"name":"report","value":"RETURN 1"}}`)
		const read = `{"collections":{"customers":["read"]},`
		for rules, want := range map[string][]string{
			`{"fields":{"customers":{"hide":["password"]}}}`:                                           {`"implied":{"collections":{"customers":["read"]}}`, "grants read access"},
			`{"fields":{"customers":{"change":["region"]}}}`:                                           {`"implied":{"collections":{"customers":["read"]}}`, "grants read access"},
			`{"rows":{"*":"d.region == @region"}}`:                                                     {`"implied":{"collections":{"*":["read"]}}`, "grants read access"},
			`{"collections":{"custommers":["read"]}}`:                                                  {"no collection or stream", `did you mean \"customers\"`},
			`{"fabric":["read"],"workers":{"reprot":[]}}`:                                              {"no query worker", `did you mean \"report\"`},
			`{"fabric":["admin"],"collections":{"customers":[]}}`:                                      {"restricts nothing"},
			`{"fabric":["read"],"fields":{"*":{"hide":["password"]},"customers":{"hide":["region"]}}}`: {"replaces", "password"},
			`{"fabric":["read","write"],"operations":{"deny":["removeDocument"]}}`:                     {`"removeDocuments"`, "runQuery"},
			read + `"fields":{"customers":{"hide":["pasword"]}}}`:                                      {"has the field", "pasword"},
			read + `"rows":{"customers":"d.regoin != 'us'"}}`:                                          {"has the field", "regoin"},
			read + `"fields":{"customers":{"hide":["password","addresses.street"]}},"rows":{"customers":"d._key == @user"},"workers":{"report":["run"]}}`: nil,
		} {
			set := w.good(200, "PUT", base+"/role/r", rules)
			shown := w.good(200, "GET", base+"/role/r", "")
			listed := field(t, w.good(200, "GET", base+"/role", ""), "result").Items()[3]
			for _, reply := range []value.Value{set, shown, listed, w.good(200, "PUT", base+"/role/r", shown.String())} {
				wantText(t, reply, want...)
				if _, warned := reply.Get("warnings"); warned != (want != nil) {
					t.Errorf("%s: %s", rules, reply)
				}
			}
		}
	})
}

// The audit log reaches locations that do not hold the fabric, so its entries name definitions and no data.
func TestAuditLogHasNoUserData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", base+"/database", `{"name":"shop"}`)
		w.good(200, "POST", "/_fabric/shop/_api/collection", `{"name":"patients"}`)
		sent := 0
		for _, o := range openapi.All() {
			path := strings.NewReplacer("{key}", "private", "{room}", "private", "{subscription}", "private", "{collection}", "patients").Replace(o.Path)
			if !strings.Contains(path, "private") {
				continue
			}
			sent++
			prefix := "/_fabric/shop/_api"
			if strings.HasPrefix(path, "/_ws") {
				prefix = ""
			}
			w.sendUnchecked(strings.Replace(o.Method, "*", "GET", 1), prefix+path, "{}", "Authorization", "apikey demo.root.wrong")
		}
		w.sendUnchecked("GET", "/_fabric/shop/_api/index?collection=patients/private", "", "Authorization", "apikey demo.root.wrong")
		entries := w.auditEntries("limit=1000")
		if len(entries) < sent/2 || !slices.Contains(entries, "getDocument refused patients") {
			t.Errorf("%d refusals left these entries: %q", sent, entries)
		}
		for _, entry := range entries {
			if strings.Contains(entry, "private") {
				t.Errorf("the log has user data: %s", entry)
			}
		}
	})
}

func TestStoredRestrictionOnEventStreamDeniesAccess(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders","events":true}`)
		for name, rest := range map[string]string{"rows": `"rows":{"orders:events":"d.owner == @user"}`, "none": `"collections":{"orders:events":[]}`} {
			rules := `{"fabric":["read"],` + rest + "}"
			w.bad(400, 10, "PUT", base+"/role/"+name, rules)
			holder := w.storeRole(name, rules)
			w.good(200, "GET", base+"/export/orders", "", holder...)
			w.bad(404, 1203, "GET", base+"/streams/orders:events/messages", "", holder...)
		}
	})
}

// Having only the right to run a saved query does not cause errors about data to be redacted.
func TestRunOnlySavedQueryDoesNotRedactErrors(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/restql", `{"query":{"name":"report","value":"RETURN 1"}}`)
		w.good(200, "POST", base+"/collection", `{"name":"c","invariants":{"unique":[["mail"]]}}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"first","mail":"a"}`)
		w.good(200, "PUT", base+"/role/r", `{"fabric":["read","write"],"workers":{"report":["run"]}}`)
		want := w.sendUnchecked("POST", base+"/document/c", `{"_key":"second","mail":"a"}`)
		got := w.sendUnchecked("POST", base+"/document/c", `{"_key":"second","mail":"a"}`, w.ticketWith(`{"roles":["r"]}`)...)
		if got.Code != 409 || got.Body.String() != want.Body.String() {
			t.Errorf("got %s, root gets %s", got.Body, want.Body)
		}
	})
}

// functionKey returns the key of a function's head.
func (w *world) functionKey(name string) string {
	fn, err := function.Find(w.t.Context(), w.fabric("_system"), name)
	if err != nil {
		w.t.Fatal(err)
	}
	return fn.Incarnation.Key(name)
}

// The streams f-requests and f-schedule belong to the function f, so an ordinary writer may not publish to them, even if the
// definition of f cannot be read. There is no function "none", so its streams are ordinary ones.
func TestStreamsOfUnreadableFunctionStayProtected(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		writer := w.caller("writer", `{"fabric":["read","write"]}`)
		w.deploy("f", `export default () => 1`)
		// A rollback that is concurrent with pruning leaves the active version missing.
		write := fabric.NewWrite(fabric.Upsert, function.Collection, w.functionKey("f"), value.Lazy(`{"use":"pruned 1 1"}`))
		if _, err := w.fabric("_system").Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
			t.Fatal(err)
		}
		const message = `[{"value":1,"eventTime":5}]`
		for stream, status := range map[string]int{"f-requests": 403, "f-schedule": 403, "none-requests": 202, "none-schedule": 202} {
			path := base + "/streams/" + stream
			w.good(202, "POST", path, "")
			w.good(202, "POST", path+"/messages", message)
			w.expectStatus(status, [][3]string{{"POST", path + "/messages", message}}, writer...)
		}
	})
}

func TestPublishingDoesNotBypassADeniedDrop(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		keeper := w.storeRole("keeper", `{"fabric":["admin"],"operations":{"deny":["dropCollection"]}}`)
		for _, name := range []string{"c", "c.staged-1", "d.staged-1"} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
		}
		for name, want := range map[string]int{"c": 403, "d": 200} {
			got := w.sendUnchecked("PUT", base+"/collection/"+name+".staged-1/rename", `{"name":"`+name+`","replace":true}`, keeper...)
			if got.Code != want {
				t.Errorf("%s: got %d %s, want %d", name, got.Code, got.Body, want)
			}
		}
	})
}
