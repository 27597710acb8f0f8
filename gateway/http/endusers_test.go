package http_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

func mockIssuer(t testing.TB) *issuertest.Provider {
	p := new(issuertest.Provider)
	server := testnet.NewUnstartedServer(t, p)
	p.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// trustIssuer registers a mock identity provider whose tokens grant a role. The holders of such tokens are end users: they have
// a subject as their name, and no user record.
func (w *world) trustIssuer(name, role string) *issuertest.Provider {
	w.t.Helper()
	p := mockIssuer(w.t)
	w.good(200, "PUT", base+"/issuers/"+name, `{"issuer":"`+p.URL+`","audience":"shop","roles":["`+role+`"],"roleClaims":{"plan":{"pro":["read"]}}}`)
	return p
}

func anIssuer(m *matrix, _ *matrixCaller) string {
	m.trustIssuer("spare", "read")
	return "spare"
}

func asBearer(token string) []string { return []string{"Authorization", "Bearer " + token} }

// withNotes adds the collection notes and the role customer, whose holders see only their own notes.
func (w *world) withNotes() *world {
	w.good(200, "POST", base+"/collection", `{"name":"notes"}`)
	w.good(200, "PUT", base+"/role/customer", `{"collections":{"notes":["read","write"]},"rows":{"notes":"d.owner == @user"},"workers":{"*":["run"]},"operations":{"deny":["countDocuments"]}}`)
	return w
}

// followNotes opens a feed. The returned function waits for its end.
func (w *world) followNotes(address, ticket string) (awaitEnd func()) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	w.t.Cleanup(cancel)
	hr, _ := http.NewRequestWithContext(ctx, "GET", "http://"+address+base+"/changes?collection=notes&ticket="+ticket, nil)
	reply, err := http.DefaultTransport.RoundTrip(hr)
	if err != nil || reply.StatusCode != http.StatusOK {
		w.t.Fatal(reply, err)
	}
	return func() {
		w.t.Helper()
		defer reply.Body.Close()
		if text, err := io.ReadAll(reply.Body); err != nil || strings.Contains(string(text), "afterwards") {
			w.t.Errorf("the feed went on: %s, %v", text, err)
		}
	}
}

