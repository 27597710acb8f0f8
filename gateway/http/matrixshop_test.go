package http_test

import (
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/value"
)

const vaultQuery = "FOR v IN vaultsecret RETURN v"

// leftovers lists the resources that the operations of the authorization matrix (matrix_test.go) may create or change.
var leftovers = []string{"/view/freshview", "/collection/fresh", "/graph/fresh", "/graph/roads", "/graph/vaultsecretgraph", "/restql/fresh", "/restql/report", "/functions/report", "/pipelines/report", "/streams/fresh", "/user/fresh", "/key/fresh", "/database/fresh", "/tenant/fresh"}

// shopSetupRequests create the matrix's test data, the shop. Words such as rowsecret are canaries that some callers must not
// see. The requests may be repeated.
var shopSetupRequests = []struct{ method, path, body string }{
	{"POST", "/tenant", `{"name":"tenantsecret","passwd":"secret","displayName":"tenantsecret"}`},
	{"POST", "/database", `{"name":"fabricsecret"}`},
	{"POST", "/collection", `{"name":"orders","crdt":{"stock":{"type":"counter","min":0},"pinsecretstock":{"type":"counter","min":0}},"schema":{"rule":{"properties":{"pinsecret":{"type":"string"}}},"level":"moderate"}}`},
	{"POST", "/collection", `{"name":"links","type":3}`},
	{"POST", "/kv/pairs", ""},
	{"POST", "/collection", `{"name":"members"}`},
	{"POST", "/document/members", `{"_key":"rows"}`},
	{"POST", "/collection", `{"name":"points","timeseries":{"series":["owner"],"time":"at","values":["v"]}}`},
	{"POST", "/streams/news", ""},
	{"PUT", "/streams/news/subscriptions/mail", `{"type":"shared"}`},
	{"POST", "/collection", `{"name":"lots","invariants":{"increasing":["bid"]}}`},
	{"POST", "/collection", `{"name":"bank","strong":true}`},
	{"POST", "/collection", `{"name":"vaultsecret"}`},
	{"POST", "/collection", `{"name":"vaultsecretlinks","type":3}`},
	{"POST", "/index?collection=orders", `{"type":"persistent","fields":["sum"],"name":"bysum"}`},
	{"POST", "/index?collection=orders", `{"type":"persistent","fields":["pinsecret"],"name":"pinsecretindex"}`},
	{"POST", "/import?onDuplicate=replace&collection=orders", ownAndForeignRows(`"sum":1,"stock":3,"v":[1,2]`)},
	{"POST", "/import?onDuplicate=replace&collection=links", ownAndForeignRows(`"_from":"orders/b1","_to":"orders/b1"`)},
	{"POST", "/import?onDuplicate=replace&collection=lots", ownAndForeignRows(`"bid":1`)},
	{"POST", "/import?onDuplicate=replace&collection=bank", ownAndForeignRows(`"sum":1`)},
	{"PUT", "/files/bank/a1/photo", `"rows"`},
	{"PUT", "/files/bank/rowsecret1/photo", "rowsecret"},
	{"PUT", "/kv/pairs/value", `[{"_key":"a1","value":{"owner":"rows","pinsecret":"pinsecret"}},{"_key":"rowsecret1","groupID":"rowsecret","value":{"text":"rowsecret","owner":"bob"}}]`},
	{"POST", "/document/points", `[{"owner":"rows","at":1700000000000,"v":1},{"owner":"rowsecret","at":1700000000000,"v":2}]`},
	{"POST", "/import?onDuplicate=replace&collection=vaultsecret", `{"_key":"a1","text":"vaultsecret"}`},
	{"POST", "/import?onDuplicate=replace&collection=vaultsecretlinks", `{"_key":"a1","_from":"vaultsecret/a1","_to":"orders/rowsecret1"}`},
	{"POST", "/search/collection/orders?field=pinsecret", ""},
	{"POST", "/search/collection/vaultsecret?field=text", ""},
	{"POST", "/analyzer", `{"name":"spare","type":"identity"}`},
	{"POST", "/graph", `{"name":"roads","edgeDefinitions":[{"collection":"links","from":["orders"],"to":["orders"]}],"orphanCollections":["vaultsecret","lots"]}`},
	{"POST", "/graph", `{"name":"vaultsecretgraph","edgeDefinitions":[{"collection":"vaultsecretlinks","from":["vaultsecret"],"to":["orders"]}]}`},
	{"POST", "/restql", `{"query":{"name":"report","value":"FOR o IN orders RETURN o"}}`},
	{"POST", "/restql", `{"query":{"name":"worksecret","value":"` + vaultQuery + `"}}`},
	{"PUT", "/pipelines/report", `{"text":"CREATE SOURCE news WITH (type = 'http') (sum DOUBLE); CREATE TABLE orders (owner STRING, sum DOUBLE); INSERT INTO sums SELECT sum FROM news;"}`},
	{"PUT", "/pipelines/worksecret", `{"text":"CREATE STREAM news (sum DOUBLE); INSERT INTO sums SELECT sum, 'vaultsecret' AS what FROM news;"}`},
	{"PUT", "/functions/report", `{"code":"export default () => 1","stream":"news"}`},
	{"PUT", "/functions/report", `{"code":"export default () => 2","stream":"news"}`},
	{"PUT", "/functions/worksecret", `{"code":"export default (event, db) => db.query('FOR v IN vaultsecret RETURN v')"}`},
	{"PUT", "/role/spare", `{"fabric":["read"]}`},
	{"PUT", "/user/clerk/roles", `["read"]`},
	{"PUT", "/key/clerk/roles", `["read"]`},
	{"PUT", "/query/properties", `{"enabled":true,"trackSlowQueries":true,"slowQueryThreshold":0}`},
	{"POST", "/cursor", `{"query":"` + vaultQuery + `"}`},
}

