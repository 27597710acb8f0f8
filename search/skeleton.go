package search

// SKELETON: signatures only. Each declaration moves to a file of its own with its body.

import (
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// Matcher finds the terms of an expansion in a sorted dictionary. It belongs to one goroutine.
type Matcher struct{}

// NewMatcher returns the matcher of an expansion.
func NewMatcher(q *Query) *Matcher { panic("skeleton") }

// Match reports whether the term belongs to the expansion. The distance is 0 unless the expansion is fuzzy.
func (m *Matcher) Match(term string) (distance int, ok bool) { panic("skeleton") }

// Seek returns a lower bound, not below from, of the matching terms that are not below from. ok is false if there can be none.
// The result is valid until the next call.
func (m *Matcher) Seek(from string) (bound []byte, ok bool) { panic("skeleton") }

// Analyzers finds a built-in or custom analyzer by name.
type Analyzers func(name string) (*text.Analyzer, error)

// Index is the definition of an inverted index. It includes the definitions of its analyzers, and is immutable.
type Index struct{}

// ParseIndex reads the body of a request that creates an inverted index.
func ParseIndex(body value.Value, analyzers Analyzers) (*Index, error) { panic("skeleton") }

// ParseLink reads one link of a view.
func ParseLink(link value.Value, analyzers Analyzers) (*Index, error) { panic("skeleton") }

// DecodeIndex is the inverse of Index.Encode.
func DecodeIndex(stored string) (*Index, error) { panic("skeleton") }

// Encode returns the stored form: canonical JSON, equal for equal definitions.
func (x *Index) Encode() string { panic("skeleton") }

// Properties returns the definition as replies show it, in the shape that it was parsed from, with defaults.
func (x *Index) Properties() value.Value { panic("skeleton") }

// Paths lists the paths that the definition names.
func (x *Index) Paths() []string { panic("skeleton") }

// Analyzers lists the analyzers that the index uses.
func (x *Index) Analyzers() []*text.Analyzer { panic("skeleton") }

// Unchanged reports that two versions of a document have the same terms. It may miss that they do.
func (x *Index) Unchanged(before, after value.Value) bool { panic("skeleton") }

// Check refuses a document beyond the limits. size is the length of its JSON.
func (x *Index) Check(doc value.Value, size int) error { panic("skeleton") }

// TermSink receives the terms of a document. A field may come several times; its positions never decrease.
type TermSink interface {
	Field(f Field)
	// Term must not keep its argument.
	Term(term []byte, position uint32)
}

// Extractor finds the terms of many documents. It belongs to one goroutine.
type Extractor struct{}

// NewExtractor returns an extractor for the documents of a collection.
func (x *Index) NewExtractor(collection string) *Extractor { panic("skeleton") }

// Extract gives the sink the terms of a document. content is canonical JSON without _id, _key and _rev.
func (e *Extractor) Extract(key string, content []byte, sink TermSink) { panic("skeleton") }

// Typed turns what a person has typed into a query over the text fields of the index.
func (x *Index) Typed(input string) *Query { panic("skeleton") }
