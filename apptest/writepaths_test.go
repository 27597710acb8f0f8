package apptest

import (
	"bufio"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
)

// writeVerb is a kind of write.
type writeVerb string

const (
	verbInsert   writeVerb = "insert"
	verbUpdate   writeVerb = "update"
	verbReplace  writeVerb = "replace"
	verbUpsert   writeVerb = "upsert"
	verbRemove   writeVerb = "remove"
	verbTruncate writeVerb = "truncate"
)

// writePath is a row of the matrix of TestWriteMatrix: one API through which a document can be written.
type writePath struct {
	name string
	// verbs has the operation of the OpenAPI document that each verb exercises.
	verbs map[writeVerb]string
	model string // the kind of collection: "" for documents, "edge" or "kv"
	// idempotent means that a repeat gets the answer of the first request.
	idempotent bool
	// ignoresMissing means that the path reports no error for a missing document.
	ignoresMissing bool
	// conditional means that the path writes only if the document has the revision of the scenario's competing write.
	conditional bool
	// worker is "pipeline" or "function" if the request only publishes the write, and a worker makes it later.
	worker string
	send   func(c restClient, w *matrixWrite) restReply
}

// matrixWrite is the input of a path's send function. A retry gets the same value.
type matrixWrite struct {
	verb            writeVerb
	collection, key string
	document        object
	revision        string
	region          string // for requests that name no row
	stream          string // the stream that the worker reads
	transaction     string // id of the transaction that the first attempt tried to commit
	cut             bool   // the link between the locations is cut
}

func verbsOf(operation string, verbs ...writeVerb) map[writeVerb]string {
	out := map[writeVerb]string{}
	for _, v := range verbs {
		out[v] = operation
	}
	return out
}

func documentVerbs(operation string) map[writeVerb]string {
	return verbsOf(operation, verbInsert, verbUpdate, verbReplace, verbUpsert, verbRemove)
}

func fewVerbs(operation string) map[writeVerb]string {
	return verbsOf(operation, verbInsert, verbUpdate, verbRemove)
}

var writePaths = []writePath{
	{name: "single", idempotent: true, send: sendSingle, verbs: map[writeVerb]string{
		verbInsert: "insertDocuments", verbUpsert: "insertDocument", verbUpdate: "updateDocument", verbReplace: "replaceDocument", verbRemove: "removeDocument"}},
	{name: "single if-match", idempotent: true, conditional: true, send: sendSingle, verbs: verbsOf("updateDocument", verbUpdate)},
	{name: "bulk", idempotent: true, send: sendBulk, verbs: map[writeVerb]string{
		verbInsert: "insertDocuments", verbUpdate: "updateDocuments", verbReplace: "replaceDocuments", verbRemove: "removeDocuments"}},
	{name: "atomic batch", idempotent: true, send: sendAtomic, verbs: documentVerbs("writeAtomically")},
	{name: "multipart batch", idempotent: true, send: sendMultipart, verbs: fewVerbs("runBatch")},
	{name: "query", idempotent: true, send: sendQuery, verbs: documentVerbs("runQuery")},
	{name: "query if-match", idempotent: true, conditional: true, send: sendQuery, verbs: verbsOf("runQuery", verbUpdate)},
	{name: "saved query", idempotent: true, send: sendSavedQuery, verbs: fewVerbs("runWorker")},
	{name: "transaction", send: inTransaction(sendSingle), verbs: documentVerbs("commitTransaction")},
	{name: "transaction if-match", conditional: true, send: inTransaction(sendSingle), verbs: verbsOf("commitTransaction", verbUpdate)},
	{name: "query in a transaction", send: inTransaction(sendQuery), verbs: fewVerbs("commitTransaction")},
	{name: "script", idempotent: true, send: sendScript, verbs: fewVerbs("runScript")},
	{name: "function", idempotent: true, send: sendCall("writer"), verbs: documentVerbs("callFunction")},
	{name: "action", idempotent: true, send: sendCall("action"), verbs: fewVerbs("callFunction")},
	{name: "triggered function", idempotent: true, worker: "function", send: sendMessage, verbs: fewVerbs("publishMessages")},
	{name: "pipeline", idempotent: true, ignoresMissing: true, worker: "pipeline", send: sendMessage, verbs: verbsOf("publishMessages", verbUpsert, verbUpdate, verbRemove)},
	{name: "import", idempotent: true, send: sendImport(""), verbs: verbsOf("importLines", verbInsert, verbUpsert)},
	{name: "complete import", idempotent: true, send: sendImport("&complete=true"), verbs: verbsOf("importLines", verbInsert, verbUpsert)},
	{name: "import of rows", idempotent: true, send: sendRows, verbs: verbsOf("importRows", verbInsert, verbUpsert)},
	{name: "key-value", model: "kv", idempotent: true, send: sendKeyValue, verbs: map[writeVerb]string{verbUpsert: "setValues", verbRemove: "removeValue"}},
	{name: "key-values", model: "kv", idempotent: true, send: sendKeys, verbs: verbsOf("removeValues", verbRemove)},
	{name: "vertex", idempotent: true, send: sendToGraph("vertex"), verbs: map[writeVerb]string{
		verbInsert: "insertVertex", verbUpdate: "updateVertex", verbReplace: "replaceVertex", verbRemove: "removeVertex"}},
	{name: "edge", idempotent: true, model: "edge", send: sendToGraph("edge"), verbs: map[writeVerb]string{
		verbInsert: "insertEdge", verbUpdate: "updateEdge", verbReplace: "replaceEdge", verbRemove: "removeEdge"}},
	{name: "truncate", idempotent: true, ignoresMissing: true, send: sendTruncate("collection"), verbs: verbsOf("truncateCollection", verbTruncate)},
	{name: "truncate key-values", idempotent: true, model: "kv", ignoresMissing: true, send: sendTruncate("kv"), verbs: verbsOf("truncateKeyValues", verbTruncate)},
}

