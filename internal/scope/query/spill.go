package query

import (
	"slices"

	"github.com/selvedge-db/selvedge/region"
)

// forbidsSpill reports whether the rows of a region must stay off this location's disk. Shards promise no residency.
func (c *Coordinator) forbidsSpill(name string) bool {
	rest, isShard := region.CutShard(name)
	return (!isShard || rest != "") && !c.region(name).Member
}

// MaySpill implements query.Remote.
func (g *Gather) MaySpill() bool { return !slices.ContainsFunc(g.regions, g.forbidsSpill) }

// MaySpill implements query.Scopes. Planned scans count from the start, because a query that has begun to spill cannot return to memory.
func (u *Union) MaySpill() bool {
	for _, names := range u.Scanned {
		if slices.ContainsFunc(names, u.forbidsSpill) {
			return false
		}
	}
	return !u.noSpill.Load()
}
