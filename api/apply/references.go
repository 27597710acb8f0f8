package apply

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/membership"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/rolereview"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/value"
)

// danglingReferences finds the objects that name others which the contents lack. Most verbs tolerate that, because single
// requests come in any order.
func danglingReferences(ctx context.Context, t *target, c *contents) (found problems) {
	secrets := setOf(c.Secrets)
	exists := map[string]func(string) bool{
		kindCollection: func(name string) bool { return name == "" || strings.HasPrefix(name, "_") || c.kindOf(name) != "" },
		kindRole:       func(name string) bool { return has(c.Roles, name) || access.BuiltIn(name) },
		kindSecret:     func(name string) bool { return secrets[name] },
		kindQuery:      func(name string) bool { return has(c.Queries, name) },
	}
	exists[kindStream] = exists[kindCollection]
	need := func(kind string, list []string, path ...string) {
		for _, name := range sortedSet(list) {
			if !exists[kind](name) {
				found.addf(path, "it needs the %s %q, which is not declared", kind, name)
			}
		}
	}
	for name, g := range c.Graphs {
		need(kindCollection, graphCollections(g), "graphs", name)
	}
	for parent, s := range c.Streams {
		for name, subscription := range s.Subscriptions {
			need(kindStream, []string{subscription.DeadLetter}, "streams", parent, "subscriptions", name, "deadLetter")
		}
	}
	for name, f := range c.Functions {
		need(kindStream, []string{f.Stream}, "functions", name, "stream")
		need(kindRole, f.Roles, "functions", name, "roles")
		need(kindRole, f.Tickets, "functions", name, "tickets")
		need(kindSecret, f.Secrets, "functions", name, "secrets")
	}
	for name, p := range c.Pipelines {
		d := pipelinerunner.Definition{Name: name, Text: p.Program}
		provided := func(target string) bool { return c.implied[target] && pipelinerunner.IsOwnStream(name, target) } // it may exist only in regions
		need(kindCollection, slices.DeleteFunc(pipelineTargets(name, p.Program), provided), "pipelines", name)
		need(kindQuery, d.Grant().Queries, "pipelines", name)
		need(kindSecret, d.Secrets(), "pipelines", name)
	}
	for name, declared := range c.Issuers {
		d, err := convert[api.Issuer](declared)
		found.add(err, "issuers", name)
		need(kindRole, d.RoleNames(), "issuers", name)
	}
	for name, q := range c.Queries {
		found.add(checkQueryNames(ctx, t, q), "queries", name)
	}
	for name, m := range c.Materialized {
		found.add(checkQueryNames(ctx, t, definition.Query{Query: m.Query}), "materialized", name)
	}
	found = append(found, reviewRoles(t, c)...)
	slices.SortStableFunc(found, func(a, b definition.Problem) int { return slices.Compare(a.Path, b.Path) })
	return found
}

// checkQueryNames refuses a query whose collections or graphs are missing, or of the wrong type.
func checkQueryNames(ctx context.Context, t *target, q definition.Query) error {
	parsed, err := t.service.ParseQuery(ctx, t.call, q.Query)
	if err != nil {
		return err
	}
	bind := map[string]value.Value{}
	for _, name := range parsed.BindVars {
		bind[name] = value.Int(1) // errors that come from this stand-in have other codes
	}
	maps.Copy(bind, q.Parameters)
	_, _, err = t.service.Explain(ctx, t.call, &api.QueryRequest{Text: q.Query, Bind: objectOf(bind)}, false)
	if err != nil && slices.Contains([]api.Code{api.CollectionNotFound, api.CollectionType, api.GraphNotFound}, api.AsError(err).Code) {
		return err
	}
	return nil
}

func reviewRoles(t *target, c *contents) (found problems) {
	declared := rolereview.Declared{Collections: map[string]rolereview.Collection{}, Operations: operation.Denials(),
		Workers: slices.Concat(names(c.Queries), names(c.Functions), names(c.Pipelines))}
	for _, coll := range t.collections() {
		declared.Collections[coll.Name] = membership.Describe(&coll)
	}
	workers := setOf(declared.Workers)
	for name, r := range c.Roles {
		for _, text := range rolereview.Check(valueOf(r), declared).Problems {
			found.addf([]string{"roles", name}, "%s", text)
		}
		for place, entries := range map[string]map[string]value.Value{"collections": r.Collections, "fields": r.Fields, "rows": r.Rows} {
			for collection := range entries {
				if collection != "*" && !strings.HasPrefix(collection, "_") && !c.implied[collection] && c.kindOf(collection) == "" {
					found.addf([]string{"roles", name, place, collection}, "the collection or stream %q is not declared", collection)
				}
			}
		}
		for worker := range r.Workers {
			if worker != "*" && !workers[worker] {
				found.addf([]string{"roles", name, "workers", worker}, "the function, saved query or pipeline %q is not declared", worker)
			}
		}
	}
	return found
}