// notDocumentWrites gives the reason why each of these operations, which could write, is not in the matrix. Promises are the
// constraints that the matrix checks, such as unique keys.
var notDocumentWrites = map[string]string{
	"beginTransaction":   "the paths that commit a transaction begin one",
	"abortTransaction":   "it writes nothing",
	"groupKeyValues":     "it changes only groupID, in the transactions that graphs use",
	"putFile":            "it is an update of _files in a transaction",
	"removeFile":         "it is an update of _files in a transaction",
	"runQueue":           "each entry is an atomic batch or a call of a function",
	"sealField":          "it changes no value",
	"moveHome":           "it changes no value",
	"restoreLost":        "it needs a lost conflict, and then is a single update or replacement",
	"moveSubject":        "it takes no content from the caller; cluster/subject tests its imports against promises",
	"eraseSubject":       "it removes all documents of a data subject; cluster/subject tests that with promises",
	"runRedis":           "a collection with promises holds no keys of Redis, unless it is strong; gateway/redis tests that",
	"insertPoints":       "time series have no promises",
	"publishMessage":     "streams have no promises",
	"publishToStreamApp": "as publishMessage",
	"sayInRoom":          "it stores nothing",
	"followLongQuery":    "live queries only read",
	"runBatchedQuery":    "each batch is a query in a transaction",
	"parseQuery":         "it runs nothing",
	"explainQuery":       "it runs nothing",
	"checkStreamApp":     "it runs nothing",
	"nextBatch":          "a query that writes has committed before its first batch",
	"nextBatchByPost":    "as nextBatch",
	"repeatBatch":        "as nextBatch",
	"nextBatchOfWorker":  "as nextBatch",
	"closeCursor":        "as nextBatch",
}

func (w *matrixWrite) singleRequest(prefix string) (method, path string, body any) {
	path = prefix + "/" + w.collection
	switch w.verb {
	case verbInsert:
		return "POST", path, w.document
	case verbUpsert:
		return "POST", prefix + "?overwrite=true&collection=" + w.collection, w.document
	case verbUpdate:
		return "PATCH", path + "/" + w.key, w.document
	case verbReplace:
		return "PUT", path + "/" + w.key, w.document
	}
	return "DELETE", path + "/" + w.key, nil
}

