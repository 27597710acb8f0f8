package pipeline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
)

// Read reads and checks a program.
func Read(src string) (*Program, error) {
	if len(src) > MaxTextBytes {
		return nil, errorAt(src, 0, fmt.Sprintf("the program has %d bytes, more than %d", len(src), MaxTextBytes), "divide it into several pipelines")
	}
	tokens, err := scan(src)
	if err != nil {
		return nil, err
	}
	p := &parser{src: src, tokens: tokens}
	c := &checker{src: src, Program: &Program{Language: 1, Placement: ByOrigin, Lateness: defaultLateness}}
	if p.program(c); p.err == nil {
		c.extended = c.extended || p.extended
		p.err = c.check()
	}
	if p.err != nil {
		return nil, p.err
	}
	return c.Program, nil
}

// defaultLateness is the default for how late events may arrive, in milliseconds.
const defaultLateness = 1000

// checker turns the parsed statements into a Program.
type checker struct {
	*Program
	src               string
	statements        []*statement
	explicitPlacement bool // the program declares its placement
	err               *parse.Error
}

func (c *checker) fail(at int, message, hint string) {
	if c.err == nil {
		c.err = errorAt(c.src, at, message, hint)
	}
}

// annotate applies an annotation. For an invalid one it returns a hint that says what is valid.
func (c *checker) annotate(annotation, option, text string) (hint string) {
	if strings.EqualFold(annotation, "info") || strings.EqualFold(annotation, "name") { // the name of a query
		return ""
	}
	if !strings.EqualFold(annotation, "app") {
		if hint := foreignAnnotations[strings.ToLower(annotation)]; hint != "" {
			return hint
		}
		return knownAnnotations()
	}
	switch strings.ToLower(option) {
	case "name":
		c.Name = text
	case "description":
		c.Description = text
	case "qlversion":
		if text != "1" && text != "2" {
			return "versions of the language are '1' and '2'"
		}
	case "placement":
		c.explicitPlacement = true
		if c.Placement = Placement(strings.ToLower(text)); !slices.Contains([]Placement{ByOrigin, ByKey, SingleLocation, Everywhere}, c.Placement) {
			return "the placement is 'origin', 'key', 'one' or 'everywhere'"
		}
	case "lateness":
		c.Lateness, hint = durationIn(text)
	case "language":
		if text != "1" && text != "2" {
			return "the language is '1' or '2'"
		}
		c.Language, c.extended = int(text[0]-'0'), true
	case "idle":
		if c.Idle, c.extended = NeverIdle, true; !strings.EqualFold(text, "never") {
			c.Idle, hint = durationIn(text)
		}
	case "provisional":
		c.extended = true
		if c.Provisional, hint = durationIn(text); c.Provisional == 0 {
			return "write a time such as '10 sec'"
		}
	case "state":
		if c.LocalState, c.extended = text == "local", true; !c.LocalState && text != "replicated" {
			return "the state is 'replicated' or 'local'"
		}
	case "late":
		if c.Late = text; text == "" {
			return "write the name of a stream"
		}
	default:
		return knownAnnotations()
	}
	return hint
}

// durationIn reads a time in a string, in milliseconds. For an invalid one it returns a hint.
func durationIn(text string) (ms int64, hint string) {
	if tokens, err := scan(text); err == nil && len(tokens) > 1 {
		p := &parser{src: text, tokens: tokens}
		p.next()
		if ms, _ = p.duration(); p.err == nil && p.current.kind == endOfText {
			return ms, ""
		}
	}
	return 0, "write a time such as '5 sec'"
}

