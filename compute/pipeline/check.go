package pipeline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
)

// This file is the semantic analysis of a pipeline, a streaming SQL program. A program declares streams and tables, and connects them
// with queries such as INSERT INTO alerts SELECT ... FROM readings. Events can be published at any location, so a program also has a
// placement, which says where they are processed. With the default, ByOrigin, each location handles the events published there, and a
// count covers only those. With SingleLocation, one location sees them all.

// Read parses and checks a program. It makes a second pass if inferPlacement chooses a placement other than the default.
func Read(src string) (*Program, error) {
	if len(src) > MaxTextBytes {
		return nil, errorAt(src, 0, fmt.Sprintf("the program has %d bytes, more than %d", len(src), MaxTextBytes), "divide it into several pipelines")
	}
	c := read(src, 1, "")
	if placement := c.inferPlacement(); placement != "" {
		c = read(src, 1, placement)
		if c.Language == 1 && !c.compatMode && c.aggregations == nil {
			c.NeedsWorkers = true // no earlier release infers a placement for such a program
		}
		c.warn("the program names no placement and runs with '" + string(placement) + "': write @App:placement above it to choose one")
	}
	if c.OnLate != "" && c.LateStream != "" {
		c.fail(max(strings.LastIndex(strings.ToLower(src), "@app:onlate"), 0), "late events go to the stream of @App:late", "remove @App:onLate or @App:late")
	}
	c.checkComments()
	if c.err != nil {
		return nil, c.err
	}
	return c.Program, nil
}

// read makes one pass. The language version and the placement apply unless the program declares its own. An empty placement means
// ByOrigin.
func read(src string, language int, placement Placement) *checker {
	c := newChecker(&Program{src: src, Language: language, Placement: cmp.Or(placement, ByOrigin), Lateness: defaultLateness})
	c.explicitPlacement = placement != ""
	p := &parser{src: src, doubleLiterals: c.doubleLiterals}
	if p.tokens, c.err = scan(src); c.err != nil {
		return c
	}
	p.program(c)
	if c.err = p.err; c.err == nil {
		c.parsed = true
		c.check()
	}
	return c
}

func newChecker(p *Program) *checker {
	return &checker{Program: p, doubleLiterals: map[ast.Expr]bool{}, callTypes: map[ast.Expr]Type{}, differences: map[string]bool{}, cacheCalls: map[string]int{}}
}

// inferPlacement returns the placement for a program that declares none and for which the default is wrong. Otherwise it returns "".
func (c *checker) inferPlacement() Placement {
	combinesEvents := func(q *Query) bool {
		return q.Window != nil || q.Pattern != nil || q.StreamJoin != nil || q.Rate != nil
	}
	// Each slice would have a cache of its own, and geo:proximity would not compare objects of different slices.
	sharesState := c.UsesCache || slices.ContainsFunc(c.Queries, func(q *Query) bool { return q.Window != nil && q.Window.Kind == Proximity })
	switch {
	// Nothing is inferred if the author chose a placement or unreplicated state, or for a native version 1 program that needs no other.
	case c.explicitPlacement || c.LocalState || c.Language == 1 && !c.compatMode && c.aggregations == nil && !c.hasFeedback && !sharesState && !c.readsLocalStream():
	case c.readsLocalStream():
		return Everywhere // the program reads an unreplicated stream, so it runs at each location
	case c.err != nil: // the default placement may have caused the error; if not, the second pass reports it again
		return SingleLocation
	case sharesState && c.Placement == ByOrigin:
		return SingleLocation
	case c.classic && c.Placement == ByOrigin && slices.ContainsFunc(c.Queries, combinesEvents): // its author expects to see all events
		return SingleLocation
	}
	return ""
}

func (c *checker) readsLocalStream() bool {
	return slices.ContainsFunc(c.Streams, func(s *Stream) bool { return s.Local && s.read && !s.written && !s.Table })
}

// defaultLateness is the default for how late events may arrive, in milliseconds.
const defaultLateness = 1000

