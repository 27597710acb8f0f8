package replication

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// outgoing is the stream to a peer: the logs that it gets from here. In a full
// mesh that is the own log alone.
//
// Every rewind begins a generation, in which bytes are counted anew, so that
// what was lost or is still under way in an older one is no matter.
type outgoing struct {
	feeds      []feed // sorted by log
	version    uint32 // of the peer's list of logs, zero while it has sent none
	generation uint32
	sent       uint64 // bytes in this generation
	consumed   uint64 // of them, as the peer said
	turn       uint32 // counts calls of pumpTo
	due        bool   // one of the logs is due; only looked at with planned links
}

// feed is how far one log was sent to a peer.
type feed struct {
	log   clock.Origin
	at    clock.Time // last entry sent
	since uint32     // version of the peer's list in which it set this log back
	stuck bool       // the log no longer holds what follows at
	dry   uint32     // the turn in which nothing could be read
	due   bool       // there may be more of the log than was sent
	claim bool       // the newest claim of the log's author is to be passed on
}

func (o *outgoing) restart() {
	o.generation, o.sent, o.consumed = o.generation+1, 0, 0
	o.allDue()
}

func (o *outgoing) allDue() {
	o.due = true
	for i := range o.feeds {
		o.feeds[i].due = true
	}
}

// rewind goes on with a log from a point, and begins to send it when it is not
// sent yet.
func rewind(m *Machine, p *peer, log clock.Origin, to clock.Time) {
	p.out.restart()
	i, ok := p.out.find(log)
	if !ok {
		p.out.feeds = slices.Insert(p.out.feeds, i, beginFeed(m, p, log))
	}
	p.out.feeds[i].at, p.out.feeds[i].stuck = to, false
}

// beginFeed makes the feed of a log that a peer gets from now on.
func beginFeed(m *Machine, p *peer, log clock.Origin) feed {
	if o := m.known(log); o != nil && !slices.ContainsFunc(o.followers, func(f follower) bool { return f.peer == p }) {
		o.followers = append(o.followers, follower{peer: p})
	}
	return feed{log: log, due: true, claim: true}
}

// follower is a peer that gets a log from here.
type follower struct {
	peer *peer
	at   int // where the log was last found among its feeds
}

// eachFollower visits the peers that get a log from here.
func eachFollower(o *origin, visit func(*peer, *feed)) {
	n := 0
	for _, f := range o.followers {
		out := &f.peer.out
		if f.at >= len(out.feeds) || out.feeds[f.at].log != o.id {
			var found bool
			if f.at, found = out.find(o.id); !found {
				continue
			}
		}
		visit(f.peer, &out.feeds[f.at])
		if f != o.followers[n] {
			o.followers[n] = f
		}
		n++
	}
	if n < len(o.followers) {
		o.followers = o.followers[:n]
	}
}

func (o *outgoing) find(log clock.Origin) (int, bool) {
	return slices.BinarySearchFunc(o.feeds, log, func(f feed, log clock.Origin) int { return cmp.Compare(f.log, log) })
}

func (o *outgoing) feed(log clock.Origin) *feed {
	if i, ok := o.find(log); ok {
		return &o.feeds[i]
	}
	return nil
}

func (o *outgoing) credit(c Credit) {
	if c.Generation == o.generation {
		o.consumed = max(o.consumed, min(c.Consumed, o.sent))
	} else if c.Generation > o.generation && o.generation >= successorCounters {
		o.generation = c.Generation // the predecessor has outgrown its range
		o.restart()
	}
}

func (o *outgoing) inFlight() uint64 { return o.sent - o.consumed }

// sent is a batch of a log, kept because several peers want the same.
type sent struct {
	log         clock.Origin
	after, last clock.Time
	data        []byte
	compact     bool // data may name generators
}

const recentBatches = 8

// readLog reads the batch that follows in a log; compact says that it may name generators.
func (m *Machine) readLog(log clock.Origin, after clock.Time, most int, compact bool) (sent, error) {
	if log != m.cfg.Self {
		if s, ok := passing(m, log, after); ok && (compact || !s.compact) {
			return s, nil
		}
	}
	for i := len(m.recent) - 1; i >= 0; i-- {
		if s := &m.recent[i]; s.after == after && s.log == log && s.compact == compact {
			return *s, nil
		}
	}
	data, last, err := m.store.Read(log, after, most)
	if err != nil || len(data) == 0 {
		return sent{}, err
	}
	if compact && log == m.cfg.Self && last == m.progress.OwnEnd {
		data = compactOwn(m, after, data)
	}
	s := sent{log, after, last, data, compact}
	if len(m.recent) < recentBatches {
		m.recent = append(m.recent, s)
	} else {
		copy(m.recent, m.recent[1:])
		m.recent[recentBatches-1] = s
	}
	return s, nil
}

// passing finds a batch of another's log that is applied here and not durable
// yet. It is durable at its origin, so it can be passed on.
func passing(m *Machine, log clock.Origin, after clock.Time) (sent, bool) {
	o := m.known(log)
	if o == nil {
		return sent{}, false
	}
	for _, l := range o.flight {
		if l.start <= after && after < l.last() && l.data != nil { // the receiver leaves out what it has
			return sent{log, after, l.last(), l.data, l.compact}, true
		}
	}
	return sent{}, false
}

// given is up to where a log can be sent from here.
func given(m *Machine, log clock.Origin) clock.Time {
	if log == m.cfg.Self {
		return m.progress.OwnEnd
	}
	at := m.progress.Vector.At(log)
	if o := m.known(log); o != nil {
		if n := len(o.flight); n > 0 {
			at = max(at, o.flight[n-1].last())
		}
		at = max(at, o.end) // closed: applied to its end, and out of the vector
	}
	return at
}

