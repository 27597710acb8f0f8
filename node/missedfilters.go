package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// An erasure reaches the MQTT filters of the locations whose registration it sees (purgefilters.go). It misses one that was cut off when it
// registered, was evicted, or is restored later. So each membership of a parent checks its filters against each region for which it has
// registered, until all members have that registration. A region that has ended cannot say who was erased, so all its filters go.

// filterChecksKey is the key of the parent's local record of filterChecks, as JSON.
const filterChecksKey = "\x01filter-checks"

type filterChecks struct {
	Registered clock.Origin             `json:"registered,omitempty"` // the membership that has repeated the registrations of earlier ones
	Regions    map[string]checkedRegion `json:"regions,omitempty"`
}

type checkedRegion struct {
	Creations []string     `json:"creations,omitempty"` // see regional.Info
	By        clock.Origin `json:"by,omitempty"`        // the membership that has finished the check
}

// filterCheckQueue lets one check run, and one wait.
type filterCheckQueue struct {
	running waitlock.Mutex
	waiting atomic.Bool
	// foundNoRegions says that a check has found the parent without regions, so all filters that name one are later. running guards it.
	foundNoRegions bool
}

// unknownCreation is in checkedRegion.Creations if the filters may be from any region of that name.
const unknownCreation = "-"

// CheckFilters implements api.FilterChecker.
func (d *regionDirectory) CheckFilters(tenant, name string) {
	if h, err := d.node.find(tenant, name); err == nil { // otherwise its next start checks
		h.startFilterCheck()
	}
}

// startFilterCheck checks the filters of the parent h in the background, and retries until that is finished.
func (h *hosted) startFilterCheck() {
	n, queue := h.node, &h.filterCheck
	if n.shared.isolatedTenant != "" || queue.waiting.Swap(true) {
		return
	}
	n.go_(func(context.Context) {
		queue.running.Lock()
		defer queue.running.Unlock()
		select {
		case <-n.serving:
		case <-h.lasts.Done():
			return
		}
		queue.waiting.Store(false)
		check := filterCheck{parent: h, registeredAt: map[string]clock.Stamp{}}
		for attempt := 1; env.Sleep(h.lasts, n.env.Clock, erasure.PurgeRetry().Delay(attempt)) == nil; attempt++ {
			err := check.run(h.lasts)
			if err == nil {
				return
			}
			if !errors.Is(err, errRegistrationUnseen) {
				n.log.Info("the check of MQTT filters for erased data subjects is waiting", "fabric", h.reg.ID, "for", err)
			}
		}
	})
}

var errRegistrationUnseen = errors.New("a location has not seen the registration yet")

// filterCheck is the state of one run of startFilterCheck.
type filterCheck struct {
	parent       *hosted
	registeredAt map[string]clock.Stamp // by region, a commit that is not before the registration
}

func (c filterCheck) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
	defer cancel()
	f := c.parent.fabric
	regions, err := c.regions()
	if err != nil || len(regions) == 0 {
		if err == nil {
			c.parent.filterCheck.foundNoRegions = true
		}
		return err
	}
	stored, err := local.InView(f, func(v *fabric.View) ([]byte, error) {
		data, _, err := f.Streams().Record(v, filterChecksKey)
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
		_, failure := f.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: filterChecksKey, Data: after}}})
		err = errors.Join(err, failure)
	}
	return err
}

// regions lists the regions of the parent. Those that were dropped have only a name.
func (c filterCheck) regions() ([]regional.Info, error) {
	d, parent := c.parent.node.regions, c.parent.reg.Ref()
	regions, err := d.List(parent.Tenant, parent.Fabric)
	for _, name := range d.catalog().dropped[registry.FabricName{Tenant: parent.Tenant, Name: parent.Fabric}] {
		l, dropped, failure := d.drops(c.ref(name))
		ofEarlierFabric := len(dropped) == 0 && l.Generation() == 1
		if err = errors.Join(err, failure); !ofEarlierFabric && !slices.ContainsFunc(regions, func(r regional.Info) bool { return r.Name == name }) {
			var ended regional.Info
			ended.Name = name
			regions = append(slices.Clip(regions), ended)
		}
	}
	return regions, err
}

