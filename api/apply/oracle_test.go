package apply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// oracle compares a generated application definition with what the ordinary API reports about the fabric. It does not use this
// package's code for reading, normalising and planning, because a field which that code drops would be missing from both sides
// of a diff.
type oracle struct {
	*fixture
	d                *definition.Definition
	declared, actual []string
}

func (o *oracle) addDeclared(facts ...any) { o.declared = append(o.declared, fmt.Sprintln(facts...)) }
func (o *oracle) addActual(facts ...any)   { o.actual = append(o.actual, fmt.Sprintln(facts...)) }

func (w *fixture) wantFabricMatches(d *definition.Definition) {
	w.t.Helper()
	o := &oracle{fixture: w, d: d}
	o.placements()
	o.collections()
	o.streams()
	o.queries()
	o.functions()
	o.endUsers()
	slices.Sort(o.declared)
	if slices.Sort(o.actual); !slices.Equal(o.declared, o.actual) {
		w.t.Errorf("declared:\n%s\nactual:\n%s", o.declared, o.actual)
	}
}

func (o *oracle) placements() {
	for name, r := range o.d.Regions {
		o.addDeclared("region", name, sortedSet(r.Locations), cmp.Or(r.Outside, "refuse"), sortedSet(r.Public))
	}
	regions := api.Regions{Service: o.service, Call: o.rootCall()}
	listed, _ := regions.List() // a missing region fails the comparison
	for _, r := range listed {
		if !isGeneratedShard(r.Name, definition.Region{}) {
			o.addActual("region", r.Name, r.Locations, r.Outside, sortedSet(r.Public))
		}
	}
	actual := regions.Placements()
	for _, name := range slices.Concat(sortedKeys(o.d.Collections), sortedKeys(o.d.Streams)) {
		o.addDeclared("placement", name, string(encode(cmp.Or(o.d.Collections[name].Placement, o.d.Streams[name].Placement))))
		o.addActual("placement", name, string(encode(actual[name])))
	}
}

func (o *oracle) indexes(parent string, declared []definition.Index, actual []fabric.IndexSpec) {
	for _, x := range declared {
		o.addDeclared("index", parent, cmp.Or(x.Type, "persistent"), x.Fields, x.Unique, x.Sparse, x.GeoJSON, x.ExpireAfter, max(x.MinLength, 2))
		if x.Name != "" && !slices.ContainsFunc(actual, func(h fabric.IndexSpec) bool { return h.Name == x.Name }) {
			o.t.Errorf("%s lacks the index %s", parent, x.Name)
		}
	}
	for _, x := range actual {
		o.addActual("index", parent, x.Type, x.Fields, x.Unique, x.Sparse && (x.Type == "persistent" || x.Type == "hash"), x.GeoJSON, x.ExpireAfter, max(x.MinLength, 2))
	}
}

func (o *oracle) collections() {
	for name, c := range o.d.Collections {
		strong := c.Strong.Bool() || c.Strong.Kind() == value.KindObject
		o.addDeclared("collection", name, c.Type == "edge", c.Type == "keyvalue", !c.TimeSeries.IsNull(), c.Local, c.Events, c.Expiration, c.AllowAsync,
			c.WaitForSync || strong || len(c.Invariants.Unique) > 0, c.Consistency, cmp.Or(c.KeyOptions.Type, "traditional"), c.KeyOptions.Offset, sortedKeys(c.CRDT))
		o.addDeclared("promises", name, strong, sortedSet(slices.Concat(c.Invariants.Unique...)), sortedSet(c.Invariants.Check), sortedKeys(c.Invariants.Reference))
		level, hasLevel := c.Schema.Get("level")
		if rule, _ := c.Schema.Get("rule"); hasLevel {
			o.addDeclared("schema", name, rule, level.Str())
		} else if !c.Schema.IsNull() {
			o.addDeclared("schema", name, c.Schema, "strict")
		}
	}
	v := o.fabric.View()
	defer func() { o.must(v.Close()) }()
	for _, c := range v.Collections() {
		if c.Stream != nil || c.Derived || c.Name[0] == '_' {
			continue
		}
		o.addActual("collection", c.Name, c.Type == fabric.EdgeCollection, c.Model == api.ModelKV, c.Series != nil, c.Local, c.Events, c.Expires, c.AllowAsync,
			c.WaitForSync, c.Extra["consistency"], cmp.Or(c.Keys.Type, "traditional"), c.Keys.Offset, sortedKeys(membersOf(c.Declared.Value())))
		var references []string
		for _, r := range c.Promises.Reference {
			references = append(references, r.Field)
		}
		o.addActual("promises", c.Name, c.Promises.Strong(), sortedSet(slices.Concat(c.Promises.Unique...)), sortedSet(c.Promises.Check), sortedSet(references))
		if text := c.Extra[schema.ExtraSchema]; text != "" {
			stored := membersOf(o.json(text))
			o.addActual("schema", c.Name, stored["rule"], stored["level"].Str())
		}
		var indexes []fabric.IndexSpec
		for _, x := range c.Indexes {
			if x.Type != "edge" && !x.Reference && x.Name != schema.UniqueName(x.Fields) {
				indexes = append(indexes, x.IndexSpec)
			}
		}
		o.indexes(c.Name, o.d.Collections[c.Name].Indexes, indexes)
	}
}

