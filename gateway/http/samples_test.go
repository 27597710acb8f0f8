package http

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/value"
)

// sample is a request that fits an operation. What it leaves out is as in the shop: the document a1 of the collection
// orders, the graph roads, the query worker report. $IN in query and body is the collection, $ID what was made, $ME the party.
type sample struct {
	in, id, query, body string
	header              []string
	needs               operation.Right // of the shop's collections, where the content says what is needed; any: one at all
	does                string          // to a document that is there: update some fields, or replace it
	fails               bool            // also for root: it comes later, or has nothing to do here
	tenant              bool            // of others it takes a caller whose rights are not limited
	elsewhere           bool            // is about a fabric in which nobody has roles
	make                func(m *matrix, p *party) string
}

// anyRight is the right to know that something is there.
const anyRight operation.Right = "any"

// shopCollections are those to which parties have rights.
var shopCollections = []string{"orders", "links", "pairs", "points", "lots", "bank", "news"}

const aDocument = `{"owner":"rows","sum":7}`

func made(path, body, member string, header ...string) func(m *matrix, p *party) string {
	return func(m *matrix, p *party) string {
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
	aCursor      = made("/cursor", `{"query":"FOR i IN 1..9 RETURN i","batchSize":1,"options":{"allowRetry":true}}`, "id")
	aTransaction = made("/transaction/begin", "", "result.id")
	aJob         = made("/query", `{"query":"RETURN 1"}`, "", asyncHeader, "store")
)

// aUser names the user of the party, another one for root.
func aUser(_ *matrix, p *party) string {
	if p.root {
		return inUsers
	}
	return p.name
}

// aKey makes an API key of the party's user.
func aKey(m *matrix, p *party) string {
	id := "spare" + p.name
	_ = m.access.DropKey(m.t.Context(), "demo", id) // as a rule it is not there
	if _, err := m.access.CreateKey(m.t.Context(), "demo", p.name, id, "secret"); err != nil {
		m.t.Fatal(err)
	}
	return id
}

// aToken makes an access token of the party's user, and names both.
func aToken(m *matrix, p *party) string {
	had, err := m.access.AccessTokens("demo", p.name)
	if err != nil {
		m.t.Fatal(err)
	}
	t, err := m.access.CreateAccessToken(m.t.Context(), "demo", p.name, "spare"+strconv.Itoa(len(had)), 0)
	if err != nil {
		m.t.Fatal(err)
	}
	return p.name + "/" + strconv.FormatInt(t.Number, 10)
}

// aSecret sets a secret.
func aSecret(m *matrix, _ *party) string {
	m.good(200, "PUT", base+"/secrets/spare-key", `{"value":"hunter2"}`)
	return "spare-key"
}

// aQuery starts a query whose rows are still computed.
func aQuery(m *matrix, p *party) string {
	m.call("POST", base+"/cursor", `{"query":"FOR i IN 1..100000 RETURN i","batchSize":1,"options":{"stream":true}}`, p.header...)
	list := m.good(200, "GET", base+"/query/current", "").Items()
	if len(list) == 0 {
		m.t.Fatal("no query runs")
	}
	return field(m.t, list[len(list)-1], "id").Str()
}

// request makes the request for a party: to what is its own, or that of others.
func (s *sample) request(m *matrix, p *party, o *openapi.Operation, own bool) (method, path, body string) {
	in, id := s.in, s.id
	if in == "" {
		in = "orders"
	}
	if s.make != nil {
		owner := m.parties[0]
		if own {
			owner = p
		}
		id = s.make(m, owner)
	}
	name := id
	switch {
	case o.Scope == operation.OfWorker:
		name = "report"
	case strings.Contains(o.Path, "{user}"), strings.Contains(o.Path, "{id}"):
		name = "_system"
	}
	who, number, _ := strings.Cut(id, "/")
	kind := s.in
	if kind == "" {
		kind = "collection"
	}
	tenant := cmp.Or(s.id, "demo")
	path = strings.NewReplacer("{collection}", in, "{key}", "a1", "{graph}", "roads", "{name}", name, "{id}", id, "{user}", who, "{number}", number, "{kind}", kind, "{thing}", in, "{role}", "spare", "{attribute}", "colour", "{batch}", "2", "{type}", "persistent",
		"{subscription}", cmp.Or(s.id, "mail"), "{namespace}", "c8global._system",
		"{location}", "syd", "{from}", "fra", "{to}", "syd", "{tenant}", tenant, "{plan}", "free", "{region}", "eu", "{state}", "x", "/...", "/x").Replace(o.Path)
	fill := strings.NewReplacer("$IN", in, "$ID", id, "$ME", p.name)
	query := s.query
	if o.Scope == operation.OfCollection && !strings.Contains(o.Path, "{collection}") {
		query = "collection=$IN&" + query
	}
	if query != "" {
		path += "?" + fill.Replace(query)
	}
	return strings.ReplaceAll(o.Method, "*", "POST"), base + path, fill.Replace(s.body)
}
