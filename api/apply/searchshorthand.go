package apply

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// This file converts between the members search, searchLanguage and searchSynonyms of a collection and the index that they stand for.

const shorthandName = "search"

func defaultSearchLanguage(e edition.Edition) string {
	if e.Has(edition.SearchLanguage) {
		return search.English
	}
	return ""
}

func shorthandIndex(c *definition.Collection) definition.Index {
	x := definition.Index{Name: shorthandName, Type: schema.Inverted, Analyzer: text.General, Fields: c.Search}
	if c.SearchLanguage != "" {
		setEntry(&x.Options, "language", value.String(c.SearchLanguage))
	}
	if len(c.SearchSynonyms) > 0 {
		setEntry(&x.Options, "synonyms", valueOf(c.SearchSynonyms))
	}
	return x
}

// expandShorthand moves the members to the indexes.
func expandShorthand(c *definition.Collection, analyzers search.Analyzers) error {
	switch {
	case len(c.Search) == 0 && (c.SearchLanguage != "" || len(c.SearchSynonyms) > 0):
		return errors.New("searchLanguage and searchSynonyms need search: list the fields there")
	case len(c.Search) == 0:
		return nil
	case len(c.SearchSynonyms) > 0 && c.SearchLanguage == "":
		return withPath(errors.New("in edition 1 synonyms need searchLanguage: set it, to none if no other fits"), "searchSynonyms")
	}
	x, err := normalizeSearchIndex(shorthandIndex(c), analyzers)
	if slices.ContainsFunc(c.Indexes, func(other definition.Index) bool { return other.Name == x.Name }) {
		err = errors.New("this declares the index search, which is also under indexes: keep one of them")
	}
	c.Indexes, c.Search, c.SearchLanguage, c.SearchSynonyms = append(c.Indexes, x), nil, "", nil
	return withPath(err, "search")
}

// withShorthand is the inverse of expandShorthand. An index without a language has no shorthand in an edition that would give it one.
func withShorthand(c definition.Collection, e edition.Edition) definition.Collection {
	for i, x := range c.Indexes {
		short := c
		short.Search, short.SearchLanguage = x.Fields, x.Options["language"].Str()
		if json.Unmarshal([]byte(x.Options["synonyms"].String()), &short.SearchSynonyms) != nil || !equalJSON(x, shorthandIndex(&short)) ||
			short.SearchLanguage == "" && e.Has(edition.SearchLanguage) {
			continue
		}
		short.Indexes, short.SearchLanguage = slices.Delete(c.Indexes, i, i+1), omitDefault(short.SearchLanguage, defaultSearchLanguage(e))
		return short
	}
	return c
}

// checkSearchLanguage completes the step that builds an index. One with a language needs all locations upgraded, and the index of the
// member search gets a warning without one.
func (p *plan) checkSearchLanguage(s *step, x definition.Index) {
	switch {
	case !x.Options["language"].IsNull():
		s.check = func(ctx context.Context) error {
			return errcode.OrNil(p.target.call.Fabric.Require(ctx, feature.Repairs))
		}
	case x.Name == shorthandName && x.Analyzer == text.General && !editionOf(&p.want.Definition).Has(edition.SearchLanguage):
		s.warnf("without a language a search needs every word, and misses other forms of a word except English plurals: set searchLanguage, such as en")
	}
}
