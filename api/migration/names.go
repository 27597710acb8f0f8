package migration

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// An apply finds the collections to record or pause, and the fields that a migration computes, by their names in its code. So each
// batch is checked for having used only those.

// Uses notes a text that may name collections: a query, or the argument of a script's call.
func (s *Selection) Uses(text string) {
	if s.used != nil {
		s.used[text] = true
	}
}

// assigns reports whether the code of a migration has a field as a member of an object, or before an equals sign.
func (m *Migration) assigns(field string) bool {
	name := regexp.QuoteMeta(field)
	return regexp.MustCompile(`[^.\w]` + name + "['\"`]?" + `\s*[:,}\]]|\.` + name + `\s*[-+*/?|&]*=[^=]`).MatchString(m.Code)
}

var computedNamePattern = regexp.MustCompile(`[\w)\].]\[\s*([^'"\d*\s\]]|['"][^\]]*\+)|\$\{|\.@|\.['"]\s*\+|\bReflect\b|\bObject\.(keys|values|entries)\b`)

// mayRead reports whether a migration has the name of a field, or may compute it.
func (m *Migration) mayRead(field string) bool {
	return m.Names(field) || computedNamePattern.MatchString(m.Code)
}

// checkCollectionNames refuses, or warns of, a collection that a script has used without naming it. Its only loop is recorded anyway.
func (r *Runner) checkCollectionNames(m *Migration, rows Selection) error {
	if m.Language == C8QL {
		return nil
	}
	var texts strings.Builder
	for text := range rows.used {
		texts.WriteString(text + "\n")
	}
	run := Migration{Code: texts.String()}
	for _, c := range r.Fabric.Schema().All() {
		isCovered := isRecorded(c) && (slices.Contains(c.Transition.PausedBy, m.Name) || slices.Equal(rows.loops, []string{c.Name}))
		if c.Stream == nil && !strings.HasPrefix(c.Name, "_") && !isCovered && run.MayUse(c.Name) && !m.MayUse(c.Name) {
			return r.noteUnnamed(m, fmt.Sprintf("it uses %s by a computed name, so it may miss what the old version writes there: write that name in its code", c.Name))
		}
	}
	return nil
}

// checkFieldNames refuses, or warns of, a field that a batch has added without naming it. checkInputs would not know it for a result.
func (r *Runner) checkFieldNames(tx *fabric.Tx, m *Migration, changes []fabric.TxChange) error {
	checked := map[string]bool{}
	for _, change := range changes {
		if coll, _ := tx.View().Collection(change.Collection); m.Writes == Pause || change.Before.IsNull() || !isRecorded(coll) {
			continue
		}
		for _, name := range addedNames(change.Before, change.After) {
			if !checked[name] && !strings.HasPrefix(name, "_") && !m.assigns(name) {
				return r.noteUnnamed(m, fmt.Sprintf("it adds a field to %s by a computed name, so it may keep that when the old version changes its input: "+
					"write each field as `name: value`, or declare `writes: pause` for it under `migrations` in selvedge.yaml", change.Collection))
			}
			checked[name] = true
		}
	}
	return nil
}

// runAndCheckNames runs a migration on late rows of a collection, which may lead it to other collections and fields than its batches.
// After the switch nothing is checked, because the old version no longer writes.
func (c *catchUp) runAndCheckNames(tx Tx, m *Migration, collection string, rows Selection) (err error) {
	if c.background {
		return m.runSelected(tx, rows)
	}
	changes := make([]fabric.TxChange, len(rows.keys[collection]))
	for i, key := range rows.keys[collection] {
		changes[i] = fabric.TxChange{Collection: collection, Key: key}
		if changes[i].Before, _, err = readRow(tx.Storage(), collection, key); err != nil {
			return err
		}
	}
	if err := m.runSelected(tx, rows); err != nil {
		return err
	}
	for i := range changes {
		if changes[i].After, _, err = readRow(tx.Storage(), collection, changes[i].Key); err != nil {
			return err
		}
	}
	return cmp.Or(c.checkCollectionNames(m, rows), c.checkFieldNames(tx.Storage(), m, changes))
}

// addedNames returns the names of the outermost members that only after has.
func addedNames(before, after value.Value) (names []string) {
	for _, m := range after.Members() {
		if was, _ := before.Get(m.Name); was.IsNull() && !m.Value.IsNull() {
			names = append(names, m.Name)
		} else if was.Kind() == value.KindObject {
			names = append(names, addedNames(was, m.Value)...)
		}
	}
	return names
}

func (r *Runner) noteUnnamed(m *Migration, text string) error {
	if r.refusesInPlace() {
		return errcode.Fail(errcode.MigrationFailed, "%s", text)
	}
	if s := (Skip{Migration: m.Name, Reason: text}); !slices.Contains(r.warnings, s) {
		r.warnings = append(r.warnings, s)
	}
	return nil
}
