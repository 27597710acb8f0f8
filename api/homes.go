package api

import (
	"context"

	"github.com/selvedge-db/selvedge/clock"
)

// Home returns the document's home, the only location that may currently write
// it, or "" if every location may.
func (s *Service) Home(ctx context.Context, c *Call, collection, key string) (string, error) {
	if err := c.open(collection); err != nil { // refuses a collection that is hidden from the caller
		return "", err
	}
	if _, ok := c.Fabric.Collection(collection); !ok {
		return "", Fail(CollectionNotFound, "%s", quote(collection))
	}
	home, err := c.Fabric.Promises().Home(collection, key)
	if err != nil {
		return "", AsError(err)
	}
	if home == 0 {
		return "", nil
	}
	names, err := s.locationNames(c)
	if err != nil {
		return "", err
	}
	c.saw(c.Fabric.Seen()) // advances the session token
	return names(home), nil
}

// MoveHome makes another location the home of a document.
func (s *Service) MoveHome(ctx context.Context, c *Call, collection, key, location string) error {
	if err := c.open(collection); err != nil {
		return err
	}
	return s.after(c, c.Fabric.Promises().MoveHome(ctx, collection, key, location)) // converts the error, or advances the session token
}

// Homes summarises which locations own the documents of a strong collection, in which each document has a single writer.
type Homes struct {
	Home  string // the declared rule for homes
	Owner string // the location that is the home of all documents that were not moved
	// Locations counts the documents that were moved to each location, and Waiting those that each has requested.
	Locations, Waiting map[string]int
	More               bool // the counts are incomplete
}

// Homes counts the documents of a collection by their home.
func (s *Service) Homes(_ context.Context, c *Call, collection string) (Homes, error) {
	var out Homes
	if err := c.open(collection); err != nil {
		return out, err
	}
	coll, ok := c.Fabric.Collection(collection)
	if !ok {
		return out, Fail(CollectionNotFound, "%s", quote(collection))
	}
	if coll.DefinitionOnly() { // its rows are stored in regions
		return out, Fail(WrongScope, "each region has its own homes of %s", quote(collection))
	}
	names, err := s.locationNames(c)
	if err != nil {
		return out, err
	}
	homes, err := c.Fabric.Promises().CountHomes(coll)
	if err != nil {
		return out, AsError(err)
	}
	byName := func(byOrigin map[clock.Origin]int) map[string]int {
		counts := map[string]int{}
		for o, n := range byOrigin {
			counts[names(o)] += n
		}
		return counts
	}
	out = Homes{Home: coll.Promises.Home, Locations: byName(homes.Given), Waiting: byName(homes.Waiting), More: homes.More}
	if coll.Promises.Strong() {
		out.Owner = names(homes.Owner)
	}
	c.saw(c.Fabric.Seen())
	return out, nil
}

// locationNames returns a function that maps an origin (the number that a
// location gets each time it joins a fabric) to the location's name.
func (s *Service) locationNames(c *Call) (func(clock.Origin) string, error) {
	state, err := s.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return nil, AsError(err)
	}
	return func(o clock.Origin) string { return state.Names[o] }, nil
}
