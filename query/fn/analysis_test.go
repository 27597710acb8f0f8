package fn_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func TestHighlightTakesArraysAndNamesWrongArguments(t *testing.T) {
	t.Parallel()
	var warning string
	c := &fn.Context{Warn: func(_ int, message string) { warning = message }}
	tea, number := value.String("tea"), value.Int(1)
	got := fn.Call(c, "HIGHLIGHT", []value.Value{value.Array(tea, value.Null()), tea})
	if !value.Equal(got, value.Array(value.String("<mark>tea</mark>"), value.Null())) || warning != "" {
		t.Errorf("got %s, warning %q", got, warning)
	}
	for name, args := range map[string][]value.Value{"text": {value.Array(number), tea}, "input": {tea, number}, "options": {tea, tea, number}} {
		if got := fn.Call(c, "HIGHLIGHT", args); !got.IsNull() || !strings.Contains(warning, name+" must be") {
			t.Errorf("%s: got %s, warning %q", name, got, warning)
		}
	}
}

func TestTokensWarnsOfAnUnknownAnalyzer(t *testing.T) {
	t.Parallel()
	for _, analyzers := range []fn.Analyzers{nil, rows.Searches(nil)} {
		warned, failed := false, false
		c := &fn.Context{Analyzers: analyzers, Warn: func(n int, _ string) { warned = n == fn.WarnArgumentType }, Fail: func(error) { failed = true }}
		got := fn.Call(c, "TOKENS", []value.Value{value.String("a"), value.String("klingon")})
		if !got.IsNull() || failed || !warned {
			t.Errorf("with %T: got %s, warned %t, failed %t", analyzers, got, warned, failed)
		}
	}
}
