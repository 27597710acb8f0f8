package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestPipelineScriptsRunInTheSandbox(t *testing.T) {
	testnet.RunWithEndlessScripts(t, func(t *testing.T) {
		w := newWorld(t)
		program := func(body string) string {
			return value.String(`define function change[javascript] return string {` + body + `};
			CREATE STREAM s (v STRING); INSERT INTO out SELECT change(v, 2) AS v FROM s;`).String()
		}
		if got := w.call("PUT", base+"/pipelines/p", `{"text":`+program(`return 1 +;`)+`}`); got.status != 400 || !strings.Contains(string(got.body), "SyntaxError") {
			t.Errorf("a function with a syntax error: %d %s", got.status, got.body)
		}
		text := program(`undeclared = data[0];
		if (undeclared == 'throw') { throw new Error('no } here') }
		while (undeclared == 'loop') {}
		if (undeclared == 'grow') { new ArrayBuffer(1 << 30) }
		if (undeclared != 'none') { return undeclared.repeat(data[1]) }`)
		trial := w.good(200, "POST", base+"/pipelines/try", `{"text":`+text+`,"messages":[
		{"value":{"v":"throw"}},{"value":{"v":"loop"}},{"value":{"v":"grow"}},{"value":{"v":"none"}},{"value":{"v":"a"}}]}`).String()
		for _, want := range []string{"no } here", "memory", `{"v":null}`, `{"v":"aa"}`} {
			if !strings.Contains(trial, want) || strings.Count(trial, "the function change: ") != 3 {
				t.Errorf("want three faults and %s in %s", want, trial)
			}
		}
		w.good(200, "PUT", base+"/pipelines/p", `{"text":`+text+`}`)
		w.publishValues("s", `{"v":"throw"}`, `{"v":"b"}`)
		for stream, want := range map[string]string{"out": `{"v":"bb"}`, "p-faults": "no } here"} {
			if got := w.good(200, "GET", base+"/streams/"+stream+"/messages?after=earliest&wait=60", "").String(); !strings.Contains(got, want) {
				t.Errorf("%s has %s, want %s", stream, got, want)
			}
		}
	})
}
