package text

// SKELETON: signatures only.

import "github.com/selvedge-db/selvedge/value"

// Analyzer turns a text into terms. It is immutable.
type Analyzer struct{ Name string }

// Builtin finds a built-in analyzer.
func Builtin(name string) (*Analyzer, bool) { panic("skeleton") }

// ParseAnalyzer reads {name, type, properties, features}.
func ParseAnalyzer(definition value.Value) (*Analyzer, error) { panic("skeleton") }

// Definition is the inverse of ParseAnalyzer, with defaults.
func (a *Analyzer) Definition() value.Value { panic("skeleton") }

// Token is one occurrence of a term.
type Token struct {
	Term       string
	Position   int
	Start, End int // bytes of the text
}

// Analyze returns the tokens of a text in order.
func (a *Analyzer) Analyze(s string) []Token { panic("skeleton") }
