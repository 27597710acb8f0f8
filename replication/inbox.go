package replication

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// incoming counts the bytes of a peer's stream. What came less what is held
// was consumed; what was lost counts as come when anything later comes.
type incoming struct {
	session    uint64
	generation uint32
	seen       uint64
	held       uint64
	credited   uint64
	rewindDue  bool // see requestRewind
}

func (in *incoming) credit() Credit { return Credit{in.generation, in.seen - in.held} }

// lot is a batch that waits, or that was handed over and is not durable yet.
type lot struct {
	entries []codec.Entry
	coded   []codec.Coded // by entry
	next    int           // the first that was not handed over
	decoded int           // entries before this one have their dependencies
	bytes   int           // on the wire
	memory  int           // while it waits
	from    string
	start   clock.Time // the entry before the first of data
	data    []byte     // as it came, to be passed on; nil when only a part of it was taken
	compact bool       // data names generators
	stream  *peer      // whose credit it takes, nil when pulled
	session uint64
	gen     uint32
}

func (l *lot) head() *codec.Entry { return &l.entries[l.next] }

func (l *lot) last() clock.Time { return l.entries[len(l.entries)-1].Stamp.Time }

// why an origin's first waiting entry cannot be applied.
type why uint8

const (
	free         why = iota
	onDependency     // row is missing here
	onFuture         // its stamp is too far ahead
	onEviction       // nothing that remains depends on it yet
	onSystem         // its location's log in the system fabric is behind
	onJoin           // its origin has not joined, as far as is known here
)

// block says what an origin's first waiting entry waits for, and since when.
type block struct {
	why   why
	entry clock.Time
	row   clock.Row
	since int64
}

// origin is the state of one origin's log here.
type origin struct {
	id        clock.Origin
	state     member.State
	end       clock.Time // when closed
	joined    clock.Time
	queue     []*lot
	flight    []*lot // handed over, not durable
	tail      clock.Time
	past      codec.Past   // of the last entry that is decoded
	coded     int          // lots at the end of the queue that are not decoded whole
	partial   bool         // the next entry to be decoded has its generators alone
	chain     uint32       // at tail
	loaded    bool         // past and chain are known
	deps      clock.Vector // of the entry handed over last: often the very same
	block     block
	arrived   int64 // when tail last moved
	held      int64 // until then nothing is taken: its next entry cannot be applied
	gap       bool  // something later came
	need      clock.Time
	pull      pulling
	said      statement
	fresh     freshness
	suspect   bool     // it is in Machine.suspects
	feeders   []feeder // where this log is followed, in a fabric with planned links
	route     route
	seek      feederSearch
	followers []follower // all that get this log from here, and perhaps some that no longer do
	recent    recentDeps
	beyond    pastGap

	knownSince int64 // when this process first learned of the member
	steps      stableCandidates
}

// onEntries takes in a batch.
func (m *Machine) onEntries(p *peer, msg Entries) {
	if !msg.Pulled {
		in := &p.in
		if msg.Generation < in.generation {
			m.count.Dropped++
			return
		}
		if msg.Generation > in.generation {
			in.generation, in.seen, in.held, in.credited = msg.Generation, 0, 0, 0
		}
		in.seen = max(in.seen, msg.Sent+uint64(len(msg.Batch)))
		defer noteCredit(m, p)
	}
	id, after, _, err := codec.BatchHead(msg.Batch)
	if err != nil {
		m.alarm(AlarmMalformed, p.name, 0, "batch: "+err.Error())
		return
	}
	o := m.known(id)
	if o == nil || id == m.cfg.Self || o.state == 0 && !m.founds(o) || o.state == member.Closed || m.now.Mono < o.held || m.joining() || m.sink.active {
		m.count.Dropped++
		return
	}
	if m.accept(o, p, msg, after) {
		o.arrived, o.gap = m.now.Mono, false
	} else if o.gap {
		m.restless = true
		suspect(m, o)
		o.beyond = pastGap{max(o.beyond.last, msg.Last), p}
	}
	if msg.Pulled {
		m.pullAnswered(o, p, msg)
	} else if sparse(m) {
		onFeederEntries(m, o, p, msg.Last)
	}
}

