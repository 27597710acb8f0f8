package search

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// Analyzers finds a built-in or custom analyzer by name.
type Analyzers func(name string) (*text.Analyzer, error)

// Index is the definition of an inverted index. It includes the definitions of its analyzers, and is immutable.
type Index struct {
	link         bool
	properties   value.Value
	root         *attribute
	named        []*attribute // those that the definition lists, in its order
	analyzers    []*text.Analyzer
	language     *language // nil without that option
	termsPerByte int       // of a document's JSON, at most
}

// settings say how the values of an attribute are indexed.
type settings struct {
	analyzers      []int // into Index.analyzers; none if the attribute only leads to others
	includeAll     bool
	trackPositions bool
	boost          float64
}

// attribute is a node in the tree of indexed attributes.
type attribute struct {
	settings
	path     value.Path
	children map[string]*attribute
	names    []string   // of the children, sorted
	others   *attribute // stands for all other members; nil unless includeAll
	title    bool       // see headWords
}

// child returns the attribute of a member, or nil if nothing in it is indexed.
func (a *attribute) child(name string) *attribute {
	if child := a.children[name]; child != nil {
		return child
	}
	return a.others
}

// add returns the child of that name, which it creates if need be.
func (a *attribute) add(name string) *attribute {
	if a.children == nil {
		a.children = map[string]*attribute{}
	}
	if a.children[name] == nil {
		a.children[name] = &attribute{path: a.path.With(name)}
	}
	return a.children[name]
}

// complete derives what the definition leaves implicit.
func (a *attribute) complete() {
	a.names = slices.Sorted(maps.Keys(a.children))
	if a.includeAll {
		a.others = &attribute{settings: a.settings}
		a.others.others = a.others
	}
	for _, child := range a.children {
		if child.analyzers == nil && a.includeAll {
			child.analyzers, child.includeAll, child.boost = a.analyzers, true, a.boost
		}
		child.complete()
	}
}

// DecodeIndex is the inverse of Index.Encode.
func DecodeIndex(stored string) (*Index, error) {
	v, err := value.Parse([]byte(stored), value.Limits{})
	if err != nil {
		return nil, fmt.Errorf("invalid stored index: %w", err)
	}
	analyzers := func(name string) (*text.Analyzer, error) {
		if definition, ok := v.At(value.Path{"analyzers", name}); ok {
			return text.ParseAnalyzer(definition)
		}
		if a, ok := text.Builtin(name); ok {
			return a, nil
		}
		return nil, &text.AnalyzerError{Name: name}
	}
	if link, ok := v.Get("link"); ok {
		return ParseLink(link, analyzers)
	}
	body, _ := v.Get("index")
	return ParseIndex(body, analyzers)
}

// Encode returns the stored form: canonical JSON, equal for equal definitions.
func (x *Index) Encode() string {
	custom := value.Object()
	for _, a := range x.analyzers {
		if !a.IsBuiltin() {
			custom = custom.With(a.Name, a.Definition())
		}
	}
	shape := "index"
	if x.link {
		shape = "link"
	}
	return value.Object().With("analyzers", custom).With(shape, x.properties).String()
}

// Properties returns the definition as replies show it, in the shape that it was parsed from, with defaults.
func (x *Index) Properties() value.Value { return x.properties }

// Paths lists the paths that the definition names, as value.ParsePath reads them.
func (x *Index) Paths() []string {
	paths := make([]string, len(x.named))
	for i, a := range x.named {
		paths[i] = a.path.String()
	}
	return paths
}

// Analyzers lists the analyzers that the index uses, by name.
func (x *Index) Analyzers() []*text.Analyzer {
	return slices.SortedFunc(slices.Values(x.analyzers), func(a, b *text.Analyzer) int { return strings.Compare(a.Name, b.Name) })
}

// Unchanged reports that two versions of a document have the same terms. It may miss that they do.
func (x *Index) Unchanged(before, after value.Value) bool { return x.root.unchanged(before, after) }

func (a *attribute) unchanged(before, after value.Value) bool {
	if a.includeAll || before.Kind() != value.KindObject || after.Kind() != value.KindObject {
		return value.Identical(before, after)
	}
	for _, name := range a.names {
		old, had := before.Get(name)
		current, has := after.Get(name)
		if had != has || !a.children[name].unchanged(old, current) {
			return false
		}
	}
	return true
}
