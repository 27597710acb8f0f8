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

// danglingReferences checks an application's declared objects, c, for references to missing ones, such as a function whose role is not
// declared. Most API calls tolerate such references, because separate requests can come in any order. An application is deployed as a
// whole, so the dry run before the deployment can refuse new ones. Queries are checked against the fabric t.
func danglingReferences(ctx context.Context, t *target, c *contents) (found problems) {
	secrets := setOf(c.Secrets)
	exists := map[string]func(string) bool{
		kindCollection: func(name string) bool { return name == "" || strings.HasPrefix(name, "_") || c.hasName(name) },
		kindRole:       func(name string) bool { return hasKey(c.Roles, name) || access.IsBuiltInRole(name) },
		kindSecret:     func(name string) bool { return secrets[name] },
		kindQuery:      func(name string) bool { return hasKey(c.Queries, name) },
	}
	exists[kindStream] = exists[kindCollection]
	require := func(kind string, list []string, path ...string) {
		for _, name := range sortedSet(list) {
			if !exists[kind](name) {
				found.addf(path, "it needs the %s %q, which is not declared", kind, name)
			}
		}
	}
	for name, g := range c.Graphs {
		require(kindCollection, graphCollections(g), "graphs", name)
	}
	for parent, s := range c.Streams {
		for name, subscription := range s.Subscriptions {
			require(kindStream, []string{subscription.DeadLetter}, "streams", parent, "subscriptions", name, "deadLetter")
		}
	}
	for name, f := range c.Functions {
		require(kindStream, []string{f.Stream}, "functions", name, "stream")
		require(kindRole, f.Roles, "functions", name, "roles")
		require(kindRole, f.Tickets, "functions", name, "tickets") // the roles for which it may issue short-lived tokens
		require(kindSecret, f.Secrets, "functions", name, "secrets")
	}
	for name, p := range c.Pipelines {
		d := pipelinerunner.Definition{Name: name, Text: p.Program}
		// A pipeline (a streaming SQL program) need not declare the dead-letter, log and outbox streams that the database creates for it. c
		// may not list them as streams, because they may exist only in the fabric's geo-partitions.
		provided := func(target string) bool { return c.autoCreated[target] && pipelinerunner.IsOwnStream(name, target) }
		require(kindCollection, slices.DeleteFunc(pipelineTargets(name, p.Program), provided), "pipelines", name)
		require(kindQuery, d.Grant().Queries, "pipelines", name) // the saved queries that its sinks run
		require(kindSecret, d.Secrets(), "pipelines", name)
	}
	for name, declared := range c.Issuers { // external identity providers, whose tokens map to roles
		d, err := convert[api.Issuer](declared)
		found.add(err, "issuers", name)
		require(kindRole, d.RoleNames(), "issuers", name)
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

// checkNoIssuerGives refuses the step that removes a role while an issuer, managed or not, gives it to end users.
func (p *plan) checkNoIssuerGives(s *step) {
	issuers, err := convert[map[string]api.Issuer](objectsAfter(p, kindIssuer, p.have.Issuers, p.want.Issuers))
	p.problems.add(err, "issuers")
	for _, name := range sortedKeys(issuers) {
		if slices.Contains(issuers[name].RoleNames(), s.Name) {
			p.problems.addf(s.path, "the issuer %q gives this role to its users: keep the role, or remove it from the issuer too", name)
		}
	}
}

// checkQueryNames refuses a query whose collections or graphs are missing, or of the wrong type.
func checkQueryNames(ctx context.Context, t *target, q definition.Query) error {
	parsed, err := t.service.ParseQuery(ctx, t.call, q.Query)
	if err != nil {
		return err
	}
	bind := map[string]value.Value{}
	for _, name := range parsed.BindVars {
		bind[name] = value.Int(1) // a placeholder; the errors that it can cause have other codes than those below
	}
	maps.Copy(bind, q.Parameters)
	_, _, err = t.service.Explain(ctx, t.call, &api.QueryRequest{Text: q.Query, Bind: objectOf(bind)}, false)
	if err != nil && slices.Contains([]api.Code{api.CollectionNotFound, api.CollectionType, api.GraphNotFound}, api.AsError(err).Code) {
		return err
	}
	return nil
}

// reviewRoles reports invalid roles, and roles that name an undeclared object. A worker is a function, saved query or pipeline.
func reviewRoles(t *target, c *contents) (found problems) {
	declared := rolereview.Declared{Collections: map[string]rolereview.Collection{}, Operations: operation.Denials(),
		Workers: slices.Concat(sortedKeys(c.Queries), sortedKeys(c.Functions), sortedKeys(c.Pipelines))}
	for _, coll := range t.collections() {
		declared.Collections[coll.Name] = membership.Describe(&coll)
	}
	workers := setOf(declared.Workers)
	for name, r := range c.Roles {
		for _, text := range rolereview.Check(valueOf(r), declared).Problems {
			found.addf([]string{"roles", name}, "%s", text)
		}
		for section, entries := range map[string]map[string]value.Value{"collections": r.Collections, "fields": r.Fields, "rows": r.Rows} {
			for collection := range entries {
				if collection != "*" && !strings.HasPrefix(collection, "_") && !c.autoCreated[collection] && !c.hasName(collection) {
					found.addf([]string{"roles", name, section, collection}, "the collection or stream %q is not declared", collection)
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