// accept puts the batch into the queue when it continues what is here.
func (m *Machine) accept(o *origin, p *peer, msg Entries, after clock.Time) bool {
	limit := m.cfg.InboxBytes
	if msg.Pulled {
		limit += limit/4 + pullCredit // so that what others wait for comes in
	}
	// One entry may be larger than all that there is room for.
	least := 0
	if len(o.queue) == 0 && (msg.Pulled || m.waiting == 0) {
		least = 1
	}
	switch {
	case msg.Last <= o.tail:
		m.repeated(o, p, msg)
		return false
	case after > o.tail:
		o.gap = true
		m.count.Dropped++
		return false
	case least == 0 && m.waiting+len(msg.Batch) > limit:
		o.gap = true
		m.count.Overflows++
		return false
	}
	if !m.loadHead(o) {
		m.count.Dropped++
		o.gap = true
		return false
	}
	b, err := codec.SplitBatch(msg.Batch)
	if err != nil {
		m.alarm(AlarmMalformed, p.name, o.id, "batch: "+err.Error())
		return false
	}
	fresh, ok := m.continues(o, &b)
	if !ok {
		m.forked(o, p, fmt.Sprintf("the log that came has no entry %s with chain hash %08x", o.tail, o.chain))
		return false
	}
	coded := b.Coded[len(b.Coded)-len(fresh):]
	n, size := fits(coded, len(o.past.Deps), len(m.origins), limit-m.waiting-len(msg.Batch), least)
	whole := n == len(fresh)
	if !whole {
		fresh, coded = slices.Clone(fresh[:n]), slices.Clone(coded[:n])
		o.gap = true
		m.count.Overflows++
	}
	if n > 0 {
		l := &lot{entries: fresh, coded: coded, bytes: len(msg.Batch), memory: len(msg.Batch) + size, from: p.name}
		if whole {
			l.start, l.data = b.After, msg.Batch
			l.compact = slices.ContainsFunc(b.Coded, func(c codec.Coded) bool { return c.Generators() })
		}
		m.enqueue(o, p, msg, l)
	}
	return decodeAhead(m, o) && whole
}

// fits tells how many entries, at least as many as said, fit into a room, and
// what they take beside their bytes on the wire: dependencies that are a few
// bytes there are a row per location here, unless they are those of the entry
// before.
func fits(entries []codec.Coded, rows, origins, room, least int) (n, size int) {
	const perEntry = 192
	for i := range entries {
		more := perEntry
		if entries[i].Moved() {
			rows = min(rows+entries[i].MostAdded(), codec.MaxRows)
			more += rowBytes * max(rows, origins)
		}
		if size+more > room && i >= least {
			return i, size
		}
		size += more
	}
	return len(entries), size
}

// loadHead finds what the entry after the tail is coded against, and the chain hash there.
func (m *Machine) loadHead(o *origin) bool {
	if o.loaded {
		return true
	}
	if o.tail > m.progress.Vector.At(o.id) && o.state != member.Closed {
		return false // applied, and known once it is durable
	}
	past, err := m.store.Past(o.id, o.tail)
	chain, ok := m.store.ChainAt(o.id, o.tail)
	if err != nil || !ok {
		m.alarm(AlarmStore, "", o.id, fmt.Sprintf("the head of this log at %s is not known here", o.tail))
		return false
	}
	o.past, o.chain, o.loaded = past, chain, true
	return true
}

// continues cuts off what is here already; false when the batch is of another
// log: the entry at tail is not in it, or not with the same chain hash.
func (m *Machine) continues(o *origin, b *codec.Batch) ([]codec.Entry, bool) {
	if b.After == o.tail {
		return b.Entries, b.Follows(o.chain)
	}
	for i := range b.Entries {
		if e := &b.Entries[i]; e.Stamp.Time == o.tail {
			return b.Entries[i+1:], e.Chain == o.chain && i+1 < len(b.Entries)
		}
	}
	return nil, false
}

