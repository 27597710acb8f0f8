package pipelinerunner

import (
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// OpenShards takes a snapshot that reads all shards. It gives up cpuSlot, which may be nil, while it waits for another machine.
// A fresh one has the writes of all their members.
type OpenShards func(ctx context.Context, cpuSlot rows.Turn, fresh bool) (rows.Snapshot, error)

// JoinedAcrossShards lists the sharded tables that a program reads whole. A table that it also writes is among them only if it gathers,
// because the runs in several shards would overwrite each other's results.
func (sc Scope) JoinedAcrossShards(parent *fabric.Fabric, program *pipeline.Program) (tables []string) {
	if sc.Regional() && sc.shards == "" {
		return nil
	}
	for _, s := range program.Streams {
		writes := func(q *pipeline.Query) bool { return q.Into.Target == s.Target }
		if s.Table && isSharded(parent, s.Target) && (!slices.ContainsFunc(program.Queries, writes) || sc.Gathers() && joinsOrUpdates(program, s.Target)) {
			tables = append(tables, s.Target)
		}
	}
	return tables
}

// shardTables looks up the documents of sharded tables for one step.
type shardTables struct {
	ctx      context.Context
	cancel   context.CancelFunc
	snapshot rows.Snapshot // nil before the first lookup
	failed   error         // a shard could not be read, so the events must wait instead of becoming faults
	updates  *shardUpdates // nil unless the program also writes some of the tables
}

// attachShards makes a step read some tables in all shards. The caller calls end on the result, which may be nil.
func attachShards(ctx context.Context, open OpenShards, cpuSlot rows.Turn, tables []string, step *flow.Step) *shardTables {
	if len(tables) == 0 {
		return nil
	}
	t, findOther := &shardTables{}, step.Find
	t.ctx, t.cancel = context.WithTimeout(ctx, commitTimeout)
	step.Find = func(table, field string, want value.Value, visit func(value.Value) bool) (bool, error) {
		if !slices.Contains(tables, table) {
			return findOther(table, field, want, visit)
		}
		if t.snapshot == nil && t.failed == nil {
			t.snapshot, t.failed = open(t.ctx, cpuSlot, t.updates != nil)
		}
		if t.failed != nil {
			return true, t.failed
		}
		return t.find(table, field, want, visit)
	}
	return t
}

// end closes the snapshot. If it returns an error, the step must not commit.
func (t *shardTables) end() error {
	if t == nil {
		return nil
	}
	defer t.cancel()
	if t.snapshot != nil {
		if t.failed == nil {
			t.failed = t.snapshot.Settle(t.ctx)
		}
		_ = t.snapshot.Close() // it was only read
	}
	return t.failed
}

func (t *shardTables) find(table, field string, want value.Value, visit func(value.Value) bool) (indexed bool, err error) {
	c, exists := t.snapshot.Collection(table)
	switch {
	case !exists:
		t.failed = errcode.Fail(errcode.CollectionNotFound, "%s, which the pipeline uses, is not at this location", errcode.Quote(table))
	case field == "_key":
		return true, t.findKey(c, want, visit)
	case field == "":
		t.failed = t.scan(c, visit)
	default:
		i := slices.IndexFunc(c.Indexes, func(x *rows.Index) bool {
			return slices.Contains([]string{rows.Persistent, rows.Hash, rows.SkipList}, x.Type) && (!x.Sparse || len(x.Fields) == 1) &&
				slices.Equal(x.Fields[0].Path, value.Path{field}) && !slices.ContainsFunc(x.Fields, func(f rows.Field) bool { return f.Expand >= 0 })
		})
		if i < 0 {
			return false, nil
		}
		t.failed = t.lookUp(c, c.Indexes[i], want, visit)
	}
	return true, t.failed
}

// findKey takes a key with or without its shard. The document gets that form of the key, which the condition of the join compares.
func (t *shardTables) findKey(c *rows.Collection, key value.Value, visit func(value.Value) bool) error {
	doc := value.Null()
	for _, whole := range c.Placement.WholeKeys(key.Str()) {
		switch row, found, err := t.snapshot.Get(c, whole); {
		case err != nil:
			t.failed = err
			return err
		case found && !doc.IsNull():
			return fmt.Errorf("several shards of %s have the key %s: join by the whole key", errcode.Quote(c.Name), errcode.Quote(key.Str()))
		case found:
			t.updates.remember(c.Name, whole)
			doc = value.Lazy(row.AppendDocument(nil)).With("_key", key)
		}
	}
	if !doc.IsNull() {
		visit(doc)
	}
	return nil
}

func (t *shardTables) scan(c *rows.Collection, visit func(value.Value) bool) error {
	cursor, err := t.snapshot.Documents(c, rows.Bounds{})
	if err != nil {
		return err
	}
	defer func() { _ = cursor.Close() }()
	for cursor.Next() {
		if !visit(value.Lazy(cursor.Row().AppendDocument(nil))) {
			break
		}
	}
	return cursor.Err()
}

func (t *shardTables) lookUp(c *rows.Collection, x *rows.Index, want value.Value, visit func(value.Value) bool) error {
	prefix := index.Prefix([]value.Value{want})
	cursor, err := t.snapshot.Entries(c, x, rows.Bounds{Lower: prefix, Upper: layout.End(prefix)})
	if err != nil {
		return err
	}
	defer func() { _ = cursor.Close() }()
	for cursor.Next() {
		if row, found, err := t.snapshot.Get(c, string(cursor.Key())); err != nil || found && !visit(value.Lazy(row.AppendDocument(nil))) {
			return err
		}
	}
	return cursor.Err()
}
