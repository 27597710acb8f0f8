package failovertest_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// answerCase is a request whose answer relies on a constraint. $k is a key of its own, which exists in every collection. $c begins the
// names of the strong collections; the request also runs on their plain twins, where it must not need a deputy.
type answerCase struct {
	id, request string
	strong      bool // it asks for the level strong
	status      int  // with deputies; 0 for a success
}

var answerCases = []answerCase{
	{id: "getDocument", request: `GET /document/$c/$k`},
	{id: "getDocument", request: `GET /document/$c/no$k`, status: 404},
	{id: "headDocument", request: `HEAD /document/$c/$k`},
	{id: "readDocuments", request: `PUT /document/$c?onlyget=true ["$k"]`},
	{id: "countDocuments", request: `GET /collection/$c/count`, strong: true},
	{id: "exportCollection", request: `GET /export/$c`, strong: true},
	{id: "exportQuery", request: `POST /export {"query": "FOR d IN $c LIMIT 1 RETURN d"}`, strong: true},
	{id: "runQuery", request: `POST /cursor {"query": "FOR d IN $c LIMIT 1 RETURN d"}`, strong: true},
	{id: "runQuery", request: `POST /cursor {"query": "FOR d IN $c RETURN d", "batchSize": 1, "options": {"stream": true}}`, strong: true},
	{id: "runQuery", request: `POST /cursor {"query": "RETURN DOCUMENT(CONCAT('$c/', NOOPT('$k')))"}`, strong: true},
	{id: "runQuery", request: `POST /cursor {"query": "UPDATE '$k' WITH {n: 2} IN $c"}`},
	{id: "runQuery", request: `POST /cursor {"query": "INSERT {_key: '$k'} INTO $c"}`, status: 409},
	{id: "runQuery", request: `POST /cursor {"query": "INSERT {name: '$k'} INTO users"}`, status: 409},
	{id: "runQuery", request: `POST /cursor {"query": "UPDATE '$k' WITH {bid: 1} IN lots"}`, status: 409},
	{id: "runWorker", request: `POST /restql/execute/$c {}`, strong: true},
	{id: "insertDocuments", request: `POST /document/$c {"_key": "new$k"}`},
	{id: "insertDocuments", request: `POST /document/$c {"_key": "$k"}`, status: 409},
	{id: "insertDocuments", request: `POST /document/$c [{"_key": "a$k"}, {"_key": "b$k"}]`},
	{id: "insertDocuments", request: `POST /document/users {"name": "new$k"}`},
	{id: "insertDocuments", request: `POST /document/users {"name": "$k"}`, status: 409},
	{id: "insertDocument", request: `POST /document?collection=$c {"_key": "new$k"}`},
	{id: "replaceDocument", request: `PUT /document/$c/$k {"n": 2}`},
	{id: "replaceDocuments", request: `PUT /document/$c [{"_key": "$k", "n": 2}]`},
	{id: "updateDocument", request: `PATCH /document/$c/$k {"n": 2}`},
	{id: "updateDocument", request: `PATCH /document/lots/$k {"bid": 9}`},
	{id: "updateDocument", request: `PATCH /document/lots/$k {"bid": 1}`, status: 409},
	{id: "updateDocument", request: `PATCH /document/shows/$k {"free": 4}`},
	{id: "updateDocument", request: `PATCH /document/shows/$k {"free": -1}`, status: 409},
	{id: "updateDocuments", request: `PATCH /document/$c [{"_key": "$k", "n": 2}]`},
	{id: "removeDocument", request: `DELETE /document/$c/$k`},
	{id: "removeDocument", request: `DELETE /document/$c/no$k`, status: 404},
	{id: "removeDocuments", request: `DELETE /document/$c ["$k"]`},
	{id: "truncateCollection", request: `PUT /collection/$cSpare/truncate`},
	{id: "writeAtomically", request: `POST /batch/atomic {"operations": [{"op": "insert", "collection": "$c", "document": {"_key": "new$k"}}]}`},
	{id: "importRows", request: `POST /import/$c {"data": [{"_key": "new$k"}], "details": true}`},
	{id: "importLines", request: `POST /import?collection=$c&type=documents&details=true {"_key": "new$k"}`},
	{id: "runQueue", request: `POST /queue/device-$k {"pin": "$pin", "entries": [{"seq": 1, "writes": [{"op": "insert", "collection": "$c", "document": {"_key": "new$k"}}]}]}`},
	{id: "runQueue", request: `POST /queue/device-$k {"pin": "$pin", "entries": [{"seq": 1, "writes": [{"op": "update", "collection": "lots", "key": "$k", "document": {"bid": 1}}]}]}`},
	{id: "sealField", request: `PUT /document/lots/$k/seal {}`},
	{id: "getSeal", request: `GET /document/lots/sold/seal`},
	{id: "moveHome", request: `PUT /home/tickets/$k {"location": "fra"}`},
	{id: "setValues", request: `PUT /kv/$cValues/value [{"_key": "$k", "value": 2}]`},
	{id: "getValue", request: `GET /kv/$cValues/value/$k`},
	{id: "headValue", request: `HEAD /kv/$cValues/value/$k`},
	{id: "getValues", request: `POST /kv/$cValues/values ["$k"]`},
	{id: "removeValue", request: `DELETE /kv/$cValues/value/$k`},
	{id: "removeValues", request: `DELETE /kv/$cValues/values ["$k"]`},
	{id: "countKeyValues", request: `GET /kv/$cValues/count`, strong: true},
	{id: "listKeysOfValues", request: `GET /kv/$cValues/keys`, strong: true},
	{id: "truncateKeyValues", request: `PUT /kv/$cSpareValues/truncate`},
	{id: "runRedis", request: `POST /redis/$cKeys ["SET", "$k", "1", "NX"]`},
	{id: "runRedis", request: `POST /redis/$cKeys ["GET", "$k"]`},
	{id: "runRedisByPath", request: `GET /redis/$cKeys/get/$k`},
	{id: "putFile", request: `PUT /files/$c/$k/photo bytes`},
	{id: "getFile", request: `GET /files/$c/album/photo`},
	{id: "headFile", request: `HEAD /files/$c/album/photo`},
	{id: "removeFile", request: `DELETE /files/$c/no$k/photo`, status: 404},
	{id: "insertVertex", request: `POST /graph/$c/vertex/$c {"_key": "new$k"}`},
	{id: "getVertex", request: `GET /graph/$c/vertex/$c/$k`},
	{id: "updateVertex", request: `PATCH /graph/$c/vertex/$c/$k {"n": 2}`},
	{id: "replaceVertex", request: `PUT /graph/$c/vertex/$c/$k {"n": 2}`},
	{id: "removeVertex", request: `DELETE /graph/$c/vertex/$c/$k`},
	{id: "insertEdge", request: `POST /graph/$c/edge/$cEdges {"_from": "$c/album", "_to": "$c/album"}`},
	{id: "getEdge", request: `GET /graph/$c/edge/$cEdges/$k`},
	{id: "updateEdge", request: `PATCH /graph/$c/edge/$cEdges/$k {"n": 2}`},
	{id: "replaceEdge", request: `PUT /graph/$c/edge/$cEdges/$k {"_from": "$c/album", "_to": "$c/album", "n": 2}`},
	{id: "removeEdge", request: `DELETE /graph/$c/edge/$cEdges/$k`},
	{id: "listEdges", request: `GET /edges/$cEdges?vertex=$c/$k`, strong: true},
	{id: "runScript", request: `POST /transaction {"collections": {"write": "$c"}, "action": "function () { require('@arangodb').db.$c.insert({_key: 'new$k'}) }"}`},
	{id: "callFunction", request: `POST /functions/insert/call {"in": "$c", "key": "new$k"}`},
	{id: "callFunction", request: `POST /functions/readStrong/call {"key": "$k"}`},
	{id: "callFunction", request: `POST /functions/bidLow/call {"key": "$k"}`},
}

