package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestFunctionKeepsLargeIntegers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const a, b, c = "1234567890123456789", "1234567890123456790", "-9007199254740993" // a and b round to the same number
		const content = `"id":` + a + `,"list":[` + b + `,` + a + `],"next":` + b + `,"sub":{"n":` + c + `}`
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"k",`+content+`}`)
		w.good(200, "POST", base+"/kv/pairs", "")
		w.good(202, "POST", base+"/streams/out", "")
		w.deploy("touch", `export default (event, db, { kv }) => {
  const doc = db.get('c', 'k')
  db.replace('c', 'k', {...doc, touched: typeof doc.id})
  kv.set('pairs', 'n', event.n)
  db.publish('out', [kv.get('pairs', 'n'), doc.sub.n])
  return db.query('FOR n IN @list RETURN {n}', {list: doc.list})
}
export const same = v => v`)
		if got := w.callFunction("touch", `{"n":9223372036854775807}`); got != `[{"n":`+b+`},{"n":`+a+`}]` {
			t.Errorf("the reply is %s", got)
		}
		if got := w.good(200, "GET", base+"/document/c/k", "").String(); !strings.Contains(got, content+`,"touched":"number"`) {
			t.Errorf("the document is %s", got)
		}
		if got := w.awaitMessages("out", 1)[0]; got != `[9223372036854775807,`+c+`]` {
			t.Errorf("the message is %s", got)
		}
		if got := w.rowsOf(`RETURN touch::same(` + a + `)`); !strings.Contains(got, a) {
			t.Errorf("a query gets %s", got)
		}
	})
}
