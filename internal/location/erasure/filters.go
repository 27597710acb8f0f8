package erasure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// Filters names the data subjects whose MQTT filters end.
type Filters struct {
	Region   string   `json:"region"`
	Subjects []string `json:"subjects"` // the hashes of their names
}

// purgeFiltersCall is Readers.EraseFilters for a parent, followed by a purge of the files.
var purgeFiltersCall = call.Call[Filters, call.None]{Method: "purge-filters.1", From: call.AnyLocation, To: call.Parent, Shows: region.HashData, Reply: call.Empty()}

// erasedAmongCall takes hashes of data subjects, and returns those that a region has erased.
var erasedAmongCall = call.Call[[]string, []string]{Method: "erased-among.1", From: call.AnyLocation, To: call.Region, Shows: region.HashData}

// purgeFilters ends the MQTT subscriptions that name erased subjects, at this location and at the outsiders that have registered.
// The parents come first, because their sessions restore the filters of their parts in the region.
func (p parentPurger) purgeFilters(ctx context.Context, subjects []string) error {
	all, err := local.InView(p.region.Fabric(), fabric.Erasure{}.WithErased) // a subject that has moved still has messages here
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(s string) bool { _, erased := slices.BinarySearch(all.Subjects, s); return !erased })
	if err != nil || len(subjects) == 0 {
		return err
	}
	ref := p.region.Named().Ref()
	holders, err := p.registered(func(parent local.Copy) ([]string, error) { return p.filterHolders(parent, ref.Region) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
	defer cancel()
	filters := Filters{Region: ref.Region, Subjects: subjects}
	for _, location := range holders {
		if _, err := purgeFiltersCall.SendAt(ctx, p.Regions, location, parentOf(ref), filters); err != nil {
			return fmt.Errorf("at %s: %w", location, err)
		}
	}
	return p.Readers.EraseFilters(ctx, ref, filters)
}

// absentFilterHolders returns the locations that have registered a filter for a region, and have left its parent. No purge reaches them.
func (s *Service) absentFilterHolders(parent *fabric.Fabric, regionName string) ([]string, error) {
	if !parent.Here() {
		return nil, errors.New("the global collections are not at this location yet")
	}
	names, err := local.InView(parent, func(v *fabric.View) ([]string, error) { return s.Readers.FilterHolders(v, regionName) })
	present := directory.NamesOfMembers(parent.Status().Members.Remaining())
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(present, name) }), err
}

// erasedAmong asks a region which of some subjects are erased. The result is sorted.
func (s *Service) erasedAmong(ctx context.Context, ref call.Ref, hashes []string) (erased []string, _ error) {
	const hashesPerCall = 10_000
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for page := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(hashes))), hashesPerCall) {
		found, err := erasedAmongCall.Send(ctx, s.Regions, ref, page)
		if err != nil {
			return nil, fmt.Errorf("region %s: %w", ref.Region, err)
		}
		erased = append(erased, found...)
	}
	return erased, nil
}

func serveErasedAmong(_ context.Context, in call.Inbound, hashes []string) ([]string, error) {
	all, err := local.InView(in.Fabric, fabric.Erasure{}.WithErased)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(hashes, func(hash string) bool { _, erased := slices.BinarySearch(all.Subjects, hash); return !erased }), nil
}

func (s *Service) filterHolders(parent local.Copy, regionName string) ([]string, error) {
	return local.InView(parent.Fabric(), func(v *fabric.View) ([]string, error) { return s.Readers.FilterHolders(v, regionName) })
}

func (s *Service) serveFilterPurge(ctx context.Context, in call.Inbound, filters Filters) (none call.None, _ error) {
	h, err := s.Find(in.Tenant, in.Ref.Fabric)
	if err == nil {
		err = s.Readers.EraseFilters(ctx, in.Ref, filters)
	}
	if err != nil {
		return none, err
	}
	// These have the sessions and groups, and the messages that groups have parked.
	return none, s.Sets.Purge(ctx, h, CopyPurge{Spaces: []byte{layout.State, layout.Tables, layout.Cells}})
}

// filtersPurged reports whether this location has purged the filters that name a subject of the dropped region, and starts that
// otherwise. It remembers the outcome in memory only, because an outsider must not store the hash.
func (p dropPurger) filtersPurged(hash string) (bool, error) {
	here := p.Name
	if holders, err := p.filterHolders(p.parent, p.ref.Region); err != nil || !slices.Contains(holders, here) {
		return err == nil, err
	}
	job := fmt.Sprint(purgeFiltersCall.Method, p.parent.Named().Number, hash, p.drops)
	done, started := p.purging.LoadOrStore(job, false)
	if !started {
		p.Go(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
			defer cancel()
			filters := Filters{Region: p.ref.Region, Subjects: []string{hash}}
			if _, err := purgeFiltersCall.SendAt(ctx, p.Regions, here, parentOf(p.ref), filters); err != nil {
				p.Log.Info("the purge of a dropped region is waiting", "fabric", p.ref.FabricName(), "for", err)
				p.purging.Delete(job)
			} else {
				p.purging.Store(job, true)
			}
		})
	}
	return done.(bool), nil
}