// checker turns the parsed statements into a Program.
type checker struct {
	*Program
	statements        []*statement
	fieldless         []*Stream // declarations whose streams are inferred from their AS SELECT instead
	explicitPlacement bool      // the program declares its placement
	err               *parse.Error
	parsed            bool           // the text has no syntax error
	hasFeedback       bool           // queries form a cycle through a table
	qlVersion         string         // the argument of @App:qlVersion
	separate          []string       // the arguments of @App:separate
	local             []string       // those of @App:local
	cacheCalls        map[string]int // the offset of a call of each function of a cache

	// Selvedge also accepts programs written for another vendor's service. compatMode marks one: it has @App:qlVersion or is classic.
	compatMode         bool
	classic            bool                    // the program uses that service's older syntax with @source, @sink or @store
	usesReferenceForms bool                    // it has a field _json or a script with arguments, which get their meaning from the reference rules
	pendingAnnotations []annotationCall        // annotations that wait for their declaration
	hints              []annotationCall        // the annotations that have no effect
	aggregations       map[string]*aggregation // by name
	doubleLiterals     map[ast.Expr]bool       // the literals that are written as DOUBLE, such as 2.0
	callTypes          map[ast.Expr]Type       // the types of expanded calls
	differences        map[string]bool         // how language versions 1 and 2 differ for this program (differences.go)
}

func (c *checker) fail(at int, message, hint string) {
	if c.err == nil {
		c.err = errorAt(c.src, at, message, hint)
	}
}

func (s *Stream) fieldIndex(name string) int {
	return slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name })
}

// stageFieldIndex returns the index of the field stage.name, or -1. stage names an element of a pattern (a or b in a=readings ->
// b=doors), a side of a join, or the stream itself.
func (s *Stream) stageFieldIndex(stage, name string) int {
	return slices.IndexFunc(s.Fields, func(f Field) bool {
		return f.Name == name && (f.qualifier == stage || f.qualifier == "" && stage == s.Name)
	})
}

// fieldsOf lists the fields of a stage of a pattern, or of a side of a join.
func (s *Stream) fieldsOf(stage string) (out []Field) {
	for _, f := range s.Fields {
		if f.qualifier == stage {
			out = append(out, f)
		}
	}
	return out
}

func (c *checker) stream(name string) *Stream {
	for _, s := range c.Streams {
		if s.Name == name {
			return s
		}
	}
	return nil
}

func (c *checker) declare(p *parser, s *Stream) {
	s.Table = s.form == formTable || s.form == formStore
	if other := c.stream(s.Name); other != nil && !c.shareName(s, other) {
		p.fail(s.at, s.Name+" is declared twice", "give each stream and table a name of its own")
		return
	}
	s.stored = s.stored || s.form != formStream
	if s.ChangesOf != "" { // the source reads the change events of a collection
		s.ChangesOf, s.Target = s.Target, rows.EventsOf(s.Target)
		c.usesReferenceForms = c.usesReferenceForms || s.fieldIndex(WholeDocument) >= 0
	}
	if hint := s.completeOptions(); hint != "" {
		p.fail(s.at, s.Name+" is not complete", hint)
	}
	if hint := s.resolveTopic(); hint != "" {
		p.fail(s.at, s.Name+" cannot read its topic", hint)
	}
	if hint := s.resolveMapping(); hint != "" {
		p.fail(s.at, s.Name+" cannot have this mapping", hint)
	}
	// OnError asks for a fault stream, which receives the rows that fail.
	if s.onError && (s.Table || s.Sink.Kind != "") {
		p.fail(s.at, s.Name+" cannot have a fault stream", "leave OnError out, and read the stream NAME-faults with another pipeline")
	}
	s.initRowVariables()
	c.Streams = append(c.Streams, s)
}

// initRowVariables creates the variables of a row, numbered by position: one for each field, then the event time.
func (s *Stream) initRowVariables() {
	for _, f := range s.Fields {
		s.Row = append(s.Row, &ast.Variable{Name: f.Name, ID: len(s.Row)})
	}
	if s.keyName == "" {
		s.Key = -1
	}
	if s.timeName == "" {
		s.Time = -1
	}
	s.EventTime = &ast.Variable{Name: "eventTimestamp()", ID: len(s.Row)}
	s.Row = append(s.Row, s.EventTime)
}

