package fabric

import (
	"fmt"
	"strings"
)

// Describe prints what a core keeps in memory for readers.
func Describe(c *Core) string {
	var out strings.Builder
	s, d := c.state.Load(), c.durable.Load()
	_, _, order, _ := c.tail.After(0)
	fmt.Fprintln(&out, s.self, s.vector, s.seen, s.own, s.members.Members(), d.self, d.vector, d.end, d.members.Members(), order, c.line, c.partial)
	for _, row := range d.vector {
		h := d.head(row.Origin)
		fmt.Fprintln(&out, h.Origin, h.End, h.Chain, h.Past.Deps, h.Past.System)
	}
	fmt.Fprintln(&out, s.schema.Names(), c.promises.owners.requests, c.promises.owners.successors, c.promises.owners.reserved)
	for _, coll := range s.schema.All() {
		fmt.Fprintln(&out, coll.Identity(), coll.Number, coll.Indexes, coll.Extra, coll.Expiring(), len(coll.References), len(coll.ReferencedBy))
	}
	return out.String()
}

// Ahead reports whether a commit would first need a mark: an empty entry in this location's log of the system fabric, through
// which it depends on remote system writes.
func Ahead(c *Core) bool { return c.state.Load().ahead }
