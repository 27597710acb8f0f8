package fabric_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// With onConflict child, the concurrent removal of a parent hides its children (orphans). An orphan could reappear after
// another document has taken its unique values, so a collection cannot combine that rule with unique keys, in either order.
func TestUniqueKeysCannotBeCombinedWithOnConflictChild(t *testing.T) {
	t.Parallel()
	const unique, child, parent = `{"unique":[["email"]]}`, `{"reference":{"team":{"collection":"teams","onConflict":"child"}}}`, `{"reference":{"shop":"shops"}}`
	r := newReplica(t, "a", 1)
	r.found()
	r.mustSchema(collectionOf("teams"))
	r.mustSchema(collectionOf("shops"))
	refused := func(err error) {
		t.Helper()
		if fabric.CodeOf(err) != fabric.BadArgument || !strings.Contains(err.Error(), "Leave out onConflict") {
			t.Errorf("unique keys and onConflict child: %v", err)
		}
	}
	both := schema.Promises{Owner: r.self, Unique: [][]string{{"email"}}, Reference: []schema.Reference{{Field: "team", Collection: "teams", HideChild: true}}}
	refused(r.schema(fabric.CreateCollection(fabric.CollectionSpec{Name: "both", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPromises: both.Text()}}, nil)))
	for _, c := range []struct{ name, first, second string }{{"keys", unique, child}, {"orphans", child, unique}} {
		r.mustSchema(collectionOf(c.name))
		if err := r.declare(c.name, "false", c.first); err != nil {
			t.Fatal(err)
		}
		refused(r.declare(c.name, "false", c.second))
	}
	r.mustSchema(collectionOf("users"))
	for _, text := range []string{unique, parent} {
		if err := r.declare("users", "false", text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
