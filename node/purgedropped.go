package node

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A member that is cut off keeps a dropped region, and serves it. So the receipt of a subject that has lived in one needs a confirmation.
// The region's members and the subject's further moves were dropped with it, so every location of the parent confirms for all drops.

// surveyDrops fails unless confirmDrops succeeds at all locations of the parent. Each first catches up with the directory here.
func (c regionChange) surveyDrops(ctx context.Context) error {
	parent, err := c.node.find(c.ref.Tenant, c.ref.Fabric)
	if err != nil {
		return err
	}
	_, members := parent.fabric.Known()
	locations := members.Remaining()
	if len(locations) == 0 {
		return regioncall.Declined("has no copy of the fabric yet")
	}
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())*3/4) // leaves time for the reply
	defer cancel()
	waiting := make([]string, len(locations))
	var calls sync.WaitGroup
	for i, m := range locations {
		calls.Go(func() {
			if _, err := c.node.regions.newCall(c.ref, methodConfirmDrops, []byte("{}")).tryEach(ctx, []string{m.Name}); err != nil {
				waiting[i] = m.Name
			}
		})
	}
	calls.Wait()
	if waiting = slices.DeleteFunc(waiting, func(name string) bool { return name == "" }); len(waiting) > 0 {
		return api.Fail(api.RegionUnreachable, "waiting for %s to confirm the purge of dropped regions", strings.Join(waiting, ", "))
	}
	return nil
}

// confirmDrops declines while this location has a copy of a dropped region of the parent, or has not purged its files of one.
func (c regionChange) confirmDrops(context.Context) error {
	n, catalog := c.node, c.node.regions.catalog()
	if err := catalog.clientError(c.ref.Tenant); err != nil {
		return err
	}
	copies, err := n.registry.fabrics() // first, because a copy is listed as departed before it leaves the registry
	if err != nil {
		return err
	}
	parent := fabricName{c.ref.Tenant, c.ref.Fabric}
	for _, reg := range copies {
		ref := refOf(reg.Tenant, reg.Name)
		if (fabricName{ref.Tenant, ref.Fabric}) != parent || !slices.Contains(catalog.dropped[parent], ref.Region) {
			continue
		}
		if r, h := catalog.regions[ref], n.fabricByID(reg.ID); r == nil || h == nil || r.ID != reg.ID || !foundedBy(r.founders, h.fabric) {
			return regioncall.Declined("still has a dropped region")
		}
	}
	departed, err := keySuffixes(n.db, departedPrefix)
	if len(departed) > 0 {
		return regioncall.Declined("is purging its files")
	}
	return err
}
