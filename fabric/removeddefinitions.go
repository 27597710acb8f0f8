package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

// hasMarkedRemovals reports whether a system collection has definitions that version 0.4.0 marks before it removes them.
func hasMarkedRemovals(c *Collection) bool {
	return c.System && (c.Name == "_functions" || c.Name == "_pipelines" || c.Name == "_system.endusers")
}

// addRemovedDefinition adds the loss of a definition whose removal has not seen all its fields. The mark before the removal has replaced
// the stamp of the document, so the merge finds no conflict. Only the removing location would record one, and 0.4.0 does not report it.
func (m *merging) addRemovedDefinition(d *writing, doc *crdt.Document, losses []crdt.Loss) []crdt.Loss {
	if !hasMarkedRemovals(d.collection) || !d.stored || doc.Exists() || slices.ContainsFunc(losses, func(l crdt.Loss) bool { return len(l.Path) == 0 }) {
		return losses
	}
	doc.Stamps(func(s clock.Stamp) bool {
		isSeen := s.Origin == m.entry.Stamp.Origin || m.seen.Covers(s)
		if !isSeen {
			losses = append(losses, crdt.Loss{Lost: d.oldValue, LostPresent: true, LostStamp: s, KeptStamp: m.entry.Stamp})
		}
		return isSeen
	})
	return losses
}
