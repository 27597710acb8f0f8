package migration

import (
	"regexp"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/query/ast"
)

// A migration may write other documents for a row, here called its copies. Nothing records which they are, so the migration cannot
// remove them with their row, and it cannot merge a late row into what the new version has made of them.

var insertPattern = regexp.MustCompile(`(?i)\b(insert|upsert)\b`)

// CopiesFrom reports whether a migration loops over a collection, and inserts documents or writes another collection. For a script
// it guesses from the names in its code, and errs towards true.
func (m *Migration) CopiesFrom(s *schema.Schema, collection string) bool {
	if m.Language == C8QL {
		return queryCopiesFrom(m.Code, collection)
	}
	namesOther := slices.ContainsFunc(s.All(), func(c *fabric.Collection) bool { return c.Name != collection && c.HoldsDocuments() && m.Names(c.Name) })
	if !m.Names(collection) && namesOther {
		return false
	}
	return (m.Names("query") || m.Names("search")) && (namesOther || insertPattern.MatchString(m.Code))
}

// scriptWritesOthers reports whether the code of a script inserts documents, or changes those of another collection.
func (m *Migration) scriptWritesOthers(s *schema.Schema, collection string) bool {
	return insertPattern.MatchString(m.Code) || slices.ContainsFunc(s.All(), func(c *fabric.Collection) bool {
		const writes = `(?i:\b(update|replace|increment|set)\(\s*.|\b(update|replace)\s[^;]*\bIN(TO)?\s+)`
		return c.Name != collection && regexp.MustCompile(writes+regexp.QuoteMeta(c.Name)+`\b`).MatchString(m.Code)
	})
}

func queryCopiesFrom(text, collection string) bool {
	checked, err := checkQuery(text, FirstParameters(text))
	if err != nil {
		return false
	}
	loops, copies := false, false
	ast.WalkBlock(checked.Query.Body, func(o ast.Operation) bool {
		switch o := o.(type) {
		case *ast.For:
			loops = loops || sourceOf(o) == collection
		case *ast.Modify:
			copies = copies || o.Kind == ast.Insert || o.Into.Name != collection
		case *ast.Upsert:
			copies = true
		}
		return true
	}, func(ast.Expr) bool { return true })
	return loops && copies
}

func removedRowError(s Skip, key string) error {
	return errcode.Fail(errcode.MigrationFailed, "%s copies from %s, and the old version has removed rows since, such as %s, so their copies would stay",
		s.Migration, s.Collection, errcode.Quote(key)).
		WithHelp("Add a migration that removes the copies without an original, declare `writes: pause` for it, and apply with allowDestructive (selvedge apply --allow-destructive).")
}

// checkNotOverwritten fails after the switch if the transaction changes another document than its rows, and that was written since
// the migration had finished. The missing copy of a changed row may have been removed since, so it counts too.
func (c *catchUp) checkNotOverwritten(tx *fabric.Tx, coll *fabric.Collection, rows []lateRow) error {
	if !c.isSwitched(coll) {
		return nil
	}
	changes, _ := tx.Changes()
	v, own, links := c.Fabric.View(), keysOf(rows), c.chain.from(rows[0].level)
	defer func() { _ = v.Close() }()
	for _, change := range changes {
		if change.Before.IsNull() && rows[0].inserted() || change.Collection == coll.Name && slices.Contains(own, change.Key) || reserved.Hidden(change.Collection) {
			continue
		}
		d, _, err := v.Get(change.Collection, change.Key)
		if err != nil {
			return err
		}
		first := slices.IndexFunc(links, func(l link) bool { return slices.Contains(l.loops, coll.Name) && l.Migration.Names(change.Collection) })
		if c.overwrites = change.Before.IsNull() || d.Stamp.Time > links[max(first, 0)].FinishedAt; c.overwrites {
			return errRollBack()
		}
	}
	return nil
}
