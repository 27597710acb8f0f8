package flow

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// This file runs the stream-table (lookup) joins of streaming SQL. A table is the program's name for a collection of documents, its Target.

// maxScanned limits the documents that a join reads from a table without an index.
const maxScanned = 10_000

// documentWork is the cost of examining a document and its fields. It counts towards maxStepWork, the budget after which a pipeline
// yields to the next one.
const documentWork = 10

// joinTables gives stream-table joins access to documents, including those written by the current step (one call of Run.Do, and one transaction).
type joinTables struct {
	find       func(table, field string, wanted value.Value, visit func(doc value.Value) bool) (indexed bool, err error)
	wholeKey   func(table, key string) string // see Step.WholeKey
	stepWrites map[string]value.Value         // documents that the step has written, by table and key; null for removed ones
	// writtenKeysByField indexes the keys of stepWrites by table and field, then by the field's value. scanned caches the documents
	// of tables without an index.
	writtenKeysByField map[string]map[string]map[string]bool
	scanned            map[string]tableScan
	checkElsewhere     func(table, field string, wanted value.Value, matches func(doc value.Value) bool) error
}

// joinTable adds the fields of documents to a row.
func (r *Run) joinTable(queryIndex int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[queryIndex]
	fields := len(q.Join.Stream.Fields)
	joined := make([]value.Value, len(q.From.Row))
	copy(joined, row[:fields])
	joined[len(joined)-1] = value.Int(m.Time)
	if q.Join.Table == nil {
		r.filterRow(queryIndex, joined, m)
		return
	}
	documents, matches := r.joinCandidates(q, joined), 0
	r.work += documentWork * len(documents)
	for _, doc := range documents {
		owners := r.documentOwners(doc)
		if r.anyErased(owners) || !q.matchesDocument(r, joined, doc) {
			continue
		}
		if matches++; matches > maxJoinMatches {
			r.fail(fmt.Errorf("a row of %s matches more than %d documents of %s: make the condition after ON narrower", q.Join.Stream.Name, maxJoinMatches, q.Join.Table.Name))
			return
		}
		r.filterRow(queryIndex, joined, m.with(owners))
	}
	if matches == 0 && q.Join.Left && r.rowErr == nil {
		clear(joined[fields : len(joined)-1])
		r.filterRow(queryIndex, joined, m)
	}
}

// matchesDocument puts the fields of a document into a joined row, and tests the condition after ON.
func (q *query) matchesDocument(r *Run, joined []value.Value, doc value.Value) bool {
	fields := len(q.Join.Stream.Fields)
	for i, f := range q.From.Fields[fields:] {
		joined[fields+i], _ = doc.Get(f.Name)
	}
	return q.on(r.env, joined) && r.rowErr == nil
}

// joinCandidates returns the candidates that a row can match, sorted by key.
func (r *Run) joinCandidates(q *query, row []value.Value) (out []value.Value) {
	j, wanted := q.Join, value.Null()
	if q.key != nil {
		if wanted = q.key(r.env, row); wanted.IsNull() || r.rowErr != nil {
			return nil
		}
	}
	if j.Field == "_key" {
		if doc := r.document(j.Table.Target, fn.ToString(wanted)); !doc.IsNull() {
			return []value.Value{doc}
		}
		wanted = value.String(fn.ToString(wanted))
	}
	if check := r.tables.checkElsewhere; check != nil && r.rowErr == nil {
		if r.fail(check(j.Table.Target, j.Field, wanted, func(doc value.Value) bool { return q.matchesDocument(r, row, doc) })); r.rowErr != nil {
			return nil
		}
	}
	if j.Field == "_key" {
		return nil
	}
	prefix := j.Table.Target + "/"
	stored := r.storedCandidates(q, row, wanted)
	keys := r.tables.writtenKeysByField[prefix+j.Field][string(value.AppendKey(nil, wanted))]
	if len(r.tables.stepWrites) == 0 {
		return stored
	}
	for _, doc := range stored {
		key, _ := doc.Get("_key")
		if _, overwritten := r.tables.stepWrites[prefix+key.Str()]; !overwritten {
			out = append(out, doc)
		}
	}
	for key := range keys {
		if doc := r.tables.stepWrites[prefix+key]; !doc.IsNull() {
			out = append(out, doc)
		}
	}
	slices.SortFunc(out, byKey)
	return out
}

func byKey(a, b value.Value) int {
	x, _ := a.Get("_key")
	y, _ := b.Get("_key")
	return cmp.Compare(x.Str(), y.Str())
}

