package reshard

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

const readOnlyText = "has the option readOnly"

func refusesAllWrites(l location) {
	l.send(`POST /application/apply {"definition":{"collections":{"ro":{}}}}`, `POST /document/ro {"_key":"a"}`, `POST /graph {"name":"g","orphanCollections":["ro"]}`,
		`POST /kv/rokv`, `PUT /kv/rokv/value [{"_key":"a","value":1,"groupID":"g"}]`, `POST /collection {"name":"input"}`,
		`PUT /functions/f {"code":"export default (event, db) => db.insert('ro', {})"}`,
		`PUT /pipelines/p {"text":"CREATE SOURCE input WITH (type = 'database') (n INT); CREATE TABLE ro (n INT); INSERT INTO ro SELECT n FROM input;"}`)
	tx, err := l.client().Begin(l.Context(), client.TransactionOptions{Write: []string{"ro"}})
	l.Must(err)
	_, err = tx.Insert(l.Context(), "ro", map[string]any{}, client.WriteOptions{})
	l.Must(err)
	l.send(`PUT /collection/ro/properties `+setsReadOnly, `PUT /collection/rokv/properties `+setsReadOnly)
	if err := tx.Commit(l.Context()); err == nil || !strings.Contains(err.Error(), readOnlyText) {
		l.Errorf("commit of an earlier transaction: %v", err)
	}
	l.send(`POST /application/apply {"definition":{"collections":{"ro":{"waitForSync":true}}}}`, `POST /document/input {"n":1}`)
	before := l.dump("ro")
	for _, line := range []string{
		`POST /document/ro {}`, `POST /document/ro [{},{}]`, `PATCH /document/ro/a {"n":1}`, `PUT /document/ro/a {"n":1}`, `DELETE /document/ro/a`,
		`POST /batch/atomic {"operations":[{"op":"insert","collection":"ro","document":{}}]}`, `POST /cursor {"query":"INSERT {} INTO ro"}`,
		`POST /cursor {"query":"FOR d IN ro REMOVE d IN ro OPTIONS {ignoreErrors: true}"}`,
		`POST /import?collection=ro&details=true {"n":1}`, `POST /import?collection=ro&overwrite=true {"n":1}`, `PUT /collection/ro/truncate`,
		`POST /graph/g/vertex/ro {}`, `DELETE /graph/g/vertex/ro/a`, `POST /functions/f/call {}`,
		`PUT /kv/rokv/value [{"_key":"b","value":1}]`, `DELETE /kv/rokv/value/a`, `PUT /kv/rokv/truncate`, `DELETE /kv/rokv/groups?groupID=g`,
	} {
		l.expect(line, readOnlyText)
	}
	l.await("GET /streams/p-faults/messages?after=earliest", readOnlyText)
	if after := l.dump("ro"); !slices.Equal(before, after) || len(after) != 2 {
		l.Errorf("before %s, after %s", before, after)
	}
	l.Must(l.client().SetReadOnly(l.Context(), "ro", false))
	l.send(`POST /document/ro {}`, `POST /collection {"name":"series","timeseries":{"time":"t","values":["v"]}}`)
	l.expect(`PUT /collection/series/properties `+setsReadOnly, "a time series")
	l.expect(`POST /collection {"name":"fresh","readOnly":true}`, "no effect on a new collection")
}

func expiresWhileReadOnly(l location) {
	l.send(`POST /collection {"name":"people","events":true,"placement":{"shardBy":"_key","shards":2}}`,
		`POST /index?collection=people {"type":"ttl","fields":["until"],"expireAfter":0}`)
	o := options("people", "")
	o.Shards = 4
	l.start(o)
	l.send(fmt.Sprintf(`POST /document/people {"until":%d}`, time.Now().Unix()+3), `PUT /collection/people/properties `+setsReadOnly)
	l.expect(`POST /document/people {}`, readOnlyText)
	l.expect(`PUT /collection/people/truncate`, readOnlyText)
	l.await(`GET /streams/people:events/messages?after=earliest`, `"type":"expire"`)
	l.finish(o)
}
