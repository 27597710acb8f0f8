package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

const (
	methodProbe = "probe" // the body is the name of the location that the caller expects
	// creationDelay is how long a first start listens for an existing installation (planet). It covers one probe timeout, a pause
	// and a handshake with a distant peer.
	creationDelay = 5 * time.Second
	probeInterval = time.Second
	// A founder that only its own machine can reach starts sooner, so one member probes it more often.
	localCreationDelay = 90 * time.Millisecond
	localProbeInterval = 40 * time.Millisecond
	// probeAfterEviction is how long an evicted founder is probed, because its replacement may start with the old configuration.
	probeAfterEviction = 24 * time.Hour
)

// founderCheck keeps the founder, the location with mesh.create, from running a second installation (planet) after it has lost its disk.
// An empty folder looks like a first start, so the evidence comes from the configuration, or from the other members, which probe a founder that is down.
// If a peer treats the founder as a member before the founder has admitted anyone, a planet exists already.
type founderCheck struct {
	node     *Node
	contacts chan string   // receives the name of a peer that belongs to an existing installation
	linkDown chan struct{} // wakes probe
	hasPeers atomic.Bool   // the local installation has had other members, so contacts are expected
	fenced   atomic.Bool   // the local installation is a duplicate, and refuses writes
}

func newFounderCheck(n *Node) *founderCheck {
	return &founderCheck{node: n, contacts: make(chan string, 1), linkDown: make(chan struct{}, 1)}
}

// expectsPeers reports whether the local installation has ever had another member.
func (c *founderCheck) expectsPeers() bool {
	if c.hasPeers.Load() {
		return true
	}
	system := c.node.fabricByID(systemID)
	// The member table is empty while this location joins.
	if system == nil || len(system.fabric.Status().Members.Members()) == 1 && !system.registered.Load().Joining {
		return false
	}
	if !c.hasPeers.Swap(true) {
		c.writeMarker()
	}
	return true
}

// writeMarker records outside the data folder that the planet has other members.
func (c *founderCheck) writeMarker() {
	n, file := c.node, c.node.cfg.Mesh.Marker
	if file == "" {
		return
	}
	if err := disk.WritePrivate(file, []byte("This location belongs to a planet with other members. While this file exists, it creates no new planet.\n")); err != nil {
		n.log.Error("mesh.marker was not written, and does not protect against a second planet", "error", err)
	}
}

// checkCreation returns an error if the settings rule out a new planet.
func (m MeshConfig) checkCreation(now time.Time) error {
	const advice = "Start with the right data folder, or run `selvedge location replace` at another location and replace mesh.create by mesh.join"
	if m.CreateUntil != "" && now.UTC().Format(time.DateOnly) > m.CreateUntil {
		return fmt.Errorf("%w: mesh.create-until: the data folder has no planet, and %s has passed. %s. For a new planet, set today's date", ErrConfiguration, m.CreateUntil, advice)
	}
	if m.Marker == "" {
		return nil
	}
	marked, err := disk.Exists(disk.Real(), m.Marker)
	if err != nil {
		return fmt.Errorf("%w: mesh.marker: %w", ErrConfiguration, err)
	}
	if marked {
		return fmt.Errorf("%w: mesh.create: the planet exists already, but the data folder has none of its data. %s. For a new planet, delete %s", ErrConfiguration, advice, m.Marker)
	}
	return nil
}

// isLocalAddress reports whether dialling an address reaches the caller's own machine.
func isLocalAddress(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified()
}

// contact records that a peer treats this location as a member of its installation. It returns false if the two cannot belong to the same one.
func (c *founderCheck) contact(peer string) (expected bool) {
	if c.expectsPeers() {
		return true
	}
	select {
	case c.contacts <- peer:
	default:
	}
	return false
}

// beforeCreate returns an error if this location belongs to an existing planet.
func (c *founderCheck) beforeCreate(ctx context.Context) error {
	n := c.node
	if err := n.cfg.Mesh.checkCreation(time.UnixMilli(n.env.Clock.WallMs())); err != nil {
		return err
	}
	id, _, err := n.registry.identity()
	if err != nil {
		return err
	}
	if id.KnownTo == "" { // no earlier start was contacted by an existing installation
		if strings.HasSuffix(n.cfg.Mesh.Listen, ":0") {
			return nil // no member can know a port that was just chosen
		}
		delay := localCreationDelay
		if !isLocalAddress(n.cfg.Mesh.Advertise) && n.shared.node == nil { // shared.node is set if all locations run in one process
			delay = creationDelay
			n.log.Info("the data folder is empty: listening for an existing planet before creating one", "for", delay)
		}
		timer := n.env.Clock.Timer(delay)
		defer timer.Stop()
		select {
		case <-timer.C():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case id.KnownTo = <-c.contacts:
		}
		// Persist the evidence: a supervisor will restart the process, and no peer may reach it during the next start.
		if err := n.registry.setIdentity(id); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: mesh.create: the planet exists already: %s knows %s as a member, but data folder %s has none of its data. "+
		"Start with the right folder, or run `selvedge location replace` at another location and replace mesh.create by mesh.join. "+
		"For a new planet, stop the old locations and delete the folder", ErrConfiguration, id.KnownTo, id.Location, n.cfg.Data)
}