func TestEndUsersAreIsolated(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		a, b, now := w.trustIssuer("a", "customer"), w.trustIssuer("b", "customer"), time.Now()
		w.good(200, "PATCH", base+"/user/root", `{"extra":{"pin":"1234"}}`)
		first := asBearer(a.Token(now, "root", nil))
		w.good(202, "POST", base+"/document/notes", `{"_key":"n","owner":"a:root"}`, append(first, "Idempotency-Key", "k")...)
		cursor := field(t, w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..9 RETURN i","batchSize":1}`, first...), "id").Str()
		tx := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{}}`, first...), "result.id").Str()
		for subject, token := range map[string]string{"a:bob": a.Token(now, "bob", nil), "b:root": b.Token(now, "root", nil)} {
			w.expectStatus(404, [][3]string{{"GET", base + "/document/notes/n"}, {"PUT", base + "/cursor/" + cursor}, {"PUT", base + "/transaction/" + tx}, {"GET", base + "/user/root"}, {"GET", base + "/key/root"}}, asBearer(token)...)
			w.good(202, "POST", base+"/document/notes", `{"owner":"`+subject+`"}`, append(asBearer(token), "Idempotency-Key", "k")...)
		}
		w.expectCount("notes", "3")
		if got := w.rowsOf("RETURN [CURRENT_USER(), CURRENT_USER_ATTRIBUTE('pin')]", first...); !strings.Contains(got, `["a:root",null]`) {
			t.Error(got)
		}
		w.expectStatus(403, [][3]string{{"GET", base + "/issuers"}, {"POST", base + "/key", `{"keyid":"k"}`}, {"POST", base + "/ticket/revoke", `{"subject":"a:bob"}`},
			{"POST", base + "/ticket", `{"roles":["read"]}`}, {"POST", base + "/ticket", `{"attributes":{"user":"a:bob"}}`}}, first...)
		w.open("demo", "second")
		for _, prefix := range []string{"/_fabric/second", "/_fabric/none", "/_tenant/other/_fabric/_system"} {
			w.bad(401, 11, "GET", prefix+"/_api/collection", "", first...)
		}
		narrowed := asBearer(field(t, w.good(201, "POST", base+"/ticket", `{"roles":["read"]}`, asBearer(a.Token(now, "pat", map[string]any{"plan": "pro"}))...), "ticket").Str())
		w.good(200, "GET", base+"/document/notes/n", "", narrowed...)
		w.bad(403, 11, "GET", base+"/collection/notes/count", "", narrowed...)
		w.bad(404, 1228, "GET", "/_fabric/second/_api/collection", "", narrowed...)
	})
}

func TestEndUsersSeeNoDiagnostics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		requests := [][3]string{{"GET", "/metrics"}, {"GET", base + "/mesh"}, {"GET", base + "/mesh/events"}}
		w.expectStatus(403, requests, asBearer(w.trustIssuer("a", "read").Token(time.Now(), "ann", nil))...)
		w.expectStatus(200, requests, asBearer(w.trustIssuer("b", "admin").Token(time.Now(), "bob", nil))...)
		w.expectStatus(200, requests, w.ticketWith(`{"roles":["read"],"attributes":{"user":"cy"}}`)...)
	})
}

func TestRevocationsAreListed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		list := func(query string) string {
			return field(t, w.good(200, "GET", base+"/ticket/revocations"+query, ""), "result").String()
		}
		const none = `{"count":0,"latest":[]}`
		expectParts(t, list(""), none)
		var times []string
		for i := range 22 {
			subject := fmt.Sprint("guest:", i%21)
			w.good(200, "POST", base+"/ticket/revoke", `{"subject":"`+subject+`"}`)
			at, found := strings.CutPrefix(list("?subject="+subject), `{"count":1,"latest":[`)
			if !found {
				t.Fatalf("%s is not revoked: %s", subject, at)
			}
			times = slices.Insert(times, 0, strings.TrimSuffix(at, "]}"))
			time.Sleep(time.Second)
		}
		expectParts(t, list(""), `{"count":21,"latest":[`+strings.Join(times[:20], ",")+`]}`)
		expectParts(t, list("?subject=guest:21"), none)
		w.expectStatus(403, [][3]string{{"GET", base + "/ticket/revocations"}}, w.ticketWith(`{"roles":["read"]}`)...)
	})
}

func TestEndUsersLoseAccess(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, end := range [][3]string{{"POST", base + "/ticket/revoke", `{"subject":"a:ann"}`}, {"DELETE", base + "/issuers/a"}} {
			w := newWorld(t).withNotes()
			address, token := w.listen(), w.trustIssuer("a", "customer").Token(time.Now(), "ann", nil)
			derive := func(path string) string {
				return field(t, w.good(201, "POST", base+path, "", asBearer(token)...), "ticket").Str()
			}
			derived := derive("/ticket")
			feeds := []func(){w.followNotes(address, token), w.followNotes(address, derived), w.followNotes(address, derive("/changes/ticket?collection=notes"))}
			w.good(200, end[0], end[1], end[2])
			w.good(202, "POST", base+"/document/notes", `{"_key":"afterwards","owner":"a:ann"}`)
			for _, awaitEnd := range feeds {
				awaitEnd()
			}
			for _, credential := range []string{token, derived} {
				w.expectStatus(401, [][3]string{{"GET", base + "/collection"}, {"POST", base + "/ticket"}, {"GET", base + "/version"}}, asBearer(credential)...)
			}
		}
	})
}

func TestEndUsersAtAFollower(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		ann := asBearer(w.withNotes().trustIssuer("a", "customer").Token(time.Now(), "ann", nil))
		w.good(202, "POST", base+"/document/notes", `{"_key":"n","owner":"a:ann"}`, ann...)
		w.good(200, "GET", base+"/document/notes/n", "", ann...)
		w.good(200, "POST", base+"/ticket/revoke", `{"subject":"a:ann"}`)
		w.bad(401, 11, "GET", base+"/document/notes/n", "", ann...)
	})
}

func TestEndUsersBadIssuers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, p := newWorld(t), mockIssuer(t)
		body := `{"issuer":"` + p.URL + `","audience":"shop",`
		w.expectStatus(400, [][3]string{{"PUT", base + "/issuers/a", body + `"role":["read"]}`}, {"PUT", base + "/issuers/a", `[]`}, {"POST", base + "/ticket/revoke", `{}`}})
		w.expectStatus(404, [][3]string{{"PUT", base + "/issuers/a", body + `"roles":["none"]}`}, {"GET", base + "/issuers/a"}, {"DELETE", base + "/issuers/a"}})
		p.Down.Store(true)
		field(t, w.good(200, "PUT", base+"/issuers/a", body+`"roles":["read"]}`), "warning")
		w.bad(503, 30060, "GET", base+"/collection", "", asBearer(p.Token(time.Now(), "ann", nil))...)

		guarded := newWorld(t, with(func(c *node.Config) { c.Functions.Networks = nil }))
		verbs := api.EndUsers{Service: guarded.server.Service(), Call: &api.Call{Tenant: "demo", FabricName: "_system", Fabric: guarded.fabric("_system")}}
		other := mockIssuer(t)
		_, warning, err := verbs.SetIssuer(t.Context(), "b", api.Issuer{Issuer: other.URL, Audience: "shop", Roles: []string{"read"}})
		if err != nil || warning == "" || other.Requests.Load() > 0 {
			t.Errorf("a provider outside functions.networks: %q, %v", warning, err)
		}
	})
}

// Functions can issue and revoke tickets, which are short-lived access tokens for a subject and some roles.
func TestEndUsersWithTickets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		w.trustIssuer("a", "customer")
		const code = `export default (e, db, { tickets }) => { if (e.revoke) tickets.revoke(e.revoke); return tickets.issue(e.issue) }`
		w.deploy("sign", code, `,"tickets":["customer"]`)
		const renew = `{"revoke":"g:1","issue":{"subject":"g:1"}}`
		sign := func(caller ...string) []string {
			return asBearer(field(t, w.good(200, "POST", base+"/functions/sign/call", renew, caller...), "ticket").Str())
		}
		admin := w.ticketWith(`{"attributes":{"user":"g:1"}}`)
		renamed := asBearer(field(t, w.good(201, "POST", base+"/ticket", `{"attributes":{"user":"g:2"}}`, admin...), "ticket").Str())
		first := sign()
		second := sign(first...)
		for _, options := range []string{`{}`, `{"subject":"root"}`, `{"subject":"a:ann"}`, `{"subject":"function sign"}`, `{"subject":"x","roles":["admin"]}`,
			`{"subject":"x","roles":"customer"}`, `{"subject":"x","seconds":86401}`, `{"subject":"x","attributes":{"user":"y"}}`, `{"subject":"x","role":"customer"}`} {
			w.bad(422, 30072, "POST", base+"/functions/sign/call", `{"revoke":"g:1","issue":`+options+`}`)
		}
		for _, old := range [][]string{admin, renamed, first} {
			w.bad(401, 11, "GET", base+"/collection", "", old...)
		}
		for _, fresh := range [][]string{second, w.ticketWith(`{"attributes":{"user":"g:1"}}`)} {
			w.good(202, "POST", base+"/document/notes", `{"owner":"g:1"}`, fresh...)
		}
		w.deploy("sign", code, `,"tickets":["customer"],"action":true`)
		w.good(200, "GET", base+"/collection", "", sign(second...)...)
		w.bad(401, 11, "GET", base+"/collection", "", second...)
		w.deploy("sign", code)
		w.bad(422, 30072, "POST", base+"/functions/sign/call", renew)
	})
}

func TestEndUsersRepeatACallWithOtherClaims(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		provider := w.trustIssuer("a", "customer")
		as := func(subject, plan, key string) []string {
			return append(asBearer(provider.Token(time.Now(), subject, map[string]any{"plan": plan})), "Idempotency-Key", key)
		}
		w.deploy("pay", `export default (e, db, { id }) => { db.upsert('notes', {_key: id}); throw new Error('interrupted') }`, `,"action":true`)
		for _, caller := range [][]string{as("ann", "free", "k"), as("ann", "pro", "k"), as("bob", "free", "k")} {
			w.bad(422, 30072, "POST", base+"/functions/pay/call", `{}`, caller...)
		}
		w.deploy("add", `export default (e, db) => db.insert('notes', {})`)
		w.good(200, "POST", base+"/functions/add/call", `{}`, as("ann", "free", "other")...)
		w.expectStatus(422, [][3]string{{"POST", base + "/functions/add/call", `{}`}}, as("ann", "pro", "other")...)
		if count := field(t, w.good(200, "GET", base+"/collection/notes/count", ""), "count").String(); count != "3" {
			t.Errorf("%s documents, want one for each subject and key", count)
		}
	})
}

// A function with runAs "caller" has the permissions of the end user who calls it.
func TestEndUsersPermissionsApplyWithRunAsCaller(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		ann := asBearer(w.trustIssuer("a", "customer").Token(time.Now(), "ann", nil))
		w.good(202, "POST", base+"/document/notes", `{"owner":"a:bob"}`)
		w.deploy("add", `export default (e, db, { caller, timers }) => {
  if (e.later) timers.after(1, null)
  db.insert('notes', {owner: e.owner ?? caller.user})
  return db.query('FOR n IN notes RETURN n.owner')
}`, `,"runAs":"caller"`)
		if got := w.good(200, "POST", base+"/functions/add/call", `{}`, ann...).String(); got != `["a:ann"]` {
			t.Error(got)
		}
		w.expectStatus(422, [][3]string{{"POST", base + "/functions/add/call", `{"owner":"a:bob"}`}, {"POST", base + "/functions/add/call", `{"later":true}`}}, ann...)
		w.deploy("list", `export default async (e, db) => db.query('FOR n IN notes RETURN n.owner')`, `,"runAs":"caller","action":true`)
		if got := w.good(200, "POST", base+"/functions/list/call", `{}`, ann...).String(); got != `["a:ann"]` {
			t.Error(got)
		}
		for _, option := range []string{`"public":true`, `"stream":"s"`, `"schedule":"* * * * *"`, `"roles":["read"]`, `"tickets":["read"]`} {
			w.bad(400, 10, "PUT", base+"/functions/f", `{"code":"export default () => 1","runAs":"caller",`+option+`}`)
		}
		w.bad(400, 10, "PUT", base+"/functions/f", `{"code":"export default () => 1","roles":["customer"],"tickets":["write"]}`)
	})
}
