package pipeline

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
)

// A pipeline is a streaming SQL program. This file compiles its statements that change a table (a collection) for each event, such as:
//
//	UPDATE OR INSERT INTO machines SET n = machines.n + 1 ON machines._key == _key SELECT machine AS _key, 1 AS n FROM readings;
//
// The program's placement says where events are processed. With ByOrigin, each location processes those that were published there, so
// several may change a replicated table (one that is not Local) at once. A SET like the one above would then lose updates, and is refused.

// checkChangeStatement turns an UPDATE, DELETE or UPDATE OR INSERT INTO statement into queries: one that selects rows, and others that
// join those rows with the documents of the table.
func (c *checker) checkChangeStatement(s *statement) {
	table := c.table(s.into)
	if table == nil {
		return
	}
	rows := name{"the rows for " + table.Name, s.at}
	for n := 2; c.stream(rows.text) != nil; n++ {
		rows.text = "the rows " + strconv.Itoa(n) + " for " + table.Name
	}
	selection := *s
	selection.change, selection.into = nil, rows
	if c.checkQuery(&selection); c.err == nil {
		// A redeployed program finds its stored state by Target, so that name must not depend on the order of statements.
		c.stream(rows.text).Target = "the rows for " + table.Target
		if table.Aggregated { // the table belongs to a CREATE AGGREGATION
			copy(table.Fields, c.stream(rows.text).Fields) // with the inferred types
		}
		c.addChangeQuery(s, rows, table, false)
	}
	if c.err == nil && s.change.insert {
		c.addChangeQuery(s, rows, table, true)
	}
}

// table returns the declared table with a name. If there is none, it records an error and returns nil.
func (c *checker) table(n name) *Stream {
	t := cmp.Or(c.stream(n.text+sharedTableSuffix), c.stream(n.text))
	if t == nil || !t.Table {
		c.fail(n.at, n.text+" is not a table of the program", "declare it first: CREATE TABLE "+n.text+" (_key STRING, ...);")
		return nil
	}
	return t
}

// addChangeQuery adds a query that joins the stream rows with the table. It updates or deletes the matching documents or, if insert is set,
// inserts a document for each row without a match.
func (c *checker) addChangeQuery(s *statement, rows name, table *Stream, insert bool) {
	q := &Query{Into: table, Change: s.change.kind, changesTable: true}
	r := &resolver{checker: c, query: q, stage: rows.text}
	tableName, alias := name{table.Name, s.into.at}, name{table.declaredName(), s.into.at}
	if r.resolveJoin(&statement{from: rows, join: &joinClause{other: tableName, alias: alias, on: s.change.on, outer: [2]bool{insert, false}}}); c.err != nil {
		return
	}
	j := q.Join // it finds the documents whose j.Field equals the expression j.Equals
	foundKey := ref(posAt(s.at), q.From.Row[q.From.stageFieldIndex(alias.text, keyField)])
	q.Select = []Column{{keyField, c.keyOf(s, j, foundKey, insert)}}
	set := s.change.set
	if set == nil || insert {
		set = nil
		for _, f := range q.Join.Stream.Fields {
			if f.Name != keyField && table.fieldIndex(f.Name) >= 0 { // the other fields only serve the ON condition
				set = append(set, selectColumn{name{f.Name, s.at}, &ast.Ref{Pos: posAt(s.at), Name: f.Name}})
			}
		}
	}
	if insert {
		q.Change, q.Filter = Put, &ast.Binary{Pos: posAt(s.at), Op: ast.OpEqual, L: foundKey, R: nullLiteral(s.at)}
	}
	if q.Change == Patch && len(set) == 0 {
		c.fail(s.into.at, "the statement sets no field of "+table.Name, "select columns that it has, or write SET field = expression: it has "+formatFieldNames(table.Fields))
	}
	for i := 0; q.Change != Remove && i < len(set); i++ {
		w := set[i]
		if w.text == keyField && j.Field == keyField && ast.Same(r.inputExpr(w.expr), j.Equals) { // ON has said that already
			c.NeedsWorkers = true
			continue
		}
		if table.fieldIndex(w.text) < 0 || slices.ContainsFunc(q.Select, func(existing Column) bool { return existing.Name == w.text }) {
			c.fail(w.at, table.Name+" has no field "+w.text+" to be set", "it has "+formatFieldNames(table.Fields)+"; name a field once, and the key after ON")
			return
		}
		e := r.inputExpr(w.expr)
		if w.text == j.Field && s.change.insert && !insert && !ast.Same(e, j.Equals) {
			c.fail(w.at, "the field "+w.text+" identifies the document to update", "leave it out of SET")
		}
		readsDocument := !j.readsOnlyStream(e)
		if b, ok := w.expr.(*ast.Binary); ok && readsDocument && !table.Aggregated && (b.Op == ast.OpAdd || b.Op == ast.OpSubtract) {
			// The two versions of the pipeline language differ here: in version 2, adding to a missing field gives null.
			c.recordDifference(addsToNull)
		}
		if readsDocument && c.Language == 1 && !table.Aggregated {
			e = r.resolveRunningTotal(w.expr) // its + and - treat null as 0
		}
		e = r.cast(e, table, table.fieldIndex(w.text))
		if q.Select = append(q.Select, Column{w.text, e}); c.writesConcurrently(table) && readsDocument {
			message, hint := j.explainInvalidSet(w.text, e)
			c.fail(w.at, message, c.concurrentWritesHint(hint))
		}
	}
	if insert && j.Equals != nil && !slices.ContainsFunc(q.Select, func(existing Column) bool { return existing.Name == j.Field }) {
		q.Select = append(q.Select, Column{j.Field, j.Equals}) // so that the next row finds the document
	}
	table.written = true
	c.Queries = append(c.Queries, q)
}

// explainInvalidSet explains why, under ByOrigin, a field cannot be set to e, which reads the document or the event time.
func (j *Join) explainInvalidSet(field string, e ast.Expr) (message, hint string) {
	readsDocument := false
	ast.Walk(e, func(e ast.Expr) bool {
		if x, ok := e.(*ast.Ref); ok && x.Var != j.eventTime && !j.readsOnlyStream(x) {
			readsDocument = true
		}
		return true
	})
	if !readsDocument {
		return "SET cannot call eventTimestamp() with the placement 'origin'", "add eventTimestamp() AS eventTime to SELECT, and use eventTime in SET"
	}
	return "each location adds the events that were published there to " + field + ", and would overwrite what the others add", "write @App:placement('one') or 'key' above the program"
}

// keyOf returns the key of the document that is changed or inserted. foundKey is the key of the document that was found.
func (c *checker) keyOf(s *statement, j *Join, foundKey ast.Expr, insert bool) ast.Expr {
	switch {
	case j.Field == keyField:
		return j.Equals
	case !insert:
		return foundKey
	case c.writesConcurrently(j.Table):
		c.fail(s.into.at, "each location would insert a document of its own into "+j.Table.Name, c.concurrentWritesHint("write @App:placement('one') above the program")+", or name the key after ON: "+j.Table.Name+"._key == ...")
	}
	return newKey(s.at)
}

// newKey returns an expression that generates a key for a document without one.
func newKey(offset int) ast.Expr { return findFunction("UUID", 0).expandCall(posAt(offset), nil) }
