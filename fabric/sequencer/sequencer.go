// Package sequencer gives the commits of one fabric at one location their order: the only writer.
//
// It is a step machine: no goroutines, no clock (wall time is passed in), no disk. Callers prepare commits in
// parallel, reading what they like; Sequence then takes them one after another, checks that what each had
// read is still so, stamps it, and adds its bytes to the open group; Seal ends the group as one batch of the
// store. The caller applies and syncs the batch, and tells the clock's ceiling when it is durable.
//
// Guarantees: commits are serializable in the order of their numbers; stamps rise strictly above everything
// that the location has seen and never pass the durable ceiling; a group holds effects, index entries, log
// records, counts, vector and clock mark together, so that none exists without the others; a refused commit
// leaves no trace.
//
// Not guaranteed: durability (the caller's), and that a commit which was refused for a changed read would be
// refused again.
//
// Sequence does no parsing and no encoding beyond the header of the log record. The read set of a commit that was
// prepared a moment ago is a list of hashes: a collision costs a needless repetition, never a missed conflict. That of a
// transaction that began earlier (Scanned) is key ranges of documents and index entries, compared with the keys that
// commits since then wrote; these are remembered for as long as an open transaction may ask, up to a million of them.
// Upkeep that changes nothing that can be seen (Unseen) does not count as a write there.
package sequencer

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// ErrStale means that something read has changed since; prepare again.
var ErrStale = errors.New("what was read has changed since")

// Put is one key to set.
type Put struct {
	Key, Value []byte
	Stamps     []int  // places in Value that take the commit's stamp
	KeyStamp   int    // place in Key that takes it, 0 for none
	Guard      uint64 // hash of the key when others' reads must notice the write, else 0
	Serial     bool   // the last 8 bytes of Key take a number that ascends in the order of commits
}

// Count is a change of a collection's number of documents.
type Count struct {
	Collection uint32
	Delta      int64
}

// Writer adds keys to the batch of a commit that are too many for a Put each. No read set notices them. The stamp of a quiet commit is zero.
type Writer interface {
	Write(batch kv.Batch, stamp clock.Stamp)
}

// Cleared deletes all keys with a prefix by one operation, before the Deletes and Puts of its commit.
type Cleared struct {
	Prefix []byte
	Keys   []string // those that exist, and are in neither list
}

// Prepared is a commit ready to be sequenced.
type Prepared struct {
	Snapshot     uint64   // number of the last commit that was visible when reading began
	Reads        []uint64 // hashes of the keys read, present or absent
	Puts         []Put
	Deletes      []Put
	Cleared      []Cleared
	Writers      []Writer
	Emptied      [][]byte // prefixes whose keys all count as written
	Counts       []Count
	Keys         []keyindex.Change  // of the documents of Redis keys
	Changes      []changelog.Change // their Stamp zero: the commit's own
	Body, Local  []byte
	BodyHash     uint32
	Strippable   bool         // as codec.Entry has it; BodyHash is codec.StrippedHash then
	ShortLived   int          // bytes that can leave the log before their entry, and so do not count in LogBytes
	AliveUntil   int64        // milliseconds: something read expires then, and the stamp must lie before; 0 none
	ExpiredSince int64        // milliseconds: something read counts as expired then, and the stamp must not lie before; 0 none
	Remote       *codec.Entry // an entry of another location, or nil for a commit of this one
	Quiet        bool         // no entry: upkeep that changes nothing that can be seen
	Mark         bool         // Remote holds nothing but marks of what its location had seen
	Scanned      *Scanned     // what a transaction read from an older state, nil for none
	Unseen       bool         // nothing that a query reads changes: documents and entries mean what they meant
}

// Head is the end of one origin's log as sequenced.
type Head struct {
	Origin  clock.Origin
	End     clock.Time
	Chain   uint32
	Past    codec.Past // what the entry at End had seen
	Ordinal int        // entries since one that was stored with whole dependencies
}

// wholeEvery is how often a log record carries its dependencies whole, so that reading can begin there.
const wholeEvery = 64

// recentLimit is how many written keys are remembered at least, unless State says otherwise.
const recentLimit = 1 << 16

