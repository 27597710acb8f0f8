package policy

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/rows"
)

// alignKeys makes the row conditions of a collection accept both forms of sharded keys. Elsewhere a key such as s1of3:ana is only a text,
// and must not pass for ana.
func (l *Limit) alignKeys(name string, c *Collection) *Collection {
	readsKeys := func(g *grant) bool { return g.aligned != nil }
	if l.Sharded == nil || !slices.ContainsFunc(c.reads, readsKeys) && !slices.ContainsFunc(c.writes, readsKeys) {
		return c
	}
	collections := l.Sharded(name)
	if collections == nil {
		return c
	}
	layout := ""
	for _, coll := range collections {
		if layout += coll.Name + "/" + strconv.Itoa(int(coll.Type)) + "/"; coll.Placement != nil {
			layout += coll.Placement.Field() + "/" + strconv.Itoa(coll.Placement.Shards) + "/"
		}
	}
	out := *c
	out.reads, out.writes = alignGrants(c.reads, layout, collections), alignGrants(c.writes, layout, collections)
	return &out
}

// alignGrants leaves out a grant whose condition no longer compiles.
func alignGrants(grants []*grant, layout string, collections []*rows.Collection) (out []*grant) {
	for _, g := range grants {
		if g.aligned == nil {
			out = append(out, g)
		} else if cached, ok := g.aligned.Load(layout); ok {
			out = append(out, cached.(*grant))
		} else if condition, filters, err := g.condition.AlignKeys(g.filters, collections); err == nil {
			aligned := *g
			aligned.condition, aligned.filters, aligned.aligned = condition, filters, nil
			g.aligned.Store(layout, &aligned)
			out = append(out, &aligned)
		}
	}
	return out
}
