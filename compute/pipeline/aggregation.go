package pipeline

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// CREATE AGGREGATION declares a rollup. It is rewritten to one table for each of its time units, with a document for each
// period (time bucket) and group, and an UPDATE OR INSERT that adds each event. The current period can therefore be read, and
// a late event still counts unless its period has expired. For example,
//
//	CREATE AGGREGATION Sales SELECT item, sum(price) AS total FROM Orders GROUP BY item AGGREGATE EVERY hour ... day
//
// maintains the tables Sales_HOURS and Sales_DAYS. A query reads the first with JOIN Sales ON ... WITHIN from, to PER 'hours'.

// periodField holds the start of a document's period, in Unix milliseconds.
const periodField = "AGG_TIMESTAMP"

// expiryField holds the Unix second at which a document is purged, or null.
const expiryField = "expireAt"

// aggregationFunctions are called only by the statements generated for aggregations. Their names contain spaces, so they cannot
// collide with names in programs.
var aggregationFunctions = []Function{
	{Name: "period key", Params: "start, group", Definition: periodKeyCall, Result: `""`},
	{Name: "period expiry", Params: "start, unit, retention", Definition: `CEIL((DATE_TIMESTAMP(DATE_ADD(@start, 1, @unit)) + @retention) / 1000)`, Result: `0`},
	{Name: "not expired", Params: "expiry", Definition: `@expiry == null || @expiry * 1000 > DATE_NOW()`, Result: `true`},
}

var aggregationUnits = []string{"second", "minute", "hour", "day", "month", "year"}

// aggregationUnit returns the index of a unit in aggregationUnits, or -1.
func aggregationUnit(written string) int {
	return slices.IndexFunc(aggregationUnits, func(unit string) bool { return unitMillis[unit] == unitMillis[strings.ToLower(written)] })
}

func aggregationTable(aggregation string, unit int) string {
	return aggregation + "_" + strings.ToUpper(aggregationUnits[unit]) + "S"
}

// aggregation is a parsed CREATE AGGREGATION statement.
type aggregation struct {
	name
	query statement
	time  ast.Expr
	local bool // the tables are not replicated to other locations
	// retention maps an index in aggregationUnits to how many milliseconds a period is kept after its end. 0 means forever.
	retention map[int]int64
}

// groupColumns names the column of each GROUP BY expression, and stops at the first that is not a selected field.
func (a *aggregation) groupColumns() (names []string) {
	for _, group := range a.query.groups {
		i := slices.IndexFunc(a.query.columns, func(c selectColumn) bool { return isFieldPath(group) && ast.String(c.expr) == ast.String(group) })
		if i < 0 {
			break
		}
		names = append(names, a.query.columns[i].text)
	}
	return names
}

// isFieldPath reports whether an expression is a field or a member of one. Others, such as v / 2 and v / 2.0, can differ although they print alike.
func isFieldPath(e ast.Expr) bool {
	if member, ok := e.(*ast.Attribute); ok {
		return isFieldPath(member.Of)
	}
	_, ok := e.(*ast.Ref)
	return ok
}

// readAggregation reads name [WITH (...)] SELECT ... FROM ... [GROUP BY ...] AGGREGATE [BY time] EVERY unit ... unit.
func (c *checker) readAggregation(p *parser) {
	a := &aggregation{name: p.name("the name of the aggregation"), retention: map[int]int64{}}
	a.readOptions(p, c)
	for s := &a.query; p.err == nil && (s.columns == nil || s.from.text == "" || !p.acceptKeyword("AGGREGATE")); {
		switch {
		case s.columns == nil && p.acceptKeyword("SELECT"):
			p.columns(s)
		case s.from.text == "" && p.acceptKeyword("FROM"):
			if s.from = p.name("the name of a stream"); p.accept("[") {
				s.filters = p.expr()
				p.expect("]")
			}
		case p.current.is("GROUP"), p.current.is("WHERE"):
			p.clause(s)
		default:
			p.unexpected("SELECT with columns, FROM, GROUP BY and then AGGREGATE BY time EVERY sec ... year")
		}
	}
	if a.time = callOf(posAt(a.at), "eventTimestamp"); p.acceptKeyword("BY") {
		a.time = callOf(posAt(a.at), "coalesce", p.expr(), a.time)
	}
	p.expectKeyword("EVERY")
	unit := func(minUnit int) int {
		i := aggregationUnit(p.current.text)
		if i < minUnit {
			p.unexpected("sec, min, hour, day, month or year, in this order")
		}
		p.next()
		return i
	}
	for more := true; more && p.err == nil; more = p.accept(",") {
		first := unit(0)
		last := first
		if p.accept(".") {
			p.expect(".")
			p.expect(".")
			last = unit(first)
		}
		for i := first; i <= last && p.err == nil; i++ {
			a.declareTable(p, c, i)
		}
	}
	if c.aggregations == nil {
		c.aggregations = map[string]*aggregation{}
	}
	c.aggregations[a.text] = a
}

