package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// checkOldVersion refuses two kinds of writes of an old version. A migration cannot find the copies of a removed row. And after the
// switch, events and readers could show a row before it is migrated, or the migration could fail on it when the write is acknowledged.
func (p *Prepared) checkOldVersion(c *Core, d *writing) error {
	v := &d.collection.Versions
	switch {
	case !d.changed || p.subjects.ignored || p.writer != schema.ActiveVersion && p.writer != schema.OldVersion:
	case d.existed && !d.exists && p.wallMs < v.KeepRowsUntil:
		return failure(Overloaded, "a migration of the running deploy copies from %s, and would keep the copy of a removed row: try again after the deploy",
			d.collection.Name).in(d.collection.Name, d.key)
	case v.IsLateAction(p.writer, p.author) && c.promises.fabric.Edition().Has(edition.LateActions):
		return failure(CollectionReadOnly, "the action began before a deploy that has migrated %s, so it cannot write there: call it again",
			d.collection.Name).in(d.collection.Name, d.key)
	}
	return nil
}
