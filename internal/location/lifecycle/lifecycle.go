// Package lifecycle has the errors with which a protocol ends the location that runs it.
package lifecycle

import "errors"

var (
	// ErrReopen asks for another start.
	ErrReopen = errors.New("the location has to be started again")
	// ErrLeft ends a location that has left the planet in order.
	ErrLeft = errors.New("this location has left the planet; started again it joins as a new one")
	// ErrEvicted ends a location that was evicted from the planet.
	ErrEvicted = errors.New("this location was evicted from the planet: start it again to let it join as a new one, or leave it stopped")
)
