package apply

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/searchcatalog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// This file converts inverted and vector indexes between their stored form and the shortest declaration.

func isSearchIndex(x definition.Index) bool {
	return x.Type == schema.Inverted || x.Type == schema.Vector
}

// successorOf returns the position in want of the search index that can replace old in one commit, or -1. That is the one of its name, or
// else the only one of its type, because a query could not choose between the two.
func successorOf(p *plan, collection string, old definition.Index, have, want []definition.Index) int {
	isOtherType := func(x definition.Index) bool { return x.Type != old.Type }
	count := func(list []definition.Index) int { return len(slices.DeleteFunc(slices.Clone(list), isOtherType)) }
	i := slices.IndexFunc(want, func(x definition.Index) bool { return x.Name == old.Name })
	if i < 0 && count(have) == 1 && count(want) == 1 {
		i = slices.IndexFunc(want, func(x definition.Index) bool { return x.Type == old.Type })
		if isAliased(p.have.Views, collection, old.Name) || isAliased(p.want.Views, collection, want[i].Name) {
			return -1 // an alias needs both names while it changes
		}
	}
	if i < 0 || !isSearchIndex(old) || isOtherType(want[i]) {
		return -1
	}
	if slices.Equal(old.Fields, want[i].Fields) && !value.Equal(old.Params["dimension"], want[i].Params["dimension"]) {
		return -1 // no vector could be written while both exist
	}
	return i
}

func isAliased(views map[string]definition.View, collection, index string) bool {
	return slices.ContainsFunc(sortedKeys(views), func(name string) bool {
		return slices.Contains(views[name].Indexes, definition.ViewIndex{Collection: collection, Index: index})
	})
}

// planReplacement adds the step that builds a search index while the old one serves.
func planReplacement(p *plan, collection string, old, next definition.Index, position int) {
	shown := old
	if next.Name == "" {
		shown.Name = ""
	}
	s := p.add(definition.Update, indexObject(collection, next), []string{"collections", collection, "indexes", strconv.Itoa(position)}, differences(shown, next))
	p.checkSearchLanguage(s, next)
	s.setRun(phaseSearch, "createIndex", func(ctx context.Context, t *target) error {
		catalog := t.searchCatalog()
		spec, err := searchcatalog.ParseIndex(next.Type, searchOptions(next), catalog.Resolver(ctx))
		if err != nil {
			return err
		}
		spec.Name = next.Name
		return catalog.ReplaceIndex(ctx, collection, old.Name, spec)
	})
}

// searchOptions returns the members of a declaration that searchcatalog.ParseIndex reads.
func searchOptions(x definition.Index) value.Value {
	return valueOf(definition.Index{Fields: orEmpty(x.Fields), Analyzer: x.Analyzer, Params: x.Params, Options: x.Options})
}

func indexRequest(x definition.Index) api.IndexRequest {
	return api.IndexRequest{Name: x.Name, Type: indexSpec(x).Type, Fields: x.Fields, Unique: x.Unique, Sparse: x.Sparse, Deduplicate: trueIfNil(x.Deduplicate),
		ExpireAfter: x.ExpireAfter, GeoJSON: x.GeoJSON, MinLength: x.MinLength, Options: searchOptions(x)}
}

func normalizeSearchIndex(x definition.Index, analyzers search.Analyzers) (definition.Index, error) {
	if x.Unique {
		return x, errors.New("an inverted or vector index cannot be unique")
	}
	spec, err := searchcatalog.ParseIndex(x.Type, searchOptions(x), analyzers)
	if err != nil {
		return x, err
	}
	spec.Name = x.Name
	return searchIndexOf(spec), nil
}

// searchIndexOf is indexOf for an inverted or vector index. One that a later version has defined keeps only its fields.
func searchIndexOf(spec fabric.IndexSpec) definition.Index {
	out := definition.Index{Name: spec.Name, Type: spec.Type, Fields: orEmpty(spec.Fields)}
	if spec.Type == schema.Vector {
		if x, err := search.DecodeVectorIndex(spec.Search); err == nil {
			if out.Params = membersOf(membersOf(x.Properties())["params"]); x.Probes == 1 {
				delete(out.Params, "defaultNProbe")
			}
		}
	} else if x, err := search.DecodeIndex(spec.Search); err == nil {
		out.Options = membersOf(withoutDefaults(x))
		out.Analyzer = out.Options["analyzer"].Str()
		delete(out.Options, "analyzer")
		if fields, ok := shortFields(out.Options["fields"]); ok {
			out.Fields = fields
			delete(out.Options, "fields")
		}
	}
	return out
}

// withoutDefaults returns the properties of an index without those whose absence means the same.
func withoutDefaults(x *search.Index) value.Value {
	analyzers := func(name string) (*text.Analyzer, error) {
		if i := slices.IndexFunc(x.Analyzers(), func(a *text.Analyzer) bool { return a.Name == name }); i >= 0 {
			return x.Analyzers()[i], nil
		}
		if a, ok := text.Builtin(name); ok {
			return a, nil
		}
		return nil, &text.AnalyzerError{Name: name}
	}
	properties := x.Properties()
	for _, m := range properties.Members() {
		if shorter, err := search.ParseIndex(properties.Without(m.Name), analyzers); err == nil && shorter.Encode() == x.Encode() {
			properties = properties.Without(m.Name)
		}
	}
	return properties
}

// shortFields writes fields as "name" or "name^boost". It fails if one has another option.
func shortFields(fields value.Value) ([]string, bool) {
	out := []string{}
	for _, field := range fields.Items() {
		name, _ := field.Get("name")
		if field.Without("name").Without("boost").Len() > 0 || strings.Contains(name.Str(), "^") {
			return nil, false
		}
		short := name.Str()
		if boost, ok := field.Get("boost"); ok {
			short += "^" + boost.String()
		}
		out = append(out, short)
	}
	return out, true
}
