// Package eviction plans the forced removal of locations, the targets, from many fabrics at once.
//
// Say that the location syd has burnt down. Each fabric has its own membership, so syd must be evicted from each one separately. Only one
// member of a fabric, its anchor, may commit membership changes. The caller therefore surveys the locations for what they know of each
// fabric, and Survey.Plan says which location must evict syd from it, or why none can. If syd was the anchor, another must take over first.
//
// Besides its actual members, a fabric has a list of desired locations, and a listed location that has no copy joins and copies it. A plain
// eviction also takes syd off that list. A replacement leaves it listed, so that a new location named syd gets the same fabrics.
//
// A plan depends only on the current membership, so an interrupted eviction is continued by planning again. The choice of a new anchor
// does not depend on the location that plans.
//
// The package is pure. The caller makes the survey and carries out the steps.
package eviction

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Report is the answer of one location to the survey.
type Report struct {
	Up       []string           `json:"up,omitempty"` // the targets that this location sees as running
	Replicas map[string]Replica `json:"replicas"`     // its complete copies, by the id of the fabric
	Err      error              `json:"-"`            // why it did not answer
	// Unknown names, by the id of a fabric, the replica set of the location that has not answered for it.
	Unknown map[string]string `json:"unknown,omitempty"`
}

// Replica is the membership of a fabric as one location knows it.
type Replica struct {
	Anchor   string   `json:"anchor"`
	Epoch    uint16   `json:"epoch,omitempty"`   // orders the anchors, as a Raft term orders leaders
	Targets  []string `json:"targets,omitempty"` // the targets that are members
	ReadOnly bool     `json:"readOnly,omitempty"`
}

// Survey is the state of the whole installation (the planet) before an eviction.
type Survey struct {
	Targets []string          // the locations to evict
	Replace bool              // the targets have stopped for good, and stay on the lists for their replacements
	Planet  map[string]bool   // all locations of the installation
	Reports map[string]Report // by the name of each location that was asked
}

// The outcomes for a fabric.
const (
	Evicted = "evicted" // the targets are neither members nor listed afterwards
	Kept    = "kept"    // they stay listed, so their replacements copy the fabric
	Lost    = "lost"    // no other location has a complete copy
	Blocked = "blocked" // an obstacle keeps the fabric as it is
)

// Step is the plan for one fabric. The zero Step means that the fabric is not affected.
type Step struct {
	Outcome  string
	Executor string // the member that evicts; empty if no target is a member
	TakeOver bool   // the executor becomes the anchor first
	Obstacle Obstacle
}

// Obstacle says why an eviction is blocked. It is a template for the names of fabrics, so that one message can list several.
type Obstacle struct{ before, after string }

// Describe returns the message for the given fabrics.
func (o Obstacle) Describe(fabrics ...string) string {
	return o.before + strings.Join(fabrics, ", ") + o.after
}

func blocked(before, after string) Step {
	return Step{Outcome: Blocked, Obstacle: Obstacle{before, after}}
}

// Objections returns the reasons against a replacement that are not specific to one fabric. All other locations must have
// answered, because an unreachable or outdated one may still be connected to a target, or may have taken over as an anchor.
func (s Survey) Objections() (reasons []string) {
	if !s.Replace {
		return nil
	}
	running := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.Reports)) {
		r := s.Reports[name]
		if r.Err != nil {
			reasons = append(reasons, fmt.Sprintf("location %q cannot be reached: try again when it can, or name it too if it is gone for good (%v)", name, r.Err))
		}
		for _, set := range slices.Compact(slices.Sorted(maps.Values(r.Unknown))) {
			reasons = append(reasons, fmt.Sprintf("set %s of location %q does not answer: try again when it does, or replace it first", set, name))
		}
		for _, target := range r.Up {
			if !running[target] {
				running[target] = true
				reasons = append(reasons, fmt.Sprintf("location %q is running, as %s reports: stop it first, unless it is the replacement already", target, name))
			}
		}
	}
	return reasons
}

