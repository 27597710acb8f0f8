package pipeline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// Limits of patterns.
const (
	maxStages    = 20
	maxStageRows = 1000 // rows of one stage
)

// stage is one parsed element of a row pattern, such as a=s in a=s -> b=s.
type stage struct {
	name             // the name that the program gives the row
	from             name
	filter           ast.Expr
	negated          bool
	absentMillis     int64 // the milliseconds of NOT ... FOR
	minRows, maxRows int   // both are 0 for exactly one row
	pair             PairKind
}

// fromClause reads a stream, or a pattern of rows that follow each other.
func (p *parser) fromClause(s *statement) {
	begin := p.current.at
	s.every = p.acceptKeyword("EVERY")
	bracket := s.every && p.accept("(")
	first := p.stage()
	s.from, s.filters = first.from, first.filter
	if bracket && p.accept(")") {
		bracket = false
	}
	if !s.every && first.isBareStream() && !p.atStageSeparator() {
		return
	}
	s.filters = nil
	p.stages(s, first)
	if bracket {
		p.expect(")")
		if s.every, s.restarts = false, true; p.atStageSeparator() {
			p.fail(p.current.at, "unexpected "+p.current.String()+" after EVERY (...)", "put either the first row or the whole pattern in the parentheses")
		}
	}
	if s.adjacent && !s.every && !s.restarts && first.text == "" {
		p.fail(begin, "streams with commas between them are a sequence, whose rows need names", "write FROM a=readings, b=readings; to join streams, write JOIN ... ON")
	}
	if p.acceptKeyword("WITHIN") {
		s.within = p.expectDuration()
	}
}

// atStageSeparator reports whether another stage of a pattern follows.
func (p *parser) atStageSeparator() bool {
	return p.isSymbol("->") || p.isSymbol(",") || p.current.is("AND") || p.current.is("OR")
}

// isBareStream reports whether the stage has no name, NOT or repetition, and so could be an ordinary input.
func (s *stage) isBareStream() bool { return s.text == "" && !s.negated && s.maxRows == 0 }

// stages reads the stages of a pattern after the first one.
func (p *parser) stages(s *statement, first stage) {
	s.stages = []stage{first}
	for separator := ""; p.err == nil && p.atStageSeparator(); {
		last, separatorToken := &s.stages[len(s.stages)-1], p.current
		switch {
		case separatorToken.kind == tokenWord:
			if last.pair = PairKind(strings.ToUpper(separatorToken.text)); len(s.stages) > 1 && s.stages[len(s.stages)-2].pair != "" {
				p.fail(separatorToken.at, "AND and OR combine only two rows", "write a query for each of the cases")
			}
		case separator != "" && separator != separatorToken.text:
			p.fail(separatorToken.at, "unexpected "+separatorToken.String()+" in a pattern", "expected "+separator+" as before: -> allows other rows in between, and a comma requires consecutive rows")
		default:
			separator, s.adjacent = separatorToken.text, separatorToken.text == ","
		}
		if p.next(); p.current.is("EVERY") {
			p.fail(p.current.at, "EVERY belongs before the first row", "leave it out here, or write two queries: one for the rows before, and one that reads its results")
		}
		if s.stages = append(s.stages, p.stage()); len(s.stages) > maxStages {
			p.fail(s.at, fmt.Sprintf("the pattern has more than %d stages", maxStages), "divide it into several queries")
		}
	}
}

// stage reads name=stream[condition]<2:5>, or NOT stream[condition] FOR time.
func (p *parser) stage() (s stage) {
	s.negated = p.acceptKeyword("NOT")
	s.from = p.input("the name of a stream")
	if p.accept("=") {
		s.name, s.from = s.from, p.input("the name of a stream")
	}
	for p.err == nil && p.accept("[") {
		s.filter = conjoin(s.filter, p.expr())
		p.expect("]")
	}
	if s.negated {
		if p.acceptKeyword("FOR") {
			s.absentMillis = p.expectDuration()
		}
		return s
	}
	switch {
	case p.accept("+"):
		s.minRows, s.maxRows = 1, maxStageRows
	case p.accept("*"):
		s.maxRows = maxStageRows
	case p.accept("?"):
		s.maxRows = 1
	case p.isSymbol("<"):
		p.repetition(&s)
	}
	return s
}

// repetition reads how many rows a stage takes: <3>, <2:5>, <2:> or <:5>.
func (p *parser) repetition(s *stage) {
	begin := p.current.at
	p.next()
	read := func(fallback int) int {
		n, err := strconv.Atoi(p.current.text)
		if p.current.kind != tokenNumber || err != nil {
			return fallback
		}
		p.next()
		return n
	}
	s.minRows = read(-1)
	if s.maxRows = s.minRows; p.accept(":") {
		s.minRows, s.maxRows = max(0, s.minRows), read(maxStageRows)
	}
	if p.expect(">"); s.minRows > s.maxRows || s.maxRows < 1 || s.maxRows > maxStageRows {
		p.fail(begin, "invalid repetition count", fmt.Sprintf("write <3>, <2:5>, <2:> or <:5>, with up to %d rows", maxStageRows))
	}
}
