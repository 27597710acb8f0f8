package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// lower rewrites streaming SQL constructs that have no runtime operator in terms of those that do, before the statements are checked.
//
// Many of them are windows. A query can emit rows as they enter its window (CurrentEvents), as they leave it (ExpiredEvents), or both.
// So a delay of 5 seconds becomes an extra query that emits the rows leaving a sliding window of 5 seconds.
func (c *checker) lower() {
	for _, s := range slices.Clone(c.statements) {
		c.lowerProcessors(s)
		c.refuseUnusedWindows(s)
		c.inheritDeclaredWindows(s)
		if s.join != nil {
			c.joinAggregation(s)
		}
		if s.window != nil {
			c.lowerWindow(s)
		}
	}
	for _, s := range slices.Clone(c.Streams) {
		c.declareFaults(s)
		if s.Connector != nil && len(s.Connector.Ignored) > 0 {
			c.warn("these options of " + s.Name + " have no effect: " + shortenedList(s.Connector.Ignored))
		}
	}
}

// refuseUnusedWindows rejects a window that the statement would ignore. Version 1 of the language still accepts the programs
// that earlier releases accepted.
func (c *checker) refuseUnusedWindows(s *statement) {
	refuse := func(w *windowCall) {
		if w != nil && (c.Language == 2 || w.unique != nil) {
			c.fail(s.at, "the window "+abbreviate(w.text)+" would have no effect in this query", ownQueryHint)
		}
	}
	// A pattern query matches a sequence of rows (its stages), and ignores the windows that its input streams declare. That matters
	// only for delay and the deduplicating (unique) windows, because the others pass on all rows as they arrive.
	for _, st := range s.stages {
		if from := c.stream(st.from.text); from != nil && from.window != nil && (from.window.unique != nil || strings.EqualFold(from.window.text, "delay")) {
			refuse(from.window)
		}
	}
	isTable := func(n name) bool {
		return c.aggregations[n.text] != nil || c.stream(n.text) != nil && c.stream(n.text).Table
	}
	if j := s.join; j != nil && s.window != nil && (isTable(s.from) || isTable(j.other)) {
		refuse(cmp.Or(j.leftWindow, j.window))
	}
}

const ownQueryHint = "write a query with only this window and INSERT INTO, and read its result"

// faultPrefix begins the name of a fault stream, which receives the rows on which a query fails.
const faultPrefix = "!"

// declareFaults declares the fault stream of s, if a query reads it. Otherwise failed rows remain dead letters of the whole pipeline.
func (c *checker) declareFaults(s *Stream) {
	faults := faultPrefix + s.Name
	// onError is the option OnError.action = 'stream'.
	if !s.onError || !slices.ContainsFunc(c.statements, func(reader *statement) bool { return reader.reads(faults) }) {
		return
	}
	s.Faults = &Stream{Name: faults, Target: faultPrefix + s.Target, at: s.at, form: formSource, written: true, Fields: append(slices.Clone(s.Fields), Field{Name: "_error", Type: String})}
	if c.stream(faults) != nil || s.fieldIndex("_error") >= 0 {
		c.fail(s.at, "the names "+faults+" and _error belong to the fault stream", "choose other names")
	}
	s.Faults.initRowVariables()
	c.Streams = append(c.Streams, s.Faults)
}

// readsFaultsOf reports whether a statement reads the rows on which another one fails.
func (c *checker) readsFaultsOf(s, other *statement) bool {
	reads := func(input name) bool {
		source, isFaults := strings.CutPrefix(input.text, faultPrefix)
		return isFaults && (other.reads(source) || other.into.text == source) && c.stream(source) != nil && c.stream(source).Faults != nil
	}
	return reads(s.from) || s.join != nil && reads(s.join.other) || slices.ContainsFunc(s.stages, func(st stage) bool { return reads(st.from) })
}