func (m *Machine) enqueue(o *origin, p *peer, msg Entries, l *lot) {
	fresh := l.entries
	if !msg.Pulled {
		l.stream, l.session, l.gen = p, p.in.session, p.in.generation
		p.in.held += uint64(l.bytes)
	}
	m.waiting += l.memory
	o.queue, m.stirred = append(o.queue, l), true
	if i, ok := slices.BinarySearchFunc(m.queued, o.id, func(o *origin, id clock.Origin) int { return cmp.Compare(o.id, id) }); !ok {
		m.queued = slices.Insert(m.queued, i, o)
	}
	end := &fresh[len(fresh)-1]
	o.tail, o.chain, o.coded = end.Stamp.Time, end.Chain, o.coded+1
	m.count.EntriesReceived += uint64(len(fresh))
	m.count.BytesReceived += uint64(l.bytes)
}

// repeated checks entries that are here already: the same, or another log?
func (m *Machine) repeated(o *origin, p *peer, msg Entries) {
	m.count.Repeats++
	if msg.Last > m.progress.Vector.At(o.id) {
		return
	}
	chain, ok := m.store.ChainAt(o.id, msg.Last)
	if !ok {
		return
	}
	b, err := codec.SplitBatch(msg.Batch)
	if err == nil && b.Entries[len(b.Entries)-1].Chain != chain {
		m.forked(o, p, fmt.Sprintf("another entry %s is here", msg.Last))
	}
}

// forked deals with a log that is not the one known here.
func (m *Machine) forked(o *origin, p *peer, text string) {
	if p.origin == o.id {
		m.refuse(p, Forked, o.id, text)
		return
	}
	m.alarm(AlarmIdentity, p.name, o.id, text)
}

// drain hands over all that can be applied.
func (m *Machine) drain() {
	if len(m.queued) == 0 || m.progress.Paused || m.joining() || m.sink.active || sparse(m) && !m.stirred && m.now.Mono-m.drained < repairEvery {
		return
	}
	m.stirred, m.drained = false, m.now.Mono
	var out []codec.Entry
	for again := true; again; {
		again = false
		for _, o := range m.queued {
			for len(o.queue) > 0 && m.ready(o) && expand(m, o) {
				if l := o.queue[0]; l.next == 0 { // the rest of a batch usually follows its first entry
					out = slices.Grow(out, len(l.entries))
				}
				out = append(out, m.take(o))
				again = true
			}
		}
	}
	m.queued = slices.DeleteFunc(m.queued, func(o *origin) bool { return len(o.queue) == 0 })
	m.restless = m.restless || len(m.queued) > 0
	if len(out) > 0 {
		m.count.EntriesApplied += uint64(len(out))
		m.emit(Apply{out})
	}
}

// take hands over the first waiting entry of an origin.
func (m *Machine) take(o *origin) codec.Entry {
	l := o.queue[0]
	e := *l.head()
	l.next++
	m.handed.Raise(o.id, e.Stamp.Time)
	o.deps, o.block = e.Deps, block{}
	if l.next == len(l.entries) {
		o.queue[0] = nil
		o.queue = o.queue[1:]
		o.flight = append(o.flight, l)
		m.waiting -= l.memory
		grown(m, o)
	}
	if usesGenerators(m) {
		remember(m, o, &e)
	}
	decodeAhead(m, o)
	return e
}

