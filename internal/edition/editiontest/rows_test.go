package editiontest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/cmd/selvedge/typegen"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

func TestMain(m *testing.M) { testnet.Main(m) }

// location is the first location of a planet, and one of its fabrics.
type location struct {
	*testplanet.Planet
	fabric string
}

func (l location) call(requests ...string) (last value.Value) {
	l.Helper()
	for _, request := range requests {
		last = l.Call("fra", l.fabric, request)
	}
	return last
}

// outcome returns the reply to a request. That of a failure begins with "refused".
func (l location) outcome(request string, headers ...string) string {
	reply, err := l.Try("fra", l.fabric, request, headers...)
	if err != nil {
		return "refused " + reply.String()
	}
	return reply.String()
}

// want fails unless a text has the parts of a pattern, which * separates, in order.
func (l location) want(got, pattern string) {
	l.Helper()
	rest := got
	for part := range strings.SplitSeq(pattern, "*") {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			l.Fatalf("got %s\nwant %s", got, pattern)
		}
	}
	if strings.HasPrefix(got, "refused") != strings.HasPrefix(pattern, "refused") {
		l.Fatalf("got %s\nwant %s", got, pattern)
	}
}

// rowCase shows the behaviours of a row in the fabric _system.
type rowCase struct {
	given     []string
	locations []string // besides fra
	// observe gets "", or an option that chooses one behaviour. Without it, the outcome of request counts, whose $ is the option.
	observe       func(l location, option string) string
	request       string
	probe         string // a request whose outcome is appended
	before, after string // patterns
	earlier       string // the option that gives the behaviour before in a later edition
	chosen        string // the pattern with that option, if it differs from before
	later         string // the option that gives the behaviour after in the first edition
}

func (c *rowCase) run(t *testing.T, e edition.Edition, option, pattern string) {
	t.Run(fmt.Sprintf("edition %d %s", e, option), func(t *testing.T) {
		testnet.Run(t, func(t *testing.T) {
			l := location{testplanet.NewConnected(t, append([]string{"fra"}, c.locations...)...), "_system"}
			l.call(fmt.Sprintf(`PUT /database/edition {"edition": %d}`, e))
			l.call(c.given...)
			var got string
			if c.observe != nil {
				got = c.observe(l, option)
			} else {
				got = l.outcome(strings.ReplaceAll(c.request, "$", option))
			}
			if c.probe != "" {
				got += " then " + l.outcome(c.probe)
			}
			l.want(got, pattern)
		})
	})
}

func TestEveryRowHasBothBehaviours(t *testing.T) {
	t.Parallel()
	cases := rowCases()
	for _, d := range edition.First.Changes(edition.Latest) {
		t.Run(d.Row().Name, func(t *testing.T) {
			t.Parallel()
			c, ok := cases[d]
			if !ok || c.before == c.after {
				t.Fatal("the row needs a case with two behaviours in rowCases")
			}
			since := d.Row().Since
			c.run(t, since-1, "", c.before)
			c.run(t, since, "", c.after)
			if c.chosen == "" {
				c.chosen = c.before
			}
			if c.earlier != "" {
				c.run(t, since, c.earlier, c.chosen)
			}
			if c.later != "" {
				c.run(t, since-1, c.later, c.after)
			}
		})
	}
}

const (
	rejecting = `"code": "export default () => { Promise.reject(new Error('lost')); return 'done' }"`
	windows   = `CREATE STREAM s (n LONG); INSERT INTO o SELECT sum(n) AS n FROM s WINDOW TUMBLING_TIME(1 sec);`
	twoTables = "Source,shop\nOwner,Ana\n\nname,city,age,size\nDan,Rom,1,2\nEva,Bern,2,3\nFay,Graz,3,4\n"
	graph     = `"name": "g", "edgeDefinitions": [{"collection": "e", "from": ["v"], "to": ["v"]}]`
)

