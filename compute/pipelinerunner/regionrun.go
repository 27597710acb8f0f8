package pipelinerunner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// This file runs pipelines (streaming SQL jobs) on data that must stay at certain locations. Orders from the EU, say, are stored in the
// region "eu": a separate fabric that only EU locations hold. The main fabric, its parent, has the pipeline definitions and the "global"
// collections, which have no Placement (rule that assigns rows to regions). A pipeline that sums orders runs inside each region. No
// transaction spans two fabrics, so it "exports" sums for a global table: it commits them to a queue that is later delivered to the parent.
//
// A key in a region can name the person whom the data is about (the data subject). Output inherits that name, so that it can be erased
// with the person's other data.

// regionTasks implements Runner.tasks for a region. Definition.Scope says in which regions each pipeline runs.
func (r *Runner) regionTasks() (tasks []compute.Task, err error) {
	all, err := ListInherited(r.cfg.Fabric)
	r.prunePlans(all)
	var version strings.Builder
	for _, d := range all {
		if !d.Scope.Includes(r.cfg.Fabric) {
			continue
		}
		version.WriteString(d.Scope.Subscription(d.Name) + " " + d.Scope.input + " ")
		if !d.Scope.RunsIn(r.cfg.Fabric) {
			tasks = append(tasks, r.sourcesTask(d), r.provisionTask(d))
			continue
		}
		tasks = append(tasks, r.sourcesTask(d), compute.Task{Name: d.Name, Version: d, Run: func(ctx context.Context, clearFailure func()) error {
			if err := r.provision(ctx, &d); err != nil {
				return err
			}
			return runPipeline(ctx, &r.cfg, &d, clearFailure)
		}})
	}
	return append(tasks, compute.Task{Name: "obsolete subscriptions", Version: version.String(), Run: r.removeObsoleteInRegion}), err
}

// provisionTask keeps the subscription of a pipeline that runs in another shard. The input can be created again, so it follows the schema.
func (r *Runner) provisionTask(d Definition) compute.Task {
	type version struct {
		Definition
		schema *schema.Schema
	}
	return compute.Task{Name: d.Name, Version: version{d, r.cfg.Fabric.Schema()}, Run: func(ctx context.Context, _ func()) error { return r.provision(ctx, &d) }}
}

// provision creates the streams and the subscription of a pipeline in a region, unless they exist.
func (r *Runner) provision(ctx context.Context, d *Definition) error {
	f := r.cfg.Fabric
	plan, err := r.Plan(d)
	if err != nil {
		return err
	}
	if f.WritesRefused() != nil {
		return compute.ErrRestart
	}
	for _, s := range Targets(d.Name, plan.Program) {
		if IsOwnStream(d.Name, s.Target) {
			err = errors.Join(err, stream.Ensure(ctx, f, s.Target, false))
		}
	}
	// reserved.Exports queues rows for the parent.
	if err := errors.Join(err, reserved.Ensure(ctx, f, reserved.Exports)); err != nil {
		return err
	}
	from := StartFrom(plan, d.Scope.input)
	if from == stream.FromLatest {
		// Start at the same time in every region, however late this one subscribes.
		firstDeployedMs := d.FaultOwner().Since
		from = time.UnixMilli(firstDeployedMs).UTC().Format(time.RFC3339Nano)
	}
	if err := r.cfg.Subscribe(ctx, d, plan, from); err != nil {
		return err
	}
	d.DeclareOutbox(ctx, r.cfg.Env) // subscribes to the pipeline's queue of outgoing requests, if it has one
	return nil
}

// removeObsoleteInRegion removes the region's pipeline subscriptions that no definition needs any more.
func (r *Runner) removeObsoleteInRegion(ctx context.Context, _ func()) error {
	obsolete := func() ([]compute.SubscriptionID, error) {
		stored, storedErr := r.cfg.StoredSubscriptions(SubscriptionPrefix)
		all, err := ListInherited(r.cfg.Fabric)
		return slices.DeleteFunc(stored, func(id compute.SubscriptionID) bool {
			return !r.isPipelineSubscription(id) || slices.ContainsFunc(all, func(d Definition) bool { return d.readsThrough(r.cfg.Fabric, id) || d.needsOutbox(id.Name) })
		}), errors.Join(storedErr, err)
	}
	return r.cfg.SweepRegion(ctx, obsolete, func(ctx context.Context, id compute.SubscriptionID) error {
		return r.cfg.DB.Unsubscribe(ctx, id.Stream, id.Name)
	})
}

