package scope

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/value"
)

// ResolveViews replaces the search views among the names in a query by the collections that they link now.
func ResolveViews(f *fabric.Fabric, names []string) (collections []string, hasViews bool) {
	for _, name := range names {
		linked, isView := linksOf(f, name)
		if hasViews = hasViews || isView; !isView {
			linked = []string{name}
		}
		for _, name := range linked {
			if !slices.Contains(collections, name) {
				collections = append(collections, name)
			}
		}
	}
	return collections, hasViews
}

// linksOf leaves errors to the query, which reads the same definition.
func linksOf(f *fabric.Fabric, name string) (collections []string, isView bool) {
	parent, err := DefiningFabric(f)
	if err != nil {
		return nil, false
	}
	if _, isCollection := parent.Collection(name); isCollection {
		return nil, false
	}
	state := parent.View()
	defer func() { _ = state.Close() }() // it was only read
	doc, found, _ := state.Get(reserved.Views, name)
	if !found {
		return nil, false
	}
	view, _ := rowset.DecodeView(name, value.Lazy(doc.Text))
	for _, link := range view.Links {
		if _, exists := state.Collection(link.Collection); exists {
			collections = append(collections, link.Collection)
		}
	}
	return collections, true
}
