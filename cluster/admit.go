package cluster

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/mesh"
)

// Admit is the state machine that answers a request to join a fabric. The anchor, the member that decides on membership,
// commits the join entry, which gives the requester an origin (replica id). Any other location replies with the anchor's
// address. An anchor runs one Admit at a time.
type Admit struct {
	Fabric  Fabric
	Request JoinRequest
	// Listed is true if the fabric's list of locations in the directory names the requester, or if the fabric has no list.
	Listed bool
	Needs  uint32    // the feature level (package feature) that the requester needs to read the fabric's data
	Mesh   int       // the maximum number of members in a full mesh; above it, all must support the links of replication/plan; 0 for no limit
	Knows  uint32    // the lowest feature level of the members; 0 while one is unknown
	Reply  JoinReply // the caller sets Tenant, and Founding if the fabric may have been created concurrently elsewhere; Origin is set on admission

	remembered clock.Origin // the origin last persisted with a Remember effect
	flushed    bool         // a Flush effect was returned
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
	// A former member is admitted so that it can leave gracefully, since it may have been
	// restored from a backup.
	if !a.Listed && r.Replaces == 0 {
		return refuse(CodeNotYet, "location %s is not on the list of %s, as far as its anchor knows", r.Name, r.Fabric)
	}
	if m, isMember := members.ByName(r.Name); isMember {
		return a.readmit(m, members)
	}
	return a.admit(members)
}

// readmit handles a request from a location that is already a member. If this very request made it one, readmit replies with its
// origin; every successful join ends here. If the location gives up its old origin, readmit evicts that, and the next step admits it.
func (a *Admit) readmit(m member.Member, members member.Table) Effect {
	r := a.Request
	previous, err := a.Fabric.Remembered(r.Name)
	if err != nil {
		return Done{Err: err}
	}
	// This anchor has admitted the request: in the previous step, or in an earlier run whose reply was lost, even before a restart.
	retried := previous == Admission{Nonce: r.Nonce, Origin: m.Origin}
	// Another anchor admitted the location under the identity that it proposes, and the reply was lost.
	replyLost := r.Replaces == 0 && r.Origin == m.Origin
	switch {
	case retried && !a.flushed:
		a.flushed = true
		return Flush{} // the reply must not name an entry that a crash can undo
	case retried:
		a.Reply.Origin, a.Reply.Join = m.Origin, Stamp{Time: m.Incarnation, Origin: members.Anchor()}
		for _, other := range members.Counted() { // includes those whose eviction is under way
			if other.Origin != m.Origin {
				a.Reply.Members = append(a.Reply.Members, mesh.Peer{Name: other.Name, Address: a.Fabric.Address(other)})
			}
		}
		return doneWithReply(a.Reply)
	case r.Replaces != m.Origin && !replyLost:
		return refuse(CodeRefused, "a location %q is a member of %s already: start it with its own data, or evict it first", r.Name, r.Fabric)
	case r.Feature < a.Needs: // a request that will be refused must not end the membership
		return a.refuseVersion()
	}
	return Append{Change: member.Change{Kind: member.Evict, Origin: m.Origin}}
}

// admit adds a location that is not a member, in two steps. It first persists which origin the request gets, so that a retry is
// recognized after a crash, and then commits the join entry.
func (a *Admit) admit(members member.Table) Effect {
	r := a.Request
	if r.Feature < a.Needs {
		return a.refuseVersion()
	}
	if refusal := a.checkMeshLimit(len(members.Remaining())); refusal != nil { // the replication topology omits members that are leaving
		return refusal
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
		return Remember{Name: r.Name, Admission: Admission{Nonce: r.Nonce, Origin: origin}}
	}
	return Append{Change: member.Change{Kind: member.Join, Origin: origin, Name: r.Name, Address: r.Address, Latitude: r.Latitude, Longitude: r.Longitude}}
}

func (a *Admit) refuseVersion() Effect {
	return refuse(CodeRefused, "fabric %s has %s, which the version at location %s does not know: upgrade that location first, then it can join",
		a.Request.Fabric, feature.Name(a.Needs), a.Request.Name)
}

// checkMeshLimit refuses to grow beyond a full mesh while any location's version lacks the sparse topology of replication/plan.
// In a fabric that is above the limit already, all members support it.
func (a *Admit) checkMeshLimit(members int) Effect {
	r := a.Request
	switch {
	case a.Mesh == 0 || members < a.Mesh:
		return nil
	case r.Feature < feature.Trees:
		return refuse(CodeRefused, "fabric %s would exceed %d locations, which the version at location %s does not support: upgrade that location first, then it can join", r.Fabric, a.Mesh, r.Name)
	case members == a.Mesh && a.Knows < feature.Trees:
		return refuse(CodeNotYet, "fabric %s would exceed %d locations, which all members must support: one of them has not responded yet, or needs an upgrade", r.Fabric, a.Mesh)
	}
	return nil
}
