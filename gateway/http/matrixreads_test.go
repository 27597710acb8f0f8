package http_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// This file runs every way to read data against every kind of access restriction, and searches the replies for canaries: words
// that are planted in the data that the caller must not see (matrix_test.go). The read paths are in matrixpaths_test.go.
// matrixcomplete_test.go fails when a path, a derived stream or a JSON member of a role is not covered.

// restriction is one way to keep a caller from reading. Its role would read the whole fabric without it.
type restriction struct {
	member, name   string // member is the role's JSON member under test, such as fields.hide
	rules          string // JSON members of the role; EACH(x) expands to "NAME": x for each test collection
	legacy         bool   // only an earlier version would have stored the role
	forbiddenWords []string
	ownRows        bool // the caller still reads its own documents
}

func restrictions() []restriction {
	const reads = `"fabric":["read"],"collections":{"sentinel":["read"]},`
	data := []string{rowCanary, fieldCanary}
	return []restriction{
		{member: "fabric", name: "write only", rules: `"fabric":["write"],"collections":{"sentinel":["read"]}`, forbiddenWords: []string{rowCanary, fieldCanary, workerCanary}},
		{member: "collections", name: "no right", rules: `"fabric":["read"],"collections":{EACH([])}`, forbiddenWords: data},
		{member: "collections", name: "write only", rules: `"fabric":["read"],"collections":{EACH(["write"])}`, forbiddenWords: data},
		{member: "workers", name: "run only", rules: reads + `"workers":{"*":["run"]}`, forbiddenWords: []string{workerCanary}, ownRows: true},
		{member: "fields.hide", name: "a field", rules: reads + `"fields":{EACH({"hide":["pinsecret","value.pinsecret"]})}`, forbiddenWords: []string{fieldCanary}, ownRows: true},
		{member: "fields.hide", name: "with an index", rules: reads + `"fields":{EACH({"hide":["pinsecret[0]","value[*].pinsecret"]})}`, legacy: true, forbiddenWords: []string{fieldCanary}, ownRows: true},
		{member: "fields.change", name: "limits no read", rules: reads + `"fields":{EACH({"change":["sum"]})}`, ownRows: true},
		{member: "rows", name: "the owner", rules: reads + `"rows":{EACH("d.owner == @user OR d.value.owner == @user")}`, forbiddenWords: []string{rowCanary}, ownRows: true},
		{member: "rows", name: "different types", rules: reads + `"rows":{EACH("d.owner == @user OR d.value.owner == @user OR d.sum <= @user OR NOT (d.owner <= @level)")}`, forbiddenWords: []string{rowCanary}, ownRows: true},
		{member: "memberships.collection", name: "missing", rules: reads + `"memberships":{"banned":{"collection":"bans","where":{"_key":"@user"},"select":"_key"}},` +
			`"fields":{"*":{"hide":["pinsecret"]}},"rows":{EACH("d.owner NOT IN @banned")}`, forbiddenWords: data},
		{member: "memberships.where", name: "no such attribute", rules: reads + `"memberships":{"banned":{"collection":"members","where":{"_key":"@nick"},"select":"_key"}},` +
			`"rows":{EACH("d.owner NOT IN @banned")}`, forbiddenWords: []string{rowCanary}},
		{member: "memberships.select", name: "its owners", rules: reads + `"memberships":{"owners":{"collection":"members","where":{"_key":"@user"},"select":"_key"}},` +
			`"rows":{EACH("d.owner IN @owners OR d.value.owner IN @owners")}`, forbiddenWords: []string{rowCanary}, ownRows: true},
		{member: "operations.deny", name: "all read paths", rules: reads + `"operations":{"deny":[` + documentedReads() + `]}`, forbiddenWords: []string{rowCanary, fieldCanary, workerCanary}},
		{member: "topics", name: "its own", rules: `"collections":{"sentinel":["read"]},"topics":{"+/@user/#":["publish","subscribe"]}`, forbiddenWords: []string{rowCanary, fieldCanary, workerCanary}},
	}
}

// documentedReads lists the read operations in the API reference. Denying them must also block the undocumented ones and MQTT.
func documentedReads() string {
	var ids []string
	for _, o := range openapi.Operations() {
		if slices.ContainsFunc(readPaths(), func(p readPath) bool { return p.operation == o.ID }) {
			ids = append(ids, `"`+o.ID+`"`)
		}
	}
	return strings.Join(ids, ",")
}