// pump sends to every peer what follows in its logs, as far as its window is
// open. Of the own log only what Progress has shown to be durable is sent.
func (m *Machine) pump() {
	if sparse(m) && !m.unsent {
		return // many logs and peers, and few inputs concern them
	}
	m.unsent = false
	for _, p := range m.peers {
		if p.ready && !p.joining {
			m.pumpTo(p)
		}
	}
}

// lookAgain has all logs looked at for what is to be sent.
func lookAgain(m *Machine) {
	m.unsent = true
	for _, p := range m.peers {
		p.out.allDue()
	}
}

// grown notes that there is more of a log for those who follow it here.
func grown(m *Machine, o *origin) {
	if sparse(m) {
		eachFollower(o, func(p *peer, f *feed) { f.due, p.out.due, m.unsent = true, true, true })
	}
}

func (m *Machine) pumpTo(p *peer) {
	if sparse(m) && !p.out.due {
		return
	}
	p.out.turn++
	for p.out.inFlight() < uint64(m.cfg.Window) {
		f := nextFeed(m, p)
		if f == nil || !sendNext(m, p, f) {
			return
		}
	}
}

// nextFeed finds the log of which a peer was sent the least, by time. So causes
// mostly come before effects, and a peer that catches up on many logs does not
// have to hold much.
func nextFeed(m *Machine, p *peer) *feed {
	var next *feed
	p.out.due = false
	for i := range p.out.feeds {
		f := &p.out.feeds[i]
		if sparse(m) && !f.due {
			continue
		}
		if f.due = !f.stuck && f.at < given(m, f.log); !f.due {
			continue
		}
		if p.out.due = true; f.dry != p.out.turn && (next == nil || f.at < next.at) {
			next = f
		}
	}
	return next
}

// sendNext sends the batch that follows in a log; false when there is nothing
// more to be sent to that peer.
func sendNext(m *Machine, p *peer, f *feed) bool {
	most := m.cfg.BatchBytes
	if len(p.out.feeds) > 1 {
		most = max(most/len(p.out.feeds), m.cfg.BatchBytes/64)
	}
	s, err := m.readLog(f.log, f.at, most, readsGenerators(m, p))
	switch {
	case errors.Is(err, ErrTrimmed):
		f.stuck = true
		m.refuse(p, Trimmed, f.log, trimmedText(f.at))
		return len(p.out.feeds) > 1
	case errors.Is(err, ErrUnlinked) && f.log == m.cfg.Self:
		m.reject(Forked, p.name, forkReason(p.name, f.at))
		return false
	case err != nil:
		m.alarm(AlarmStore, p.name, f.log, "reading a log: "+err.Error())
		f.dry = p.out.turn
		return len(p.out.feeds) > 1
	case len(s.data) == 0 || s.last <= f.at || f.log == m.cfg.Self && s.last > m.progress.OwnEnd:
		f.dry = p.out.turn
		return len(p.out.feeds) > 1
	}
	m.send(p, Entries{Generation: p.out.generation, Sent: p.out.sent, Last: s.last, Batch: s.data})
	f.at = s.last
	p.out.sent += uint64(len(s.data))
	recordBatchSent(m, p)
	m.count.BytesSent += uint64(len(s.data))
	if f.log != m.cfg.Self {
		m.count.Relayed++
	}
	return true
}

// forkReason describes an entry of this incarnation that a peer holds and the location's own log lacks.
func forkReason(peer string, entry clock.Time) string {
	return fmt.Sprintf("%s holds an entry %s of this incarnation, which is not in its log", peer, entry)
}

// onPull answers with durable entries. In a full mesh a pull of our own log sets
// the peer's stream back instead: what follows would have to be sent again
// anyway. Of other logs that the peer follows here, the stream goes on after the
// answer.
func (m *Machine) onPull(p *peer, pull Pull) {
	m.count.PullsServed++
	m.unsent = true
	f := p.out.feed(pull.Origin)
	if pull.Origin == m.cfg.Self && p.out.version == 0 {
		if f == nil || pull.After < f.at || f.stuck {
			rewind(m, p, pull.Origin, pull.After)
			m.pumpTo(p)
		}
		return
	}
	if f != nil && f.stuck && pull.After > f.at { // the peer has what the stream could not send
		f.at, f.stuck, f.due, p.out.due = pull.After, false, true, true
	}
	upTo := min(pull.UpTo, m.progress.Vector.At(pull.Origin))
	if o := m.known(pull.Origin); o != nil && upTo == 0 {
		upTo = min(pull.UpTo, o.end) // closed: applied to its end, and out of the vector
	}
	after, left := pull.After, int(min(pull.Credit, pullCredit))
	for after < upTo && left > 0 {
		data, last, err := m.store.Read(pull.Origin, after, min(left, m.cfg.BatchBytes))
		if errors.Is(err, ErrTrimmed) {
			m.refuse(p, Trimmed, pull.Origin, trimmedText(after))
			return
		}
		if errors.Is(err, ErrUnlinked) && pull.Origin == m.cfg.Self {
			m.reject(Forked, p.name, forkReason(p.name, after))
			return
		}
		if err != nil {
			m.alarm(AlarmStore, p.name, pull.Origin, "reading a log: "+err.Error())
			return
		}
		if len(data) == 0 || last <= after {
			return
		}
		after, left = last, left-len(data)
		m.count.BytesSent += uint64(len(data))
		m.send(p, Entries{Pulled: true, Final: after >= upTo || left <= 0, Last: last, Batch: data})
	}
	if f != nil && after > pull.After {
		f.at, f.stuck, f.due, p.out.due = after, false, true, true
	}
}
