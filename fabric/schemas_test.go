package fabric_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// withSchema returns the collection options that declare a JSON Schema.
func withSchema(t testing.TB, text string) map[string]string {
	t.Helper()
	schema, err := fabric.ParseSchema(parse(t, text))
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"schema": schema}
}

// A write is validated only at the location that accepts it. Other locations apply it regardless of their current schema.
func TestJSONSchemaIsCheckedOnlyAtWritingLocation(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil))
	a.join(b)
	a.must(fabric.NewWrite(fabric.Insert, "c", "x", parse(t, `{"m":1}`)))
	b.mustSchema(fabric.SetProperties("c", fabric.Properties{Extra: withSchema(t, `{"rule":{"required":["n"]}}`)}))
	exchange([]*replica{a, b})
	for _, r := range []*replica{a, b} {
		if _, err := r.try(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "c", "y", value.Object())}}); fabric.CodeOf(err) != fabric.SchemaViolated {
			t.Errorf("%s: %v for a write after the schema", r.name, err)
		}
		if got := r.text("c", "x"); got != `{"m":1}` {
			t.Errorf("%s has %s", r.name, got)
		}
	}
}

// A schema that this version cannot parse blocks writes instead of being ignored.
func TestUnreadableSchemaRefusesWrites(t *testing.T) {
	t.Parallel()
	a := newReplica(t, "a", 1)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Extra: map[string]string{"schema": `{"rule":{},"level":"later"}`}}, nil))
	write := fabric.NewWrite(fabric.Insert, "c", "x", value.Object())
	if _, err := a.try(fabric.Transaction{Writes: []fabric.Write{write}}); fabric.CodeOf(err) != fabric.SchemaInvalid || !strings.Contains(err.Error(), "set another one") {
		t.Errorf("%v", err)
	}
	a.mustSchema(fabric.SetProperties("c", fabric.Properties{Extra: withSchema(t, `null`)}))
	a.must(write)
}

// CRDT declarations with wildcards or array indexes in their paths are refused with a suggested path.
func TestWildcardDeclarations(t *testing.T) {
	t.Parallel()
	a := newReplica(t, "a", 1)
	a.found()
	counter, count := parse(t, `{"type":"counter"}`), 0
	for path, want := range map[string]string{
		"lines[*].qty": "lines.apple.qty", "a.lines[0]": "a.lines.apple", "lines.*.qty": "lines.apple.qty", "`*`": "apple", "a.[*]": "a.apple", "size[cm]": "", "a*b": "",
	} {
		count++
		err := a.schema(fabric.CreateCollection(fabric.CollectionSpec{Name: fmt.Sprint("c", count), Type: fabric.DocumentCollection}, map[string]value.Value{path: counter}))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
