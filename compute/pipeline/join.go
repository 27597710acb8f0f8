package pipeline

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
)

// A streaming SQL query can join its stream with a table, which is a collection of documents:
//
//	FROM Orders AS o JOIN Customers AS c ON c._key == o.customer
//
// This is a lookup join: each row of the stream fetches the matching documents. This file turns the parsed statement into a Join, and
// chooses the field for that lookup. The type Stream describes any source of rows: a stream, a table, or the joined rows.

// keyField is the field that holds the key of a document.
const keyField = "_key"

// resolveJoin builds the input of a query that has a join, or that only gives its stream an alias.
func (r *resolver) resolveJoin(s *statement) {
	if s.join != nil {
		if from := r.stream(s.from.text); from != nil && from.Table {
			s.swapJoinSides()
		}
		if other := r.stream(s.join.other.text); other != nil && !other.Table {
			r.joinStreams(s)
			return
		}
		if s.window == nil {
			s.window = s.join.leftWindow
		}
	}
	stream := r.input(s.from)
	if s.alias.text == "" {
		s.alias = s.from
	}
	row := &Stream{Name: s.alias.text, at: s.from.at}
	for _, f := range stream.Fields {
		row.Fields = append(row.Fields, Field{f.Name, f.Type, s.alias.text})
	}
	j := &Join{Stream: stream}
	if s.join != nil {
		r.addTableFields(s, j, row)
	}
	if row.initRowVariables(); r.err != nil {
		return
	}
	r.query.From, r.query.Join, j.eventTime = row, j, row.EventTime
	if s.join == nil {
		return
	}
	j.On = simplifyCondition(r.inputExpr(s.join.on))
	if s.join.filter != nil {
		r.stage = s.join.alias.text // unqualified names in the filter refer to the table
		j.On = conjoin(j.On, simplifyCondition(r.inputExpr(s.join.filter)))
		r.stage = ""
	}
	if r.err != nil {
		return
	}
	// Prefer a lookup by document key, then by any other field. Without an equality, j.Field is empty and the join scans the table.
	if j.Field, j.Equals = j.findJoinKey(j.On, keyField); j.Equals == nil {
		j.Field, j.Equals = j.findJoinKey(j.On, "")
	}
	// The table may be a rollup (CREATE AGGREGATION), with a document for each time bucket (period) and group. WITHIN then gives a
	// time range, which narrows the range of keys to read.
	if s.join.within != nil {
		j.findPeriods(r, s.join)
	}
	if !slices.Contains(j.Table.lookupFields, j.Field) {
		j.Table.lookupFields = append(j.Table.lookupFields, j.Field)
	}
}

// swapJoinSides exchanges the two sides of a join. Callers use it to put the stream before the table.
func (s *statement) swapJoinSides() {
	j := s.join
	if s.alias.text == "" {
		s.alias = s.from
	}
	s.from, j.other, s.alias, j.alias = j.other, s.from, j.alias, s.alias
	s.filters, j.filter, j.leftWindow, j.window = j.filter, s.filters, j.window, j.leftWindow
	slices.Reverse(j.outer[:])
	slices.Reverse(j.unidirectional[:])
}

// addTableFields adds the fields of the table to those of the stream. In outer and unidirectional, index 0 is the stream and 1 the table.
// UNIDIRECTIONAL marks the only side whose arriving rows produce results, so it cannot be the table.
func (r *resolver) addTableFields(s *statement, j *Join, row *Stream) {
	if j.Left, j.Table = s.join.outer[0], r.table(s.join.other); j.Table == nil {
		return
	}
	alias := s.join.alias.text
	switch {
	case s.join.window != nil || s.join.unidirectional[1]:
		r.fail(s.join.other.at, s.join.other.text+" is a table, which has no window", "write [LEFT] JOIN "+s.join.other.text+" ON")
	case s.join.outer[1]:
		r.fail(s.join.other.at, "an outer join cannot keep the unmatched documents of a table", "write FROM stream LEFT JOIN "+s.join.other.text+", which keeps the rows of the stream")
	case alias == s.alias.text:
		r.fail(s.join.other.at, "both sides are called "+alias, "give one another name with AS")
	}
	for _, f := range j.Table.Fields {
		row.Fields = append(row.Fields, Field{f.Name, f.Type, alias})
	}
	if j.Table.fieldIndex(keyField) < 0 {
		row.Fields = append(row.Fields, Field{keyField, String, alias})
	}
}

// findJoinKey searches a join condition for an equality between a table field and an expression over the stream, which can
// drive the lookup of documents. If name is not empty, only that field qualifies.
func (j *Join) findJoinKey(e ast.Expr, name string) (field string, expr ast.Expr) {
	b, ok := e.(*ast.Binary)
	if !ok {
		return "", nil
	}
	if b.Op == ast.OpAnd {
		if field, expr = j.findJoinKey(b.L, name); expr == nil {
			field, expr = j.findJoinKey(b.R, name)
		}
		return field, expr
	}
	for _, side := range [][2]ast.Expr{{b.L, b.R}, {b.R, b.L}} {
		ref, isRef := side[0].(*ast.Ref)
		// Variable IDs are positions in the joined row, where the table's fields follow the stream's.
		if b.Op == ast.OpEqual && isRef && (name == "" || ref.Name == name) && ref.Var.ID >= len(j.Stream.Fields) && ref.Var != j.eventTime && j.readsOnlyStream(side[1]) {
			return ref.Name, side[1]
		}
	}
	return "", nil
}

// readsOnlyStream reports whether an expression refers only to fields of the stream. The event time does not count as a field:
// counting it would change the lookups of programs that are already deployed, and the default for which location processes their events.
func (j *Join) readsOnlyStream(e ast.Expr) bool {
	onlyStream := true
	ast.Walk(e, func(e ast.Expr) bool {
		if x, ok := e.(*ast.Ref); ok && x.Var != nil && x.Var.ID >= len(j.Stream.Fields) {
			onlyStream = false
		}
		return true
	})
	return onlyStream
}
