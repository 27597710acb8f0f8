package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// Frontier returns a compact substitute for a session's vector: the durable entries here that are not stable and on which no other entry depends.
// Entries are applied in causal order, so a location that has these has everything that is here.
// The result may include entries that the session has not seen. A vector that this location does not cover is returned unchanged.
func (c *Core) Frontier(seen clock.Vector) clock.Vector {
	d := c.durable.Load()
	if !withClosed(d.vector, d.members, true).Dominates(seen) {
		return seen
	}
	stable := c.Stable()
	heads := make([]sequencer.Head, 0, len(d.vector))
	for _, row := range d.vector {
		if row.Time > stable.At(row.Origin) {
			heads = append(heads, d.head(row.Origin))
		}
	}
	// An entry depends only on earlier entries, and transitively on all of their dependencies.
	slices.SortFunc(heads, func(a, b sequencer.Head) int { return -cmp.Compare(a.End, b.End) })
	var out clock.Vector
	for len(heads) > 0 {
		newest := heads[0]
		out.Raise(newest.Origin, newest.End)
		heads = slices.DeleteFunc(heads[1:], func(h sequencer.Head) bool { return h.End <= newest.Past.Deps.At(h.Origin) })
	}
	return out
}

// minFrontierMembers is the number of members from which sessions may carry a frontier instead of a whole vector.
const minFrontierMembers = 25

// mayBeLost reports whether a session may be told that an entry which it has seen is lost. With a frontier, the entry also
// stands for its dependencies, which may still be in transit until the watermark (Fabric.Watermark) has passed the entry.
func mayBeLost(members member.Table, row clock.Row, watermark clock.Time) bool {
	return len(members.Members()) < minFrontierMembers || row.Time <= watermark
}
