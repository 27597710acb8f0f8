package fabric

import "github.com/selvedge-db/selvedge/clock"

// A single-writer document may be written by only one location, its home. The home normally hands that role to any location that
// requests it. A pin postpones the handover. Stream consumers need that, because a location owns a partition by being the home of the
// document with its checkpoint.

// PinHome keeps the home of a document at this location while busy returns true, so that a consumer does not lose its partition in the
// middle of its work. Only the location except may still take it. busy runs on the commit path and must not wait for a transaction.
func (ps *Promises) PinHome(collection, key string, except clock.Origin, busy func() bool) {
	coll, ok := ps.core.state.Load().schema.Collection(collection)
	if !ok {
		return
	}
	ps.owners.mu.Lock()
	defer ps.owners.mu.Unlock()
	if ps.owners.pins == nil {
		ps.owners.pins = map[string]*homePin{}
	}
	ps.owners.pins[homeResource(coll, key).name()] = &homePin{except, busy}
}

// homePin is a home that this location refuses to transfer.
type homePin struct {
	except clock.Origin
	busy   func() bool
}

// isPinned reports whether this location refuses the named home to the requester. It drops a pin that is no longer busy.
func (o *ownershipTable) isPinned(name string, requester clock.Origin) bool {
	o.mu.Lock()
	k, ok := o.pins[name]
	o.mu.Unlock()
	if !ok {
		return false
	}
	if k.busy() {
		return requester != k.except
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if current := o.pins[name]; current != nil && current != k { // pinned again while busy ran
		return requester != current.except
	}
	delete(o.pins, name)
	return false
}

// RecheckPins reconsiders the pending requests of other locations for homes, after a pinned home has stopped being busy.
func (ps *Promises) RecheckPins() {
	if len(ps.owners.openRequests()) > 0 {
		ps.owners.notify()
	}
}
