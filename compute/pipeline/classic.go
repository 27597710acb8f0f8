package pipeline

import (
	"slices"
	"strconv"
	"strings"
)

// A pipeline is a stream processing program in SQL. It declares an input with CREATE SOURCE ... WITH (options). For compatibility,
// an older ("classic") syntax is accepted too, in which an annotation gives the role and the options:
//
//	@source(type = 'c8streams', stream.list = 'scans') define stream Scans (k string, v int);
//
// This file translates such annotations into ordinary declarations. The type c8streams means a message stream of the database.

// classicForms maps each classic annotation to the kind of declaration that it stands for.
var classicForms = map[string]form{"source": formSource, "sink": formSink, "store": formStore}

// declareAnnotated declares a stream or table with the annotations that precede it. Each @sink after the first classic
// annotation becomes a sink of its own, with a query that copies the rows.
func (c *checker) declareAnnotated(p *parser, s *Stream) {
	annotations := c.pendingAnnotations
	c.pendingAnnotations = nil
	slices.SortStableFunc(annotations, func(a, b annotationCall) int { return strings.Compare(b.text, a.text) }) // @source before @sink
	var copies []*Stream
	for i, a := range annotations {
		target := s
		switch kind := classicForms[a.text]; {
		case kind == "": // @OnError
			for k := range a.settings {
				a.settings[k].text = "onerror.action"
			}
		case i == 0 && kind == formStore && s.form == formStream:
			c.warnIgnored("@store before the stream "+s.Name, "it belongs before a table")
			continue
		case i == 0 && (s.form == formStream || s.form == formTable && kind == formStore):
			s.form = kind
		case kind == formSink && (s.form == formSink || s.form == formSource) && len(c.statements) < maxStatements:
			target = &Stream{Name: s.Name + "_" + strconv.Itoa(i+1), Target: s.Name, at: a.at, form: formSink, Fields: s.Fields}
			copies = append(copies, target)
			c.statements = append(c.statements, &statement{at: a.at, selectAll: true, from: name{s.Name, a.at}, into: name{target.Name, a.at}})
		default:
			p.fail(a.at, s.Name+" cannot have this @"+a.text, "write one @source before a stream, or one @store before a table")
		}
		a.apply(p, c, target)
	}
	for _, declared := range append([]*Stream{s}, copies...) {
		if p.err == nil {
			c.declare(p, declared)
		}
	}
}

// apply applies the settings of an annotation as options of s. A classic annotation also makes version 2 of the pipeline language the default.
func (a *annotationCall) apply(p *parser, c *checker, s *Stream) {
	if classicForms[a.text] != "" {
		if c.classic, c.compatMode = true, true; !c.explicitLanguage {
			c.Language = 2
		}
	}
	kind := ""
	if i := slices.IndexFunc(a.settings, func(o setting) bool { return o.text == "type" }); i >= 0 { // the other options depend on it
		a.settings[0], a.settings[i] = a.settings[i], a.settings[0]
		kind = a.settings[0].value
	}
	for _, o := range withURLAfterType(a.settings) {
		if o.text == "collection" && strings.EqualFold(kind, "c8streams") || o.text == "stream" && s.ReplySinkKind() != "" {
			c.warnIgnored("the option "+o.text, "the type "+kind+" does not use it")
		} else if hint := c.applyOption(s, o.text, o.value); hint != "" {
			p.fail(o.at, s.Name+" cannot have "+o.String(), hint)
		}
	}
}
