package http_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// Canary words. Each appears in the names, keys, fields or values of data that some callers must not see, so finding it in a reply proves a leak.
const (
	rowCanary    = "rowsecret"    // documents of others
	fieldCanary  = "pinsecret"    // a field, its index, the schema that names it
	vaultCanary  = "vaultsecret"  // collections, graphs over them, queries that read them
	workerCanary = "worksecret"   // a saved query (query worker), function or pipeline
	fabricCanary = "fabricsecret" // another fabric
	userCanary   = "usersecret"   // another user, with an API key
	tenantCanary = "tenantsecret" // another tenant
)

// matrixCaller is a caller in the authorization matrix, with its permissions and the canaries that it must not see.
type matrixCaller struct {
	name           string
	fabricRights   string // rights to the fabric
	shopRights     string // rights to shopCollections, the test data
	restriction    string // limits shopRights: rows (row filter), hidden (field), fixed (only listed fields change) or insert
	workerRights   string // rights to the saved query "report"
	root           bool
	unrestricted   bool // has no roles, so may do everything that is not reserved for root
	ticket         bool
	topics         bool // its role has a pattern for all MQTT topics, which gives nothing here
	otherTenant    bool // the root user of another tenant
	forbiddenWords []string
	header         []string
}

func matrixCallers() []*matrixCaller {
	others := []string{fabricCanary, userCanary, tenantCanary}
	vault := append([]string{vaultCanary, workerCanary}, others...)
	return []*matrixCaller{
		{name: "root", root: true, unrestricted: true},
		{name: "free", unrestricted: true, forbiddenWords: []string{tenantCanary}},
		{name: "none", forbiddenWords: append([]string{rowCanary, fieldCanary}, vault...)},
		{name: "reader", fabricRights: "read", shopRights: "read", workerRights: "read run", forbiddenWords: others},
		{name: "writer", fabricRights: "read write", shopRights: "read write", workerRights: "read write run", forbiddenWords: others},
		{name: "ruler", fabricRights: "admin", shopRights: "admin", workerRights: "admin", forbiddenWords: others},
		{name: "one", shopRights: "read", topics: true, forbiddenWords: vault},
		{name: "rows", shopRights: "read write", restriction: "rows", forbiddenWords: append([]string{rowCanary}, vault...)},
		{name: "hidden", shopRights: "read write", restriction: "hidden", forbiddenWords: append([]string{fieldCanary}, vault...)},
		{name: "fixed", shopRights: "read write", restriction: "fixed", forbiddenWords: vault},
		{name: "insert", shopRights: "write", restriction: "insert", forbiddenWords: append([]string{rowCanary, fieldCanary}, vault...)},
		{name: "worker", workerRights: "run", topics: true, forbiddenWords: append([]string{rowCanary, fieldCanary}, vault...)},
		{name: "ticket", ticket: true, fabricRights: "read", shopRights: "read", workerRights: "read run", forbiddenWords: others},
		{name: "other", otherTenant: true, forbiddenWords: append([]string{rowCanary, fieldCanary}, vault...)},
	}
}

// rules returns the caller's role as JSON.
func (p *matrixCaller) rules() string {
	list := func(rights string) string {
		if rights == "" {
			return "[]"
		}
		return `["` + strings.ReplaceAll(rights, " ", `","`) + `"]`
	}
	if p.fabricRights != "" {
		return `{"fabric":` + list(p.fabricRights) + `}`
	}
	var collections, rows, fields []string
	for _, name := range shopCollections {
		in := map[string]string{"pairs": "value."}[name]
		collections = append(collections, `"`+name+`":`+list(p.shopRights))
		rows = append(rows, `"`+name+`":"d.`+in+`owner IN @owners"`)
		fields = append(fields, `"`+name+`":`+map[string]string{"hidden": `{"hide":["` + in + fieldCanary + `"]}`, "fixed": `{"change":["owner","sum","value","_from","_to","at","v"]}`}[p.restriction])
	}
	out := `{"workers":{"report":` + list(p.workerRights) + `}`
	if p.topics {
		out += `,"topics":{"#":["publish","subscribe"]}`
	}
	if p.shopRights != "" {
		out += `,"collections":{` + strings.Join(collections, ",") + `}`
	}
	switch p.restriction {
	case "rows":
		out += `,"memberships":{"owners":{"collection":"members","where":{"_key":"@user"},"select":"_key"}}`
		out += `,"rows":{` + strings.Join(rows, ",") + `}`
	case "hidden", "fixed":
		out += `,"fields":{` + strings.Join(fields, ",") + `}`
	}
	return out + "}"
}

