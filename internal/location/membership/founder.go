package membership

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

const (
	// creationDelay is how long a first start listens for an existing installation. It covers one probe timeout, a pause
	// and a handshake with a distant peer.
	creationDelay = 5 * time.Second
	probeInterval = time.Second
	// A founder that only its own machine can reach starts sooner, so one member probes it more often.
	localCreationDelay = 90 * time.Millisecond
	localProbeInterval = 40 * time.Millisecond
	// probeAfterEviction is how long an evicted founder is probed, because its replacement may start with the old configuration.
	probeAfterEviction = 24 * time.Hour
)

// FounderSettings has the keys of the section mesh that concern the creation of a planet.
type FounderSettings struct {
	Create                      bool
	CreateUntil, Marker, Listen string
	ClockOffset                 time.Duration // limits.clock-offset
	InProcess                   bool          // all locations run in this process
}

// FounderCheck prevents a second bootstrap. One location, the founder, has the setting mesh.create: when it starts with an empty
// data folder, it creates a new installation ("planet" in messages), which the others join. If the founder later loses its disk, its
// next start looks like the first, and it would create a second installation at the same address. There are three defences:
//   - The settings can rule out a creation, by a deadline or a marker file outside the data folder (checkCreation).
//   - The other members keep calling a founder that is down (probe), and the founder listens for a moment before it creates
//     anything (BeforeCreate). A peer that treats it as a member before it has admitted anyone proves that an installation exists.
//   - If such a call arrives only after the creation, the founder refuses all writes (fence).
//
// The members of an installation are those of its system fabric, the metadata database that every location replicates.
type FounderCheck struct {
	FounderSettings
	service  *Service
	contacts chan string   // receives the name of a peer that belongs to an existing installation
	linkDown chan struct{} // wakes probe
	HasPeers atomic.Bool   // the local installation has had other members, so contacts are expected
	creates  bool          // this start creates the installation
	fenced   atomic.Bool   // the local installation is a duplicate, and refuses writes
	warned   atomic.Bool   // the call of a younger installation was reported

	createdAt atomic.Pointer[time.Duration] // monotonic; nil unless this start has created the installation
}

func newFounderCheck(s *Service, settings FounderSettings) *FounderCheck {
	return &FounderCheck{FounderSettings: settings, service: s, contacts: make(chan string, 1), linkDown: make(chan struct{}, 1)}
}

// expectsPeers reports whether the local installation has ever had another member.
func (c *FounderCheck) expectsPeers() bool {
	if c.HasPeers.Load() {
		return true
	}
	system := c.service.Replicas.ByID(registry.SystemID)
	// A location that is joining expects peers, although its member table is still empty.
	if system == nil || len(system.fabric.Status().Members.Members()) == 1 && !system.Registration().Joining {
		return false
	}
	if !c.HasPeers.Swap(true) {
		c.writeMarker()
	}
	return true
}

// PlanetID identifies the installation by its first commit. It is empty until there has been a second member, because a founder on
// its own must hear from the installation that it may have belonged to.
func (c *FounderCheck) PlanetID() string {
	s := c.service
	system := s.Replicas.ByID(registry.SystemID)
	if system == nil {
		return ""
	}
	_, members := system.fabric.Membership()
	if len(members.Members()) < 2 {
		return ""
	}
	return fmt.Sprintf("%x-%x", uint32(members.Created().Origin), uint64(members.Created().Time))
}

// PredatesPlanet reports whether this installation is older than the one with a PlanetID. It then is no duplicate of that one.
func (c *FounderCheck) PredatesPlanet(id string) bool {
	s := c.service
	var origin, created uint64
	system := s.Replicas.ByID(registry.SystemID)
	if _, err := fmt.Sscanf(id, "%x-%x", &origin, &created); err != nil || system == nil || system.Registration().Joining {
		return false
	}
	_, members := system.fabric.Membership()
	if len(members.Members()) != 1 || uint64(members.Created().Time) >= created || !c.predatesByClock(clock.Time(created)) {
		return false
	}
	if !c.warned.Swap(true) {
		const text = "a planet with the same mesh key calls this location, and is refused because it is younger: correct the address there. " +
			"If this location was its member and has lost its disk, it runs a second planet: export what was written here, and replace the location"
		s.Log.Error(text)
		s.Note(local.Error, "alarm", "", "%s", text)
	}
	return true
}