func (c filterCheck) ref(regionName string) regional.Ref {
	ref := c.parent.reg.Ref()
	ref.Region = regionName
	return ref
}

// advance runs the checks that are due, and notes those that it has finished.
func (c filterCheck) advance(ctx context.Context, checks *filterChecks, regions []regional.Info) error {
	h, here := c.parent, c.parent.node.cfg.Location.Name
	status := h.fabric.Status()
	if checks.Registered != status.Self && hasRejoined(status, here) {
		named, err := c.subjects(ctx, regions)
		if err != nil {
			return err
		}
		for _, r := range regions { // an older version has not noted which creation its filters mean
			if _, known := checks.Regions[r.Name]; !known && r.RecreatedMs != 0 && len(named[r.Name]) > 0 && !h.filterCheck.foundNoRegions {
				checks.Regions[r.Name] = checkedRegion{Creations: []string{unknownCreation}}
			}
		}
		checks.Registered = status.Self
	}
	var due []regional.Info
	for _, r := range regions {
		holders, err := filterHolders(h, r.Name)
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
func (c filterCheck) purge(ctx context.Context, checks *filterChecks, due []regional.Info, status fabric.Status) error {
	named, err := c.subjects(ctx, due)
	if err != nil {
		return err
	}
	finished, purgesFiles := map[string]checkedRegion{}, false
	for _, r := range due {
		if c.registeredAt[r.Name].Origin != status.Self {
			c.registeredAt[r.Name] = clock.Stamp{Origin: status.Self, Time: c.parent.fabric.Seen().At(status.Self)}
		}
		erased, failure := c.erased(ctx, r, checks.Regions[r.Name], named[r.Name])
		if failure == nil && len(erased) > 0 {
			purgesFiles = true
			_, failure = c.call(ctx, api.EraseFiltersMethod, api.FilterErasure{Region: r.Name, Subjects: erased})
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
		if _, failure := c.call(ctx, purgeFiltersMethod, api.FilterErasure{}); failure != nil {
			return failure
		}
	}
	maps.Copy(checks.Regions, finished)
	return err
}

// erased returns those of a region's subjects whose filters must end.
func (c filterCheck) erased(ctx context.Context, r regional.Info, noted checkedRegion, hashes []string) ([]string, error) {
	n, present := c.parent.node, directory.NamesOfMembers(c.parent.fabric.Status().Members.Remaining())
	hasMember := slices.ContainsFunc(r.Locations, func(name string) bool { return slices.Contains(present, name) })
	if listed, err := n.regions.find(c.ref(r.Name)); err == nil && len(listed.nearest) > 0 { // its members may be rejoining the parent
		hasMember = true
	}
	isSame := len(noted.Creations) == 0 || slices.ContainsFunc(r.Creations, func(id string) bool { return slices.Contains(noted.Creations, id) })
	if hasMember && isSame || len(hashes) == 0 {
		return n.regions.erasedAmong(ctx, c.ref(r.Name), hashes)
	}
	n.log.Warn("the MQTT filters that name data subjects of a dropped or lost region are removed, because these may have been erased",
		"fabric", c.parent.reg.ID, "region", r.Name)
	return slices.Compact(slices.Sorted(slices.Values(hashes))), nil
}

// subjects calls api.FilterSubjectsMethod.
func (c filterCheck) subjects(ctx context.Context, regions []regional.Info) (named map[string][]string, _ error) {
	var names []string
	for _, r := range regions {
		names = append(names, r.Name)
	}
	reply, err := c.call(ctx, api.FilterSubjectsMethod, names)
	if err == nil {
		err = json.Unmarshal(reply, &named)
	}
	return named, err
}

// call calls a method of the parent at this location.
func (c filterCheck) call(ctx context.Context, method string, request any) ([]byte, error) {
	n := c.parent.node
	body, _ := json.Marshal(request) // texts always encode
	return n.regions.CallAt(ctx, n.cfg.Location.Name, c.ref(""), method, body)
}
