package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
)

const (
	methodProbe   = "probe" // the body is the name of the location that the caller expects
	probeInterval = 40 * time.Millisecond
	// creationDelay is how long a first start listens for an existing planet. It spans two probes.
	creationDelay = 90 * time.Millisecond
)

// founderCheck keeps the founder, the location with mesh.create, from running a second planet after it has lost its disk.
// An empty folder looks like a first start, so the evidence comes from the other members: they probe a founder that is down.
// A founder that is contacted before it has admitted anyone belongs to an existing planet.
type founderCheck struct {
	node     *Node
	contacts chan string   // names a member of an existing planet
	linkDown chan struct{} // wakes probe
	hasPeers atomic.Bool   // the planet here has had other members, so contacts are expected
	fenced   atomic.Bool   // the planet here is a duplicate
}

func newFounderCheck(n *Node) *founderCheck {
	return &founderCheck{node: n, contacts: make(chan string, 1), linkDown: make(chan struct{}, 1)}
}

// expectsPeers reports whether the planet here has ever had another member.
func (c *founderCheck) expectsPeers() bool {
	if c.hasPeers.Load() {
		return true
	}
	system := c.node.fabricByID(systemID)
	// The table is empty while this location joins.
	if system == nil || len(system.fabric.Status().Members.Members()) == 1 && !system.registered.Load().Joining {
		return false
	}
	c.hasPeers.Store(true)
	return true
}

// contact notes that a peer treats this location as a member of its planet, and reports whether that can be the planet here.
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
	id, _, err := n.registry.identity()
	if err != nil {
		return err
	}
	if id.KnownTo == "" {
		if strings.HasSuffix(n.cfg.Mesh.Listen, ":0") {
			return nil // no member can know a port that was just chosen
		}
		timer := n.env.Clock.Timer(creationDelay)
		defer timer.Stop()
		select {
		case <-timer.C():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case id.KnownTo = <-c.contacts:
		}
		// A supervisor restarts the process, and the next start may hear nobody.
		if err := n.registry.setIdentity(id); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: mesh.create: the planet exists already: %s knows %s as a member, but data folder %s has none of its data. "+
		"Start with the right folder, or evict this location and replace mesh.create by mesh.join. "+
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
		case id.KnownTo = <-c.contacts:
			c.fence(id.KnownTo)
			if err := n.registry.setIdentity(id); err != nil {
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
		"evict it at another location, and start it with an empty data folder and mesh.join"
	n.log.Error(text, "peer", peer)
	c.fenced.Store(true)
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
	for env.Sleep(ctx, n.env.Clock, probeInterval) == nil {
		if name, down := c.founderDown(); down {
			call, cancel := context.WithTimeout(ctx, standingTimeout)
			_, err := n.transport.Call(call, name, methodProbe, []byte(name))
			cancel()
			if err != nil {
				continue
			}
		}
		timer := n.env.Clock.Timer(standingEvery)
		select {
		case <-c.linkDown:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// founderDown reports whether the founder is a member to which this location wants a link and has none.
func (c *founderCheck) founderDown() (name string, down bool) {
	system := c.node.fabricByID(systemID)
	if system == nil {
		return "", false
	}
	members := system.fabric.Status().Members
	founder, _ := members.ByOrigin(members.Created().Origin)
	_, joined := members.ByName(founder.Name)
	return founder.Name, joined && slices.ContainsFunc(c.node.transport.Peers(), func(p mesh.PeerStatus) bool {
		return p.Name == founder.Name && p.State == "down"
	})
}
