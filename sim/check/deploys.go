package check

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Definition is what a deploy declares. Each change of a part gives it a text that no other change has.
type Definition struct {
	Parts map[string]string // the code of each function, the schema of each collection, the issuers and the limits
	Roles map[string]string
}

// Deploy is a switch that was sequenced.
type Deploy struct {
	Definition
	ID        int64
	Switch    *Entry
	RolesSeen clock.Vector // what it had of the system fabric when it read the roles
}

// RoleEdit is a role that was set by hand.
type RoleEdit struct {
	Role, Rules string
	Entry       *Entry
	DeploysSeen clock.Vector // what its location had of the application's fabric
}

// Deploys is the model of an application. It knows no pointers or counts, only which commit had seen which. All vectors come
// from Ledger.Holding.
type Deploys struct {
	*Report
	Switches []*Deploy // in the order of virtual time
	Edits    []RoleEdit
}

func holds(v clock.Vector, e *Entry) bool { return !e.lost && v.Covers(e.Stamp) }

// Current returns the last deploy that a vector of the application's fabric includes, or an empty one.
func (m *Deploys) Current(v clock.Vector) *Deploy {
	for _, d := range slices.Backward(m.Switches) {
		if holds(v, d.Switch) {
			return d
		}
	}
	return &Deploy{}
}

// CheckParts checks that a call which began under want has met its parts.
func (m *Deploys) CheckParts(site string, want *Deploy, met map[string]string) {
	if maps.Equal(met, want.Parts) {
		return
	}
	for _, d := range m.Switches[:max(0, slices.Index(m.Switches, want))] {
		if maps.Equal(met, d.Parts) {
			m.Fail(DeployOrder, site, "deploy %d has undone the later deploy %d", d.ID, want.ID)
			return
		}
	}
	m.Fail(OneVersion, site, "a call of deploy %d has met %v in place of %v", want.ID, met, want.Parts)
}

// CheckRights checks the rules that restrict a call which began under want. system is what its location has of the system fabric.
func (m *Deploys) CheckRights(site string, want *Deploy, system clock.Vector, role string, met []string) {
	edits := slices.DeleteFunc(slices.Clone(m.Edits), func(e RoleEdit) bool { return e.Role != role || !holds(system, e.Entry) })
	allowed, hasUnseenEdit := []string{want.Roles[role]}, false
	for _, e := range edits {
		if slices.ContainsFunc(edits, func(later RoleEdit) bool { return holds(later.Entry.Seen, e.Entry) }) {
			continue // another edit has replaced it
		}
		if allowed = append(allowed, e.Rules); m.hasSeen(want, e) {
			continue
		}
		hasUnseenEdit = true
		if !slices.Contains(met, e.Rules) {
			m.Fail(ManualRoles, site, "deploy %d has not seen %q, which was set by hand, but %s is %q", want.ID, e.Rules, role, met)
		} else if want.Switch != nil && holds(e.DeploysSeen, want.Switch) && slices.Contains(met, want.Roles[role]) {
			m.Fail(ManualRoles, site, "%q was set by hand after deploy %d, but %s is %q", e.Rules, want.ID, role, met)
		}
	}
	if !hasUnseenEdit {
		allowed = allowed[:1]
	}
	if len(met) == 0 || slices.ContainsFunc(met, func(rules string) bool { return !slices.Contains(allowed, rules) }) {
		m.Fail(OneVersion, site, "a call of deploy %d has met %s as %q, but only %q may apply", want.ID, role, met, allowed)
	}
}

// hasSeen reports whether a deploy, or one before it, has seen an edit and so replaced it.
func (m *Deploys) hasSeen(last *Deploy, e RoleEdit) bool {
	return last.Switch != nil && slices.ContainsFunc(m.Switches, func(d *Deploy) bool {
		return (d == last || holds(last.Switch.Seen, d.Switch)) && holds(d.RolesSeen, e.Entry)
	})
}