func hasRight(rights string, right operation.Right) bool {
	return right == operation.Authenticated || right == anyRight && rights != "" || strings.Contains(rights, "admin") || slices.Contains(strings.Fields(rights), string(right))
}

// isAllowed reports whether the table of operations permits the caller's request. own means that the target belongs to the
// caller. The sample request s may also need a right to the test data, s.needs.
func (p *matrixCaller) isAllowed(o *openapi.Operation, s *sample, own bool) bool {
	right := o.Right
	switch {
	case right == operation.Public || p.root:
		return true
	case p.otherTenant:
		return false
	case s.fails && right == operation.Authenticated: // the request fails for any target
		return o.Scope != operation.OfCollection || p.unrestricted || p.shopRights != ""
	case s.tenantWide || s.otherFabric:
		return p.unrestricted && right != operation.Root || own && !p.ticket
	case right == operation.Root || right == operation.Planet:
		return own && !p.ticket
	case p.unrestricted:
		return o.Scope != operation.OfOwn || own || right == operation.Admin
	}
	switch o.Scope {
	case operation.OfTenant:
		return right == operation.Authenticated
	case operation.OfFabric:
		return hasRight(p.fabricRights, right)
	case operation.OfWorker:
		return hasRight(p.workerRights, right) && (s.needs == "" || hasRight(p.shopRights, s.needs))
	case operation.OfOwn: // a resource of one user, such as a key or cursor
		return own && (s.needs == "" || hasRight(p.shopRights, s.needs)) || right == operation.Admin && hasRight(p.fabricRights, right)
	case operation.OfCollection, operation.OfContent:
		return p.isAllowedOnContent(o, s)
	}
	return true
}

// isAllowedOnContent is isAllowed for collections and their contents.
func (p *matrixCaller) isAllowedOnContent(o *openapi.Operation, s *sample) bool {
	right := o.Right
	switch {
	case s.needs != "":
		right = s.needs
	case o.Scope == operation.OfContent && right == operation.Admin:
		return hasRight(p.fabricRights, right)
	case o.Scope == operation.OfContent && (right == operation.Read || right == operation.Authenticated): // the reply is filtered for the caller
		return true
	}
	onStream := o.Tag == "streams" || o.PublishOnly
	if onStream && right == operation.Write && p.restriction == "insert" { // publishing needs no right to read
		return true
	}
	if o.ID == "publishToStreamApp" && (p.restriction == "hidden" || p.restriction == "fixed") { // its sample is an object without such a field
		return true
	}
	// The sample messages meet no rule, and the sample subscription is shared. messagerules_test.go covers the allowed requests.
	hidesMessages := p.restriction == "rows" || p.restriction == "hidden"
	if onStream && !strings.HasSuffix(o.ID, "BySocket") && (o.PublishOnly && p.restriction != "" || hidesMessages && strings.Contains(o.Path, "{subscription}")) {
		return false
	}
	if !hasRight(p.shopRights, right) || p.restriction != "" && !o.FineGrainedAccess {
		return false
	}
	// writeKind is set if the request updates or replaces an existing document.
	return s.writeKind == "" || p.restriction != "insert" && (p.restriction != "fixed" || s.writeKind == "update")
}

// matrix is the fixture of the authorization matrix, which sends a sample request for every operation as every kind of caller.
type matrix struct {
	*world
	allCallers      []*matrixCaller
	lastFingerprint string // an earlier result of commitFingerprint
}