// publishAfterPause deploys windows, and publishes two events of one window with a pause between them.
func publishAfterPause(l location, annotations string, pause time.Duration) {
	l.call(fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, annotations+" "+windows))
	at := time.Now().UnixMilli()
	for _, wait := range []time.Duration{pause, time.Minute} {
		l.call(fmt.Sprintf(`POST /streams/s/messages [{"value": {"n": 1}, "eventTime": %d}]`, at))
		l.Pass(wait)
	}
}

// consumeAsReader creates a subscription, and pulls from it as another user.
func consumeAsReader(l location, option string) string {
	l.call(`POST /streams/s`, `PUT /streams/s/subscriptions/mine {"type": "shared"`+option+`}`, `PUT /role/reader {"collections": {"s": ["read"]}}`)
	ticket, _ := l.call(`POST /ticket {"roles": ["reader"], "subject": "ana"}`).Get("ticket")
	return l.outcome(`POST /streams/s/subscriptions/mine/pull`, "Authorization: bearer "+ticket.Str())
}

func publishBySocket(l location, _ string) string {
	socket, _, err := websocket.Dial(l.Ctx(), l.URL("fra")+"/_ws/ws/v2/producer/persistent/demo/_system/s",
		&websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + testplanet.Key}}})
	l.Must(err)
	defer func() { _ = socket.CloseNow() }()
	l.Must(socket.Write(l.Ctx(), websocket.MessageText, []byte(`{"payload": "MQ==", "eventTime": "yesterday"}`)))
	_, answer, err := socket.Read(l.Ctx())
	l.Must(err)
	return string(answer) + l.outcome(`GET /streams/s/messages`)
}

// generateTypes returns the types for clients of a project that has the edition of the fabric.
func generateTypes(l location, option string) string {
	current, _ := l.call(`GET /database/current`).Get("result")
	e, _ := current.Get("edition")
	files, err := typegen.Files(fmt.Appendf(nil, `{"edition": %s, "collections": {"c": {"schema": {"properties": {"n": {}}%s}}}}`, e, option), nil)
	if err != nil {
		l.Fatal(err)
	}
	return string(files[typegen.ClientFile])
}

func rowCases() map[edition.Default]rowCase {
	cases := programCases()
	for d, c := range dataCases() {
		cases[d] = c
	}
	for d, c := range settingCases() {
		cases[d] = c
	}
	for d, c := range splitCases() {
		cases[d] = c
	}
	return cases
}

