package text

import (
	"fmt"
	"slices"
	"strings"

	"github.com/blevesearch/snowballstem"
	"golang.org/x/text/language"

	"github.com/selvedge-db/selvedge/value"
)

// The limits of a definition.
const (
	maxNameBytes       = 64
	maxGram            = 255
	maxMarkerBytes     = 64
	maxDefinitionBytes = 64 << 10
)

// splitMode is the way in which an analyzer splits a text.
type splitMode uint8

const (
	splitNone splitMode = iota
	splitDelimiter
	splitGrams
	splitStandard  // Unicode's words
	splitSegmented // Unicode's words, and each character of scripts without spaces
	splitGeneral   // runs of letters and digits, and each character of scripts without spaces
)

// Analyzer turns a text into terms. It is immutable.
type Analyzer struct {
	Name string

	definition   value.Value // null for a built-in analyzer
	split        splitMode
	stemsEnglish bool                // stemEnglish gives the terms of plain words
	normalize    func(string) string // nil leaves words as they are
	lowersASCII  bool                // normalize equals strings.ToLower on ASCII
	stopwords    map[string]bool     // normalized
	stem         func(*snowballstem.Env) bool
	delimiter    string
	grams        grams // of the text for splitGrams, and otherwise of the start of each word
}

// grams describes n-grams. There are none if max is 0.
type grams struct {
	min, max               int
	preserveOriginal       bool
	binary                 bool // lengths count bytes
	startMarker, endMarker string
}

// Builtin finds a built-in analyzer.
func Builtin(name string) (*Analyzer, bool) {
	switch {
	case name == Identity:
		return &Analyzer{Name: name}, true
	case name == General:
		return &Analyzer{Name: name, split: splitGeneral, normalize: simplify, lowersASCII: true}, true
	case name == "text_zh":
		return &Analyzer{Name: name, split: splitSegmented, normalize: simplify, lowersASCII: true}, true
	case slices.Contains(Analyzers(), name):
		stem := stemmer(strings.TrimPrefix(name, "text_"))
		return &Analyzer{Name: name, split: splitStandard, normalize: Plain, lowersASCII: true, stem: stem, stemsEnglish: name == "text_en"}, true
	}
	return nil, false
}

// IsBuiltin reports whether the name alone defines the analyzer.
func (a *Analyzer) IsBuiltin() bool { return a.definition.IsNull() }

// SplitsWords reports whether the analyzer is of type text.
func (a *Analyzer) SplitsWords() bool { return a.split >= splitStandard }

// TermsPerByte bounds the terms of a text: n bytes have at most n+1 times as many.
func (a *Analyzer) TermsPerByte() int {
	if a.grams.max == 0 {
		return 1
	}
	return a.grams.max - a.grams.min + 2
}

// Definition returns {name, type, properties, features}, with defaults. For a custom analyzer it is the inverse of ParseAnalyzer.
func (a *Analyzer) Definition() value.Value {
	if !a.IsBuiltin() {
		return a.definition
	}
	if a.Name == Identity {
		return value.Lazy(`{"features":["frequency","norm"],"name":"identity","properties":{},"type":"identity"}`)
	}
	locale, ok := strings.CutPrefix(a.Name, "text_")
	if !ok {
		locale = "und"
	}
	return value.Lazy(fmt.Sprintf(`{"features":["frequency","norm","position"],"name":%q,"properties":`+
		`{"accent":false,"case":"lower","locale":%q,"stemming":%t,"stopwords":[]},"type":"text"}`, a.Name, locale, a.stem != nil))
}

// ParseAnalyzer reads the definition of a custom analyzer: {name, type, properties, features}.
func ParseAnalyzer(definition value.Value) (*Analyzer, error) {
	o := ReadOptions(definition)
	a := &Analyzer{Name: o.Text("name", "")}
	if !validName(a.Name) {
		o.Fail("the name must begin with a letter, and have at most %d letters, digits, _ and -", maxNameBytes)
	}
	o.Features()
	kind := o.Text("type", "", Identity, "delimiter", "stem", "norm", "ngram", "text")
	given := o.Take("properties")
	if given.Kind() == value.KindString && kind == "delimiter" { // a short form of arangojs
		given = value.Object(value.Member{Name: "delimiter", Value: given})
	}
	properties := ReadOptions(given)
	a.readProperties(kind, properties)
	o.Set("properties", o.Nested("properties", properties))
	var err error
	if a.definition, err = o.Done(); err != nil {
		return nil, fmt.Errorf("invalid analyzer %s: %w", quoted(a.Name), err)
	}
	if len(a.definition.String()) > maxDefinitionBytes {
		return nil, fmt.Errorf("invalid analyzer %s: its definition exceeds %d bytes", quoted(a.Name), maxDefinitionBytes)
	}
	return a, nil
}

func validName(name string) bool {
	for _, c := range []byte(name) {
		if class := classOf(c); class != letter && class != digit && c != '_' && c != '-' {
			return false
		}
	}
	return name != "" && len(name) <= maxNameBytes && classOf(name[0]) == letter
}

func (a *Analyzer) readProperties(kind string, o *Options) {
	switch kind {
	case "delimiter":
		delimiter := o.Value("delimiter", value.KindString, value.Null())
		if delimiter.IsNull() {
			o.Fail("delimiter is required")
		}
		a.split, a.delimiter = splitDelimiter, delimiter.Str()
	case "stem":
		code := readLanguage(o)
		if a.stem = stemmer(code); a.stem == nil {
			o.Fail("there is no stemmer for the language %s: use an analyzer of type norm", quoted(code))
		}
	case "norm":
		a.setNormalization(readLanguage(o), o.Text("case", "none", "lower", "upper", "none"), o.Bool("accent", true))
	case "ngram":
		a.split, a.grams = splitGrams, readGrams(o, 0, 0)
		a.grams.binary = o.Text("streamType", "binary", "binary", "utf8") == "binary"
		a.grams.startMarker, a.grams.endMarker = o.Text("startMarker", ""), o.Text("endMarker", "")
		if max(len(a.grams.startMarker), len(a.grams.endMarker)) > maxMarkerBytes {
			o.Fail("startMarker and endMarker must have at most %d bytes", maxMarkerBytes)
		}
	case "text":
		a.readText(o)
	}
}

func (a *Analyzer) readText(o *Options) {
	code := readLanguage(o)
	a.split = splitSegmented
	a.setNormalization(code, o.Text("case", "lower", "lower", "upper", "none"), o.Bool("accent", false))
	if o.Bool("stemming", true) {
		a.stem = stemmer(code)
	}
	a.stopwords = map[string]bool{}
	for _, word := range o.Texts("stopwords") {
		a.stopwords[a.normalize(word)] = true
	}
	if given := o.Take("edgeNgram"); !given.IsNull() {
		edge := ReadOptions(given)
		a.grams = readGrams(edge, 1, maxGram)
		o.Set("edgeNgram", o.Nested("edgeNgram", edge))
	}
}

func readGrams(o *Options, defaultMin, defaultMax int) grams {
	least := o.Int("min", defaultMin, 1, maxGram)
	return grams{min: least, max: o.Int("max", defaultMax, least, maxGram), preserveOriginal: o.Bool("preserveOriginal", false)}
}

// readLanguage returns the language of a locale such as de_DE.utf-8.
func readLanguage(o *Options) string {
	code := o.Text("locale", "")
	if end := strings.IndexAny(code, "_-.@"); end >= 0 {
		code = code[:end]
	}
	base, err := language.ParseBase(code)
	if err != nil {
		o.Fail("locale must begin with the code of a language, as in en or de_DE.utf-8")
	}
	return base.String()
}