func (o *oracle) streams() {
	retentions := map[string]time.Duration{"48h": 48 * time.Hour, "90m": 90 * time.Minute}
	for _, name := range []string{"clicks", "mails", "pulses", "people:events"} {
		s, declared := o.d.Streams[name]
		if declared || name == "people:events" && o.d.Collections["people"].Events {
			o.addDeclared("stream", name, cmp.Or(retentions[s.Retention], 72*time.Hour), s.Compact)
		}
		for reader, x := range s.Subscriptions {
			o.addDeclared("subscription", name, reader, x.Type, x.Scope, x.Attempts, x.AckTimeout, x.Private != nil && *x.Private)
		}
		c, exists := o.fabric.Collection(name)
		if !exists {
			continue
		}
		o.addActual("stream", name, cmp.Or(c.Stream.Retention, 72*time.Hour), c.Stream.Compact != 0)
		if c.Placement != nil {
			continue
		}
		list, err := api.StreamsOf(o.service).Subscriptions(o.t.Context(), o.rootCall(), name)
		o.must(err)
		for _, x := range list {
			if strings.HasSuffix(x.Name, "Reader") {
				o.addActual("subscription", name, x.Name, x.Type, cmp.Or(x.Scope, "local"), x.Attempts, x.AckTimeout, x.Private)
			}
		}
	}
}

func (o *oracle) queries() {
	for name, g := range o.d.Graphs {
		vertices := g.Orphans
		for _, e := range g.Edges {
			o.addDeclared("edges", name, e.Collection, sortedSet(e.From), sortedSet(e.To))
			vertices = slices.Concat(vertices, e.From, e.To)
		}
		o.addDeclared("graph", name, sortedSet(vertices))
	}
	graphs, err := o.service.Graphs(o.t.Context(), o.rootCall())
	o.must(err)
	for _, g := range graphs {
		for _, e := range g.Edges {
			o.addActual("edges", g.Name, e.Collection, sortedSet(e.From), sortedSet(e.To))
		}
		o.addActual("graph", g.Name, sortedSet(g.Vertices()))
	}
	for name, q := range o.d.Queries {
		o.addDeclared("query", name, q.Query, q.Parameters)
	}
	queries, err := o.service.SavedQueries(o.t.Context(), o.rootCall())
	o.must(err)
	for _, q := range queries {
		o.addActual("query", q.Name, q.Text, membersOf(q.Parameter))
	}
	for name, m := range o.d.Materialized {
		o.addDeclared("materialized", name, m.Query)
	}
	for name, m := range matview.Definitions(o.fabric) {
		o.addActual("materialized", name, m.Query)
		o.indexes(name, o.d.Materialized[name].Indexes, m.Indexes)
	}
	for name, p := range o.d.Pipelines {
		o.addDeclared("pipeline", name, p.Program, p.Active != nil && !*p.Active)
	}
	pipelines, err := pipelinerunner.List(o.fabric)
	o.must(err)
	for _, p := range pipelines {
		o.addActual("pipeline", p.Name, p.Text, p.Stopped)
	}
}

func (o *oracle) functions() {
	for name, f := range o.d.Functions {
		o.addDeclared("function", name, f.Code, cmp.Or(f.Language, "js"), cmp.Or(f.Schedule, f.Stream), cmp.Or(f.Attempts, 5),
			f.Roles == nil, f.Roles, sortedSet(f.Secrets), f.Public, f.Limits, f.Strict != nil && *f.Strict, f.Action)
	}
	deployed, err := functions.Of(o.service).List(o.t.Context(), o.rootCall())
	o.must(err)
	for _, f := range deployed {
		code, err := f.Code(o.t.Context(), o.fabric)
		o.must(err)
		o.addActual("function", f.Name, code.Text(), cmp.Or(f.Language, "js"), cmp.Or(f.Schedule, f.Stream), cmp.Or(f.Attempts, 5),
			f.Roles == nil, f.Roles, sortedSet(f.Secrets), f.Public, f.Limits, f.Strict, f.Action)
	}
	for _, name := range o.d.Secrets {
		o.addDeclared("secret", name)
	}
	secrets, err := functions.Of(o.service).Secrets(o.rootCall())
	o.must(err)
	for _, s := range secrets {
		o.addActual("secret", s.Name)
	}
}

func (o *oracle) endUsers() {
	ctx, c := o.t.Context(), o.rootCall()
	for name, r := range o.d.Roles {
		o.addDeclared("role", name, r.Rows, r.Fields, r.Workers)
		for collection, rights := range r.Collections {
			o.addDeclared("right", name, collection, rights.Len())
		}
	}
	roles, err := o.access.Roles(o.tenant, o.name)
	o.must(err)
	for _, r := range roles {
		if rules := membersOf(r.Rules); !access.IsBuiltInRole(r.Name) {
			o.addActual("role", r.Name, membersOf(rules["rows"]), membersOf(rules["fields"]), membersOf(rules["workers"]))
			for _, m := range rules["collections"].Members() {
				o.addActual("right", r.Name, m.Name, m.Value.Len())
			}
		}
	}
	for name, i := range o.d.Issuers {
		o.addDeclared("issuer", name, i.Issuer, i.Audience, sortedSet(i.Roles), i.Attributes)
	}
	issuers, err := api.EndUsers{Service: o.service, Call: c}.Issuers()
	o.must(err)
	for name, i := range issuers {
		o.addActual("issuer", name, i.Issuer, i.Audience, sortedSet(i.Roles), i.Attributes)
	}
	limits, err := o.service.SubjectLimits.Get(ctx, c)
	o.must(err)
	files, err := o.service.Sites.ReadAll(ctx, c)
	o.must(err)
	o.addDeclared("site", o.d.SubjectLimits, o.d.Files)
	o.addActual("site", limits, files)
}
