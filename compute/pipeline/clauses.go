package pipeline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// joinClause is a parsed JOIN clause of a pipeline, a streaming SQL program. The other side can be an aggregation: the rollup tables of a
// CREATE AGGREGATION statement, one for each unit of time, such as hours and days.
type joinClause struct {
	other, alias   name
	outer          [2]bool // per side: rows without a match are kept
	leftWindow     *windowCall
	window         *windowCall
	filter         ast.Expr
	unidirectional [2]bool // UNIDIRECTIONAL: only rows of this side produce results
	on             ast.Expr
	within         []ast.Expr // the time range of a join with an aggregation
	per            name       // its unit of time
	groupColumns   []string   // the columns that hold the aggregation's GROUP BY keys
}

// partition is a parsed PARTITION WITH (...) clause.
type partition struct {
	at   int
	keys []partitionKey
}

type partitionKey struct {
	stream name
	key    ast.Expr
}

// changeClause is a parsed UPDATE, DELETE or UPDATE OR INSERT INTO clause.
type changeClause struct {
	kind   Change
	insert bool // a missing document is inserted
	set    []selectColumn
	on     ast.Expr
}

func (p *parser) atJoin() bool {
	for _, word := range []string{"JOIN", "LEFT", "RIGHT", "FULL", "INNER", "UNIDIRECTIONAL"} {
		if p.current.is(word) {
			return true
		}
	}
	return false
}

// join reads [UNIDIRECTIONAL] [LEFT | RIGHT | FULL [OUTER] | INNER] JOIN name[condition] [WINDOW ...] [AS name] ON condition.
func (p *parser) join(s *statement) *joinClause {
	j := &joinClause{leftWindow: s.window}
	s.window = nil
	j.unidirectional[0] = p.acceptKeyword("UNIDIRECTIONAL")
	switch {
	case p.acceptKeyword("LEFT"):
		j.outer[0] = true
	case p.acceptKeyword("RIGHT"):
		j.outer[1] = true
	case p.acceptKeyword("FULL"):
		j.outer = [2]bool{true, true}
	default:
		p.acceptKeyword("INNER")
	}
	if j.outer[0] || j.outer[1] {
		p.acceptKeyword("OUTER")
	}
	p.expectKeyword("JOIN")
	j.other = p.input("the name of a table or stream")
	j.alias = j.other
	for p.err == nil && !p.acceptKeyword("ON") {
		switch {
		case p.accept("["):
			j.filter = conjoin(j.filter, p.expr())
			p.expect("]")
		case j.window == nil && (p.isSymbol("#") || p.current.is("WINDOW")):
			j.window = p.windowClause()
		case p.acceptKeyword("AS"):
			j.alias = p.name("another name for " + j.other.text)
		case p.acceptKeyword("UNIDIRECTIONAL"):
			j.unidirectional[1] = true
		case p.current.is("WITHIN"):
			j.readPeriods(p)
			return j
		default:
			p.unexpected("ON and a condition")
		}
	}
	if j.on = p.expr(); p.current.is("WITHIN") {
		j.readPeriods(p)
	}
	return j
}

// windowClause reads WINDOW or #window. with its call.
func (p *parser) windowClause() *windowCall {
	if p.accept("#") {
		p.expectKeyword("WINDOW")
		p.expect(".")
	} else {
		p.expectKeyword("WINDOW")
	}
	return p.window()
}

// input reads the name of a stream. A leading # marks a stream that is internal to a PARTITION WITH block.
func (p *parser) input(what string) name {
	begin := p.current.at
	if !p.accept("#") {
		return p.name(what)
	}
	n := p.name(what)
	return name{"#" + n.text, begin}
}

// rate reads what follows OUTPUT, such as LAST EVERY 5 sec, which limits how often a query emits rows.
func (p *parser) rate() *Rate {
	r := &Rate{Kind: RateAll}
	for _, kind := range []RateKind{RateAll, RateFirst, RateLast, RateSnapshot} {
		if p.acceptKeyword(string(kind)) {
			r.Kind = kind
			break
		}
	}
	p.expectKeyword("EVERY")
	if begin := p.current; p.current.kind == tokenNumber && p.tokens[0].is("EVENTS") {
		r.Every, _ = strconv.ParseInt(begin.text, 10, 64)
		r.Events = true
		p.next()
		p.next()
		if r.Every < 1 || r.Every > maxWindowRows || r.Kind == RateSnapshot {
			p.fail(begin.at, "invalid output rate", "write 1 to "+strconv.Itoa(maxWindowRows)+" EVENTS, and after SNAPSHOT a time")
		}
		return r
	}
	r.Every = p.expectDuration()
	return r
}

// changeClause reads UPDATE table, DELETE table or UPDATE OR INSERT INTO table, with SET and ON.
func (p *parser) changeClause(s *statement) {
	c := &changeClause{kind: Patch}
	if p.acceptKeyword("DELETE") {
		c.kind = Remove
		p.acceptKeyword("FROM")
	} else {
		p.expectKeyword("UPDATE")
		if p.acceptKeyword("OR") {
			p.expectKeyword("INSERT")
			p.expectKeyword("INTO")
			c.insert = true
		}
	}
	s.change, s.into = c, p.name("the name of a table")
	if p.acceptKeyword("FOR") {
		s.readEvents(p)
	}
	if c.kind == Patch && p.acceptKeyword("SET") {
		for more := true; more && p.err == nil; more = p.accept(",") {
			field := p.name("a field of " + s.into.text)
			if p.accept(".") {
				field = p.name("a field of " + s.into.text)
			}
			p.expect("=")
			c.set = append(c.set, selectColumn{field, p.expr()})
		}
	}
	p.expectKeyword("ON")
	c.on = p.expr()
}