// option applies an option of a stream. For an invalid one it returns a hint that says what is valid.
func (c *checker) option(s *Stream, option, text string) (hint string) {
	table := s.form == formTable || s.form == formStore
	if hint, known := s.sinkOption(option, text); known {
		return hint
	}
	switch option {
	case "type":
		switch {
		case s.form == formSource && text == "database":
			s.ChangesOf = s.Target
		case s.form == formSource && foreignSources[text] != "":
			return foreignSources[text]
		case table != (text == "database") || !table && text != "stream":
			return map[bool]string{true: "the type is 'database'", false: "the type is 'stream', and of a source 'database' for the changes of a collection"}[table]
		}
	case "topic.field":
		if s.topicName = text; s.form != formSource || text == "" {
			return "write the name of a field in the options of CREATE SOURCE"
		}
	case "collection.type":
		if text != "doc" {
			return "documents are 'doc'"
		}
	case "map.type":
		if text != "json" {
			return "messages are JSON: leave the option out"
		}
	case "stream", "stream.list", "collection":
		if option == "collection" && !table && s.form != formSource || text == "" || strings.Contains(text, ",") {
			return "a table has the option collection, a stream the option stream, each with one name"
		}
		if s.Target = text; option == "collection" && !table {
			s.ChangesOf = text
		}
	case "replication.type":
		if text != "global" && text != "local" {
			return "it is 'global' or 'local'"
		}
		s.Local = text == "local"
	case "subscription.initial.position":
		if !strings.EqualFold(text, "earliest") && !strings.EqualFold(text, "latest") {
			return "it is 'Earliest' or 'Latest'"
		}
		c.Earliest = strings.EqualFold(text, "earliest")
	default:
		if hint := foreignOptions[option]; hint != "" {
			return hint
		}
		return didYouMean(option, optionNames(), knownOptions())
	}
	return ""
}

func (s *Stream) field(name string) int {
	return slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name })
}

// fieldOf finds a field of a stage, or of the stream itself.
func (s *Stream) fieldOf(stage, name string) int {
	return slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name && (f.owner == stage || f.owner == "" && stage == s.Name) })
}