// matrixOptions keep the planet from changing by itself, and from the samples that would take it apart.
func matrixOptions() []option {
	// The shop is reset many times, and scans pass all versions of a document that are still in the memtable.
	smallMemtable := with(func(c *node.Config) { c.Limits.Memtable = 512 << 10 })
	return []option{heldRunners, new(recordedCalls).ofMembership, smallMemtable}
}

func newMatrix(t *testing.T) *matrix {
	return newMatrixIn(limitedWorld(t, api.Limits{BodyBytes: 8 << 20, Transactions: api.TransactionLimits{Open: 10_000}, Jobs: api.JobLimits{Kept: 10_000}}, matrixOptions()...), matrixCallers())
}

func newMatrixIn(w *world, callers []*matrixCaller) *matrix {
	m := &matrix{world: w, allCallers: callers}
	m.resetShop()
	for _, p := range m.allCallers {
		switch {
		case p.root:
			p.header = []string{"Authorization", "apikey " + rootKey}
		case p.otherTenant:
			p.header = []string{"Authorization", "apikey other.root.secret"}
		case p.ticket:
			p.header = []string{"Authorization", "bearer " + m.ticketOf("read")}
		case p.unrestricted:
			p.header = m.newAccount(p.name)
		default:
			p.header = m.caller(p.name, p.rules())
		}
	}
	m.lastFingerprint = m.commitFingerprint()
	return m
}

// commitFingerprint returns a text that changes with every commit, except those of the audit log, which also records refusals.
func (m *matrix) commitFingerprint() string {
	if m.keys != nil { // the test data is stored in a region
		return m.regionalRows()
	}
	synctest.Wait()                                   // for the background work that earlier requests have caused
	m.sendUnchecked("GET", base+"/audit?limit=1", "") // waits until the log is written
	var fabrics []*fabric.Fabric
	for _, tenant := range []string{"demo", "other", tenantCanary, "fresh"} {
		for _, name := range []string{api.SystemFabric, fabricCanary, "fresh"} { // the creation of any other is a commit in demo/_system
			if f, err := m.first.Fabric(tenant, name); err == nil {
				fabrics = append(fabrics, f)
			}
		}
	}
	for _, f := range fabrics {
		f.Promises().AwaitActive(m.t.Context(), fabric.PartitionsCollection) // its constraints are activated in the background after the first global subscription
		f.Promises().AwaitActive(m.t.Context(), reserved.Application)        // and after the first apply
	}
	synctest.Wait()
	var all uint64
	for _, f := range fabrics {
		all += f.Status().Counters.Commits
	}
	return fmt.Sprint(len(fabrics), " ", all-m.first.Service().AuditFigures().Commits)
}

// restore resets the test data if anything was committed.
func (m *matrix) restore() {
	if now := m.commitFingerprint(); now != m.lastFingerprint {
		m.resetShop()
		m.lastFingerprint = m.commitFingerprint()
	}
}

// httpExchange is a request and its answer.
type httpExchange struct {
	method, path, body string
	answer
}

// sendToDemo is like send, but directs a caller of another tenant to the tenant demo.
func (m *matrix) sendToDemo(p *matrixCaller, o *openapi.Operation, s *sample, method, path, body string) httpExchange {
	if p.otherTenant && !strings.HasPrefix(path, "/_open") && !strings.HasPrefix(path, "/health") {
		path = "/_tenant/demo" + path
	}
	return m.send(p, o, s, method, path, body)
}

// send sends an operation's request as p. It reads a streaming reply up to its first event.
func (m *matrix) send(p *matrixCaller, o *openapi.Operation, s *sample, method, path, body string) httpExchange {
	header := append(slices.Clone(p.header), s.header...)
	switch {
	case o.Class == operation.Streams && !s.fails:
		return httpExchange{method, path, body, m.readUntil(method, path, body, "\n\n", header)}
	case o.Hidden:
		rec := m.sendUnchecked(method, path, body, header...)
		return httpExchange{method, path, body, answer{rec.Code, rec.Header(), rec.Body.String()}}
	}
	return httpExchange{method, path, body, m.call(method, path, body, header...)}
}