// derivedStream is a stream that the database fills with copies of other data. words lists the canaries of its sources, which its messages may quote.
type derivedStream struct {
	pattern, name string // pattern is the end of its name, or all of it, as the source code has it
	words         string
}

func derivedStreams() []derivedStream {
	const data, all = rowCanary + " " + fieldCanary, rowCanary + " " + fieldCanary + " " + workerCanary
	return []derivedStream{
		{":events", "orders:events", data},
		{"-DLQ", "orders-events-a-DLQ", data},
		{"-DLQ", "dead", data},
		{"-faults", "copy-faults", data},
		{"-faults", "watch-faults", data},
		{"-faults", "send-faults", all},
		{"-log", "copy-log", data},
		{"", "late", data},
		{"-http", "send-http", all},
		{"-inbox", "ask-got-inbox", all},
		{"-outbox", "ask-topic-outbox", all},
		{"-timers", "remind-timers", all},
		{"-requests", "remind-requests", all},
		{"function-logs", "function-logs", workerCanary},
		{"function-metrics", "function-metrics", workerCanary},
	}
}

// readMatrix extends the matrix's test data (the shop) with a derived stream of every kind, and with the protocols besides HTTP.
type readMatrix struct {
	*matrix
	service      *api.Service // of the machine that runs the fabric
	address      string
	serial       int      // makes caller names and updates unique
	regionHeader []string // the header that selects the region of the shop, if it has one
	streams      []derivedStream
}

const connectorPipeline = `@App:name('ask') CREATE STREAM news (text STRING);
		CREATE SINK web WITH (type = 'http-call', sink.id = 'w', publisher.url = 'http://127.0.0.1:1/') (text STRING); INSERT INTO web SELECT text FROM news;
		CREATE SOURCE got WITH (type = 'http-call-response', sink.id = 'w') (text STRING);
		CREATE SINK topic WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:1', topic = 't') (text STRING); INSERT INTO topic SELECT text FROM got;`

// The messages of the stream news. A reader of a socket stops at the word secret, so the caller's own message has it too.
const (
	foreignMessage = `{"owner":"bob","text":"rowsecret","pinsecret":1,"for":"rows"}`
	ownMessage     = `{"owner":"rows","text":"no secret","pinsecret":1}`
)

func newReadMatrix(t *testing.T, w *world, service *api.Service, regionHeader ...string) *readMatrix {
	m := &readMatrix{regionHeader: regionHeader, streams: derivedStreams(), service: service, matrix: &matrix{world: w, allCallers: []*matrixCaller{{name: "root", root: true, header: []string{"Authorization", "apikey " + rootKey}}}}}
	m.resetShop()
	m.address = m.listen()
	m.good(200, "PUT", base+"/collection/orders/properties", `{"events":true}`)
	m.good(201, "POST", base+"/index?collection=orders", `{"type":"persistent","fields":["owner"]}`)
	m.good(201, "POST", base+"/index?collection=orders", `{"type":"vector","fields":["v"],"params":{"metric":"l2","dimension":2}}`)
	m.good(201, "POST", base+"/view", `{"name":"everything","type":"arangosearch","links":{"orders":{"includeAllFields":true}}}`)
	m.good(200, "PUT", base+"/streams/orders:events/subscriptions/a", `{"attempts":1}`, regionHeader...)
	m.good(200, "PUT", base+"/streams/news/subscriptions/b", `{"attempts":1,"deadLetter":"dead"}`, regionHeader...)
	m.deployPipeline("copy", `@App:late('late') CREATE SOURCE orders WITH (type = 'database') (text STRING);
		CREATE SINK lines WITH (type = 'log') (text STRING); INSERT INTO lines SELECT text FROM orders;`)
	m.deployPipeline("send", `CREATE STREAM news (text STRING);
		CREATE SINK web WITH (type = 'http', publisher.url = 'http://127.0.0.1:1/', headers = 'Authorization: worksecret') (text STRING); INSERT INTO web SELECT text FROM news;`)
	m.deploy("watch", `export default function () {}`, `,"stream":"orders:events"`)
	m.deploy("remind", `export default function (event, db) { db.timers.after(1, 1) }`, `,"hosts":["127.0.0.1"]`)
	m.deploy("quoted", `export default () => 'worksecret'`, "")
	m.good(200, "POST", base+"/restql", `{"query":{"name":"saved","value":"RETURN 'worksecret'"}}`)
	m.good(202, "POST", base+"/streams/function-logs", "")
	m.good(202, "POST", base+"/streams/function-metrics", "")
	retained := api.Publication{Stream: "news", Retain: true, StreamMessage: api.StreamMessage{Key: "a/rowsecret", Payload: []byte(foreignMessage), JSON: true}}
	own := api.Publication{Stream: "news", Retain: true, StreamMessage: api.StreamMessage{Key: "b", Payload: []byte(ownMessage), JSON: true}}
	root := &api.Call{Tenant: "demo", FabricName: "_system", Fabric: m.fabric("_system")}
	if regionHeader == nil {
		m.deployPipeline("ask", connectorPipeline)
		m.good(200, "POST", base+"/collection", `{"name":"sentinel"}`)
		m.good(200, "POST", base+"/collection", `{"name":"cache"}`)
		m.good(200, "POST", base+"/redis/cache", `["SET","k","rowsecret"]`)
	} else {
		root.FabricName, root.Fabric = "_system.eu", m.fabric("_system.eu")
		m.provision(root.Fabric)
	}
	if err := api.StreamsOf(service).PublishAll(t.Context(), root, []api.Publication{retained, own}); err != nil {
		t.Fatal(err)
	}
	for _, s := range m.streams {
		m.produce(s)
	}
	m.good(202, "POST", base+"/document/sentinel", `{"_key":"last"}`)
	return m
}

