package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestFunctionOptionsAreStored(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const code = `export default () => 1`
		w.deploy("f", code, `,"strict":true,"action":true,"public":true,"tickets":["read"],"limits":{"streams":3}`)
		w.deploy("f", code, `,"runAs":"caller"`)
		got := w.good(200, "GET", base+"/functions/f", "").String()
		for _, want := range []string{`"strict":true`, `"action":true`, `"tickets":["read"]`, `"limits":{"streams":3}`, `"runAs":"caller"`} {
			if !strings.Contains(got, want) {
				t.Errorf("no %s in %s", want, got)
			}
		}
		for _, option := range []string{`"runAs":"root"`, `"public":true,"limits":{"stream":1}`, `"public":true,"limits":{"streams":-1}`, `"strict":1`, `"sourceMap":"{}"`,
			`"sourceMap":"{\"version\":3,\"mappings\":\"AAAA\"}"`} {
			w.good(400, "PUT", base+"/functions/f", `{"code":"`+code+`",`+option+`}`)
		}
	})
}

func TestBundleErrorsNameTheUsersFile(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const sourceMap = `{"version":3,"sources":["node_modules/p/index.js","lib/seats.ts"],"mappings":"AAAA;ACMA;AACA"}`
		w.deploy("f", `function fail() { throw new Error('no') }
export default function (event) { if (event.fail) fail()
  Promise.reject(new Error('late')) }`, `,"sourceMap":`+value.String(sourceMap).String())
		w.callFunction("f", `{}`)
		got := w.good(422, "POST", base+"/functions/f/call", `{"fail":true}`).String() + w.good(200, "GET", base+"/functions/f/logs", "").String()
		for _, want := range []string{"no (lib/seats.ts, line 7, column 1)", "node_modules/p/index.js:1:1", "late (lib/seats.ts:8:1)"} {
			if !strings.Contains(got, want) {
				t.Errorf("no %s in %s", want, got)
			}
		}
		if got := field(t, w.good(200, "GET", base+"/functions/f", ""), "result.sourceMap").Str(); got != sourceMap {
			t.Errorf("the source map is %s", got)
		}
		w.good(200, "DELETE", base+"/functions/f", "")
	})
}
