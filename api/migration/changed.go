package migration

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A row that the old version has changed was migrated before, and only the changed fields have the old form. So of what the migrations
// would now do to it, the row gets only a part:
//
//   - a field that the old version has assigned, such as price in price: d.price * 100;
//   - a field that depends on a changed one, if a second run leaves it as it is, such as cents in cents: d.price * 100.
//
// If another field depends on a changed one, or may, the row stays as it is and is reported.

// lateRow is a document with its markers of one level.
type lateRow struct {
	key     string
	level   int
	markers []fabric.Marker
}

func (r *lateRow) inserted() bool {
	return slices.ContainsFunc(r.markers, func(m fabric.Marker) bool { return m.Inserted })
}

// described reports whether the markers say what was written.
func (r *lateRow) described() bool {
	return !slices.ContainsFunc(r.markers, func(m fabric.Marker) bool { return m.Fields == nil })
}

// fields returns the fields of a document that still have the values of the late writes. changed includes assigned. since has those that
// others have written afterwards.
func (r *lateRow) fields(doc value.Value) (assigned, changed, since []string) {
	now, isInserted := fabric.FieldHashes(doc), r.inserted()
	isOld := map[string]bool{}
	for _, m := range r.markers {
		for _, field := range slices.Concat(m.Fields.Assigned, m.Fields.Modified) {
			if now[field] == m.Fields.Hashes[field] {
				if changed, isOld[field] = append(changed, field), true; slices.Contains(m.Fields.Assigned, field) {
					assigned = append(assigned, field)
				}
			}
		}
		if m.Inserted || !isInserted {
			since = append(since, fabric.DifferentFields(m.Fields.Hashes, now)...)
		}
	}
	return assigned, changed, slices.DeleteFunc(since, func(field string) bool { return isOld[field] })
}

// copyFields returns a document with some fields as they are in another.
func copyFields(to, from value.Value, fields []string) value.Value {
	for _, removes := range []bool{true, false} { // a field may replace an object, or an object a field
		for _, field := range fields {
			path, _ := value.ParsePath(field) // Leaves has printed it
			if v, present := from.At(path); present != removes {
				to = withField(to, path, v, present)
			}
		}
	}
	return to
}

// otherWrites stands, among the fields of a row, for all writes of other documents.
const otherWrites = ""

// result is what the chain has made of a row.
type result struct {
	row    value.Value
	hashes map[string]uint32
	others map[string]outcome
}

// differences returns the fields in which two results differ.
func (a *result) differences(b *result) []string {
	fields := fabric.DifferentFields(a.hashes, b.hashes)
	if !maps.Equal(a.others, b.others) {
		fields = append(fields, otherWrites)
	}
	return fields
}

// try runs the chain on a row with some content, and rolls that back. The result is nil if the chain fails.
func (c *catchUp) try(ctx context.Context, coll *fabric.Collection, row *lateRow, content value.Value, runs int) (out *result, err error) {
	_, err = c.trial(ctx, func(tx Tx) error {
		t := tx.Storage()
		out = nil
		t.WriteAs(schema.Replay, schema.Author{})
		_, err := t.Write(fabric.NewWrite(fabric.Replace, coll.Name, row.key, content))
		for range runs {
			if err == nil {
				err = c.run(tx, coll.Name, []string{row.key}, row.level)
			}
		}
		if err != nil {
			return err
		}
		after, _, err := readRow(t, coll.Name, row.key)
		out = &result{row: after, hashes: fabric.FieldHashes(after), others: outcomesOf(tx)}
		delete(out.others, coll.Name+"/"+row.key)
		return err
	})
	return out, err
}

// revision is what a changed row gets of the migrations.
type revision struct {
	before, after value.Value
	others        bool   // the migrations run again for their writes of other documents
	mayRepeat     bool   // a second run would change an assigned field again
	reason        string // if set, the row is skipped
}

