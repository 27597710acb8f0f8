package http

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// Words that stand in what some callers may not see: its names, its keys, its fields and their values.
const (
	inRows    = "rowsecret"    // documents of others
	inFields  = "pinsecret"    // a field, its index, the schema that names it
	inVault   = "vaultsecret"  // collections, graphs over them, queries that read them
	inWorkers = "worksecret"   // a query worker
	inFabrics = "fabricsecret" // another fabric
	inUsers   = "usersecret"   // another user, with an API key
	inTenants = "tenantsecret" // another tenant
)

// party is a caller with the rights that a role gives, and the words that it may not see.
type party struct {
	name   string
	fabric string // rights to the fabric
	shop   string // rights to the collections of the shop
	part   string // why these are to a part of them: rows, hidden or fixed
	worker string // rights to the query worker report
	root   bool
	free   bool // without roles: everything but what is root's
	ticket bool
	topics bool // its role has a pattern for all MQTT topics, which gives nothing here
	other  bool // of another tenant
	blind  []string
	header []string
}

func parties() []*party {
	others := []string{inFabrics, inUsers, inTenants}
	vault := append([]string{inVault, inWorkers}, others...)
	return []*party{
		{name: "root", root: true, free: true},
		{name: "free", free: true, blind: []string{inTenants}},
		{name: "none", blind: append([]string{inRows, inFields}, vault...)},
		{name: "reader", fabric: "read", shop: "read", worker: "read run", blind: others},
		{name: "writer", fabric: "read write", shop: "read write", worker: "read write run", blind: others},
		{name: "ruler", fabric: "admin", shop: "admin", worker: "admin", blind: others},
		{name: "one", shop: "read", topics: true, blind: vault},
		{name: "rows", shop: "read write", part: "rows", blind: append([]string{inRows}, vault...)},
		{name: "hidden", shop: "read write", part: "hidden", blind: append([]string{inFields}, vault...)},
		{name: "fixed", shop: "read write", part: "fixed", blind: vault},
		{name: "insert", shop: "write", part: "insert", blind: append([]string{inRows, inFields}, vault...)},
		{name: "worker", worker: "run", topics: true, blind: append([]string{inRows, inFields}, vault...)},
		{name: "ticket", ticket: true, fabric: "read", shop: "read", worker: "read run", blind: others},
		{name: "other", other: true, blind: append([]string{inRows, inFields}, vault...)},
	}
}

// rules is the role of a party.
func (p *party) rules() string {
	list := func(rights string) string {
		if rights == "" {
			return "[]"
		}
		return `["` + strings.ReplaceAll(rights, " ", `","`) + `"]`
	}
	if p.fabric != "" {
		return `{"fabric":` + list(p.fabric) + `}`
	}
	var collections, rows, fields []string
	for _, name := range shopCollections {
		in := map[string]string{"pairs": "value."}[name]
		collections = append(collections, `"`+name+`":`+list(p.shop))
		rows = append(rows, `"`+name+`":"d.`+in+`owner IN @owners"`)
		fields = append(fields, `"`+name+`":`+map[string]string{"hidden": `{"hide":["` + in + inFields + `"]}`, "fixed": `{"change":["owner","sum","value","_from","_to","at","v"]}`}[p.part])
	}
	out := `{"workers":{"report":` + list(p.worker) + `}`
	if p.topics {
		out += `,"topics":{"#":["publish","subscribe"]}`
	}
	if p.shop != "" {
		out += `,"collections":{` + strings.Join(collections, ",") + `}`
	}
	switch p.part {
	case "rows":
		out += `,"memberships":{"owners":{"collection":"members","where":{"_key":"@user"},"select":"_key"}}`
		out += `,"rows":{` + strings.Join(rows, ",") + `}`
	case "hidden", "fixed":
		out += `,"fields":{` + strings.Join(fields, ",") + `}`
	}
	return out + "}"
}

func has(rights string, right operation.Right) bool {
	return right == operation.Authenticated || right == anyRight && rights != "" || strings.Contains(rights, "admin") || slices.Contains(strings.Fields(rights), string(right))
}

