package api

import (
	"context"

	"github.com/selvedge-db/selvedge/clock"
)

// Home returns the name of the only location that may currently write a document, or "" if every location may. Documents have such
// a home in collections declared strong, where concurrent writes, such as two bookings of one seat, must be ordered instead of merged.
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
	nameOf, err := s.locationNames(c)
	if err != nil {
		return "", err
	}
	c.saw(c.Fabric.Seen()) // the reply's session token keeps the client's later reads at least this fresh
	return nameOf(home), nil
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
	Home  string // "document" (a home each), "collection" (one for all), or the field that names the home; "" unless strong
	Owner string // the location that is the home of all documents that were not moved
	// Locations counts the homes that were moved to each location, and Waiting those that each has requested and not yet received.
	Locations, Waiting map[string]int
	More               bool // counting stopped at its limit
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
	if coll.DefinitionOnly() { // the collection is geo-partitioned: this fabric has its schema, and the regions have its rows
		return out, Fail(WrongScope, "each region has its own homes of %s", quote(collection))
	}
	nameOf, err := s.locationNames(c)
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
			counts[nameOf(o)] += n
		}
		return counts
	}
	out = Homes{Home: coll.Promises.Home, Locations: byName(homes.Transferred), Waiting: byName(homes.Waiting), More: homes.More}
	if coll.Promises.Strong() {
		out.Owner = nameOf(homes.Owner)
	}
	c.saw(c.Fabric.Seen())
	return out, nil
}

// locationNames returns a function that maps a replica id (clock.Origin) to the name of its location.
func (s *Service) locationNames(c *Call) (func(clock.Origin) string, error) {
	state, err := s.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return nil, AsError(err)
	}
	return func(o clock.Origin) string { return state.Names[o] }, nil
}
