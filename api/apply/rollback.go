package apply

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/deploys"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A rollback is an ordinary apply of an earlier deploy's definition, to which this file adds whatever holds data or cannot be undone.
// Those objects remain managed, so a later apply must declare them or remove them as a destructive change.

// RollbackReport says where a rollback leaves the fabric different from the earlier deploy.
type RollbackReport struct {
	To       int64    `json:"to"`
	Kept     []Kept   `json:"kept"`
	Warnings []string `json:"warnings"`
}

// Kept is an object of which a rollback keeps all or a part.
type Kept struct {
	definition.Object
	Reason string `json:"reason"`
}

type rollback struct {
	RollbackReport
	to         *deploys.Entry
	resumes    bool // the last deploy is this rollback, and is unfinished
	have, want *contents
	managed    map[definition.Object]bool
	restoring  map[definition.Object]bool // the objects that an earlier request or attempt of this rollback has decided to restore
	keptData   []string                   // the collections and streams that the earlier definition lacks
}

func newRollback(h *deploys.History, number int64) (*rollback, error) {
	to, err := h.Find(number)
	switch {
	case err != nil:
		return nil, err
	case to.Outcome != deploys.Succeeded:
		return nil, api.Fail(api.BadParameter, "deploy %d has not succeeded: choose another one from `selvedge deploys`", number)
	case !to.Restorable:
		return nil, api.Fail(api.BadParameter, "the definition of deploy %d is not stored, because an older release made it or the tenant was out of storage: apply its folder", number)
	}
	r := &rollback{RollbackReport: RollbackReport{To: number, Kept: []Kept{}, Warnings: []string{}}, to: to}
	r.resumes = h.Last().RollbackTo == number && h.Last().Outcome != deploys.Succeeded
	for _, name := range sortedKeys(h.Migrations) {
		if m := h.Migrations[name]; m.Deploy > to.Origin {
			extent := "ran"
			if !m.Done {
				extent = "ran in part"
			}
			r.Warnings = append(r.Warnings, fmt.Sprintf("migration %s %s in deploy %d and is not undone: the earlier code meets the migrated documents", name, extent, m.Deploy))
		}
	}
	return r, nil
}

// report returns nil for an apply that is no rollback.
func (r *rollback) report() *RollbackReport {
	if r == nil {
		return nil
	}
	return &r.RollbackReport
}

func (r *rollback) keepf(kind, name, format string, args ...any) {
	r.Kept = append(r.Kept, Kept{object(kind, name), fmt.Sprintf(format, args...)})
}

// wouldRemove lists the objects of a kind that an apply of the earlier definition would remove.
func wouldRemove[T any](r *rollback, kind string, have, want map[string]T) []string {
	return slices.DeleteFunc(sortedKeys(have), func(name string) bool { return hasKey(want, name) || !r.managed[object(kind, name)] })
}

// setEntry sets an entry of a map that may be nil.
func setEntry[T any](m *map[string]T, name string, v T) {
	if *m == nil {
		*m = map[string]T{}
	}
	(*m)[name] = v
}

// amend adds to want what must stay. Each request of the rollback repeats it, and must arrive at the same definition.
func (r *rollback) amend(t *target, have, want *contents, stored *record) {
	r.have, r.want, r.managed = have, want, newLivePlan(t, have, want, stored).managed
	if r.resumes && stored.Version == r.to.Version {
		r.restoring = stored.Contents.objects()
	}
	r.keepRegions()
	r.keepFailover(t)
	r.tolerateLaterFields(&stored.Contents)
	r.keepCollections()
	r.keepAnalyzers(t)
	r.keepStreams()
	for _, name := range wouldRemove(r, kindSecret, setOf(have.Secrets), setOf(want.Secrets)) {
		want.Secrets = append(want.Secrets, name)
		r.keepf(kindSecret, name, "its value would be lost")
	}
	r.keepPipelines()
	r.restrictRoles(t)
}

func (r *rollback) keepRegions() {
	for _, name := range sortedKeys(r.have.Regions) {
		if have := r.have.Regions[name]; r.managed[object(kindRegion, name)] && !equalJSON(have, r.want.Regions[name]) {
			setEntry(&r.want.Regions, name, have)
			r.keepf(kindRegion, name, "a rollback does not change where rows are stored or sent")
		}
	}
}

func (r *rollback) keepCollections() {
	for _, name := range sortedKeys(r.want.Collections) {
		if have, exists := r.have.Collections[name]; exists {
			r.want.Collections[name] = r.mergeCollection(name, have, r.want.Collections[name])
		}
	}
	for _, name := range wouldRemove(r, kindCollection, r.have.Collections, r.want.Collections) {
		c := r.have.Collections[name]
		c.Indexes = slices.DeleteFunc(slices.Clone(c.Indexes), func(x definition.Index) bool { return !r.managed[indexObject(name, x)] })
		setEntry(&r.want.Collections, name, c)
		r.keptData = append(r.keptData, name)
		r.keepf(kindCollection, name, "its documents would be lost")
	}
}

func (r *rollback) mergeCollection(name string, have, want definition.Collection) definition.Collection {
	for _, field := range sortedKeys(have.CRDT) {
		if !value.Equal(have.CRDT[field], want.CRDT[field]) {
			setEntry(&want.CRDT, field, have.CRDT[field])
			r.keepf(kindCollection, name, "the CRDT type of %s cannot be undone", field)
		}
	}
	if have.Events && !want.Events {
		want.Events = true
		r.keepf(kindCollection, name, "events stay on, or the messages of %s would be lost", rows.EventsOf(name))
	}
	setPromises(&want, r.mergePromises(name, normalPromises(have), normalPromises(want)))
	want.Indexes = r.mergeIndexes(name, have.Indexes, want.Indexes)
	return want
}