// may tells whether the table of operations lets the party do something. Own is for what belongs to the party.
func (p *party) may(o *openapi.Operation, s *sample, own bool) bool {
	right := o.Right
	switch {
	case right == operation.Public || p.root:
		return true
	case p.other:
		return false
	case s.fails && right == operation.Authenticated: // it is refused whatever it is about
		return o.Scope != operation.OfCollection || p.free || p.shop != ""
	case s.tenant || s.elsewhere:
		return p.free && right != operation.Root || own && !p.ticket
	case right == operation.Root || right == operation.Planet:
		return own && !p.ticket
	case p.free:
		return o.Scope != operation.OfOwn || own || right == operation.Admin
	}
	switch o.Scope {
	case operation.OfTenant:
		return right == operation.Authenticated
	case operation.OfFabric:
		return has(p.fabric, right)
	case operation.OfWorker:
		return has(p.worker, right) && (s.needs == "" || has(p.shop, s.needs))
	case operation.OfOwn:
		return own && (s.needs == "" || has(p.shop, s.needs)) || right == operation.Admin && has(p.fabric, right)
	case operation.OfCollection, operation.OfContent:
		return p.mayDo(o, s)
	}
	return true
}

// mayDo is may for what is in collections.
func (p *party) mayDo(o *openapi.Operation, s *sample) bool {
	right := o.Right
	switch {
	case s.needs != "":
		right = s.needs
	case o.Scope == operation.OfContent && right == operation.Admin:
		return has(p.fabric, right)
	case o.Scope == operation.OfContent && (right == operation.Read || right == operation.Authenticated): // it shows what there is for the caller
		return true
	}
	if o.Tag == "streams" && right == operation.Write && p.part == "insert" { // publishing needs no right to read
		return true
	}
	if !has(p.shop, right) || p.part != "" && !o.FineGrainedAccess {
		return false
	}
	return s.does == "" || p.part != "insert" && (p.part != "fixed" || s.does == "update")
}

// matrix is a world where every operation meets every party.
type matrix struct {
	*world
	parties []*party
	seen    string // what all fabrics have committed
}

func newMatrix(t *testing.T) *matrix {
	return matrixIn(limitedWorld(t, api.Limits{BodyBytes: 8 << 20, Transactions: api.TransactionLimits{Open: 10_000}, Jobs: api.JobLimits{Kept: 10_000}}), parties())
}

func matrixIn(w *world, callers []*party) *matrix {
	m := &matrix{world: w, parties: callers}
	m.settles.Store(true)
	m.stock()
	for _, p := range m.parties {
		switch {
		case p.root:
			p.header = []string{"Authorization", "apikey " + rootKey}
		case p.other:
			p.header = []string{"Authorization", "apikey other.root.secret"}
		case p.ticket:
			p.header = []string{"Authorization", "bearer " + m.ticketOf("read")}
		case p.free:
			p.header = m.account(p.name)
		default:
			p.header = m.caller(p.name, p.rules())
		}
	}
	m.seen = m.committed()
	return m
}

// committed tells of all commits but those of the audit log, which has an entry of every refusal.
func (m *matrix) committed() string {
	if m.keys != nil {
		return m.regionalRows()
	}
	m.quiet("GET", base+"/audit?limit=1", "") // waits until the log is written
	m.mu.Lock()
	fabrics := slices.Collect(maps.Values(m.fabrics))
	m.mu.Unlock()
	var all uint64
	for _, f := range fabrics {
		f.Promises().AwaitActive(m.t.Context(), fabric.PartitionsCollection) // they become active after the call that made the first global subscription
		f.Promises().AwaitActive(m.t.Context(), reserved.Application)        // and after the first apply
		all += f.Status().Counters.Commits
	}
	return fmt.Sprint(len(fabrics), " ", all-m.server.service.AuditFigures().Commits)
}

// restore puts everything back when something has changed.
func (m *matrix) restore() {
	if now := m.committed(); now != m.seen {
		m.stock()
		m.seen = m.committed()
	}
}

// quiet sends a request of root that may fail, past the checks of the OpenAPI document.
func (w *world) quiet(method, path, body string, header ...string) *httptest.ResponseRecorder {
	hr := httptest.NewRequest(method, "http://localhost"+w.wholeKeys(path), strings.NewReader(w.wholeKeys(body)))
	hr.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i+1 < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, hr)
	return rec
}

