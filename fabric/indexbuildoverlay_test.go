package fabric

import (
	"bytes"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// An index build must see the writes of the open group commit (the overlay), which are not in the store yet.
func TestIndexBuildReadsTheOpenGroup(t *testing.T) {
	t.Parallel()
	record := func(name string) []byte {
		out, _ := codec.AppendUniformDocument(nil, value.Object(value.Member{Name: "name", Value: value.String(name)}))
		return out
	}
	core := new(Core)
	core.db = memory.New(memory.Options{})
	deleted, replaced := core.keys.Document(nil, 1, "a"), core.keys.Document(nil, 1, "b")
	stored := core.db.NewBatch()
	stored.Set(deleted, record("old"))
	stored.Set(replaced, record("old"))
	if _, err := core.db.Apply(stored); err != nil {
		t.Fatal(err)
	}
	core.overlay = map[string][]byte{string(deleted): nil, string(replaced): record("new")}
	b := newIndexBuild(core, new(schema.Collection), &schema.Index{IndexSpec: schema.IndexSpec{Type: "persistent", Fields: []string{"name"}}}, new(sequencer.Prepared))
	if _, err := b.scan(filling{next: deleted}, nil); err != nil || len(b.work.Puts) != 1 || !bytes.Contains(b.work.Puts[0].Key, []byte("new")) {
		t.Errorf("entries %+v, want one for the new name: %v", b.work.Puts, err)
	}
}
