package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/feature"
)

// With failover, the anchor of a fabric evicts a location that has been silent for a duration. The regions and shards of the fabric
// have the same setting, and each fails over by itself.

// The limits of failover.
const (
	MinFailover = 30 * time.Second
	MaxFailover = time.Hour
	// MinFailoverLocations is the size from which a fabric or region fails over. Of two members, neither would have a majority.
	MinFailoverLocations = 3
)

// The states of a FailoverStatus.
const (
	FailoverOff     = "off"
	FailoverWaiting = "waiting" // it is set, and not in force yet
	FailoverOn      = "on"
	FailoverUnknown = "unknown" // no member of the region has answered
)

// Failovers stores the setting of fabrics, and reports on it.
type Failovers interface {
	// SetFailover switches failover off with 0. The anchors follow in the background.
	SetFailover(ctx context.Context, tenant, name string, afterMs int64) error
	// FailoverOfRegions describes the regions and shards of a fabric, sorted by name.
	FailoverOfRegions(ctx context.Context, tenant, name string) ([]FailoverStatus, error)
	// SetVoters names the voters of the planet, or none. The anchors follow in the background.
	SetVoters(ctx context.Context, names []string) error
	Voters() ([]Voter, error)
}

// FailoverStatus describes the failover of a fabric or region as one of its members sees it.
type FailoverStatus struct {
	Region    string // empty for the fabric itself
	AfterMs   int64  // the setting; 0 for off
	Locations int    // how many are listed
	State     string
	Reason    string // why the state is not that of the setting
	SeenFrom  string
	Anchor    string
	Members   []FailoverMember // empty while nobody has deputies
	Voters    []string         // empty while the anchor does not fail over
	Blocked   string           // why no location can be evicted now, and what to do
}

// The states of a FailoverMember.
const (
	MemberUp       = "up"
	MemberAway     = "away"
	MemberEvicting = "evicting"
	MemberEvicted  = "evicted" // it is still listed, and joins again when it returns
)

// FailoverMember is one location of a FailoverStatus.
type FailoverMember struct {
	Name     string
	State    string
	Deputies []string
	SilentMs int64 // while it is away
	RejoinAt int64 // Unix milliseconds before which it may not join again, because it has failed repeatedly; or 0
}

// Absent names the members that are not up.
func (s *FailoverStatus) Absent() (names []string) {
	for _, m := range s.Members {
		if m.State != MemberUp {
			names = append(names, m.Name)
		}
	}
	return names
}

// ParseFailover reads a setting such as 1m or off, and returns its milliseconds.
func ParseFailover(text string) (afterMs int64, err error) {
	if text == FailoverOff {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < MinFailover || d > MaxFailover {
		return 0, Fail(BadParameter, "failover is %s: want a duration from 30s to 1h, or off", quote(text))
	}
	return d.Milliseconds(), nil
}

// FormatFailover is the inverse of ParseFailover.
func FormatFailover(afterMs int64) string {
	if afterMs == 0 {
		return FailoverOff
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace((time.Duration(afterMs) * time.Millisecond).String())
}

// TooFewForFailover explains why the setting has no effect at a number of locations. It is empty if there are enough.
func TooFewForFailover(locations int) string {
	if locations >= MinFailoverLocations {
		return ""
	}
	return fmt.Sprintf("it needs %d locations, and has %d", MinFailoverLocations, locations)
}

// CheckFailover returns the refusal that SetFailover would give.
func (s *Service) CheckFailover(ctx context.Context, c *Call, afterMs int64) error {
	if !c.Identity.Root() {
		return Fail(Forbidden, "only the user root may change the failover of a fabric")
	}
	switch {
	case afterMs == 0:
		return nil
	case c.FabricName == SystemFabric:
		return Fail(BadParameter, "the fabric _system has no failover: set it for the fabrics that hold your data")
	case afterMs < MinFailover.Milliseconds() || afterMs > MaxFailover.Milliseconds():
		return Fail(BadParameter, "failover after %d ms: want from 30s to 1h, or 0 for off", afterMs)
	}
	if _, members := c.Fabric.Known(); members.Failover().On() { // a member that is away must not prevent a new duration
		return nil
	}
	return orNil(c.Fabric.Require(ctx, feature.Failover))
}

// SetFailover sets the silence after which a location is evicted, or switches failover off with 0. It returns warnings.
// Like a change of locations, it is only for root.
func (s *Service) SetFailover(ctx context.Context, c *Call, afterMs int64) (warnings []string, err error) {
	if err := s.CheckFailover(ctx, c, afterMs); err != nil || c.FabricName == SystemFabric {
		return nil, err
	}
	if s.failovers == nil {
		return nil, Fail(NotAvailable, "this service has no failover")
	}
	state, err := s.MeshState(ctx, c)
	if err != nil {
		return nil, err
	}
	if reason := TooFewForFailover(state.Failover.Locations); reason != "" && afterMs > 0 {
		warnings = append(warnings, "failover has no effect yet: "+reason)
	}
	return warnings, orNil(s.failovers.SetFailover(ctx, c.Tenant, c.FabricName, afterMs))
}

// Failover describes the fabric, and then its regions and shards.
func (s *Service) Failover(ctx context.Context, c *Call) ([]FailoverStatus, error) {
	state, err := s.MeshState(ctx, c)
	if err != nil || s.failovers == nil {
		return nil, err
	}
	regions, err := s.failovers.FailoverOfRegions(ctx, c.Tenant, c.FabricName)
	return append([]FailoverStatus{state.Failover}, regions...), orNil(err)
}
