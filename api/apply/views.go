package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/searchcatalog"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// This file reads, normalizes and plans search views and custom analyzers.

func (t *target) searchCatalog() *searchcatalog.Catalog { return api.SearchCatalog(t.service, t.call) }

// usesSearch reports whether the contents have search indexes, views or analyzers.
func (c *contents) usesSearch() bool {
	for _, name := range slices.Concat(sortedKeys(c.Collections), sortedKeys(c.Materialized)) {
		if slices.ContainsFunc(slices.Concat(c.Collections[name].Indexes, c.Materialized[name].Indexes), isSearchIndex) {
			return true
		}
	}
	return len(c.Views)+len(c.Analyzers) > 0
}

func analyzerRequest(name string, a definition.Analyzer) value.Value {
	return valueOf(a).With("name", value.String(name))
}

// normalizeAnalyzers returns a resolver that finds the declared analyzers, and then the existing ones.
func normalizeAnalyzers(found *problems, d *definition.Definition, existing search.Analyzers) search.Analyzers {
	declared := map[string]*text.Analyzer{}
	normalizeAll(found, "analyzers", d.Analyzers, func(name string, a definition.Analyzer) (definition.Analyzer, error) {
		if _, builtIn := text.Builtin(name); builtIn {
			return a, errors.New("a built-in analyzer has this name: choose another one")
		}
		parsed, err := text.ParseAnalyzer(analyzerRequest(name, a))
		if err != nil {
			return a, err
		}
		declared[name] = parsed
		return convert[definition.Analyzer](parsed.Definition())
	})
	return func(name string) (*text.Analyzer, error) {
		if a, ok := declared[name]; ok {
			return a, nil
		}
		return existing(name)
	}
}

func viewOf(v *searchcatalog.View) (definition.View, error) {
	out, err := convert[definition.View](v.Properties)
	out.Type, out.Options = omitDefault(v.Type, searchcatalog.TypeSearch), membersOf(v.Properties.Without("links").Without("indexes"))
	return out, err
}

func viewRequest(v definition.View) (viewType string, properties value.Value) {
	members := membersOf(valueOf(definition.View{Links: v.Links, Indexes: v.Indexes}))
	maps.Copy(members, v.Options)
	return cmp.Or(v.Type, searchcatalog.TypeSearch), objectOf(members)
}

func normalizeView(name string, v definition.View, analyzers search.Analyzers) (definition.View, error) {
	if hasKey(v.Options, "links") || hasKey(v.Options, "indexes") {
		return v, withPath(errors.New("links and indexes belong beside options"), "options")
	}
	for _, collection := range sortedKeys(v.Links) {
		if v.Links[collection].IsNull() { // the REST API takes null for a removal
			return v, withPath(errors.New("the link is empty: give it fields, or includeAllFields"), "links", collection)
		}
	}
	viewType, properties := viewRequest(v)
	parsed, err := searchcatalog.ParseView(name, viewType, properties, analyzers)
	if err != nil {
		return v, err
	}
	return viewOf(parsed)
}

func viewCollections(v definition.View) []string {
	names := sortedKeys(v.Links)
	for _, x := range v.Indexes {
		names = append(names, x.Collection)
	}
	return names
}

// resizesVectors reports whether a semantic view keeps a field, with vectors of another length.
func resizesVectors(old, next definition.View) bool {
	return slices.ContainsFunc(sortedKeys(old.Links), func(collection string) bool {
		a, b := membersOf(old.Links[collection]), membersOf(next.Links[collection])
		return value.Equal(a["field"], b["field"]) && !value.Equal(a["size"], b["size"])
	})
}

func (t *target) readAnalyzers(ctx context.Context, c *contents) error {
	c.Analyzers = map[string]definition.Analyzer{}
	list, err := t.searchCatalog().CustomAnalyzers(ctx)
	for i := 0; i < len(list) && err == nil; i++ {
		c.Analyzers[list[i].Name], err = convert[definition.Analyzer](list[i].Definition())
	}
	return err
}