func sendSingle(c restClient, w *matrixWrite) restReply {
	if w.revision != "" {
		c = c.with("If-Match", `"`+w.revision+`"`)
	}
	return c.send(w.singleRequest("/document"))
}

func sendToGraph(kind string) func(restClient, *matrixWrite) restReply {
	return func(c restClient, w *matrixWrite) restReply { return c.send(w.singleRequest("/graph/all/" + kind)) }
}

func sendBulk(c restClient, w *matrixWrite) restReply {
	method, _, _ := w.singleRequest("")
	return firstItem(c.send(method, "/document/"+w.collection, []object{w.document}))
}

// firstItem turns the error of the only item of a bulk reply into a failed reply.
func firstItem(r restReply) restReply {
	var items []object
	if r.decode(&items); len(items) == 1 && items[0]["error"] == true {
		return restReply{body: jsonText(items[0])}
	}
	return r
}

func sendAtomic(c restClient, w *matrixWrite) restReply {
	operation := object{"op": w.verb, "collection": w.collection, "key": w.key}
	if w.verb != verbRemove {
		operation["document"] = w.document
	}
	return c.send("POST", "/batch/atomic", object{"operations": []object{operation}})
}

func sendMultipart(c restClient, w *matrixWrite) restReply {
	method, path, document := w.singleRequest("/_api/document")
	body := ""
	if document != nil {
		body = jsonText(document)
	}
	// The durability header belongs on the part, not on the batch.
	headers := ""
	for pair := range slices.Chunk(c.headers, 2) {
		headers += pair[0] + ": " + pair[1] + "\r\n"
	}
	r := c.withoutHeaders().with("Content-Type", "multipart/form-data; boundary=part").send("POST", "/batch",
		fmt.Sprintf("--part\r\nContent-Type: application/x-c8-batchpart\r\n\r\n%s %s HTTP/1.1\r\n%s\r\n%s\r\n--part--\r\n", method, path, headers, body))
	_, parameters, _ := mime.ParseMediaType(r.header.Get("Content-Type"))
	part, err := multipart.NewReader(strings.NewReader(r.body), parameters["boundary"]).NextPart()
	if err != nil {
		return r
	}
	response, err := http.ReadResponse(bufio.NewReader(part), nil)
	if err != nil {
		return restReply{body: err.Error()}
	}
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(response.Body)
	return restReply{status: response.StatusCode, body: string(text)}
}

var writeQueries = map[writeVerb]string{
	verbInsert:  "INSERT @document INTO @@collection",
	verbUpdate:  "UPDATE @document IN @@collection OPTIONS {ignoreRevs: false}",
	verbReplace: "REPLACE @document IN @@collection",
	verbUpsert:  "UPSERT {_key: @document._key} INSERT @document UPDATE @document IN @@collection",
	verbRemove:  "REMOVE @document IN @@collection",
}

func (w *matrixWrite) bindVars() object {
	if w.revision != "" {
		w.document["_rev"] = w.revision
	}
	return object{"document": w.document, "@collection": w.collection}
}

func sendQuery(c restClient, w *matrixWrite) restReply {
	return c.send("POST", "/cursor", object{"query": writeQueries[w.verb], "bindVars": w.bindVars()})
}

func sendSavedQuery(c restClient, w *matrixWrite) restReply {
	return c.send("POST", "/restql/execute/"+string(w.verb), object{"bindVars": w.bindVars()})
}

// beginTransaction waits while the tenant is at its limit of open transactions. The client cannot stay below the limit by counting,
// because a commit that has missed its deadline keeps its transaction open until it ends.
func beginTransaction(c restClient, collection string) (r restReply) {
	eventually(func() bool {
		r = c.send("POST", "/transaction/begin", object{"collections": object{"write": collection}})
		return !strings.Contains(r.body, `"too-many-open"`)
	})
	return r
}

