package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/text"
)

// Views and analyzers belong to the fabric. The definition file of a collection has those that concern it.

// viewsLinking returns the views that link a collection and that the caller may read, each with only that link.
func viewsLinking(ctx context.Context, c *client.Client, collection string, warnings io.Writer) (views []client.View, _ error) {
	isUnavailable := func(what string, err error) bool { // to this caller, or at a server of an earlier version
		if client.StatusOf(err) == http.StatusForbidden {
			fmt.Fprintf(warnings, "warning: skipping %s, which may link %s and use custom analyzers: %v; use a key that has this right\n", what, collection, err)
		}
		return slices.Contains([]int{http.StatusForbidden, http.StatusNotFound, http.StatusNotImplemented}, client.StatusOf(err))
	}
	names, err := c.ViewNames(ctx)
	hidden := false
	if err == nil {
		hidden, err = c.HasHiddenViews(ctx, collection)
	}
	if err != nil && !isUnavailable("all views", err) {
		return nil, err
	}
	if hidden {
		fmt.Fprintf(warnings, "warning: skipping views that link %s and a collection that this key may not read, and their analyzers; "+
			"use a key that may read all their collections\n", collection)
	}
	for _, name := range names {
		v, err := c.View(ctx, name)
		if err != nil && !isUnavailable(fmt.Sprintf("the view %q", name), err) {
			return nil, err
		}
		if link := linkTo(v, collection); link != nil {
			maps.Copy(v, link)
			views = append(views, v)
		}
	}
	return views, nil
}

// linkTo returns the part of a view that links a collection, or nil.
func linkTo(v client.View, collection string) client.View {
	if links, _ := v["links"].(map[string]any); links[collection] != nil {
		return client.View{"links": map[string]any{collection: links[collection]}}
	}
	indexes, _ := v["indexes"].([]any)
	for _, entry := range indexes {
		if x, _ := entry.(map[string]any); x["collection"] == collection {
			return client.View{"indexes": []any{x}}
		}
	}
	return nil
}

// collectAnalyzers adds the custom analyzers that decoded JSON names. member is the name under which v stands.
func collectAnalyzers(names map[string]bool, member string, v any) {
	switch v := v.(type) {
	case string:
		if _, builtIn := text.Builtin(v); !builtIn && (member == "analyzer" || member == "analyzers") {
			names[v] = true
		}
	case []any:
		for _, item := range v {
			collectAnalyzers(names, member, item)
		}
	case map[string]any:
		for name, inner := range v {
			collectAnalyzers(names, name, inner)
		}
	}
}

// addSearch adds the views of the collection, and the analyzers that they and its indexes use.
func (d *definitionFile) addSearch(ctx context.Context, c *client.Client, warnings io.Writer) (err error) {
	if d.Views, err = viewsLinking(ctx, c, d.Collection.Name, warnings); err != nil {
		return err
	}
	names := map[string]bool{}
	for _, v := range d.Views {
		collectAnalyzers(names, "", v["links"])
	}
	for _, x := range d.Collection.Indexes {
		collectAnalyzers(names, "", x.Options)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		switch a, err := c.Analyzer(ctx, name); {
		case client.StatusOf(err) == http.StatusNotFound:
			fmt.Fprintf(warnings, "warning: the analyzer %q was dropped while in use: create it before an import\n", name)
		case err != nil:
			return err
		default:
			d.Analyzers = append(d.Analyzers, a)
		}
	}
	return nil
}

// restoreAnalyzers fails if the fabric has another analyzer under one of the names.
func (d *definitionFile) restoreAnalyzers(ctx context.Context, c *client.Client) error {
	for _, a := range d.Analyzers {
		if existing, err := c.Analyzer(ctx, a.Name); err == nil && canonicalJSON(existing) == canonicalJSON(a) {
			continue // creating it would need the right to administer the fabric
		}
		if err := c.CreateAnalyzer(ctx, a); err != nil {
			return fmt.Errorf("analyzer %q: %w", a.Name, err)
		}
	}
	return nil
}

// restoreViews links the restored collection. It only warns, because a view that has changed must not keep the rows from coming back.
func (d *definitionFile) restoreViews(ctx context.Context, c *client.Client, target string, warnings io.Writer) {
	for _, v := range d.Views {
		name, _ := v["name"].(string)
		if target != d.Collection.Name { // the view would find each document twice
			fmt.Fprintf(warnings, "warning: %s is not linked to the view %q, because it was exported under another name\n", target, name)
			continue
		}
		existing, err := c.View(ctx, name)
		if client.StatusOf(err) == http.StatusNotFound {
			err = c.CreateView(ctx, v)
		} else if err == nil && linkTo(existing, target) == nil {
			err = c.UpdateView(ctx, name, linkTo(v, target))
		}
		if err != nil {
			fmt.Fprintf(warnings, "warning: %s is not linked to the view %q: %v\n", target, name, err)
		}
	}
}

// warnAboutViews names the views that do not follow a collection to its copy.
func warnAboutViews(ctx context.Context, c *client.Client, source, target string, warnings io.Writer) {
	views, err := viewsLinking(ctx, c, source, warnings)
	if err != nil {
		fmt.Fprintf(warnings, "warning: views may still link %s: %v\n", source, err)
	}
	for _, v := range views {
		fmt.Fprintf(warnings, "warning: the view %q still links %s: link %s instead when the application switches\n", v["name"], source, target)
	}
}
