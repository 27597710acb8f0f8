package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// Each is the plan of an UNNEST in streaming SQL: it produces one row for each element of a list, or for each field of an object.
type Each struct {
	Stream *Stream
	Source ast.Expr // the list or object, over the fields of Stream
}

// Tokenizer is a function with which a query asks for an UNNEST: FROM orders#list:tokenize(items) has a row for each item of each order.
type Tokenizer struct {
	Name, Params, Doc string
	// KeyField and ValueField name the fields that are added to rows: the position or name of the element, and the element. Programs
	// cannot refer to a field with an empty name.
	KeyField, ValueField string
	definition           string // yields the list or object, in the database's query language; @name is a parameter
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

// eachCall is a parsed tokenizer call.
type eachCall struct {
	name
	args []ast.Expr
}

// tokenizerCall reads #family:tokenize(...) after a stream.
func (p *parser) tokenizerCall() *eachCall {
	p.expect("#")
	call, ok := p.primary().(*ast.Call)
	if !ok {
		p.unexpected("WINDOW, or a function such as list:tokenize(field)")
		return nil
	}
	return &eachCall{name{call.Name, call.Pos.Offset}, call.Args}
}

// resolveTokenizer builds the input of a query that iterates over a list or an object.
func (r *resolver) resolveTokenizer(s *statement) {
	if strings.EqualFold(s.tokenizer.text, "json:tokenizeAsObject") {
		s.tokenizer.text = "json:tokenize"
	}
	i := slices.IndexFunc(tokenizers, func(t Tokenizer) bool { return strings.EqualFold(t.Name, s.tokenizer.text) })
	if i < 0 {
		var known []string
		for k := range tokenizers {
			known = append(known, tokenizers[k].Signature())
		}
		for k := range processors {
			known = append(known, "#"+processors[k].Name)
		}
		known = slices.Compact(known)
		r.fail(s.tokenizer.at, "unknown function "+abbreviate(s.tokenizer.text)+"() after a stream", cmp.Or(refusedFunctionHint(s.tokenizer.text), "known are "+strings.Join(known, ", ")))
		return
	}
	t := &tokenizers[i]
	f := Function{Name: t.Name, Params: t.Params, Definition: t.definition}
	if minArgs, maxArgs := f.arity(); len(s.tokenizer.args) < minArgs || len(s.tokenizer.args) > maxArgs {
		r.fail(s.tokenizer.at, t.Name+"() has the wrong number of arguments", "write "+t.Signature())
		return
	}
	r.checkPath(&f, s.tokenizer.args)
	from := r.input(s.from)
	if s.alias.text == "" {
		s.alias = s.from
	}
	row := &Stream{Name: s.alias.text, at: s.from.at}
	for _, f := range from.Fields {
		row.Fields = append(row.Fields, Field{f.Name, f.Type, s.alias.text})
	}
	row.Fields = append(row.Fields, Field{qualifier: s.alias.text}, Field{qualifier: s.alias.text}) // the element's position and value
	row.initRowVariables()
	r.query.From = row
	args := make([]ast.Expr, len(s.tokenizer.args))
	for i := range args {
		args[i] = r.inputExpr(s.tokenizer.args[i])
	}
	r.query.Each = &Each{Stream: from, Source: f.expandCall(posAt(s.tokenizer.at), args)}
	for i := range from.Fields {
		if name := &row.Fields[i].Name; *name == t.KeyField || *name == t.ValueField { // the element's fields hide stream fields of the same name
			*name = hiddenField
		}
	}
	row.Fields[len(from.Fields)].Name, row.Fields[len(from.Fields)+1].Name = t.KeyField, t.ValueField
}

// inheritDeclaredWindows applies the window of a CREATE WINDOW stream to a query that reads the stream, unless the query names its own window.
func (c *checker) inheritDeclaredWindows(s *statement) {
	windowOf := func(n name) *windowCall {
		if from := c.stream(n.text); from != nil {
			return from.window
		}
		return nil
	}
	switch {
	case len(s.stages) > 0: // a row pattern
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