// storedCandidates returns the stored documents that a row can match. For the table of a CREATE AGGREGATION, these are the
// documents of the time buckets (periods) that the row selects. Otherwise they are the documents whose join field equals
// wanted, or all documents if the join has no such field.
func (r *Run) storedCandidates(q *query, row []value.Value, wanted value.Value) (out []value.Value) {
	j := q.Join
	if j.Periods != nil {
		if found, ok := q.periodDocuments(r, row); ok {
			return found
		}
	}
	name := j.Table.Target + "/" + j.Field
	all, known := r.tables.scanned[name]
	if !known && j.Field != "" {
		indexed, err := r.tables.find(j.Table.Target, j.Field, wanted, func(doc value.Value) bool {
			out = append(out, doc)
			return len(out) <= maxJoinMatches
		})
		if indexed || err != nil {
			if len(out) > maxJoinMatches && err == nil { // the others were not examined
				err = fmt.Errorf("more than %d documents of %s have the same %s: let the condition after ON begin with a field that fewer of them share", maxJoinMatches, j.Table.Name, j.Field)
			}
			r.fail(err)
			return out
		}
	}
	if !known {
		all = r.tables.scan(j.Table.Target, j.Field)
		if r.tables.scanned == nil {
			r.tables.scanned = map[string]tableScan{}
		}
		r.tables.scanned[name] = all
	}
	r.fail(all.err)
	return all.byValue[string(value.AppendKey(nil, wanted))]
}

// tableScan holds all documents of a table by the value of a field, or the error that prevented the scan.
type tableScan struct {
	byValue map[string][]value.Value
	err     error
}

func (t *joinTables) scan(table, field string) tableScan {
	all, count, size := tableScan{byValue: map[string][]value.Value{}}, 0, 0
	_, all.err = t.find(table, "", value.Null(), func(doc value.Value) bool {
		byValue := fieldMapKey(doc, field)
		all.byValue[byValue] = append(all.byValue[byValue], doc)
		count, size = count+1, size+doc.Memory()
		return count <= maxScanned && size <= maxStepBytes
	})
	if count > maxScanned || size > maxStepBytes {
		all.err = fmt.Errorf("%s is too large for a join without an index: create an index on %s, or name the _key after ON", table, cmp.Or(field, "a field that ON tests for equality"))
	}
	return all
}

// fieldMapKey encodes a field of a document as a map key. If field is empty, all documents get the same key.
func fieldMapKey(doc value.Value, field string) string {
	fieldValue := value.Null()
	if field != "" {
		fieldValue, _ = doc.Get(field)
	}
	return string(value.AppendKey(nil, fieldValue))
}

func (t *joinTables) storedKey(table, key string) string {
	if t.wholeKey == nil {
		return key
	}
	return t.wholeKey(table, key)
}

// document returns a document, including the step's own writes to it, or null if there is none.
func (r *Run) document(table, key string) value.Value {
	if doc, written := r.tables.stepWrites[table+"/"+r.tables.storedKey(table, key)]; written {
		if r.tables.wholeKey != nil && !doc.IsNull() { // the condition of the join compares this form
			return doc.With("_key", value.String(key))
		}
		return doc
	}
	doc := value.Null()
	_, err := r.tables.find(table, "_key", value.String(key), func(found value.Value) bool {
		doc = found
		return false
	})
	r.fail(err)
	return doc
}

// recordWrite records a write, because a join may find the document later in the step.
func recordWrite(r *Run, row *Row) {
	lookupFields := row.Into.LookupFields()
	if len(lookupFields) == 0 {
		return
	}
	doc := value.Lazy(row.Text)
	keyField, hasKey := doc.Get("_key")
	if !hasKey {
		return
	}
	table, key := row.Into.Target, r.tables.storedKey(row.Into.Target, fn.ToString(keyField))
	switch row.Change {
	case pipeline.Remove:
		doc = value.Null()
	case pipeline.Patch:
		before := r.document(table, key)
		if before.IsNull() {
			return
		}
		for _, m := range doc.Members() {
			before = before.With(m.Name, m.Value)
		}
		doc = before
	}
	if r.tables.stepWrites == nil {
		r.tables.stepWrites, r.tables.writtenKeysByField = map[string]value.Value{}, map[string]map[string]map[string]bool{}
	}
	r.tables.stepWrites[table+"/"+key] = doc
	for _, field := range lookupFields {
		if field == "_key" || doc.IsNull() {
			continue
		}
		encoded := fieldMapKey(doc, field)
		all := r.tables.writtenKeysByField[table+"/"+field]
		if all == nil {
			all = map[string]map[string]bool{}
			r.tables.writtenKeysByField[table+"/"+field] = all
		}
		if all[encoded] == nil {
			all[encoded] = map[string]bool{}
		}
		all[encoded][key] = true
	}
}