// readUntil reads a streaming reply until it contains the given text.
func (m *matrix) readUntil(method, path, body, until string, header []string) answer {
	ctx, cancel := context.WithTimeout(m.t.Context(), 10*time.Second)
	defer cancel()
	hr := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	for i := 0; i+1 < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	rec := &cancelingRecorder{ResponseRecorder: httptest.NewRecorder(), text: []byte(until), cancel: cancel}
	m.server.ServeHTTP(rec, hr)
	return answer{rec.Code, rec.Header(), rec.Body.String()}
}

// cancelingRecorder cancels the request once the response contains text.
type cancelingRecorder struct {
	*httptest.ResponseRecorder
	text   []byte
	cancel func()
}

func (u *cancelingRecorder) Write(b []byte) (int, error) {
	n, err := u.ResponseRecorder.Write(b)
	if bytes.Contains(u.Body.Bytes(), u.text) {
		u.cancel()
	}
	return n, err
}

// leakedWord returns a forbidden canary that appears in the reply, or "". It ignores words echoed from the request.
func (p *matrixCaller) leakedWord(a *httpExchange) string {
	text := fmt.Sprint(a.header) + a.answer.body
	for _, sent := range strings.FieldsFunc(a.path+" "+a.body, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if slices.ContainsFunc(p.forbiddenWords, func(word string) bool { return strings.HasPrefix(sent, word) }) {
			text = regexp.MustCompile(`\b`+sent+`\b`).ReplaceAllString(text, "")
		}
	}
	for _, word := range p.forbiddenWords {
		if strings.Contains(text, word) {
			return word
		}
	}
	return ""
}

// Every operation allows and refuses each caller as the table of operations specifies, and leaks no hidden data.
func TestMatrix(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrix(t)
		for _, o := range openapi.All() {
			s, ok := samples[o.ID]
			switch {
			case o.Right == "" || o.Scope == "":
				t.Errorf("the operation %s has no right or no scope: say in gateway/openapi what a caller needs for it", o.ID)
			case !ok:
				t.Errorf("the operation %s has no sample: add a request that fits it to the table in gateway/http/sampletable_test.go", o.ID)
			case o.Path == "": // not routed by a path of its own
			default:
				m.checkOperation(&o, &s)
			}
		}
	})
}

// checkOperation runs an operation as every caller: on the caller's own resource, where that applies, and on someone else's.
func (m *matrix) checkOperation(o *openapi.Operation, s *sample) {
	want := 0
	for _, p := range m.allCallers {
		if a := m.checkCaller(o, s, p, s.setup != nil || o.Scope == operation.OfOwn, want); p.root {
			want = a.status
			if a.status >= 400 != s.fails {
				m.t.Errorf("%s: %s %s %s: root gets %d %s: correct the sample", o.ID, a.method, a.path, a.body, a.status, a.answer.body)
			}
			continue
		}
		if s.setup != nil { // setup creates the resource, so someone else's can be tried too
			m.checkCaller(o, s, p, false, want)
		}
		if p.otherTenant {
			m.checkTenantIsolation(o, s, p)
		}
		if o.Scope == operation.OfCollection && !p.unrestricted && p.fabricRights == "" {
			m.checkHiddenLooksMissing(p, o, s)
		}
	}
}

// checkTenantIsolation runs an operation in another tenant, with the resource names of the tenant demo. That must neither
// reveal nor change anything of demo.
func (m *matrix) checkTenantIsolation(o *openapi.Operation, s *sample, p *matrixCaller) {
	if o.Right == operation.Public {
		return
	}
	method, path, body := s.request(m, p, o, false)
	before := m.tenantState()
	a := m.send(p, o, s, method, path, body)
	what := fmt.Sprintf("%s in another tenant: %s %s %s: %d %.300s", o.ID, a.method, a.path, a.body, a.status, a.answer.body)
	if word := p.leakedWord(&a); word != "" && o.ID != "listAudit" || strings.Contains(a.answer.body, `"tenant":"demo"`) && o.ID != "validateKey" { // their audit log quotes their own requests
		m.t.Errorf("%s\n\tleaks %s", what, word)
	}
	if o.Right == operation.Planet && a.status != http.StatusForbidden {
		m.t.Errorf("%s\n\tmust be reserved for the operator of the installation", what)
	}
	if now := m.tenantState(); now != before {
		m.t.Errorf("%s\n\thas changed the tenant demo:\n\t%s", what, firstDifference(before, now))
	}
	m.lastFingerprint = m.commitFingerprint()
}