// revise decides that by trials.
func (c *catchUp) revise(ctx context.Context, coll *fabric.Collection, row *lateRow, doc value.Value) (revision, error) {
	r := revision{after: doc}
	skip := func(reason string, err error) (revision, error) { return revision{reason: reason}, err }
	assigned, changed, since := row.fields(doc)
	if len(changed) == 0 {
		return r, nil
	}
	once, err := c.try(ctx, coll, row, doc, 1)
	if once == nil || once.row.IsNull() {
		return skip(notIdempotent, err)
	}
	fields := once.differences(&result{hashes: fabric.FieldHashes(doc)})
	if c.ignoresChange(changed, fields, row.level) {
		return skip(notIdempotent, nil)
	}
	lacksInput := slices.ContainsFunc(c.chain.from(row.level), func(l link) bool { return l.inPlace || l.removesInput })
	derived := slices.DeleteFunc(slices.Clone(fields), func(field string) bool { return slices.Contains(assigned, field) })
	var twice *result
	if len(derived) > 0 || len(fields) > 0 && !c.background {
		if twice, err = c.try(ctx, coll, row, doc, 2); err != nil {
			return r, err
		}
		r.mayRepeat = !c.background && twice != nil && slices.ContainsFunc(once.differences(twice), func(field string) bool { return slices.Contains(assigned, field) })
	}
	if len(derived) > 0 {
		independent, err := c.independent(ctx, coll, row, doc, once, changed, derived)
		if err != nil {
			return r, err
		}
		for _, field := range derived {
			isStable := twice != nil && !slices.Contains(once.differences(twice), field)
			switch isIndependent := slices.Contains(independent, field); {
			case isIndependent && (!isStable || !c.namesAny(changed, row.level)):
				fields = slices.DeleteFunc(fields, func(other string) bool { return other == field })
			case isIndependent || !isStable || lacksInput:
				return skip(notIdempotent, nil)
			case c.background && slices.Contains(since, field):
				return skip(overwritten, nil)
			}
		}
	}
	r.others = slices.Contains(fields, otherWrites)
	r.after = copyFields(doc, once.row, slices.DeleteFunc(fields, func(field string) bool { return field == otherWrites }))
	return r, nil
}

// ignoresChange reports whether a migration that works in place names a changed field, but leaves it as it is. Its filter may take the row
// for a migrated one.
func (c *catchUp) ignoresChange(changed, migrated []string, level int) bool {
	return slices.ContainsFunc(c.chain.from(level), func(l link) bool {
		return l.inPlace && slices.ContainsFunc(changed, func(field string) bool { return !slices.Contains(migrated, field) && l.namesField(field) })
	})
}

// independent returns those of some fields whose migrated values stay the same when the changed fields have other values.
func (c *catchUp) independent(ctx context.Context, coll *fabric.Collection, row *lateRow, doc value.Value, once *result, changed, fields []string) ([]string, error) {
	fields = slices.DeleteFunc(slices.Clone(fields), func(field string) bool { return slices.Contains(changed, field) })
	tried := map[string]bool{doc.String(): true}
	for _, vary := range c.variations(row.level) {
		varied := doc
		for _, field := range changed {
			path, _ := value.ParsePath(field) // Leaves has printed it
			v, _ := doc.At(path)
			varied = withField(varied, path, vary(v), true)
		}
		if len(fields) == 0 || tried[varied.String()] {
			continue
		}
		tried[varied.String()] = true
		other, err := c.try(ctx, coll, row, varied, 1)
		if other == nil {
			return nil, err
		}
		fields = slices.DeleteFunc(fields, func(field string) bool { return slices.Contains(once.differences(other), field) })
	}
	return fields, nil
}

var literalPattern = regexp.MustCompile(`'[^'\\\n]{1,40}'|"[^"\\\n]{1,40}"`)

// variations returns ways to change a value. Code often compares a string with a constant, so they include its first constants.
func (c *catchUp) variations(level int) []func(value.Value) value.Value {
	const maxLiterals = 8
	all := []func(value.Value) value.Value{func(value.Value) value.Value { return value.Null() }, otherValue}
	for _, l := range c.chain.from(level) {
		for _, literal := range literalPattern.FindAllString(l.Migration.Code, maxLiterals) {
			all = append(all, func(v value.Value) value.Value {
				if v.Kind() == value.KindString {
					return value.String(literal[1 : len(literal)-1])
				}
				return v
			})
		}
	}
	return all
}

