package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
)

// Limits of programs.
const (
	MaxTextBytes  = 64 << 10
	maxStatements = 200
	maxFields     = 200
	maxDepth      = 60
)

// form is the keyword that follows CREATE in a declaration.
type form string

const (
	formStream form = "STREAM"
	formSource form = "SOURCE"
	formSink   form = "SINK"
	formTable  form = "TABLE"
	formStore  form = "STORE"

	formTrigger     form = "TRIGGER"
	formWindow      form = "WINDOW"
	formFunction    form = "FUNCTION"
	formAggregation form = "AGGREGATION"
)

// parser reads a program statement by statement. After the first error it skips to the end of the text, which ends all parsing loops.
type parser struct {
	src            string
	tokens         []token
	current        token
	previous       token // the last token that was consumed
	err            *parse.Error
	depth          int               // nesting depth of the current expression
	nodes          int               // how many nodes the current expression has
	doubleLiterals map[ast.Expr]bool // the literals that are written as DOUBLE, such as 2.0; shared with the checker
}

// statement is a parsed query, such as INSERT INTO ... SELECT, before its names are resolved.
type statement struct {
	at             int
	into, from     name
	stages         []stage // the elements of a row pattern, as in MATCH_RECOGNIZE; from is then the input of the first one
	every          bool    // EVERY applies to the first stage
	restarts       bool    // EVERY (...) encloses the whole pattern
	adjacent       bool    // commas separate the stages: no other row may come between those of a match
	within         int64   // WITHIN of a pattern, in milliseconds
	alias          name    // the alias of from
	join           *joinClause
	tokenizer      *eachCall        // an UNNEST, such as #list:tokenize(items)
	processors     []*processorCall // the stream processors after the input
	processor      *processorCall   // the one that a generated statement runs
	filters, where ast.Expr         // the conditions in [...] after the input, and the one after WHERE
	window         *windowCall
	selectAll      bool   // SELECT *
	firstRow       bool   // * stands for the first row of a group, not the last
	ordered        bool   // the window needs its rows in event-time order
	target         string // the name in the fabric of a generated output stream; empty if it is the name in the program
	columns        []selectColumn
	groups         []ast.Expr
	having         ast.Expr
	rate           *Rate
	events         Events
	change         *changeClause // nil for INSERT INTO
	partitionBlock *partition    // nil outside of PARTITION WITH
}

// reads reports whether the statement reads a stream.
func (s *statement) reads(stream string) bool {
	return s.from.text == stream || s.join != nil && s.join.other.text == stream || slices.ContainsFunc(s.stages, func(st stage) bool { return st.from.text == stream })
}

// name is an identifier with its byte offset in the program text.
type name struct {
	text string
	at   int
}

// selectColumn is a parsed column of SELECT, or an assignment of SET.
type selectColumn struct {
	name
	expr ast.Expr
}

// windowCall is a parsed window, such as SLIDING_TIME(5 sec).
type windowCall struct {
	name
	args       []argument
	unique     ast.Expr   // the key by which a UNIQUE window deduplicates rows; nil for other windows
	sessionKey ast.Expr   // the key of a session, once a query has moved it from args to its groups
	latency    argument   // of a session, likewise
	kind       WindowKind // replaces the kind that the name stands for, unless it is empty
	unbounded  bool       // the window counts rows and has no size limit
}

// argument is an argument of a window: a duration or an expression.
type argument struct {
	at     int
	ms     int64 // the length of a duration in milliseconds
	months int64 // its length by the calendar, if it has only months and years
	expr   ast.Expr
}

func (p *parser) next() {
	p.previous = p.current
	if p.current = p.tokens[0]; len(p.tokens) > 1 {
		p.tokens = p.tokens[1:]
	}
}

func (p *parser) fail(at int, message, hint string) {
	if p.err == nil {
		p.err = errorAt(p.src, at, message, hint)
	}
	p.current = token{kind: tokenEOF, at: len(p.src), end: len(p.src)}
	p.tokens = []token{p.current}
}

