package api

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// restoreAt puts the value of a write that lost a conflict back into a document, and keeps the other fields.
func TestRestoreAt(t *testing.T) {
	t.Parallel()
	parse := func(text string) value.Value {
		v, err := value.Parse([]byte(text), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	for name, c := range map[string]struct{ now, path, lost, want string }{
		"a field":            {`{"a":1,"b":2}`, "a", `7`, `{"a":7,"b":2}`},
		"below an object":    {`{"a":{"x":1,"y":2}}`, "a.x", `7`, `{"a":{"x":7,"y":2}}`},
		"where none is left": {`{"a":3}`, "a.x", `7`, `{"a":{"x":7}}`},
		"an object, whole":   {`{"a":{"x":1,"y":2}}`, "a", `{"x":7}`, `{"a":{"x":7}}`},
		"a removal":          {`{"a":{"x":1,"y":2}}`, "a.x", "", `{"a":{"y":2}}`},
		"a removal again":    {`{"b":1}`, "a.x", "", `{"b":1}`},
		"the document":       {`{"a":1}`, "", `{"b":2}`, `{"b":2}`},
	} {
		path, err := value.ParsePath(c.path)
		if err != nil {
			t.Fatal(err)
		}
		side := fabric.ConflictSide{Present: c.lost != ""}
		if side.Present {
			side.Value = parse(c.lost)
		}
		if got := string(value.AppendJSON(nil, restoreAt(parse(c.now), path, &side))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	partial := fabric.ConflictSide{Present: true, Partial: true, Value: parse(`{"x":7}`)}
	if got := string(value.AppendJSON(nil, restoreAt(parse(`{"a":{"x":1,"y":2}}`), value.Path{"a"}, &partial))); got != `{"a":{"x":7,"y":2}}` {
		t.Errorf("a part of an object: %s", got)
	}
}