// fieldsOf lists the fields of a stage of a pattern, or of a side of a join.
func (s *Stream) fieldsOf(stage string) (out []Field) {
	for _, f := range s.Fields {
		if f.owner == stage {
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
	if c.stream(s.Name) != nil {
		p.fail(s.at, s.Name+" is declared twice", "give each stream and table a name of its own")
		return
	}
	s.Table = s.form == formTable || s.form == formStore
	s.stored = s.stored || s.form != formStream
	if s.ChangesOf != "" {
		s.ChangesOf, s.Target = s.Target, rows.EventsOf(s.Target)
	}
	if hint := s.missingSinkOption(); hint != "" {
		p.fail(s.at, s.Name+" is not complete", hint)
	}
	if hint := s.resolveTopic(); hint != "" {
		p.fail(s.at, s.Name+" cannot read its topic", hint)
	}
	s.number()
	c.Streams = append(c.Streams, s)
}

// number creates the variables of a row, numbered by position: one for each field, then the event time.
func (s *Stream) number() {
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
func (c *checker) check() *parse.Error {
	if len(c.statements) == 0 {
		c.fail(len(c.src), "the program has no query", "write INSERT INTO results SELECT ... FROM ...")
	}
	c.defaultPlacement()
	remaining := slices.Clone(c.statements)
	for len(remaining) > 0 && c.err == nil {
		// A query is checked after all queries that write its input, so that their fields are known. Rows pass the
		// queries in this order.
		i := slices.IndexFunc(remaining, func(s *statement) bool {
			return !slices.ContainsFunc(remaining, func(other *statement) bool { return s.reads(other.into.text) })
		})
		if i < 0 {
			c.fail(remaining[0].at, remaining[0].from.text+" gets what is made of it", "a program cannot go in circles: write to another stream")
			break
		}
		c.query(remaining[i])
		remaining = slices.Delete(remaining, i, i+1)
	}
	if c.err == nil {
		c.connect()
		c.checkTopicSources()
	}
	if c.LocalState && c.Placement != ByOrigin && c.Placement != Everywhere {
		c.fail(0, "the state of the placement '"+string(c.Placement)+"' moves between locations, so it cannot be local", "leave @App:state out, or write @App:placement('origin')")
	}
	return c.err
}

// query checks a statement and adds the resulting query to the program.
func (c *checker) query(s *statement) {
	if s.change != nil {
		c.changes(s)
		return
	}
	c.declaredWindows(s)
	q := &Query{Into: c.stream(s.into.text), Rate: s.rate}
	r := &resolver{checker: c, query: q}
	if q.Into != nil && q.Into.form == formSource {
		c.fail(s.into.at, s.into.text+" is a source, which is only read", "declare another one with CREATE STREAM or CREATE SINK")
	}
	if r.from(s); c.err == nil {
		r.parts(s)
	}
	if c.err != nil {
		return
	}
	q.Filter = r.plain(s.filters)
	r.window(s)
	r.events(s)
	if q.Window == nil {
		q.Filter = conjoin(q.Filter, r.plain(s.where))
	}
	columns := s.columns
	if s.all && (q.Pattern != nil || q.Join != nil || q.StreamJoin != nil) {
		c.fail(s.at, "SELECT * takes the fields of one stream, and there are several", "write the columns, as in a.machine AS machine")
	}
	for i := 0; s.all && i < len(q.From.Fields); i++ {
		n := name{q.From.Fields[i].Name, s.at}
		columns = append(columns, selectColumn{n, &ast.Ref{Pos: at(n.at), Name: n.text}})
	}
	for _, w := range columns {
		if slices.ContainsFunc(q.Select, func(existing Column) bool { return existing.Name == w.text }) {
			c.fail(w.at, "the column "+w.text+" is there twice", "name one of them otherwise with AS")
		}
		q.Select = append(q.Select, Column{w.text, r.result(w.expr)})
	}
	if q.Window != nil && s.where != nil {
		r.where(s)
	}
	if s.having != nil {
		q.Having = conjoin(q.Having, r.withColumns(s.having))
	}
	if c.err != nil {
		return
	}
	if q.Into == nil {
		q.Into = &Stream{Name: s.into.text, Target: s.into.text, at: s.into.at, form: formStream, inferred: true}
		for _, column := range q.Select {
			q.Into.Fields = append(q.Into.Fields, Field{Name: column.Name})
		}
		if strings.HasPrefix(s.into.text, "#") {
			q.Into.inner = s.part
		}
		q.Into.number()
		c.Streams = append(c.Streams, q.Into)
	}
	c.orderColumns(s, q)
	q.Into.written = true
	c.Queries = append(c.Queries, q)
}

// from builds the input of a query.
func (r *resolver) from(s *statement) {
	q := r.query
	switch {
	case len(s.stages) > 0:
		r.pattern(s)
	case s.each != nil:
		r.each(s)
	case s.join != nil || s.alias.text != "":
		if r.join(s); r.err == nil && q.Join != nil {
			q.Join.On = q.From.guardKeys(q.Join.On) // r.join also serves UPDATE, which must find the nulls that it has inserted
		}
	default:
		q.From = r.input(s.from)
	}
}

// input finds a stream that a query reads.
func (c *checker) input(from name) *Stream {
	s := c.stream(from.text)
	switch {
	case s == nil && strings.HasPrefix(from.text, "#"):
		c.fail(from.at, "no query of the partition writes "+from.text, "write INSERT INTO "+from.text+" SELECT ... before")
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
	var out []Column
	for _, f := range q.Into.Fields {
		i := slices.IndexFunc(q.Select, func(column Column) bool { return column.Name == f.Name })
		if i < 0 {
			c.fail(s.at, q.Into.Name+" has the field "+f.Name+", which the query does not give", "add it to SELECT, as in x AS "+f.Name)
			return
		}
		out = append(out, q.Select[i])
	}
	for _, column := range q.Select {
		if q.Into.field(column.Name) < 0 {
			c.fail(s.at, q.Into.Name+" has no field "+column.Name, "it has "+names(q.Into.Fields))
			return
		}
	}
	q.Select = out
}

func names(fields []Field) string {
	return shortenedList(fieldNames(fields))
}

func shortenedList(list []string) string {
	const maxListed = 20
	if len(list) > maxListed {
		return strings.Join(list[:maxListed], ", ") + " and " + strconv.Itoa(len(list)-maxListed) + " more"
	}
	return strings.Join(list, ", ")
}