// ready tells whether the first waiting entry of an origin can be applied, and
// notes what it waits for when not.
func (m *Machine) ready(o *origin) bool {
	b := &o.block
	if b.why == onDependency && !m.within(m.handed, b.row) {
		return false // it is still that entry: whatever takes it out of the queue forgets the block
	}
	e := o.queue[0].head()
	now := block{entry: e.Stamp.Time, since: m.now.Mono}
	founds := e.Prev == 0 && m.founds(o) // the entry by which the fabric was created
	switch {
	case !counted(o) && !founds:
		now.why = onJoin
	case o.state == member.Evicting && e.Stamp.Time > o.need:
		now.why = onEviction
	case clock.FutureStamp(e.Stamp.Time, m.now.Wall, m.progress.Lead, m.cfg.MaxAhead):
		now.why = onFuture
		m.alarm(AlarmFuture, o.queue[0].from, o.id, fmt.Sprintf("entry %s is ahead of the clock (%s) by more than %d ms", e.Stamp, clock.TimeOf(m.now.Wall), m.cfg.MaxAhead))
	case m.cfg.GateSystem && !founds && e.System > m.progress.System.At(o.id):
		now.why = onSystem
	default:
		if o.state == member.Evicting {
			m.needs(e.Deps)
		}
		if !same(o.deps, e.Deps) {
			if row, lacks := m.missing(m.handed, e.Deps); lacks {
				now.why, now.row = onDependency, row
				m.checkEnd(o, row)
			}
		}
	}
	if now.why == b.why && now.entry == b.entry && now.row == b.row {
		return now.why == free // keep since
	}
	*b = now
	return now.why == free
}

// checkEnd raises an alarm when a dependency can never come.
func (m *Machine) checkEnd(o *origin, row clock.Row) {
	if d := m.known(row.Origin); d != nil && d.state == member.Closed {
		m.alarm(AlarmBeyondEnd, "", o.id, fmt.Sprintf("an entry depends on %s of origin %s, whose log was ended at %s", row.Time, row.Origin, d.end))
	}
}

// same tells whether two vectors are one in memory, as those of entries are
// that saw nothing new in between.
func same(a, b clock.Vector) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// release gives back the credit of what is durable.
func (m *Machine) release(o *origin, upTo clock.Time) {
	n := 0
	for n < len(o.flight) && o.flight[n].last() <= upTo {
		m.free(o.flight[n])
		n++
	}
	if n > 0 {
		o.flight = slices.Delete(o.flight, 0, n)
	}
}

// free gives back the credit that a lot took.
func (m *Machine) free(l *lot) {
	if p := l.stream; p != nil && p.in.session == l.session && p.in.generation == l.gen {
		p.in.held -= uint64(l.bytes)
		noteCredit(m, p)
	}
}

// drop forgets what waits of an origin.
func (m *Machine) drop(o *origin) {
	for _, l := range o.queue {
		m.waiting -= l.memory
		m.free(l)
	}
	o.queue, o.block, o.loaded, o.deps = nil, block{}, false, nil
	o.tail, o.coded, o.partial = m.handed.At(o.id), 0, false
	suspect(m, o)
}

// NotApplied tells that an entry that was handed over could not be applied, and
// so none after it in its log, which ends at prev. With a reason, the log is
// held up for a while before it is tried again; without, the entry depends on
// such a one. All else goes on.
func (m *Machine) NotApplied(now Instant, at clock.Stamp, prev clock.Time, reason error) {
	if !m.enter(now) {
		return
	}
	o := m.known(at.Origin)
	if o == nil || prev >= m.handed.At(o.id) {
		return // the same of an entry before it was told already
	}
	m.handed = m.handed.Without(o.id).Clone()
	m.handed.Raise(o.id, prev)
	for i := len(o.flight) - 1; i >= 0 && o.flight[i].last() > prev; i-- {
		m.free(o.flight[i])
		o.flight = slices.Delete(o.flight, i, i+1)
	}
	m.drop(o)
	o.pull, m.restless, m.sleep = pulling{}, true, 0
	if reason == nil {
		return
	}
	o.held = m.now.Mono + applyRetry
	m.alarm(AlarmApply, "", o.id, fmt.Sprintf("entry %s cannot be applied, and holds up the log of origin %s; it is tried again each %d s (if its location runs a newer version, update this one): %v", at, o.id, applyRetry/1000, reason))
}

// skipTo goes on from a point that was reached without entries: at the start,
// and after a snapshot.
func (m *Machine) skipTo(o *origin, t clock.Time) {
	m.drop(o)
	o.tail = max(o.tail, t)
}