// answerElsewhere are promised too. They need an earlier request or another protocol, so the other tests of answers cover them.
const answerElsewhere = `commitTransaction getTransaction acknowledgeMessages`

// answerIndirect are promised only through a commit, a query or a read like those of answerCases, and have no request of their own here.
const answerIndirect = `runBatch startJob runSQL runBatchedQuery visitFunction restoreLost groupKeyValues countKeyValueGroup listKeyValueGroups getPublicFile
	getCollectionFigures queryCollectionView placeUnplacedRows removeUnplacedRows moveSubject eraseSubject applyApplication`

// answerUnpromised use the contents of a fabric, but give no answer that a constraint vouches for. Some write strong documents of the
// database itself, and so need a deputy all the same. The later batches of a cursor show the snapshot that its first reply has confirmed.
const answerUnpromised = `
	listIssuers getIssuer setIssuer dropIssuer listRevocations revokeTickets raiseEdition listErasures listCollections createCollection
	getCollection dropCollection getCollectionProperties setCollectionProperties getCollectionMetadata setCollectionMetadata listUnplacedRows
	getUnplacedFile getHomes refreshCollection renameCollection refuseKey getProvenance getWhy getCosts getHome getRights listConflicts
	followChanges followChangesBySocket createFeedTicket getUpload createFileLink listKeyValueCollections createKeyValueCollection
	dropKeyValueCollection listViews createView getView getViewProperties replaceView updateView renameView dropView setCollectionSearch
	listAnalyzers createAnalyzer getAnalyzer dropAnalyzer listIndexes createIndex createIndexOfType getIndex dropIndex insertPoints followQuery
	followLongQuery followQueryBySocket nextBatch nextBatchByPost repeatBatch closeCursor parseQuery explainQuery listRunningQueries
	listSlowQueries clearSlowQueries killQuery getQueryProperties setQueryProperties listRules listFunctions listUserFunctions
	createUserFunction dropUserFunction saveWorker listWorkers importWorkers nextBatchOfWorker getWorker updateWorker removeWorker
	getApplication pullApplication listApplicationDeploys getApplicationDeploy listApplicationLogs diffApplication listPipelines deployPipeline
	movePipeline getPipeline dropPipeline retryPipelineFaults listPipelineDeliveries tryPipeline listStreamApps createStreamApp checkStreamApp
	listStreamAppSamples getStreamApp updateStreamApp activateStreamApp askStreamApp publishToStreamApp dropStreamApp listDeployments
	deployFunction getDeployment dropFunction tryFunction rollBackFunction listFunctionLogs retryFunctionFaults listFunctionDeliveries
	listSecrets setSecret dropSecret getSite putSite dropSite getSubjectLimits setSubjectLimits beginTransaction listTransactions
	abortTransaction listGraphs createGraph getGraph dropGraph listVertexCollections addVertexCollection removeVertexCollection
	listEdgeCollections addEdgeDefinition replaceEdgeDefinition removeEdgeDefinition listStreams createStream getStream keepStream getStreamsTTL
	setStreamsTTL dropStream publishMessage publishMessages readMessages nameSubscriptions listSubscriptions setSubscription seekSubscription
	clearBacklog clearBacklogs pullMessages extendLease removeSubscription removeSubscriptions listGuests sayInRoom enterRoom publishBySocket
	consumeBySocket readBySocket`

