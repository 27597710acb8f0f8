package api

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
)

// The sweep of a region cannot erase two kinds of MQTT filter. $share/g/chat/eu:ana/# has a subscription that is named after it.
// +/eu:ana/# also reads global streams, so the parent stores it at the client's location. That location registers in the parent, which
// needs no member of the region, and an erasure then calls only the registered ones.

// EraseFiltersMethod is the call to a region or its parent that takes a FilterErasure as JSON.
const EraseFiltersMethod = "erase-filters.1"

// FilterSubjectsMethod is the call to a parent that takes the names of regions. It returns, by region, the hashes of the data subjects
// that the MQTT filters at that location name. Both are JSON. It also registers the location again, because an eviction or a
// restore can lose the registration.
const FilterSubjectsMethod = "filter-subjects.1"

// The calls of those methods.
var (
	EraseFiltersCall = call.Call[FilterErasure, call.None]{Method: EraseFiltersMethod, From: call.ThisLocation, To: call.Region | call.Parent,
		Shows: region.HashData, Reply: call.Empty()}
	FilterSubjectsCall = call.Call[[]string, map[string][]string]{Method: FilterSubjectsMethod, From: call.ThisLocation, To: call.Parent, Shows: region.HashData}
)

// FilterErasure asks a location to end the MQTT subscriptions whose filters name some data subjects.
type FilterErasure struct {
	Region   string   `json:"region"`
	Subjects []string `json:"subjects"` // the hashes of their names
}

// filterHolderPrefix and a location make a key in the parent's reserved.Confirmations.
func filterHolderPrefix(regionName string) string { return "f:" + regionName + ":" }

// FilterChecker is implemented by a regional.Directory that looks for the erasures which have not seen a registration in time.
type FilterChecker interface {
	// CheckFilters starts that for a parent that this machine runs.
	CheckFilters(tenant, fabric string)
}

// RegisterFilterHolder records that this location stores a filter in a parent, if that names a data subject of one of its regions.
func (s Streams) RegisterFilterHolder(ctx context.Context, c *Call, filter string) error {
	if c.Fabric.Scope.Region != "" || readsOneGlobalStream(c.Fabric, filter) {
		return nil
	}
	readable, hidden, err := s.service.Scopes.Caller(c).Regions(nil)
	for _, subject := range SubjectsOfFilter(filter) {
		if name, _ := region.OfKey(subject); err == nil && (slices.Contains(readable, name) || slices.Contains(hidden, name)) {
			err = registerForPurges(ctx, c.Fabric, filterHolderPrefix(name)+s.service.Scopes.location)
			if checker, ok := s.service.Regions.(FilterChecker); ok {
				checker.CheckFilters(c.Tenant, c.FabricName)
			}
		}
	}
	return err
}

// FilterHolders lists the locations that have called RegisterFilterHolder.
func FilterHolders(parent *fabric.View, regionName string) ([]string, error) {
	return registeredForPurges(parent, filterHolderPrefix(regionName))
}

// SubjectsOfFilter returns the data subjects that an unshared filter may name, as KEY or as STREAM/KEY.
func SubjectsOfFilter(filter string) (subjects []string) {
	first, rest, _ := strings.Cut(filter, "/")
	for _, key := range []string{first, rest} {
		if subject, ok := region.SubjectOf(key); ok {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

func (s Streams) serveFilterErasure(ctx context.Context, in call.Inbound, e FilterErasure) (none call.None, _ error) {
	sessions := s.service.Sessions.gateway.Load()
	if sessions == nil {
		return none, Fail(ReadOnly, "the MQTT gateway has not started yet")
	}
	c, erased := &Call{Tenant: in.Tenant, FabricName: in.FabricName(), Fabric: in.Fabric}, fabric.Erasure{Subjects: e.Subjects}.SubjectSet(e.Region)
	isErased := func(filter string) bool {
		for _, subject := range SubjectsOfFilter(filter) {
			if erased.OfKey(subject) != "" {
				return !readsOneGlobalStream(in.Fabric, filter)
			}
		}
		return false
	}
	if err := (*sessions).EraseFilters(ctx, c, isErased); err != nil {
		return none, err
	}
	return none, orNil(s.removeGroups(ctx, c, isErased))
}

func (s Streams) serveFilterSubjects(ctx context.Context, in call.Inbound, regions []string) (map[string][]string, error) {
	sessions := s.service.Sessions.gateway.Load()
	if sessions == nil {
		return nil, Fail(ReadOnly, "the MQTT gateway has not started yet")
	}
	hashes := map[string][]string{}
	collect := func(filter string) (isErased bool) {
		for _, subject := range SubjectsOfFilter(filter) {
			name, _ := region.OfKey(subject)
			if slices.Contains(regions, name) && !readsOneGlobalStream(in.Fabric, filter) {
				hashes[name] = append(hashes[name], region.RecordKey(subject))
			}
		}
		return false
	}
	err := (*sessions).EraseFilters(ctx, &Call{Tenant: in.Tenant, FabricName: in.FabricName(), Fabric: in.Fabric}, collect)
	if err == nil {
		_, err = groupsWithFilters(in.Fabric, collect)
	}
	for name := range hashes {
		err = cmp.Or(err, registerForPurges(ctx, in.Fabric, filterHolderPrefix(name)+s.service.Scopes.location))
	}
	return hashes, err
}

// readsOneGlobalStream reports whether a filter has nothing to do with regions, although its key may look like one of theirs.
func readsOneGlobalStream(f *fabric.Fabric, filter string) bool {
	if f.Scope.Region != "" || strings.HasPrefix(filter, "+/") {
		return false
	}
	name := TopicsStream
	if stream.HasOwnStream(f, filter) {
		name, _, _ = strings.Cut(filter, "/")
	}
	coll, exists := f.Collection(name)
	return exists && coll.Placement == nil
}

// removeGroups removes the local subscriptions that shared filters have created.
func (s Streams) removeGroups(ctx context.Context, c *Call, isErased func(filter string) bool) error {
	groups, err := groupsWithFilters(c.Fabric, isErased)
	if err != nil || len(groups) == 0 {
		return err
	}
	coordinator, err := s.service.delivery(c.Tenant, c.FabricName)
	if err != nil {
		return err
	}
	for _, g := range groups {
		err := coordinator.Subscriptions().Replace(ctx, g.Key(), func() error {
			_, err := c.Fabric.Commit(ctx, fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: g.Name, Name: g.Subscription}}})
			return err
		})
		if err != nil {
			return stream.Translate(err)
		}
	}
	// A purge may keep the last entry of a raft log, so that must not be the one with the group's name.
	const unusedRecord = "mqtt/"
	_, err = c.Fabric.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: unusedRecord}}})
	return err
}

func groupsWithFilters(f *fabric.Fabric, matches func(filter string) bool) (groups []*stream.Cursor, err error) {
	v := f.View()
	defer shut(v)
	for _, coll := range f.Schema().Streams(0, math.MaxInt) {
		scanErr := v.Positions(coll, func(p fabric.Position) bool {
			if !strings.ContainsAny(p.Name, ":#") { // the name of a group includes its filter, or a hash after one of these
				return true
			}
			var r stream.Record
			if r, err = stream.DecodeRecord(p.Data); r.Spec.Type == "shared" && matches(r.Spec.Filter) {
				groups = append(groups, stream.NewLog(f, coll.Name, coll.ID()).Cursor(p.Name))
			}
			return err == nil
		})
		if err = cmp.Or(err, scanErr); err != nil {
			return nil, err
		}
	}
	return groups, nil
}
