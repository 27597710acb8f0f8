package fn_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func TestTokensWarnsOnlyWhereItCanLookAnalyzersUp(t *testing.T) {
	t.Parallel()
	for _, analyzers := range []fn.Analyzers{nil, rows.Searches(nil)} {
		warned, failed := false, false
		c := &fn.Context{Analyzers: analyzers, Warn: func(n int, _ string) { warned = n == fn.WarnArgumentType }, Fail: func(error) { failed = true }}
		got := fn.Call(c, "TOKENS", []value.Value{value.String("a"), value.String("klingon")})
		if !got.IsNull() || failed != (analyzers == nil) || warned == failed {
			t.Errorf("with %T: got %s, warned %t, failed %t", analyzers, got, warned, failed)
		}
	}
}