func TestEveryOperationIsClassifiedAsPromisedOrNot(t *testing.T) {
	t.Parallel()
	classes := map[string]int{}
	for _, c := range answerCases {
		classes[c.id] = 1
	}
	for _, id := range strings.Fields(answerElsewhere + " " + answerIndirect + " " + answerUnpromised) {
		classes[id]++
	}
	for _, op := range operation.All() {
		if n := classes[op.ID]; n > 1 || n == 0 && op.Data {
			t.Errorf("%s is in %d classes: decide whether its answer must wait for a deputy", op.ID, n)
		}
		delete(classes, op.ID)
	}
	for id := range classes {
		t.Errorf("%s is no operation", id)
	}
}

var answerPhases = []string{"silent", "cut", "back"}

func answerKey(phase string, i int) string { return fmt.Sprintf("%s-%d", phase, i) }

// fill creates what answerCases need.
func (s *answerShop) fill() {
	documents := func(members string) string {
		var list []string
		for _, phase := range answerPhases {
			for i := range answerCases {
				list = append(list, strings.ReplaceAll(`{"_key": "$k", `+members+`}`, "$k", answerKey(phase, i)))
			}
		}
		return "[" + strings.Join(list, ",") + "]"
	}
	for c, strong := range map[string]string{"seats": `"strong": {"home": "collection"}`, "notes": `"waitForSync": false`} {
		for _, request := range []string{
			`POST /collection {"name": "$c", $s}`, `POST /collection {"name": "$cEdges", "type": 3, $s}`,
			`POST /collection {"name": "$cSpare", $s}`, `POST /collection {"name": "$cKeys", $s}`,
			`POST /kv/$cValues`, `PUT /collection/$cValues/properties {$s}`, `POST /kv/$cSpareValues`, `PUT /collection/$cSpareValues/properties {$s}`,
			`POST /graph {"name": "$c", "edgeDefinitions": [{"collection": "$cEdges", "from": ["$c"], "to": ["$c"]}]}`,
			`POST /restql {"query": {"name": "$c", "value": "FOR d IN $c LIMIT 1 RETURN d"}}`,
			`POST /document/$c {"_key": "album"}`, `PUT /files/$c/album/photo bytes`, `POST /document/$c ` + documents(`"n": 1`),
			`POST /document/$cEdges ` + documents(`"_from": "$c/album", "_to": "$c/album"`), `PUT /kv/$cValues/value ` + documents(`"value": 1`),
			`POST /document/$cSpare {}`, `PUT /kv/$cSpareValues/value [{"_key": "a", "value": 1}]`, `POST /redis/$cKeys ["SET", "a", "1"]`,
		} {
			s.call(strings.NewReplacer("$c", c, "$s", strong).Replace(request))
		}
	}
	for _, request := range []string{
		`POST /collection {"name": "tickets", "strong": true}`, `POST /document/tickets ` + documents(`"n": 1`),
		`POST /collection {"name": "users", "invariants": {"unique": [["name"]]}}`, `POST /document/users ` + documents(`"name": "$k"`),
		`POST /collection {"name": "shows", "crdt": {"free": {"type": "counter", "min": 0}}}`, `POST /document/shows ` + documents(`"free": 5`),
		`POST /collection {"name": "lots", "invariants": {"increasing": ["bid"]}}`, `POST /document/lots ` + documents(`"bid": 5`),
		`POST /document/lots {"_key": "sold", "bid": 5}`, `PUT /document/lots/sold/seal?wait=true {}`,
	} {
		s.call(request)
	}
	s.deploy("insert", "", `export default (e, db) => { db.insert(e.in, {_key: e.key}) }`)
	s.deploy("readStrong", "", `export default (e, db) => { db.consistency('strong'); return db.get('seats', e.key) }`)
	s.deploy("bidLow", "", `export default (e, db) => { try { db.update('lots', e.key, {bid: 1}) } catch (e) { return e.code } }`)
}

