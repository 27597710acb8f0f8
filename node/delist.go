package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// A location leaves a fabric in order: it refuses writes, the others get all that it has acknowledged, and only then does
// it ask the anchor to end its membership. It does so whenever the list of the fabric's locations no longer names it, so
// that lists that are changed at two places at once lose nothing. Only Evict, and a change of the list that is forced, end
// the membership of a location that has not asked for it.

const (
	methodLeave       = "leave"
	methodLeaveForced = "leave-forced" // though local collections go with the fabric
	departTime        = 10 * time.Second
	forcedWait        = 3 * time.Second // for a location to hand over that is taken off in any case
	replyTime         = time.Second     // is kept of a caller's deadline for the answer to travel
)

// departure is how far this location is on its way out of a fabric.
type departure struct {
	busy atomic.Bool
	sent atomic.Bool // the others have all that was committed here
}

// gate opens or closes a fabric for writes while this location leaves it.
func (d *departure) gate(f *fabric.Fabric, e cluster.Gate) {
	switch {
	case e.Final:
		d.sent.Store(true)
	case e.Open:
		d.sent.Store(false)
		f.AllowWrites(delistedGate)
	default:
		f.RefuseWrites(delistedGate, delistedText)
	}
}

// keepToList takes this location out of a fabric whose list does not name it. It is true when the location is in the fabric and
// stays.
func (h *hosted) keepToList(l listing.Listing) (stays bool) {
	n := h.node
	if h.departure.busy.Load() || h.rejectedFor.Load() != 0 || !h.holdsAll() {
		return false // it is out already, or not in yet
	}
	if l.Locations[n.cfg.Location.Name] && !h.departure.sent.Load() {
		h.fabric.AllowWrites(delistedGate)
		return true
	}
	n.go_(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, departTime)
		defer cancel()
		if err := h.depart(ctx); err != nil {
			n.log.Info("not out of a fabric yet", "fabric", h.reg.ID, "error", err)
		}
	})
	return false
}

// unlistedGate is closed at a location that joined again by a directory that was out of date.
const unlistedGate = "unlisted"

// refuseUntilListed refuses writes until the directory here is as new as the anchor's and lists this location. Otherwise the location
// would commit its old transactions again just before it leaves, and the conflicts of the refused ones would be deleted with the fabric.
func (h *hosted) refuseUntilListed(directory []cluster.Stamp) {
	if len(directory) == 0 {
		return
	}
	n := h.node
	if key, _, err := firstUnsent(n.db, h.reg.ID); err == nil && key == nil {
		return // there are no old transactions
	}
	var seen clock.Vector
	for _, row := range directory {
		seen.Raise(row.Origin, row.Time)
	}
	listed := func() bool {
		system := n.fabricByID(systemID)
		return system != nil && system.fabric.Await(h.lasts, seen) == nil && n.listings()[h.reg.ID].Locations[n.cfg.Location.Name]
	}
	h.fabric.RefuseWrites(unlistedGate, delistedText)
	n.go_(func(context.Context) {
		for !listed() {
			if env.Sleep(h.lasts, n.env.Clock, recommitRetry) != nil {
				return
			}
		}
		h.fabric.AllowWrites(unlistedGate)
	})
}

// depart hands everything over and lets the anchor end this location's membership. Once that is asked for there is no way
// back: the location takes no writes until it is out, and joins again if it is on the list again.
func (h *hosted) depart(ctx context.Context) error {
	n := h.node
	if !h.departure.busy.CompareAndSwap(false, true) {
		return nil
	}
	defer func() {
		h.departure.busy.Store(false)
		n.changed.Add(1) // the gate may be closed though the location stays
	}()
	l := cluster.Leave{Fabric: fabricView{h}, Location: n.cfg.Location.Name, Stays: func() bool {
		l, lives := n.listings()[h.reg.ID]
		return lives && l.Locations[n.cfg.Location.Name] && !h.departure.sent.Load() // it was put back on the list since
	}}
	_, err := h.run(ctx, l.Next)
	return err
}

// SetFabricLocations changes where a fabric lives. Locations that are left out hand over first. When one cannot, it stays
// and the error says what would be lost; force takes it off all the same.
func (n *Node) SetFabricLocations(ctx context.Context, tenant, name string, locations []string, force bool) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	l, ok := n.listings()[h.reg.ID]
	if !ok || name == systemID {
		return api.Fail(api.BadParameter, "fabric %q lives at every location", name)
	}
	before := l.Locations
	if err := n.setLocations(&l, locations); err != nil {
		return err
	}
	members := h.fabric.Status().Members
	if anchor := anchorOf(members); !l.Locations[anchor] {
		return api.Fail(api.BadParameter, "location %q is the anchor of fabric %q: it decides on its members and cannot be dropped; first let another one take over: selvedge location anchor NAME --fabric %s", anchor, name, name)
	}
	var added []value.Member
	for name := range l.Locations {
		if !before[name] {
			added = append(added, value.Member{Name: name, Value: value.Bool(true)})
		}
	}
	if len(added) > 0 {
		if err := n.patchListing(ctx, l, value.Member{Name: "locations", Value: value.Object(added...)}); err != nil {
			return err
		}
	}
	for _, location := range n.toTakeOff(before, l.Locations, members) {
		if err := h.takeOff(ctx, location, force); err != nil {
			return err
		}
	}
	return nil
}

