package pipelinerunner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A join copies the values of a sharded table out of their shard. The parent records each such join in reserved.Gatherers, for good,
// because logs and faults outlast the pipeline.
//
//   - A pipeline in shards knows the joined subjects by their aliases, and an erasure closes those as for a gathering pipeline.
//   - A pipeline in the parent records no subjects. An erasure waits until its earlier log lines, faults and requests are gone and, if it
//     has state, until it is deployed anew. It then purges the parent.

// ShardJoin is the record of a pipeline that joins tables with some number of shards.
type ShardJoin struct {
	Pipeline  string   `json:"pipeline"`
	CreatedMs int64    `json:"created"`
	Shards    int      `json:"shards"`
	Readers   []string `json:"readers,omitempty"`   // the shards that run the pipeline; none if the parent does
	Stateless bool     `json:"stateless,omitempty"` // the parent runs it, and the joined values reach none of its state

	unrecorded bool // it stands for all joins of older versions in the parent (see olderjoins.go)
}

// joinsTask records the joins of a pipeline. It follows the schema, because a table can be created again with shards.
func (r *Runner) joinsTask(d Definition) compute.Task {
	type version struct {
		Definition
		schema *schema.Schema
	}
	f := r.cfg.Fabric
	return compute.Task{Name: "joins of " + d.Name, Version: version{d, f.Schema()}, Run: func(ctx context.Context, _ func()) error {
		if !f.Schema().HasPlaced() {
			return nil
		}
		plan, err := r.Plan(&d)
		if err != nil {
			return nil // a newer release wrote the program, and records its joins
		}
		for _, j := range d.shardJoins(f, plan.Program) {
			if f.WritesRefused() != nil {
				return compute.ErrRestart
			}
			err = errors.Join(err, j.record(ctx, f))
		}
		return err
	}}
}

func (d *Definition) shardJoins(parent *fabric.Fabric, program *pipeline.Program) (joins []ShardJoin) {
	var readers []string
	if input := scope.Placement(parent, d.Scope.input); d.Scope.Regional() {
		if input == nil {
			return nil // the pipeline does not run
		}
		if readers = shardsOf(input); d.Scope.Gathers() && len(readers) > 0 {
			readers = readers[:1]
		}
	}
	for _, table := range d.Scope.JoinedAcrossShards(parent, program) {
		if p := scope.Placement(parent, table); p != nil {
			joins = append(joins, ShardJoin{Pipeline: d.Name, CreatedMs: d.createdMs(), Shards: p.Shards, Readers: readers,
				Stateless: !d.Scope.Regional() && !storesJoined(program, table)})
		}
	}
	return joins
}

func shardsOf(p *region.Placement) []string {
	if p == nil || p.ShardBy == "" {
		return nil
	}
	return region.ShardsWith(region.ShardName(1, p.Shards))
}

// storesJoined reports whether values of a table may reach the state of a program.
func storesJoined(program *pipeline.Program, table string) bool {
	joins := func(q *pipeline.Query) bool {
		return q.Join != nil && q.Join.Table != nil && q.Join.Table.Target == table
	}
	return storesDerived(program, joins, joins)
}

// storesDerived reports whether some values may reach the state of a program. reads selects the queries that get them before their
// window, and emits those that have them in their results.
func storesDerived(program *pipeline.Program, reads, emits func(*pipeline.Query) bool) bool {
	carries := map[*pipeline.Stream]bool{}
	for _, q := range program.Queries { // the writers of a stream precede its readers
		gets := reads(q) || carries[q.From] || q.Each != nil && carries[q.Each.Stream] || q.Join != nil && carries[q.Join.Stream]
		has := gets || emits(q)
		if gets && q.Window != nil || has && (q.Rate != nil || q.UsesCache) || len(carries) > 0 && (q.Pattern != nil || q.StreamJoin != nil) {
			return true
		}
		if has {
			carries[q.Into] = true
			if q.Into.Faults != nil {
				carries[q.Into.Faults] = true
			}
		}
	}
	return false
}

func (j ShardJoin) record(ctx context.Context, f *fabric.Fabric) error {
	if err := reserved.Ensure(ctx, f, reserved.Gatherers); err != nil {
		return err
	}
	text, _ := json.Marshal(j) // it always encodes
	key := shortHash(string(text))
	if _, found, err := f.Get(ctx, reserved.Gatherers, key); err != nil || found {
		return err
	}
	doc, _ := value.Parse(text, value.DefaultLimits)
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Gatherers, key, doc)}})
	return err
}

// ownStreams names the streams in which the pipeline stores joined values without being told to.
func (j ShardJoin) ownStreams() []string {
	return []string{j.Pipeline + LogSuffix, j.Pipeline + FaultsSuffix, j.Pipeline + OutboxSuffix}
}

