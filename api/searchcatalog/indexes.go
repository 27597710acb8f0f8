package searchcatalog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// ParseIndex reads an inverted or vector index. body has only the members that are particular to the type.
//
// Clients decode the fields of any index as strings, so replies have the full definition under "options". A request may have it there too.
func ParseIndex(indexType string, body value.Value, analyzers search.Analyzers) (spec fabric.IndexSpec, err error) {
	if err := checkSize(body); err != nil {
		return spec, err
	}
	options, paths := member(body, "options"), member(body, "fields")
	if !options.IsNull() && options.Kind() != value.KindObject {
		return spec, invalid("options is %s, want an object", options.Kind())
	}
	body = body.Without("options")
	for _, m := range options.Members() {
		if outer, twice := body.Get(m.Name); twice && m.Name != "fields" && !value.Equal(outer, m.Value) {
			return spec, invalid("%.64s differs from options.%.64[1]s: give only one of them", m.Name)
		}
		body = body.With(m.Name, m.Value)
	}
	if indexType == schema.Vector {
		spec, err = vectorSpec(body)
	} else {
		if body = expandBoosts(body); slices.ContainsFunc(member(body, "fields").Items(), isWildcard) {
			return spec, invalid("* is no field: name the fields, or set includeAllFields in the options of an inverted index")
		}
		spec, err = invertedSpec(search.ParseIndex(body, analyzers))
	}
	isPath := func(v value.Value, path string) bool { return v.Str() == path }
	if _, twice := options.Get("fields"); err == nil && twice && paths.Len() > 0 && !slices.EqualFunc(paths.Items(), spec.Fields, isPath) {
		return spec, invalid("fields differs from the paths of options.fields, which are %q: list these, or none", spec.Fields)
	}
	return spec, err
}

// HasLanguage reports whether an index is an inverted one with the option language.
func HasLanguage(spec fabric.IndexSpec) bool {
	if spec.Type != schema.Inverted {
		return false
	}
	x, err := search.DecodeIndex(spec.Search)
	return err == nil && !x.Language().IsNull()
}

// ReplaceIndex builds a search index under a hidden name, and then puts it in the place of the index old, in one commit.
func (c *Catalog) ReplaceIndex(ctx context.Context, collection, old string, spec fabric.IndexSpec) error {
	if _, err := c.administeredCollection(collection); err != nil {
		return err
	}
	if spec.Name != "" {
		if err := c.cfg.CheckName("index", spec.Name); err != nil {
			return err
		}
	}
	hidden := spec
	hidden.Name = linkName(spec) + "_next" // a view may have an equal index, which must stay
	return c.change(ctx, func() error {
		if err := c.reserve(ctx, rows.Link{Collection: collection, Index: hidden.Name}); err != nil {
			return err
		}
		if err := c.cfg.Build(ctx, collection, hidden); err != nil {
			return err
		}
		return c.cfg.Fabric.SchemaUpdate(ctx, fabric.ReplaceSearchIndex(collection, old, hidden.Name, spec.Name))
	})
}

func isWildcard(field value.Value) bool {
	name := cmp.Or(field.Str(), member(field, "name").Str())
	return name == "*" || strings.HasSuffix(name, ".*")
}

// expandBoosts replaces each field of the form "name^3" with {name, boost}.
func expandBoosts(body value.Value) value.Value {
	fields := slices.Clone(member(body, "fields").Items())
	for i, field := range fields {
		if at := strings.LastIndexByte(field.Str(), '^'); at >= 0 && !strings.HasSuffix(field.Str(), "`") {
			boost, err := value.Parse([]byte(field.Str()[at+1:]), value.DefaultLimits)
			if err != nil || boost.Kind() != value.KindNumber {
				boost = value.String(field.Str()[at+1:]) // the parser of the index says what is wrong
			}
			fields[i] = value.Object().With("name", value.String(strings.TrimSpace(field.Str()[:at]))).With("boost", boost)
		}
	}
	if len(fields) == 0 {
		return body
	}
	return body.With("fields", value.Array(fields...))
}

func invertedSpec(x *search.Index, err error) (fabric.IndexSpec, error) {
	var coded *errcode.Error
	switch {
	case errors.As(err, &coded):
		return fabric.IndexSpec{}, coded
	case err != nil:
		return fabric.IndexSpec{}, invalid("%v", err)
	}
	return fabric.IndexSpec{Type: schema.Inverted, Fields: x.Paths(), Search: x.Encode()}.Normal(), nil
}

func vectorSpec(body value.Value) (fabric.IndexSpec, error) {
	if err := checkMembers("a vector index", body, "fields", "params", "storedValues"); err != nil {
		return fabric.IndexSpec{}, err
	}
	x, err := search.ParseVectorIndex(body)
	if err != nil {
		return fabric.IndexSpec{}, invalid("%v", err)
	}
	return fabric.IndexSpec{Type: schema.Vector, Fields: x.Paths(), Search: x.Encode()}.Normal(), nil
}
