package erasure

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// An erasure reaches the MQTT filters of the locations whose registration it sees (filters.go). It misses one that was cut off when it
// registered, was evicted, or is restored later. So each membership of a parent checks its filters against each region for which it has
// registered, until all members have that registration. A region that has ended cannot say who was erased, so all its filters go.

// FilterChecksKey is the key of the parent's local record of filterChecks, as JSON.
const FilterChecksKey = "\x01filter-checks"

type filterChecks struct {
	Registered clock.Origin             `json:"registered,omitempty"` // the membership that has repeated the registrations of earlier ones
	Regions    map[string]checkedRegion `json:"regions,omitempty"`
}

type checkedRegion struct {
	Creations []string     `json:"creations,omitempty"` // see call.Info
	By        clock.Origin `json:"by,omitempty"`        // the membership that has finished the check
}

// FilterCheckQueue lets one check run, and one wait.
type FilterCheckQueue struct {
	running waitlock.Mutex
	waiting atomic.Bool
	// foundNoRegions says that a check has found the parent without regions, so all filters that name one are later. running guards it.
	foundNoRegions bool
}

// WhileIdle calls read unless a check runs, and reports whether none has run or waited meanwhile.
func (q *FilterCheckQueue) WhileIdle(read func()) bool {
	if !q.running.TryLock() {
		return false
	}
	defer q.running.Unlock()
	read()
	return !q.waiting.Load()
}

// unknownCreation is in checkedRegion.Creations if the filters may be from any region of that name.
const unknownCreation = "-"

// StartFilterCheck checks the filters of a parent in the background, once the location serves, and retries until that is finished or
// ctx ends. queue belongs to that copy.
func (s *Service) StartFilterCheck(ctx context.Context, h local.Copy, queue *FilterCheckQueue) {
	if queue.waiting.Swap(true) {
		return
	}
	s.Go(func(context.Context) {
		queue.running.Lock()
		defer queue.running.Unlock()
		select {
		case <-s.Serving:
		case <-ctx.Done():
			return
		}
		queue.waiting.Store(false)
		check := filterCheck{Service: s, queue: queue, parent: h, registeredAt: map[string]clock.Stamp{}}
		for attempt := 1; env.Sleep(ctx, s.Env.Clock, purgeRetry().Delay(attempt)) == nil; attempt++ {
			err := check.run(ctx)
			if err == nil {
				return
			}
			if !errors.Is(err, errRegistrationUnseen) {
				s.Log.Info("the check of MQTT filters for erased data subjects is waiting", "fabric", h.Named().ID, "for", err)
			}
		}
	})
}

var errRegistrationUnseen = errors.New("a location has not seen the registration yet")

// filterCheck is the state of one run of StartFilterCheck.
type filterCheck struct {
	*Service
	queue        *FilterCheckQueue
	parent       local.Copy
	registeredAt map[string]clock.Stamp // by region, a commit that is not before the registration
}

func (c filterCheck) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
	defer cancel()
	f := c.parent.Fabric()
	regions, err := c.regions()
	if err != nil || len(regions) == 0 {
		if err == nil {
			c.queue.foundNoRegions = true
		}
		return err
	}
	stored, err := local.InView(f, func(v *fabric.View) ([]byte, error) {
		data, _, err := f.Streams().Record(v, FilterChecksKey)
		return slices.Clone(data), err
	})
	if err != nil {
		return err
	}
	checks := filterChecks{Regions: map[string]checkedRegion{}}
	_ = json.Unmarshal(stored, &checks) // without a readable record, all checks are repeated
	before, _ := json.Marshal(checks)   // it always encodes
	err = c.advance(ctx, &checks, regions)
	if after, _ := json.Marshal(checks); !bytes.Equal(before, after) {
		_, failure := f.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: FilterChecksKey, Data: after}}})
		err = errors.Join(err, failure)
	}
	return err
}

// regions lists the regions of the parent. Those that were dropped have only a name.
func (c filterCheck) regions() ([]call.Info, error) {
	parent := c.parent.Named().Ref()
	regions, err := c.Regions.List(parent.Tenant, parent.Fabric)
	for _, name := range c.Regions.Catalog().Dropped(parent.Tenant, parent.Fabric) {
		l, dropped, failure := c.Directory().Drops(c.ref(name))
		ofEarlierFabric := len(dropped) == 0 && l.Generation() == 1
		if err = errors.Join(err, failure); !ofEarlierFabric && !slices.ContainsFunc(regions, func(r call.Info) bool { return r.Name == name }) {
			var ended call.Info
			ended.Name = name
			regions = append(slices.Clip(regions), ended)
		}
	}
	return regions, err
}

