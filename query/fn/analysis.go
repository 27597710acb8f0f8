package fn

import (
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// Analyzers finds the custom analyzers of a fabric.
type Analyzers interface {
	Analyzer(name string) (*text.Analyzer, error)
}

// analysis is what a Context keeps between the calls that analyze text.
type analysis struct {
	custom      map[string]*text.Analyzer
	highlighter *search.Highlighter // the last one, made of input and options
	input       string
	options     value.Value
	language    value.Value
	dropped     error       // see DroppedLetters
	partial     value.Value // the terms that dropped is about
}

// DroppedLetters returns an error if one of the operands is a result of TOKENS that lacks letters which no search can find; see
// text.CheckSearchable. TOKENS itself does not fail, because it must give the terms that an index has for a text.
func (c *Context) DroppedLetters(operands ...value.Value) error {
	if c.analysis.dropped == nil || !slices.ContainsFunc(operands, func(v value.Value) bool { return value.Equal(v, c.analysis.partial) }) {
		return nil
	}
	return c.analysis.dropped
}

func (c *Context) noteDroppedLetters(s, analyzer string, terms value.Value) {
	if err := text.CheckSearchable(s); err != nil {
		a, known := text.Builtin(analyzer)
		if !known {
			a = c.analysis.custom[analyzer]
		}
		if a.CheckSearchable(s) != nil {
			c.analysis.dropped, c.analysis.partial = err, terms
		}
	}
}

// FindAnalyzer returns a built-in or custom analyzer.
func (c *Context) FindAnalyzer(name string) (_ *text.Analyzer, err error) {
	name = strings.Clone(name)
	a, known := text.Builtin(name)
	if !known {
		a, known = c.analysis.custom[name]
	}
	if known {
		return a, nil
	}
	missing := &text.AnalyzerError{Name: name}
	if err = missing; c.Analyzers != nil {
		a, err = c.Analyzers.Analyzer(name)
	}
	if errors.As(err, &missing) || errors.Is(err, rows.ErrNoSearch) {
		c.MissingAnalyzer = &Error{Number: ErrorSearch, Text: missing.Error()}
		return nil, c.MissingAnalyzer
	} else if err != nil {
		return nil, err
	}
	if c.analysis.custom == nil {
		c.analysis.custom = map[string]*text.Analyzer{}
	}
	c.analysis.custom[name] = a
	return a, nil
}

// CheckAnalyzers fails a search of x if the query may have computed its terms with a missing analyzer, or with another definition than x has.
// Both can follow from concurrent changes at two locations. A missing analyzer concerns the search only if it has made an operand null.
func (c *Context) CheckAnalyzers(x *search.Index, operands []value.Value) error {
	if c.MissingAnalyzer != nil && slices.ContainsFunc(operands, value.Value.IsNull) {
		return &Error{Number: ErrorSearch, Text: c.MissingAnalyzer.Error() + "; if it was dropped, create it again"}
	}
	if len(c.analysis.custom) == 0 {
		return nil
	}
	for _, own := range x.Analyzers() {
		used, ok := c.analysis.custom[own.Name]
		if !ok || used == own {
			continue
		}
		if !value.Equal(used.Definition(), own.Definition()) {
			return &Error{Number: ErrorSearch, Text: "SEARCH: the index was built with another definition of the analyzer '" + own.Name +
				"'; set the links of the view again, or drop the index and create it again"}
		}
		c.analysis.custom[own.Name] = own // the next input row need not compare them
	}
	return nil
}

// customTokens is TOKENS of one text for an analyzer that is not built in.
func customTokens(c *Context, s, name string) value.Value {
	a, err := c.FindAnalyzer(name)
	if err != nil && err == c.MissingAnalyzer {
		c.warn(WarnArgumentType, "invalid argument type in call to function 'TOKENS()': %s", &text.AnalyzerError{Name: name})
		return value.Null()
	} else if err != nil {
		return c.fail(err)
	}
	if !c.items((len(s) + 1) * a.TermsPerByte()) {
		return value.Null()
	}
	var terms []value.Value
	fits := true
	a.EachToken(s, func(token text.Token) {
		if fits = fits && c.grow(len(token.Term)); fits {
			terms = append(terms, value.String(strings.ToValidUTF8(token.Term, "\uFFFD"))) // a binary n-gram can split a character
		}
	})
	return value.OwnItems(terms)
}

var highlightFunctions = []Function{{
	Name: "HIGHLIGHT", Family: "search", Deterministic: true, Cost: 100, Returns: Text | List | Null,
	Params: []Param{one("text", Text|List|Null), one("input", Text), opt("options", Object), opt("document", Object|List|Bool|Null),
		opt("index", Object|Null)},
	Doc: "Gives a text as HTML, with tags around the words that MATCHES_TEXT finds for the input. The options are before and after (the tags), " +
		"escape (true), length (the characters of a snippet around the first match) and analyzer (which marks equal terms instead). " +
		"An array of texts gives an array. Typos are marked only for a word that both the text and the document lack, and never if the " +
		"document is false. If the text is computed from the variable of a SEARCH, the default document is the searched fields of the hit, " +
		"or false if that is out of scope or need not match MATCHES_TEXT. The options language and synonyms are those of an index. Their defaults " +
		"are in the last argument, which a query with a SEARCH fills in.",
	Examples: []Example{{`RETURN HIGHLIGHT("Café & pizza", "cafe piz")`, `["<mark>Café</mark> &amp; <mark>pizza</mark>"]`}},
	Eval:     evalHighlight,
}}

// withLanguage adds the options of an index to those of HIGHLIGHT, unless these say how to find words.
func withLanguage(options, language value.Value) value.Value {
	if language.Len() == 0 {
		return options
	}
	for _, m := range options.Members() {
		if m.Value.IsNull() {
			continue
		}
		if m.Name == "analyzer" || m.Name == "language" {
			return options
		}
		language = language.With(m.Name, m.Value)
	}
	return language
}

func evalHighlight(c *Context, a []value.Value) value.Value {
	options, language := value.Null(), value.Null()
	if len(a) > 2 {
		options = a[2]
	}
	if len(a) > 4 {
		language = a[4]
	}
	if a[0].IsNull() {
		return a[0]
	}
	if a[1].Kind() != value.KindString {
		return badHighlightArgument(c, "input must be a string", a[1])
	}
	if !options.IsNull() && options.Kind() != value.KindObject {
		return badHighlightArgument(c, "options must be an object", options)
	}
	if !language.IsNull() && language.Kind() != value.KindObject {
		return badHighlightArgument(c, "index must be an object", language)
	}
	last := &c.analysis
	if last.highlighter == nil || last.input != a[1].Str() || !value.Identical(last.options, options) || !value.Identical(last.language, language) {
		var err, lookupErr error
		last.input, last.options, last.language = strings.Clone(a[1].Str()), options.Clone(), language.Clone()
		last.highlighter, err = search.NewHighlighter(last.input, withLanguage(last.options, last.language), func(name string) (found *text.Analyzer, _ error) {
			found, lookupErr = c.FindAnalyzer(name)
			return found, lookupErr
		})
		if err != nil {
			return c.fail(&Error{Number: ErrorSearch, Text: "HIGHLIGHT(): " + err.Error(), Cause: lookupErr})
		}
	}
	if len(a) > 3 {
		last.highlighter.SetDocument(a[3])
		defer last.highlighter.SetDocument(value.Null())
	}
	if a[0].Kind() != value.KindArray {
		return highlightText(c, a[0])
	}
	texts := a[0].Items()
	if !c.items(len(texts)) {
		return value.Null()
	}
	marked := make([]value.Value, len(texts))
	for i, item := range texts {
		if marked[i] = highlightText(c, item); marked[i].IsNull() && !item.IsNull() {
			return value.Null()
		}
	}
	return value.OwnItems(marked)
}

func badHighlightArgument(c *Context, rule string, got value.Value) value.Value {
	c.warn(WarnArgumentType, "invalid argument type in call to function 'HIGHLIGHT()': %s, got %s", rule, got.Kind())
	return value.Null()
}

// highlightText marks one text with the context's highlighter.
func highlightText(c *Context, v value.Value) value.Value {
	if v.IsNull() {
		return v
	}
	if v.Kind() != value.KindString {
		return badHighlightArgument(c, "text must be a string or an array of strings", v)
	}
	// At worst, every other byte is a match between two tags, and the rest is escaped.
	const bytesPerMatch = 32
	before, _ := c.analysis.options.Get("before")
	after, _ := c.analysis.options.Get("after")
	if c.Fits != nil {
		if err := c.Fits((len(v.Str())/2 + 1) * (bytesPerMatch + len(before.Str()) + len(after.Str()))); err != nil {
			return c.fail(err)
		}
	}
	marked := c.analysis.highlighter.Highlight(v.Str())
	if !c.grow(len(marked)) || !c.check() {
		return value.Null()
	}
	return value.String(marked)
}