// predatesByClock reports whether the clock, as it is now, confirms that this installation is older than one that was created at a
// time. A machine can start with a clock that is far behind, and correct it later.
func (c *FounderCheck) predatesByClock(other clock.Time) bool {
	now := c.service.Env.Clock.WallMs()
	if other.Millis() > now+c.ClockOffset.Milliseconds() {
		return false // the clock is still behind
	}
	began := c.createdAt.Load()
	return began == nil || now-(c.service.Env.Clock.Monotonic()-*began).Milliseconds() < other.Millis()
}

// writeMarker records outside the data folder that the installation has other members.
func (c *FounderCheck) writeMarker() {
	s, file := c.service, c.Marker
	if file == "" {
		if c.Create && c.CreateUntil == "" && !c.InProcess {
			s.Log.Warn("mesh.create is still set, so a start on an empty disk during a network partition would create a second planet: " +
				"replace it by mesh.join, or set mesh.create-until or mesh.marker")
		}
		return
	}
	if err := disk.WritePrivate(file, []byte("This location belongs to a planet with other members. While this file exists, it creates no new planet.\n")); err != nil {
		s.Log.Error("mesh.marker was not written, and does not protect against a second planet", "error", err)
	}
}

// checkCreation returns an error if the settings rule out a new installation.
func (m FounderSettings) checkCreation(now time.Time) error {
	const advice = "Start with the right data folder, or run `selvedge location replace` at another location and replace mesh.create by mesh.join"
	if m.CreateUntil != "" && now.UTC().Format(time.DateOnly) > m.CreateUntil {
		return fmt.Errorf("%w: mesh.create-until: the data folder has no planet, and %s has passed. %s. For a new planet, set today's date", datafolder.ErrConfiguration, m.CreateUntil, advice)
	}
	if m.Marker == "" {
		return nil
	}
	marked, err := disk.Exists(disk.Real(), m.Marker)
	if err != nil {
		return fmt.Errorf("%w: mesh.marker: %w", datafolder.ErrConfiguration, err)
	}
	if marked {
		return fmt.Errorf("%w: mesh.create: the planet exists already, but the data folder has none of its data. %s. For a new planet, delete %s", datafolder.ErrConfiguration, advice, m.Marker)
	}
	return nil
}

// isLocalAddress reports whether dialling an address reaches the caller's own machine.
func isLocalAddress(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
}

// Contact records that a peer treats this location as a member of its installation. It returns false if the two cannot belong to the same one.
func (c *FounderCheck) Contact(peer string) (expected bool) {
	if c.expectsPeers() {
		return true
	}
	select {
	case c.contacts <- peer:
	default:
	}
	return false
}

// BeforeCreate returns an error if this location belongs to an existing installation.
func (c *FounderCheck) BeforeCreate(ctx context.Context) error {
	s := c.service
	c.creates = true
	if err := c.checkCreation(time.UnixMilli(s.Env.Clock.WallMs())); err != nil {
		return err
	}
	id, _, err := s.Registry.Identity()
	if err != nil {
		return err
	}
	if id.KnownTo == "" { // no earlier start was contacted by an existing installation
		if strings.HasSuffix(c.Listen, ":0") {
			return nil // no member can know a port that was just chosen
		}
		delay := localCreationDelay
		if !isLocalAddress(s.Address) && !c.InProcess {
			delay = creationDelay
			s.Log.Info("the data folder is empty: listening for an existing planet before creating one", "for", delay)
		}
		timer := s.Env.Clock.Timer(delay)
		defer timer.Stop()
		select {
		case <-timer.C():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case id.KnownTo = <-c.contacts:
		}
		// Persist the evidence: a supervisor will restart the process, and no peer may reach it during the next start.
		if err := s.Registry.SetIdentity(id); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: mesh.create: the planet exists already: %s knows %s as a member, but data folder %s has none of its data. "+
		"Start with the right folder, or run `selvedge location replace` at another location and replace mesh.create by mesh.join. "+
		"For a new planet, stop the old locations and delete the folder", datafolder.ErrConfiguration, id.KnownTo, id.Location, s.Folder)
}

