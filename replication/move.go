package replication

import "github.com/selvedge-db/selvedge/fabric/member"

// When a fabric moves to another host of its location, a new state machine (Machine), the successor, continues the sessions of
// its predecessor. Peers see no end of a session, and they drop messages whose counters or monotonic times are below those of
// the predecessor. So each successor gets a higher Config.Generation, and each generation has its own range of both. This needs
// no support from the peers.
//
// The counters number hellos (handshake messages) and follow lists. In a small fabric, each location sends its log directly to all
// others: a full mesh. In a larger one, logs are relayed along trees, and a follow list tells a peer which logs to forward here (follow.go).

// Generation 0 has the lower half of each 32-bit counter, because its counters grow with the age of the process.
const (
	successorCounters = 1 << 31
	counterRange      = 1 << 15
	monoRange         = 1 << 40 // milliseconds; 34 years
)

// MaxGeneration is the largest Config.Generation. It leaves room for counters that outgrow their range.
const MaxGeneration = 60000

// maxIgnoredHellos is the number of unanswered hellos after which a successor assumes that its hello counter is too low.
const maxIgnoredHellos = 4

func (c *Config) isSuccessor() bool { return c.Generation > 0 }

// counterFloor returns the least hello count or follow list version that exceeds those of an earlier Machine.
func (c *Config) counterFloor(now Instant) uint32 {
	if c.isSuccessor() {
		return successorCounters + c.Generation*counterRange
	}
	return uint32(now.Mono / helloTick)
}

// monoOffset is added to the monotonic times that are sent, and subtracted from their echoes. An echo of a predecessor's time
// becomes negative, and so counts as none.
func (c *Config) monoOffset() int64 { return int64(c.Generation) * monoRange }

// momentOffset is like monoOffset, for the time in this location's progress reports (Claim.Moment). Replies echo that time. A relaying
// location may still hold a reply after this process has restarted, when the new monotonic clock may show the same time again. So this
// offset also depends on Config.Start, a random number drawn at each start of the process.
func (c *Config) momentOffset() int64 { return c.monoOffset() + int64(uint32(c.Start)) }

// mayInheritTrees reports whether peers may hold follow lists of a predecessor, although the fabric has shrunk to a full mesh.
// Such a list can only be replaced, so the successor must keep sending lists.
func (c *Config) mayInheritTrees(members member.Table) bool {
	return c.isSuccessor() && len(members.Members()) > c.Plans.Mesh()
}

func newPeer(name string, cfg *Config, now Instant) *peer {
	p := &peer{name: name}
	if cfg.isSuccessor() {
		p.out.generation, p.follows.version = cfg.counterFloor(now), cfg.counterFloor(now)
	}
	return p
}

// nextCount returns the sequence number of the next hello, which is at least floor; h.given is that of the previous one. The
// number normally grows by one. Until a successor has completed a handshake with the peer, there are two exceptions. If the peer
// keeps sending messages but ignores the hellos, the number takes large steps. If the peer is silent, it stops at half of the range.
func (h *hellos) nextCount(floor uint32) uint32 {
	step := uint32(1)
	switch {
	case floor < successorCounters || h.everGreeted:
	case h.peerSpoke:
		if h.ignored++; h.ignored > maxIgnoredHellos {
			step = counterRange / 8 // the predecessor may have outgrown its range
		}
	case h.given >= floor+counterRange/2:
		step = 0 // a peer without the fabric must not use up the range
	}
	h.given, h.peerSpoke = max(h.given+step, floor), false
	return h.given
}

// requestRewind makes a peer in a full mesh resend its log from this location's durable version vector, and reset its
// flow-control window. The predecessor may have stored a full window without returning credit, and a repair request (pull)
// rewinds only a stream that is ahead of the receiver. With relay trees, the successor's follow list has the same effect.
func (p *peer) requestRewind() { p.in.rewindDue, p.eager.answer = true, true }

// rewindPrelude returns the heartbeat that precedes h if a rewind is due. It pretends that this location is still joining the fabric
// as a new replica. h then looks like the end of the join, at which peers of all versions rewind.
func rewindPrelude(h Heartbeat) Heartbeat {
	h.Mono, h.Joining, h.Ask = h.Mono-1, true, false
	return h
}