// askAll sends all requests at once, so that those after a silent loss still find the links up.
func (s *answerShop) askAll(phase, collection, deadline string, check func(answerCase, answerReply) bool) {
	var requests sync.WaitGroup
	pin := answerText(s.call(`POST /queue/device-0 {}`), "pin")
	for i, c := range answerCases {
		headers, key := []string{deadline}, answerKey(phase, i)
		if collection == "notes" && !strings.Contains(c.request, "$c") {
			continue
		} else if collection == "notes" {
			c.request = strings.ReplaceAll(c.request, "device-", "plain-device-")
		} else if c.strong {
			headers = append(headers, answerStrong)
		}
		requests.Go(func() {
			request := strings.NewReplacer("$c", collection, "$k", key, "$pin", pin).Replace(c.request)
			if reply := s.ask(request, headers...); !check(c, reply) {
				s.Errorf("%s, %s: %d %.300s", phase, request, reply.status, reply.body)
			}
		})
	}
	requests.Wait()
}

func TestPromisedOperationsWaitForADeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerNewShop(t)
		s.fill()
		s.switchOn("shop")
		s.askWithAndWithoutDeputies()
	})
}

func (s *answerShop) askWithAndWithoutDeputies() {
	works := func(c answerCase, r answerReply) bool {
		return r.status == max(c.status, http.StatusOK) && !r.namesDeputy()
	}
	for _, phase := range answerPhases[:2] {
		heal := s.loseDeputies("shop", phase == "silent")
		s.askAll(phase, "seats", answerSoon, func(c answerCase, r answerReply) bool {
			if phase == "cut" && strings.Contains(r.body, `"inDoubt":true`) {
				return false // nothing can have been written
			}
			return r.isWithheld()
		})
		s.askAll(phase, "notes", answerSoon, works)
		heal()
		s.call(`POST /document/seatsSpare {}`)
		s.call(`PUT /kv/seatsSpareValues/value [{"_key": "a", "value": 1}]`)
	}
	s.askAll("back", "seats", "Selvedge-Deadline: 30s", works)
}
