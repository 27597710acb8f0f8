package cluster

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/mesh"
)

// A location needs a replica id (clock.Origin) before it can replicate a fabric. One member of the fabric, the anchor, coordinates
// membership and grants these ids. The newcomer may not know which member that is, so it asks the addresses that it knows in turn,
// and a member that is not the anchor redirects it. This file is the newcomer's side; Admit is the other.

// JoinRequest asks the anchor to admit a location to a fabric. A retry with the same nonce gets the same replica id.
type JoinRequest struct {
	Fabric    string       `json:"fabric"`
	Name      string       `json:"name"`
	Address   string       `json:"address"`
	Latitude  float64      `json:"latitude"`
	Longitude float64      `json:"longitude"`
	Nonce     string       `json:"nonce"`
	Replaces  clock.Origin `json:"replaces"` // when rejoining, the location's previous replica id, which is to be evicted
	Origin    clock.Origin `json:"origin"`   // the replica id that the location proposes, or zero to let the anchor choose
	Feature   uint32       `json:"feature"`  // which features its software supports (package feature)
}

// JoinReply gives the joining location its replica id, or redirects it to the anchor if Origin is zero.
type JoinReply struct {
	Origin clock.Origin `json:"origin"`
	Join   Stamp        `json:"join"` // identifies the log entry that admitted the location
	Tenant string       `json:"tenant"`
	// Founding means that the fabric may have been created concurrently at other locations, whose anchors may also be admitting members.
	Founding bool        `json:"founding,omitempty"`
	Anchor   string      `json:"anchor"`
	Address  string      `json:"address"` // of the anchor
	Members  []mesh.Peer `json:"members"`
	// Directory is set if a former member rejoins although the installation's metadata (the system fabric) no longer assigns the
	// fabric to it. It is the anchor's version vector of that metadata.
	Directory []Stamp `json:"directory,omitempty"`
	// Restore is set in the system fabric of a planet that was restored as a whole.
	Restore *PlanetRestore `json:"restore,omitempty"`
}

// PlanetRestore names the locations that took part in the last restore of a whole planet. The restore evicts them, so until they have
// rejoined nothing else says that they may have backups of a fabric. It is both sent and stored.
type PlanetRestore struct {
	Time      clock.Time        `json:"time,string"` // of the last commit in the backups of the system fabric
	Addresses map[string]string `json:"addresses"`   // by location
}

// Stamp is the JSON form of a clock.Stamp: a timestamp and the replica that issued it. It is both sent and stored.
type Stamp struct {
	Time   clock.Time   `json:"time,string"`
	Origin clock.Origin `json:"origin"`
}

const (
	joinTimeout        = 5000 // per call, in milliseconds
	joinRetryInterval  = 200
	joinReportInterval = 5000 // between progress reports to the operator
)

// ErrNoAddress means that no address to join through is known.
var ErrNoAddress = errors.New("no other location is known here: set mesh.join to the address of one that is a member")

// Join is the state machine that asks for a replica id until it gets one or is refused permanently. It does no I/O: the caller
// performs what Next returns. Each round asks one address, follows at most one redirect, and sleeps if that yields no id.
type Join struct {
	Request JoinRequest
	// Targets returns the addresses to ask. The list grows while other locations start.
	Targets func() []string
	// Waits is a progress callback. While the join is delayed, it is called periodically with the address that was asked and the reason.
	Waits func(address string, err error)
	Reply JoinReply // valid once Next has returned Done without an error

	rounds     int
	address    string // the address that this round began with
	calling    bool   // the last effect was a Call
	redirected bool   // this round has followed a redirect to the anchor
	reported   bool   // Waits has been called, most recently at reportedAt
	reportedAt int64
}

// Next returns what the caller must do next: Call, Sleep or Done. last is the result of the previous effect, and now is in milliseconds.
func (j *Join) Next(now int64, last Outcome) Effect {
	if !j.calling {
		if last.Err != nil {
			return j.fail(last.Err)
		}
		return j.startRound(now)
	}
	j.Reply = JoinReply{}
	err := last.Err
	if err == nil {
		err = json.Unmarshal(last.Body, &j.Reply)
	}
	switch {
	case err == nil && j.Reply.Origin != 0:
		return Done{}
	case err == nil && j.Reply.Address != "" && !j.redirected:
		j.redirected = true
		return j.call(j.Reply.Address)
	case err == nil:
		err = fmt.Errorf("the anchor is %q now, according to the previous anchor", j.Reply.Anchor)
	case isPermanentRefusal(err):
		return j.fail(err)
	}
	return j.retryLater(now, err)
}

// startRound asks the next target.
func (j *Join) startRound(now int64) Effect {
	targets := j.Targets()
	j.address = ""
	if len(targets) == 0 {
		return j.retryLater(now, ErrNoAddress)
	}
	j.address = targets[j.rounds%len(targets)]
	j.rounds++
	j.calling, j.redirected = true, false
	return j.call(j.address)
}

func (j *Join) call(address string) Effect {
	body, err := json.Marshal(j.Request)
	if err != nil {
		return j.fail(err)
	}
	return Call{Address: address, Method: MethodJoin, Body: body, Timeout: joinTimeout}
}

// retryLater ends a round that got no replica id.
func (j *Join) retryLater(now int64, err error) Effect {
	j.calling = false
	if !j.reported || now-j.reportedAt >= joinReportInterval {
		j.reported, j.reportedAt = true, now
		j.Waits(j.address, err)
	}
	return Sleep{Millis: joinRetryInterval}
}

func (j *Join) fail(err error) Done {
	return Done{Err: fmt.Errorf("joining %s through %s: %w", j.Request.Fabric, j.address, err)}
}
