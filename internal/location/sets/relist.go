package sets

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// A restored first set can have a directory that lacks the newer scopes of other sets, which would delete them. So a further set saves
// the listings of its scopes before it replaces its copy of the system fabric, and writes back those that the new copy has never seen.

// savedListingsKey holds a JSON object with a savedListing for the key of each.
var savedListingsKey = []byte("nq")

type savedListing struct {
	Document json.RawMessage `json:"document"`
	// TenantCreatedAt tells the tenant from others of its name. It is 0 for the planet's own.
	TenantCreatedAt int64 `json:"tenantCreatedAt"`
}

// tenantCreations has the creation time of each tenant.
type tenantCreations map[string]int64

func (t tenantCreations) add(name string, doc value.Value) {
	if createdAt, found := doc.Get("createdAt"); found {
		t[strings.Clone(name)] = int64(createdAt.Float64())
	}
}

func savedListings(r registry.Registry) (map[string]savedListing, error) {
	saved := map[string]savedListing{}
	data, found, err := r.DB.Get(savedListingsKey)
	if found {
		err = json.Unmarshal(data, &saved)
	}
	return saved, err
}

// saveListings reads a copy of the system fabric, if that is about to be replaced.
func (s *Set) saveListings(system registry.Registration) error {
	if !system.Joining || s.copies.Copy(system.Number).Status().Partial {
		return nil
	}
	regs, err := s.registry.Fabrics()
	if err != nil {
		return err
	}
	needed := map[registry.FabricName]bool{}
	for _, reg := range regs {
		needed[reg.FabricName()], needed[registry.FabricName{Tenant: reg.Tenant, Name: registry.RefOf(reg.Tenant, reg.Name).Fabric}] = true, true
	}
	saved, err := savedListings(s.registry)
	if err != nil {
		return err
	}
	tenants := tenantCreations{}
	if err := directory.EachStored(s.registry, system, reserved.Tenants, tenants.add); err != nil {
		return err
	}
	err = directory.EachStored(s.registry, system, directory.FabricsCollection, func(key string, doc value.Value) {
		if l := listing.Of(key, doc); l.Lives() && needed[registry.FabricName{Tenant: l.Tenant, Name: l.Name}] && saved[key].Document == nil {
			saved[key] = savedListing{value.AppendJSON(nil, doc), tenants[l.Tenant]}
		}
	})
	if err != nil {
		return err
	}
	return s.registry.Put(savedListingsKey, saved)
}

// relistSaved runs before the scopes open, and waits for the first set if it has something to write.
func (s *Set) relistSaved(ctx context.Context) error {
	saved, err := savedListings(s.registry)
	if err != nil || len(saved) == 0 {
		return err
	}
	for {
		writes, err := s.missingListings(saved)
		if err == nil && len(writes) == 0 {
			return s.registry.Put(savedListingsKey, struct{}{})
		}
		if err == nil {
			_, err = systemPrimary{s.system.Load()}.Commit(ctx, writes)
		}
		s.log.Warn("the directory of the first set is older than this set, which lists its fabrics again", "fabrics", len(writes), "error", err)
		if err := env.Sleep(ctx, s.env.Clock, local.JoinRetry); err != nil {
			return err
		}
	}
}

func (s *Set) missingListings(saved map[string]savedListing) (writes []fabric.Write, err error) {
	here := s.location.Name
	stored, generations := map[string]listing.Listing{}, map[registry.FabricName]uint64{}
	err = s.location.Directory().Each(directory.FabricsCollection, func(d fabric.Document, doc value.Value) {
		l := listing.Of(d.Key, doc)
		l.Rev = d.Rev()
		name := registry.FabricName{Tenant: l.Tenant, Name: l.Name}
		stored[d.Key], generations[name] = l, max(generations[name], l.Generation())
	})
	tenants := tenantCreations{}
	err = errors.Join(err, s.location.Directory().Each(reserved.Tenants, func(d fabric.Document, doc value.Value) { tenants.add(d.Key, doc) }))
	for key, one := range saved {
		doc, failure := value.Parse(one.Document, value.Limits{Bytes: len(one.Document)})
		err = errors.Join(err, failure)
		old, now := listing.Of(key, doc), stored[key]
		isKnown := func(o clock.Origin) bool { return now.Founders[o] != "" || now.Dropped[o] }
		switch a := old.AssignmentAt(here); {
		case old.Tenant != s.directory.Tenant() && tenants[old.Tenant] != one.TenantCreatedAt: // a later tenant of that name must not get it
		case generations[registry.FabricName{Tenant: old.Tenant, Name: old.Name}] > old.Generation():
		case old.Generation() > 0 && !slices.ContainsFunc(old.LiveFounders(), isKnown):
			writes = append(writes, fabric.NewWrite(fabric.UpsertPatch, directory.FabricsCollection, key, doc))
		case now.Lives() && a.Set == s.name && a.Epoch > now.AssignmentAt(here).Epoch:
			write := directory.ListingPatch(key, a.Patch(here))
			write.IfRev = now.Rev
			writes = append(writes, write)
		}
	}
	return writes, err
}

// savedSetsKey holds the savedSets of an evicted first set.
var savedSetsKey = []byte("nQ")

// savedSets outlasts an eviction. The directory to which the location returns lacks the sets that it has added while it was cut off, and
// only those may have the last writes of their scopes.
type savedSets struct {
	Self clock.Origin      `json:"self"` // the ended replica id in the system fabric
	Sets map[string]Record `json:"sets"`
}

// SaveSets precedes the end of the location's membership of a fabric.
func (s *Set) SaveSets(h Scope) error {
	if h.Named().ID != registry.SystemID || !s.HasOthers() {
		return nil
	}
	return s.registry.Put(savedSetsKey, savedSets{h.Fabric().Status().Self, s.catalog().Sets})
}

// RelistSets writes those sets back. It returns false while no scope may be joined.
func (s *Set) RelistSets(ctx context.Context) (done bool) {
	if s == nil {
		return true
	}
	var saved savedSets
	data, found, err := s.db.Get(savedSetsKey)
	if found {
		err = json.Unmarshal(data, &saved)
	}
	if err == nil && (len(saved.Sets) == 0 || saved.Self == s.directory.System().Status().Self) {
		return true
	}
	for name, record := range saved.Sets {
		if _, listed := s.catalog().Sets[name]; !listed && name != s.name {
			_, failure := s.admit(ctx, attachSetRequest{Set: name, Record: record, Encrypted: true}) // its encryption was checked when it was added
			err = errors.Join(err, failure)
		}
	}
	if err == nil {
		err = s.registry.Put(savedSetsKey, savedSets{})
	}
	if err != nil {
		s.log.Warn("this location joins no fabric until the sets that it had before its eviction are listed again", "error", err)
	}
	return err == nil
}