func (a *aggregation) readOptions(p *parser, c *checker) {
	if !p.acceptKeyword("WITH") {
		return
	}
	const retentionOption = "purge.retentionperiod."
	const retentionHint = "write purge.retentionPeriod.hours = '30 days', or 'all'"
	purges, asksToPurge := true, false
	for p.expect("("); p.err == nil && !p.accept(")"); p.accept(",") {
		written := p.dottedName()
		p.expect("=")
		switch option, text := strings.ToLower(written.text), strings.ToLower(p.string()); {
		case option == "store.type" && cmp.Or(typeSynonyms[text], text) == "database":
		case option == "store.replication.type" && (text == "local" || text == "global"):
			a.local = text == "local"
		case strings.HasPrefix(option, retentionOption):
			unit := aggregationUnit(option[len(retentionOption):])
			if a.retention[unit], _ = parseDuration(text); unit < 0 || a.retention[unit] == 0 && text != "all" {
				p.fail(written.at, a.text+" cannot have this "+written.text, retentionHint)
			}
		case option == "purge.enable":
			// A stored program with 'yes' has always kept its periods, and an upgrade must not start to delete them.
			asksToPurge = text == "true"
			purges = purges && asksToPurge
			if meant := castToBool(nil, []value.Value{value.String(text)}); !asksToPurge && meant.String() != "false" {
				c.reportMistake(written.at, "this value of purge.enable turns retention off for "+a.text, "write 'true' or 'false'")
			}
		case option == "purge.interval":
			c.warnIgnored(written.text, "periods expire at the end of their retention")
		case strings.HasPrefix(option, "purge."):
			c.reportMistake(written.at, written.text+" has no effect", retentionHint)
		default:
			p.fail(written.at, a.text+" cannot have this "+written.text, "write store.type = 'database', store.replication.type = 'global'")
		}
	}
	if asksToPurge && len(a.retention) == 0 {
		c.warn("no unit of " + a.text + " has a retention period, so all periods stay: " + retentionHint)
	}
	if !purges {
		clear(a.retention)
	}
}

// declareTable declares the table for a unit of time, and adds the statement that keeps it current.
func (a *aggregation) declareTable(p *parser, c *checker, unit int) {
	pos, s := posAt(a.at), a.query
	s.at, s.into, s.groups, s.selectAll = a.at, name{aggregationTable(a.text, unit), a.at}, nil, false
	period := callOf(pos, "time:truncate", a.time, stringExpr(pos, aggregationUnits[unit]))
	key := callOf(pos, "period key", period, &ast.Array{Pos: pos, Items: a.query.groups})
	s.columns = []selectColumn{{name{keyField, a.at}, key}, {name{periodField, a.at}, period}}
	u := &upsert{statement: &s, parser: p, pos: pos}
	s.change = &changeClause{kind: Patch, insert: true, on: &ast.Binary{Pos: pos, Op: ast.OpEqual, L: u.storedField(keyField), R: &ast.Ref{Pos: pos, Name: keyField}}}
	expiry := ast.Expr(nullLiteral(a.at))
	if ms := a.retention[unit]; ms > 0 {
		expiry = callOf(pos, "period expiry", period, stringExpr(pos, aggregationUnits[unit]), &ast.Literal{Pos: pos, Value: value.Int(ms)})
		s.filters = conjoin(s.filters, callOf(pos, "not expired", expiry)) // a late event would begin a purged period again
	}
	u.add(name{expiryField, a.at}, expiry, &ast.Ref{Pos: pos, Name: expiryField})
	for _, column := range a.query.columns {
		if column.text == expiryField {
			p.fail(column.at, expiryField+" is reserved for the expiry time of a period", "give the column another name with AS")
		}
		u.add(column.name, u.rewrite(column.expr, false), u.rewrite(column.expr, true))
	}
	table := &Stream{Name: s.into.text, Target: s.into.text, at: a.at, form: formTable, Local: a.local, Aggregated: true, Purged: a.retention[unit] > 0}
	for _, column := range s.columns {
		table.Fields = append(table.Fields, Field{Name: column.text})
	}
	if len(c.statements) >= maxStatements || len(table.Fields) > maxFields {
		p.fail(a.at, "the program has too many aggregations or totals", "divide it into several pipelines")
	}
	c.statements = append(c.statements, &s)
	c.declare(p, table)
}