// lowerWindow rewrites a window that other windows can express.
func (c *checker) lowerWindow(s *statement) {
	w := *s.window // copy, because the queries that use one CREATE WINDOW share its windowCall
	if c.Language == 2 {
		s.window = &w
	}
	kind := strings.ToLower(w.text)
	if w.unique != nil {
		kind = "unique:" + kind
	}
	withSameArgs := func(window string) *windowCall { return &windowCall{name: name{window, w.at}, args: w.args} }
	keys := []ast.Expr{w.unique} // the key by which a unique window deduplicates
	isFirst := &ast.Binary{Pos: posAt(w.at), Op: ast.OpEqual, L: callOf(posAt(w.at), "count"), R: &ast.Literal{Pos: posAt(w.at), Value: value.Int(1)}}
	switch kind {
	case "delay":
		c.insertUpstream(s, &statement{window: withSameArgs("SLIDING_TIME"), events: ExpiredEvents})
	case "unique:deduplicate":
		c.lowerDeduplicate(s, &w, isFirst)
	case "unique:first", "unique:ever":
		for _, a := range w.args {
			if keys = append(keys, a.expr); a.expr == nil {
				c.fail(a.at, "the arguments of this window are keys", "leave the time out")
			}
		}
		if kind == "unique:ever" {
			s.window = &windowCall{name: name{"SLIDING_LENGTH", w.at}, unique: callOf(posAt(w.at), "list:create", keys...), unbounded: true}
			return
		}
		if s.events == AllEvents { // rows never expire from this window
			s.events = CurrentEvents
		}
		c.insertUpstream(s, &statement{groups: keys, having: isFirst, ordered: c.Language == 2})
	case "unique:tumbling_time", "unique:timebatch", "unique:tumbling_first_time", "unique:firsttimebatch":
		if c.insertUpstream(s, &statement{window: withSameArgs("TUMBLING_TIME"), groups: keys, firstRow: strings.Contains(kind, "first")}); s.isAggregating() {
			s.window = withSameArgs("TUMBLING_TIME")
		}
	case "externaltime", "sliding_external_time":
		c.lowerExternalTime(s, withSameArgs("SLIDING_TIME"))
	case "externaltimebatch", "tumbling_external_time":
		c.lowerExternalTime(s, withSameArgs("TUMBLING_TIME"))
	}
}

// insertUpstream removes the window of s, and inserts the statement upstream between s and its input.
func (c *checker) insertUpstream(s, upstream *statement) {
	if s.join != nil || s.tokenizer != nil || s.stages != nil || s.events != CurrentEvents {
		c.fail(s.window.at, "this window takes one plain stream and has no expired events", ownQueryHint)
	}
	upstream.filters, s.filters, s.window = s.filters, nil, nil
	c.chainUpstream(s, upstream)
}

// lowerExternalTime makes the first argument of a window the event time of its input.
func (c *checker) lowerExternalTime(s *statement, w *windowCall) {
	var field *ast.Ref
	if len(w.args) > 1 {
		field, _ = w.args[0].expr.(*ast.Ref)
	}
	from := c.stream(s.from.text)
	written := slices.ContainsFunc(c.statements, func(other *statement) bool { return other.into.text == s.from.text })
	if field == nil || from == nil || written || from.fieldIndex(field.Name) < 0 || from.timeName != "" && from.timeName != field.Name {
		return // windowNamed refuses it
	}
	if from.timeName == "" {
		from.timeName, from.Time = field.Name, from.fieldIndex(field.Name)
		c.warn(field.Name + " is the event time of " + from.Name + " in all queries")
	}
	if w.args = w.args[1:]; len(w.args) == 2 {
		if _, isField := w.args[1].expr.(*ast.Ref); isField {
			c.checkStartTime(s, w)
			w.args = w.args[:1]
		}
	}
	s.window = w
}

// checkStartTime handles a field as the start time of a window, whose periods begin at multiples of their size. With the reference
// rules, a row that asks for other periods is a fault.
func (c *checker) checkStartTime(s *statement, w *windowCall) {
	start, size := w.args[1], w.args[0].ms
	if !c.ReferenceRules || size <= 0 {
		c.reportMistake(start.at, "the start time of a window has no effect", "leave it out: periods begin at multiples of their size")
		return
	}
	s.filters = conjoin(s.filters, callOf(posAt(start.at), alignedStart.Name, start.expr, &ast.Literal{Pos: posAt(start.at), Value: value.Int(size)}))
}

// alignedStart has a name that programs cannot write.
var alignedStart = Function{Name: "aligned start", Params: "start, size",
	Definition: `ASSERT(@start == null || @start % @size == 0, 'the start time of the window is not a multiple of its size: leave it out')`}
