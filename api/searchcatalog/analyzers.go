package searchcatalog

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// unqualified removes the prefix FABRIC:: that ArangoDB's clients may put before the name of an analyzer.
func (c *Catalog) unqualified(name string) string {
	return strings.TrimPrefix(name, c.cfg.FabricName+"::")
}

// Analyzer finds a built-in or custom analyzer.
func (c *Catalog) Analyzer(ctx context.Context, name string) (*text.Analyzer, error) {
	name = c.unqualified(name)
	if a, ok := text.Builtin(name); ok {
		return a, nil
	}
	doc, found, err := c.get(ctx, reserved.Analyzers, name)
	switch {
	case err != nil:
		return nil, err
	case !found:
		return nil, errcode.Fail(errcode.AnalyzerNotFound, "%s", errcode.Quote(name))
	}
	return rowset.DecodeAnalyzer(doc)
}

// Resolver returns Analyzer in the form that parsers take.
func (c *Catalog) Resolver(ctx context.Context) search.Analyzers {
	return func(name string) (*text.Analyzer, error) { return c.Analyzer(ctx, name) }
}

// CustomAnalyzers lists the analyzers that users have created, by name.
func (c *Catalog) CustomAnalyzers(ctx context.Context) ([]*text.Analyzer, error) {
	docs, err := c.all(ctx, reserved.Analyzers)
	out := make([]*text.Analyzer, len(docs))
	for i := 0; i < len(docs) && err == nil; i++ {
		out[i], err = rowset.DecodeAnalyzer(docs[i].Value)
	}
	return out, err
}

// AnalyzerDefinitions describes the built-in analyzers, and then the custom ones.
func (c *Catalog) AnalyzerDefinitions(ctx context.Context) (out []value.Value, err error) {
	custom, err := c.CustomAnalyzers(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range text.Analyzers() {
		a, _ := text.Builtin(name)
		out = append(out, a.Definition())
	}
	for _, a := range custom {
		out = append(out, a.Definition())
	}
	return out, nil
}

// CreateAnalyzer stores an analyzer, unless an equal one exists.
func (c *Catalog) CreateAnalyzer(ctx context.Context, definition value.Value) (a *text.Analyzer, created bool, err error) {
	name := c.unqualified(member(definition, "name").Str())
	if err := c.cfg.CheckName("custom analyzer", name); err != nil {
		return nil, false, err
	}
	if err := checkSize(definition); err != nil {
		return nil, false, err
	}
	if a, err = text.ParseAnalyzer(definition.With("name", value.String(name))); err != nil {
		return nil, false, invalid("%v", err)
	}
	differs := func(other *text.Analyzer) bool { return !value.Equal(a.Definition(), other.Definition()) }
	err = c.locked(ctx, func() error {
		switch old, err := c.Analyzer(ctx, name); {
		case err == nil && differs(old):
			return errcode.Fail(errcode.AnalyzerExists, "%s has another definition", errcode.Quote(name))
		case err == nil || errcode.From(err).Code != errcode.AnalyzerNotFound:
			return err
		}
		// An index keeps its copy of an analyzer that was dropped by force, and queries must agree with that copy.
		if user := c.userOf(func(used *text.Analyzer) bool { return used.Name == name && differs(used) }); user != "" {
			return errcode.Fail(errcode.AnalyzerExists, "%s still uses an earlier definition of %s", user, errcode.Quote(name))
		}
		if all, err := c.all(ctx, reserved.Analyzers); err != nil {
			return err
		} else if len(all) >= maxDefinitions {
			return errcode.Fail(errcode.ResourceLimit, "a fabric has at most %d custom analyzers: drop one first", maxDefinitions)
		}
		created = true
		return c.commit(ctx, fabric.NewWrite(fabric.Upsert, reserved.Analyzers, name, rowset.EncodeAnalyzer(a)))
	})
	return a, created, err
}

// DropAnalyzer removes a custom analyzer. With force it may be in use; the indexes keep their copies.
func (c *Catalog) DropAnalyzer(ctx context.Context, name string, force bool) error {
	name = c.unqualified(name)
	if _, ok := text.Builtin(name); ok {
		return invalid("the analyzer %s is built in, and cannot be dropped", name)
	}
	return c.locked(ctx, func() error {
		if _, err := c.Analyzer(ctx, name); err != nil {
			return err
		}
		if err := c.dropUnusedLinks(ctx); err != nil { // they would count as users
			return err
		}
		if user := c.userOf(func(used *text.Analyzer) bool { return used.Name == name }); user != "" && !force {
			return errcode.Fail(errcode.SearchDefinitionInUse, "%s uses the analyzer %s", user, errcode.Quote(name))
		}
		return c.commit(ctx, removal(reserved.Analyzers, name))
	})
}

// userOf describes an index that has a matching analyzer, or returns "".
func (c *Catalog) userOf(matches func(*text.Analyzer) bool) string {
	for _, coll := range c.cfg.Fabric.Schema().All() {
		for _, x := range coll.Indexes {
			switch {
			case x.Inverted == nil || !slices.ContainsFunc(x.Inverted.Analyzers(), matches):
			case !c.mayRead(coll.Name):
				return "an index"
			case IsLink(x.Name):
				return "a view of " + coll.Name
			default:
				return "the index " + coll.Name + "/" + x.Name
			}
		}
	}
	return ""
}
