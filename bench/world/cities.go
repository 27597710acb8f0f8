package world

import (
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/mesh"
)

// Cities are numbered from 0 to Cities-1.
const (
	Cities = 5
	// Home has the primary, where a system has one. It is Washington, which has the shortest round trips to the others.
	Home = 0
	// Remote is the city that the cut separates from the others: Sydney.
	Remote = 4
)

// Place returns the name and position of a city.
func Place(city int) mesh.Place {
	id, measured := [Cities]string{"wdc", "fra", "sao", "tok", "syd"}[city], mesh.Places()
	return measured[slices.IndexFunc(measured, func(p mesh.Place) bool { return p.ID == id })]
}

// OneWay is half of the measured round trip between two cities.
func OneWay(from, to int) time.Duration { return mesh.RoundTrip(Place(from), Place(to)) / 2 }
