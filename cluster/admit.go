package cluster

import (
	"cmp"
	"hash/fnv"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/mesh"
)

// Admit answers a location that asks to become a replica (a member) of a fabric. One member, the anchor, decides on membership, and runs
// one Admit at a time. Any other member replies with the anchor's address.
//
// Admit is a state machine: the caller performs each Effect that Next returns, until Done. An ordinary join takes four steps:
//  1. SaveAdmission persists the request's nonce with the new replica id (origin), so that a retry is recognized after a crash.
//  2. Append commits the join to the fabric's log.
//  3. Flush makes sure that the join is durable, and with voters Confirm that it outlives a takeover.
//  4. Done replies with the replica id and the addresses of the other members.
//
// Replica ids are not reused. A location that starts over names its old id in Request.Replaces, which is evicted first if still a
// member.
type Admit struct {
	Fabric  Fabric
	Request JoinRequest
	// Listed is true if the requester is among the locations configured for the fabric, or if the fabric has no such list.
	Listed bool
	// Region is true if the fabric is a region, whose rows only listed locations may copy.
	Region bool
	// Floor is the lowest feature level that the planet admits.
	Floor uint32
	// WallMs is the time of the request, on the clock that stamps commits.
	WallMs int64
	// Reply is filled in by Next, but for Tenant, Restore and Founding. The caller sets Founding if other locations may have created the same
	// fabric concurrently, and so may act as anchors too.
	Reply JoinReply

	remembered clock.Origin // the origin last persisted with a SaveAdmission effect
	flushed    bool         // a Flush effect was returned
	confirmed  bool         // a Confirm effect was returned
}

// Next takes the outcome of the previous effect and returns the next effect.
func (a *Admit) Next(_ int64, last Outcome) Effect {
	if last.Err != nil {
		return Done{Err: last.Err}
	}
	self, members := a.Fabric.Members()
	anchor, ok := members.ByOrigin(members.Anchor())
	if !ok {
		return refuse(CodeNoFabric, "this location has not finished joining the fabric")
	}
	a.Reply.Anchor, a.Reply.Address = anchor.Name, a.Fabric.Address(anchor)
	if anchor.Origin != self {
		return doneWithReply(a.Reply)
	}
	r := a.Request
	// A former member, which may have been restored from a backup, is admitted even if unlisted, so that it can leave gracefully.
	// A region only ends the old membership, because a new one would copy its rows.
	if !a.Listed && r.Replaces == 0 {
		return refuse(CodeNotYet, "location %s is not on the list of locations of %s, according to the fabric's anchor", r.Name, r.Fabric)
	}
	if m, isMember := members.ByName(r.Name); isMember {
		return a.answerMember(m, members)
	}
	return a.admit(members)
}

// answerMember handles a request in the name of a current member. If this very request made it one, these are steps 3 and 4. If the
// location replaces its replica id, or never learned of its admission, that id is evicted and the join begins at step 1.
func (a *Admit) answerMember(m member.Member, members member.Table) Effect {
	r := a.Request
	previous, err := a.Fabric.StoredAdmission(r.Name)
	if err != nil {
		return Done{Err: err}
	}
	// This anchor has admitted the request: in the previous step, or in an earlier run whose reply was lost, even before a restart.
	// With failover, the table also tells that of earlier anchors.
	admitted := previous == Admission{Nonce: r.Nonce, Origin: m.Origin} || m.Nonce == hashOf(r.Nonce)
	// Another anchor admitted the location under the replica id that it proposes, and the reply was lost.
	admittedElsewhere := r.Replaces == 0 && r.Origin == m.Origin
	switch {
	case admitted && !a.flushed:
		a.flushed = true
		return Flush{} // the reply must not name an entry that a crash can undo
	case admitted && !a.confirmed && mayBeTakenOver(members):
		a.confirmed = true
		return Confirm{}
	case admitted:
		joinedAt := m.Incarnation
		a.Reply.Origin, a.Reply.Join = m.Origin, Stamp{Time: joinedAt, Origin: cmp.Or(m.AdmittedBy, members.Anchor())}
		for _, other := range members.Counted() { // includes those whose eviction is under way
			if other.Origin != m.Origin {
				a.Reply.Members = append(a.Reply.Members, mesh.Peer{Name: other.Name, Address: a.Fabric.Address(other)})
			}
		}
		return doneWithReply(a.Reply)
	case r.Replaces != m.Origin && !admittedElsewhere && members.Failover().On():
		return refuse(CodeNotYet, "a location %q is a member of %s already, and is evicted when it has been silent for the duration of the failover", r.Name, r.Fabric)
	case r.Replaces != m.Origin && !admittedElsewhere:
		return refuse(CodeRefused, "a location %q is a member of %s already: start it with its own data, or evict it first", r.Name, r.Fabric)
	case r.Feature < a.Floor: // a request that will be refused must not end the membership
		return a.refuseVersion()
	}
	return Append{Change: member.Change{Kind: member.Evict, Origin: m.Origin}}
}

// mayBeTakenOver is false while a deputy of the anchor is leaving. The eviction may then wait for the newcomer, which must not wait for a deputy.
func mayBeTakenOver(members member.Table) bool {
	return !members.Failover().Voters.IsZero() &&
		!slices.ContainsFunc(members.DeputiesOf(members.Anchor()).All(), func(o clock.Origin) bool { return members.StateOf(o) != member.Joined })
}

// admit takes steps 1 and 2 for a location that is not a member.
func (a *Admit) admit(members member.Table) Effect {
	r := a.Request
	if a.Region && !a.Listed {
		return refuse(CodeUnlisted, "location %s is no longer on the list of locations of %s, according to the region's anchor", r.Name, r.Fabric)
	}
	if r.Feature < a.Floor {
		return a.refuseVersion()
	}
	if leaving := members.Leaving(); members.Failover().On() && len(leaving) > 0 { // the eviction would wait for the newcomer's copy
		return refuse(CodeNotYet, "fabric %s admits no location until the eviction of %s is complete", a.Fabric.Title(), leaving[0].Name)
	}
	if at := members.RejoinAt(r.Name); at != 0 && a.WallMs < at {
		return refuse(CodeNotYet, "location %s has failed repeatedly, so fabric %s admits it again in %d s; switch the failover off to admit it now",
			r.Name, a.Fabric.Title(), (at-a.WallMs+999)/1000)
	}
	origin := r.Origin
	if origin == 0 || members.StateOf(origin) != 0 { // the requester proposes no origin, or one that was already used
		if a.Reply.Founding { // other anchors may be admitting members too
			return refuse(CodeNotYet, "fabric %s may have been created at other locations too, and not all of them have responded: this location cannot get a new replica id until they do", r.Fabric)
		}
		origin = members.NextOrigin()
	}
	if a.remembered != origin {
		a.remembered = origin
		return SaveAdmission{Name: r.Name, Admission: Admission{Nonce: r.Nonce, Origin: origin}}
	}
	return Append{Change: member.Change{Kind: member.Join, Origin: origin, Name: r.Name, Address: r.Address, Latitude: r.Latitude, Longitude: r.Longitude,
		Nonce: hashOf(r.Nonce)}}
}

// hashOf is never 0.
func hashOf(nonce string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(nonce)) // it never fails
	return h.Sum64() | 1
}

func (a *Admit) refuseVersion() Effect {
	return refuse(CodeRefused, "%v", &feature.TooOldError{Peer: "location " + a.Request.Name, Level: a.Request.Feature, Floor: a.Floor})
}
