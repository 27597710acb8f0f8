package node

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// On a planet with more locations than a full mesh holds each of them has links to a few others: see package replication/plan. It dials those
// that replication of one of its fabrics asks for.

// sources is from how many locations a newcomer may take the data of a fabric that lives at many.
const sources = 8

// unheardAfter is for how many milliseconds a location without a link counts as up after its last claim. In a fabric at rest claims come each
// 5 s, and take up to 2 s at each location on their way.
const unheardAfter = 20_000

// dial is called when replication of the fabric wants other links than before, which goes on while the directory is read.
func (h *hosted) dial(locations []string) {
	h.wanted.Store(&locations)
	if h.node.ctx.Err() == nil {
		h.node.go_(func(context.Context) { h.node.introducePeers() })
	}
}

// neighbours names the locations that the fabric needs a link to. What is said in rooms is not passed on, so a location with guests has links to
// all others.
func (h *hosted) neighbours() (names []string) {
	if h.rooms.Shared() {
		for _, m := range h.fabric.Status().Members.Counted() {
			names = append(names, m.Name)
		}
		return names
	}
	if wanted := h.wanted.Load(); wanted != nil {
		return *wanted
	}
	status := h.fabric.Status()
	if status.Members.IsZero() {
		return h.sources
	}
	for _, o := range h.node.shared.plans.Of(status.Members).Links(status.Self) {
		m, _ := status.Members.ByOrigin(o)
		names = append(names, m.Name)
	}
	return names
}

// linksStay is for how long after the last change of members links stay that no plan has any more, for each member. While many locations join one
// after another, each plan is a little different, and a link costs much to make.
const linksStay = time.Second / 4

// laid is when the members of the planet last changed.
type laid struct {
	mu      sync.Mutex
	members member.Table
	changed time.Duration // monotonic
	surplus bool          // there are links that are to go
	asked   []mesh.Peer   // whom the transport was last told to dial
}

// settle tells whether links that nobody asks for may go.
func (l *laid) settle(members member.Table, now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !members.Same(l.members) {
		l.members, l.changed = members, now
	}
	l.surplus = now-l.changed < l.stay()
	return !l.surplus
}

// asks notes whom the transport is told to dial.
func (l *laid) asks(peers []mesh.Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked = peers
}

// stays tells whether a stream stays until the plans have settled. One that only the other end asked for needs nothing: it would end with the others,
// though the other end still wants it.
func (l *laid) stays(p mesh.PeerStatus) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return p.State == "up" && slices.ContainsFunc(l.asked, func(a mesh.Peer) bool { return a.Name == p.Name })
}

// due tells whether there are links that may go by now.
func (l *laid) due(now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.surplus && now-l.changed >= l.stay()
}

func (l *laid) stay() time.Duration { return linksStay * time.Duration(len(l.members.Members())) }

// sourcesOf chooses from which members of a fabric a newcomer takes its data: from all of a few, else from the first, which is the anchor, and some
// others, so that newcomers do not all ask the same.
func sourcesOf(n *Node, members []mesh.Peer) []mesh.Peer {
	if n.shared.member != nil {
		return members[:1] // the others have nothing yet
	}
	if len(members) <= n.shared.plans.Mesh() {
		return members
	}
	out, at := slices.Clone(members[:1]), int(n.env.Rand.Uint64()%uint64(len(members)))
	for _, p := range slices.Concat(members[at:], members[:at]) {
		if len(out) < sources && p.Name != out[0].Name {
			out = append(out, p)
		}
	}
	return out
}

// linked names the locations to hold a stream with, nil for all that are known. A newcomer is dialled until it is in the directory.
func linked(n *Node) map[string]bool {
	system := n.fabricByID(systemID)
	if system == nil || system.wanted.Load() == nil && len(system.fabric.Status().Members.Remaining()) <= n.shared.plans.Mesh() {
		return nil
	}
	out := map[string]bool{}
	for _, h := range n.all() {
		for _, name := range h.neighbours() {
			out[name] = true
		}
	}
	if !n.laid.settle(system.fabric.Status().Members, n.env.Clock.Monotonic()) {
		for _, p := range n.transport.Peers() {
			out[p.Name] = out[p.Name] || n.laid.stays(p)
		}
	}
	n.mu.Lock()
	extra := slices.Collect(maps.Keys(n.extra))
	n.mu.Unlock()
	v := system.fabric.View()
	defer func() { _ = v.Close() }()
	for _, name := range extra {
		// An error means that the directory has not come here yet.
		if _, listed, _ := v.Get(locationsCollection, name); !listed {
			out[name] = true
		}
	}
	return out
}

// dialling has one goroutine at a time tell the transport whom to dial, for all that come meanwhile: what two have looked up
// could else be told in the wrong order, and a link that is wanted be left out until the next change.
type dialling struct {
	mu          sync.Mutex
	busy, again bool
}

// begin is false when another goroutine will look again.
func (d *dialling) begin() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.again = d.busy
	d.busy = true
	return !d.again
}

// more tells whether to look again, which somebody has asked for since.
func (d *dialling) more() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy, d.again = d.again, false
	return d.busy
}

// introducePeers gives the transport all locations that this one wants a stream to now, or has another goroutine do it that is at it already.
func (n *Node) introducePeers() {
	for look := n.dialling.begin(); look; look = n.dialling.more() {
		introduceWanted(n)
	}
}

func introduceWanted(n *Node) {
	n.mu.Lock()
	known := maps.Clone(n.extra)
	n.mu.Unlock()
	linked := linked(n)
	if system := n.fabricByID(systemID); system != nil {
		for _, m := range system.fabric.Status().Members.Counted() {
			if m.Name != n.cfg.Location.Name && (linked == nil || linked[m.Name]) {
				known[m.Name] = n.addressOf(m)
			}
		}
	}
	peers := make([]mesh.Peer, 0, len(known))
	for name, address := range known {
		if address = n.address(name, address); address != "" && (linked == nil || linked[name]) {
			peers = append(peers, mesh.Peer{Name: name, Address: address})
		}
	}
	n.laid.asks(peers)
	if err := n.transport.SetPeers(peers); err != nil {
		n.log.Warn("peers", "error", err)
	}
}

// near names the locations that one has, or wants, a stream to; none for one that does not run in this process.
func near(n *Node) map[string]bool {
	if n == nil {
		return nil
	}
	out := map[string]bool{}
	for _, p := range n.transport.Peers() {
		out[p.Name] = true
	}
	return out
}

// heard names the members that are up: those with a stream to this location, and those whose claims come by way of others.
func (h *hosted) heard() map[string]bool {
	out := map[string]bool{}
	for _, p := range h.node.transport.Peers() {
		out[p.Name] = p.State == "up"
	}
	for _, m := range h.runner().Status().Members {
		out[m.Name] = out[m.Name] || m.Silent >= 0 && m.Silent < unheardAfter
	}
	return out
}

// addressOf is where a member is called: what the process knows goes before what the directory says.
func (n *Node) addressOf(m member.Member) string {
	if address := n.address(m.Name, ""); address != "" {
		return address
	}
	if system := n.fabricByID(systemID); system != nil {
		v := system.fabric.View()
		defer func() { _ = v.Close() }()
		// An error means that the directory has not come here yet.
		if d, found, err := v.Get(locationsCollection, m.Name); err == nil && found {
			if doc, err := d.Value(); err == nil && placeOf(doc).Address != "" {
				return placeOf(doc).Address
			}
		}
	}
	return m.Address
}
