package deploy

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Role is the version of a role that one switch has stored.
type Role struct {
	// From is the lowest pointer at which the version applies: one more than the pointer before its switch.
	From int64 `json:"from"`
	// Rules is JSON text, and empty if the switch has removed the role.
	Rules string `json:"rules,omitempty"`
	// Supersedes has the Edit.Count of each location, as far as the deploy or an earlier one had seen it.
	Supersedes map[clock.Origin]int64 `json:"supersedes,omitempty"`
	// First says that the role has had no earlier version.
	First bool `json:"first,omitempty"`
	// Deployer identifies the member of the fabric that commits the switch, by the time of its join. A restore can use an origin again.
	Deployer clock.Time `json:"deployer,omitempty"`
}

// History has the stored versions of a role, oldest first.
type History []Role

// KeptVersions bounds a History. An action fails if its role changes that often while it runs.
const KeptVersions = 32

// Next returns the version for a switch that finds the given pointer and edits, and the versions that the switch deletes.
func (h History) Next(pointer int64, rules string, seen Edits) (next Role, expired History) {
	next = Role{From: pointer + 1, Rules: rules, First: len(h) == 0}
	next.Supersedes = map[clock.Origin]int64{}
	if len(h) > 0 { // the system fabric here may lack edits that an earlier deploy has replaced
		maps.Copy(next.Supersedes, h[len(h)-1].Supersedes)
	}
	for origin, e := range seen {
		next.Supersedes[origin] = max(next.Supersedes[origin], e.Count)
	}
	return next, h[:max(0, len(h)+1-KeptVersions)]
}

// At returns the version that applies at a pointer, or nil if no switch had stored one. known is false if that version has expired.
func (h History) At(pointer int64) (version *Role, known bool) {
	for i := range slices.Backward(h) {
		if h[i].From <= pointer {
			return &h[i], true
		}
	}
	return nil, len(h) == 0 || h[0].First
}

// Edit is the last change by hand that one location has made to a role.
type Edit struct {
	Count int64 `json:"count"` // grows with each change
	// After is the Role.From of the version that the location had then, or 0.
	After int64 `json:"after,omitempty"`
}

// Edits has the Edit of each location. Only that location writes it, so concurrent changes merge without loss.
type Edits map[clock.Origin]Edit

// Next returns the entry of a location for its next change. current is the version that it has, or nil.
func (e Edits) Next(self clock.Origin, current *Role) Edit {
	next := Edit{Count: e[self].Count + 1}
	if current != nil {
		next.Count, next.After = max(next.Count, current.Supersedes[self]+1), current.From
	}
	return next
}

// Source says which rules of a role are in effect.
type Source uint8

// The sources. The role does not exist if a source that is in effect lacks it.
const (
	ByHand   Source = iota // those of the record in the system fabric
	Deployed               // those of the version
	Both                   // what both allow, because they were written concurrently
)

// Choose decides between a version, which may be nil, and the record that the edits have left.
func Choose(version *Role, edits Edits) Source {
	if version == nil {
		return ByHand
	}
	source := Deployed
	for origin, e := range edits {
		switch {
		case e.Count <= version.Supersedes[origin]:
		case e.After >= version.From:
			return ByHand
		default:
			source = Both
		}
	}
	return source
}
