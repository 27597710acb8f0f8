package feedfilter

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A feed reports a removal when a document that the caller has seen is deleted or becomes hidden, even if it changed in
// between. The removal never carries the hash of hidden content.
func TestFilterReportsRemovalOfVisibleDocuments(t *testing.T) {
	t.Parallel()
	role, err := policy.ParseRole(value.Lazy([]byte(`{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)))
	if err != nil {
		t.Fatal(err)
	}
	rights, err := policy.Make([]policy.Role{role}, value.Lazy([]byte(`{"user":"ann"}`)))
	if err != nil {
		t.Fatal(err)
	}
	p := New(rights, true)
	for i, step := range []struct{ kind, document, want string }{
		{"write", `{"owner":"bob"}`, ""}, {"remove", "", ""},
		{"write", `{"owner":"ann"}`, "write"}, {"write", "", ""}, {"write", `{"owner":"bob"}`, "remove"}, {"write", `{"owner":"bob"}`, ""},
		{"write", `{"owner":"ann"}`, "write"}, {"write", "", ""}, {"remove", "", "remove"}, {"expire", "", ""},
	} {
		ch := fabric.FeedChange{Type: step.kind, Collection: "orders", Key: "k", Rev: fabric.FormatRev(clock.Stamp{Time: 9, Origin: 1}, 77), Operations: []fabric.Operation{{Type: "insert"}}}
		if step.document != "" {
			ch.Document = []byte(step.document)
		}
		got := ""
		if p.Apply(&ch) {
			got = ch.Type
		}
		_, hash, ok := fabric.ParseRev(ch.Rev)
		if got != step.want || got == "remove" && (hash != 0 || !ok || ch.Document != nil) || ch.Operations != nil && got != "" || strings.Contains(string(ch.Document), "bob") && got != "" {
			t.Errorf("step %d, %s %s: reported as %q with %s, want %q", i, step.kind, step.document, got, ch.Rev, step.want)
		}
	}
}