// check turns the statements into queries, and checks how the streams connect them.
func (c *checker) check() {
	if len(c.statements) == 0 {
		c.fail(len(c.src), "the program has no query", "write INSERT INTO results SELECT ... FROM ...")
	}
	c.resolveSharedNames()
	c.applyLocal()
	c.lower() // rewrites the constructs that have no runtime operator
	// A program that reads only triggers (streams of timer events) defaults to SingleLocation, so that each fires once.
	c.setTriggerPlacement()
	remaining := slices.Clone(c.statements)
	for len(remaining) > 0 && c.err == nil {
		i := c.nextStatement(remaining)
		if i < 0 {
			c.fail(remaining[0].at, remaining[0].from.text+" depends on a cycle of queries", "a program cannot contain a cycle: write to another stream")
			break
		}
		c.checkQuery(remaining[i])
		remaining = slices.Delete(remaining, i, i+1)
	}
	if c.err == nil {
		c.markInputsAndOutputs()
		c.markWholeDocuments()
		c.checkBucketLoops()
		c.checkFeedback()
		c.checkCaches()
		c.checkOptions()
		c.checkTopicSources()
	}
	if c.LocalState && c.Placement != ByOrigin && c.Placement != Everywhere {
		c.fail(0, "the state of the placement '"+string(c.Placement)+"' moves between locations, so it cannot be local", "leave @App:state out, or write @App:placement('origin')")
	}
}

// checkQuery checks a statement and adds the resulting query to the program.
func (c *checker) checkQuery(s *statement) {
	if s.change != nil { // the statement is not an INSERT INTO
		c.checkChangeStatement(s)
		return
	}
	q := &Query{Into: c.stream(s.into.text), Rate: s.rate, Ordered: s.ordered}
	r := &resolver{checker: c, query: q}
	if q.Into != nil && q.Into.form == formSource {
		c.fail(s.into.at, s.into.text+" is a source, which is only read", "declare another one with CREATE STREAM or CREATE SINK")
	}
	if r.resolveInput(s); c.err == nil {
		r.resolvePartitionKeys(s)
	}
	if c.err != nil {
		return
	}
	if r.resolveClauses(s); c.err != nil {
		return
	}
	if q.Into == nil {
		q.Into = &Stream{Name: s.into.text, Target: cmp.Or(s.target, s.into.text), at: s.into.at, form: formStream, inferred: true}
		for _, column := range q.Select {
			q.Into.Fields = append(q.Into.Fields, Field{Name: column.Name})
		}
		if strings.HasPrefix(s.into.text, "#") {
			q.Into.privateTo = s.partitionBlock // a #stream belongs to its PARTITION WITH block
		}
		q.Into.initRowVariables()
		c.inheritOptions(q.Into)
		c.Streams = append(c.Streams, q.Into)
	}
	written := slices.Clone(q.Select)
	c.orderColumns(s, q)
	c.orderEvaluation(s, q, written)
	for i := range q.Select {
		q.Select[i].Expr = r.cast(q.Select[i].Expr, q.Into, i)
	}
	q.Into.written = true
	c.Queries = append(c.Queries, q)
}

// resolveClauses resolves the conditions, the window and the columns of a query.
func (r *resolver) resolveClauses(s *statement) {
	q := r.query
	q.Filter = simplifyCondition(r.inputExpr(s.filters))
	var added []Column
	if s.processor != nil {
		added = r.resolveProcessor(s)
	} else {
		r.resolveWindow(s)
	}
	r.setWindowEvents(s)
	if q.Window == nil {
		q.Filter = conjoin(q.Filter, simplifyCondition(r.inputExpr(s.where)))
	}
	for _, w := range r.columns(s) {
		hasName := func(existing Column) bool { return existing.Name == w.text }
		if slices.ContainsFunc(q.Select, hasName) {
			r.fail(w.at, "the column "+w.text+" is there twice", "rename one of them with AS")
		}
		if !slices.ContainsFunc(added, hasName) {
			q.Select = append(q.Select, Column{w.text, r.resultExpr(w.expr)})
		}
	}
	q.Select = append(q.Select, added...)
	if q.Window != nil && s.where != nil {
		r.resolveWhere(s)
	}
	if s.having != nil {
		q.Having = conjoin(q.Having, simplifyCondition(r.havingExpr(s.having)))
	}
}

// columns returns the columns of a statement, with the fields of its input in place of *.
func (r *resolver) columns(s *statement) (out []selectColumn) {
	q := r.query
	if !s.selectAll {
		return s.columns
	}
	if q.Pattern != nil || q.Join != nil && q.Join.Table != nil || q.StreamJoin != nil {
		r.fail(s.at, "SELECT * takes the fields of one stream, and there are several", "write the columns, as in a.machine AS machine")
	}
	for _, f := range q.From.Fields {
		e := ast.Expr(&ast.Ref{Pos: posAt(s.at), Name: f.Name})
		if s.firstRow {
			e = callOf(posAt(s.at), "first", e)
		}
		out = append(out, selectColumn{name{f.Name, s.at}, e})
	}
	return out
}