// upsert builds the UPDATE OR INSERT statement that adds an event to an aggregation's table.
type upsert struct {
	statement *statement
	parser    *parser
	pos       ast.Pos
}

// storedField returns a reference to a field of the existing document.
func (u *upsert) storedField(field string) ast.Expr {
	return &ast.Attribute{Pos: u.pos, Of: &ast.Ref{Pos: u.pos, Name: u.statement.into.text}, Name: field}
}

// add adds a field, with its value in a new document and in an existing one.
func (u *upsert) add(field name, inserted, updated ast.Expr) {
	s := u.statement
	s.columns, s.change.set = append(s.columns, selectColumn{field, inserted}), append(s.change.set, selectColumn{field, updated})
}

// partial adds a document field for a partial aggregate: a sum, minimum, maximum or last value. It returns the expression for that field
// in a new document or, if update is set, in an existing one.
func (u *upsert) partial(kind string, arg ast.Expr, update bool) ast.Expr {
	text := ast.String(ast.Rewrite(arg, func(e ast.Expr) ast.Expr {
		if u.parser.doubleLiterals[e] { // v / 2.0 differs from v / 2
			return callOf(u.pos, string(Double), e)
		}
		return e
	}))
	field := fmt.Sprintf("AGG_%s_%08x", kind, crc32.ChecksumIEEE([]byte(text))) // the same after columns are added or moved
	old, merged := u.storedField(field), ast.Expr(&ast.Ref{Pos: u.pos, Name: field})
	switch kind {
	case "sum":
		merged = callOf(u.pos, "coalesce", &ast.Binary{Pos: u.pos, Op: ast.OpAdd, L: old, R: merged}, old, merged)
	case "minimum", "maximum":
		merged = callOf(u.pos, kind, old, merged)
	}
	if !slices.ContainsFunc(u.statement.columns, func(c selectColumn) bool { return c.text == field }) {
		u.add(name{field, u.pos.Offset}, arg, merged)
	}
	if update {
		return merged
	}
	return arg
}

// rewrite rewrites a column in terms of the partial aggregates that documents store. See partial for update.
func (u *upsert) rewrite(e ast.Expr, update bool) ast.Expr {
	if _, constant := e.(*ast.Literal); constant {
		return e
	}
	if !hasAggregate(e) {
		return u.partial("last", e, update)
	}
	switch e := e.(type) {
	case *ast.Unary:
		return &ast.Unary{Pos: e.Pos, Op: e.Op, X: u.rewrite(e.X, update)}
	case *ast.Binary:
		return &ast.Binary{Pos: e.Pos, Op: e.Op, L: u.rewrite(e.L, update), R: u.rewrite(e.R, update)}
	case *ast.Ternary:
		return &ast.Ternary{Pos: e.Pos, Cond: u.rewrite(e.Cond, update), Then: u.rewrite(e.Then, update), Else: u.rewrite(e.Else, update)}
	case *ast.Call:
		if _, isAggregate := aggregateTable[strings.ToLower(e.Name)]; !isAggregate {
			args := make([]ast.Expr, len(e.Args))
			for i := range args {
				args[i] = u.rewrite(e.Args[i], update)
			}
			return callOf(e.Pos, e.Name, args...)
		}
		if out := u.aggregate(strings.ToLower(e.Name), e.Args, update); out != nil {
			return out
		}
	}
	u.parser.fail(e.At().Offset, "an aggregation supports only sum(), count(), avg(), min() and max()", "write a query with WINDOW TUMBLING_TIME(1 hour) for other totals")
	return e
}

// aggregate returns the expression for an aggregate, or nil if it cannot be computed from stored sums, minimums and maximums.
func (u *upsert) aggregate(kind string, args []ast.Expr, update bool) ast.Expr {
	one, zero := &ast.Literal{Pos: u.pos, Value: value.Int(1)}, &ast.Literal{Pos: u.pos, Value: value.Int(0)}
	switch {
	case kind == "count" && len(args) == 0:
		return u.partial("sum", one, update)
	case len(args) != 1 || hasAggregate(args[0]):
	case kind == "count":
		missing := &ast.Binary{Pos: u.pos, Op: ast.OpEqual, L: args[0], R: nullLiteral(u.pos.Offset)}
		return u.partial("sum", &ast.Ternary{Pos: u.pos, Cond: missing, Then: zero, Else: one}, update)
	case kind == "sum":
		return u.partial("sum", args[0], update)
	case kind == "min":
		return u.partial("minimum", args[0], update)
	case kind == "max":
		return u.partial("maximum", args[0], update)
	case kind == "avg":
		sum := callOf(u.pos, "math:parseDouble", u.aggregate("sum", args, update))
		return &ast.Binary{Pos: u.pos, Op: ast.OpDivide, L: sum, R: u.aggregate("count", args, update)}
	}
	return nil
}

