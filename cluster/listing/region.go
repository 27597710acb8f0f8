package listing

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A region holds those rows of a fabric (its parent) that only certain locations may store, such as the customers in the EU. It is a fabric
// itself, named PARENT.REGION, so it has its own entry (listing) in the replicated catalog. This file makes a region end with its parent,
// and records what data may leave it.
//
// Catalog writes need no consensus, so several locations can create the same fabric concurrently. Each is a founder, identified by its
// replica id (ORIGIN), and the fabric exists until all those creations are dropped. A region's listing has three extra JSON fields,
// in which TOKEN is the random id of one write:
//
//	parents:  {FOUNDER: "ID ORIGIN ORIGIN ...", ...}   the id and the founders of the parent, as each founder of the region knew them
//	policies: {TOKEN: {v: 1, outside, public}, ...}     a multi-value register: a change removes the values that it has seen
//	claimed:  FOUNDER                                   a founder that had the exclusive right to create the region
const policyVersion = 1

// Exposure says what locations outside a region may read of its rows. It is stored under "policies" in the region's listing.
type Exposure struct {
	Outside region.Policy // whether rows, only aggregates or nothing may leave the region
	Public  []string      // the fields by which those locations may group aggregates
}

// IsRegion reports whether the fabric is a region of another.
func (l Listing) IsRegion() bool {
	_, name := region.SplitFabric(l.Name)
	return name != ""
}

// Exposure returns the strictest of the policies that were set concurrently, and the fields that all of them make public.
func (l Listing) Exposure() Exposure {
	strictest := Exposure{Outside: region.Refuse}
	for i, m := range l.policies.Members() {
		exposure := decodeExposure(m.Value)
		if i == 0 {
			strictest = exposure
		}
		strictest = strictest.Intersect(exposure)
	}
	return strictest
}

// Intersect returns what both exposures allow. An unknown policy counts as Refuse.
func (e Exposure) Intersect(other Exposure) Exposure {
	strictestFirst := []region.Policy{region.Refuse, region.Aggregates, region.Forward}
	rank := max(0, min(slices.Index(strictestFirst, e.Outside), slices.Index(strictestFirst, other.Outside)))
	public := slices.DeleteFunc(slices.Clone(e.Public), func(field string) bool { return !slices.Contains(other.Public, field) })
	return Exposure{strictestFirst[rank], public}
}

// decodeExposure exposes nothing for a value of another version.
func decodeExposure(v value.Value) (e Exposure) {
	if version, _ := v.Get("v"); version.Float64() != policyVersion {
		return e
	}
	outside, _ := v.Get("outside")
	public, _ := v.Get("public")
	e.Outside = region.Policy(outside.Str())
	for _, field := range public.Items() {
		e.Public = append(e.Public, field.Str())
	}
	return e
}

// ExposurePatch returns the patch that replaces the policies in this listing. The token must be random.
func (l Listing) ExposurePatch(e Exposure, token uint64) value.Value {
	policies := value.Object()
	for _, m := range l.policies.Members() {
		policies = policies.With(m.Name, value.Null())
	}
	public := make([]value.Value, len(e.Public))
	for i, field := range e.Public {
		public[i] = value.String(field)
	}
	policy := value.Object().With("v", value.Int(policyVersion)).With("outside", value.String(string(e.Outside))).With("public", value.Array(public...))
	return value.Object().With("policies", policies.With(fmt.Sprintf("%016x", token), policy))
}

// BindTo extends a patch to a region's listing so that dropping the parent also drops the region. Each founder records its own binding.
func BindTo(patch value.Value, founder clock.Origin, parent Listing) value.Value {
	words := []string{parent.ID}
	for _, o := range parent.LiveFounders() {
		words = append(words, o.String())
	}
	return patch.With("parents", value.Object().With(founder.String(), value.String(strings.Join(words, " "))))
}

// Claim extends a patch to a region's listing by the statement that no other location can be creating the region.
func Claim(patch value.Value, founder clock.Origin) value.Value {
	return patch.With("claimed", value.String(founder.String()))
}

// HasSoleFounder reports whether a concurrent creation is ruled out.
func (l Listing) HasSoleFounder() bool {
	return slices.Equal(l.LiveFounders(), []clock.Origin{l.claimed})
}

// Recreated reports whether a region was created more than once. The bindings of dropped creations stay in its listing.
func (l Listing) Recreated() bool { return l.Generation() > 1 || len(l.parents.Members()) > 1 }

// CreationIDs returns an id for each founder's creation, which is unique among the regions with this name.
func (l Listing) CreationIDs(founders []clock.Origin) (ids []string) {
	for _, o := range founders {
		ids = append(ids, fmt.Sprintf("%d.%s", l.Generation(), o))
	}
	return ids
}

// MayBeLastFounder is false for a founder whose creation is known to precede another one.
func (l Listing) MayBeLastFounder(founder clock.Origin) bool {
	claimIsLast := l.Founders[l.claimed] == l.Anchor // a creation without a claim leaves the old one in place
	for o, location := range l.Founders {
		claimIsLast = claimIsLast && (location != l.Anchor || o <= l.claimed)
	}
	return l.Founders[founder] != "" && (!claimIsLast || founder == l.claimed)
}

// DroppedIn returns the founders of those creations of a region that were dropped while the parent has lived on.
func (l Listing) DroppedIn(parent Listing) (founders []clock.Origin) {
	for _, m := range l.parents.Members() {
		if founder, ok := parseOrigin(m.Name); ok && l.Dropped[founder] && parent.matchesBinding(strings.Fields(m.Value.Str())) {
			founders = append(founders, founder)
		}
	}
	return founders
}

// Inherit cascades the drop of a parent to its region, in memory. A creation of the region counts as dropped once all creations
// of the parent that BindTo recorded for it are dropped. This needs no write, so it also ends a region that was created during
// the drop. parent is the latest listing of the parent's name. The region also gets its failover.
func (l *Listing) Inherit(parent Listing) {
	l.FailoverMs = parent.FailoverMs
	for founder := range l.Founders {
		if binding, _ := l.parents.Get(founder.String()); !parent.matchesBinding(strings.Fields(binding.Str())) {
			l.Dropped[founder] = true
		}
	}
	// Concurrent changes can empty the list, but the last location never leaves. Keep the one that coordinates membership.
	if len(l.Locations) == 0 && l.Lives() {
		l.Locations = map[string]bool{l.Anchor: true}
	}
}

// matchesBinding reports whether l is still the fabric that BindTo recorded. binding is that fabric's id, followed by its founders.
func (l Listing) matchesBinding(binding []string) bool {
	if len(binding) == 0 || binding[0] != l.ID || !l.Lives() {
		return false
	}
	return len(binding) == 1 || slices.ContainsFunc(l.LiveFounders(), func(o clock.Origin) bool { return slices.Contains(binding[1:], o.String()) })
}