// asked is a request and its answer.
type asked struct {
	method, path, body string
	answer
}

// ask sends what fits an operation. A stream ends with its first event.
func (m *matrix) ask(p *party, o *openapi.Operation, s *sample, method, path, body string) asked {
	if p.other && !strings.HasPrefix(path, "/_open") && !strings.HasPrefix(path, "/health") {
		path = "/_tenant/demo" + path
	}
	return m.send(p, o, s, method, path, body)
}

// send sends it as it is.
func (m *matrix) send(p *party, o *openapi.Operation, s *sample, method, path, body string) asked {
	header := append(slices.Clone(p.header), s.header...)
	switch {
	case o.Class == operation.Streams && !s.fails:
		return asked{method, path, body, m.follow(method, path, body, "\n\n", header)}
	case o.Hidden:
		rec := m.quiet(method, path, body, header...)
		return asked{method, path, body, answer{rec.Code, rec.Header(), rec.Body.String()}}
	}
	return asked{method, path, body, m.call(method, path, body, header...)}
}

// follow reads a stream until a text is in it.
func (m *matrix) follow(method, path, body, until string, header []string) answer {
	ctx, cancel := context.WithTimeout(m.t.Context(), 10*time.Second)
	defer cancel()
	hr := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	for i := 0; i+1 < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	rec := &firstText{ResponseRecorder: httptest.NewRecorder(), text: []byte(until), end: cancel}
	m.server.ServeHTTP(rec, hr)
	return answer{rec.Code, rec.Header(), rec.Body.String()}
}

// firstText ends a request when a text was written.
type firstText struct {
	*httptest.ResponseRecorder
	text []byte
	end  func()
}

func (u *firstText) Write(b []byte) (int, error) {
	n, err := u.ResponseRecorder.Write(b)
	if bytes.Contains(u.Body.Bytes(), u.text) {
		u.end()
	}
	return n, err
}

// told finds words in an answer that its reader may not see and has not said itself.
func (p *party) told(a *asked) string {
	text := fmt.Sprint(a.header) + a.answer.body
	for _, said := range strings.FieldsFunc(a.path+" "+a.body, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if slices.ContainsFunc(p.blind, func(word string) bool { return strings.HasPrefix(said, word) }) {
			text = regexp.MustCompile(`\b`+said+`\b`).ReplaceAllString(text, "")
		}
	}
	for _, word := range p.blind {
		if strings.Contains(text, word) {
			return word
		}
	}
	return ""
}

// Every operation gives every caller what the table says that it may have, and tells nothing of the rest.
func TestMatrix(t *testing.T) {
	t.Parallel()
	m := newMatrix(t)
	for _, o := range openapi.All() {
		s, ok := samples[o.ID]
		switch {
		case o.Right == "" || o.Scope == "":
			t.Errorf("the operation %s has no right or no scope: say in gateway/openapi what a caller needs for it", o.ID)
		case !ok:
			t.Errorf("the operation %s has no sample: add a request that fits it to the table in gateway/http/sampletable_test.go", o.ID)
		case o.Path == "": // found by other means
		default:
			m.meet(&o, &s)
		}
	}
}

// meet lets every party do an operation: to what is its own where there is such a thing, and to that of others.
func (m *matrix) meet(o *openapi.Operation, s *sample) {
	want := 0
	for _, p := range m.parties {
		if a := m.one(o, s, p, s.make != nil || o.Scope == operation.OfOwn, want); p.root {
			want = a.status
			if a.status >= 400 != s.fails {
				m.t.Errorf("%s: %s %s %s: root gets %d %s: correct the sample", o.ID, a.method, a.path, a.body, a.status, a.answer.body)
			}
			continue
		}
		if s.make != nil {
			m.one(o, s, p, false, want)
		}
		if p.other {
			m.apart(o, s, p)
		}
		if o.Scope == operation.OfCollection && !p.free && p.fabric == "" {
			m.compare(p, o, s)
		}
	}
}