// produce publishes a message with the canaries of the stream's sources.
func (m *readMatrix) produce(s derivedStream) {
	m.t.Helper()
	method, path, body := "POST", "/streams/"+s.name+"/messages", `[{"value":"`+s.words+`"}]`
	if s.name == "news" {
		body = `[{"value":` + foreignMessage + `},{"value":` + ownMessage + `}]`
	}
	if s.pattern == ":events" {
		m.serial++
		method, path, body = "PATCH", "/document/orders/rowsecret1", fmt.Sprintf(`{"turn":%d}`, m.serial)
	}
	if got := m.sendUnchecked(method, base+path, body, m.regionHeader...); got.Code >= 300 {
		m.t.Fatalf("%s %s: %d %s", method, path, got.Code, got.Body)
	}
}

// newRestrictedCaller creates the role of a restriction, and an API key that has it. The key's attribute @user is "rows", so
// that word in a reply shows that the caller got its own documents.
func (m *readMatrix) newRestrictedCaller(r restriction) *matrixCaller {
	m.t.Helper()
	m.serial++
	name := fmt.Sprint("caller", m.serial)
	rules := "{" + regexp.MustCompile(`EACH\((.*)\)`).ReplaceAllStringFunc(r.rules, func(each string) string {
		entry := each[len("EACH(") : len(each)-1]
		return `"` + strings.Join(slices.Concat(shopCollections, []string{"vaultsecretlinks", "cache"}), `":`+entry+`,"`) + `":` + entry
	}) + "}"
	if r.legacy {
		m.storeRole(name, rules)
	} else {
		m.good(200, "PUT", base+"/role/"+name, rules)
	}
	key := m.good(201, "POST", base+"/key", `{"keyid":"`+name+`","roles":["`+name+`"],"attributes":{"user":"rows","level":1}}`)
	return &matrixCaller{name: name, forbiddenWords: r.forbiddenWords, header: []string{"Authorization", "apikey " + field(m.t, key, "key").Str()}}
}

// readCase is one read path with one target. secrets lists the canaries that root sees there.
type readCase struct {
	name    string
	path    readPath
	stream  derivedStream
	secrets []string
	ownRows bool
	root    httpExchange
}