// readsThrough reports whether a subscription in a region is that of the pipeline's input. A concurrent first deployment with another
// input leaves one of the same name.
func (d *Definition) readsThrough(f *fabric.Fabric, id compute.SubscriptionID) bool {
	return d.Scope.Subscription(d.Name) == id.Name && (d.Scope.incarnation == 0 || f.Schema().SameStream(d.StreamName(f, d.Scope.input), id.Stream))
}

// isPipelineSubscription reports whether a pipeline owns a subscription. The name is not enough, because clients may use the same prefix.
func (r *Runner) isPipelineSubscription(id compute.SubscriptionID) bool {
	s, err := partition.Lookup(stream.NewLog(r.cfg.Fabric, id.Stream, ""), id.Name)
	return err == nil && s != nil && (s.Spec.Pipeline != "" || strings.HasSuffix(id.Stream, OutboxSuffix))
}

// regionStep gives one step (transaction) of a pipeline in a region access to the parent fabric. The step reads the parent's
// "global" tables from a snapshot, and writes to the parent through an export queue. A nil *regionStep, used outside regions,
// does nothing.
type regionStep struct {
	scope         fabric.Scope // identifies the region and its parent
	parent        *fabric.View
	globalTargets map[*pipeline.Stream]export.Content
	routedOutputs map[*pipeline.Stream]*region.Placement
	gathered      []string
	joined        []string
	untraced      bool // the lists of subjects may be incomplete
	nowMs         int64
	idSuffix      string // see stream.IDSuffix
	queue         *export.Queue
	subjects      *regionSubjects
	failed        error // set if the step must not commit; end returns it
}

// beginRegionStep returns the regionStep for the next step, or nil outside regions. It checks the program again after each change of the schema,
// because a collection can be recreated in other regions.
func (r *pipelineRun) beginRegionStep(gathered []string) (*regionStep, error) {
	d := &r.program.def
	// Neither the pipeline nor any collection is partitioned by region.
	if !d.Scope.Regional() && !r.Fabric.Schema().HasPlaced() {
		r.shardedTables = nil
		return nil, nil
	}
	parent, err := scope.DefiningFabric(r.Fabric)
	if err != nil {
		return nil, err
	}
	if current := parent.Schema(); current != r.checkedSchema {
		if r.globalTargets, err = d.Scope.globalTargets(parent, d.Name, r.program.plan); err != nil {
			return nil, err
		}
		if bound := shardBound(parent, r.program.plan.Program); bound != "" && d.Scope.shards == gatheredShards {
			return nil, twoShardsError(bound)
		}
		r.checkedSchema, r.shardedTables = current, d.Scope.JoinedAcrossShards(parent, r.program.plan.Program)
		r.routedOutputs, r.untraced = d.Scope.routedOutputs(parent, r.program.plan.Program), d.hasUntracedState(parent)
	}
	if !d.Scope.Regional() {
		return nil, nil
	}
	for _, s := range r.program.plan.Program.Streams {
		f := r.Fabric
		if _, global := r.globalTargets[s]; global || slices.Contains(r.shardedTables, s.Target) {
			f = parent
		}
		// An output with an empty Sink.Kind is a stream or collection, not an external sink.
		if _, exists := FindTarget(f, s); !exists && (s.Table || s.Output && s.Sink.Kind == "") {
			return nil, errcode.Fail(errcode.CollectionNotFound, "%s, which the pipeline uses, is not at this location", errcode.Quote(s.Target))
		}
	}
	queue := export.NewQueue(r.Fabric, export.Owner{Kind: export.Pipeline, Name: d.Name}, r.Rand.Uint64())
	return &regionStep{scope: r.Fabric.Scope, parent: parent.View(), globalTargets: r.globalTargets, routedOutputs: r.routedOutputs,
		gathered: gathered, joined: r.joinedShards(parent), untraced: r.untraced, idSuffix: stream.IDSuffix(r.Fabric), queue: queue}, nil
}

