package cluster

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/mesh"
)

// JoinRequest asks an anchor to let a location join a fabric. Repeating it with the same nonce gives the same answer.
type JoinRequest struct {
	Fabric    string       `json:"fabric"`
	Name      string       `json:"name"`
	Address   string       `json:"address"`
	Latitude  float64      `json:"latitude"`
	Longitude float64      `json:"longitude"`
	Nonce     string       `json:"nonce"`
	Replaces  clock.Origin `json:"replaces"` // an incarnation of this location that must not go on, to be evicted
	Origin    clock.Origin `json:"origin"`   // the identity that the location proposes, zero to let the anchor choose
	Feature   uint32       `json:"feature"`  // level of what the program of the location knows; older ones do not say it
}

// JoinReply gives the newcomer its identity, or the anchor to ask.
type JoinReply struct {
	Origin clock.Origin `json:"origin"`
	Join   Stamp        `json:"join"`
	Tenant string       `json:"tenant"`
	// Founding says that other anchors may let members in, too.
	Founding bool        `json:"founding,omitempty"`
	Anchor   string      `json:"anchor"`
	Address  string      `json:"address"` // of the anchor
	Members  []mesh.Peer `json:"members"`
	// Directory is set for a former member that the fabric's list does not name: it is what the anchor has seen of the system fabric.
	Directory []Stamp `json:"directory,omitempty"`
}

// Stamp is a stamp as calls and the registry of a location have it.
type Stamp struct {
	Time   clock.Time   `json:"time,string"`
	Origin clock.Origin `json:"origin"`
}

const (
	joinTimeout = 5000 // of one call, in milliseconds
	joinRetry   = 200
	joinTell    = 5000 // between two notes for an operator
)

// ErrNobody says that there is no location to ask.
var ErrNobody = errors.New("no other location is known here: set mesh.join to the address of one that is a member")

// Join asks one location after another for an identity in a fabric, until the anchor has given one or refused.
type Join struct {
	Request JoinRequest
	// Targets lists the addresses to ask: they become known while others start.
	Targets func() []string
	// Waits is told now and then why there is no identity yet, and which address was asked.
	Waits func(through string, err error)
	Reply JoinReply // when the run is done

	rounds  int
	through string // the address that this round began with
	calling bool
	led     bool // this round has come to the anchor
	told    bool
	toldAt  int64
}

// Next takes a step.
func (j *Join) Next(now int64, last Outcome) Effect {
	if !j.calling {
		if last.Err != nil {
			return j.failed(last.Err)
		}
		return j.ask(now)
	}
	j.Reply = JoinReply{}
	err := last.Err
	if err == nil {
		err = json.Unmarshal(last.Body, &j.Reply)
	}
	switch {
	case err == nil && j.Reply.Origin != 0:
		return Done{}
	case err == nil && j.Reply.Address != "" && !j.led:
		j.led = true
		return j.call(j.Reply.Address)
	case err == nil:
		err = fmt.Errorf("the anchor is %q now, as the one before says", j.Reply.Anchor)
	case refused(err):
		return j.failed(err)
	}
	return j.later(now, err)
}

// ask begins a round.
func (j *Join) ask(now int64) Effect {
	targets := j.Targets()
	j.through = ""
	if len(targets) == 0 {
		return j.later(now, ErrNobody)
	}
	j.through = targets[j.rounds%len(targets)]
	j.rounds++
	j.calling, j.led = true, false
	return j.call(j.through)
}

func (j *Join) call(address string) Effect {
	body, err := json.Marshal(j.Request)
	if err != nil {
		return j.failed(err)
	}
	return Call{Address: address, Method: MethodJoin, Body: body, Timeout: joinTimeout}
}

// later ends a round without an identity.
func (j *Join) later(now int64, err error) Effect {
	j.calling = false
	if !j.told || now-j.toldAt >= joinTell {
		j.told, j.toldAt = true, now
		j.Waits(j.through, err)
	}
	return Sleep{Millis: joinRetry}
}

func (j *Join) failed(err error) Done {
	return Done{Err: fmt.Errorf("joining %s through %s: %w", j.Request.Fabric, j.through, err)}
}
