package reshard

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/selvedge-db/selvedge/client"
)

// checkCaller refuses a caller from whom rows, fields, edges or the rights of others may be hidden. Only an unrestricted one can list users.
func (c *copier) checkCaller(ctx context.Context) error {
	_, err := c.client.Users(ctx)
	if client.StatusOf(err) == http.StatusForbidden {
		return errors.New("a copy must see all rows and all rights: use a credential without roles or access levels")
	}
	return err
}

// checkSource refuses the collections that no sharded one can replace.
func checkSource(s *client.Collection) error {
	var reason string
	switch {
	case s.Stream, s.Timeseries != nil:
		reason = "is a stream or a time series: create a sharded one, and send new data there"
	case s.Materialized != "":
		reason = "is a materialized query: copy the collections that it reads"
	case s.System:
		reason = "is a system collection, which cannot be sharded"
	case s.Type == client.EdgeCollection:
		reason = "holds edges, which are not copied: export them, and import them into a sharded collection"
	case s.Local:
		reason = "is local, and shards would store its rows at other locations: export and import it if you want that"
	case s.Placement != nil && s.Placement.Shards == 0:
		reason = "is placed in regions, and shards would store its rows outside them: add regions instead"
	case len(s.Invariants.Increasing) > 0:
		reason = "has the increasing field " + s.Invariants.Increasing[0] + ", whose seals would be lost: withdraw that promise, and declare it on the finished copy"
	}
	if reason != "" {
		return fmt.Errorf("%s %s", s.Name, reason)
	}
	return checkPromises(s)
}

func checkPromises(coll *client.Collection) error {
	for _, p := range coll.Promises {
		if p.ConflictsWith != "" {
			return fmt.Errorf("the promise %s of %s conflicts with %s: withdraw one of them", p.Name, coll.Name, p.ConflictsWith)
		}
		if p.BrokenBy != nil || p.Regions != nil && len(p.Regions.Broken) > 0 {
			return fmt.Errorf("rows of %s break the promise %s: correct them, or withdraw it", coll.Name, p.Name)
		}
	}
	return nil
}

// checkEdges refuses a source that graphs, references or edges tie to other rows, because they would not follow it.
func (c *copier) checkEdges(ctx context.Context) error {
	graphs, err := c.client.Graphs(ctx)
	if err != nil {
		return err
	}
	for _, g := range graphs {
		vertices := g.Orphans
		for _, e := range g.Edges {
			vertices = slices.Concat(vertices, e.From, e.To)
		}
		if slices.Contains(vertices, c.Source) {
			return fmt.Errorf("%s is in the graph %s, whose edges would not lead to the copy: remove it from the graph first", c.Source, g.Name)
		}
	}
	all, err := c.client.Collections(ctx, true)
	if err != nil {
		return err
	}
	for _, coll := range all {
		for field, to := range coll.Invariants.Reference {
			if coll.Name == c.Source || to.Collection == c.Source {
				return fmt.Errorf("%s.%s refers to %s, and a copy changes keys: withdraw the reference first", coll.Name, field, to.Collection)
			}
		}
		if coll.Type != client.EdgeCollection {
			continue
		}
		var counts []int64 // a count also passes the policy "aggregates"
		err := c.client.QueryAll(ctx, client.Query{Bind: map[string]any{"@edges": coll.Name, "prefix": c.Source + "/"},
			Text: "FOR e IN @@edges FILTER STARTS_WITH(e._from, @prefix) OR STARTS_WITH(e._to, @prefix) COLLECT WITH COUNT INTO n RETURN n"}, &counts)
		if err != nil {
			return fmt.Errorf("looking in %s for edges of %s: %w", coll.Name, c.Source, err)
		}
		if len(counts) > 0 && counts[0] > 0 {
			return fmt.Errorf("%s has edges to or from %s, which would not lead to the copy: export and remove them first", coll.Name, c.Source)
		}
	}
	return nil
}

// checkRoles refuses a role that treats the two names differently. The copy changes no role, because a project folder may own it.
func (c *copier) checkRoles(ctx context.Context) error {
	roles, err := c.client.Roles(ctx)
	for _, r := range roles {
		rules := func(name string) []any {
			rights, named := r.Collections[name]
			return []any{slices.Sorted(slices.Values(rights)), named, r.Fields[name], r.Rows[name]}
		}
		for _, suffix := range []string{"", ":events"} {
			if from, to := c.Source+suffix, c.Target+suffix; !reflect.DeepEqual(rules(from), rules(to)) {
				return fmt.Errorf("the role %s has other rules for %s than for %s: give it the same rights, fields and rows for both", r.Name, to, from)
			}
		}
	}
	return err
}

// checkLevels is checkRoles for access levels, which only an existing collection has.
func (c *copier) checkLevels(ctx context.Context) error {
	compare := func(kind, holder string, level func(context.Context, string, string) (string, error)) error {
		from, err := level(ctx, holder, c.Source)
		if err != nil {
			return err
		}
		to, err := level(ctx, holder, c.Target)
		if err == nil && to != from && to != "none" && from != "rw" {
			return fmt.Errorf("the %s %s has the access level %s to %s, but %s to %s: set the same level for both", kind, holder, from, c.Source, to, c.Target)
		}
		return err
	}
	users, err := c.client.Users(ctx)
	if err != nil {
		return err
	}
	for _, u := range users {
		if err := compare("user", u.Name, c.client.UserLevel); err != nil {
			return err
		}
	}
	keys, err := c.client.Keys(ctx)
	for _, k := range keys {
		if err := compare("key", k.ID, c.client.KeyLevel); err != nil {
			return err
		}
	}
	return err
}