// attach makes a step read global tables in the parent, and keeps it from writing them.
func (s *regionStep) attach(v *fabric.View, step *flow.Step) {
	if s == nil {
		return
	}
	s.subjects = newRegionSubjects(s.scope, v)
	s.subjects.bareNames = map[string]bool{}
	s.subjects.gathered, s.subjects.joined, step.Subjects, s.nowMs = s.gathered, s.joined, s.subjects, step.Now
	find, write := step.Find, step.Write
	step.Find = func(table, field string, want value.Value, visit func(value.Value) bool) (bool, error) {
		if coll, ok := s.parent.Collection(table); ok && coll.Placement == nil {
			return Tables{View: s.parent}.Find(table, field, want, visit)
		}
		if field == "_key" {
			if err := s.checkKey(v, table, want.Str()); err != nil {
				return true, err
			}
		}
		return find(table, field, want, visit)
	}
	if write == nil {
		return
	}
	step.Write = func(row *flow.Row) error {
		if s.isExported(row) {
			return nil
		}
		return write(row)
	}
}

// checkKey refuses to look up a key without this region's prefix. Reporting a miss would be wrong: the row may exist in another
// region, or under the prefix that an insert adds.
func (s *regionStep) checkKey(v *fabric.View, table, key string) error {
	if of, _ := region.OfKey(key); key != "" && of != s.scope.Region {
		return fmt.Errorf("a key for %s does not begin with %s:, and the pipeline reads only that region", errcode.Quote(table), s.scope.Region)
	}
	return s.checkSubject(v, key)
}

// checkSubject wraps fabric.Scope.CheckSubject. If the key's data subject was erased or has moved to another region, only the row fails.
// Other errors fail the step.
func (s *regionStep) checkSubject(v *fabric.View, key string) error {
	err := s.scope.CheckSubject(v, key)
	if err != nil && !consumer.SubjectErasedOrMoved(s.scope, v, key) {
		s.failed = err
	}
	return err
}

// end closes the snapshot of the parent. If it returns an error, the step must not commit.
func (s *regionStep) end() error {
	if s == nil {
		return nil
	}
	closeView(s.parent)
	if s.subjects.err != nil {
		return s.subjects.err
	}
	return s.failed
}

// isExported reports whether a row goes to a stream or table of the parent fabric, or to another shard.
func (s *regionStep) isExported(row *flow.Row) bool {
	if s == nil {
		return false
	}
	_, global := s.globalTargets[row.Into]
	return global || s.otherShard(row) != ""
}

// otherShard returns the shard in which a row belongs, or "" if that is this one or the row has none. All rows of a table
// that the program also reads take the outbox, whose receiver notices concurrent writes.
func (s *regionStep) otherShard(row *flow.Row) (shard string) {
	switch placement, doc := s.routedOutputs[row.Into], value.Lazy(row.Text); {
	case placement == nil:
	case !row.Into.Table:
		shard, _ = placement.RegionOfValue(value.String(s.messageKey(row))) // every string has a shard
	default:
		if _, keyed := doc.Get(region.KeyField); keyed || placement.ShardBy != region.KeyField {
			shard, _ = placement.Target("", doc) // this shard refuses a row without one, and says why
		} else if s.gathered != nil { // the shard that stores it generates the key
			shard, _ = placement.RegionOfValue(value.String(string(row.Text)))
		}
	}
	if shard == s.scope.Region && len(row.Into.LookupFields()) == 0 {
		return ""
	}
	return shard
}

// messageKey returns the key of a row for a sharded stream. Without one of its own, it gets the data subject that it names.
func (s *regionStep) messageKey(row *flow.Row) string {
	if key := rowMessage(row, nil).Key; len(key) > 0 {
		return string(key)
	}
	subject := s.subjects.namedIn(nil, row.Text)
	if shard, _ := s.routedOutputs[row.Into].RegionOfValue(value.String(subject)); !strings.HasPrefix(subject, shard+":") {
		return region.BareKey(subject) // it is from a collection that is sharded by a field
	}
	return subject
}

