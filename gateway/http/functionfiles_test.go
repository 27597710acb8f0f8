package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testrace"
)

func TestFilesInFunctions(t *testing.T) {
	testrace.Exclude(t, "its large files would exceed the time limit of a function")
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"p","files":{"types":["application/*","text/plain"]}}`)
		const action, reader = `,"action":true`, `,"roles":["read"]`
		check := func(options, code, want string) {
			t.Helper()
			w.deploy("f", "export default (event, db, { files }) => { try { "+code+" } catch (e) { return `${e.code}: ${e.message}` } }", options)
			if got := w.callFunction("f", "{}"); !strings.Contains(got, want) {
				t.Errorf("%s gives %s, want %s", code, got, want)
			}
		}
		check("", `db.insert('p', {_key: 'k'}); files.put('p', 'k', 'a', new Uint8Array([0, 255, 7])); return [...files.get('p', 'k', 'a', {offset: 1})]`, "[255,7]")
		check("", `return [files.get('p', 'k', 'b'), files.get('p', 'none', 'a'), files.get('p', 'k', 'a', {offset: 9}).length]`, "[null,null,0]")
		check(action, `db.transaction(() => { files.put('p', 'k', 'a', 'other'); throw new Error('undone') })`, "undone")
		check(reader, `files.put('p', 'k', 'a', 'other')`, "forbidden")
		check(reader, `files.remove('p', 'k', 'a')`, "forbidden")
		check(reader, `return [...files.get('p', 'k', 'a')]`, "[0,255,7]")
		w.caller("picky", `{"collections":{"p":["read"]},"rows":{"p":"d.open == true"}}`)
		check(`,"roles":["picky"]`, `return [files.get('p', 'k', 'a'), files.link('p', 'k', 'a')]`, "[null,null]")
		check("", `files.put('p', 'k', 'b', '', {type: 'text/html'})`, "file-type")
		check("", `return [['30 €', 'text/plain'], ['', 'text/plain;Charset=us-ascii'], [new Uint8Array(1), 'text/plain'], ['1', 'application/json']]
		.map(([data, type]) => files.put('p', 'k', 'b', data, {type}).type).join('|')`, "text/plain; charset=utf-8|text/plain; charset=us-ascii|text/plain|application/json")
		check("", `files.put('p', 'none', 'b', '')`, "document-not-found")
		check(action, `files.put('p', 'k', 'b', new Uint8Array(2 << 20)); return files.get('p', 'k', 'b').length`, "2097152")
		check("", `files.put('p', 'k', 'b', new Uint8Array(5 << 20))`, "let a client upload")
		w.good(201, "PUT", base+"/files/p/k/long", strings.Repeat("x", 4<<20)+"y")
		check("", `files.get('p', 'k', 'long')`, "read parts")
		check("", `const data = files.get('p', 'k', 'long', {offset: 1}); return [data.length, data.at(-1)]`, "[4194304,121]")
		check(`,"runAs":"caller"`, `files.link('p', 'k', 'a')`, "forbidden")
		for _, options := range []string{"", reader} {
			w.good(201, "PUT", base+"/files/p/k/b", "linked")
			check(options, `return files.link('p', 'k', 'b').url`, "link=")
			link := strings.Trim(w.callFunction("f", "{}"), `"`)
			if got := w.call("GET", link, "", "Authorization", ""); got.body != "linked" {
				t.Errorf("the link gives %s", got.body)
			}
		}
	})
}