// Plan returns the step for the fabric with the given id. listed holds its desired locations.
func (s Survey) Plan(id string, listed map[string]bool) Step {
	isListed := slices.ContainsFunc(s.Targets, func(name string) bool { return listed[name] })
	holders := s.upToDateHolders(id)
	if len(holders) == 0 {
		if !isListed {
			return Step{}
		}
		return s.planWithoutHolder(id, listed)
	}
	step := Step{Outcome: Evicted, Executor: holders[0]}
	if s.Replace && isListed {
		step.Outcome = Kept
	}
	anchor := s.Reports[holders[0]].Replicas[id].Anchor
	if slices.Contains(holders, anchor) {
		step.Executor, holders = anchor, []string{anchor} // trust only the anchor's view of the membership; the others may lag
	}
	targetIsMember := slices.ContainsFunc(holders, func(name string) bool { return len(s.Reports[name].Replicas[id].Targets) > 0 })
	if !targetIsMember { // at most the list has to change
		if !isListed {
			return Step{}
		}
		return Step{Outcome: step.Outcome}
	}
	if !slices.Contains(s.Targets, anchor) {
		if cause := s.unavailableReason(anchor, id); cause != "" {
			return blocked("in ", fmt.Sprintf(" the anchor %s, which decides on its members, cannot be reached: try again when it can, or, when it is gone for good, "+
				"let another member take over first (location anchor NAME --force): %s", anchor, cause))
		}
		return step
	}
	// The anchor itself is a target. Only a replacement, whose targets have stopped for good, picks a new one automatically.
	if !s.Replace {
		return blocked(fmt.Sprintf("location %q is the anchor of ", anchor), fmt.Sprintf(": let another member take over first "+
			"(location anchor NAME; run it at NAME with --force if %s is gone for good), or use location replace", anchor))
	}
	if step.Executor, step.TakeOver = s.successor(id, holders, listed), true; step.Executor == "" {
		return blocked("no member of ", " takes writes, so none can become the anchor: selvedge location show says why")
	}
	return step
}

// upToDateHolders returns the locations that have a complete copy and know the newest anchor, sorted.
func (s Survey) upToDateHolders(id string) (names []string) {
	var newest uint16
	for name, report := range s.Reports {
		switch r, holds := report.Replicas[id]; {
		case holds && r.Epoch > newest:
			newest, names = r.Epoch, []string{name}
		case holds && r.Epoch == newest:
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// planWithoutHolder plans for a fabric of which no location has reported a copy. It is lost unless a location that gave no usable answer may have it.
func (s Survey) planWithoutHolder(id string, listed map[string]bool) Step {
	var unanswered []string
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if r, asked := s.Reports[name]; s.Planet[name] && !slices.Contains(s.Targets, name) && (!asked || r.Err != nil) {
			unanswered = append(unanswered, name)
		} else if set := r.Unknown[id]; set != "" {
			unanswered = append(unanswered, "set "+set+" of "+name)
		}
	}
	if len(unanswered) == 0 {
		return Step{Outcome: Lost}
	}
	return blocked("the other locations of ", fmt.Sprintf(" (%s) are unreachable: start one, then repeat", strings.Join(unanswered, ", ")))
}

// unavailableReason says why an anchor cannot commit an eviction, or returns "".
func (s Survey) unavailableReason(anchor, id string) string {
	r, asked := s.Reports[anchor]
	_, holds := r.Replicas[id]
	switch {
	case r.Err != nil:
		return r.Err.Error()
	case r.Unknown[id] != "":
		return "its set " + r.Unknown[id] + " does not answer"
	case !asked && !s.Planet[anchor]:
		return "it is not a member of the planet"
	case asked && !holds:
		return "it has no usable copy"
	}
	return ""
}

// successor picks the next anchor. A holder that is not listed is about to leave, and so is the last choice.
func (s Survey) successor(id string, holders []string, listed map[string]bool) (fallback string) {
	for _, name := range holders {
		if s.Reports[name].Replicas[id].ReadOnly {
			continue
		}
		if listed[name] {
			return name
		}
		fallback = cmp.Or(fallback, name)
	}
	return fallback
}
