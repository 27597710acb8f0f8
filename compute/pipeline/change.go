package pipeline

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
)

// changes makes queries of UPDATE, DELETE and UPDATE OR INSERT INTO: one that selects rows, and others that join them with the documents of
// the table.
func (c *checker) changes(s *statement) {
	table := c.table(s.into)
	if table == nil {
		return
	}
	rows := name{"the rows for " + table.Name, s.at}
	for n := 2; c.stream(rows.text) != nil; n++ {
		rows.text = "the rows " + strconv.Itoa(n) + " for " + table.Name
	}
	given := *s
	given.change, given.into = nil, rows
	if c.query(&given); c.err == nil {
		c.stream(rows.text).Target = "the rows for " + table.Target // state is found by it, so it must not depend on the order of statements
		c.change(s, rows, table, false)
	}
	if c.err == nil && s.change.insert {
		c.change(s, rows, table, true)
	}
}

// table finds one that is declared.
func (c *checker) table(n name) *Stream {
	t := c.stream(n.text)
	if t == nil || !t.Table {
		c.fail(n.at, n.text+" is no table of the program", "declare it first: CREATE TABLE "+n.text+" (_key STRING, ...);")
		return nil
	}
	return t
}

func (c *checker) change(s *statement, rows name, table *Stream, insert bool) {
	q := &Query{Into: table, Change: s.change.how}
	r := &resolver{checker: c, query: q, stage: rows.text}
	to := name{table.Name, s.into.at}
	if r.join(&statement{from: rows, join: &joining{other: to, alias: to, on: s.change.on, outer: [2]bool{insert, false}}}); c.err != nil {
		return
	}
	j := q.Join
	there := ref(at(s.at), q.From.Row[q.From.fieldOf(table.Name, keyField)])
	q.Select = []Column{{keyField, c.keyOf(s, j, there, insert)}}
	set := s.change.set
	if set == nil || insert {
		set = nil
		for _, f := range q.Join.Stream.Fields {
			if f.Name != keyField && table.field(f.Name) >= 0 { // others are there for ON
				set = append(set, written{name{f.Name, s.at}, &ast.Ref{Pos: at(s.at), Name: f.Name}})
			}
		}
	}
	if insert {
		q.Change, q.Filter = Put, &ast.Binary{Pos: at(s.at), Op: ast.OpEqual, L: there, R: null(s.at)}
	}
	if q.Change == Patch && len(set) == 0 {
		c.fail(s.into.at, "nothing of "+table.Name+" is set", "select columns that it has, or write SET field = expression: it has "+names(table.Fields))
	}
	for i := 0; q.Change != Remove && i < len(set); i++ {
		w := set[i]
		if table.field(w.text) < 0 || slices.ContainsFunc(q.Select, func(had Column) bool { return had.Name == w.text }) {
			c.fail(w.at, table.Name+" has no field "+w.text+" to be set", "it has "+names(table.Fields)+"; name a field once, and the key behind ON")
			return
		}
		e := r.plain(w.expr)
		if w.text == j.Field && s.change.insert && !insert && !ast.Same(e, j.Is) {
			c.fail(w.at, "the field "+w.text+" says which document is meant", "leave it out of SET")
		}
		if q.Select = append(q.Select, Column{w.text, e}); !table.Local && c.Placement == ByOrigin && !j.before(e) {
			c.fail(w.at, "each location adds the events that were published there to "+w.text+", and would overwrite what the others add", "write @App:placement('one') or 'key' above the program")
		}
	}
	if insert && j.Is != nil && !slices.ContainsFunc(q.Select, func(had Column) bool { return had.Name == j.Field }) {
		q.Select = append(q.Select, Column{j.Field, j.Is}) // so that the next row finds the document
	}
	table.written = true
	c.Queries = append(c.Queries, q)
}

// keyOf is the key of the document that is changed or inserted. there is that of the one that was found.
func (c *checker) keyOf(s *statement, j *Join, there ast.Expr, insert bool) ast.Expr {
	switch {
	case j.Field == keyField:
		return j.Is
	case !insert:
		return there
	case !j.Table.Local && c.Placement == ByOrigin:
		c.fail(s.into.at, "each location would insert a document of its own into "+j.Table.Name, "write @App:placement('one') above the program, or name the key behind ON: "+j.Table.Name+"._key == ...")
	}
	return newKey(s.at)
}

// newKey is the key of a document that has none of its own.
func newKey(offset int) ast.Expr { return find("UUID", 0).apply(at(offset), nil) }
