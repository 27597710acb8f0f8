package http_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// The optimizer must not move a function call ahead of the condition that excludes the rows for which the function throws.
func TestFunctionCallsAreNotHoistedAboveFilters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		w.good(202, "POST", base+"/document/orders", `[{"_key":"a","net":10},{"_key":"b","net":20},{"_key":"c","net":10}]`)
		w.deploy("shop", `export function price(net) {
  if (net === 20) throw new RangeError('20')
  return net
}`)
		for text, want := range map[string]string{
			`FOR o IN orders FILTER o.net < 20 FILTER shop::price(o.net) > 0 RETURN 1`:                                                  "[1,1]",
			`FOR o IN orders FILTER o.net < 20 && shop::price(o.net) > 0 RETURN 1`:                                                      "[1,1]",
			`FOR o IN orders FILTER o.net < 20 SORT shop::price(o.net) RETURN 1`:                                                        "[1,1]",
			`FOR o IN orders FOR n IN [1, 2] FILTER n * o.net < 20 FILTER shop::price(o.net) > 0 RETURN 1`:                              "[1,1]",
			`FOR o IN orders FILTER o.net > 100 LET x = shop::price(20) RETURN x`:                                                       "[]",
			`FOR o IN orders FOR n IN [1, 2] FILTER n * o.net < 20 LET x = shop::price(o.net) RETURN x`:                                 "[10,10]",
			`FOR o IN orders FILTER o.net > 100 FILTER shop::price(20) > 0 RETURN 1`:                                                    "[]",
			`FOR o IN orders FOR p IN orders FILTER o.net == 10 && p._key == o._key FILTER shop::price(p.net) > 0 RETURN 1`:             "[1,1]",
			`FOR o IN orders FOR p IN orders FILTER p.net == o.net FILTER o.net == 10 && shop::price(p.net) > 0 RETURN 1`:               "[1,1,1,1]",
			`FOR o IN orders COLLECT net = o.net WITH COUNT INTO n FILTER n > 1 FILTER shop::price(net) > 0 RETURN n`:                   "[2]",
			`FOR o IN orders SORT o._key LIMIT 1 FILTER shop::price(o.net) > 0 RETURN 1`:                                                "[1]",
			`FOR o IN orders FILTER o.net < 20 LET x = (FOR p IN orders FILTER p._key == o._key RETURN shop::price(p.net)) RETURN x[0]`: "[10,10]",
		} {
			got := w.call("POST", base+"/cursor", value.Object(value.Member{Name: "query", Value: value.String(text)}).String())
			if got.status != 201 || !strings.Contains(got.body, `"result":`+want) {
				t.Errorf("%s: %d %s, want %s", text, got.status, got.body, want)
			}
		}
	})
}

// An error that a script throws is reported as a function failure, whatever its code property says.
func TestScriptErrorsAreFunctionFailures(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, code := range []string{`"no-money"`, `402`, `"internal"`} {
			body := value.Object(value.Member{Name: "action", Value: value.String(`() => { throw Object.assign(new Error("too little"), { code: ` + code + ` }) }`)}).String()
			if got := w.bad(422, 30072, "POST", base+"/transaction", body).String(); !strings.Contains(got, "too little") {
				t.Errorf("code %s: %s", code, got)
			}
		}
	})
}

// At the limit of user-defined query functions, one can still be replaced, but none added.
func TestQueryFunctionLimitAllowsReplacement(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", base+"/aqlfunction", `{"name":"shop::price","code":"x => x"}`)
		var others fabric.Transaction
		for n := range function.MaxFunctions - 1 {
			name := fmt.Sprintf("other::f%d", n)
			others.Writes = append(others.Writes, fabric.NewWrite(fabric.Upsert, "_queryfunctions", name, value.Object(value.Member{Name: "name", Value: value.String(name)})))
		}
		if _, err := w.fabric("_system").Commit(t.Context(), others); err != nil {
			t.Fatal(err)
		}
		w.good(200, "POST", base+"/aqlfunction", `{"name":"shop::Price","code":"x => 2 * x"}`)
		w.bad(400, 10, "POST", base+"/aqlfunction", `{"name":"shop::more","code":"x => x"}`)
	})
}
