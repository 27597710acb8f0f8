package pipelinerunner

import (
	"cmp"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline that updates a sharded table, or joins and writes one, can gather (see gathersUpdates). It then reads the table in all shards,
// and sends its changes through the outbox, each with the values that it overwrites. To read its own writes, a step begins only when
// the outbox has delivered them, and takes a fresh snapshot.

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
	wholeKeys map[[2]string]string      // by table and bare key
	documents map[[2]string]value.Value // by table and whole key; null for a missing one
}

// attachUpdates gives the updates and deletions of a step whole keys, which name their shard.
func (t *shardTables) attachUpdates(tables map[string]*region.Placement, step *flow.Step) {
	if t == nil || len(tables) == 0 {
		return
	}
	u, write := &shardUpdates{tables: tables, wholeKeys: map[[2]string]string{}, documents: map[[2]string]value.Value{}}, step.Write
	t.updates, step.WholeKey = u, u.wholeKey
	find := step.Find
	step.Find = func(table, field string, want value.Value, visit func(value.Value) bool) (bool, error) {
		if tables[table] == nil {
			return find(table, field, want, visit)
		}
		indexed, err := find(table, field, want, func(doc value.Value) bool {
			key, _ := doc.Get(region.KeyField)
			u.noteRead(table, u.wholeKey(table, key.Str()), doc)
			return visit(doc)
		})
		if field == region.KeyField && err == nil {
			for _, whole := range tables[table].WholeKeys(want.Str()) {
				u.noteRead(table, whole, value.Null())
			}
		}
		return indexed, err
	}
	step.Write = func(row *flow.Row) error {
		u.locate(row)
		if u.noteWrite(row); write == nil {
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
	switch placement, key := u.tables[table], pipeline.PlainText(given); {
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

func (u *shardUpdates) noteRead(table, wholeKey string, doc value.Value) {
	if _, known := u.documents[[2]string{table, wholeKey}]; !known {
		u.documents[[2]string{table, wholeKey}] = doc
	}
}

// noteWrite sets row.Before, if the step has read the document. An update overwrites its own fields, and other changes all declared ones.
func (u *shardUpdates) noteWrite(row *flow.Row) {
	table, doc := row.Into.Target, value.Lazy(slices.Clone(row.Text))
	key, _ := doc.Get(region.KeyField)
	if u.tables[table] == nil || key.IsNull() {
		return
	}
	id := [2]string{table, u.wholeKey(table, pipeline.PlainText(key))}
	before, known := u.documents[id]
	u.documents[id] = exportedChange(row).Apply(before, doc)
	if !known {
		return
	}
	overwritten := value.Object()
	for _, f := range row.Into.Fields {
		if _, set := doc.Get(f.Name); (set || row.Change != pipeline.Patch) && !slices.Contains([]string{"_key", "_id", "_rev"}, f.Name) {
			v, _ := before.Get(f.Name)
			overwritten = overwritten.With(f.Name, v)
		}
	}
	if before.IsNull() {
		overwritten = before
	}
	row.Before = string(value.AppendJSON(nil, overwritten))
}

func exportedChange(row *flow.Row) export.Change {
	return [...]export.Change{pipeline.Patch: export.Patch, pipeline.Remove: export.Remove}[row.Change]
}
