package http_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// caller creates a user with one role, given as JSON, and returns an authorization header with that user's API key.
func (w *world) caller(name, role string) (header []string) {
	w.t.Helper()
	ctx, fabricName := w.t.Context(), cmp.Or(w.shop, api.SystemFabric)
	rules, err := value.Parse([]byte(role), value.DefaultLimits)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := w.access.CreateUser(ctx, access.User{Tenant: "demo", Name: name, Active: true, Extra: value.Object()}, "secret"); err != nil {
		w.t.Fatal(err)
	}
	if err := w.access.SetRole(ctx, "demo", fabricName, access.Role{Name: name, Rules: rules}); err != nil {
		w.t.Fatal(err)
	}
	if err := w.access.SetRoles(ctx, access.Holder{Tenant: "demo", Name: name}, fabricName, []string{name}); err != nil {
		w.t.Fatal(err)
	}
	key, err := w.access.CreateKey(ctx, "demo", name, name, "")
	if err != nil {
		w.t.Fatal(err)
	}
	w.converge()
	return []string{"Authorization", "apikey " + key}
}

// newShopWorld returns a test server with two customers, their orders, products and secrets.
func newShopWorld(t *testing.T, options ...option) *world {
	w := newWorld(t, options...)
	for _, name := range []string{"orders", "products", "customers", "secrets"} {
		w.good(200, "POST", base+"/collection", `{"name":"`+name+`"}`)
	}
	w.good(202, "POST", base+"/document/orders", `[{"_key":"a1","owner":"ann","sum":10},{"_key":"a2","owner":"ann","sum":20},{"_key":"b1","owner":"bob","sum":30}]`)
	w.good(202, "POST", base+"/document/products", `{"_key":"lamp","stock":3,"price":20}`)
	w.good(202, "POST", base+"/document/customers", `[{"_key":"ann","city":"Oslo","password":"hunter2"},{"_key":"bob","city":"Rome","password":"swordfish"}]`)
	w.good(202, "POST", base+"/document/secrets", `{"_key":"s","text":"nobody sees this"}`)
	return w
}

// A caller with a row filter can read and write only its own documents. The others appear not to exist.
func TestRowFilterHidesOtherDocuments(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read","write"]},"rows":{"orders":"d.owner == @user"}}`)
		w.good(200, "GET", base+"/document/orders/a1", "", ann...)
		w.bad(404, 1202, "GET", base+"/document/orders/b1", "", ann...)
		w.bad(404, 1203, "GET", base+"/document/secrets/s", "", ann...)
		w.bad(404, 1203, "POST", base+"/document/secrets", `{}`, ann...)
		if n := field(t, w.good(200, "GET", base+"/collection/orders/count", "", ann...), "count"); n.String() != "2" {
			t.Errorf("count %s", n)
		}
		for _, path := range []string{"/export/orders", "/collection", "/kv"} {
			if text := w.good(200, "GET", base+path, "", ann...).String(); strings.Contains(text, "bob") || strings.Contains(text, "secrets") {
				t.Errorf("%s: %s", path, text)
			}
		}
		rows := w.good(201, "POST", base+"/cursor", `{"query":"FOR o IN orders SORT o._key RETURN o._key"}`, ann...)
		if got := field(t, rows, "result").String(); got != `["a1","a2"]` {
			t.Errorf("query: %s", got)
		}
		w.bad(404, 1203, "POST", base+"/cursor", `{"query":"FOR o IN secrets RETURN o"}`, ann...)
		w.bad(404, 1202, "PATCH", base+"/document/orders/b1", `{"sum":0}`, ann...)
		w.bad(404, 1202, "DELETE", base+"/document/orders/b1", "", ann...)
		w.bad(403, 11, "POST", base+"/document/orders", `{"owner":"bob"}`, ann...)
		w.bad(403, 11, "PATCH", base+"/document/orders/a1", `{"owner":"bob"}`, ann...)
		w.bad(403, 11, "PUT", base+"/collection/orders/truncate", "", ann...)
		w.bad(403, 11, "GET", base+"/why/orders/a1", "", ann...)
		created := w.good(202, "POST", base+"/document/orders?returnNew=true", `{"owner":"ann","sum":5}`, append(ann, "Idempotency-Key", "once")...)
		again := w.good(202, "POST", base+"/document/orders", `{"owner":"ann","sum":5}`, append(ann, "Idempotency-Key", "once")...)
		if !value.Equal(field(t, created, "_rev"), field(t, again, "_rev")) || !value.Equal(field(t, created, "_key"), field(t, again, "_key")) {
			t.Errorf("%s repeated as %s", created, again)
		}
		if got := w.good(200, "GET", base+"/document/orders/"+field(t, created, "_key").Str(), "", ann...); !value.Equal(field(t, got, "_rev"), field(t, created, "_rev")) {
			t.Errorf("%s read as %s", created, got)
		}
	})
}

// Hidden fields appear in no reply, keep their values, and cannot be written. A role with a "change" list can update only the listed fields.
func TestFieldRulesRestrictReadsAndWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		analyst := w.caller("analyst", `{"collections":{"customers":["read","write"]},"fields":{"customers":{"hide":["password"]}}}`)
		for _, a := range []answer{
			w.call("GET", base+"/document/customers/ann", "", analyst...), w.call("GET", base+"/export/customers", "", analyst...),
			w.call("POST", base+"/cursor", `{"query":"FOR c IN customers RETURN c"}`, analyst...),
			w.call("POST", base+"/cursor", `{"query":"FOR c IN customers FILTER c.password == 'hunter2' RETURN c"}`, analyst...),
			w.call("PATCH", base+"/document/customers/ann?returnOld=true&returnNew=true", `{"city":"Paris"}`, analyst...),
			w.call("PUT", base+"/document/customers/bob?returnOld=true&returnNew=true", `{"city":"Bern"}`, analyst...),
		} {
			if a.status >= 300 || strings.Contains(a.body, "hunter2") || strings.Contains(a.body, "swordfish") || strings.Contains(a.body, "password") {
				t.Errorf("%d %s", a.status, a.body)
			}
		}
		w.bad(403, 11, "PATCH", base+"/document/customers/ann", `{"password":"mine"}`, analyst...)
		if got := w.good(200, "GET", base+"/document/customers/bob", ""); field(t, got, "password").Str() != "swordfish" || field(t, got, "city").Str() != "Bern" {
			t.Errorf("%s", got)
		}
		warehouse := w.caller("warehouse", `{"collections":{"products":["read","write"]},"fields":{"products":{"change":["stock"]}}}`)
		w.good(202, "PATCH", base+"/document/products/lamp", `{"stock":2}`, warehouse...)
		w.bad(403, 11, "PATCH", base+"/document/products/lamp", `{"price":1}`, warehouse...)
		w.bad(403, 11, "DELETE", base+"/document/products/lamp", "", warehouse...)
		w.bad(403, 11, "POST", base+"/document/products", `{"price":1}`, warehouse...)
	})
}
