// Package election chooses the backup from which a fabric continues after the loss of all its members.
//
// A restored location normally rejoins a running member. While none answers, it polls the other locations. It continues from its own
// backup once all that could hold the fabric have answered, none runs it, and none has a newer backup. The others then join it.
// Silence never counts, because a location that is cut off may still run the fabric.
package election

import (
	"cmp"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Report describes one location's copy of a fabric. The request of a poll has only the first three fields.
type Report struct {
	Fabric   string `json:"fabric"`
	Location string `json:"location"`
	Address  string `json:"address,omitempty"`
	// Member means that the location runs the fabric, or will when it has started.
	Member bool `json:"member,omitempty"`
	// Newest is the time of the last commit in its restored backup, or zero without one.
	Newest clock.Time `json:"newest,string"`
	// Logs says how far that backup has each origin's log.
	Logs clock.Vector `json:"logs,omitempty"`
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

// Unmerged names the locations whose backups may have commits that the winner's lacks.
func Unmerged(winner Report, replies []Report) (names []string) {
	for _, r := range replies {
		if !winner.Logs.Dominates(r.Logs) {
			names = append(names, r.Location)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Decide evaluates the replies to a poll. voters names the locations that could hold the fabric, and silent those that must still answer.
func Decide(own Report, voters []string, replies []Report) (_ Outcome, silent []string) {
	silent = slices.AppendSeq(slices.Clone(voters), maps.Keys(own.Pollers))
	answered, superseded := map[string]bool{own.Location: true}, false
	for _, r := range replies {
		if r.Member {
			return Join, nil
		}
		answered[r.Location], silent = true, slices.AppendSeq(silent, maps.Keys(r.Pollers))
		superseded = superseded || r.Newest != 0 && cmp.Or(cmp.Compare(r.Newest, own.Newest), cmp.Compare(own.Location, r.Location)) > 0
	}
	silent = slices.DeleteFunc(silent, func(name string) bool { return answered[name] })
	slices.Sort(silent)
	switch {
	case len(silent) > 0:
		return Undecided, slices.Compact(silent)
	case superseded:
		return Join, nil
	case own.Newest == 0:
		return Lost, nil
	}
	return Continue, nil
}
