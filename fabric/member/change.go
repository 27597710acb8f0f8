package member

import (
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/clock"
)

// Kind is what a change does.
type Kind uint8

const (
	// Create is the first change of a fabric: it names the fabric's id and
	// its first member, a founder, which is the anchor.
	Create Kind = iota + 1
	// Join adds a member.
	Join
	// Evict begins to take a member out; a leave is an evict that the member
	// itself asked the anchor for.
	Evict
	// End closes an evicted member at the final end of its log.
	End
	// Anchor makes Origin the anchor, in a new epoch.
	Anchor
	// Bury evicts a founder that dropped the fabric again before it heard of the
	// others. Members may have some of its log, so that there must be an end of it.
	Bury
	// Mark is committed by the member that it is about: it has acted on so many
	// evictions as Evicted says, so it takes of the logs of those who leave only
	// what others need.
	Mark
	// Leaf takes a member out of the ways by which others get logs, as long as it
	// is hardly heard. It takes part in all else.
	Leaf
	// Relay ends that.
	Relay
	// Setting changes the failover of the fabric. Origin is the anchor.
	Setting
	// Appoint names the deputies of a member. It is part of an entry with a Setting, Join or End; see Table.Entry.
	Appoint
	// Verdict is an Evict that the anchor has decided by itself, because the member was silent. A takeover has one for the old anchor.
	Verdict
	// Request follows a Join in a fabric that has had failover. It has the nonce of the newcomer's request, so that a later anchor can answer that.
	Request
)

// String names the kind.
func (k Kind) String() string {
	switch k {
	case Create:
		return "create"
	case Join:
		return "join"
	case Evict:
		return "evict"
	case End:
		return "end"
	case Anchor:
		return "anchor"
	case Bury:
		return "bury"
	case Mark:
		return "mark"
	case Leaf:
		return "leaf"
	case Relay:
		return "relay"
	case Setting:
		return "failover"
	case Appoint:
		return "deputies"
	case Verdict:
		return "verdict"
	case Request:
		return "request"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Change is one step of a Table. Fields that a kind does not use are zero.
type Change struct {
	Kind      Kind
	Origin    clock.Origin // the member it is about
	Epoch     uint16       // End: the anchor's epoch; Anchor: the new epoch
	Fabric    string       // Create: id of the fabric
	Name      string       // Create, Join, Bury: name of the location
	Address   string       // Create, Join
	Latitude  float64      // Create, Join: degrees
	Longitude float64
	End       clock.Time // End: time of the last entry of the member's log
	Evicted   uint64     // Mark: Table.Evicted there
	AfterMs   int64      // Setting
	Armed     bool       // Setting
	Voters    Voters     // Setting
	Deputies  Deputies   // Appoint
	Nonce     uint64     // Request; that of a Join is passed on to its Request

	// Only Table.Check and Table.Entry read these, so they are not encoded.
	Replaces clock.Stamp // Setting: the stamp of the setting on which this one builds
	Departs  bool        // Evict: the member itself has asked for it, or still runs
	Takeover bool        // Anchor: a deputy replaces the silent anchor
	Ballot   *Ballot     // see Table.NeedsBallot
}

const (
	maxName    = 255  // bytes of a location's name or a fabric's id
	maxAddress = 1024 // bytes of an address
)

func (c Change) validate() error {
	switch {
	case c.Kind < Create || c.Kind > Request:
		return fmt.Errorf("%w: %s is not known", ErrInvalid, c.Kind)
	case c.Origin.Ordinal() == 0:
		return fmt.Errorf("%w: %s of origin %s, whose ordinal is zero", ErrInvalid, c.Kind, c.Origin)
	case c.Kind == Create && c.Fabric == "":
		return fmt.Errorf("%w: create needs a fabric id", ErrInvalid)
	case (c.Kind <= Join || c.Kind == Bury) && c.Name == "":
		return fmt.Errorf("%w: %s needs the location's name", ErrInvalid, c.Kind)
	case len(c.Name) > maxName || len(c.Fabric) > maxName || len(c.Address) > maxAddress:
		return fmt.Errorf("%w: name, fabric id (at most %d bytes) or address (at most %d) too long", ErrInvalid, maxName, maxAddress)
	case !utf8.ValidString(c.Name) || !utf8.ValidString(c.Fabric) || !utf8.ValidString(c.Address):
		return fmt.Errorf("%w: name, fabric id or address is not UTF-8", ErrInvalid)
	case c.AfterMs < 0 || c.AfterMs > math.MaxInt32 || (c.Armed || !c.Voters.IsZero()) && c.AfterMs == 0:
		return fmt.Errorf("%w: failover after %d ms", ErrInvalid, c.AfterMs)
	case !within(c.Latitude, 90) || !within(c.Longitude, 180):
		return fmt.Errorf("%w: place %v, %v is not on the globe", ErrInvalid, c.Latitude, c.Longitude)
	}
	return nil
}

// within is false for NaN.
func within(degrees, limit float64) bool { return math.Abs(degrees) <= limit }

// member is the new member that a Create or Join makes.
func (c Change) member(stamp clock.Stamp) Member {
	return Member{
		Origin: c.Origin, Name: c.Name, Incarnation: stamp.Time, Address: c.Address,
		Latitude: c.Latitude, Longitude: c.Longitude, State: Joined,
	}
}