func otherValue(v value.Value) value.Value {
	switch v.Kind() {
	case value.KindBool:
		return value.Bool(!v.Bool())
	case value.KindString:
		return value.String("~" + v.Str())
	case value.KindArray:
		return value.Array(append(slices.Clone(v.Items()), v.Items()...)...)
	}
	return value.Int(1_000_000_007)
}

// namesAny reports whether the code of the chain has the name of one of some fields.
func (c *catchUp) namesAny(fields []string, level int) bool {
	return slices.ContainsFunc(fields, func(field string) bool {
		return slices.ContainsFunc(c.chain.from(level), func(l link) bool { return l.namesField(field) })
	})
}

func (l *link) namesField(field string) bool {
	path, _ := value.ParsePath(field) // Leaves has printed it
	return len(path) == 0 || l.Migration.mayRead(path[len(path)-1])
}

// migrateChanged handles one changed row with described markers.
func (c *catchUp) migrateChanged(ctx context.Context, coll *fabric.Collection, row lateRow, lost lostWrites) error {
	const attempts = 5
	for range attempts {
		d, found, err := c.Fabric.Get(ctx, coll.Name, row.key)
		if err != nil {
			return err
		}
		r, isStale := revision{}, false
		if doc, _ := d.Value(); found { // the transaction reports a damaged document
			if r, err = c.revise(ctx, coll, &row, lost.restore(&row, doc)); err != nil {
				return err
			}
			r.before = doc
		}
		err = c.commit(ctx, coll, []lateRow{row}, func(tx Tx, rows []lateRow) error {
			doc, _, err := readRow(tx.Storage(), coll.Name, row.key)
			if isStale = err == nil && (!value.Identical(doc, r.before) || !sameMarkers(rows[0], row)); isStale {
				row = rows[0]
				return errRollBack()
			}
			return cmp.Or(err, c.apply(tx, coll, &row, r))
		})
		if !isStale || !row.described() {
			return err
		}
	}
	return errcode.Fail(errcode.WriteConflict, "a row of %s changes too often to be migrated now", coll.Name)
}

func sameMarkers(a, b lateRow) bool {
	return slices.EqualFunc(a.markers, b.markers, func(x, y fabric.Marker) bool { return x.ID == y.ID && x.Stamp == y.Stamp })
}

func (c *catchUp) apply(tx Tx, coll *fabric.Collection, row *lateRow, r revision) error {
	t := tx.Storage()
	if r.reason != "" {
		return c.skip(t, coll, r.reason, *row)
	}
	if r.others {
		if err := c.run(tx, coll.Name, []string{row.key}, row.level); err != nil {
			return err
		}
	}
	_, err := t.Write(fabric.NewWrite(fabric.Replace, coll.Name, row.key, r.after))
	if err == nil && r.mayRepeat {
		err = c.skip(t, coll, mayRepeat, *row)
	}
	return err
}

// runInserted migrates inserted rows. After the switch they keep what the new version has written since.
func (c *catchUp) runInserted(tx Tx, coll *fabric.Collection, rows []lateRow) error {
	t, before := tx.Storage(), map[string]value.Value{}
	for _, row := range rows {
		doc, _, err := readRow(t, coll.Name, row.key)
		if before[row.key] = doc; err != nil {
			return err
		}
	}
	if err := c.run(tx, coll.Name, keysOf(rows), rows[0].level); err != nil {
		return err
	}
	if !c.background {
		return c.checkLateInserts(tx, coll)
	}
	for _, row := range rows {
		after, found, err := readRow(t, coll.Name, row.key)
		if err != nil {
			return err
		}
		if !found || !row.described() {
			continue
		}
		_, _, since := row.fields(before[row.key])
		kept := copyFields(after, before[row.key], since)
		if value.Identical(kept, after) {
			continue
		}
		_, err = t.Write(fabric.NewWrite(fabric.Replace, coll.Name, row.key, kept))
		if err = cmp.Or(err, c.skip(t, coll, overwritten, row)); err != nil {
			return err
		}
	}
	return nil
}

func keysOf(rows []lateRow) (keys []string) {
	for _, row := range rows {
		keys = append(keys, row.key)
	}
	return keys
}