// ShardJoins are the joins that have ever read one shard.
type ShardJoins []ShardJoin

// JoinsOf returns the ShardJoins of a shard. Other regions have none.
func JoinsOf(parent *fabric.Fabric, shard string) (joins ShardJoins, err error) {
	if _, isShard := region.CutShard(shard); isShard && HadOlder(parent) {
		joins = ShardJoins{{unrecorded: true}}
	}
	if _, exists := parent.Collection(reserved.Gatherers); !exists {
		return joins, nil
	}
	v := parent.View()
	defer closeView(v)
	scanErr := v.Each(reserved.Gatherers, "", false, func(d fabric.Document) bool {
		var j ShardJoin
		if err = json.Unmarshal(d.Text, &j); j.Shards > 0 && j.Shards == len(region.ShardsWith(shard)) {
			joins = append(joins, j)
		}
		return err == nil
	})
	return joins, cmp.Or(err, scanErr)
}

// Readers returns the shards that have run the pipelines.
func (joins ShardJoins) Readers() (shards []string) {
	for _, j := range joins {
		shards = append(shards, j.Readers...)
	}
	return shards
}

// InParent reports whether the parent may have stored joined values.
func (joins ShardJoins) InParent() bool {
	return slices.ContainsFunc(joins, func(j ShardJoin) bool { return len(j.Readers) == 0 })
}

// Holdup says which pipeline of the parent has state from before a time, or returns "".
func (joins ShardJoins) Holdup(parent *fabric.Fabric, erasedMs int64) (string, error) {
	for _, j := range joins {
		if len(j.Readers) > 0 || j.Stateless || j.unrecorded || j.CreatedMs > erasedMs {
			continue
		}
		if d, err := Find(parent, j.Pipeline); err != nil {
			return "", err
		} else if d != nil && d.createdMs() <= j.CreatedMs { // an earlier concurrent first deployment moves the time back
			return "pipeline " + j.Pipeline + ": its state may have values of the data subject from a join with a sharded table; drop it and deploy it again", nil
		}
	}
	return "", nil
}

// StreamHoldup says which stream of a pipeline of the parent may have values that it has joined up to a time, or returns "".
func (joins ShardJoins) StreamHoldup(parent *fabric.Fabric, joinedMs int64) (string, error) {
	for _, j := range joins {
		if len(j.Readers) > 0 || j.unrecorded || j.CreatedMs > joinedMs {
			continue
		}
		d, err := Find(parent, j.Pipeline)
		if err != nil {
			return "", err
		}
		untilMs := joinedMs
		switch { // state can publish a value for as long as its pipeline exists
		case j.Stateless:
		case d == nil:
			untilMs = math.MaxInt64
		default:
			untilMs = max(untilMs, d.createdMs())
		}
		if reason, err := outbox.Holdup(parent, j.ownStreams(), untilMs); reason != "" || err != nil {
			return reason, err
		}
	}
	if !joins.InParent() {
		return "", nil
	}
	if reason, err := refusedHoldup(parent); reason != "" || err != nil || !joins.hasUnrecorded() {
		return reason, err
	}
	return olderStreamHoldup(parent)
}

func (joins ShardJoins) hasUnrecorded() bool {
	return slices.ContainsFunc(joins, func(j ShardJoin) bool { return j.unrecorded })
}

// DroppedHoldup is LostJoinHoldup, Holdup and StreamHoldup for a shard that was gone by a time.
func (joins ShardJoins) DroppedHoldup(parent *fabric.Fabric, goneMs int64) (reason string, err error) {
	if joins.hasUnrecorded() {
		reason, err = lostJoinHoldup(parent)
	}
	if reason == "" && err == nil {
		reason, err = joins.Holdup(parent, goneMs)
	}
	if reason == "" && err == nil {
		reason, err = joins.StreamHoldup(parent, goneMs)
	}
	return reason, err
}

// CheckDroppedState fails while a location has state of a pipeline that was dropped.
func CheckDroppedState(f *fabric.Fabric) error {
	all, complete, err := listComplete(f)
	keys, keysErr := localStateKeys(f)
	v := f.View()
	defer closeView(v)
	ownerless, tablesErr := f.Streams().Tables().HasOwnerless(v)
	if err := cmp.Or(err, keysErr, tablesErr); err != nil {
		return err
	}
	if !complete || ownerless || slices.ContainsFunc(keys, func(key string) bool { return !ownsState(all, key) }) {
		return errors.New("the state of a dropped pipeline is deleted once all locations know of the drop")
	}
	return nil
}

// joinedShards returns the shards of the tables that a step reads whole.
func (r *pipelineRun) joinedShards(parent *fabric.Fabric) (shards []string) {
	for _, table := range r.shardedTables {
		shards = append(shards, shardsOf(scope.Placement(parent, table))...)
	}
	return shards
}