// ownAndForeignRows returns two JSON lines: a document of the caller named "rows", and one of another user.
func ownAndForeignRows(members string) string {
	return `{"_key":"a1","owner":"rows","pinsecret":"pinsecret","text":"a",` + members + "}\n" +
		`{"_key":"rowsecret1","owner":"bob","pinsecret":"pinsecret","text":"rowsecret",` + members + "}"
}

// resetShop creates the test data, or restores it.
func (m *matrix) resetShop() {
	m.t.Helper()
	for _, path := range leftovers {
		m.sendUnchecked("DELETE", base+path, "")
	}
	for _, name := range []string{userCanary, "clerk"} {
		if _, err := m.access.User("demo", name); err != nil {
			m.newAccount(name)
		}
	}
	for _, g := range shopSetupRequests {
		var header []string
		if m.keys != nil && strings.Contains(g.path, "/subscriptions/") { // m.keys is set in the variant of the test that has regions
			header = euRegionHeader
		}
		if got := m.sendUnchecked(g.method, base+g.path, g.body, header...); got.Code >= 300 && got.Code != 409 {
			m.t.Fatalf("%s %s: %d %s", g.method, g.path, got.Code, got.Body)
		}
	}
}

// newAccount creates a user without roles, and returns an authorization header with that user's API key.
func (m *matrix) newAccount(name string) []string {
	m.t.Helper()
	ctx := m.t.Context()
	if err := m.access.CreateUser(ctx, access.User{Tenant: "demo", Name: name, Active: true, Extra: value.Object()}, "secret"); err != nil {
		m.t.Fatal(err)
	}
	key, err := m.access.CreateKey(ctx, "demo", name, name, "")
	if err != nil {
		m.t.Fatal(err)
	}
	return []string{"Authorization", "apikey " + key}
}

// ticketOf makes a ticket of root with a role.
func (m *matrix) ticketOf(role string) string {
	m.t.Helper()
	text, _, err := m.access.Delegate(m.t.Context(), "apikey "+rootKey, false, access.Scope{Fabric: "_system", Roles: []string{role}}, time.Hour)
	if err != nil {
		m.t.Fatal(err)
	}
	return text
}