// setSubject sets the data subject of the following dead letters and messages, from a key or else from a row.
func (o *Output) setSubject(v *fabric.View, key, row []byte) {
	if o.region == nil {
		return
	}
	o.owners = nil
	o.subject = o.region.subjects.localName(o.region.subjects.namedIn(key, row))
	o.subjectErasedOrMoved = consumer.SubjectErasedOrMoved(o.region.scope, v, o.subject)
}

// export adds a row for a global stream or table to the region's export queue, which carries it to the parent fabric.
func (o *Output) export(row *flow.Row) error {
	if o.subjectErasedOrMoved {
		return errors.New(consumer.ErasedOrMovedReason)
	}
	content, shard, key := o.region.globalTargets[row.Into], o.region.otherShard(row), string(rowMessage(row, nil).Key)
	if shard != "" {
		content.Plain, key = true, o.region.messageKey(row)
	}
	if content.AggregatesOnly {
		o.owners = nil // totals keep the share of an erased subject
	}
	doc := value.Lazy(row.Text)
	if _, selected := doc.Get("region"); !selected && !content.Plain {
		doc = doc.With("region", value.String(o.region.scope.Region))
	}
	w, err := o.region.queue.AddFor(shard, export.Row{Content: content, Target: row.Into.Target, ToCollection: row.Into.Table, Value: string(value.AppendJSON(nil, doc)),
		Depth: int(row.Depth) + 1, Subject: o.subject, Subjects: o.ownerList(), Key: key, EventTime: row.Time, Change: exportedChange(row), Before: row.Before})
	if err == nil {
		o.exports = append(o.exports, w)
	}
	return err
}

// exportMessage queues the copy of an event for a global stream.
func (o *Output) exportMessage(name string, m *codec.Message) error {
	if !json.Valid(m.Payload) {
		return fmt.Errorf("the event is late, and only JSON can go from a shard to %s", errcode.Quote(name))
	}
	w, err := o.region.queue.Add(export.Row{Content: export.Content{Plain: true}, Target: name, Value: string(m.Payload), Subject: o.subject,
		Subjects: strings.Join(append(o.owners, fabric.SubjectsEnd), "\n"), Key: string(m.Key), Properties: string(m.Properties), EventTime: m.EventTime})
	if err == nil {
		o.exports = append(o.exports, w)
	}
	return err
}

// setRegionKey gives a message its key in a region. It refuses a message that would fail the whole step.
func (o *Output) setRegionKey(v *fabric.View, row *flow.Row, m *codec.Message) error {
	if o.region == nil {
		return nil
	}
	if o.subjectErasedOrMoved {
		return errors.New(consumer.ErasedOrMovedReason)
	}
	regionName := o.region.scope.Region
	if o.region.routedOutputs[row.Into] != nil {
		m.Key = []byte(o.region.messageKey(row))
	} else if len(m.Key) == 0 || row.Into.Sink.Kind != "" {
		m.Key = []byte(o.subject)
	}
	if row.Into.Sink.Kind != "" {
		m.Properties = o.withSubjects(m.Properties)
	}
	if coll, ok := v.Collection(row.Into.Target); ok && coll.Placement != nil && row.Into.Sink.Kind == "" {
		if len(m.Key) == 0 && coll.Placement.By != "" {
			m.Key = []byte(regionName)
		}
		target, err := coll.Placement.RegionOfValue(value.String(string(m.Key)))
		if err != nil || target != "" && target != regionName {
			return fmt.Errorf("the key of a message for %s does not belong to region %s", errcode.Quote(coll.Name), regionName)
		}
		if coll.Placement.ShardBy != "" && o.region.subjects.Erased([]byte(o.region.subjects.OfMessage(m.Key, m.Payload))) {
			o.subjectErasedOrMoved = true // the fault must not quote the row
			return errors.New(consumer.ErasedOrMovedReason)
		}
	}
	return o.region.checkSubject(v, string(m.Key))
}
