package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// A client session carries a token, so that a location can wait until it has all log entries that the client has seen. The token is a version
// vector, with one row (replica id and timestamp) per writing location, so it grows with the fabric. This file shortens it, much as the heads
// of a Git repository stand for all their ancestors.

// Frontier returns a short vector that a session can carry in place of seen, its version vector. It lists only the heads of
// this location's causal history: the durable entries on which no other entry depends, without those that every location
// already has. Entries are applied in causal order, so a location that has the heads has everything that is here. The result
// may include entries that the session has not seen. If this location lacks a part of seen, Frontier returns seen unchanged.
func (c *Core) Frontier(seen clock.Vector) clock.Vector {
	d := c.durable.Load()
	// withClosed adds the final log positions of locations that have left the fabric.
	if !withClosed(d.vector, d.members, true).Dominates(seen) {
		return seen
	}
	stable := c.Stable() // what every location has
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

// minMembersForFrontierTokens is the smallest number of locations in a fabric at which session tokens may hold the result of
// Frontier. In smaller fabrics they hold the whole version vector.
const minMembersForFrontierTokens = 25

// canReportLoss reports whether a session can stop waiting and be told that the entry in row, which it has seen, is lost. An entry is lost if,
// for example, its location was removed before replicating it. In a small fabric the session can be told at once, because its token lists
// every dependency separately. In a large one the token may hold a frontier, where the entry also stands for its dependencies. Those may still
// arrive until the entry is at or below watermark, the time up to which all locations' entries are applied here.
func canReportLoss(members member.Table, row clock.Row, watermark clock.Time) bool {
	return len(members.Members()) < minMembersForFrontierTokens || row.Time <= watermark
}
