package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
)

// purgeFiltersMethod is api.EraseFiltersMethod for a parent, followed by a purge of the files.
const purgeFiltersMethod = "purge-filters.1"

// erasedAmongMethod is the call to a region that takes hashes of data subjects, and returns those that are erased, both as JSON.
const erasedAmongMethod = "erased-among.1"

// purgeFilters ends the MQTT subscriptions that name erased subjects, at this location and at the outsiders that have registered.
// The parents come first, because their sessions restore the filters of their parts in the region.
func (p parentPurger) purgeFilters(ctx context.Context, subjects []string) error {
	if p.region == nil {
		return nil
	}
	all, err := local.InView(p.region.fabric, fabric.Erasure{}.WithErased) // a subject that has moved still has messages here
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(s string) bool { _, erased := slices.BinarySearch(all.Subjects, s); return !erased })
	if err != nil || len(subjects) == 0 {
		return err
	}
	n, ref := p.region.node, p.region.reg.Ref()
	holders, err := p.registered(func(parent *hosted) ([]string, error) { return filterHolders(parent, ref.Region) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
	defer cancel()
	body, _ := json.Marshal(api.FilterErasure{Region: ref.Region, Subjects: subjects}) // it always encodes
	for _, location := range holders {
		if _, err := n.regions.CallAt(ctx, location, regional.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric}, purgeFiltersMethod, body); err != nil {
			return fmt.Errorf("at %s: %w", location, err)
		}
	}
	_, err = n.regions.CallAt(ctx, n.cfg.Location.Name, ref, api.EraseFiltersMethod, body)
	return err
}

// absentFilterHolders returns the locations that have registered a filter for a region, and have left its parent. No purge reaches them.
func absentFilterHolders(parent *fabric.Fabric, regionName string) ([]string, error) {
	if !parent.Here() {
		return nil, errors.New("the global collections are not at this location yet")
	}
	names, err := local.InView(parent, func(v *fabric.View) ([]string, error) { return api.FilterHolders(v, regionName) })
	present := directory.NamesOfMembers(parent.Status().Members.Remaining())
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(present, name) }), err
}

// erasedAmong asks a region which of some subjects are erased. The result is sorted.
func (d *regionDirectory) erasedAmong(ctx context.Context, ref regional.Ref, hashes []string) (erased []string, _ error) {
	const hashesPerCall = 10_000
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for page := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(hashes))), hashesPerCall) {
		var found []string
		body, _ := json.Marshal(page) // it always encodes
		reply, err := d.Call(ctx, ref, erasedAmongMethod, body)
		if err == nil {
			err = json.Unmarshal(reply, &found)
		}
		if err != nil {
			return nil, fmt.Errorf("region %s: %w", ref.Region, err)
		}
		erased = append(erased, found...)
	}
	return erased, nil
}

func serveErasedAmong(_ context.Context, in regional.Inbound) ([]byte, error) {
	var hashes []string
	if json.Unmarshal(in.Body, &hashes) != nil {
		return nil, api.Fail(api.BadParameter, "the request for erased data subjects is malformed")
	}
	all, err := local.InView(in.Fabric, fabric.Erasure{}.WithErased)
	if err != nil {
		return nil, err
	}
	return json.Marshal(slices.DeleteFunc(hashes, func(hash string) bool { _, erased := slices.BinarySearch(all.Subjects, hash); return !erased }))
}

func filterHolders(parent *hosted, regionName string) ([]string, error) {
	return local.InView(parent.fabric, func(v *fabric.View) ([]string, error) { return api.FilterHolders(v, regionName) })
}

func (d *regionDirectory) serveFilterPurge(ctx context.Context, in regional.Inbound) ([]byte, error) {
	h, err := d.node.find(in.Tenant, in.Ref.Fabric)
	if err == nil {
		_, err = d.CallAt(ctx, d.node.cfg.Location.Name, in.Ref, api.EraseFiltersMethod, in.Body)
	}
	if err != nil {
		return nil, err
	}
	// These have the sessions and groups, and the messages that groups have parked.
	return nil, purgeScope(ctx, h, scopePurge{Spaces: []byte{layout.State, layout.Tables, layout.Cells}})
}

// filtersPurged reports whether this location has purged the filters that name a subject of the dropped region, and starts that
// otherwise. It remembers the outcome in memory only, because an outsider must not store the hash.
func (p dropPurger) filtersPurged(hash string) (bool, error) {
	n, here := p.node, p.node.cfg.Location.Name
	if holders, err := filterHolders(p.parent, p.ref.Region); err != nil || !slices.Contains(holders, here) {
		return err == nil, err
	}
	job := fmt.Sprint(purgeFiltersMethod, p.parent.reg.Number, hash, p.drops)
	done, started := n.regions.purging.LoadOrStore(job, false)
	if !started {
		n.go_(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
			defer cancel()
			body, _ := json.Marshal(api.FilterErasure{Region: p.ref.Region, Subjects: []string{hash}}) // it always encodes
			if _, err := n.regions.CallAt(ctx, here, regional.Ref{Tenant: p.ref.Tenant, Fabric: p.ref.Fabric}, purgeFiltersMethod, body); err != nil {
				n.log.Info("the purge of a dropped region is waiting", "fabric", p.ref.FabricName(), "for", err)
				n.regions.purging.Delete(job)
			} else {
				n.regions.purging.Store(job, true)
			}
		})
	}
	return done.(bool), nil
}
