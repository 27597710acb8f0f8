package pipelinerunner

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline that updates a sharded table and does not gather (see gathersUpdates) runs in each shard, and commits its changes with the step.
// An event that matches a document of another shard becomes a fault. A pipeline without such events must not depend on the other
// shards, so it goes on if it cannot search them, and reports that.

const (
	searchStepTime = time.Second // a step that searches other shards takes no further events after it
	searchTimeout  = 5 * time.Second
	outageTime     = time.Minute // that one fault covers
	pauseFactor    = 10          // a failed search is not repeated for this multiple of its duration
	maxSearchBytes = 64 << 20    // of one step
)

const ownShardAdvice = "give each message the key by which its row is sharded, or drop the pipeline and deploy it with @App:acrossRegions('true') and @App:placement('one')"

// searchOutage records that a partition could not search the other shards.
type searchOutage struct {
	retryAt, until time.Duration // monotonic
	unreported     error
}

// report adds a fault for the outage. The caller clears unreported once that is committed.
func (s *searchOutage) report(out *Output) {
	if s.unreported != nil {
		out.subject, out.subjectErasedOrMoved, out.owners = "", false, nil
		out.addFault(0, fmt.Sprintf("the other shards could not be searched (%s): for up to a minute, events may be processed as if none of their rows were there", errcode.From(s.unreported).Code))
	}
}

// ownShard keeps one step to its shard's part of the tables that it updates.
type ownShard struct {
	run     *partitionRun
	cpuSlot rows.Turn
	prefix  string // of the shard's keys
	tables  map[string]*region.Placement
	others  shardTables
	found   map[[3]string][]value.Value // documents of other shards, by table, field and encoded value
	scanned map[[2]string]bool          // the tables and fields of which found has all values
	bytes   int
	start   time.Duration // monotonic
}

// attachOwnShard returns nil unless the pipeline updates a sharded table in each shard. The caller calls end on the result.
func (r *partitionRun) attachOwnShard(ctx context.Context, cpuSlot rows.Turn, step *flow.Step) *ownShard {
	if r.program.def.Scope.shards != hiddenShards {
		return nil
	}
	tables := updatedShardedTables(r.Fabric, r.program.plan.Program)
	if len(tables) == 0 {
		return nil
	}
	o := &ownShard{run: r, cpuSlot: cpuSlot, prefix: r.Fabric.Scope.Region + ":", tables: tables, found: map[[3]string][]value.Value{}, scanned: map[[2]string]bool{}}
	o.others.ctx, o.others.cancel = context.WithTimeout(ctx, searchTimeout)
	o.start = r.Clock.Monotonic()
	find, write, overdue := step.Find, step.Write, step.Overdue
	step.WholeKey, step.CheckElsewhere = o.wholeKey, o.checkElsewhere
	step.Overdue = func() bool {
		return o.others.snapshot != nil && r.Clock.Monotonic() > o.start+searchStepTime || overdue != nil && overdue()
	}
	step.Find = func(table, field string, want value.Value, visit func(value.Value) bool) (bool, error) {
		if tables[table] == nil || field != region.KeyField || want.Str() == "" {
			return find(table, field, want, visit)
		}
		whole := o.wholeKey(table, want.Str())
		if !strings.HasPrefix(whole, o.prefix) {
			return true, otherShardError(table)
		}
		return find(table, field, value.String(whole), func(doc value.Value) bool { return visit(doc.With(field, want)) })
	}
	step.Write = func(row *flow.Row) error {
		doc := value.Lazy(row.Text)
		if key, _ := doc.Get(region.KeyField); row.Change != pipeline.Put && tables[row.Into.Target].IsBare(pipeline.PlainText(key)) {
			row.Text = value.AppendJSON(nil, doc.With(region.KeyField, value.String(o.prefix+pipeline.PlainText(key))))
		}
		if write == nil {
			return nil
		}
		return write(row)
	}
	return o
}

func otherShardError(table string) error {
	return errors.New("a row of " + errcode.Quote(table) + " is in another shard than its event: " + ownShardAdvice)
}

// wholeKey assumes this shard for a key that could be in any.
func (o *ownShard) wholeKey(table, key string) string {
	if keys := o.tables[table].WholeKeys(key); len(keys) == 1 {
		return keys[0]
	}
	return o.prefix + key
}

// checkElsewhere implements flow.Step.CheckElsewhere.
func (o *ownShard) checkElsewhere(table, field string, want value.Value, matches func(value.Value) bool) error {
	placement := o.tables[table]
	if placement == nil || field == region.KeyField && !placement.IsBare(want.Str()) {
		return nil
	}
	if field == placement.ShardBy {
		if shard, err := placement.RegionOfValue(want); err != nil || shard+":" == o.prefix {
			return nil
		}
	}
	for _, doc := range o.search(table, field, want) {
		if matches(doc) {
			return otherShardError(table)
		}
	}
	return nil
}

// search returns the documents of other shards whose field equals want, as far as it can read them.
func (o *ownShard) search(table, field string, want value.Value) []value.Value {
	idOf := func(v value.Value) [3]string { return [3]string{table, field, string(value.AppendKey(nil, v))} }
	t, id := &o.others, idOf(want)
	if docs, known := o.found[id]; known || o.scanned[[2]string{table, field}] || t.failed != nil || o.run.Clock.Monotonic() < o.run.outage.retryAt {
		return docs
	}
	if t.snapshot == nil {
		if t.snapshot, t.failed = o.run.OpenShards(t.ctx, o.cpuSlot, false); t.failed != nil {
			return nil
		}
	}
	keep := func(doc value.Value) bool {
		if key, _ := doc.Get(region.KeyField); !strings.HasPrefix(key.Str(), o.prefix) {
			v, _ := doc.Get(field)
			o.found[idOf(v)], o.bytes = append(o.found[idOf(v)], doc), o.bytes+doc.Memory()
		}
		return o.bytes <= maxSearchBytes
	}
	o.found[id] = nil
	if field == region.KeyField {
		for _, whole := range o.tables[table].WholeKeys(want.Str()) {
			if !strings.HasPrefix(whole, o.prefix) && t.failed == nil {
				_, t.failed = t.find(table, field, value.String(whole), func(doc value.Value) bool { return keep(doc.With(field, want)) })
			}
		}
	} else if indexed, err := t.find(table, field, want, keep); !indexed && err == nil {
		o.scanned[[2]string{table, field}], t.failed = t.find(table, "", value.Null(), keep)
	}
	if o.bytes > maxSearchBytes {
		t.failed = errcode.Fail(errcode.ResourceLimit, "too many documents")
	}
	return o.found[id]
}

// end closes the snapshot of the other shards. It does nothing on nil.
func (o *ownShard) end() {
	if o == nil {
		return
	}
	if err := o.others.end(); err != nil {
		outage, now := &o.run.outage, o.run.Clock.Monotonic()
		if now >= outage.until {
			outage.until, outage.unreported = now+outageTime, err
		}
		outage.retryAt = min(outage.until, now+pauseFactor*(now-o.start))
	}
}
