package fabric

import "github.com/selvedge-db/selvedge/fabric/schema"

// checkCopied refuses the writes of an old version that a migration could not repeat on its copies of a collection's rows. It cannot
// find the copies of a removed row, and after the switch they belong to the new version.
func (p *Prepared) checkCopied(d *writing) error {
	v := &d.collection.Versions
	switch {
	case !d.changed || p.subjects.ignored || p.writer != schema.ActiveVersion && p.writer != schema.OldVersion:
	case d.existed && !d.exists && p.wallMs < v.KeepRowsUntil:
		return failure(Overloaded, "a migration of the running deploy copies from %s, and would keep the copy of a removed row: try again after the deploy",
			d.collection.Name).in(d.collection.Name, d.key)
	case p.writer == schema.OldVersion && v.WasCopiedSince(p.author):
		return failure(CollectionReadOnly, "the action began before a deploy whose migration has copied from %s, so it cannot write there: call it again",
			d.collection.Name).in(d.collection.Name, d.key)
	}
	return nil
}
