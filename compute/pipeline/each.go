package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// Each produces one row for each element of a list, or for each member of an object.
type Each struct {
	Stream *Stream
	Source ast.Expr // the list or object, over the fields of Stream
}

// Tokenizer is a function after the name of a stream, as in FROM s#list:tokenize(field).
type Tokenizer struct {
	Name, Params, Doc string
	// KeyField and ValueField name the fields that are added to rows: the position or name of the element, and the element. Programs
	// cannot refer to a field with an empty name.
	KeyField, ValueField string
	definition           string // the list or object in C8QL, as for a Function
}

// Signature is the call with its parameters.
func (t *Tokenizer) Signature() string { return "#" + t.Name + "(" + t.Params + ")" }

// Tokenizers lists all tokenizers.
func Tokenizers() []Tokenizer { return slices.Clone(tokenizers) }

var tokenizers = []Tokenizer{
	{"json:tokenize", "json, path", "A row for each element of the list at a path, or one for anything else there.", "", "jsonElement", `IS_ARRAY(` + jsonIn + `) ? ` + jsonIn + ` : ` + jsonIn + ` == null ? [] : [` + jsonIn + `]`},
	{"list:tokenize", "list", "A row for each element.", "index", "value", `@list`},
	{"map:tokenize", "map", "A row for each member.", "key", "value", `@map`},
	{"str:tokenize", "text, by", "A row for each part of the text between separators.", "", "token", `SPLIT(@text, @by)`},
}

// jsonIn selects a path in a JSON value or in a JSON text.
const jsonIn = `VALUE(IS_STRING(@json) ? JSON_PARSE(@json) : @json, @path)`

// eachCall is a tokenizer call as it was written.
type eachCall struct {
	name
	args []ast.Expr
}

// each reads #family:tokenize(...) after a stream.
func (p *parser) each() *eachCall {
	p.expect("#")
	call, ok := p.primary().(*ast.Call)
	if !ok {
		p.unexpected("WINDOW, or a function such as list:tokenize(field)")
		return nil
	}
	return &eachCall{name{call.Name, call.Pos.Offset}, call.Args}
}

// each builds the input of a query that iterates over a list or an object.
func (r *resolver) each(s *statement) {
	if strings.EqualFold(s.each.text, "json:tokenizeAsObject") {
		s.each.text, r.extended = "json:tokenize", true
	}
	i := slices.IndexFunc(tokenizers, func(t Tokenizer) bool { return strings.EqualFold(t.Name, s.each.text) })
	if i < 0 {
		var known []string
		for k := range tokenizers {
			known = append(known, tokenizers[k].Signature())
		}
		r.fail(s.each.at, "unknown function "+shortened(s.each.text)+"() after a stream", cmp.Or(refusedFunction(s.each.text), "known are "+strings.Join(known, ", ")))
		return
	}
	t := &tokenizers[i]
	f := Function{Name: t.Name, Params: t.Params, Definition: t.definition}
	if minArgs, maxArgs := f.arity(); len(s.each.args) < minArgs || len(s.each.args) > maxArgs {
		r.fail(s.each.at, t.Name+"() has the wrong number of arguments", "write "+t.Signature())
		return
	}
	from := r.input(s.from)
	if s.alias.text == "" {
		s.alias = s.from
	}
	row := &Stream{Name: s.alias.text, at: s.from.at}
	for _, f := range from.Fields {
		row.Fields = append(row.Fields, Field{f.Name, f.Type, s.alias.text})
	}
	row.Fields = append(row.Fields, Field{owner: s.alias.text}, Field{owner: s.alias.text}) // the element's position and value
	row.number()
	r.query.From = row
	args := make([]ast.Expr, len(s.each.args))
	for i := range args {
		args[i] = r.plain(s.each.args[i])
	}
	r.query.Each = &Each{Stream: from, Source: f.apply(at(s.each.at), args)}
	for i := range from.Fields {
		if name := &row.Fields[i].Name; *name == t.KeyField || *name == t.ValueField { // the element's fields hide stream fields of the same name
			*name = hiddenField
		}
	}
	row.Fields[len(from.Fields)].Name, row.Fields[len(from.Fields)+1].Name = t.KeyField, t.ValueField
}

// declaredWindows applies the window of a CREATE WINDOW stream to a query that reads the stream, unless the query names its own window.
func (c *checker) declaredWindows(s *statement) {
	windowOf := func(n name) *windowCall {
		if from := c.stream(n.text); from != nil {
			return from.window
		}
		return nil
	}
	switch {
	case len(s.stages) > 0:
	case s.join == nil && s.window == nil:
		s.window = windowOf(s.from)
	case s.join != nil:
		if s.join.leftWindow == nil {
			s.join.leftWindow = windowOf(s.from)
		}
		if s.join.window == nil {
			s.join.window = windowOf(s.join.other)
		}
	}
}