func programCases() map[edition.Default]rowCase {
	return map[edition.Default]rowCase{
		edition.StrictFunctions: {observe: func(l location, option string) string {
			l.call(`PUT /functions/f {` + rejecting + option + `}`)
			return l.outcome(`POST /functions/f/call {}`)
		}, before: `"done"`, after: "refused*lost", earlier: `, "strict": false`, later: `, "strict": true`},
		edition.StrictTypes: {observe: generateTypes, before: `"n"?: any*[field: string]*interface Functions`, after: "\"n\"?: any\n  }*interface Names",
			earlier: `, "additionalProperties": true`},
		edition.PipelineLanguage: {observe: func(l location, option string) string {
			text := option + " CREATE STREAM s (n LONG); INSERT INTO o SELECT n / 2 AS half FROM s;"
			l.call(fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, text), `POST /streams/s/messages [{"value": {"n": 7}}]`)
			l.Pass(5 * time.Second)
			return l.outcome(`GET /streams/o/messages`) + l.outcome(fmt.Sprintf(`POST /pipelines/try {"text": %q, "messages": [{"value": {"n": 7}}]}`, text))
		}, before: `"half":3.5*"half":3.5`, after: `"half":3}*"half":3}`, earlier: "@App:language('1')", later: "@App:language('2')"},
		edition.PipelineIdle: {observe: func(l location, option string) string {
			publishAfterPause(l, option, 6*time.Second)
			return l.outcome(`GET /streams/o/messages`)
		}, before: `{"n":1}`, after: `{"n":2}`, earlier: "@App:idle('0 sec')", later: "@App:idle('10 sec')"},
		edition.PipelineLate: {observe: func(l location, option string) string {
			publishAfterPause(l, option, time.Minute)
			return l.outcome(`GET /streams/p-faults/messages`) + l.outcome(`GET /pipelines/p`)
		}, before: `"result":[]*dropped 1 late event`, after: `the event is late*"n":1`, earlier: "@App:onLate('drop')", later: "@App:onLate('fault')"},
		edition.PrivateSubscriptions: {observe: consumeAsReader,
			before: `"result":[]`, after: "refused*another caller created", earlier: `, "private": false`, later: `, "private": true`},
		edition.PipelineRestart: {given: []string{`PUT /pipelines/p {"text": "CREATE STREAM s (n LONG); INSERT INTO o SELECT sum(n) AS n FROM s;"}`},
			request: `PUT /pipelines/p {"text": "CREATE STREAM s (n LONG); INSERT INTO o SELECT max(n) AS n FROM s GROUP BY n;"$}`, probe: `GET /pipelines/p`,
			before: "begin again*then*max(n)", after: "refused*pipeline-restarts*then*sum(n)", earlier: `, "restart": true`, later: `, "restart": false`},
		edition.TriggerBacklog: {given: []string{`POST /streams/s`, `PUT /functions/f {"code": "export default () => 0"}`,
			`PUT /functions/f {"code": "export default () => { throw new Error('not yet') }", "stream": "s", "attempts": 100}`, `POST /streams/s/messages [{"value": 1}]`},
			observe: func(l location, option string) string {
				if rollback := l.outcome(`POST /functions/f/rollback {"version": ""` + option + `}`); !strings.Contains(rollback, "would lose") {
					return rollback
				}
				return l.outcome(`PUT /functions/f {"code": "export default () => 1"` + option + `}`)
			}, probe: `GET /functions/f`,
			before: "drops the messages*then*() => 0", after: "refused*would lose*then*not yet", earlier: `, "dropBacklog": true`, later: `, "dropBacklog": false`},
		edition.RollbackSchema: {given: []string{`POST /application/apply {"definition": {"collections": {"c": {"schema": {"required": ["old"]}}}}}`,
			`POST /application/apply {"definition": {"collections": {"c": {"schema": {"required": ["new"]}}}}}`, `POST /document/c {"new": 1}`},
			request: `POST /application/apply {"rollback": 1$}`, probe: `GET /collection/c/properties`,
			before: `rejects 1 of 1*then*["old"]`, after: `refused*allow-destructive*rejects 1 of 1*then*["new"]`, earlier: `, "allowDestructive": true`},
		edition.ScriptCollections: {given: []string{`POST /collection {"name": "a"}`, `POST /collection {"name": "b"}`},
			request: `POST /transaction {"collections": {"write": ["a"]}, "action": "function () { require('@arangodb').db.b.insert({}) }"$}`, probe: `GET /collection/b/count`,
			before: `does not declare*then*"count":1`, after: `refused*not declared for writing*then*"count":0`, earlier: `, "allowImplicit": true`, later: `, "allowImplicit": false`},
		edition.QueryOptions: {given: []string{`POST /collection {"name": "c"}`},
			request: `POST /cursor {"query": "INSERT {} INTO c OPTIONS {ignorErrors: true}"}`, probe: `GET /collection/c/count`,
			before: `unknown option*then*"count":1`, after: `refused*unknown option*1575*then*"count":0`},
	}
}

