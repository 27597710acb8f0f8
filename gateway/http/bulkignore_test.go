package http_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestAtomicInsertsIgnoreExistingKeys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const rows = `[{"_key":"a","n":2},{"_key":"b","n":2},{"_key":"b","n":3},{"n":2}]`
		w := newRegionWorld(t)
		for _, name := range []string{"plain", "repeated", "joined", "restricted", "strong", "placed"} {
			options := map[string]string{"strong": `,"strong":true`, "placed": `,"placement":{"here":["eu"]}`}[name]
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"`+options+`}`)
			rev := field(t, w.good(202, "POST", base+"/document/"+name, `{"_key":"a","n":1}`), "_rev").Str()
			var header []string
			switch name {
			case "repeated":
				header = []string{"Idempotency-Key", "k"}
			case "joined":
				_, header = w.begin(`{"collections":{"write":["joined"]}}`)
			case "restricted":
				header = w.caller(name, `{"fabric":["read","write"],"rows":{"restricted":"d.n > 0"}}`)
			}
			importRows := func() {
				got := w.good(201, "POST", base+"/import?complete=true&onDuplicate=ignore&collection="+name, rows, header...)
				if counts := fmt.Sprint(field(t, got, "created"), field(t, got, "ignored"), field(t, got, "updated")); counts != "2 2 0" {
					t.Errorf("%s: %s, want 2 created and 2 ignored", name, got)
				}
			}
			if importRows(); name == "repeated" {
				importRows()
				header = nil
			}
			got := w.good(202, "POST", base+"/document/"+name+"?transaction=all&overwriteMode=ignore&returnNew=true", rows, header...).Items()
			if field(t, got[0], "_rev").Str() != rev || field(t, got[0], "new.n").Digits() != "1" || field(t, got[2], "new.n").Digits() != "2" ||
				keysOf(got[0]) != "_id _key _rev ignored new" || keysOf(got[3]) != "_id _key _rev new" {
				t.Errorf("%s: %s", name, got)
			}
		}
		w.good(200, "POST", base+"/collection", `{"name":"people","placement":{"by":"region"}}`)
		w.use(w.outsider) // a location that does not store the region eu
		w.expectReply(`"ignored":1`, `POST /import?complete=true&onDuplicate=ignore&collection=people [{"_key":"a","region":"eu"},{"_key":"a","region":"eu"}]`)
	})
}

func TestRestrictedInsertsIgnoreARepeatedKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		header := append(w.caller("rows", `{"fabric":["read","write"],"rows":{"c":"d.n > 0"}}`), "Idempotency-Key", "k")
		const target, rows = base + "/document/c?transaction=all&overwriteMode=ignore&returnOld=true", `[{"_key":"a","n":1},{"_key":"a","n":2}]`
		if got := w.good(202, "POST", target, rows, header...).Items(); field(t, got[1], "old._rev").Str() != field(t, got[0], "_rev").Str() {
			t.Errorf("the old document lacks the committed revision: %s", got)
		}
		if got := w.good(202, "POST", target, rows, header...).Items(); keysOf(got[0]) != "_id _key _rev" || field(t, got[1], "ignored").String() != "true" {
			t.Errorf("the retry: %s", got)
		}
	})
}

func TestAtomicInsertsDoNotShowHiddenDocuments(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"a","n":0}`)
		for name, role := range map[string]string{"rows": `{"fabric":["read","write"],"rows":{"c":"d.n > 0"}}`, "writer": `{"collections":{"c":["write"]}}`} {
			w.bad(409, 1210, "POST", base+"/document/c?transaction=all&overwriteMode=ignore&returnOld=true", `[{"n":1},{"_key":"a","n":1}]`, w.caller(name, role)...)
		}
		w.expectCount("c", "1")
	})
}
