package http_test

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/value"
)

// sample is an example request for one API operation. The authorization matrix (matrix_test.go) sends it as each kind of
// caller. Defaults come from the shop fixture: the document orders/a1, the graph roads and the saved query report. In query and
// body, $IN is the collection, $ID the resource's id and $ME the caller's name.
type sample struct {
	collection, id, query, body string
	header                      []string
	needs                       operation.Right                         // the permission on the shop's collections that the request's content requires
	writeKind                   string                                  // "update" or "replace", if it changes an existing document
	fails                       bool                                    // fails even for root: the server always refuses it, or it does not apply to this fixture
	tenantWide                  bool                                    // only unrestricted callers may apply it to another user's resource
	otherFabric                 bool                                    // targets a fabric in which no caller has roles
	setup                       func(m *matrix, p *matrixCaller) string // creates the resource, and returns its id
}

// anyRight is satisfied by any permission, since each lets the caller know that the resource exists.
const anyRight operation.Right = "any"

// shopCollections are the collections and streams to which matrixCaller.shopRights apply.
var shopCollections = []string{"orders", "links", "pairs", "points", "lots", "bank", "news"}

const aDocument = `{"owner":"rows","sum":7}`

// setupByPost returns a setup function that posts body as the caller. The id is the given member of the reply, or the job id if member is empty.
func setupByPost(path, body, member string, header ...string) func(m *matrix, p *matrixCaller) string {
	return func(m *matrix, p *matrixCaller) string {
		a := m.call("POST", base+path, body, append(append([]string{}, p.header...), header...)...)
		if member == "" {
			return a.header.Get(asyncIDHeader)
		}
		v, err := value.Parse([]byte(a.body), value.DefaultLimits)
		if err != nil {
			m.t.Fatal(err)
		}
		return field(m.t, v, member).Str()
	}
}

var (
	aCursor      = setupByPost("/cursor", `{"query":"FOR i IN 1..9 RETURN i","batchSize":1,"options":{"allowRetry":true}}`, "id")
	aTransaction = setupByPost("/transaction/begin", "", "result.id")
	aJob         = setupByPost("/query", `{"query":"RETURN 1"}`, "", asyncHeader, "store")
)

// aUser returns the caller's user name, or that of another user if the caller is root.
func aUser(_ *matrix, p *matrixCaller) string {
	if p.root {
		return userCanary
	}
	return p.name
}

// aKey creates an API key for the caller's user, and returns its id.
func aKey(m *matrix, p *matrixCaller) string {
	id := "spare" + p.name
	_ = m.access.DropKey(m.t.Context(), "demo", id) // usually does not exist
	if _, err := m.access.CreateKey(m.t.Context(), "demo", p.name, id, "secret"); err != nil {
		m.t.Fatal(err)
	}
	return id
}

// aToken creates an access token for the caller's user, and returns "user/number".
func aToken(m *matrix, p *matrixCaller) string {
	existing, err := m.access.AccessTokens("demo", p.name)
	if err != nil {
		m.t.Fatal(err)
	}
	t, err := m.access.CreateAccessToken(m.t.Context(), "demo", p.name, "spare"+strconv.Itoa(len(existing)), 0)
	if err != nil {
		m.t.Fatal(err)
	}
	return p.name + "/" + strconv.FormatInt(t.Number, 10)
}

// anEmptyView creates a view that needs no right to a collection. TestViewsNeedRightsToTheirCollections covers the others.
func anEmptyView(m *matrix, _ *matrixCaller) string {
	m.call("POST", base+"/view", `{"name":"spareview","type":"search"}`) // it may exist
	return "spareview"
}

// aSecret sets a secret.
func aSecret(m *matrix, _ *matrixCaller) string {
	m.good(200, "PUT", base+"/secrets/spare-key", `{"value":"hunter2"}`)
	return "spare-key"
}

// aQuery starts a streaming query that keeps running, and returns its id.
func aQuery(m *matrix, p *matrixCaller) string {
	m.call("POST", base+"/cursor", `{"query":"FOR i IN 1..100000 RETURN i","batchSize":1,"options":{"stream":true}}`, p.header...)
	list := m.good(200, "GET", base+"/query/current", "").Items()
	if len(list) == 0 {
		m.t.Fatal("no query runs")
	}
	return field(m.t, list[len(list)-1], "id").Str()
}

// request builds the sample's request for p. The setup function runs as p if own is set, and otherwise as root.
func (s *sample) request(m *matrix, p *matrixCaller, o *openapi.Operation, own bool) (method, path, body string) {
	collection, id := s.collection, s.id
	if collection == "" {
		collection = "orders"
	}
	if s.setup != nil {
		owner := m.allCallers[0]
		if own {
			owner = p
		}
		id = s.setup(m, owner)
	}
	name := id
	switch {
	case o.Scope == operation.OfWorker:
		name = "report"
	case strings.Contains(o.Path, "{user}"), strings.Contains(o.Path, "{id}"):
		name = "_system"
	}
	user, number, _ := strings.Cut(id, "/")
	kind := s.collection
	if kind == "" {
		kind = "collection"
	}
	tenant := cmp.Or(s.id, "demo")
	path = strings.NewReplacer("{collection}", collection, "{key}", "a1", "{graph}", "roads", "{view}", cmp.Or(id, "c8search_view_orders"), "{analyzer}", "spare", "{name}", name, "{id}", id, "{user}", user, "{number}", number, "{kind}", kind, "{thing}", collection, "{role}", "spare", "{attribute}", "colour", "{batch}", "2", "{type}", "persistent",
		"{subscription}", cmp.Or(s.id, "mail"), "{namespace}", "c8global._system",
		"{location}", "syd", "{from}", "fra", "{to}", "syd", "{tenant}", tenant, "{plan}", "free", "{region}", "eu", "{state}", "x", "{source}", "news", "{seconds}", "259200", "{file}", "photo", "{device}", "device-1", "{command}", "DBSIZE", "/...", "/x").Replace(o.Path)
	fill := strings.NewReplacer("$IN", collection, "$ID", id, "$ME", p.name)
	query := s.query
	if o.Scope == operation.OfCollection && !strings.Contains(o.Path, "{collection}") {
		query = "collection=$IN&" + query
	}
	if query != "" {
		path += "?" + fill.Replace(query)
	}
	return strings.ReplaceAll(o.Method, "*", "POST"), base + path, fill.Replace(s.body)
}
