package http

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// promises reads a collection's constraints, which the API calls promises, from a request body: "strong" (linearizable documents) and
// "invariants" (such as unique keys).
//
// The gateway also serves the API of another database service, whose clients send strongConsistency or isSpot instead of "strong".
// They send them even when false, so only true counts. explicit is false only if p.Strong comes from one of those two aliases.
func (f *fields) promises() (p api.PromisesRequest, explicit bool) {
	if v, given := f.of.Get("invariants"); given {
		p.Invariants = &v
	}
	if v, given := f.of.Get("baseInvariants"); given {
		p.Base = &v
	}
	if v, given := f.of.Get("strong"); given {
		p.Strong = &v
		return p, true
	}
	if f.flag("strongConsistency", false) || f.flag("isSpot", false) {
		strong := value.Bool(true)
		p.Strong = &strong
	}
	return p, p.Strong == nil
}

// promiseMembers returns the JSON fields that describe the constraints of a collection. A new constraint is pending until it holds at
// every location. "brokenBy" names existing documents that violate it. For a geo-partitioned collection, "regions" names the
// partitions in which it is pending or violated.
func promiseMembers(p *api.PromisesInfo) []value.Member {
	states := make([]value.Value, len(p.States))
	for i, s := range p.States {
		members := []value.Member{str("name", s.Name), str("state", "pending")}
		if s.Active {
			members[1] = str("state", "active")
		}
		if s.Since > 0 {
			members = append(members, member("since", value.Int(s.Since)))
		}
		if s.ConflictsWith != "" {
			members = append(members, str("conflictsWith", s.ConflictsWith))
		}
		if s.Broken.Count > 0 {
			keys := make([]value.Value, len(s.Broken.Keys))
			for i, key := range s.Broken.Keys {
				keys[i] = value.String(key)
			}
			members = append(members, member("brokenBy", value.Object(member("count", value.Int(s.Broken.Count)), member("keys", value.Array(keys...)))))
		}
		if regions := p.Regions[s.Name]; len(regions.PendingIn) > 0 {
			members = append(members, member("regions", value.Object(member("pending", textArray(regions.PendingIn)), member("broken", textArray(regions.BrokenIn)))))
		}
		states[i] = value.Object(members...)
	}
	return []value.Member{member("isSpot", value.Bool(p.IsStrong)), member("strongConsistency", value.Bool(p.IsStrong)), member("strong", p.Strong),
		member("invariants", p.Invariants), member("promises", value.Array(states...))}
}