// Start runs once the system fabric is open. If the installation has had other members, this location watches for a founder that is
// down. Otherwise it is a founder on its own, and fences itself if a peer has treated it as a member, or does so later.
func (c *FounderCheck) Start() error {
	s := c.service
	if c.expectsPeers() {
		if !c.InProcess { // the locations of one process do not restart alone
			s.Go(c.probe)
		}
		return nil
	}
	id, _, err := s.Registry.Identity()
	if err != nil {
		return err
	}
	if id.KnownTo != "" {
		c.fence(id.KnownTo)
		return nil
	}
	if !c.creates && len(c.contacts) > 0 {
		<-c.contacts // it may have come before PredatesPlanet could tell, and a member calls again
	}
	s.Go(func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case peer := <-c.contacts:
			c.fence(peer)
			if err := s.Registry.UpdateIdentity(func(id *registry.Identity) { id.KnownTo = peer }); err != nil {
				s.Log.Error("the refusal of writes was not stored, and ends with a restart", "error", err)
			}
		}
	})
	return nil
}

// fence stops all writes to a duplicate installation. Reads continue, so that its data can be exported.
func (c *FounderCheck) fence(peer string) {
	s := c.service
	const text = "this location runs a second planet, apart from the one that it is a member of: export what was written here, " +
		"stop it, run `selvedge location replace` at another location, and start it with an empty data folder and mesh.join"
	s.Log.Error(text, "peer", peer)
	c.fenced.Store(true)
	// Refuse writes in all fabrics, and mark the system fabric as diverged from the other members.
	s.Process.RefuseWrites("join", text)
	s.Replicas.ByID(registry.SystemID).rejectedFor.Store(uint32(replication.Forked))
}

// Wake tells probe that a link has gone down.
func (c *FounderCheck) Wake() {
	select {
	case c.linkDown <- struct{}{}:
	default:
	}
}

// probe calls the founder while it is down. The transport redials too rarely to reach it within creationDelay.
func (c *FounderCheck) probe(ctx context.Context) {
	s := c.service
	for env.Sleep(ctx, s.Env.Clock, localProbeInterval) == nil {
		pause := standingEvery // the normal interval of membership checks
		if founder, interval := c.ProbeTarget(); interval > 0 {
			call, cancel := context.WithTimeout(ctx, standingTimeout)
			_, err := probeCall.Send(call, s.Location, founder.Address, founder.Name)
			cancel()
			// An "unknown method" reply also shows that the call has arrived.
			if err != nil && !HasCode(err, meshcall.CodeUnknownMethod) {
				pause = interval - localProbeInterval // the loop condition sleeps the rest
			}
		}
		timer := s.Env.Clock.Timer(pause)
		select {
		case <-c.linkDown:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// ProbeTarget returns the founder and how often this location probes it now, zero for never. A founder that is still a member is
// probed by the locations that have a direct link to it, and an evicted one only by the first member that is up. So the cost does
// not grow with the installation.
func (c *FounderCheck) ProbeTarget() (target mesh.Peer, interval time.Duration) {
	s := c.service
	system := s.Replicas.ByID(registry.SystemID)
	if system == nil {
		return target, 0
	}
	members := system.fabric.Status().Members
	// Each join adds an entry to the member table, with the time of the join as its Incarnation. The founder may have rejoined, so
	// find the newest entry with the name of the location that created the system fabric.
	founder, known := members.ByOrigin(members.Created().Origin)
	for _, m := range members.Members() {
		if m.Name == founder.Name && m.Incarnation > founder.Incarnation {
			founder = m
		}
	}
	// Probe a current founder while the link to it is down, and an evicted one for a limited time.
	evicted := founder.State != member.Joined
	needsProbe := slices.ContainsFunc(s.Network.Peers(), func(p mesh.PeerStatus) bool { return p.Name == founder.Name && p.State == "down" })
	if evicted {
		needsProbe = s.Env.Clock.WallMs()-founder.Evict.Time.Millis() < probeAfterEviction.Milliseconds()
	}
	if !known || !needsProbe || founder.Name == s.Name {
		return target, 0
	}
	// Find out whether this location is the first member, apart from the founder, that is up.
	up, remaining := system.Heard(), members.Remaining()
	i := slices.IndexFunc(remaining, func(m member.Member) bool {
		return m.Name == s.Name || m.Name != founder.Name && up[m.Name]
	})
	first := i >= 0 && remaining[i].Name == s.Name
	target = mesh.Peer{Name: founder.Name, Address: s.Network.AddressOf(founder)}
	switch {
	case first && isLocalAddress(target.Address):
		return target, localProbeInterval
	case first || !evicted:
		return target, probeInterval
	}
	return target, 0
}

// Created records that this start has created the installation.
func (c *FounderCheck) Created() { c.createdAt.Store(new(c.service.Env.Clock.Monotonic())) }
