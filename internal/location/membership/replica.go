package membership

import (
	"context"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/replication"
)

// Copy is an open fabric or region.
type Copy interface {
	sets.Scope
	// Lasts ends when the copy is closed.
	Lasts() context.Context
	// Titled returns the fabric's name in an event, and the tenant that may read the event.
	Titled() (text, tenant string)
	AwaitReady(context.Context) error
	SetRegistration(*registry.Registration)
	// Heard says by name whether a member is up.
	Heard() map[string]bool
	// Meet lets replication talk to locations that are not among the members yet.
	Meet(locations ...string)
	StopReplication()
	// Replicate starts replication under a new identity, and forwards requests until the data is here.
	Replicate(reg *registry.Registration, known []string)
	// OnRejected passes a rejection to Replica.Reject of the machine that can act on it.
	OnRejected(replication.Rejected)
	// MarkOldCopy refuses reads until the fabric has another incarnation.
	MarkOldCopy()
	// PurgeMissedErasures begins to remove the data subjects that were erased while this location was away.
	PurgeMissedErasures()
	// Drop closes the copy and deletes its data.
	Drop()
}

// Replica is this location's membership of one open fabric.
type Replica struct {
	Copy
	service *Service
	reg     registry.Named
	fabric  *fabric.Fabric

	founding    founding
	departure   departure
	decisions   decisions
	joins       waitlock.Mutex // one join at a time, at the anchor
	rejectedFor atomic.Uint32  // replication.Reason, when this incarnation must not go on
	rejoining   atomic.Bool    // as a new incarnation, from before that is asked for until the fabric's data is here
	again       waitlock.Mutex // held while transactions of an ended incarnation are committed again
	salvaging   waitlock.Mutex
	salvaged    bool // what only this incarnation had is in a file; guarded by salvaging
}

// NewReplica is called once for each copy, as soon as its fabric is open.
func (s *Service) NewReplica(c Copy) *Replica {
	return &Replica{Copy: c, service: s, reg: c.Named(), fabric: c.Fabric(), decisions: decisions{turn: make(chan struct{}, 1)}}
}

// HasHandedOver reports whether the other members have all commits of this location, which is leaving.
func (h *Replica) HasHandedOver() bool { return h.departure.sent.Load() }

// IsLeaving reports whether a handover is running.
func (h *Replica) IsLeaving() bool { return h.departure.inProgress.Load() }

// RejectedFor returns why this incarnation must not go on, or zero.
func (h *Replica) RejectedFor() replication.Reason { return replication.Reason(h.rejectedFor.Load()) }

// IsRejoining reports whether the data of a new incarnation is yet to come.
func (h *Replica) IsRejoining() bool { return h.rejoining.Load() }

// scope returns nil for nil.
func (h *Replica) scope() sets.Scope {
	if h == nil {
		return nil
	}
	return h.Copy
}

func scopesOf(replicas []*Replica) (scopes []sets.Scope) {
	for _, h := range replicas {
		scopes = append(scopes, h.Copy)
	}
	return scopes
}

func refsOf(replicas []*Replica) (refs []call.Ref) {
	for _, h := range replicas {
		refs = append(refs, h.reg.Ref())
	}
	return refs
}

// MarkHandedOver records that the other members have all commits of this location, so that its eviction counts as a departure.
func (h *Replica) MarkHandedOver() { h.departure.sent.Store(true) }