// unexpected fails at the current token.
func (p *parser) unexpected(want string) {
	p.fail(p.current.at, "unexpected "+p.current.String(), unexpectedTokenHint(&p.previous, &p.current, want))
}

func (p *parser) isSymbol(s string) bool { return p.current.kind == tokenSymbol && p.current.text == s }

// accept consumes an operator or punctuation token if it is next.
func (p *parser) accept(s string) bool {
	if !p.isSymbol(s) {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(s string) {
	if !p.accept(s) {
		p.unexpected("'" + s + "'")
	}
}

// acceptKeyword consumes a keyword if it is next.
func (p *parser) acceptKeyword(keyword string) bool {
	if !p.current.is(keyword) {
		return false
	}
	p.next()
	return true
}

func (p *parser) expectKeyword(keyword string) {
	if !p.acceptKeyword(keyword) {
		p.unexpected(keyword)
	}
}

// name reads an identifier.
func (p *parser) name(what string) name {
	t := p.current
	if t.kind != tokenWord && t.kind != tokenQuotedName || t.kind == tokenWord && reserved[strings.ToUpper(t.text)] {
		hint := what
		if t.kind == tokenWord {
			hint += "; write `" + t.text + "` in backquotes if it is a name"
		}
		p.unexpected(hint)
		return name{at: t.at}
	}
	p.next()
	return name{t.text, t.at}
}

// reserved are words that cannot be names without backquotes.
var reserved = map[string]bool{"SELECT": true, "FROM": true, "WHERE": true, "GROUP": true, "HAVING": true, "WINDOW": true, "INSERT": true, "INTO": true,
	"AS": true, "EVERY": true, "JOIN": true, "ON": true, "WITHIN": true, "AND": true, "OR": true, "NOT": true, "IS": true, "NULL": true, "TRUE": true, "FALSE": true, "CREATE": true, "WITH": true}

// program reads the whole text.
func (p *parser) program(c *checker) {
	p.next()
	for n, statements := 0, 0; p.current.kind != tokenEOF; n++ {
		if p.accept(";") {
			continue
		}
		if n == maxStatements {
			p.fail(p.current.at, fmt.Sprintf("the program has more than %d statements", maxStatements), "divide it into several pipelines")
			return
		}
		if statements++; statements > maxStatements { // an empty statement can bypass the check above; only warn, because such a program may already be stored
			c.warn(fmt.Sprintf("the program has more than %d statements: divide it into several pipelines", maxStatements))
		}
		switch {
		case p.isSymbol("@"):
			p.annotation(c)
			continue
		case p.acceptKeyword("CREATE"), p.acceptKeyword("DEFINE"):
			p.create(c)
		case p.acceptKeyword("PARTITION"):
			p.partition(c)
		case p.current.is("INSERT"), p.current.is("SELECT"), p.current.is("FROM"), p.current.is("UPDATE"), p.current.is("DELETE"):
			c.statements = append(c.statements, p.query(&statement{at: p.current.at}))
		default:
			p.unexpected("CREATE, INSERT INTO, UPDATE, DELETE or PARTITION")
		}
		if len(c.pendingAnnotations) > 0 {
			p.fail(c.pendingAnnotations[0].at, "@"+c.pendingAnnotations[0].text+" has no stream or table", "write it before DEFINE STREAM or DEFINE TABLE")
		}
		if p.current.kind != tokenEOF && p.previous.kind != tokenScript {
			p.expect(";")
		}
	}
}

func (p *parser) string() string {
	t := p.current
	if t.kind != tokenString {
		p.unexpected("a string in quotes")
		return ""
	}
	p.next()
	return t.text
}

// create reads what follows CREATE.
func (p *parser) create(c *checker) {
	s := &Stream{at: p.current.at}
	for _, d := range declarations {
		if d.form != formTrigger && d.form != formFunction && d.form != formAggregation && p.current.is(string(d.form)) {
			s.form = d.form
		}
	}
	if s.form == "" {
		c.createOther(p)
		return
	}
	p.next()
	if s.form == formSink {
		p.acceptKeyword("STREAM")
	}
	if p.current.is("GLOBAL") || p.current.is("LOCAL") {
		s.Local, s.Global, s.stored = p.current.is("LOCAL"), p.current.is("GLOBAL"), true
		p.next()
	}
	n := p.name("a name")
	if p.previous.kind == tokenWord && strings.HasPrefix(n.text, faultPrefix) {
		p.fail(n.at, "a fault stream cannot be declared explicitly", "leave the statement out: OnError.action = 'stream' declares it")
	}
	s.Name, s.Target, s.at = n.text, n.text, n.at
	for p.err == nil && !p.isSymbol(";") && p.current.kind != tokenEOF && !p.current.is("AS") {
		switch {
		case p.acceptKeyword("WITH"):
			p.options(c, s)
		case p.isSymbol("(") && s.Fields == nil:
			p.fields(s)
		case s.form == formWindow && s.Fields != nil && s.window == nil && p.current.kind == tokenWord:
			s.window = p.window()
			if p.acceptKeyword("OUTPUT") {
				if !p.acceptKeyword("ALL") && !p.acceptKeyword("CURRENT") {
					p.fail(p.current.at, "the query, not the window, selects expired events", "leave OUTPUT out, and write INSERT EXPIRED EVENTS INTO in the query")
				}
				p.expectKeyword("EVENTS")
			}
		default:
			p.unexpected("( and the fields, WITH, or ;")
		}
	}
	if p.acceptKeyword("AS") { // CREATE STREAM results AS SELECT ...
		c.statements = append(c.statements, p.query(&statement{at: p.current.at, into: n}))
		if len(s.Fields) == 0 && s.form == formStream && !s.stored {
			c.fieldless = append(c.fieldless, s)
			return // the stream takes its fields from the query
		}
	}
	if len(s.Fields) == 0 {
		p.fail(s.at, s.Name+" has no fields", "write them after the name: "+s.Name+" (temperature DOUBLE, machine STRING)")
	}
	if s.form == formWindow {
		if s.form = formStream; s.window == nil {
			p.fail(s.at, "the window "+s.Name+" has no window type", "write CREATE WINDOW "+s.Name+" (...) SLIDING_TIME(5 min);")
		}
	}
	if p.err == nil {
		c.declareAnnotated(p, s)
	}
}

// createOther reads a declaration that is not of a stream or table.
func (c *checker) createOther(p *parser) {
	switch hint := foreignDeclarations[strings.ToUpper(p.current.text)]; {
	case p.acceptKeyword(string(formTrigger)):
		p.trigger(c)
	case p.acceptKeyword(string(formFunction)):
		c.readScript(p)
	case p.acceptKeyword(string(formAggregation)):
		c.readAggregation(p)
	case hint != "":
		p.fail(p.current.at, "unexpected "+p.current.String(), hint)
	default:
		p.unexpected(formNames())
	}
}

func (p *parser) fields(s *Stream) {
	p.expect("(")
	for p.err == nil {
		n := p.name("the name of a field")
		f := Field{Name: n.text, Type: typeNamed(&p.current)}
		if f.Type == "" {
			want := "the type of " + abbreviate(n.text) + ": STRING, INT, LONG, DOUBLE, FLOAT, BOOL or OBJECT"
			if t := foreignTypes[strings.ToUpper(p.current.text)]; t != "" {
				p.fail(p.current.at, "unexpected "+p.current.String(), "write "+string(t)+". Expected "+want)
			}
			p.unexpected(want)
			return
		}
		p.next()
		if s.fieldIndex(f.Name) >= 0 {
			p.fail(n.at, "the field "+abbreviate(n.text)+" is declared twice", "give each field a name of its own")
		}
		if s.Fields = append(s.Fields, f); len(s.Fields) > maxFields {
			p.fail(n.at, fmt.Sprintf("%s has more than %d fields", s.Name, maxFields), "gather some of them into an OBJECT")
		}
		if p.accept(")") {
			return
		}
		if p.current.is("NOT") || p.current.is("NULL") {
			p.fail(p.current.at, "unexpected "+p.current.String(), "leave it out: any field can be null")
		}
		p.expect(",")
	}
}

// typeNamed returns the type that a token names, or the empty type.
func typeNamed(name *token) Type {
	for _, t := range []Type{String, Int, Long, Double, Float, Bool, Object} {
		if name.is(string(t)) {
			return t
		}
	}
	return ""
}

// dottedName reads the name of an option, such as map.type.
func (p *parser) dottedName() name {
	part := func(what string) name {
		if t := p.current; t.kind == tokenWord { // keywords too, as in group.id
			p.next()
			return name{t.text, t.at}
		}
		return p.name(what)
	}
	n := part("the name of an option")
	for p.accept(".") {
		n.text += "." + part("a name").text
	}
	return n
}

// options reads WITH (name = 'value', ...).
func (p *parser) options(c *checker, s *Stream) {
	p.expect("(")
	var settings []setting
	for p.err == nil && !p.accept(")") {
		option := p.dottedName()
		p.expect("=")
		settings = append(settings, setting{name{strings.ToLower(option.text), option.at}, p.string()})
		if !p.isSymbol(")") {
			p.expect(",")
		}
	}
	for _, o := range withURLAfterType(settings) {
		if p.err != nil {
			return
		}
		if hint := c.applyOption(s, o.text, o.value); hint != "" {
			p.fail(o.at, s.Name+" cannot have "+o.String(), hint)
		}
	}
}

// query reads INSERT INTO ... SELECT ... FROM ..., or an UPDATE or DELETE. The clauses may come in any order, to accept the
// older ("classic") syntax of compatible systems, which begins with FROM.
func (p *parser) query(s *statement) *statement {
	for p.err == nil && !p.isSymbol(";") && p.current.kind != tokenEOF && (s.partitionBlock == nil || !p.current.is("END")) {
		switch {
		case s.into.text == "" && p.acceptKeyword("INSERT"):
			p.acceptKeyword("EVENTS") // short for CURRENT EVENTS
			s.readEvents(p)
			p.expectKeyword("INTO")
			s.into = p.input("the name of a stream or table")
		case s.into.text == "" && (p.current.is("UPDATE") || p.current.is("DELETE")):
			p.changeClause(s)
		case !s.selectAll && s.columns == nil && p.acceptKeyword("SELECT"):
			p.columns(s)
		case s.from.text == "" && p.acceptKeyword("FROM"):
			p.fromClause(s)
			p.inputClauses(s)
		default:
			p.clause(s)
		}
	}
	if s.columns == nil {
		s.selectAll = true // the classic form may omit SELECT: from a insert into b
	}
	for _, part := range []struct {
		present bool
		name    string
	}{{s.into.text != "", "INSERT INTO"}, {s.from.text != "", "FROM"}} {
		if !part.present {
			p.fail(s.at, "the query has no "+part.name, "write INSERT INTO results SELECT ... FROM ...")
		}
	}
	return s
}

// inputClauses reads what follows an input: conditions, a window, a join.
func (p *parser) inputClauses(s *statement) {
	for p.err == nil {
		switch {
		case p.accept("["):
			s.filters = conjoin(s.filters, p.expr())
			p.expect("]")
		case s.window == nil && p.isSymbol("#") && p.tokens[0].is("UNIQUE"): // #unique:deduplicate(key, 1 min)
			p.next()
			s.window = p.window()
		case s.tokenizer == nil && s.join == nil && p.isSymbol("#") && !p.tokens[0].is("WINDOW"):
			p.streamCall(s)
		case s.window == nil && (p.isSymbol("#") || p.current.is("WINDOW")): // #window.time(5 sec)
			s.window = p.windowClause()
		case s.alias.text == "" && s.join == nil && p.acceptKeyword("AS"):
			s.alias = p.name("another name for " + s.from.text)
		case s.join == nil && p.atJoin():
			s.join = p.join(s)
		default:
			return
		}
	}
}

// expectDuration reads a positive duration, in milliseconds.
func (p *parser) expectDuration() int64 {
	begin := p.current.at
	ms, _ := p.duration()
	if ms == 0 {
		p.fail(begin, "a duration is missing", "write one such as 5 sec")
	}
	return ms
}

// clause reads WHERE, HAVING, GROUP BY or OUTPUT.
func (p *parser) clause(s *statement) {
	switch {
	case s.where == nil && p.acceptKeyword("WHERE"):
		s.where = p.expr()
	case s.having == nil && p.acceptKeyword("HAVING"):
		s.having = p.expr()
	case s.groups == nil && p.acceptKeyword("GROUP"):
		p.expectKeyword("BY")
		for more := true; more && p.err == nil; more = p.accept(",") {
			s.groups = append(s.groups, p.expr())
		}
	case s.rate == nil && p.acceptKeyword("OUTPUT"):
		s.rate = p.rate()
	case p.current.is("ORDER"), p.current.is("LIMIT"), p.current.is("OFFSET"):
		p.fail(p.current.at, "a stream has no "+p.current.String(), "write the rows to a table, and read that with a query that has SORT and LIMIT")
	default:
		p.unexpected("SELECT, FROM, WHERE, GROUP BY, HAVING, OUTPUT or ;")
	}
}

func (p *parser) columns(s *statement) {
	if p.accept("*") {
		s.selectAll = true
		return
	}
	for more := true; more && p.err == nil; more = p.accept(",") {
		c := selectColumn{name: name{at: p.current.at}}
		c.expr = p.expr()
		if p.acceptKeyword("AS") {
			c.name = p.name("the name of the column")
		} else if r, ok := defaultColumnName(c.expr); ok {
			c.text = r
		} else {
			p.unexpected("AS and the name of the column")
		}
		if s.columns = append(s.columns, c); len(s.columns) > maxFields {
			p.fail(c.at, fmt.Sprintf("more than %d columns", maxFields), "gather some of them into an OBJECT")
		}
	}
}

// defaultColumnName derives the name of a column that has no alias.
func defaultColumnName(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.Ref:
		return e.Name, true
	case *ast.Attribute:
		return e.Name, true
	}
	return "", false
}

func (p *parser) window() *windowCall {
	w := &windowCall{name: p.name("a window such as TUMBLING_TIME(5 sec)")}
	unique := strings.EqualFold(w.text, "unique") && p.accept(":")
	if unique {
		w.text = p.name("a window such as SLIDING_TIME(key, 5 sec)").text
	}
	p.expect("(")
	for p.err == nil && !p.accept(")") {
		a := argument{at: p.current.at}
		if p.current.kind == tokenNumber && unitMillis[strings.ToLower(p.tokens[0].text)] > 0 {
			a.ms, a.months = p.duration()
		} else {
			a.expr = p.expr()
		}
		if w.args = append(w.args, a); !p.isSymbol(")") {
			p.expect(",")
		}
	}
	if unique {
		if len(w.args) == 0 || w.args[0].expr == nil {
			p.fail(w.at, "a unique window needs its key", "write UNIQUE:SLIDING_TIME(machine, 5 sec)")
			return w
		}
		w.unique, w.args = w.args[0].expr, w.args[1:]
	}
	return w
}

// conjoin returns a AND b. Either may be nil.
func conjoin(a, b ast.Expr) ast.Expr {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	return &ast.Binary{Pos: b.At(), Op: ast.OpAnd, L: a, R: b}
}