// inTransaction writes in an interactive transaction, and begins again after a write conflict as applications do.
// A repeat sends the same commit again.
func inTransaction(send func(restClient, *matrixWrite) restReply) func(restClient, *matrixWrite) restReply {
	attempt := func(c restClient, w *matrixWrite) restReply {
		if w.transaction != "" {
			return c.send("PUT", "/transaction/"+w.transaction, nil)
		}
		// The durability and deadline of c are for the commit. During a network partition the earlier requests have no deadline, so
		// that they are refused at once.
		withLongDeadline := c.withoutHeaders().with("Selvedge-Deadline", "1m")
		steps := withLongDeadline
		if w.cut {
			steps = c.withoutHeaders()
		}
		r := beginTransaction(steps, w.collection)
		var begun struct{ Result struct{ ID string } }
		if r.decode(&begun); !r.ok() {
			return r
		}
		if r = send(steps.with("x-gdn-trxid", begun.Result.ID), w); !r.ok() {
			withLongDeadline.send("DELETE", "/transaction/"+begun.Result.ID, nil)
			return r
		}
		if r = c.send("PUT", "/transaction/"+begun.Result.ID, nil); r.ok() || outcomeOf(r) == undecided {
			w.transaction = begun.Result.ID
		}
		return r
	}
	return func(c restClient, w *matrixWrite) restReply {
		r := attempt(c, w)
		for tries := 0; tries < 20 && strings.Contains(r.body, `"write-conflict"`); tries++ {
			w.transaction = ""
			r = attempt(c, w)
		}
		return r
	}
}

func sendScript(c restClient, w *matrixWrite) restReply {
	return c.send("POST", "/transaction", object{
		"collections": object{"write": w.collection},
		"action":      "function (p) { require('@arangodb').db._query(p.query, p.bindVars) }",
		"params":      object{"query": writeQueries[w.verb], "bindVars": w.bindVars()}})
}

// writerFunction catches refusals, so a violation that only shows at the commit fails the matrix. When a stream triggers it, it
// stores its result in the collection results. It is also deployed as an action, a function that is not one transaction.
const writerFunction = `export default function (event, db) {
  const { verb, collection, document } = event.value
  let result = {}
  try {
    if (verb === 'insert' || verb === 'upsert') db[verb](collection, document)
    else if (verb === 'remove') db.remove(collection, document._key)
    else db[verb](collection, document._key, document)
  } catch (e) {
    if ('transaction' in db && e.code.endsWith('-unreachable')) throw e // an action gets the errors of its commits, too
    result = { caught: e.errorNum, errorMessage: e.message }
  }
  if (event.stream) db.insert('results', { _key: document._key, ...result })
  return result
}`

func (w *matrixWrite) event() object {
	return object{"verb": w.verb, "collection": w.collection, "document": w.document}
}

func sendCall(function string) func(restClient, *matrixWrite) restReply {
	return func(c restClient, w *matrixWrite) restReply {
		r := c.inRegion(w.region).send("POST", "/functions/"+function+"/call", object{"value": w.event()})
		if o := outcomeOf(r); o == violation || o == missing {
			return restReply{body: "the function could not catch the refusal: " + strings.ReplaceAll(r.String(), `"`, "")}
		}
		return caughtBy(r)
	}
}

// caughtBy turns the error that writerFunction caught into a failed reply.
func caughtBy(r restReply) restReply {
	var result struct {
		Caught       int
		ErrorMessage string
	}
	if r.decode(&result); result.Caught != 0 {
		return failedReply(result.Caught, result.ErrorMessage)
	}
	return r
}

