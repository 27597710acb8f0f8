package command

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/api"
)

// fetchRows is how many documents a region is asked for at a time.
const fetchRows = 2000

// RegionListing is a range of the rows of a placed collection. Keys begin with their region, so reading the regions one after another
// gives key order.
type RegionListing struct {
	list      List
	keyless   bool
	regions   []string                // in the order of the range
	snapshots map[string]*api.Listing // of the regions that this machine runs; the others are fetched in pages
	run       Runner[List, Page]
	hold      func(region string) api.HeldResult
	streamed  *api.PlacedRows // set if the other regions stream their rows instead
	whole     *api.Listing    // in place of the regions, if rows can move between them
}

// OpenRegions is Open for a placed collection.
func (l List) OpenRegions(ctx context.Context, rows *api.PlacedRows, run Runner[List, Page]) (*RegionListing, error) {
	if err := l.checkRegions(ctx, rows); err != nil {
		return nil, err
	}
	names, err := rows.Regions()
	if err == nil {
		l.After, err = rows.WholeKey(l.After)
	}
	if err != nil {
		return nil, err
	}
	r := &RegionListing{list: l, keyless: rows.Keyless, regions: inKeyOrder(names, l.Descending), snapshots: map[string]*api.Listing{}, run: run, hold: rows.Hold}
	if r.whole, err = rows.ListAll(ctx, r.regions, l.Range); err != nil {
		return nil, err
	} else if r.whole != nil {
		r.regions = nil
		return r, nil
	}
	for _, name := range names {
		snapshot, err := rows.List(ctx, name, l.firstRows(-1).Range)
		if err != nil {
			r.Close()
			return nil, NameSilentRegion(err, name)
		}
		if snapshot != nil {
			r.snapshots[name] = snapshot
		}
	}
	// A second page, found by its offset, could repeat or miss a row.
	if name := r.FirstWithoutSnapshot(); name != "" && r.keyless && (l.Limit < 0 || l.Limit > maxPageRows-l.Offset) {
		r.streamed = rows
	}
	return r, nil
}

func (l List) checkRegions(ctx context.Context, rows *api.PlacedRows) error {
	if l.Offset < 0 {
		return api.Fail(api.BadParameter, "offset %d: want zero or more", l.Offset)
	}
	if l.KeyValue {
		if err := rows.CheckKeyValues(); err != nil {
			return err
		}
	}
	return admitAll(rows)
}

// firstRows returns the command for one region, which cannot know its share of the offset.
func (l List) firstRows(limit int) List {
	l.Offset, l.Limit = 0, limit
	return l
}

// inKeyOrder sorts regions as their keys sort: eu-west:a comes before eu:a.
func inKeyOrder(regions []string, descending bool) []string {
	sorted := slices.SortedFunc(slices.Values(regions), func(a, b string) int { return cmp.Compare(a+":", b+":") })
	if descending {
		slices.Reverse(sorted)
	}
	return sorted
}

// Close releases the snapshots.
func (r *RegionListing) Close() {
	if r.whole != nil {
		r.whole.Close()
	}
	for _, snapshot := range r.snapshots {
		snapshot.Close()
	}
}

// FirstWithoutSnapshot returns a region that is fetched in pages, or "".
func (r *RegionListing) FirstWithoutSnapshot() string {
	for _, name := range r.regions {
		if r.snapshots[name] == nil {
			return name
		}
	}
	return ""
}

// Probe fails unless the regions of a long range answer. A gateway can send no error once its reply has begun.
func (r *RegionListing) Probe(ctx context.Context) error {
	if r.list.Limit >= 0 && r.list.Limit <= fetchRows { // a short range may not reach all regions
		return nil
	}
	var probes []Part[List, Page]
	for _, name := range r.regions {
		if r.snapshots[name] == nil {
			probes = append(probes, Part[List, Page]{Region: name, Command: r.list.firstRows(1)})
		}
	}
	r.run(ctx, probes)
	return firstError(probes)
}

var errLimitReached = errors.New("the listing has reached its limit")

// Each is like api.Listing.Each.
func (r *RegionListing) Each(ctx context.Context, visit func(*api.Document) error) (err error) {
	if r.whole != nil {
		return r.whole.Each(ctx, visit)
	}
	skip, left := r.list.Offset, r.list.Limit
	inRange := func(d *api.Document) error {
		if skip > 0 {
			skip--
			return nil
		}
		left--
		if err := visit(d); err != nil || left != 0 {
			return err
		}
		return errLimitReached
	}
	for _, name := range r.regions {
		if left == 0 || err != nil {
			break
		}
		if snapshot := r.snapshots[name]; snapshot != nil {
			err = snapshot.Each(ctx, inRange)
		} else if r.streamed != nil {
			err = r.streamed.Stream(ctx, name, r.list.firstRows(-1).Range, inRange)
		} else if left > 0 && (r.keyless || left < fetchRows-skip) {
			err = r.fetch(ctx, name, skip+left, inRange)
		} else {
			err = r.fetch(ctx, name, fetchRows, inRange)
		}
	}
	if errors.Is(err, errLimitReached) {
		return nil
	}
	return err
}

// fetch visits the rows of a region. Each page begins after the last key, so a concurrent write neither repeats nor hides another row.
func (r *RegionListing) fetch(ctx context.Context, region string, pageRows int, visit func(*api.Document) error) error {
	list := r.list.firstRows(pageRows)
	for {
		parts, held := []Part[List, Page]{{Region: region, Command: list}}, r.hold(region)
		r.run(ctx, parts)
		page, failure := parts[0].Result, parts[0].Failure()
		switch {
		case failure != nil && failure.Code == api.ResourceLimit && list.Limit > 1 && !r.keyless:
			list.Limit = max(list.Limit/8, 1) // the page was too large to forward; an older member does not bound its bytes
			continue
		case failure != nil:
			return failure
		}
		for i := range page.Rows {
			if err := held.Check(ctx); err != nil {
				return err
			}
			if err := visit(&page.Rows[i]); err != nil {
				return err
			}
			list.After = page.Rows[i].Key
		}
		if !page.More && len(page.Rows) < list.Limit {
			return nil
		}
	}
}