// readViews leaves out the links that have lost their index, so that the next apply builds it again.
func (t *target) readViews(ctx context.Context, c *contents) error {
	c.Views = map[string]definition.View{}
	list, err := t.searchCatalog().Views(ctx)
	for i := 0; i < len(list) && err == nil; i++ {
		list[i].RemoveLinks(t.searchCatalog().LacksIndex)
		c.Views[list[i].Name], err = viewOf(list[i])
	}
	return err
}

// planAnalyzers creates analyzers before all indexes, and removes them after all collections.
func planAnalyzers(p *plan) {
	for _, s := range planUpserts(p, kindAnalyzer, "analyzers", p.have.Analyzers, p.want.Analyzers) {
		if s.Action == definition.Update {
			p.problems.addf(s.path, "an analyzer cannot be altered, because indexes hold its terms: declare the new one under another name")
		}
		s.setRun(phaseCollections, "createAnalyzer", func(ctx context.Context, t *target) error {
			_, _, err := t.searchCatalog().CreateAnalyzer(ctx, analyzerRequest(s.Name, p.want.Analyzers[s.Name]))
			return err
		})
	}
	for _, s := range planRemovals(p, kindAnalyzer, "analyzers", p.have.Analyzers, p.want.Analyzers) {
		s.setRun(phaseRemoveData, "dropAnalyzer", func(ctx context.Context, t *target) error { return t.searchCatalog().DropAnalyzer(ctx, s.Name, false) })
	}
}

// planViews must follow planCollections, because an alias needs its indexes, and planMaterialized, because a view goes after its readers.
func planViews(p *plan) {
	for _, s := range planUpserts(p, kindView, "views", p.have.Views, p.want.Views) {
		viewType, properties := viewRequest(p.want.Views[s.Name])
		stepPhase, operation, store := phaseStructure, "createView", (*searchcatalog.Catalog).CreateView
		if s.Action == definition.Update {
			stepPhase, operation, store = phaseSearch, "replaceView", (*searchcatalog.Catalog).ReplaceView
			if p.hasMigrations && resizesVectors(p.have.Views[s.Name], p.want.Views[s.Name]) {
				stepPhase = phaseStructure // the old index would refuse the migrated vectors
			}
		}
		s.setRun(stepPhase, operation, func(ctx context.Context, t *target) error {
			return errorOf(store(t.searchCatalog(), ctx, s.Name, viewType, properties))
		})
	}
	for _, s := range planRemovals(p, kindView, "views", p.have.Views, p.want.Views) {
		s.setRun(phaseRemoveDerived, "dropView", func(ctx context.Context, t *target) error { return t.searchCatalog().DropView(ctx, s.Name) })
	}
	for _, name := range sortedKeys(p.want.Views) {
		for _, collection := range viewCollections(p.want.Views[name]) {
			if p.want.kindOf(collection) == "" && (p.have.kindOf(collection) == "" || p.managed[object(kindCollection, collection)]) {
				p.problems.add(errUndeclared(collection, sortedKeys(p.want.Collections)), "views", name)
			}
		}
	}
}

// keepAnalyzers keeps the analyzers that the indexes of kept collections use.
func (r *rollback) keepAnalyzers(t *target) {
	removed := wouldRemove(r, kindAnalyzer, r.have.Analyzers, r.want.Analyzers)
	for _, coll := range t.collections() {
		for _, x := range coll.Indexes {
			if x.Inverted == nil || searchcatalog.IsLink(x.Name) || !slices.Contains(r.keptData, coll.Name) {
				continue
			}
			for _, a := range x.Inverted.Analyzers() {
				if slices.Contains(removed, a.Name) && !hasKey(r.want.Analyzers, a.Name) {
					setEntry(&r.want.Analyzers, a.Name, r.have.Analyzers[a.Name])
					r.keepf(kindAnalyzer, a.Name, "an index of %s needs it", coll.Name)
				}
			}
		}
	}
}
