package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// CurrentFabric describes the fabric of the call.
func (s *Service) CurrentFabric(_ context.Context, c *Call) (FabricInfo, error) {
	for _, f := range s.planet.ListFabrics(c.Tenant) {
		if f.Name == c.FabricName {
			f.Edition = c.Fabric.Edition()
			return f.seen(c.Rights), nil
		}
	}
	return FabricInfo{}, Fail(FabricNotFound, "%s", quote(c.FabricName))
}

// ListFabrics gives the fabrics of the tenant at this location in which the caller has any right.
func (s *Service) ListFabrics(_ context.Context, c *Call) ([]FabricInfo, error) {
	var out []FabricInfo
	for _, f := range s.planet.ListFabrics(c.Tenant) {
		rights, err := s.access.Rights(c.Identity, f.Name)
		if err != nil {
			return nil, AsError(err)
		}
		if !rights.Nothing() {
			out = append(out, f.seen(rights))
		}
	}
	return out, nil
}

// FabricsSeen names the fabrics that exist for the caller; all is true for one that is not limited to some.
func (s *Service) FabricsSeen(ctx context.Context, c *Call) (names []string, all bool, err error) {
	if limited, err := s.limited(c); err != nil || !limited {
		return nil, !limited, err
	}
	list, err := s.ListFabrics(ctx, c)
	for i := range list {
		names = append(names, list[i].Name)
	}
	return names, false, err
}

// seen leaves out the metadata for callers who may not read the fabric.
func (f FabricInfo) seen(r *policy.Rights) FabricInfo {
	if !r.Fabric().Has(policy.Read) {
		f.Metadata = value.Null()
	}
	return f
}

// inSystem refuses what only _system may do.
func inSystem(c *Call) error {
	if c.FabricName != SystemFabric {
		return Fail(OnlyInSystem, "this was asked of %s", quote(c.FabricName))
	}
	return nil
}

// NewUser is a user that is made together with a fabric, unless the tenant has one of that name.
type NewUser struct {
	User
	Password string
}

// CreateFabric makes a fabric that lives in the locations named, in all when
// there are none. Users that do not exist are made first if they have a
// password, so that a refusal leaves no fabric behind.
func (s *Service) CreateFabric(ctx context.Context, c *Call, spec FabricSpec, users ...NewUser) error {
	if err := inSystem(c); err != nil {
		return err
	}
	if err := checkName("fabric", spec.Name, false); err != nil {
		return err
	}
	if err := checkPlacement(s.planet, spec.Locations); err != nil {
		return err
	}
	if spec.Edition > c.Fabric.Edition() { // _system is at every location that the fabric can have
		if err := c.Fabric.Require(ctx, feature.Editions); err != nil {
			return AsError(err)
		}
	}
	taken := func(f FabricInfo) bool { return f.Name == spec.Name }
	if len(users) > 0 && slices.ContainsFunc(s.planet.ListFabrics(c.Tenant), taken) {
		return Fail(FabricExists, "%s", quote(spec.Name))
	}
	if err := checkCountLimit(s, c, "fabrics", func() int64 { return fabricsOf(s.planet, c.Tenant) }); err != nil {
		return err
	}
	for _, u := range users {
		if _, err := s.access.User(c.Tenant, u.Name); err == nil {
			continue
		}
		if u.Password == "" {
			continue // an account without a password is made by nobody's wish; earlier versions read no users at all
		}
		if _, err := s.CreateUser(ctx, c, u.User, u.Password, Assignment{}); err != nil {
			return err
		}
	}
	return orNil(s.planet.CreateFabric(ctx, c.Tenant, spec))
}

// IsEverywhere reports whether a fabric's list of locations is "*", which stands for all locations, future ones included.
func IsEverywhere(locations []string) bool { return len(locations) == 1 && locations[0] == "*" }

// checkPlacement checks a fabric's list of locations.
func checkPlacement(planet Locations, names []string) error {
	if IsEverywhere(names) {
		return nil
	}
	if slices.Contains(names, "*") {
		return Fail(BadParameter, `"*" stands for all locations: give it alone, or give only names`)
	}
	return knownLocations(planet, names)
}

func knownLocations(planet Locations, names []string) error {
	all := planet.AllLocations()
	for i, name := range names {
		if !slices.ContainsFunc(all, func(l Location) bool { return l.Name == name }) {
			return Fail(LocationNotFound, "%s", quote(name))
		}
		if slices.Contains(names[:i], name) {
			return Fail(BadParameter, "location %s is named twice", quote(name))
		}
	}
	return nil
}

// DropFabric removes a fabric everywhere, with its roles.
func (s *Service) DropFabric(ctx context.Context, c *Call, name string) error {
	if err := inSystem(c); err != nil {
		return err
	}
	if name == SystemFabric {
		return Fail(Forbidden, "_system cannot be dropped")
	}
	if err := refuseRegion(name); err != nil {
		return err
	}
	scopes := withRegions(slices.DeleteFunc(s.planet.ListFabrics(c.Tenant), func(f FabricInfo) bool { return f.Name != name }))
	ctx = fabric.WithReserve(context.WithoutCancel(ctx)) // a queued drop commits even if the request ends, and its roles must go with it
	if err := s.planet.DropFabric(ctx, c.Tenant, name); err != nil {
		return AsError(err)
	}
	defer Regions{s, c}.Forget(append(scopes, name)...)
	if err := s.access.ForgetFabric(ctx, c.Tenant, name); err != nil {
		return AsError(err).WithHelp("The fabric is dropped, but its roles and grants remain. Creating a fabric of that name removes them.")
	}
	return nil
}

// SetFabricLocations changes where a fabric lives, which lets members in and
// closes others out, so it is for root alone. Force is an operator's word that
// what a location that is left out cannot hand over may be lost.
func (s *Service) SetFabricLocations(ctx context.Context, c *Call, name string, locations []string, force bool) error {
	if err := root(c); err != nil {
		return err
	}
	if err := refuseRegion(name); err != nil {
		return err
	}
	if len(locations) == 0 {
		return Fail(BadParameter, "locations is empty: a fabric lives in one at least")
	}
	if err := checkPlacement(s.planet, locations); err != nil {
		return err
	}
	return orNil(s.planet.SetFabricLocations(ctx, c.Tenant, name, locations, force))
}

// SetMetadata replaces the fabric's metadata, or merges into it.
func (s *Service) SetMetadata(ctx context.Context, c *Call, metadata value.Value, merge bool) error {
	if metadata.Kind() != value.KindObject {
		return Fail(BadParameter, "metadata is %s, want an object", metadata.Kind())
	}
	if merge {
		return orNil(s.planet.PatchFabricMetadata(ctx, c.Tenant, c.FabricName, metadata))
	}
	return orNil(s.planet.SetFabricMetadata(ctx, c.Tenant, c.FabricName, metadata))
}