// Group is a sealed group.
type Group struct {
	Batch   kv.Batch
	Number  uint64 // of the last commit in it
	Ceiling clock.Time
	Vector  clock.Vector
	Record  changelog.Record
	End     clock.Time // own log
	Heads   []*Head    // sorted by origin, not to be changed
	Counts  map[uint32]int64
}

// Machine is the sequencer of one fabric.
type Machine struct {
	NoDowngrade bool // for the next StoredHead

	keys     layout.Keys
	self     clock.Origin
	clock    *clock.Clock
	vector   clock.Vector
	heads    []*Head // sorted by origin; sealed groups share them, so only openHead is ever changed
	openHead *Head   // the last one that the open group has made, or nil
	recent   recent
	number   uint64
	order    uint64
	logBytes uint64
	counts   map[uint32]int64
	changed  map[uint32]bool
	batch    kv.Batch
	record   changelog.Record
	fresh    bool // the vector or clock changed, a head must be written
	distort  func(clock.Time) clock.Time
	shadowed func(name string, collection uint32) bool
	witness  witness
	promised clock.Time // the highest ceiling in a sealed group, durable or not
	key, buf []byte
	base     clock.Vector // as stored, see StoredHead.Partial; nil until this machine has written one
	risen    clock.Vector // rows above it
	sealed   struct {     // as the last group has them; groups without entries share them
		vector clock.Vector
		heads  []*Head
	}

	deletions  *Deletions // nil unless they are tracked
	folds      foldAdditions
	keyChanges [][]keyindex.Change // of the open group
	serial     uint64              // the last one given to a Put
}

// State is what a machine starts from.
type State struct {
	Self     clock.Origin
	Clock    *clock.Clock
	Vector   clock.Vector
	Heads    []*Head // sorted by origin
	Order    uint64
	LogBytes uint64
	Counts   map[uint32]int64
	// Distort makes false stamps of right ones, for the simulator's faulty clocks; nil everywhere else.
	Distort func(clock.Time) clock.Time
	Number  uint64 // of the last commit before
	// System gives what a commit made now says of the system fabric; nil for nothing. It must be quick.
	System func() clock.Time
	// Oldest is the number of the commit from which on an open transaction needs to know what was written; nil for none.
	Oldest func() uint64
	// RecentKeys is how many written keys are remembered at least, zero for the default. A commit that was prepared before those is stale.
	RecentKeys int
	// Shadowed reports whether the name of a collection stands for another one, so that the changelog omits its changes; nil for never.
	Shadowed func(name string, collection uint32) bool
}

// New makes the sequencer of a fabric.
func New(keys layout.Keys, s State) *Machine {
	m := &Machine{keys: keys, self: s.Self, clock: s.Clock, vector: s.Vector, heads: s.Heads, order: s.Order,
		logBytes: s.LogBytes, counts: s.Counts, changed: map[uint32]bool{}, recent: newRecent(cmp.Or(s.RecentKeys, recentLimit)), distort: s.Distort,
		number: s.Number, promised: s.Clock.Ceiling(), witness: witness{system: s.System}, shadowed: s.Shadowed}
	m.recent.written.oldest, m.recent.written.floor = s.Oldest, s.Number
	m.lookBack()
	return m
}

// Begin opens a group that will fill the batch.
func (m *Machine) Begin(batch kv.Batch) { m.batch = batch }

// Open says whether a group is open.
func (m *Machine) Open() bool { return m.batch != nil }

// Vector is everything sequenced.
func (m *Machine) Vector() clock.Vector { return m.vector }

// Number is the number of the last commit sequenced.
func (m *Machine) Number() uint64 { return m.number }

// Self is the origin that this location commits under, 0 before it has joined.
func (m *Machine) Self() clock.Origin { return m.self }

// Clock is the fabric's hybrid clock.
func (m *Machine) Clock() *clock.Clock { return m.clock }

// Count is a collection's number of documents as sequenced, expired ones included.
func (m *Machine) Count(collection uint32) int64 { return m.counts[collection] }

// Head is the end of an origin's log.
func (m *Machine) Head(o clock.Origin) Head { return HeadIn(m.heads, o) }