func (c filterCheck) ref(regionName string) call.Ref {
	ref := c.parent.Named().Ref()
	ref.Region = regionName
	return ref
}

// advance runs the checks that are due, and notes those that it has finished.
func (c filterCheck) advance(ctx context.Context, checks *filterChecks, regions []call.Info) error {
	h, here := c.parent, c.Name
	status := h.Fabric().Status()
	if checks.Registered != status.Self && hasRejoined(status, here) {
		named, err := c.subjects(ctx, regions)
		if err != nil {
			return err
		}
		for _, r := range regions { // an older version has not noted which creation its filters mean
			if _, known := checks.Regions[r.Name]; !known && r.RecreatedMs != 0 && len(named[r.Name]) > 0 && !c.queue.foundNoRegions {
				checks.Regions[r.Name] = checkedRegion{Creations: []string{unknownCreation}}
			}
		}
		checks.Registered = status.Self
	}
	var due []call.Info
	for _, r := range regions {
		holders, err := c.filterHolders(h, r.Name)
		if err != nil {
			return err
		}
		noted, known := checks.Regions[r.Name]
		if !known && !slices.Contains(holders, here) {
			continue
		}
		if noted.By != status.Self {
			due = append(due, r)
		}
		if !known || noted.By == status.Self {
			checks.Regions[r.Name] = checkedRegion{r.Creations, noted.By}
		}
	}
	if len(due) == 0 {
		return nil
	}
	return c.purge(ctx, checks, due, status)
}

// purge ends the filters of erased subjects in some regions. status is from before the regions are asked.
func (c filterCheck) purge(ctx context.Context, checks *filterChecks, due []call.Info, status fabric.Status) error {
	named, err := c.subjects(ctx, due)
	if err != nil {
		return err
	}
	finished, purgesFiles := map[string]checkedRegion{}, false
	for _, r := range due {
		if c.registeredAt[r.Name].Origin != status.Self {
			c.registeredAt[r.Name] = clock.Stamp{Origin: status.Self, Time: c.parent.Fabric().Seen().At(status.Self)}
		}
		erased, failure := c.erased(ctx, r, checks.Regions[r.Name], named[r.Name])
		if failure == nil && len(erased) > 0 {
			purgesFiles = true
			failure = c.Readers.EraseFilters(ctx, c.ref(""), Filters{Region: r.Name, Subjects: erased})
		}
		if failure == nil { // later filters name subjects of this creation, and must outlast the retries
			checks.Regions[r.Name] = checkedRegion{r.Creations, checks.Regions[r.Name].By}
		}
		if failure == nil && len(status.Members.Remaining()) > 1 && !status.Stable.Covers(c.registeredAt[r.Name]) {
			failure = errRegistrationUnseen
		}
		if err = errors.Join(err, failure); failure == nil { // the files may also have a filter that its client has removed
			finished[r.Name], purgesFiles = checkedRegion{r.Creations, status.Self}, true
		}
	}
	if purgesFiles {
		if _, failure := purgeFiltersCall.SendAt(ctx, c.Regions, c.Name, c.ref(""), Filters{}); failure != nil {
			return failure
		}
	}
	maps.Copy(checks.Regions, finished)
	return err
}

// erased returns those of a region's subjects whose filters must end.
func (c filterCheck) erased(ctx context.Context, r call.Info, noted checkedRegion, hashes []string) ([]string, error) {
	present := directory.NamesOfMembers(c.parent.Fabric().Status().Members.Remaining())
	hasMember := slices.ContainsFunc(r.Locations, func(name string) bool { return slices.Contains(present, name) })
	if listed, _ := c.Regions.Catalog().Region(c.ref(r.Name)); listed.HasMembers { // its members may be rejoining the parent
		hasMember = true
	}
	isSame := len(noted.Creations) == 0 || slices.ContainsFunc(r.Creations, func(id string) bool { return slices.Contains(noted.Creations, id) })
	if hasMember && isSame || len(hashes) == 0 {
		return c.erasedAmong(ctx, c.ref(r.Name), hashes)
	}
	c.Log.Warn("the MQTT filters that name data subjects of a dropped or lost region are removed, because these may have been erased",
		"fabric", c.parent.Named().ID, "region", r.Name)
	return slices.Compact(slices.Sorted(slices.Values(hashes))), nil
}

// subjects returns the hashes that the filters name, by region.
func (c filterCheck) subjects(ctx context.Context, regions []call.Info) (map[string][]string, error) {
	var names []string
	for _, r := range regions {
		names = append(names, r.Name)
	}
	return c.Readers.FilterSubjects(ctx, c.ref(""), names)
}