// partition reads PARTITION WITH (key OF stream, ...) BEGIN ... END.
func (p *parser) partition(c *checker) {
	block := &partition{at: p.current.at}
	p.expectKeyword("WITH")
	p.expect("(")
	for more := true; more && p.err == nil; more = p.accept(",") {
		k := partitionKey{key: p.partitionKey()}
		p.expectKeyword("OF")
		k.stream = p.name("the name of a stream")
		block.keys = append(block.keys, k)
	}
	p.expect(")")
	p.expectKeyword("BEGIN")
	for p.err == nil && !p.acceptKeyword("END") {
		if p.accept(";") {
			continue
		}
		if p.isSymbol("@") {
			p.annotation(c)
			continue
		}
		if p.current.kind == tokenEOF {
			p.unexpected("END after the queries of the partition")
			return
		}
		if len(c.statements) >= maxStatements {
			p.fail(p.current.at, fmt.Sprintf("the program has more than %d statements", maxStatements), "divide it into several pipelines")
			return
		}
		s := p.query(&statement{at: p.current.at, partitionBlock: block})
		if c.statements = append(c.statements, s); !p.current.is("END") {
			p.expect(";")
		}
	}
}

// partitionKey reads an expression, or conditions with names: v < 10 AS 'low' OR v >= 10 AS 'high'.
func (p *parser) partitionKey() ast.Expr {
	type part struct {
		when ast.Expr
		name string
	}
	var parts []part
	for {
		e := p.expr()
		if len(parts) == 0 && !p.current.is("AS") {
			return e
		}
		p.expectKeyword("AS")
		parts = append(parts, part{e, p.string()})
		if p.err != nil || !p.acceptKeyword("OR") {
			break
		}
	}
	out := nullLiteral(p.current.at)
	for i := len(parts) - 1; i >= 0; i-- {
		pos := parts[i].when.At()
		out = &ast.Ternary{Pos: pos, Cond: parts[i].when, Then: &ast.Literal{Pos: pos, Value: value.String(parts[i].name)}, Else: out}
	}
	return out
}

// trigger reads what follows CREATE TRIGGER. Unlike in SQL, a trigger is a stream that emits rows on a schedule, or once at deployment.
func (p *parser) trigger(c *checker) {
	n := p.name("the name of the trigger")
	s := &Stream{Name: n.text, Target: n.text, at: n.at, form: formTrigger, Fields: []Field{{Name: "triggered_time", Type: Long}}, Trigger: &Trigger{}}
	offset := p.current.at
	p.acceptKeyword("AT") // the classic form
	switch {
	case p.acceptKeyword("EVERY"):
		s.Trigger.setInterval(p, p.expectDuration(), offset)
	case p.acceptKeyword("WITH"):
		p.expect("(")
		option := p.name("interval or expression")
		p.expect("=")
		if offset = p.current.at; strings.EqualFold(option.text, "interval") {
			s.Trigger.setInterval(p, p.expectDuration(), offset)
		} else {
			s.Trigger.setSchedule(p, p.string(), offset)
		}
		p.expect(")")
	default:
		s.Trigger.setSchedule(p, p.string(), offset)
	}
	if p.err == nil {
		c.declare(p, s)
	}
}

func (t *Trigger) setInterval(p *parser, ms int64, at int) {
	t.setSchedule(p, "every "+strconv.FormatInt(ms, 10)+"ms", at)
}

// setSchedule parses the timing of a trigger: 'start', a schedule, or a cron expression with a leading seconds field of 0, as other systems write it.
func (t *Trigger) setSchedule(p *parser, text string, at int) {
	if t.Start = strings.EqualFold(text, "start"); t.Start || p.err != nil {
		return
	}
	if period := secondsPeriod(text); period > 0 {
		text = "every " + strconv.FormatInt(period, 10) + "ms"
	}
	var err error
	if t.At, err = parseSchedule(text); err != nil {
		p.fail(at, "the trigger never fires: "+err.Error(), "write EVERY 5 sec, or expression = '0 * * * *' for each full hour")
	}
}

// parseSchedule reads a schedule, which can have a leading seconds field of 0.
func parseSchedule(text string) (schedule.Schedule, error) {
	fields := strings.Fields(strings.ReplaceAll(text, "?", "*"))
	seconds := 0
	if len(fields) > 0 && strings.Contains(fields[0], "=") { // the time zone comes first
		seconds = 1
	}
	if len(fields) == seconds+6 && fields[seconds] == "0" {
		fields = append(fields[:seconds], fields[seconds+1:]...)
	}
	return schedule.Parse(strings.Join(fields, " "))
}

// secondsPeriod returns the milliseconds between the times of a cron expression such as */5 * * * * ?, or 0 for other expressions.
func secondsPeriod(text string) int64 {
	seconds, rest, _ := strings.Cut(strings.Join(strings.Fields(strings.ReplaceAll(text, "?", "*")), " "), " ")
	if seconds == "*" {
		seconds = "*/1"
	}
	from, step, _ := strings.Cut(seconds, "/")
	n, _ := strconv.ParseInt(step, 10, 64)
	if rest != "* * * * *" || from != "*" && from != "0" || n <= 0 || 60%n != 0 {
		return 0
	}
	return n * 1000
}

// readEvents reads CURRENT EVENTS, EXPIRED EVENTS or ALL EVENTS, if one of them is next. They say whether a sliding window emits a result
// when a row enters it, when a row leaves it, or both.
func (s *statement) readEvents(p *parser) {
	for events, keyword := range []string{CurrentEvents: "CURRENT", ExpiredEvents: "EXPIRED", AllEvents: "ALL"} {
		if p.acceptKeyword(keyword) {
			p.expectKeyword("EVENTS")
			s.events = Events(events)
			return
		}
	}
}
