package cluster

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/mesh"
)

// JoinRequest asks the anchor, the member that decides on membership, to admit a location to a fabric. A retry with the same nonce
// gets the same reply.
type JoinRequest struct {
	Fabric    string       `json:"fabric"`
	Name      string       `json:"name"`
	Address   string       `json:"address"`
	Latitude  float64      `json:"latitude"`
	Longitude float64      `json:"longitude"`
	Nonce     string       `json:"nonce"`
	Replaces  clock.Origin `json:"replaces"` // this location's previous origin (replica id), which is to be evicted
	Origin    clock.Origin `json:"origin"`   // the origin that the location proposes, or zero to let the anchor choose
	Feature   uint32       `json:"feature"`  // the location's feature level; older versions omit it
}

// JoinReply gives the joining location its origin, or redirects it to the anchor.
type JoinReply struct {
	Origin clock.Origin `json:"origin"`
	Join   Stamp        `json:"join"`
	Tenant string       `json:"tenant"`
	// Founding means that other anchors may also be admitting members.
	Founding bool        `json:"founding,omitempty"`
	Anchor   string      `json:"anchor"`
	Address  string      `json:"address"` // of the anchor
	Members  []mesh.Peer `json:"members"`
	// Directory is the anchor's version vector of the system fabric, which lists the locations of each fabric. It is set for a
	// former member that is no longer listed.
	Directory []Stamp `json:"directory,omitempty"`
}

// Stamp is the JSON form of a clock.Stamp in calls and in a location's registry.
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

// Join is the state machine that asks one location after another for an identity (origin) in a fabric, until the anchor grants one or refuses.
type Join struct {
	Request JoinRequest
	// Targets returns the addresses to ask. The list grows while other locations start.
	Targets func() []string
	// Waits is a progress callback. While the join is delayed, it is called periodically with the address that was asked and the reason.
	Waits func(address string, err error)
	Reply JoinReply // set when the run is done

	rounds     int
	address    string // the address that this round began with
	calling    bool
	redirected bool // this round has followed a redirect to the anchor
	reported   bool
	reportedAt int64
}

// Next takes the outcome of the previous effect and returns the next effect.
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

// retryLater ends a round that got no identity.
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
