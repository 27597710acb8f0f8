package http_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// applyToEnd applies the application definition with the given JSON members, following continuation tokens. The last reply must contain want.
func applyToEnd(w *world, members, want string) {
	w.t.Helper()
	for token := ""; ; {
		reply := w.call("POST", base+"/application/apply", `{"allowDestructive":true,"token":"`+token+`","definition":{`+members+`}}`)
		_, rest, more := strings.Cut(reply.body, `"token":"`)
		if token, _, _ = strings.Cut(rest, `"`); more && token != "" {
			continue
		}
		if !strings.Contains(reply.body, want) {
			w.t.Fatalf("got %.1000s, want %s", reply.body, want)
		}
		return
	}
}

func migrationJSON(name, language, code string) string {
	return fmt.Sprintf(`{"name":%q,"language":%q,"code":%s}`, name, language, value.String(code))
}

func wantQueryResult(w *world, query, want string) {
	w.t.Helper()
	if got := field(w.t, w.good(201, "POST", base+"/cursor", `{"query":"`+query+`"}`), "result").String(); got != want {
		w.t.Errorf("%s: got %s, want %s", query, got, want)
	}
}

const applyDone = `"done":true`

func TestMigrationGuideExamples(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		page, err := os.ReadFile("../../docs/apps/migrations.md")
		if err != nil {
			t.Fatal(err)
		}
		example := func(language string) string {
			_, rest, _ := strings.Cut(string(page), "```"+language+"\n")
			code, _, _ := strings.Cut(rest, "```")
			return migrationJSON(language, language, code)
		}
		w := newWorld(t)
		fill := migrationJSON("a", "c8ql", "FOR i IN 1..3 INSERT {name: 'Green Tea', price: 1.5} INTO products")
		for range 2 {
			applyToEnd(w, `"collections":{"products":{}},"migrations":[`+fill+","+example("c8ql")+","+example("js")+`]`, applyDone)
			wantQueryResult(w, "FOR d IN products COLLECT price = d.cents, slug = d.slug WITH COUNT INTO n RETURN [price, slug, n]", `[[150,"green-tea",3]]`)
		}
	})
}

func TestFailedMigrationContinuesWhenCorrected(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		apply := func(thirdBatch, want string) {
			t.Helper()
			code := "export default (n: number | null, db, context) => {\n db.insert('c', {n}); console.log('at', n)\n if (n === 2) { " + thirdBatch + " }\n return n < 3 ? n + 1 : null }"
			applyToEnd(w, `"collections":{"c":{}},"migrations":[`+migrationJSON("001", "ts", code)+`]`, want)
		}
		apply("throw new Error('no')", "001, batch 3: no (line 3")
		apply("db.insert('none', {})", "log: at 2")
		apply("return n", "the cursor does not advance")
		apply("context.timers.after(1, 1)", "a migration has no timers.after")
		apply("Promise.reject(new Error('lost'))", "migration-failed")
		wantQueryResult(w, "FOR d IN c SORT d.n RETURN d.n", "[null,1]")
		apply("", applyDone)
		apply("n++", "it was edited after it had run")
		wantQueryResult(w, "FOR d IN c SORT d.n RETURN d.n", "[null,1,2,3]")
	})
}

func TestSeedKeysAreInsertedOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		seed := func(documents, want string) {
			t.Helper()
			applyToEnd(w, `"collections":{"c":{},"kv":{"type":"keyvalue"}},"seed":{"kv":[{"_key":"a","value":1}],"c":[`+documents+`]}`, want)
		}
		seed(`{"_key":"a"},{"_key":"a"}`, "an earlier document has the _key")
		seed(`{"_key":"a","n":1},{"_key":"b","n":2}`, applyDone)
		wantQueryResult(w, "REMOVE 'a' IN c", "[]")
		wantQueryResult(w, "INSERT {_key: 'c', n: 3} INTO c", "[]")
		const more = `{"_key":"a","n":10},{"_key":"b","n":20},{"_key":"c","n":30},{"_key":"d","n":40}`
		seed(more, applyDone)
		wantQueryResult(w, "FOR d IN c SORT d._key RETURN d.n", "[2,3,40]")
		applyToEnd(w, "", applyDone)
		seed(more, applyDone)
		wantQueryResult(w, "FOR d IN c SORT d._key RETURN d.n", "[10,20,30,40]")
		wantQueryResult(w, "FOR d IN kv RETURN d.value", "[1]")
	})
}

// The first document fills a batch, and refers to one that sorts after it.
func TestSeedFollowsReferences(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		applyToEnd(w, `"collections":{"a":{"invariants":{"reference":{"to":"b"}}},"b":{}},`+
			`"seed":{"a":[{"_key":"1","to":"2","text":"`+strings.Repeat("x", 1<<20)+`"}],"b":[{"_key":"1"},{"_key":"2"}]}`, applyDone)
		w.expectCount("b", "2")
	})
}
