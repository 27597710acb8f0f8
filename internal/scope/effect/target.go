package effect

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Target is the only place where an effect may have been committed. It names a member, because two members that both lack the id
// would both commit.
type Target struct {
	Scope, Member string
	Split         bool // the effect has a part in each region, and each part has a target of its own
}

// Shard returns the number, from 1, of the shard that gets the rows without a key of the effect with an id. All versions must agree on it.
func Shard(id string, shards int) int { return 1 + int(xxhash.Sum64String(id)%uint64(shards)) }

// Unsettled returns a location whose writes a member of a scope must await before it can be chosen, or "". Until the log of an evicted
// location has ended, or that of the former member of the target, the id of an effect may still arrive.
func Unsettled(scope, parent member.Table, former string) string {
	for _, m := range scope.Counted() {
		_, inParent := parent.ByName(m.Name)
		if m.State == member.Evicting || m.Name == former || !inParent && hasLeft(parent, m.Name) {
			return m.Name
		}
	}
	return ""
}

// WithFailover adapts an effect to the automatic evictions of its fabric. A location that has failed stays listed in its regions, but
// cannot be a target. And it may remain a member of one, so that its writes there outlive its eviction from the parent.
func (e Effect) WithFailover(parent member.Table) Effect {
	e.FromParent = e.FromParent && !parent.Failover().On()
	_, joined := parent.ByName(e.Target.Member)
	if !joined && slices.ContainsFunc(parent.Members(), func(m member.Member) bool { return m.Failed && m.Name == e.Target.Member }) {
		e.Members, e.FromParent = slices.DeleteFunc(slices.Clone(e.Members), func(name string) bool { return name == e.Target.Member }), false
	}
	return e
}

func hasLeft(t member.Table, name string) bool {
	return slices.ContainsFunc(t.Members(), func(m member.Member) bool { return m.Name == name && m.State != member.Joined })
}

// IsRepeated reports whether the source still holds a shared effect whose write an eviction of writer has discarded. The returning
// location must then not commit it again. The source may have let go only if the second copy was at a location that was evicted too.
func IsRepeated(scope member.Table, writer clock.Origin) bool {
	w, _ := scope.ByOrigin(writer)
	return !slices.ContainsFunc(scope.Members(), func(m member.Member) bool {
		return m.Name != w.Name && m.State != member.Joined && m.Evict.Time > w.End
	})
}
