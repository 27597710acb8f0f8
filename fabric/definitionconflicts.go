package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// definitionLosses records the settings that lost in the merge of a schema document. Users cannot see those documents, so a record
// names the described collection, and has no key.
func (m *merging) definitionLosses(d *writing, doc *crdt.Document, losses []crdt.Loss) {
	if m.core.region != "" {
		return // definitions are changed in the parent, which records their conflicts
	}
	name := currentName(m.core.schema, d.key)
	record := func(s schema.Disagreement, kept, lost clock.Stamp) {
		r := ConflictRecord{Collection: name, Path: s.Setting, Reason: "concurrent", At: m.wallMs,
			Kept: ConflictSide{Value: s.Kept, Present: !s.Kept.IsNull(), Stamp: kept}, Lost: ConflictSide{Value: s.Lost, Present: !s.Lost.IsNull(), Stamp: lost}}
		if view, isQuery := strings.CutPrefix(s.Setting, "query/"); isQuery && name == materializedCollection {
			// The text of a materialized query is not for everyone who may read its rows.
			r.Collection, r.Path, r.Kept.Value, r.Lost.Value = view, "materialized", value.Null(), value.Null()
		}
		m.conflict(r)
	}
	for i := range losses {
		l := &losses[i]
		if s, ok := schema.Disagree(l.Path, l.Kept, l.Lost); ok {
			record(s, l.KeptStamp, l.LostStamp)
		}
	}
	known := schema.OverruledIn(d.oldValue)
	for _, o := range schema.OverruledIn(doc.HiddenView(d.collection.CRDT)) {
		if !slices.ContainsFunc(known, func(old schema.Overruled) bool { return old.LostAt.Equal(o.LostAt) }) {
			record(o.Disagreement, registerStamp(doc.Root(), o.KeptAt), registerStamp(doc.Root(), o.LostAt))
		}
	}
}

// registerStamp returns the stamp of the last write at a path that exists below n.
func registerStamp(n *crdt.Node, path value.Path) clock.Stamp {
	for _, name := range path {
		at := slices.IndexFunc(n.Children, func(c crdt.Child) bool { return c.Name == name })
		if at < 0 {
			return n.PlainStamp
		}
		n = n.Children[at].Node
	}
	return n.Stamp
}
