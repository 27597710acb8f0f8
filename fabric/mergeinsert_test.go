package fabric

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// insertsWhole decides whether a replicated insert may skip the CRDT merge. It may not if a record is already stored under the
// key, or if the collection has a CRDT counter, a recorded truncation or a foreign key (reference).
func TestOnlyARemoteInsertWithNothingToMergeIsStoredDirectly(t *testing.T) {
	t.Parallel()
	content, err := value.Parse([]byte(`{"a":1}`), storedLimits)
	if err != nil {
		t.Fatal(err)
	}
	counter, err := crdt.ParseDeclarations(value.Lazy([]byte(`{"a":{"type":"counter"}}`)))
	if err != nil {
		t.Fatal(err)
	}
	const truncated = 7
	m := &merging{core: new(Core)}
	m.core.truncated = map[uint32]clock.Stamp{truncated: {}}
	plain, insert := new(schema.Collection), []crdt.Op{{Kind: crdt.OpInsert, Value: content}}
	if !m.insertsWhole(&writing{collection: plain}, insert) {
		t.Error("a new document is merged")
	}
	for name, d := range map[string]*writing{
		"a record":     {collection: plain, old: []byte{0}},
		"a counter":    {collection: &schema.Collection{CollectionSpec: schema.CollectionSpec{CRDT: counter}}},
		"a truncation": {collection: &schema.Collection{Number: truncated}},
		"a reference":  {collection: &schema.Collection{ReferencedBy: []*schema.ForeignKey{{}}}},
	} {
		if m.insertsWhole(d, insert) {
			t.Errorf("an insert ignores %s", name)
		}
	}
	for name, ops := range map[string][]crdt.Op{
		"two operations": {insert[0], {Kind: crdt.OpUnset}},
		"another kind":   {{Kind: crdt.OpUnset, Value: content}},
		"a path":         {{Kind: crdt.OpInsert, Path: make(value.Path, 1), Value: content}},
		"no object":      {{Kind: crdt.OpInsert, Value: value.Null()}},
	} {
		if m.insertsWhole(&writing{collection: plain}, ops) {
			t.Errorf("a change with %s is not merged", name)
		}
	}
}