// nextHead takes the place of the end of an origin's log: a copy, to be changed before anything else is sequenced.
func (m *Machine) nextHead(o clock.Origin) *Head {
	if m.openHead != nil && m.openHead.Origin == o {
		return m.openHead
	}
	next := &Head{Origin: o, Ordinal: -1}
	m.openHead = next
	i, ok := findHead(m.heads, o)
	if !ok {
		m.heads = slices.Insert(m.heads, i, next)
		return next
	}
	*next = *m.heads[i]
	m.heads[i] = next
	return next
}

// HeadIn is the end of an origin's log, of heads that are sorted by origin.
func HeadIn(heads []*Head, o clock.Origin) Head {
	if i, ok := findHead(heads, o); ok {
		return *heads[i]
	}
	return Head{Origin: o}
}

func findHead(heads []*Head, o clock.Origin) (int, bool) {
	if i := int(o) - 1; i >= 0 && i < len(heads) && heads[i].Origin == o {
		return i, true // as in clock.Vector
	}
	lo, hi := 0, len(heads)
	for lo < hi {
		if mid := int(uint(lo+hi) >> 1); heads[mid].Origin < o {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(heads) && heads[lo].Origin == o
}

// Forget takes a closed incarnation out of the vector.
func (m *Machine) Forget(o clock.Origin) {
	m.vector = m.vector.Without(o)
	m.fresh = true
}

// Sequence adds a commit to the open group. It returns ErrStale, *Overtaken, or the clock's error, and then nothing has
// changed.
func (m *Machine) Sequence(p *Prepared, wallMs int64) (clock.Stamp, error) {
	if p.Scanned != nil {
		if err := m.recent.written.since(p.Scanned.Since, m.number).Compare(p.Scanned); err != nil {
			return clock.Stamp{}, err
		}
	}
	if m.Stale(p.Reads, p.Snapshot) {
		return clock.Stamp{}, ErrStale
	}
	if p.Quiet {
		if len(p.Puts)+len(p.Deletes)+len(p.Writers)+len(p.Counts) == 0 {
			return clock.Stamp{}, nil
		}
		m.number++
		m.add(p, clock.Stamp{})
		return clock.Stamp{}, nil
	}
	stamp, err := m.stamp(p, wallMs)
	if err != nil {
		return clock.Stamp{}, err
	}
	m.number++
	m.log(p, stamp)
	m.add(p, stamp)
	for i := range p.Changes {
		if p.Changes[i].Stamp.IsZero() {
			p.Changes[i].Stamp = stamp
		}
	}
	m.record.Transactions = append(m.record.Transactions, changelog.Transaction{Stamp: stamp, Changes: m.withoutShadowed(p.Changes)})
	return stamp, nil
}

// Stale says whether a commit after the one with a number may have written one of the keys that were read.
func (m *Machine) Stale(reads []uint64, number uint64) bool {
	for _, hash := range reads {
		if m.recent.since(hash, number) {
			return true
		}
	}
	return false
}

func (m *Machine) stamp(p *Prepared, wallMs int64) (clock.Stamp, error) {
	if p.Remote != nil {
		m.clock.Observe(p.Remote.Stamp.Time)
		return p.Remote.Stamp, nil
	}
	// What has expired is judged by the stamp itself, as every other location will: it may lie after wall and clock.
	t, err := m.clock.Peek(wallMs)
	if err != nil {
		return clock.Stamp{}, err
	}
	if ms := t.Millis(); p.AliveUntil > 0 && ms >= p.AliveUntil || p.ExpiredSince > ms {
		return clock.Stamp{}, ErrStale
	}
	m.clock.Observe(t)
	if m.distort != nil {
		t = m.distort(t)
	}
	return clock.Stamp{Time: t, Origin: m.self}, nil
}

// log appends the log record and moves vector and head.
func (m *Machine) log(p *Prepared, stamp clock.Stamp) {
	head := m.nextHead(stamp.Origin)
	entry := codec.Entry{Stamp: stamp, Prev: head.End, Body: p.Body, Local: p.Local, Strippable: p.Strippable}
	if p.Remote != nil {
		entry.Chain, entry.Deps, entry.System, entry.Strippable = p.Remote.Chain, p.Remote.Deps, p.Remote.System, p.Remote.Strippable
		entry.Rows = p.Remote.Rows
	} else {
		entry.Chain, entry.Deps = codec.ChainNext(head.Chain, stamp.Time, p.BodyHash), m.dependencies(head)
		if m.witness.system != nil {
			entry.System = m.witness.system()
		}
	}
	m.witness.note(p.Remote == nil, p.Mark)
	whole := head.Ordinal < 0 || head.Ordinal+1 >= wholeEvery
	m.key = m.keys.LogRecord(m.key[:0], stamp.Origin, stamp.Time)
	m.buf = codec.AppendLogRecord(m.buf[:0], &entry, head.Past, whole)
	m.batch.Set(m.key, m.buf)
	m.logBytes += uint64(len(m.key) + max(len(m.buf)-p.ShortLived, 0))
	if head.Ordinal++; whole {
		head.Ordinal = 0
	}
	head.End, head.Chain, head.Past = stamp.Time, entry.Chain, entry.Past()
	m.fresh = true
	m.raise(stamp)
}

// dependencies is the vector without the own row. While no remote entry came in between it is the very slice
// of the entry before.
func (m *Machine) dependencies(head *Head) clock.Vector {
	deps := head.Past.Deps
	if deps != nil && len(deps) == m.others() && sameWithout(m.vector, deps, m.self) {
		return deps
	}
	return m.vector.Without(m.self)
}

func (m *Machine) others() int {
	if m.vector.At(m.self) != 0 {
		return len(m.vector) - 1
	}
	return len(m.vector)
}

func sameWithout(v, deps clock.Vector, self clock.Origin) bool {
	j := 0
	for _, row := range v {
		if row.Origin == self {
			continue
		}
		if deps[j] != row {
			return false
		}
		j++
	}
	return true
}

// raise moves a row of the vector in place, since nobody else holds it: Seal hands out copies. A new row makes another vector, because
// the first commit of a location takes the old one for its dependencies.
func (m *Machine) raise(stamp clock.Stamp) {
	if m.vector.At(stamp.Origin) != 0 {
		m.vector.Raise(stamp.Origin, stamp.Time)
		return
	}
	m.vector = m.vector.With(stamp.Origin, stamp.Time)
}

// Serial returns the last number that a Put with Serial has taken.
func (m *Machine) Serial() uint64 { return m.serial }

// RaiseSerial makes later serials higher than one.
func (m *Machine) RaiseSerial(serial uint64) { m.serial = max(m.serial, serial) }

// add puts the effects into the batch.
func (m *Machine) add(p *Prepared, stamp clock.Stamp) {
	forgets := len(p.Deletes) > 2*m.recent.limit // they would displace all that is remembered anyway
	for _, c := range p.Cleared {
		m.DeleteRange(c.Prefix, layout.End(c.Prefix))
	}
	// Deletes first: within one commit a value may go from one document to another.
	for i := range p.Deletes {
		m.batch.Delete(p.Deletes[i].Key)
		m.deletions.addKey(p.Deletes[i].Key)
		if p.Deletes[i].Guard != 0 && !forgets {
			m.recent.wrote(p.Deletes[i].Guard, m.number)
		}
	}
	for i := range p.Puts {
		put := &p.Puts[i]
		for _, at := range put.Stamps {
			codec.PatchStamp(put.Value, at, stamp)
		}
		if put.KeyStamp > 0 {
			codec.PatchStamp(put.Key, put.KeyStamp, stamp)
		}
		if put.Serial {
			m.serial++
			binary.BigEndian.PutUint64(put.Key[len(put.Key)-8:], m.serial)
		}
		m.Set(put.Key, put.Value)
		if put.Guard != 0 {
			m.recent.wrote(put.Guard, m.number)
		}
	}
	for _, w := range p.Writers {
		w.Write(m.batch, stamp)
	}
	m.addKeyChanges(p.Keys)
	for _, c := range p.Counts {
		m.counts[c.Collection] += c.Delta
		m.changed[c.Collection] = true
	}
	if len(p.Emptied)+len(p.Cleared) > 0 || forgets {
		m.recent.floor = m.number // hashes do not tell which reads had the prefixes
	}
	if !p.Unseen {
		m.recent.written.note(p, m.number)
	}
}
