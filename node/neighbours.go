package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
)

// This file decides which other locations this one keeps a connection (link) to. A few locations form a full mesh. With hundreds that
// costs too much, so package replication/plan computes a sparse topology for each fabric, in which neighbours relay the writes.
//
// Each fabric that is open here (a hosted) names the neighbours that it needs, and the node gives the union to the transport.
// Addresses come from the directory, the catalogue of locations. It is stored in the system fabric, which all locations are members of.

// maxCopySources bounds the locations from which a new member copies a large fabric.
const maxCopySources = 8

// livenessTimeoutMs is how long a location without a link counts as up after its last report of replication progress, which serves
// as a heartbeat. In an idle fabric, reports come every 5 s, and relaying them takes up to 2 s per hop.
const livenessTimeoutMs = 20_000

// dial records the links that the fabric's replication wants. It updates the transport in
// the background, so that replication does not wait for the directory.
func (h *hosted) dial(locations []string) {
	h.wanted.Store(&locations)
	// If the location consists of several machines, only their leader dials.
	if h.node.ctx.Err() == nil && h.node.shared.follower == nil {
		h.node.go_(func(context.Context) { h.node.introducePeers() })
	}
}

// neighbours returns the locations that the fabric needs a link to.
func (h *hosted) neighbours() (names []string) {
	// Presence messages (which clients are online in a room) are not relayed. A location with clients that other locations should
	// see therefore links to all members.
	if rooms := h.rooms.Load(); rooms != nil && rooms.HasSharedGuests() {
		for _, m := range h.fabric.Status().Members.Counted() { // the current members, including those that are being evicted
			names = append(names, m.Name)
		}
		return names
	}
	// Use the links that replication has requested. Until it has, derive them from the planned topology of the members.
	if wanted := h.wanted.Load(); wanted != nil {
		return *wanted
	}
	status := h.fabric.Status()
	if status.Members.IsZero() {
		return h.sources // the fabric has not been copied here yet, so it needs the members that it is copied from
	}
	topology := h.node.shared.plans.Of(status.Members)
	for _, replicaID := range topology.Links(status.Self) {
		m, _ := status.Members.ByOrigin(replicaID)
		names = append(names, m.Name)
	}
	return names
}

// linkGracePerMember, times the number of members, is how long links that are no longer needed stay open after a membership change.
// Each of many consecutive joins changes the topology slightly, and links are expensive to set up.
const linkGracePerMember = time.Second / 4

// linkGrace delays the closing of unneeded links after a membership change.
type linkGrace struct {
	mu         waitlock.Mutex
	members    member.Table
	changed    time.Duration // monotonic
	hasSurplus bool          // links are waiting to be closed
	asked      []mesh.Peer   // the peers last given to the transport
}

// expired records the current members and reports whether unwanted links may be closed.
func (l *linkGrace) expired(members member.Table, now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !members.Same(l.members) {
		l.members, l.changed = members, now
	}
	l.hasSurplus = now-l.changed < l.period()
	return !l.hasSurplus
}

// setDialled records the peers given to the transport.
func (l *linkGrace) setDialled(peers []mesh.Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked = peers
}

// shouldKeep reports whether a link stays during the grace period. Only links that this
// location requested do. If it took over one that only the peer requested, it would close that
// link after the period, while the peer still wants it.
func (l *linkGrace) shouldKeep(p mesh.PeerStatus) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return p.State == "up" && slices.ContainsFunc(l.asked, func(a mesh.Peer) bool { return a.Name == p.Name })
}

// due reports whether the grace period of surplus links has ended.
func (l *linkGrace) due(now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasSurplus && now-l.changed >= l.period()
}

func (l *linkGrace) period() time.Duration {
	return linkGracePerMember * time.Duration(len(l.members.Members()))
}

// sourcesOf picks the members from which a new member copies a fabric. In a full mesh it picks all. Otherwise it picks the first,
// which is the one that decides on membership, and some random others to spread the load.
func sourcesOf(n *Node, members []mesh.Peer) []mesh.Peer {
	if startingTogether := n.shared.member != nil; startingTogether {
		return members[:1] // the others wait at the same startBarrier, and have no data yet
	}
	if len(members) <= n.shared.plans.Mesh() { // the fabric is small enough for a full mesh
		return members
	}
	out, at := slices.Clone(members[:1]), int(n.env.Rand.Uint64()%uint64(len(members)))
	for _, p := range slices.Concat(members[at:], members[:at]) {
		if len(out) < maxCopySources && p.Name != out[0].Name {
			out = append(out, p)
		}
	}
	return out
}

