package rowset

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// A view or a custom analyzer is a document of a system collection, with its name as the key. The whole definition is one array,
// and so one register: of two concurrent changes one wins, and they never mix.
const definitionMember = "definition"

// EncodeView returns the document of a view. Queries do not read the properties.
func EncodeView(v *rows.View, properties value.Value) value.Value {
	links := make([]value.Value, len(v.Links))
	for i, l := range v.Links {
		links[i] = value.Array(value.String(l.Collection), value.String(l.Index))
	}
	return value.Object().With(definitionMember, value.Array(value.String(v.Type), value.Array(links...), properties))
}

// DecodeView is the inverse of EncodeView.
func DecodeView(name string, doc value.Value) (v *rows.View, properties value.Value) {
	definition, _ := doc.Get(definitionMember)
	v = &rows.View{Name: name, Type: strings.Clone(item(definition, 0).Str())}
	for _, l := range item(definition, 1).Items() {
		v.Links = append(v.Links, rows.Link{Collection: strings.Clone(item(l, 0).Str()), Index: strings.Clone(item(l, 1).Str())})
	}
	return v, item(definition, 2)
}

// EncodeAnalyzer returns the document of a custom analyzer.
func EncodeAnalyzer(a *text.Analyzer) value.Value {
	return value.Object().With(definitionMember, value.Array(a.Definition()))
}

// DecodeAnalyzer is the inverse of EncodeAnalyzer.
func DecodeAnalyzer(doc value.Value) (*text.Analyzer, error) {
	definition, _ := doc.Get(definitionMember)
	return text.ParseAnalyzer(item(definition, 0))
}

func item(array value.Value, i int) value.Value {
	if items := array.Items(); i < len(items) {
		return items[i]
	}
	return value.Null()
}

// definition reads a document of a system collection that queries cannot name.
func (s *Snapshot) definition(collection, name string) (doc value.Value, found bool, err error) {
	c, ok := s.holder(collection).Schema.Collection(collection)
	if !ok {
		return doc, false, nil
	}
	row, found, err := s.Get(&rows.Collection{Name: collection, Number: c.Number}, name)
	if err != nil || !found {
		return doc, false, err
	}
	return value.Lazy(slices.Clone(row.Text)), true, nil
}

// View implements rows.Searcher. It leaves out the links to collections that do not exist.
func (s *Snapshot) View(name string) (*rows.View, bool, error) {
	doc, found, err := s.definition(reserved.Views, name)
	if !found {
		return nil, false, err
	}
	v, _ := DecodeView(name, doc)
	if v.Type == "" { // the document only reserves the indexes of a view that is being built
		return nil, false, nil
	}
	v.Links = slices.DeleteFunc(v.Links, func(l rows.Link) bool {
		_, exists := s.Collection(l.Collection)
		return !exists
	})
	return v, true, nil
}

// Analyzer implements rows.Searcher.
func (s *Snapshot) Analyzer(name string) (*text.Analyzer, error) {
	if a, ok := text.Builtin(name); ok {
		return a, nil
	}
	doc, found, err := s.definition(reserved.Analyzers, name)
	switch {
	case err != nil:
		return nil, err
	case !found:
		return nil, &text.AnalyzerError{Name: name}
	}
	return DecodeAnalyzer(doc)
}