// toTakeOff lists the locations that a fabric is to lose, this one last. One that is off the list may still be a member.
func (n *Node) toTakeOff(listed, wanted map[string]bool, members member.Table) []string {
	var out []string
	for name := range listed {
		out = append(out, name)
	}
	for _, m := range members.Remaining() {
		out = append(out, m.Name)
	}
	slices.Sort(out)
	out = slices.DeleteFunc(slices.Compact(out), func(name string) bool { return wanted[name] || name == n.cfg.Location.Name })
	if here := n.cfg.Location.Name; !wanted[here] {
		out = append(out, here)
	}
	return out
}

// handsOver lets a location that is up leave in order, though local collections go with it, unless that takes long.
func (h *hosted) handsOver(ctx context.Context, location string) bool {
	n := h.node
	if location != n.cfg.Location.Name && !h.heard()[location] {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, forcedWait)
	defer cancel()
	err := h.askToLeave(ctx, location, methodLeaveForced)
	if err != nil {
		n.log.Info("taken off a fabric's list without handing over", "fabric", h.reg.ID, "location", location, "error", err)
	}
	return err == nil && !n.listings()[h.reg.ID].Locations[location]
}

// takeOff takes a location off a fabric's list, after it has handed over. With force it need not be able to.
func (h *hosted) takeOff(ctx context.Context, location string, force bool) error {
	n := h.node
	_, joined := h.fabric.Status().Members.ByName(location)
	if force && joined {
		if h.handsOver(ctx, location) {
			return nil
		}
		return n.Evict(ctx, h.reg.Tenant, h.reg.Name, location)
	}
	if !force {
		err := h.askToLeave(ctx, location, methodLeave)
		var answer *mesh.CallError
		if errors.As(err, &answer) && answer.Code == codeLocal {
			return api.Fail(api.Refused, "%s", answer.Message)
		}
		if err != nil {
			return api.Fail(api.Refused, "location %q stays in fabric %q, as it cannot hand over: %v. %s would be missing at the others; to take it off all the same, say so with force",
				location, h.reg.Name, err, h.unheard(location))
		}
	}
	if l := n.listings()[h.reg.ID]; l.Locations[location] {
		return n.delist(ctx, l, location)
	}
	return nil
}

// unheard says what a location may have acknowledged that is not known here.
func (h *hosted) unheard(location string) string {
	for _, p := range h.runner().Status().Peers {
		if p.Name == location && p.Silent >= 0 {
			return fmt.Sprintf("What it has acknowledged since it was last heard, %s ago,", time.Duration(p.Silent)*time.Millisecond)
		}
	}
	for _, m := range h.runner().Status().Members {
		if m.Name == location && m.Silent >= 0 {
			return fmt.Sprintf("What it has acknowledged since it was last heard, %s ago,", time.Duration(m.Silent)*time.Millisecond)
		}
	}
	return "What it has acknowledged and not sent"
}

// askToLeave returns when a location has handed over all that it has of a fabric, and is off its list.
func (h *hosted) askToLeave(ctx context.Context, location, method string) error {
	n := h.node
	if location == n.cfg.Location.Name {
		return h.leave(ctx, method == methodLeaveForced)
	}
	address := n.address(location, n.places()[location].Address)
	if m, ok := h.fabric.Status().Members.ByName(location); ok {
		address = n.addressOf(m)
	}
	data, err := n.transport.Call(ctx, address, method, []byte(h.reg.ID))
	if err != nil {
		return err
	}
	var done cluster.Stamp
	if err := json.Unmarshal(data, &done); err != nil {
		return fmt.Errorf("answer of %s: %w", location, err)
	}
	// Else its write to the list could win over one that is made here later.
	return n.fabricByID(systemID).fabric.Await(ctx, clock.VectorOf(clock.Row{Origin: done.Origin, Time: done.Time}))
}

// leave takes this location out of the fabric in order; when it has local collections, only with force.
func (h *hosted) leave(ctx context.Context, force bool) error {
	if err := mayGo([]*hosted{h}); err != nil && !force {
		return &mesh.CallError{Code: codeLocal, Message: api.AsError(err).Message}
	}
	return h.node.Leave(ctx, h.reg.Tenant, h.reg.Name, true)
}

const wholeEvery = 20 * time.Millisecond

// awaitWhole waits until the fabric's data is here.
func (h *hosted) awaitWhole(ctx context.Context) error {
	for !h.holdsAll() {
		if err := env.Sleep(ctx, h.node.env.Clock, wholeEvery); err != nil {
			return fmt.Errorf("fabric %s is still being copied to this location: %w", h.reg.ID, err)
		}
	}
	return nil
}

// answerLeave takes this location out of a fabric in order, and says up to where its log of the system fabric tells so.
func (n *Node) answerLeave(ctx context.Context, id string, force bool) ([]byte, error) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, end.Add(-replyTime))
		defer cancel()
	}
	if err := n.awaitAdopted(ctx, id); err != nil {
		return nil, &mesh.CallError{Code: cluster.CodeRefused, Message: err.Error()}
	}
	// Without the fabric there is nothing to hand over; if it comes in the meantime, reconciling departs from it.
	if h := n.fabricByID(id); h != nil {
		err := h.awaitWhole(ctx)
		if err == nil {
			err = h.leave(ctx, force)
		}
		var local *mesh.CallError
		if errors.As(err, &local) {
			return nil, local
		}
		if gone := api.AsError(err); err != nil && gone.Code != api.FabricNotFound {
			return nil, &mesh.CallError{Code: cluster.CodeRefused, Message: err.Error()}
		}
	}
	system := n.fabricByID(systemID).fabric
	self := system.Status().Self
	return json.Marshal(cluster.Stamp{Time: system.Seen().At(self), Origin: self})
}
