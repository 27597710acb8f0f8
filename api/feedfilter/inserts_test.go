package feedfilter

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A write counts as an insert when it makes the document visible to the reader of the feed, even if the document existed before.
func TestInsertsFollowTheViewOfTheReader(t *testing.T) {
	t.Parallel()
	role, err := policy.ParseRole(value.Lazy([]byte(`{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)))
	if err != nil {
		t.Fatal(err)
	}
	ann, err := policy.Make([]policy.Role{role}, value.Lazy([]byte(`{"user":"ann"}`)))
	if err != nil {
		t.Fatal(err)
	}
	none, hers, his := []byte{}, []byte(`{"owner":"ann"}`), []byte(`{"owner":"bob"}`)
	type step struct {
		kind             string
		before, document []byte // nil if the changelog has forgotten it
		want             string
	}
	for name, c := range map[string]struct {
		filter *Filter
		steps  []step
	}{
		"up to date": {New(nil, false), []step{{"write", none, his, "insert"}, {"write", his, hers, "write"}, {"remove", hers, nil, "remove"}, {"write", none, his, "insert"}}},
		"behind": {New(nil, false), []step{{"write", none, nil, ""}, {"write", nil, nil, ""}, {"write", nil, his, "insert"}, {"write", nil, nil, ""},
			{"write", nil, hers, "write"}, {"expire", nil, nil, "expire"}}},
		"restricted":                 {New(ann, false), []step{{"write", none, his, ""}, {"write", his, hers, "insert"}, {"write", hers, hers, "write"}, {"write", hers, his, "remove"}}},
		"restricted, from the start": {New(ann, true), []step{{"write", none, nil, ""}, {"write", hers, hers, "insert"}, {"write", nil, hers, "write"}}},
	} {
		inserts := NewInserts(c.filter, false)
		for i, s := range c.steps {
			ch, got := fabric.FeedChange{Type: s.kind, Collection: "orders", Key: "k", Before: s.before, Document: s.document}, ""
			if visible, effect := inserts.Apply(&ch); effect == Insert {
				got = "insert"
			} else if visible {
				got = ch.Type
			}
			if got != s.want {
				t.Errorf("%s, step %d: %q, want %q", name, i, got, s.want)
			}
		}
		if err := c.filter.Err(); err != nil || len(inserts.filter.memory.pending) > 0 {
			t.Errorf("%s: %v, and %d inserts are pending", name, err, len(inserts.filter.memory.pending))
		}
	}
}

// A feed in global order may lack the document's state before a write. The logged operations then tell an insert from an
// update, except for a key-value entry, whose overwrite is also logged as an insert. A change without a Document was superseded
// by a later one.
func TestInsertsOfAnOrderedFeedWithoutStates(t *testing.T) {
	t.Parallel()
	none, text := []byte{}, []byte(`{}`)
	insert, nested := []fabric.Operation{{Type: "insert"}}, []fabric.Operation{{Type: "insert", Path: []string{"address"}}}
	for name, c := range map[string]struct {
		keyValue bool
		changes  []fabric.FeedChange
		want     []Effect
	}{
		"insert, then update":  {false, []fabric.FeedChange{{Operations: insert, Document: text}, {Operations: nested, Document: text}}, []Effect{Insert, Update}},
		"superseded insert":    {false, []fabric.FeedChange{{Operations: insert}, {Operations: nested, Before: text, Document: text}}, []Effect{Insert}},
		"update that lost":     {false, []fabric.FeedChange{{Operations: nested, Before: none, After: none}, {Operations: nested, Before: text, Document: text}}, []Effect{Update}},
		"entry":                {true, []fabric.FeedChange{{Operations: insert}, {Operations: insert, Before: text, Document: text}}, []Effect{Unknown}},
		"entry with its state": {true, []fabric.FeedChange{{Operations: insert, Before: none, Document: text}, {Operations: insert, Before: text, Document: text}}, []Effect{Insert, Update}},
	} {
		inserts := NewInserts(New(nil, false), c.keyValue)
		var got []Effect
		for _, ch := range c.changes {
			ch.Type, ch.Collection, ch.Key = "write", "orders", "k"
			if visible, effect := inserts.Apply(&ch); visible {
				got = append(got, effect)
			}
		}
		if !slices.Equal(got, c.want) || len(inserts.filter.memory.pending) > 0 {
			t.Errorf("%s: %v, want %v; %d are pending", name, got, c.want, len(inserts.filter.memory.pending))
		}
	}
}
