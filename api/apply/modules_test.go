package apply

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

const bundledFunction = `{"code": "export default 1", "sourceMap": "{\"version\":3,\"mappings\":\"\"}", "modules": ["m"]}`

func (w *fixture) withModule(code string) Request {
	return w.declare(fmt.Sprintf(`{"modules": {"m": {"code": %q}}, "functions": {"f": %s, "g": %[2]s}}`, code, bundledFunction))
}

// wantModuleCopies counts the stored copies of a module's code.
func (w *fixture) wantModuleCopies(code string, want int) {
	w.t.Helper()
	v, got := w.fabric.View(), 0
	defer func() { _ = v.Close() }()
	w.must(v.Each(reserved.FunctionCode, "", false, func(d fabric.Document) bool {
		if strings.HasPrefix(d.Key, "@code:"+function.NewModule(code, "").Digest+":") && string(d.Text) == `{"text":"`+code+`"}` {
			got++
		}
		return true
	}))
	if got != want {
		w.t.Errorf("%q has %d copies, want %d", code, got, want)
	}
}

func TestSharedModulesAreStoredOnceUntilUnused(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	collect := func(after time.Duration, stable bool) {
		w.must(function.CollectModules(t.Context(), w.fabric, w.service.Now()+after.Milliseconds(), func(clock.Vector) bool { return stable }))
	}
	w.must(errorOf(w.apply(w.withModule("one"))))
	w.wantUnchanged(w.withModule("one"))
	w.must(errorOf(w.apply(w.withModule("two"))))
	if drift := w.status().Drift; len(drift) > 0 {
		t.Error(drift)
	}
	collect(2*time.Hour, true)
	_, _, err := function.RollBack(t.Context(), w.fabric, "f", "", w.service.Now())
	w.must(err)
	w.wantModuleCopies("one", 1)
	w.wantUnchanged(Request{Definition: valueOf(w.pull())})

	w.must(errorOf(w.apply(w.declare(`{}`))))
	w.must(errorOf(w.apply(w.withModule("two"))))
	w.wantModuleCopies("two", 2) // another location may be removing the retired copy
	collect(0, true)
	collect(2*time.Hour, false)
	w.wantModuleCopies("one", 1)
	collect(2*time.Hour, true)
	w.wantModuleCopies("one", 0)
	w.wantUnchanged(w.withModule("two"))
	w.must(errorOf(w.apply(Request{Rollback: 1})))
	w.wantModuleCopies("one", 1)
	w.wantUnchanged(w.withModule("one"))
}

func TestSharedModulesAreChecked(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for text, want := range map[string]string{
		`{"functions": {"f": ` + bundledFunction + `}}`:                                                    `"m" is not declared`,
		`{"modules": {"m": {"code": "1"}}}`:                                                                "no function uses",
		`{"modules": {"m": {"code": "1", "sourceMap": "x"}}, "functions": {"f": ` + bundledFunction + `}}`: "version 3",
		`{"modules": {"m": {"code": "1"}}, "functions": {"f": {"code": "1", "modules": ["m"]}}}`:           "set sourceMap",
		`{"functions": {"f": {"code": "1", "sourceMap": "x"}}}`:                                            "version 3",
	} {
		if got := fmt.Sprint(w.diff(w.declare(text)).Problems); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	changes, err := w.apply(w.withModule("async c => c.timers.after(1)"))
	if _, ok := w.fabric.Collection("f-timers"); !ok || !strings.Contains(string(encode(changes)), "is not strict") {
		t.Errorf("the code of the module was not searched: %s, %v", encode(changes), err)
	}
}
