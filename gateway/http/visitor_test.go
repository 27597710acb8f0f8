package http_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestPublicFunctionSeesItsVisitor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		p, now := w.trustIssuer("a", "customer"), time.Now()
		w.good(202, "POST", base+"/document/notes", `{"owner":"another"}`)
		w.deploy("plain", `export default (e, db, { caller, visitor }) => caller ?? [visitor?.user, e.headers.authorization, db.query('FOR n IN notes RETURN 1')].join()`, `,"public":true`)
		w.deploy("handler", `export default { fetch: (r, env) => Response.json(env.caller ?? [env.visitor?.user, r.headers.get('authorization'), 1].join()) }`, `,"public":true,"action":true`)
		w.good(200, "POST", base+"/ticket/revoke", `{"subject":"a:gone"}`)
		w.open("demo", "second")
		elsewhere := field(t, w.good(201, "POST", "/_fabric/second/_api/ticket", `{"roles":["read"],"attributes":{"user":"cy"}}`), "ticket").Str()
		ann := "Bearer " + p.Token(now, "ann", nil)
		for _, c := range [][2]string{
			{ann, "a:ann"},
			{w.ticketWith(`{"roles":["read"],"attributes":{"user":"cy"}}`)[1], "cy"},
			{"Bearer " + elsewhere},
			{"Bearer " + field(t, w.good(201, "POST", base+"/changes/ticket?collection=notes", ""), "ticket").Str()},
			{"Bearer " + p.Token(now, "gone", nil)},
			{"Bearer " + p.Token(now.Add(-2*time.Hour), "ann", nil)},
			{"Bearer " + mockIssuer(t).Token(now, "ann", nil)},
			{"Bearer of-a-webhook"}, {"apikey wrong"}, {"Signature x"}, {""},
		} {
			for _, name := range []string{"plain", "handler"} {
				if got := w.good(200, "GET", base+"/web/"+name, "", "Authorization", c[0]).Str(); got != c[1]+","+c[0]+",1" {
					t.Errorf("%s with %q: %s, want the visitor %q", name, c[0], got, c[1])
				}
			}
		}
		w.deploy("renew", `export default (e, db, { visitor, tickets }) => { try { return tickets.issue({ subject: visitor.user }) } catch (error) { return error.message } }`,
			`,"public":true,"tickets":["customer"]`)
		if got := w.good(200, "GET", base+"/web/renew", "", "Authorization", ann).String(); !strings.Contains(got, "prefix of an issuer") {
			t.Errorf("a public function has issued a ticket for the user of a provider: %s", got)
		}
	})
}

func TestVisitorsShareNoStoredReply(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		p := w.trustIssuer("a", "customer")
		w.deploy("note", `export default (e, db, { caller, visitor }) => [caller?.user, visitor?.user, db.insert('notes', {})._key].join()`, `,"public":true`)
		for _, user := range []string{"ann", "bob"} {
			header := append(asBearer(p.Token(time.Now(), user, nil)), "Idempotency-Key", "k")
			post := func() string { return w.good(200, "POST", base+"/web/note", "{}", header...).Str() }
			if first, repeat := post(), post(); first != repeat || !strings.HasPrefix(first, ",a:"+user+",") {
				t.Errorf("%s gets %s, and then %s", user, first, repeat)
			}
		}
		if got := w.good(200, "POST", base+"/functions/note/call", "{}").String(); !strings.Contains(got, "root,root,") {
			t.Errorf("the visitor of an ordinary call is not its caller: %s", got)
		}
	})
}

func TestIssuerWarningsAndWithheldRoles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, p := newWorld(t).withNotes(), mockIssuer(t)
		realm := p.URL + "/realms/shop"
		w.good(200, "PUT", base+"/issuers/a", `{"issuer":"`+realm+`","jwksUri":"`+p.URL+`/keys","audience":"shop","roles":["read"],"roleRequire":{"read":{"acr":2}}}`)
		shown := field(t, w.good(200, "GET", base+"/issuers/a", ""), "result").String()
		if listed := w.good(200, "GET", base+"/issuers", "").String(); !strings.Contains(shown, "provider: keycloak") || !strings.Contains(listed, shown) {
			t.Errorf("shown: %s; listed: %s", shown, listed)
		}
		w.good(200, "PUT", base+"/issuers/a", shown)
		for level, status := range map[string]int{"1": 404, "2": 200} {
			w.expectStatus(status, [][3]string{{"GET", base + "/collection/notes/count"}}, asBearer(p.Token(time.Now(), "ann", map[string]any{"iss": realm, "acr": level}))...)
		}
	})
}
