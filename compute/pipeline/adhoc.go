package pipeline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// maxAdHocRows limits the rows of an ad hoc query.
const maxAdHocRows = 10_000

// TranslateAdHoc parses an ad hoc query over a table of the program: SELECT ... FROM table [condition] WHERE ... ORDER BY ...
// LIMIT ... OFFSET ... It translates it to C8QL, the database's query language. There the collection is @@table, and each row
// is an array of the columns.
func (p *Program) TranslateAdHoc(src string) (query string, table *Stream, err error) {
	if len(src) > MaxTextBytes {
		return "", nil, errorAt(src, 0, fmt.Sprintf("the query has %d bytes, more than %d", len(src), MaxTextBytes), "write a shorter one")
	}
	tokens, scanErr := scan(src)
	if scanErr != nil {
		return "", nil, scanErr
	}
	program := *p // checking writes to it
	program.src, program.warnings, program.Mistakes, program.deployErr = src, nil, nil, nil
	c := newChecker(&program)
	c.checkComments()
	reader := &parser{src: src, tokens: tokens, doubleLiterals: c.doubleLiterals}
	reader.next()
	q := reader.adHocQuery()
	if reader.err != nil {
		return "", nil, reader.err
	}
	if table = c.table(q.from); c.err == nil {
		query = q.toC8QL(&resolver{checker: c, query: &Query{From: table}}, table)
	}
	if c.err != nil {
		return "", nil, c.err
	}
	if c.deployErr != nil { // the query is valid, but would give wrong results
		return "", nil, c.deployErr
	}
	return query, table, nil
}

// adHocQuery is an ad hoc query as it was written.
type adHocQuery struct {
	statement
	order         []ast.Expr
	descending    []bool
	limit, offset int
}

func (p *parser) adHocQuery() *adHocQuery {
	q := &adHocQuery{statement: statement{at: p.current.at}, limit: maxAdHocRows}
	for p.err == nil && p.current.kind != tokenEOF && !p.isSymbol(";") {
		switch {
		case !q.selectAll && q.columns == nil && p.acceptKeyword("SELECT"):
			p.columns(&q.statement)
		case q.from.text == "" && p.acceptKeyword("FROM"):
			q.from = p.name("the name of a table")
			if p.accept("[") {
				q.filters = p.expr()
				p.expect("]")
			}
		case q.where == nil && p.acceptKeyword("WHERE"):
			q.where = p.expr()
		case q.order == nil && p.acceptKeyword("ORDER"):
			p.expectKeyword("BY")
			for more := true; more && p.err == nil; more = p.accept(",") {
				q.order = append(q.order, p.expr())
				q.descending = append(q.descending, !p.acceptKeyword("ASC") && p.acceptKeyword("DESC"))
			}
		case p.acceptKeyword("LIMIT"):
			q.limit = min(p.rowCount(), maxAdHocRows) // more would leave a cursor open that the caller cannot read
		case p.acceptKeyword("OFFSET"):
			q.offset = p.rowCount()
		default:
			p.unexpected("SELECT, FROM, WHERE, ORDER BY, LIMIT or OFFSET; use C8QL for other queries")
		}
	}
	for p.isSymbol(";") {
		p.next()
	}
	if p.current.kind != tokenEOF {
		p.fail(p.current.at, "unexpected "+p.current.String()+" after ;", "send one query, with ; only at its end")
	}
	if p.err == nil && (q.from.text == "" || !q.selectAll && q.columns == nil) {
		p.fail(q.at, "the query has no SELECT or no FROM", "write SELECT * FROM table LIMIT 10")
	}
	if p.err == nil && q.isAggregating() {
		p.fail(q.at, "a query of a table cannot use aggregates or GROUP BY", "write it in C8QL: FOR d IN "+q.from.text+" COLLECT AGGREGATE n = COUNT(d) RETURN n")
	}
	return q
}

// rowCount reads a number of rows.
func (p *parser) rowCount() int {
	n, err := strconv.ParseInt(p.current.text, 10, 32)
	if p.current.kind != tokenNumber || err != nil {
		p.unexpected("a number of rows")
		return 0
	}
	p.next()
	return int(n)
}

// toC8QL translates the query to C8QL.
func (q *adHocQuery) toC8QL(r *resolver, table *Stream) string {
	translate := func(e ast.Expr) string { return r.translate(r.inputExpr(e)) }
	var columns []string
	for i := 0; q.selectAll && i < len(table.Fields); i++ {
		columns = append(columns, translate(&ast.Ref{Name: table.Fields[i].Name}))
	}
	for _, c := range q.columns {
		columns = append(columns, translate(c.expr))
	}
	var b strings.Builder
	b.WriteString("FOR d IN @@table")
	if filter := conjoin(q.filters, q.where); filter != nil {
		b.WriteString(" FILTER " + r.translate(simplifyCondition(r.inputExpr(filter))))
	}
	for i, e := range q.order {
		b.WriteString([]string{" SORT ", ", "}[min(i, 1)] + translate(e))
		if q.descending[i] {
			b.WriteString(" DESC")
		}
	}
	fmt.Fprintf(&b, " LIMIT %d, %d RETURN [%s]", q.offset, q.limit, strings.Join(columns, ", "))
	return b.String()
}
