package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestCopiesDescribeFilesWithoutTheirBytes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		const copied = base + "/files/archive/a/photo"
		query := func(text string) { t.Helper(); w.good(201, "POST", base+"/cursor", `{"query":"`+text+`"}`) }
		w.good(200, "POST", base+"/collection", `{"name":"archive","schema":{"rule":{"properties":{"owner":{}},"additionalProperties":false}}}`)
		w.good(200, "PUT", base+"/collection/archive/properties", `{"files":{"maxSize":99}}`)
		w.good(201, "PUT", photo, "secret")
		w.deploy("f", "export default (event, db) => { db.insert('archive', {...db.get('c', 'a'), _key: 'f'}); return db.get('archive', 'f')._files }", "")
		if got := w.callFunction("f", "{}"); !strings.Contains(got, `"id":"not-copied"`) || !strings.Contains(got, `"size":6`) {
			t.Errorf("the copy of a function has the files %s", got)
		}
		w.deploy("move", "export default (event, db) => { db.insert('archive', db.get('c', 'a')); db.remove('c', 'a') }", "")
		for path, body := range map[string]string{"/cursor": `{"query":"FOR d IN c INSERT d INTO archive REMOVE d IN c"}`, "/functions/move/call": "{}"} {
			if got := w.call("POST", base+path, body); got.status != 400 || !strings.Contains(got.body, "would delete the file") {
				t.Errorf("a move by %s gives %d %s", path, got.status, got.body)
			}
		}
		if got := w.good(200, "GET", base+"/conflicts", "").String(); !strings.Contains(got, `"reason":"not-copied"`) {
			t.Errorf("the copy of a function leaves the conflicts %s", got)
		}
		const copyAll = `{"query":"FOR d IN c INSERT d INTO archive"`
		w.bad(404, 30220, "POST", base+"/cursor", copyAll+`,"options":{"failOnWarning":true}}`)
		if got := w.good(201, "POST", base+"/cursor", copyAll+"}").String(); strings.Count(got, "without the bytes of its files") != 1 {
			t.Errorf("the copy of a query gives %s", got)
		}
		if got := w.call("GET", copied, ""); got.status != 404 || !strings.Contains(got.body, "copied without its bytes") {
			t.Errorf("the download from a copy gives %d %s", got.status, got.body)
		}

		w.good(201, "PUT", photo+"2", "later")
		query("FOR d IN archive FILTER d._key == 'a' REPLACE d IN c") // copying back destroys nothing
		w.wantFile(200, photo, "secret")
		w.wantFile(200, photo+"2", "later")

		w.good(201, "PUT", copied, "own")
		w.good(201, "PUT", copied+"3", "more")
		for _, verb := range []string{"UPDATE", "REPLACE"} {
			query("FOR d IN c " + verb + " d IN archive")
			w.wantFile(200, copied, "own")
			w.wantFile(200, copied+"3", "more")
			w.bad(404, 30220, "GET", copied+"2", "")
		}
		w.good(202, "PATCH", base+"/document/archive/f", `{"_files":{"photo":null}}`)
		if list := field(t, w.good(200, "GET", base+"/document/archive/f", ""), "_files"); list.Len() != 0 {
			t.Errorf("_files is %s after the removal", list)
		}
	})
}

func TestEveryCopyOfAFileWarns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newFileWorld(t, api.Limits{})
		w.good(201, "PUT", photo, "secret")
		w.good(202, "POST", base+"/graph", `{"name":"g","edgeDefinitions":[{"collection":"e","from":["c"],"to":["c"]}]}`)
		list := `"_files":` + field(t, w.good(200, "GET", base+"/document/c/a", ""), "_files").String()
		doc := "{" + list + "}"
		const insert = "db.insert('c', {_files: db.get('c', 'a')._files})"
		w.deploy("plain", "export default (_, db) => { "+insert+" }")
		w.deploy("query", "export default (_, db) => { db.query(`INSERT {_files: DOCUMENT('c/a')._files} INTO c`) }")
		w.deploy("action", "export default (_, db) => { db.transaction(() => { "+insert+" }) }", `,"action":true`)
		w.deploy("whole", "export default (_, db, {files}) => { files.put('c', "+insert+"._key, 'photo', 'secret') }")
		transaction := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["c"]}}`), "result.id").Str()
		for _, c := range []struct {
			request, body string
			inHeader      bool
			header        []string
		}{
			{request: "POST /document/c", body: doc},
			{request: "POST /document/c", body: doc, header: []string{"Idempotency-Key", "the-same-copy-twice"}},
			{request: "POST /document/c", body: doc, header: []string{"Idempotency-Key", "the-same-copy-twice"}},
			{request: "POST /document/c", body: doc, header: []string{"x-gdn-trxid", transaction}},
			{request: "POST /document/c?silent=true", body: doc, inHeader: true},
			{request: "POST /document/c", body: "[{}," + doc + "]"},
			{request: "POST /document/c?transaction=all", body: "[" + doc + "]"},
			{request: "POST /document/c?silent=true", body: "[" + doc + "]", inHeader: true},
			{request: "PATCH /document/c/b", body: doc},
			{request: "PUT /document/c/b", body: doc},
			{request: "POST /graph/g/vertex/c", body: doc},
			{request: "POST /batch/atomic", body: `{"operations":[{"op":"insert","collection":"c","document":` + doc + `}]}`},
			{request: "POST /import?collection=c", body: doc},
			{request: "POST /transaction", body: `{"action":"function () { const c = require('internal').db.c; c.insert({_files: c.document('a')._files}) }"}`},
			{request: "POST /functions/plain/call", inHeader: true},
			{request: "POST /functions/query/call", inHeader: true},
			{request: "POST /functions/action/call", inHeader: true},
		} {
			method, path, _ := strings.Cut(c.request, " ")
			got := w.call(method, base+path, c.body, c.header...)
			text := got.body
			if c.inHeader {
				text = got.header.Get(warningHeader)
			}
			if got.status >= 300 || !strings.Contains(text, api.LacksFilesWarning) {
				t.Errorf("%s %v gives %d %s", c.request, c.header, got.status, got.body)
			}
		}
		for _, name := range []string{"plain", "query", "action"} {
			if got := w.good(200, "GET", base+"/functions/"+name+"/logs", "").String(); !strings.Contains(got, api.LacksFilesWarning) {
				t.Errorf("the log of %s is %s", name, got)
			}
		}
		if got := w.call("POST", base+"/functions/whole/call", ""); got.status != 200 || got.header.Get(warningHeader) != "" {
			t.Errorf("a copy with its bytes gives %d %v %s", got.status, got.header, got.body)
		}

		conflict := func() value.Value { return field(t, w.good(200, "GET", base+"/conflicts", ""), "result").Items()[0] }
		if got := conflict(); field(t, got, "original").Str() != "c/a" || field(t, got, "lost.location").Str() != field(t, got, "kept.location").Str() {
			t.Errorf("the conflict is %s", got)
		}
		w.good(202, "DELETE", base+"/document/c/a", "")
		if _, named := conflict().Get("original"); named {
			t.Error("the conflict names a removed original")
		}
	})
}
