package pipelinerunner

import (
	"cmp"
	"time"

	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline that updates a sharded table, or joins and writes one, gathers. It reads the table in all shards, and sends its changes
// through the outbox. To read its own writes, a step begins only when the outbox has delivered them, and takes a fresh snapshot.

// outboxPollInterval is how often a waiting step looks at the outbox.
const outboxPollInterval = 20 * time.Millisecond

// updatedShardedTables returns the placements of the sharded tables that a program both reads and writes.
func updatedShardedTables(f *fabric.Fabric, program *pipeline.Program) map[string]*region.Placement {
	tables := map[string]*region.Placement{}
	for _, s := range program.Streams {
		if s.Table && s.Output && isSharded(f, s.Target) && joinsOrUpdates(program, s.Target) {
			tables[s.Target] = scope.Placement(f, s.Target)
		}
	}
	return tables
}

// checksWrites reports whether a table can refuse or merge a write. A step must know the outcome before it handles the next event,
// so the outbox cannot carry such updates.
func checksWrites(f *fabric.Fabric, table string) bool {
	c, ok := f.Collection(table)
	return ok && (!c.Promises.Empty() || c.Linked() || !c.CRDT.Empty() || c.Validator != nil)
}

// updatedAcrossShards is updatedShardedTables for a pipeline that gathers, and otherwise empty.
func (r *pipelineRun) updatedAcrossShards() map[string]*region.Placement {
	if !r.program.def.Scope.Gathers() {
		return nil
	}
	return updatedShardedTables(r.Fabric, r.program.plan.Program)
}

// awaitsOwnWrites reports whether the next step could miss changes of earlier ones.
func (r *pipelineRun) awaitsOwnWrites() (bool, error) {
	if len(r.updatedAcrossShards()) == 0 {
		return false, nil
	}
	return export.HasRowsForShards(r.Fabric, export.Owner{Kind: export.Pipeline, Name: r.program.def.Name})
}

// shardUpdates knows the shards of the documents that one step has read or written.
type shardUpdates struct {
	tables    map[string]*region.Placement
	wholeKeys map[[2]string]string // by table and bare key
}

// attachUpdates gives the updates and deletions of a step whole keys, which name their shard.
func (t *shardTables) attachUpdates(tables map[string]*region.Placement, step *flow.Step) {
	if t == nil || len(tables) == 0 {
		return
	}
	u, write := &shardUpdates{tables: tables, wholeKeys: map[[2]string]string{}}, step.Write
	t.updates, step.WholeKey = u, u.wholeKey
	step.Write = func(row *flow.Row) error {
		if u.locate(row); write == nil {
			return nil
		}
		return write(row)
	}
}

// remember does nothing on nil.
func (u *shardUpdates) remember(table, wholeKey string) {
	if u != nil {
		u.wholeKeys[[2]string{table, region.BareKey(wholeKey)}] = wholeKey
	}
}

func (u *shardUpdates) wholeKey(table, key string) string {
	return cmp.Or(u.wholeKeys[[2]string{table, key}], key)
}

func (u *shardUpdates) locate(row *flow.Row) {
	table, doc := row.Into.Target, value.Lazy(row.Text)
	given, _ := doc.Get(region.KeyField)
	switch placement, key := u.tables[table], plainText(given); {
	case placement == nil || key == "":
	case !placement.IsBare(key):
		u.remember(table, key)
	case row.Change != pipeline.Put:
		row.Text = value.AppendJSON(nil, doc.With(region.KeyField, value.String(u.wholeKey(table, key))))
	default:
		if shard, err := placement.Target(key, doc); err == nil { // otherwise the write reports why
			u.remember(table, shard+":"+key)
		}
	}
}

func exportedChange(row *flow.Row) export.Change {
	return [...]export.Change{pipeline.Patch: export.Patch, pipeline.Remove: export.Remove}[row.Change]
}
