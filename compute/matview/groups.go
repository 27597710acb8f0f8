package matview

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// groupIndex finds the documents that contribute to a group.
const groupIndex = "group"

func byGroup() fabric.IndexSpec {
	return fabric.IndexSpec{Name: groupIndex, Type: rows.Persistent, Fields: []string{"c[*].g"}, Deduplicate: true}
}

// groupUpdate is one maintenance step of a query that groups.
type groupUpdate struct {
	*view
	snapshot *fabric.View
	groups   map[string]*materialized.Group // the changed groups, by key
	parts    map[string][]materialized.Part // the new contributions of the documents of this step
	writes   []fabric.Write
}

// regroup moves the contributions of changed documents from their old groups to their new ones.
func (v *view) regroup(ctx context.Context, snapshot *fabric.View, docs []document, contributions map[string][][]value.Value) ([]fabric.Write, error) {
	g := &groupUpdate{view: v, snapshot: snapshot, groups: map[string]*materialized.Group{}, parts: map[string][]materialized.Part{}}
	if v.plan.SingleGroup {
		if _, err := g.group(materialized.GroupKey(nil), nil); err != nil {
			return nil, err
		}
	}
	for _, d := range docs {
		if err := g.replaceContribution(d.key, contributions[d.key]); err != nil {
			return nil, err
		}
	}
	for key, group := range g.groups {
		if group.Stale() {
			if err := g.recompute(ctx, key, group); err != nil {
				return nil, err
			}
		}
	}
	err := g.writeRows(ctx)
	return g.writes, err
}

// group loads a group, or creates it.
func (g *groupUpdate) group(key string, values []value.Value) (*materialized.Group, error) {
	if known := g.groups[key]; known != nil {
		return known, nil
	}
	before, err := readState(g.snapshot, g.stateCollection(), materialized.Prefixed("g", key))
	if err != nil {
		return nil, err
	}
	group := g.plan.NewGroup(values)
	if !before.IsNull() {
		group = g.plan.ReadGroup(before)
	}
	g.groups[key] = group
	return group, nil
}

// replaceContribution replaces what one document contributes to the groups.
func (g *groupUpdate) replaceContribution(key string, contributions [][]value.Value) error {
	stateKey := materialized.Prefixed("d", key)
	before, err := readState(g.snapshot, g.stateCollection(), stateKey)
	if err != nil {
		return err
	}
	var oldParts, newParts []materialized.Part
	old, _ := before.Get("c")
	for _, part := range old.Items() {
		oldParts = append(oldParts, materialized.ReadPart(part))
	}
	contents := make([]value.Value, 0, len(contributions))
	for _, row := range contributions {
		newParts = append(newParts, g.plan.Part(row))
		contents = append(contents, newParts[len(newParts)-1].Value())
	}
	g.parts[key] = newParts
	stored := value.Array(contents...)
	if len(oldParts) == len(newParts) && (len(newParts) == 0 || value.Identical(old, stored)) {
		return nil
	}
	for i := range oldParts {
		group, err := g.group(oldParts[i].Group, nil)
		if err != nil {
			return err
		}
		group.Remove(&oldParts[i])
	}
	for i := range newParts {
		group, err := g.group(newParts[i].Group, newParts[i].Values)
		if err != nil {
			return err
		}
		group.Add(&newParts[i])
	}
	if len(newParts) == 0 {
		g.writes = append(g.writes, g.remove(g.stateCollection(), stateKey))
		return nil
	}
	g.writes = append(g.writes, fabric.NewWrite(fabric.Upsert, g.stateCollection(), stateKey,
		value.Object(value.Member{Name: "c", Value: stored}, value.Member{Name: "k", Value: value.String(key)})))
	return nil
}

// recompute computes the stale aggregates of a group from all its contributions.
func (g *groupUpdate) recompute(ctx context.Context, key string, group *materialized.Group) error {
	recomputations := make([]materialized.Recomputation, len(group.Aggregates))
	for i := range group.Aggregates {
		if group.Aggregates[i].Stale {
			recomputations[i] = group.Aggregates[i].Recompute()
		}
	}
	add := func(part *materialized.Part) {
		for i := range group.Aggregates {
			if part.Group == key && group.Aggregates[i].Stale {
				recomputations[i].Add(part.Arguments[i])
			}
		}
	}
	if err := g.eachStoredPart(ctx, key, add); err != nil {
		return err
	}
	for _, parts := range g.parts {
		for i := range parts {
			add(&parts[i])
		}
	}
	for i := range group.Aggregates {
		if group.Aggregates[i].Stale {
			recomputations[i].Done(&group.Aggregates[i])
		}
	}
	return nil
}

// eachStoredPart visits the stored contributions to a group, except those of the documents of this step.
func (g *groupUpdate) eachStoredPart(ctx context.Context, key string, visit func(*materialized.Part)) error {
	snapshot, err := g.views.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = snapshot.Close() }() // it was only read
	coll, _ := snapshot.Collection(g.stateCollection())
	if coll == nil {
		return nil
	}
	at := slices.IndexFunc(coll.Indexes, func(x *rows.Index) bool { return x.Name == groupIndex })
	if at < 0 {
		return errors.New("an index that the totals need is being built")
	}
	lower := value.AppendKey(nil, value.String(key))
	entries, err := snapshot.Entries(coll, coll.Indexes[at], rows.Bounds{Lower: lower, Upper: prefixEnd(lower)})
	if err != nil {
		return err
	}
	for err == nil && entries.Next() {
		var row rows.Row
		if row, _, err = snapshot.Get(coll, string(entries.Key())); err != nil {
			break
		}
		content := value.Lazy(row.Text)
		keyField, _ := content.Get("k")
		if _, changed := g.parts[keyField.Str()]; changed {
			continue
		}
		parts, _ := content.Get("c")
		for _, item := range parts.Items() {
			part := materialized.ReadPart(item)
			visit(&part)
		}
	}
	if err == nil {
		err = entries.Err()
	}
	_ = entries.Close()
	return err
}

// prefixEnd returns the least key after all keys with a prefix. The last byte of the prefix is below 0xff.
func prefixEnd(prefix []byte) []byte {
	out := slices.Clone(prefix)
	out[len(out)-1]++
	return out
}

// writeRows computes the rows of the changed groups.
func (g *groupUpdate) writeRows(ctx context.Context) error {
	var list []value.Value
	for key, group := range g.groups {
		stateKey := materialized.Prefixed("g", key)
		if group.Rows == 0 && !g.plan.SingleGroup {
			g.writes = append(g.writes, g.remove(g.stateCollection(), stateKey))
			continue
		}
		list = append(list, group.Result(key))
		g.writes = append(g.writes, fabric.NewWrite(fabric.Upsert, g.stateCollection(), stateKey, group.Value()))
	}
	results, err := g.evaluate(ctx, g.plan.RowQuery, materialized.Groups, list)
	if err != nil {
		return err
	}
	rowOf := map[string]value.Value{}
	for _, row := range results {
		items := row.Items()
		rowOf[items[0].Str()] = items[1]
	}
	for key := range g.groups {
		if row, ok := rowOf[key]; ok {
			g.writes = append(g.writes, fabric.NewWrite(fabric.Upsert, g.name, key, materialized.Row(row)))
		} else {
			g.writes = append(g.writes, g.remove(g.name, key))
		}
	}
	return nil
}