// mergeIndexes keeps the present expiry, or its absence, if the earlier TTL index would delete documents sooner.
func (r *rollback) mergeIndexes(name string, have, want []definition.Index) (merged []definition.Index) {
	for _, x := range want {
		o := indexObject(name, x)
		exists := slices.ContainsFunc(have, func(present definition.Index) bool { return indexObject(name, present) == o })
		successor := slices.IndexFunc(have, func(present definition.Index) bool {
			return present.Type == schema.TTL && slices.Equal(present.Fields, x.Fields) && r.managed[indexObject(name, present)]
		})
		switch {
		case x.Type != schema.TTL || exists || r.restoring[o] || successor >= 0 && have[successor].ExpireAfter <= x.ExpireAfter:
			merged = append(merged, x)
		case successor >= 0:
			merged = append(merged, have[successor])
			r.keepf(kindCollection, name, "its present TTL index stays, because documents would expire under %s", o.Name)
		default:
			r.keepf(kindCollection, name, "the index %s does not return, because documents would expire", o.Name)
		}
	}
	return merged
}

func (r *rollback) mergePromises(name string, have, want schema.Promises) schema.Promises {
	for _, field := range without(have.Increasing, want.Increasing) {
		want.Increasing = append(want.Increasing, field)
		r.keepf(kindCollection, name, "%s is increasing, which cannot be undone", field)
	}
	if have.Strong() && want.Strong() && have.Home != want.Home {
		want.Home = have.Home
		r.keepf(kindCollection, name, "its home cannot change in one deploy")
	}
	for _, present := range have.Reference {
		if i := slices.IndexFunc(want.Reference, func(old schema.Reference) bool { return old.Field == present.Field && !old.Same(present) }); i >= 0 {
			want.Reference[i] = present
			r.keepf(kindCollection, name, "the reference %s cannot change in one deploy", present.Field)
		}
	}
	return want
}

func (r *rollback) keepStreams() {
	for _, name := range sortedKeys(r.have.Streams) {
		if !r.managed[object(kindStream, name)] {
			continue
		}
		have := r.have.Streams[name]
		want, declared := r.want.Streams[name]
		if !declared {
			want = have
			want.Subscriptions, r.keptData = nil, append(r.keptData, name)
			r.keepf(kindStream, name, "its messages would be lost")
		} else if retentionOf(want) < retentionOf(have) || have.Compact && !want.Compact {
			if want.Compact = want.Compact || have.Compact; retentionOf(want) < retentionOf(have) {
				want.Retention = have.Retention
			}
			r.keepf(kindStream, name, "its earlier retention would delete messages")
		}
		for _, subscription := range sortedKeys(have.Subscriptions) {
			if full := name + "/" + subscription; r.managed[object(kindSubscription, full)] && !hasKey(want.Subscriptions, subscription) {
				setEntry(&want.Subscriptions, subscription, have.Subscriptions[subscription])
				r.keepf(kindSubscription, full, "its position would be lost")
			}
		}
		setEntry(&r.want.Streams, name, want)
	}
}

func (r *rollback) keepPipelines() {
	for _, name := range wouldRemove(r, kindPipeline, r.have.Pipelines, r.want.Pipelines) {
		p := r.have.Pipelines[name]
		p.Active = new(false)
		setEntry(&r.want.Pipelines, name, p)
		r.keepf(kindPipeline, name, "it is only stopped, or its windows and totals would be lost")
		d := pipelinerunner.Definition{Name: name, Text: p.Program}
		for _, query := range wouldRemove(r, kindQuery, r.have.Queries, r.want.Queries) {
			if slices.Contains(d.Grant().Queries, query) {
				setEntry(&r.want.Queries, query, r.have.Queries[query])
				r.keepf(kindQuery, query, "the pipeline %s needs it", name)
			}
		}
	}
}

// review lets the steps pass that lose no data. The earlier code may violate later constraints, so withdrawing those is only a warning.
// Dropping the pending work of functions and pipelines remains destructive.
func (r *rollback) review(p *plan) {
	for _, s := range p.steps {
		switch {
		case s.Destructive != "" && (s.Kind == kindCollection && s.Action == definition.Update || s.Kind == kindIndex && s.Action == definition.Remove):
			s.warnf("%s", s.Destructive)
			s.Destructive = ""
		case s.Kind == kindIndex, s.Kind == kindFunction && !p.mayHavePendingWork(s.Name): // mergeIndexes has checked TTL indexes
			s.Destructive = ""
		case s.Action == definition.Create && (s.Kind == kindCollection || s.Kind == kindStream || s.Kind == kindRegion):
			s.warnf("it was removed after deploy %d, and returns empty", r.To)
		}
	}
}

// mayHavePendingWork reports whether a function may have unhandled messages, timers or queued requests at any location.
func (p *plan) mayHavePendingWork(name string) bool {
	requests := name + trigger.RequestsSuffix
	return p.have.Functions[name].Stream != "" || hasKey(p.have.Streams, name+trigger.TimersSuffix) ||
		p.have.usesRegions() || p.have.Streams[requests].Local || p.mayLoseData(kindStream, requests)
}
