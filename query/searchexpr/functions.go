package searchexpr

import (
	"cmp"
	"math"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

const (
	maxBoost         = 1e12
	maxDistance      = 4 // one less with transpositions
	maxAnalyzedBytes = 64 << 10
	defaultThreshold = 0.7
)

func (b *builder) call(e *ast.Call) *search.Query {
	last := len(e.Args) - 1
	switch e.Name {
	case "ANALYZER":
		outer := b.analyzer
		b.analyzer = b.analyzerNamed(b.value(e.Args[1]))
		q := b.condition(e.Args[0])
		b.analyzer = outer
		return q
	case "BOOST":
		return b.boosted(e.Args[0], b.typed(b.value(e.Args[1]), value.KindNumber, "the factor of BOOST()").Float64())
	case "MIN_MATCH":
		children := make([]*search.Query, last)
		for i := range children {
			children[i] = b.condition(e.Args[i])
		}
		return atLeast(b.matchCount(b.value(e.Args[last])), children)
	case "MATCHES_TEXT":
		x, input := b.link.Index.Inverted, b.typed(b.value(e.Args[1]), value.KindString, "the input of MATCHES_TEXT()")
		if err := cmp.Or(x.CheckTyped(), text.CheckSearchable(input.Str())); err != nil || b.err != nil {
			return b.refuse("%v", err)
		}
		q := x.Typed(input.Str())
		q.Walk(func(part *search.Query) {
			if b.count(1); part.Correction != nil {
				b.count(len(part.Correction.Typos))
			}
		})
		return q
	}
	args := make([]value.Value, last)
	for i := range args {
		args[i] = b.value(e.Args[i+1])
	}
	return b.fieldCall(e.Name, e.Args[0], args)
}

func (b *builder) analyzerNamed(name value.Value) string {
	if b.typed(name, value.KindString, "the name of an analyzer"); b.err != nil {
		return ""
	}
	for _, link := range b.links { // an index keeps its copy of an analyzer that was dropped
		for _, analyzer := range link.Index.Inverted.Analyzers() {
			if analyzer.Name == name.Str() {
				return analyzer.Name
			}
		}
	}
	analyzer, err := b.context.FindAnalyzer(name.Str())
	if b.err = err; err != nil {
		return ""
	}
	return analyzer.Name
}

func (b *builder) boosted(cond ast.Expr, factor float64) *search.Query {
	outer := b.boost
	if b.boost *= max(factor, 1); factor < 0 || b.boost > maxBoost {
		return b.refuse("BOOST() takes factors that are not negative, with a product of at most %g", maxBoost)
	}
	q := *b.condition(cond)
	b.boost = outer
	q.Boost = cmp.Or(q.Boost, 1) * factor
	q.Unscored = q.Unscored || q.Boost == 0
	return &q
}

// endsWithAnalyzer reports whether the last of the arguments after the field names an analyzer.
func endsWithAnalyzer(name string, args []value.Value) bool {
	switch n := len(args); name {
	case "EXISTS":
		return n == 2
	case "PHRASE": // parts and gaps alternate
		return n%2 == 0
	case "NGRAM_MATCH":
		return n == 3 || n == 2 && args[1].Kind() == value.KindString
	}
	return false
}

func (b *builder) fieldCall(name string, path ast.Expr, args []value.Value) *search.Query {
	analyzer := b.analyzer
	if last := len(args) - 1; endsWithAnalyzer(name, args) {
		if name == "EXISTS" && args[0].Str() != "analyzer" {
			return b.refuse(`EXISTS() takes an analyzer only after the type "analyzer"`)
		}
		analyzer, args = b.analyzerNamed(args[last]), args[:last]
	}
	f := b.field(path, analyzer)
	switch name {
	case "EXISTS":
		return b.clause(f.Exists(b.typed(optional(args, 0, value.String("")), value.KindString, "the type of EXISTS()").Str()))
	case "IN_RANGE":
		return b.inRange(f, args)
	case "LIKE":
		if isSet(args, 1) {
			return b.refuse("LIKE() cannot ignore case; index the field with an analyzer that folds case")
		}
		return b.expansion(f, search.Like, args[0])
	case "STARTS_WITH":
		prefixes := b.each(listOf(args[0]), func(v value.Value) *search.Query { return b.expansion(f, search.Prefix, v) })
		return atLeast(b.matchCount(optional(args, 1, value.Int(1))), prefixes)
	case "LEVENSHTEIN_MATCH":
		return b.fuzzy(f, args)
	case "NGRAM_MATCH":
		return b.ngrams(f, args)
	}
	return b.phrase(f, args)
}

func optional(args []value.Value, i int, fallback value.Value) value.Value {
	if i < len(args) {
		return args[i]
	}
	return fallback
}

func isSet(args []value.Value, i int) bool { return i < len(args) && fn.ToBool(args[i]) }

// listOf lets one value stand for an array of it.
func listOf(v value.Value) []value.Value {
	if v.Kind() == value.KindArray {
		return v.Items()
	}
	return []value.Value{v}
}

func (b *builder) inRange(f field, args []value.Value) *search.Query {
	return b.between(f, &search.Bound{Value: args[0], Inclusive: isSet(args, 2)}, &search.Bound{Value: args[1], Inclusive: isSet(args, 3)})
}

func (b *builder) expansion(f field, op search.Op, pattern value.Value) *search.Query {
	b.findsText(f, pattern.Str())
	return b.clause(f.Expansion(search.Query{Op: op, Text: b.typed(pattern, value.KindString, "a prefix or pattern").Str()}))
}

// fuzzy takes the target, the distance, and optionally transpositions, maxTerms and a prefix.
func (b *builder) fuzzy(f field, args []value.Value) *search.Query {
	prefix := b.typed(optional(args, 4, value.String("")), value.KindString, "the prefix of LEVENSHTEIN_MATCH()").Str()
	q := search.Query{
		Op: search.Fuzzy, Text: prefix + b.typed(args[0], value.KindString, "the target of LEVENSHTEIN_MATCH()").Str(), FixedPrefix: len(prefix),
		Distance:       b.integer(args[1], 0, maxDistance, "the distance of LEVENSHTEIN_MATCH()"),
		Transpositions: len(args) < 3 || isSet(args, 2),
		MaxTerms:       b.integer(optional(args, 3, value.Int(search.MaxFuzzyTerms)), 1, search.MaxFuzzyTerms, "maxTerms of LEVENSHTEIN_MATCH()"),
	}
	if q.Transpositions && q.Distance == maxDistance {
		return b.refuse("the distance of LEVENSHTEIN_MATCH() is at most %d with transpositions; pass false after it", maxDistance-1)
	}
	b.findsText(f, q.Text)
	return b.clause(f.Expansion(q))
}

// analyzable reports whether a value is a text that the analyzer of the field may be given.
func (b *builder) analyzable(f field, v value.Value, what string) bool {
	if len(b.typed(v, value.KindString, what).Str()) > maxAnalyzedBytes {
		b.refuse("%s is longer than %d bytes; shorten it", what, maxAnalyzedBytes)
	}
	return b.err == nil && b.findsText(f, v.Str())
}

func (b *builder) ngrams(f field, args []value.Value) *search.Query {
	threshold := b.typed(optional(args, 1, value.Float(defaultThreshold)), value.KindNumber, "the threshold of NGRAM_MATCH()").Float64()
	if threshold <= 0 || threshold > 1 {
		return b.refuse("the threshold of NGRAM_MATCH() must be above 0 and at most 1")
	}
	if !b.analyzable(f, args[0], "the target of NGRAM_MATCH()") {
		return constant(false)
	}
	tokens := f.Analyzer.Longest(args[0].Str()) // two tokens of one position could never both be in a sequence
	if len(tokens) == 0 || !b.count(len(tokens)) {
		return constant(false)
	}
	const rounding = 1e-9 // 0.28 * 25 is above 7
	q := &search.Query{Op: search.Sequence, Field: f.Field, Min: max(1, int(math.Ceil(threshold*float64(len(tokens))-rounding)))}
	for _, token := range tokens {
		q.Children = append(q.Children, f.Term(token.Term))
	}
	return q
}