// pipelineText returns a pipeline that writes each message to the collection. A following message with last set is recorded in
// "results", which shows that the pipeline has handled the write.
func pipelineText(w *matrixWrite, valueType string) string {
	statement := map[writeVerb]string{
		verbUpsert: "INSERT INTO %[1]s SELECT id AS _key, value",
		verbUpdate: "UPDATE %[1]s SET value = wanted ON %[1]s._key == id SELECT id, value AS wanted",
		verbRemove: "DELETE %[1]s ON %[1]s._key == id SELECT id",
	}[w.verb]
	return fmt.Sprintf("CREATE STREAM %[2]s (id STRING, value %[3]s, last BOOL); CREATE TABLE %[1]s (_key STRING, value %[3]s); CREATE TABLE results (_key STRING);"+
		statement+" FROM %[2]s[NOT last]; INSERT INTO results SELECT id AS _key FROM %[2]s[last];", w.collection, w.stream, valueType)
}

func sendMessage(c restClient, w *matrixWrite) restReply {
	messages := []object{{"key": w.key, "value": w.event()}}
	if w.stream != "writes" { // the input of a pipeline; "writes" triggers the function
		messages = []object{{"value": object{"id": w.key, "value": w.document["value"], "last": false}}, {"value": object{"id": w.key, "last": true}}}
	}
	return c.send("POST", "/streams/"+w.stream+"/messages", messages)
}

func sendImport(options string) func(restClient, *matrixWrite) restReply {
	return func(c restClient, w *matrixWrite) restReply {
		onDuplicate := map[writeVerb]string{verbInsert: "error", verbUpsert: "update"}[w.verb]
		r := c.send("POST", "/import?details=true&collection="+w.collection+"&onDuplicate="+onDuplicate+options, w.document)
		var counts struct {
			Errors  int
			Details []string
		}
		if r.decode(&counts); !r.ok() || counts.Errors == 0 {
			return r
		}
		// The details are texts without numbers.
		text := strings.Join(counts.Details, " ")
		switch {
		case strings.Contains(text, "deadline exceeded"):
			return failedReply(30004, text)
		case strings.Contains(text, "unreachable"), strings.Contains(text, "is elsewhere"):
			return failedReply(30020, text)
		}
		return failedReply(1210, text)
	}
}

func sendRows(c restClient, w *matrixWrite) restReply {
	r := c.send("POST", "/import/"+w.collection, object{"data": []object{w.document}, "details": true, "replace": w.verb == verbUpsert})
	var reply struct {
		Result struct {
			Details struct {
				Errors []struct {
					ErrorNumber  int
					ErrorMessage string
				}
			}
		}
	}
	if r.decode(&reply); len(reply.Result.Details.Errors) > 0 {
		return failedReply(reply.Result.Details.Errors[0].ErrorNumber, reply.Result.Details.Errors[0].ErrorMessage)
	}
	return r
}

func sendKeyValue(c restClient, w *matrixWrite) restReply {
	if w.verb == verbRemove {
		return c.send("DELETE", "/kv/"+w.collection+"/value/"+w.key, nil)
	}
	return firstItem(c.send("PUT", "/kv/"+w.collection+"/value", []object{w.document}))
}

func sendKeys(c restClient, w *matrixWrite) restReply {
	return firstItem(c.send("DELETE", "/kv/"+w.collection+"/values", []string{w.key}))
}

func sendTruncate(prefix string) func(restClient, *matrixWrite) restReply {
	return func(c restClient, w *matrixWrite) restReply {
		return c.send("PUT", "/"+prefix+"/"+w.collection+"/truncate", nil)
	}
}

// failedReply stands for an error that a path reports within a successful response.
func failedReply(errorNum int, message string) restReply {
	return restReply{body: jsonText(object{"errorNum": errorNum, "errorMessage": message})}
}

// outcomeOf classifies a reply by its error number. An error that no scenario expects is an outcome of its own.
func outcomeOf(r restReply) outcome {
	if r.ok() {
		return accepted
	}
	var e struct{ ErrorNum int }
	switch r.decode(&e); e.ErrorNum {
	case 1202, 101000:
		return missing
	case 1210, 30022, 30025, 30026, 30028, 30041:
		return violation
	case 30020, 30029:
		return unreachable
	case 30004, 18: // 18 answers the repeat of a commit that is still running
		return undecided
	case 1654:
		return aborted
	}
	return "an unexpected error"
}
