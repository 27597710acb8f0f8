package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/mesh"
)

// Evict ends the membership of a location. A refusal has changed nothing; a failure after the first change is in doubt.
func (n *Node) Evict(ctx context.Context, tenant, name, location string) error {
	h, err := n.find(tenant, cmp.Or(name, systemID))
	if err != nil {
		return err
	}
	if _, member := h.fabric.Status().Members.ByName(location); !member {
		return api.Fail(api.LocationNotFound, "location %q is not a member of fabric %q", location, h.reg.Name)
	}
	e := eviction{node: n, tenant: tenant, location: location}
	if h.reg.ID == systemID {
		e.addPlanet()
	}
	e.fabrics = append(e.fabrics, h)
	if err := e.check(ctx); err != nil {
		return err
	}
	return e.run(ctx)
}

// eviction removes a location from one fabric or from the planet.
type eviction struct {
	node      *Node
	tenant    string // of the caller
	location  string
	fabrics   []*hosted         // in the order of eviction: the system fabric is last
	elsewhere []listing.Listing // fabrics of the location that are not here, and so keep it as a member
}

// addPlanet adds all fabrics of the location except the system fabric.
func (e *eviction) addPlanet() {
	listings := e.node.listings()
	for _, h := range e.node.all() {
		if _, member := h.fabric.Status().Members.ByName(e.location); member && h.reg.ID != systemID {
			e.fabrics = append(e.fabrics, h)
		}
		delete(listings, h.reg.ID)
	}
	slices.SortFunc(e.fabrics, func(a, b *hosted) int { return cmp.Compare(a.reg.ID, b.reg.ID) })
	for _, id := range slices.Sorted(maps.Keys(listings)) {
		if l := listings[id]; l.Locations[e.location] {
			e.elsewhere = append(e.elsewhere, l)
		}
	}
}

// check changes nothing. Its refusal names every obstacle, and every fabric that the eviction would lose or miss.
func (e *eviction) check(ctx context.Context) error {
	titles := map[string][]string{} // of fabrics, by anchor
	failures := map[string]error{}  // by anchor
	for _, h := range e.fabrics {
		anchor := anchorOf(h.fabric.Status().Members)
		if titles[anchor] == nil && anchor != e.location {
			failures[anchor] = e.pingAnchor(ctx, h)
		}
		titles[anchor] = append(titles[anchor], e.title(h.reg.Tenant, h.reg.Name))
	}
	var reasons []string
	for _, anchor := range slices.Sorted(maps.Keys(titles)) {
		fabrics := strings.Join(titles[anchor], ", ")
		if anchor == e.location {
			reasons = append(reasons, fmt.Sprintf("location %q is the anchor of %s: let another member take over first "+
				"(location anchor NAME; with --force, asked at NAME, when %s is gone for good)", anchor, fabrics, anchor))
		} else if err := failures[anchor]; err != nil {
			reasons = append(reasons, fmt.Sprintf("evicting %s from %s: %v", e.location, fabrics, err))
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	for _, l := range e.elsewhere {
		reasons = append(reasons, e.describeElsewhere(l))
	}
	return api.Fail(api.Refused, "%s", strings.Join(reasons, "; "))
}

// pingAnchor asks a fabric's anchor to evict the empty name, which every version answers without a change.
func (e *eviction) pingAnchor(ctx context.Context, h *hosted) error {
	err := e.node.evict(ctx, h, "", 0)
	if isNoMember(err) {
		return nil
	}
	return cmp.Or(errors.Unwrap(err), err) // the outer text has the empty name
}

func isNoMember(err error) bool {
	var call *mesh.CallError
	return errors.As(err, &call) && call.Code == cluster.CodeNoMember
}

func (e *eviction) run(ctx context.Context) error {
	n := e.node
	changed := false
	for _, h := range e.fabrics {
		// The list changes first, because a running location that is still listed would join again.
		if l := n.listings()[h.reg.ID]; l.Locations[e.location] {
			if err := n.delist(ctx, l, e.location); err != nil && changed {
				return e.inDoubt(h, err)
			} else if err != nil {
				return err
			}
		}
		changed = true
		// Once off the list, the location may have left by itself, and the fabric may be gone from here.
		if err := n.evict(ctx, h, e.location, 0); err != nil && !isNoMember(err) && (h.lasts.Err() == nil || n.ctx.Err() != nil) {
			return e.inDoubt(h, err)
		}
	}
	for _, l := range e.elsewhere {
		text := e.describeElsewhere(l)
		n.log.Warn(text)
		n.note(api.EventWarn, "evict", l.Tenant, "%s", text)
	}
	return nil
}

// inDoubt reports a failure after which the eviction can still take effect: a list has changed, or the anchor's reply was lost.
func (e *eviction) inDoubt(h *hosted, cause error) error {
	err := api.Fail(api.DeadlineExceeded, "the eviction of %q has begun and may take effect, but is not confirmed for %s: %v",
		e.location, e.title(h.reg.Tenant, h.reg.Name), cause)
	err.InDoubt = true
	return err.WithHelp("Repeat the eviction until it succeeds, or answers that the location is not a member.")
}

func (e *eviction) describeElsewhere(l listing.Listing) string {
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(l.Locations)), func(name string) bool { return name == e.location })
	if len(others) == 0 {
		return fmt.Sprintf("%s lives only at %s, and is lost with its data folder", e.title(l.Tenant, l.Name), e.location)
	}
	return fmt.Sprintf("%s is not at this location: evict %s from it at %s", e.title(l.Tenant, l.Name), e.location, strings.Join(others, " or "))
}

func (e *eviction) title(tenant, name string) string {
	if tenant == e.tenant {
		return fmt.Sprintf("fabric %q", name)
	}
	return fmt.Sprintf("fabric %q of tenant %q", name, tenant)
}