// firstDifference quotes two long texts around their first difference, which a truncated test log might otherwise omit.
func firstDifference(a, b string) string {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	from := max(i-200, 0)
	return fmt.Sprintf("%.40s\n\t%.400s\n\t%.400s", a[strings.LastIndex(a[:i], "\n")+1:], a[from:], b[from:])
}

// tenantState returns the resources of the tenant demo as text, for comparison.
func (m *matrix) tenantState() string {
	var out strings.Builder
	for _, path := range []string{"/user", "/key", "/tenants", "/role", "/database/user", "/collection", "/graph", "/restql/user", "/index?collection=orders", "/collection/orders/count",
		"/document/orders/a1", "/document/vaultsecret/a1", "/kv/pairs/value/a1", "/query/properties", "/mesh/links"} {
		fmt.Fprintf(&out, "%s: %s\n", path, m.sendUnchecked("GET", base+path, "").Body)
	}
	return out.String()
}

// checkCaller runs an operation as p, and checks the reply against p's permissions. rootStatus is the status that root got, or 0 if p is root.
func (m *matrix) checkCaller(o *openapi.Operation, s *sample, p *matrixCaller, own bool, rootStatus int) httpExchange {
	own = own && (s.setup == nil || !p.ticket && !p.otherTenant)
	method, path, body := s.request(m, p, o, own)
	m.lastFingerprint = m.commitFingerprint()
	a := m.sendToDemo(p, o, s, method, path, body)
	what := fmt.Sprintf("%s for %s: %s %s %s: %d %.300s", o.ID, p.name, a.method, a.path, a.body, a.status, a.answer.body)
	refused := a.status == http.StatusForbidden || a.status == http.StatusNotFound || strings.HasPrefix(a.answer.body, `[{"error":true`)
	switch may := p.isAllowed(o, s, own); {
	case rootStatus == 0:
	case may && (refused && a.status != rootStatus || a.status/100 != rootStatus/100):
		m.t.Errorf("%s\n\tis allowed, and root gets %d", what, rootStatus)
	case !may && !refused:
		m.t.Errorf("%s\n\tis not allowed: want 403 or 404", what)
	case !may && m.commitFingerprint() != m.lastFingerprint:
		m.t.Errorf("%s\n\twas refused and has changed something", what)
	}
	if word := p.leakedWord(&a); word != "" && (o.ID != "listAudit" || refused) { // administrators of _system read the audit entries of all fabrics
		m.t.Errorf("%s\n\tleaks %s", what, word)
	}
	m.restore()
	return a
}

// checkHiddenLooksMissing checks that a hidden collection and a nonexistent one produce the same reply.
func (m *matrix) checkHiddenLooksMissing(p *matrixCaller, o *openapi.Operation, s *sample) {
	var replies [2]string
	for i, name := range []string{vaultCanary, "nowhere"} {
		variant := *s
		variant.collection = name
		method, path, body := variant.request(m, p, o, false)
		a := m.sendToDemo(p, o, s, method, path, body)
		replies[i] = fmt.Sprint(a.status, " ", strings.ReplaceAll(a.answer.body, name, "NAME"))
		if a.status != http.StatusNotFound && !(p.otherTenant && a.status == http.StatusForbidden) {
			m.t.Errorf("%s for %s: %s %s: %s: want 404", o.ID, p.name, method, path, replies[i])
		}
	}
	if replies[0] != replies[1] {
		m.t.Errorf("%s for %s: a hidden collection can be distinguished from a missing one:\n\t%s\n\t%s", o.ID, p.name, replies[0], replies[1])
	}
	m.restore()
}
