package deploy

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Copies are the versions of a role that the system fabric has.
type Copies struct {
	Published *Role  // the newest one that is known to be committed, or nil
	Announced []Role // those that a switch was about to commit
}

// All returns the published and the announced versions.
func (c Copies) All() []Role {
	if c.Published == nil {
		return c.Announced
	}
	return append(slices.Clip(c.Announced), *c.Published)
}

// Has reports whether a switch has stored a version.
func (h History) Has(version Role) bool {
	return slices.ContainsFunc(h, func(r Role) bool { return r.From == version.From && r.Rules == version.Rules })
}

// Reader is a request at a machine that has the application's fabric.
type Reader struct {
	Pointer int64
	// Assigned is the pointer that the administrator had seen who gave the caller its roles, or 0.
	Assigned int64
	// IsMember reports whether a Role.Deployer is a member of the fabric, so that its switch can still arrive.
	IsMember func(deployer clock.Time) bool
}

// Ahead returns the copies whose switches a reader lacks, and those of them that restrict it nevertheless. The others must not,
// because the reader's code is that of the old version.
func (r Reader) Ahead(h History, c Copies) (ahead, limits []Role) {
	for _, version := range c.All() {
		if version.From <= r.Pointer && h.Has(version) {
			continue
		}
		if ahead = append(ahead, version); r.Assigned > r.Pointer || !h.Has(version) && !r.IsMember(version.Deployer) {
			limits = append(limits, version)
		}
	}
	return ahead, limits
}

// InEffect applies Choose to a version, which may be nil, and to the copies that limit it. The role allows what all the returned
// rules allow, and its record too if byHand is true. It does not exist if one of these lacks it.
func InEffect(version *Role, limits []Role, edits Edits) (rules []string, byHand bool) {
	add := func(r *Role) {
		source := Choose(r, edits)
		if byHand = byHand || source != Deployed; source != ByHand {
			rules = append(rules, r.Rules)
		}
	}
	add(version)
	for i := range limits {
		add(&limits[i])
	}
	return rules, byHand
}