// readPeriods reads WITHIN from[, to] PER 'unit'.
func (j *joinClause) readPeriods(p *parser) {
	within := p.current
	p.next()
	if j.within = []ast.Expr{p.expr()}; p.accept(",") {
		j.within = append(j.within, p.expr())
	}
	if !p.acceptKeyword("PER") {
		p.fail(within.at, "unexpected "+within.String(), foreignWords["WITHIN"])
	}
	if j.per = (name{p.current.text, p.current.at}); p.current.kind != tokenString || aggregationUnit(j.per.text) < 0 {
		p.fail(j.per.at, "PER takes a constant unit of time", "write PER 'hours', and a query for each unit")
	}
	p.next()
}

// joinAggregation turns a join with an aggregation into one with its table.
func (c *checker) joinAggregation(s *statement) {
	j := s.join
	if c.aggregations[s.from.text] != nil {
		s.swapJoinSides()
	}
	a := c.aggregations[j.other.text]
	if (a != nil) != (j.within != nil) {
		c.fail(j.other.at, "WITHIN and PER are required in a join with an aggregation, and not allowed in other joins", "write JOIN aggregation ON ... WITHIN from, to PER 'hours'")
	}
	if j.within == nil || c.err != nil {
		return
	}
	table := aggregationTable(j.other.text, aggregationUnit(j.per.text))
	if c.stream(table) == nil {
		c.fail(j.per.at, j.other.text+" is not kept per "+j.per.text, "add that unit after EVERY")
	}
	pos := j.within[0].At()
	if len(j.within) == 1 {
		j.within = wildcardPeriod(j.within[0])
	}
	if j.within == nil {
		c.fail(pos.Offset, "WITHIN needs two times, or one that ends in wildcards", "write WITHIN '2026-01-** **:**:**'")
		return
	}
	j.other.text, j.groupColumns = table, a.groupColumns()
	start := &ast.Attribute{Pos: pos, Of: &ast.Ref{Pos: pos, Name: j.alias.text}, Name: periodField}
	for i, op := range []ast.Op{ast.OpGreaterEqual, ast.OpLess} {
		j.within[i] = callOf(pos, "time:truncate", j.within[i], stringExpr(pos, "millisecond"))
		j.on = conjoin(j.on, &ast.Binary{Pos: pos, Op: op, L: start, R: j.within[i]})
	}
}

// findPeriods sets j.Periods, which narrows the range of keys that the join reads (periodkeys.go).
func (j *Join) findPeriods(r *resolver, clause *joinClause) {
	for _, bound := range clause.within {
		resolved := r.inputExpr(bound)
		if j.Periods = append(j.Periods, resolved); r.query.From.qualifiersIn(resolved)[clause.alias.text] {
			r.fail(bound.At().Offset, "WITHIN cannot depend on the aggregation", "write constants or fields of "+j.Stream.Name)
		}
	}
	for _, column := range clause.groupColumns {
		_, equals := j.findJoinKey(j.On, column)
		if equals == nil {
			break
		}
		j.Periods = append(j.Periods, equals)
	}
}

// wildcardPeriod returns the start and the end of a time such as '2026-01-** **:**:** +01:00', or nil.
func wildcardPeriod(e ast.Expr) []ast.Expr {
	const earliest, anyTime = "0000-01-01 00:00:00", "****-**-** **:**:**"
	text, _ := stringLiteral(e)
	if len(text) == len(earliest) {
		text += " +00:00"
	}
	n := strings.IndexByte(text, '*')
	if n < 0 || n > len(anyTime) || !strings.HasPrefix(text[n:], anyTime[n:]) {
		return nil
	}
	from, err := time.ParseInLocation(time.DateTime+" -07:00", text[:n]+earliest[n:]+text[len(earliest):], time.UTC)
	ends := map[string]time.Time{
		"**-** **:**:**": from.AddDate(1, 0, 0), "** **:**:**": from.AddDate(0, 1, 0), "**:**:**": from.AddDate(0, 0, 1), "**:**": from.Add(time.Hour), "**": from.Add(time.Minute),
	}
	to, ok := ends[anyTime[n:]]
	if err != nil || !ok {
		return nil
	}
	return []ast.Expr{&ast.Literal{Pos: e.At(), Value: value.Int(from.UnixMilli())}, &ast.Literal{Pos: e.At(), Value: value.Int(to.UnixMilli())}}
}
