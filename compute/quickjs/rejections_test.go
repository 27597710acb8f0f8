package quickjs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

func TestUnhandledRejectionsAreLogged(t *testing.T) {
	t.Parallel()
	const code = `const fail = async () => { throw new TypeError('lost') }
const many = () => Array.from({length: 30}, fail)
const cases = {
  ignored() { fail() },
  late() { Promise.resolve().then(fail) },
  plain() { Promise.reject('a text') },
  unprintable() { const e = new Error(); Object.defineProperty(e, 'message', {get() { throw e }}); Promise.reject(e) },
  async caught() { const p = fail(); await null; try { await p } catch {} },
  async settled() { await Promise.allSettled(many()) },
  async last() { await Promise.allSettled(many().slice(0, -1)) },
}
export default name => cases[name]()`
	i, err := load(t, code, quickjs.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{{"ignored", "TypeError: lost (line 1"}, {"caught"}, {"late", "TypeError: lost"}, {"plain", "a text"},
		{"unprintable", "cannot be shown"}, {"last", "not kept: 1"}, {"settled"}} {
		r, err := i.Call(t.Context(), []byte(`"`+c[0]+`"`), &host{})
		logged := len(r.Logs) == 1 && r.Logs[0].Level == "error" && strings.Contains(r.Logs[0].Text, c[1])
		if err != nil || c[1] == "" && len(r.Logs) > 0 || c[1] != "" && !logged {
			t.Errorf("%s: %v, logged %v, want %q", c[0], err, r.Logs, c[1])
		}
	}
}
