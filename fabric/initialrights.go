package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// settleRights settles the initial rights of bounded counters that are in the care of this location, once every member has
// applied their declaration. Then all that was declared without knowing of it is here as well, so no other location can turn out
// to have the same rights. It returns a schema change when there is something to settle. How long it has waited is in memory:
// after a restart it waits anew.
func settleRights(c *Core) (change SchemaChange) {
	known := map[schema.PendingRights]clock.Vector{}
	for _, in := range c.pub.schema.WithUpkeep() {
		var settled []schema.PendingRights
		for _, p := range in.PendingRights {
			if c.owners.heir(p.From) != c.pub.self {
				continue
			}
			id := p
			id.Name = in.Identity().Text() + " " + p.Name
			since, seen := c.upkeep.pendingRights[id]
			if !seen {
				since = c.pub.vector
			}
			if known[id] = since; c.pub.stable.Dominates(since) {
				settled = append(settled, p)
			}
		}
		if len(settled) > 0 && change == nil {
			change = settle(in.Identity(), settled)
		}
	}
	c.upkeep.pendingRights = known
	return change
}

func settle(in schema.Identity, settled []schema.PendingRights) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		now, ok := s.Identified(in)
		if !ok {
			return nil, nil
		}
		var extra []value.Member
		for i := range settled {
			if p := &settled[i]; now.Extra[p.Name] == p.Text {
				extra = append(extra, p.Settled())
			}
		}
		if len(extra) == 0 {
			return nil, nil
		}
		doc := value.Object(value.Member{Name: "extra", Value: value.Object(extra...)})
		return []Write{NewWrite(Update, home(now.Local), now.Key(), doc)}, nil
	}
}
