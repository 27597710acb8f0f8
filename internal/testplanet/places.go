package testplanet

import (
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/node"
)

// AtItsPlace gives a location such as syd the coordinates of its city. It fits Planet.Configure.
func AtItsPlace(c *node.Config) {
	places, err := node.ParsePlaces(c.Location.Name)
	invariant.Check(err == nil, "the location has no valid name")
	at := places[0]
	c.Location.Latitude, c.Location.Longitude, c.Location.City, c.Location.Country = at.Latitude, at.Longitude, at.City, at.Country
}
