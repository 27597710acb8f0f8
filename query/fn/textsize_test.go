package fn

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// Pipelines, checks and circuits have such a context.
func TestConversionsAreBoundedWithoutFits(t *testing.T) {
	t.Parallel()
	shared := value.LazyObject([]byte(`{"a":"` + strings.Repeat("x", 1<<20) + `"}`))
	for range 60 {
		shared = value.Array(shared, shared)
	}
	for _, name := range []string{"TO_STRING", "JSON_STRINGIFY", "CONCAT", "HASH"} {
		var failed error
		Call(&Context{Fail: func(err error) { failed = err }}, name, []value.Value{shared})
		if failed == nil {
			t.Errorf("%s was not refused", name)
		}
	}
}