// wantedLinks returns the endpoints to keep a link to, or nil for all known locations. A new
// location is dialled until it appears in the directory.
func wantedLinks(n *Node) map[string]bool {
	system := n.fabricByID(registry.SystemID)
	// Link to all until the system fabric is open, and while the installation fits a full mesh and replication has requested no
	// particular links.
	if system == nil || !system.passive.Load() && system.wanted.Load() == nil && len(system.fabric.Status().Members.Remaining()) <= n.shared.plans.Mesh() {
		return nil
	}
	out := map[string]bool{}
	for _, h := range n.all() {
		for _, name := range h.wantedEndpoints() {
			out[name] = true
		}
	}
	if !n.linkGrace.expired(system.fabric.Status().Members, n.env.Clock.Monotonic()) {
		for _, p := range n.transport.Peers() {
			out[p.Name] = out[p.Name] || n.linkGrace.shouldKeep(p)
		}
	}
	n.mu.Lock()
	extra := slices.Collect(maps.Keys(n.extra)) // peers known from outside the directory
	n.mu.Unlock()
	v := system.fabric.View()
	defer func() { _ = v.Close() }()
	for _, name := range extra {
		// An error means that the directory has not arrived yet.
		if _, listed, _ := v.Get(directory.LocationsCollection, name); !listed {
			out[name] = true
		}
	}
	return out
}

// peerUpdates lets one goroutine at a time update the transport's peers, and coalesces
// concurrent requests. Otherwise an older set could overwrite a newer one, and a wanted link
// would be missing until the next change.
type peerUpdates struct {
	mu              waitlock.Mutex
	busy, requested bool
}

// begin returns false if another goroutine will do the update.
func (d *peerUpdates) begin() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.requested = d.busy
	d.busy = true
	return !d.requested
}

// nextPending reports whether another update was requested during the last one.
func (d *peerUpdates) nextPending() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy, d.requested = d.requested, false
	return d.busy
}

// introducePeers gives the transport the locations that this one wants links to, or leaves
// that to a goroutine that is already doing so.
func (n *Node) introducePeers() {
	for pending := n.peerUpdates.begin(); pending; pending = n.peerUpdates.nextPending() {
		updateTransportPeers(n)
	}
}

// updateTransportPeers gives the transport the address of each wanted location. The candidates are the members of the installation, and
// the peers known from outside the directory.
func updateTransportPeers(n *Node) {
	n.mu.Lock()
	known := maps.Clone(n.extra)
	n.mu.Unlock()
	linked := wantedLinks(n)
	if system := n.fabricByID(registry.SystemID); system != nil {
		for _, m := range system.fabric.Status().Members.Counted() {
			if m.Name != n.cfg.Location.Name && (linked == nil || linked[m.Name]) {
				known[m.Name] = n.addressOf(m)
			}
		}
	}
	addWantedSets(n, known)
	peers := make([]mesh.Peer, 0, len(known))
	for name, address := range known {
		if address = n.address(name, address); address != "" && (linked == nil || linked[name]) {
			peers = append(peers, mesh.Peer{Name: name, Address: address})
		}
	}
	n.linkGrace.setDialled(peers)
	if err := n.transport.SetPeers(peers); err != nil {
		n.log.Warn("peers", "error", err)
	}
}

// peerNames returns the locations that n has or wants a link to. n is nil for a location
// in another process.
func peerNames(n *Node) map[string]bool {
	if n == nil {
		return nil
	}
	out := map[string]bool{}
	for _, p := range n.transport.Peers() {
		out[p.Name] = true
	}
	return out
}

// heard returns the liveness of members by name. A member is up if it has a connection to this location, or if one of its
// progress reports was relayed recently.
func (h *hosted) heard() map[string]bool {
	out := map[string]bool{}
	for _, p := range h.node.streams.Peers() {
		if location := mesh.LocationOf(p.Name); h.passive.Load() || h.endpointAt(location) == p.Name {
			out[location] = out[location] || p.State == "up"
		}
	}
	if h.isStale() {
		return out
	}
	status := h.runner().Status()
	if h.passive.Load() { // the serving set has the streams
		for _, p := range status.Peers {
			out[p.Name] = out[p.Name] || p.Connected
		}
	}
	for _, m := range status.Members {
		out[m.Name] = out[m.Name] || m.Silent >= 0 && m.Silent < livenessTimeoutMs // Silent is the age of its last report, or -1
	}
	return out
}

// addressOf returns a member's address. An address known to this process overrides the directory.
func (n *Node) addressOf(m member.Member) string {
	if address := n.address(m.Name, ""); address != "" {
		return address
	}
	if system := n.fabricByID(registry.SystemID); system != nil {
		v := system.fabric.View()
		defer func() { _ = v.Close() }()
		// An error means that the directory has not arrived yet.
		if d, found, err := v.Get(directory.LocationsCollection, m.Name); err == nil && found {
			if doc, err := d.Value(); err == nil && placeOf(doc).Address != "" {
				n.meshNet.updateAlternates(placeOf(doc.Clone())) // remembers the addresses of that location's machines
				return placeOf(doc).Address
			}
		}
	}
	return m.Address
}
