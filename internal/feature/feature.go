// Package feature has the feature levels, with which two releases run beside each other.
//
// During a rolling upgrade, the locations of a fabric (its members) run different versions, and the older one could misread what the
// newer one writes. Feature levels prevent that, like etcd's cluster version. Each location announces Current to its peers. A fabric
// uses only the lowest level among its members, which is 0, for unknown, until every member has been heard since this location started.
//
// A version runs only beside the release before it. Links to a peer below Oldest are refused, so all code may rely on that level,
// also while the level of a fabric is unknown. The planet stores a floor, the level that all its locations have had. No fabric uses
// a level above the floor, and no location below it is admitted.
//
// To add a level, append a constant and raise Current. After a release, raise Oldest, name the next one in Release, and delete the
// branches for lower levels. Readers of stored formats stay. Numbers go over the wire, so they are never changed or reused.
package feature

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// The feature levels. Releases before 0.4.0 had 1, 16 and 28.
const (
	// Oldest is the level of 0.4.0, the oldest release that this program runs beside.
	Oldest = 36
	// Repairs adds the stored forms and messages that the corrections of 0.4.0 need.
	Repairs = 37
	// Editions lets a fabric have an edition, whose defaults 0.4.0 would ignore.
	Editions = Repairs
	// Failover lets the member table of a fabric have deputies and automatic evictions.
	Failover = Repairs
	// Current is the level of this program.
	Current = Repairs
)

// Release returns the first release that has a level from Oldest to Current.
func Release(level uint32) string {
	if level == Oldest {
		return "0.4.0"
	}
	return "0.5.0"
}

// Lacks reports whether a member is known to be below level, given the lowest level of all members.
func Lacks(lowest, level uint32) bool { return lowest > 0 && lowest < level }

const (
	contactTimeout = 3 * time.Second // how long a member may take to be heard after this location has started
	pollInterval   = 20 * time.Millisecond
)

// ErrUnknown is the cause of a failure of Require if a member has not been heard.
var ErrUnknown = errors.New("its version is unknown")

// Require fails unless every member of the named fabric has level. The function lowest returns the lowest level of
// the members. Require waits a few seconds for members that have not been heard.
func Require(ctx context.Context, clock env.Clock, fabric string, lowest func() uint32, level uint32) error {
	deadline := clock.Monotonic() + contactTimeout
	for {
		switch lowestLevel := lowest(); {
		case lowestLevel >= level:
			return nil
		case lowestLevel > 0:
			return fmt.Errorf("fabric %s needs %s for that: upgrade all locations, then declare again", fabric, Release(level))
		case clock.Monotonic() >= deadline || env.Sleep(ctx, clock, pollInterval) != nil:
			return fmt.Errorf("a location of fabric %s cannot be reached, so %w: declare again when all locations are up", fabric, ErrUnknown)
		}
	}
}