func dataCases() map[edition.Default]rowCase {
	const collection, count = `POST /collection {"name": "c"}`, `GET /collection/c/count`
	return map[edition.Default]rowCase{
		edition.AtomicTruncation: {given: []string{`POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`, `POST /document/c [{"_key": "a"}, {"_key": "b"}]`},
			request: `PUT /collection/c/truncate$`, probe: count,
			before: `emptied by itself*then*"count":0`, after: `refused*nothing was removed*then*"count":2`, earlier: "?atomic=false", later: "-atomically"},
		edition.SearchLanguage: {observe: func(l location, option string) string {
			return l.outcome(`POST /application/apply {"definition": {"collections": {"c": {"search": ["name"]` + option + `}}, "seed": {"c": [{"_key": "a", "name": "Dog bed"}]}}}`)
		}, probe: `POST /cursor {"query": "FOR d IN c SEARCH MATCHES_TEXT(d, 'cheap bed for dogs') RETURN d.name"}`,
			before: `set searchLanguage*"result":[]`, after: `"result":["Dog bed"]`, later: `, "searchLanguage": "en"`},
		edition.ShardKeys: {observe: func(l location, option string) string {
			l.call(`POST /collection {"name": "c", "placement": {"shardBy": "team", "shards": 2` + option + `}}`)
			return l.outcome(`POST /document/c {"_key": "a", "team": "red"}`)
		}, before: `of2:a"`, after: "refused*begins with that value", earlier: `, "keys": "any"`, later: `, "keys": "prefixed"`},
		edition.ShardOrder: {given: []string{`POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}}`,
			`POST /document/c [{"_key": "a", "n": 1}, {"_key": "b", "n": 2}, {"_key": "c", "n": 3}, {"_key": "d", "n": 4}, {"_key": "e", "n": 5}, {"_key": "f", "n": 6}]`},
			request: `POST /cursor {"query": "FOR d IN c SORT d._key RETURN d.n"}`, before: "by shard first", after: `"warnings":[]*[1,2,3,4,5,6]`},
		edition.StrongRedis: {observe: func(l location, option string) string {
			if option != "" {
				l.call(`POST /collection {"name": "redis0"` + option + `}`)
			}
			l.call(`POST /redis/redis0 ["SET", "a", 1]`)
			return l.outcome(`GET /document/redis0/none`, "Selvedge-Consistency: strong")
		}, before: "refused*have no home", after: "refused*document-not-found", earlier: `, "strong": false`, later: `, "strong": true`},
		edition.ImportedShards: {given: []string{`POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 3}}`},
			request: `POST /import?collection=c&type=array [{"_key": "s1of2:a"}]`, probe: "GET /document/c/a", before: "edition 2 drops it*then refused", after: `then {*of3:a"`},
		edition.PipelinePositions: {locations: []string{"syd"}, observe: func(l location, _ string) string {
			l.call(`PUT /pipelines/p {"active": false, "text": "CREATE STREAM s (n LONG); CREATE STREAM t (n LONG); INSERT INTO o SELECT n FROM s; INSERT INTO o SELECT n FROM t;"}`,
				`DELETE /streams/s`)
			defer l.Cut("fra", "syd")()
			return l.outcome(`PUT /pipelines/p {"active": true}`)
		}, before: "no answer from syd*can repeat", after: "refused*no answer from syd"},
		edition.RegionDrops: {locations: []string{"syd"}, observe: func(l location, option string) string {
			l.call(`POST /regions {"name": "eu", "locations": ["fra"], "outside": "forward"}`, `POST /regions {"name": "au", "locations": ["syd"]}`,
				`POST /collection {"name": "c", "placement": {"by": "_key"}, "invariants": {"reference": {"boss": "c"}}}`)
			defer l.Cut("fra", "syd")()
			return l.outcome(`DELETE /regions/eu` + option)
		}, before: `"error":false`, after: "refused*may refer to c", earlier: "?force=true"},
		edition.FileCopies: {given: []string{collection, `POST /collection {"name": "old"}`, `POST /document/old {"_key": "a"}`, `PUT /files/old/a/note some text`},
			request: `POST /cursor {"query": "FOR d IN old INSERT UNSET(d, '$') INTO c"}`, probe: count,
			before: `without the bytes*then*"count":1`, after: `refused*lacks the bytes*then*"count":0`, earlier: "_files", chosen: `"warnings":[]*then*"count":1`},
		edition.CSVHeader: {given: []string{collection}, request: "POST /import?collection=c$ " + twoTables, probe: count,
			before: `lines 1 to 2 are not imported*then*"count":3`, after: `refused*lines 1 to 2*skipLines*3*then*"count":0`, earlier: "&skipLines=3", chosen: `then*"count":3`},
		edition.ImportParameters: {given: []string{collection}, request: `POST /import?collection=c&onDuplicat=ignore {"a": 1}`, probe: count,
			before: `so it was ignored*then*"count":1`, after: `refused*onDuplicat*then*"count":0`},
		edition.KeyValueExpiry: {given: []string{`POST /kv/c`}, request: `PUT /kv/c/value [{"_key": "a", "value": 1, "expireAt": 4000000000}]`, probe: count,
			before: `only stored*then*"count":1`, after: `refused*expireAt has no effect*then*"count":0`},
		edition.EventTime: {given: []string{`POST /streams/s`}, observe: publishBySocket, before: `"ok"*the message has none*"value":1`, after: `eventTime is not a time: want*"result":[]`},
	}
}