// start begins the checks of a location whose system fabric is open.
func (c *founderCheck) start() error {
	n := c.node
	if c.expectsPeers() {
		if n.shared.node == nil { // the locations of one process do not restart alone
			n.go_(c.probe)
		}
		return nil
	}
	id, _, err := n.registry.identity()
	if err != nil {
		return err
	}
	if id.KnownTo != "" {
		c.fence(id.KnownTo)
		return nil
	}
	n.go_(func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case peer := <-c.contacts:
			c.fence(peer)
			if err := n.registry.updateIdentity(func(id *identityRecord) { id.KnownTo = peer }); err != nil {
				n.log.Error("the refusal of writes was not stored, and ends with a restart", "error", err)
			}
		}
	})
	return nil
}

// fence stops all writes to a duplicate planet. Reads continue, so that its data can be exported.
func (c *founderCheck) fence(peer string) {
	n := c.node
	const text = "this location runs a second planet, apart from the one that it is a member of: export what was written here, " +
		"stop it, run `selvedge location replace` at another location, and start it with an empty data folder and mesh.join"
	n.log.Error(text, "peer", peer)
	c.fenced.Store(true)
	// Refuse writes in all fabrics, and mark the system fabric as diverged from the other members.
	n.guard.refuse("join", text)
	n.fabricByID(systemID).rejectedFor.Store(uint32(replication.Forked))
}

// wake tells probe that a link has gone down.
func (c *founderCheck) wake() {
	select {
	case c.linkDown <- struct{}{}:
	default:
	}
}

// probe calls the founder while it is down. The transport redials too rarely to reach it within creationDelay.
func (c *founderCheck) probe(ctx context.Context) {
	n := c.node
	for env.Sleep(ctx, n.env.Clock, localProbeInterval) == nil {
		pause := standingEvery // the normal interval of membership checks
		if founder, interval := c.probeTarget(); interval > 0 {
			call, cancel := context.WithTimeout(ctx, standingTimeout)
			_, err := n.transport.Call(call, founder.Address, methodProbe, []byte(founder.Name))
			cancel()
			if err != nil && !hasCode(err, codeUnknownMethod) {
				pause = interval - localProbeInterval
			}
		}
		timer := n.env.Clock.Timer(pause)
		select {
		case <-c.linkDown:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// probeTarget returns the founder and how often this location probes it now, zero for never. Only the founder's neighbours
// and the first member that is up probe, so the cost does not grow with the planet.
func (c *founderCheck) probeTarget() (target mesh.Peer, interval time.Duration) {
	n := c.node
	system := n.fabricByID(systemID)
	if system == nil {
		return target, 0
	}
	members := system.fabric.Status().Members
	// The founder is the newest member with the name of the location that created the system fabric, since it may have rejoined.
	founder, known := members.ByOrigin(members.Created().Origin)
	for _, m := range members.Members() {
		if m.Name == founder.Name && m.Incarnation > founder.Incarnation {
			founder = m
		}
	}
	// Probe a current founder while the link to it is down, and an evicted one for a limited time.
	evicted := founder.State != member.Joined
	needsProbe := slices.ContainsFunc(n.transport.Peers(), func(p mesh.PeerStatus) bool { return p.Name == founder.Name && p.State == "down" })
	if evicted {
		needsProbe = n.env.Clock.WallMs()-founder.Evict.Time.Millis() < probeAfterEviction.Milliseconds()
	}
	if !known || !needsProbe || founder.Name == n.cfg.Location.Name {
		return target, 0
	}
	// Find out whether this location is the first member, apart from the founder, that is up.
	up, remaining := system.heard(), members.Remaining()
	i := slices.IndexFunc(remaining, func(m member.Member) bool {
		return m.Name == n.cfg.Location.Name || m.Name != founder.Name && up[m.Name]
	})
	first := i >= 0 && remaining[i].Name == n.cfg.Location.Name
	target = mesh.Peer{Name: founder.Name, Address: n.addressOf(founder)}
	switch {
	case first && isLocalAddress(target.Address):
		return target, localProbeInterval
	case first || !evicted:
		return target, probeInterval
	}
	return target, 0
}
