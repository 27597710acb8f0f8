package pipeline

import (
	"strings"
	"testing"
)

// Stored windows are identified by the text of their expressions.
func TestNormalisedArgumentsKeepTheirText(t *testing.T) {
	t.Parallel()
	textOf := func(typeName, path string) string {
		p, err := Read("CREATE STREAM s (doc OBJECT, k STRING); INSERT INTO o SELECT convert(json:getObject(doc, " + path + "), " + typeName + ") AS v FROM s")
		if err != nil {
			t.Fatal(err)
		}
		return Text(p.Queries[0].Select[0].Expr)
	}
	want := strings.NewReplacer(`"float"`, `"text"`, `"member"`, "k").Replace(textOf("'float'", "'member'"))
	if got := textOf("'text'", "k"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