// apart lets the user root of another tenant do it at home, with the names of what this tenant has.
func (m *matrix) apart(o *openapi.Operation, s *sample, p *party) {
	if o.Right == operation.Public {
		return
	}
	method, path, body := s.request(m, p, o, false)
	before := m.picture()
	a := m.send(p, o, s, method, path, body)
	what := fmt.Sprintf("%s in another tenant: %s %s %s: %d %.300s", o.ID, a.method, a.path, a.body, a.status, a.answer.body)
	if word := p.told(&a); word != "" && o.ID != "listAudit" || strings.Contains(a.answer.body, `"tenant":"demo"`) && o.ID != "validateKey" { // their log has what they asked for
		m.t.Errorf("%s\n\ttells of %s", what, word)
	}
	if o.Right == operation.Planet && a.status != http.StatusForbidden {
		m.t.Errorf("%s\n\tis for who runs the planet alone", what)
	}
	if now := m.picture(); now != before {
		m.t.Errorf("%s\n\thas changed this one:\n\t%s", what, firstDifference(before, now))
	}
	m.seen = m.committed()
}

// firstDifference shows where two long texts part, because a log may be cut before that place.
func firstDifference(a, b string) string {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	from := max(i-200, 0)
	return fmt.Sprintf("%.40s\n\t%.400s\n\t%.400s", a[strings.LastIndex(a[:i], "\n")+1:], a[from:], b[from:])
}

// picture is what the tenant of the matrix has.
func (m *matrix) picture() string {
	var out strings.Builder
	for _, path := range []string{"/user", "/key", "/tenants", "/role", "/database/user", "/collection", "/graph", "/restql/user", "/index?collection=orders", "/collection/orders/count",
		"/document/orders/a1", "/document/vaultsecret/a1", "/kv/pairs/value/a1", "/query/properties", "/mesh/links"} {
		fmt.Fprintf(&out, "%s: %s\n", path, m.quiet("GET", base+path, "").Body)
	}
	return out.String()
}

// one lets one party do it, and holds the answer to what the party may do. Want is what root gets, 0 for root.
func (m *matrix) one(o *openapi.Operation, s *sample, p *party, own bool, want int) asked {
	own = own && (s.make == nil || !p.ticket && !p.other)
	method, path, body := s.request(m, p, o, own)
	m.seen = m.committed()
	a := m.ask(p, o, s, method, path, body)
	what := fmt.Sprintf("%s for %s: %s %s %s: %d %.300s", o.ID, p.name, a.method, a.path, a.body, a.status, a.answer.body)
	refused := a.status == http.StatusForbidden || a.status == http.StatusNotFound || strings.HasPrefix(a.answer.body, `[{"error":true`)
	switch may := p.may(o, s, own); {
	case want == 0:
	case may && (refused && a.status != want || a.status/100 != want/100):
		m.t.Errorf("%s\n\tis allowed, and root gets %d", what, want)
	case !may && !refused:
		m.t.Errorf("%s\n\tis not allowed: want 403 or 404", what)
	case !may && m.committed() != m.seen:
		m.t.Errorf("%s\n\twas refused and has changed something", what)
	}
	if word := p.told(&a); word != "" && (o.ID != "listAudit" || refused) { // who administers _system reads of all fabrics
		m.t.Errorf("%s\n\ttells of %s", what, word)
	}
	m.restore()
	return a
}

// compare holds what is said of a collection that the party may not know of to what is said of one that there is not.
func (m *matrix) compare(p *party, o *openapi.Operation, s *sample) {
	var said [2]string
	for i, name := range []string{inVault, "nowhere"} {
		there := *s
		there.in = name
		method, path, body := there.request(m, p, o, false)
		a := m.ask(p, o, s, method, path, body)
		said[i] = fmt.Sprint(a.status, " ", strings.ReplaceAll(a.answer.body, name, "NAME"))
		if a.status != http.StatusNotFound && !(p.other && a.status == http.StatusForbidden) {
			m.t.Errorf("%s for %s: %s %s: %s: want 404", o.ID, p.name, method, path, said[i])
		}
	}
	if said[0] != said[1] {
		m.t.Errorf("%s for %s: what may not be known is told from what is not there:\n\t%s\n\t%s", o.ID, p.name, said[0], said[1])
	}
	m.restore()
}
