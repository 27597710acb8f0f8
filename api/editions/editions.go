// Package editions raises the edition of a fabric, and says beforehand what that changes. Package internal/edition has the defaults.
//
// Raising changes no stored function, pipeline or subscription, because those have resolved their defaults when they were deployed.
package editions

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/query/plan"
)

// Change is one effect of raising an edition.
type Change struct {
	Default    edition.Default
	Kind, Name string // of a stored program; empty for a change of all requests and new programs
	Text       string
}

// String describes the change in one line.
func (c Change) String() string {
	when := "at once"
	switch stored := c.Default.Row().Stored; {
	case stored && c.Name == "":
		when = "in new deployments"
	case stored:
		when = "at its next deployment"
	}
	return strings.TrimSpace(c.Kind+" "+c.Name+" "+when) + ": " + c.Text
}

// Preview lists what Raise would change, beginning with the stored programs. It fails where Raise would.
func Preview(ctx context.Context, s *api.Service, c *api.Call, to edition.Edition) ([]Change, error) {
	if err := check(ctx, c, to); err != nil {
		return nil, err
	}
	return Changes(ctx, s, c, to)
}

// Changes is Preview without its checks.
func Changes(ctx context.Context, s *api.Service, c *api.Call, to edition.Edition) ([]Change, error) {
	var all []Change
	for _, list := range []func(context.Context, *api.Service, *api.Call) ([]Change, error){ofFunctions, ofPipelines, ofSavedQueries, ofMaterializedQueries} {
		found, err := list(ctx, s, c)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	changed := c.Fabric.Edition().Changes(to)
	all = slices.DeleteFunc(all, func(one Change) bool { return !slices.Contains(changed, one.Default) })
	for _, d := range changed {
		all = append(all, Change{Default: d, Text: d.Row().After})
	}
	return all, nil
}

// Raise gives the fabric of the call an edition. It does nothing if the fabric has that one.
func Raise(ctx context.Context, c *api.Call, to edition.Edition) error {
	if err := check(ctx, c, to); err != nil || to == edition.First {
		return err
	}
	if err := reserved.Ensure(ctx, c.Fabric, to.Marker()); err != nil {
		return api.AsError(err)
	}
	c.Observe(c.Fabric.Seen())
	return nil
}

func check(ctx context.Context, c *api.Call, to edition.Edition) error {
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	from := c.Fabric.Edition()
	if err := from.CheckRaise(to); err != nil {
		return api.Fail(api.BadParameter, "%v", err)
	}
	if to == from {
		return nil
	}
	return errcode.OrNil(c.Fabric.Require(ctx, feature.Editions))
}

func ofFunctions(ctx context.Context, s *api.Service, c *api.Call) (changes []Change, err error) {
	list, err := functions.Of(s).List(ctx, c)
	for i := range list {
		if fn := &list[i]; !fn.Strict && fn.Language != function.WebAssembly {
			changes = append(changes, Change{edition.StrictFunctions, "function", fn.Name, "it becomes strict, unless it has `strict: false`"})
		}
		if fn := &list[i]; fn.Schedule != "" && fn.ScheduleIn == "" && c.Fabric.Schema().HasPlaced() {
			changes = append(changes, Change{edition.ScheduleSplit, "function", fn.Name, "it runs once and writes one region or shard, unless it has `scheduleIn: regions`"})
		}
	}
	return changes, err
}

func ofPipelines(_ context.Context, _ *api.Service, c *api.Call) (changes []Change, err error) {
	list, err := pipelinerunner.List(c.Fabric)
	for i := range list {
		for _, open := range pipelines.OpenDefaults(list[i].Text) {
			changes = append(changes, Change{open.Default, "pipeline", list[i].Name, open.Effect})
		}
		if list[i].UpdatesOwnShard(c.Fabric) {
			changes = append(changes, Change{edition.PipelineShards, "pipeline", list[i].Name, "it goes on updating only the shard of each event, until it is dropped and deployed again"})
		}
	}
	return changes, errcode.OrNil(err)
}

func ofSavedQueries(ctx context.Context, s *api.Service, c *api.Call) (changes []Change, err error) {
	list, err := s.SavedQueries(ctx, c)
	for _, q := range list {
		for _, text := range optionMistakes(ctx, s, c, &api.QueryRequest{Text: q.Text, Bind: q.Parameter}, "it fails") {
			changes = append(changes, Change{edition.QueryOptions, "query", q.Name, text})
		}
	}
	return changes, err
}

// ofMaterializedQueries lists what can stop a refresh: one that reads other shards or regions runs as a request does.
func ofMaterializedQueries(ctx context.Context, s *api.Service, c *api.Call) (changes []Change, _ error) {
	all := matview.Definitions(c.Fabric)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, text := range optionMistakes(ctx, s, c, &api.QueryRequest{Text: all[name].Query}, "its rows can stop following changes") {
			changes = append(changes, Change{edition.QueryOptions, "materialized", name, text})
		}
	}
	return changes, nil
}

// optionMistakes describes the mistakes in the OPTIONS of a query, each after their effect.
func optionMistakes(ctx context.Context, s *api.Service, c *api.Call, r *api.QueryRequest, effect string) (found []string) {
	if !strings.Contains(strings.ToUpper(r.Text), "OPTIONS") {
		return nil
	}
	explained, _, err := s.Explain(ctx, c, r, false)
	if err != nil {
		return []string{effect + " if its `OPTIONS` have a mistake; they were not checked: " + api.AsError(err).Message}
	}
	for _, w := range explained.Warnings {
		if w.Number == plan.InvalidOption {
			found = append(found, effect+": "+w.Message)
		}
	}
	return found
}