// resolveInput builds the input of a query. That is a stream, a join, a pattern (a sequence of events to match, as in MATCH_RECOGNIZE),
// or a tokenizer (a function that expands one row into several, like UNNEST).
func (r *resolver) resolveInput(s *statement) {
	q := r.query
	r.reportIgnoredClause(s)
	switch {
	case len(s.stages) > 0:
		r.resolvePattern(s)
	case s.tokenizer != nil:
		r.resolveTokenizer(s)
	case s.join != nil || s.alias.text != "":
		if r.resolveJoin(s); r.err == nil && q.Join != nil {
			// guardKeys keeps null join keys from matching each other. It is not part of resolveJoin, because that also serves UPDATE,
			// which must find the nulls that it has inserted.
			q.Join.On = q.From.guardKeys(q.Join.On)
		}
	default:
		q.From = r.input(s.from)
	}
}

// reportIgnoredClause records a JOIN or tokenizer in a combination that resolveInput would ignore. Older releases stored such
// programs, and users must still be able to view them, so Read only warns. Program.CheckNew returns the error that keeps them from
// running.
func (r *resolver) reportIgnoredClause(s *statement) {
	var offset int
	var clause string
	switch {
	case len(s.stages) > 0 && s.tokenizer != nil:
		offset, clause = s.tokenizer.at, "a tokenizer after a pattern"
	case len(s.stages) > 0 && s.join != nil:
		offset, clause = s.join.other.at, "a JOIN after a pattern"
	case s.tokenizer != nil && s.join != nil:
		offset, clause = s.join.other.at, "a JOIN after a tokenizer"
	default:
		return
	}
	const hint = "write two queries, and let the second read the stream that the first writes"
	r.warn(clause + " is not supported, so the pipeline is stalled: " + hint)
	if r.ignoredClause == nil {
		r.ignoredClause = errorAt(r.src, offset, clause+" is not supported", hint)
	}
}

// input finds a stream that a query reads.
func (c *checker) input(from name) *Stream {
	s := c.stream(from.text)
	switch {
	case s == nil && strings.HasPrefix(from.text, "#"):
		c.fail(from.at, "no query of the partition writes "+from.text, "write INSERT INTO "+from.text+" SELECT ... before")
		return &Stream{}
	case s == nil && strings.HasPrefix(from.text, faultPrefix):
		c.fail(from.at, from.text[1:]+" has no fault stream", "declare it WITH (OnError.action = 'stream') and with its fields")
		return &Stream{}
	case s == nil:
		var known []string
		for _, s := range c.Streams {
			known = append(known, s.Name)
		}
		c.fail(from.at, from.text+" is not declared", didYouMean(from.text, known, "declare it first: CREATE STREAM "+from.text+" (...);"))
		return &Stream{}
	case s.Table:
		c.fail(from.at, from.text+" is a table", "read a stream")
	}
	s.read = true
	return s
}

// orderColumns puts the columns into the order of the output stream's fields.
func (c *checker) orderColumns(s *statement, q *Query) {
	if c.compatMode && len(q.Select) == len(q.Into.Fields) { // compatible programs match columns by position
		for i, f := range q.Into.Fields {
			if column := &q.Select[i]; q.Into.fieldIndex(column.Name) < 0 && !slices.ContainsFunc(q.Select, func(other Column) bool { return other.Name == f.Name }) {
				c.warn("the column " + column.Name + " fills the field " + f.Name + " of " + q.Into.Name + ", matched by position")
				column.Name = f.Name
			}
		}
	}
	var out []Column
	for _, f := range q.Into.Fields {
		i := slices.IndexFunc(q.Select, func(column Column) bool { return column.Name == f.Name })
		if i < 0 {
			c.fail(s.at, q.Into.Name+" has the field "+f.Name+", which the query does not select", "add it to SELECT, as in x AS "+f.Name)
			return
		}
		out = append(out, q.Select[i])
	}
	for _, column := range q.Select {
		if q.Into.fieldIndex(column.Name) < 0 {
			c.fail(s.at, q.Into.Name+" has no field "+column.Name, "it has "+formatFieldNames(q.Into.Fields))
			return
		}
	}
	q.Select = out
}

func formatFieldNames(fields []Field) string {
	return shortenedList(fieldNames(fields))
}

func shortenedList(list []string) string {
	const maxListed = 20
	if len(list) > maxListed {
		return strings.Join(list[:maxListed], ", ") + " and " + strconv.Itoa(len(list)-maxListed) + " more"
	}
	return strings.Join(list, ", ")
}
