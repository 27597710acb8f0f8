package queue

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// pin names the executor of each scope: the incarnation that a location had there at a time. It needs no signature, because a
// forged one affects only the entries of its sender.
type pin struct {
	Caller   string `json:"caller"`
	Fabric   string `json:"fabric"` // see fabricID
	Location string `json:"location"`
	AtMs     int64  `json:"at"`
	// StartedMs names the process that has issued the pin. Pins of 0.4.0 lack it.
	StartedMs int64             `json:"started,omitempty"`
	Members   map[string]string `json:"members,omitempty"` // for the regions that Location does not store
}

const maxPinBytes = 64 << 10

func newPin(s *api.Service, c *api.Call) (pin, error) {
	origin, members := c.Fabric.Membership()
	self, _ := members.ByOrigin(origin)
	caller, _ := callerOf(c.Identity)
	p := pin{Caller: caller, Fabric: fabricID(members), Location: cmp.Or(self.Name, s.Local().Name), AtMs: max(s.Now(), self.Incarnation.Millis()),
		StartedMs: s.StartedMs(), Members: map[string]string{}}
	resolver := s.Scopes.Resolver(c)
	for _, info := range resolver.Regions {
		if !info.Member && len(info.Locations) > 0 {
			p.Members[info.Name] = nearestMember(s, c, info)
		}
	}
	return p, resolver.ListErr
}

// fabricID tells a fabric from those of the same name in other installations, and from earlier ones. A restore keeps it.
func fabricID(members member.Table) string {
	return hash(fmt.Appendf(nil, "%s %d", members.Fabric(), members.Created().Time))
}

// nearestMember prefers the members that are up.
func nearestMember(s *api.Service, c *api.Call, info regional.Info) string {
	urls := s.Regions.URLs(refOf(c, info.Name))
	best, bestRank := info.Locations[0], math.MaxInt
	for _, l := range s.Planet().AllLocations() {
		if rank := slices.Index(urls, l.URL); rank < bestRank && l.State == "up" && slices.Contains(info.Locations, l.Name) {
			best, bestRank = l.Name, rank
		}
	}
	return best
}

func (p pin) String() string {
	text, _ := json.Marshal(p) // it has only texts and numbers
	return base64.RawURLEncoding.EncodeToString(text)
}

func parsePin(text string) (p pin, _ error) {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) > maxPinBytes || json.Unmarshal(data, &p) != nil || p.Location == "" || p.Members[""] != "" || p.AtMs <= 0 {
		return p, api.Fail(api.BadParameter, "pin %s: want the pin of an earlier reply; a request without entries gets one", errcode.Quote(text))
	}
	return p, nil
}

func (p pin) locationIn(scope string) string { return cmp.Or(p.Members[scope], p.Location) }

// incarnation returns the pinned member of a scope, or the zero member.
func (p pin) incarnation(f *fabric.Fabric) (pinned member.Member) {
	_, members := f.Membership()
	for _, m := range members.Members() {
		if m.Name == p.locationIn(f.Scope.Region) && m.Incarnation.Millis() <= p.AtMs && m.Incarnation >= pinned.Incarnation {
			pinned = m
		}
	}
	return pinned
}

// joinTimeout limits the wait for the logs of other members.
const joinTimeout = 2 * time.Second

// executor returns the other location that must run the entries, or "" for this one. takeover says that no pinned incarnation can
// write any more, and that all which remains of its log is here.
func (p pin) executor(ctx context.Context, c *api.Call) (other string, takeover bool, err error) {
	m := p.incarnation(c.Fabric)
	if m.State == 0 || m.State == member.Closed && m.Closed.Time.Millis() <= p.AtMs {
		err = awaitAllLogs(ctx, c, p.AtMs)
		m = p.incarnation(c.Fabric)
	}
	origin, members := c.Fabric.Membership()
	switch self, _ := members.ByOrigin(origin); {
	case m.State == member.Joined && m.Origin == origin:
		return "", false, nil
	case m.State == member.Joined && m.Name != self.Name:
		return m.Name, false, nil
	case err == nil && (m.State == 0 || m.State == member.Closed):
		return "", true, nil
	}
	return "", false, errInDoubt(p.locationIn(c.Fabric.Scope.Region))
}

// awaitAllLogs waits until the logs of all members are here up to a time. Await does that for an unknown origin.
func awaitAllLogs(ctx context.Context, c *api.Call, ms int64) (err error) {
	limited, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	c.Work().Wait(ctx, func() {
		err = c.Fabric.Await(limited, clock.Vector{{Origin: math.MaxUint32, Time: clock.TimeOf(ms + 1)}})
	})
	return err
}

// predatesStart reports whether an earlier process may have run the pinned entries here. Only a pin of this process rules that out.
// The time of the pin does not, because the clock may have been set back.
func (p pin) predatesStart(s *api.Service) bool { return p.StartedMs != s.StartedMs() }

// checkDiskIsCurrent keeps a location on an old copy of its disk from running entries again. It waits until all members have been heard
// since the start, because one that has more of this location's log rejects it instead.
func (p pin) checkDiskIsCurrent(ctx context.Context, s *api.Service, c *api.Call) error {
	_, members := c.Fabric.Membership()
	startedMs := s.Now() - s.Uptime().Milliseconds()                      // StartedMs is from before the clocks were compared
	heardAfterMs := max(startedMs, c.Fabric.Core().LoadedUpTo().Millis()) // the disk alone must not satisfy the wait
	if !p.predatesStart(s) || len(members.Counted()) == 1 || awaitAllLogs(ctx, c, heardAfterMs) == nil {
		return nil
	}
	return api.Fail(api.HomeUnreachable, "location %s has restarted since the device sent the next entry, and cannot rule out that it has run it until all members have answered",
		errcode.Quote(s.Local().Name)).
		WithHelp("Repeat the request with the same pin. The queue continues when the other members answer, or when they are evicted.")
}

func errInDoubt(location string) error {
	return api.Fail(api.HomeUnreachable, "only location %s knows whether it has run the next entry of the queue", errcode.Quote(location)).
		WithHelp("Repeat the request with the same pin. The queue continues when that location answers, or when its eviction has finished. " +
			"A queue needs the location that gave the pin even for other regions, so connect devices to a member of their region.")
}