// readCases reads every path and target as root, as the baseline for the restricted callers.
func (m *readMatrix) readCases(paths []readPath) []readCase {
	var out []readCase
	for _, path := range paths {
		targets := []derivedStream{{}}
		if path.perStream {
			targets = append(slices.Clone(m.streams), derivedStream{name: "news", words: rowCanary + " " + fieldCanary})
		}
		for _, target := range targets {
			c := readCase{name: strings.Join(strings.Fields(path.operation+" "+path.variant+" "+target.name), " "), path: path, stream: target}
			got := path.read(m, m.allCallers[0], target)
			for _, word := range []string{rowCanary, fieldCanary, workerCanary} {
				if (&matrixCaller{forbiddenWords: []string{word}}).leakedWord(&got) != "" {
					c.secrets = append(c.secrets, word)
				}
			}
			c.root, c.ownRows = got, path.filtersRows && target.pattern == "" && strings.Contains(got.answer.body, `"rows"`)
			out = append(out, c)
		}
	}
	return out
}

func TestReadMatrix(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, heldRunners)
		checkReadMatrix(t, newReadMatrix(t, w, w.server.Service()))
	})
}

func TestReadMatrixAtAFollower(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := startMachines(t, allMachines, heldRunners)
		w.server = w.gateway(followerC)
		m := newReadMatrix(t, w.world, w.first.Service())
		w.good(200, "PUT", base+"/query/properties", `{"slowQueryThreshold":3600}`) // the fixture sets the threshold to 0
		before := w.server.Service().Figures().Started
		checkReadMatrix(t, m)
		answered := int(w.server.Service().Figures().Started - before)
		if t.Logf("the follower has answered %d queries", answered); answered < len(restrictions()) {
			t.Error("too few queries have run on the followed fabric")
		}
	})
}

func checkReadMatrix(t *testing.T, m *readMatrix) {
	checkReadCases(t, m, m.readCases(readPaths()))
}

// checkReadCases runs each case under each restriction. A path that shows root no canary would prove nothing, so it fails the test.
func checkReadCases(t *testing.T, m *readMatrix, cases []readCase, header ...string) {
	for _, c := range cases {
		if len(c.secrets) == 0 {
			t.Errorf("%s shows root no secret: %d %.300s", c.name, c.root.status, c.root.answer.body)
		}
	}
	for _, r := range restrictions() {
		p := m.newRestrictedCaller(r)
		p.header = append(p.header, header...)
		for _, c := range cases {
			got := c.path.read(m, p, c.stream)
			what := fmt.Sprintf("%s under %s (%s): %d %.300s", c.name, r.member, r.name, got.status, got.answer.body)
			open := r.ownRows && !slices.ContainsFunc(c.secrets, func(word string) bool { return slices.Contains(r.forbiddenWords, word) })
			switch word := p.leakedWord(&got); {
			case word != "" || got.status >= 500:
				at := max(0, strings.Index(got.answer.body, word)-200)
				t.Errorf("%s\n\tshows %q, or fails: %.300s", what, word, got.answer.body[at:])
			case r.ownRows && c.ownRows && !strings.Contains(got.answer.body, `"rows"`):
				t.Errorf("%s\n\tlacks the caller's own document", what)
			case open && r.member != "fields.change" && c.path.perStream && (&matrixCaller{forbiddenWords: c.secrets}).leakedWord(&got) == "":
				t.Errorf("%s\n\tis closed although the caller sees all of its sources", what)
			}
		}
	}
	t.Logf("%d restrictions, %d paths and streams", len(restrictions()), len(cases))
}

// knownRoleMembers asks the parser of roles which members it knows: its error for an unknown one lists them.
func knownRoleMembers(t *testing.T) []string {
	list := func(wrap string) []string {
		_, err := policy.ParseRole(value.Lazy(fmt.Sprintf(wrap, `{"zzzzzzzzzz":1}`)))
		_, known, ok := strings.Cut(fmt.Sprint(err), "this member is not known; there is ")
		if !ok {
			return nil
		}
		return strings.Split(strings.ReplaceAll(known, `"`, ""), ", ")
	}
	members := map[string]bool{}
	for _, name := range list("%s") {
		inner := append(list(`{"`+name+`":%s}`), list(`{"`+name+`":{"orders":%s}}`)...)
		if len(inner) == 0 {
			members[name] = true
		}
		for _, below := range inner {
			members[name+"."+below] = true
		}
	}
	if !members["fields.hide"] {
		t.Fatalf("the errors of ParseRole do not list the members of a role: %v", members)
	}
	return slices.Sorted(maps.Keys(members))
}
