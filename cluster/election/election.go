// Package election chooses the backup from which a fabric continues after the loss of all its members.
//
// A restored location normally rejoins a running member. While none answers, it polls the other locations. It continues from its own
// backup once all that could hold the fabric have answered, none runs it, and none has a newer backup. It merges the other backups into
// its own, and their locations then join it.
// Silence never counts, because a location that is cut off may still run the fabric.
package election

import (
	"cmp"
	"maps"
	"slices"
)

// Report describes one location's copy of a fabric. The request of a poll has only the first three fields.
type Report struct {
	Fabric   string `json:"fabric"`
	Location string `json:"location"`
	Address  string `json:"address,omitempty"`
	// Member means that the location runs the fabric, or will when it has started.
	Member bool `json:"member,omitempty"`
	// Pending means that it has a backup of the fabric, and is still starting earlier fabrics. Such a reply counts as silence.
	Pending bool `json:"pending,omitempty"`
	// Searching means that an address in its configuration has not answered. That may be a member that no backup knows.
	Searching bool `json:"searching,omitempty"`
	Copy
	// Pollers has the addresses of the locations that have polled it, by name. Backups of different ages can list different members,
	// and through a common one those candidates find each other.
	Pollers map[string]string `json:"pollers,omitempty"`
}

// Outcome is the result of one poll.
type Outcome int

// The outcomes of a poll.
const (
	Undecided Outcome = iota // some locations have not answered
	Join                     // another location runs the fabric, or has a newer backup
	Continue                 // this location has the newest backup
	Lost                     // no location has a copy
)

// Decide evaluates the replies to a poll. voters names the locations that could hold the fabric, and silent those that must still answer.
func Decide(own Report, voters []string, replies []Report) (_ Outcome, silent []string) {
	silent = slices.AppendSeq(slices.Clone(voters), maps.Keys(own.Pollers))
	answered, superseded := map[string]bool{own.Location: true}, false
	for _, r := range replies {
		if r.Member {
			return Join, nil
		}
		answered[r.Location], silent = !r.Pending, slices.AppendSeq(silent, maps.Keys(r.Pollers))
		superseded = superseded || len(r.Logs) > 0 && cmp.Or(slices.Compare(r.rank(), own.rank()), cmp.Compare(own.Location, r.Location)) > 0
	}
	silent = slices.DeleteFunc(silent, func(name string) bool { return answered[name] })
	slices.Sort(silent)
	switch {
	case len(silent) > 0:
		return Undecided, slices.Compact(silent)
	case superseded:
		return Join, nil
	case len(own.Logs) == 0:
		return Lost, nil
	}
	return Continue, nil
}