func settingCases() map[edition.Default]rowCase {
	return map[edition.Default]rowCase{
		edition.CollectionProperties: {request: `POST /collection {"name": "c", "strng": true}`, probe: `GET /collection/c`,
			before: `did you mean*then {`, after: "refused*did you mean*then refused"},
		edition.PromiseWithdrawal: {given: []string{`POST /collection {"name": "c", "invariants": {"unique": [["email"]]}}`},
			request: `PUT /collection/c/properties {"invariants": {"unique": [["badge"]]}$}`, probe: `GET /collection/c/properties`,
			before: `is withdrawn*then*[["badge"]]`, after: `refused*omits a constraint*then*[["email"]]`, earlier: `, "baseInvariants": {"unique": [["email"]]}`},
		edition.WriteConcern: {request: `POST /collection {"name": "c", "writeConcern": 2}`, probe: `GET /collection/c`,
			before: "writeConcern has no effect*then {", after: "refused*writeConcern*then refused"},
		edition.DisjointGraphs: {request: `POST /graph {` + graph + `, "options": {"isDisjoint": true}}`, probe: `GET /graph/g`,
			before: "not enforced*then {", after: "refused*isDisjoint*then refused"},
		edition.DropCollection: {given: []string{`POST /graph {` + graph + `}`}, request: `DELETE /graph/g/edge/e?dropCollection=true$`, probe: `GET /graph/g/edge`,
			before: `was kept*then*[]`, after: `refused*dropCollections*then*["e"]`, earlier: "&dropCollections=true", chosen: "then*[]"},
		edition.StreamBody: {given: []string{`POST /streams/s`}, request: `PUT /streams/s?retention=7d {"compact": false}`, probe: `GET /streams/s`,
			before: "body is not used*then*7d", after: "refused*body is not used*then*3d"},
		edition.IssuerProvider: {given: []string{`PUT /role/r {"fabric": ["read"]}`},
			// The keys are to be fetched from loopback, where nothing listens.
			request: `PUT /issuers/i {"issuer": "https://example.auth0.com/", "audience": "a", "jwksUri": "https://127.0.0.1:1/keys", "roles": ["r"]$}`, probe: `GET /issuers/i`,
			before: "provider: auth0*then {", after: "refused*provider: auth0*then refused", earlier: `, "provider": "auth0"`, chosen: `then {*"provider":"auth0"`},
		edition.FabricUsers: {request: `POST /database {"name": "f", "users": [{"username": "u", "passwd": "a long password"}]$}`, probe: `GET /user/u`,
			before: "sets no rights*then {", after: "refused*sets no rights*then refused", earlier: `, "edition": 1`, later: `, "edition": 2`},
		edition.TenantLocations: {locations: []string{"syd"}, request: `POST /tenant {"name": "acme", "passwd": "a long password", "dcList": "fra$"}`, probe: `GET /tenant/acme`,
			before: "leaves out syd*then {", after: "refused*leaves out syd*then refused", earlier: ",syd", chosen: "then {"},
		edition.NewFabrics: {observe: func(l location, option string) string {
			l.call(`POST /database {"name": "f"` + option + `}`)
			return location{l.Planet, "f"}.outcome(`GET /database/current`)
		}, before: `"edition":1`, after: `"edition":2`, earlier: `, "edition": 1`, later: `, "edition": 2`},
	}
}
