package mqttstore

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// An eviction discards the messages that the location had not replicated. It publishes them again, and each copy names its originals
// (messages.Originals). A session skips the copy of a message that it has delivered.

// discardedReads is what a cursor had read of discarded messages. Its Position cannot keep that, because a connected session takes over
// the positions of a reader that all sessions share. It changes only while the session is loaded.
type discardedReads struct {
	last        map[clock.Origin]messages.ID // the cursor had passed the messages of each origin up to this one
	undelivered map[messages.ID]bool         // those that were in flight or deferred, also before their origin had ended
}

func isBefore(a, b messages.ID) bool {
	return a.Stamp.Less(b.Stamp) || a.Stamp == b.Stamp && a.Index < b.Index
}

func (d *discardedReads) pass(id messages.ID) {
	if d.last == nil {
		d.last = map[clock.Origin]messages.ID{}
	}
	if isBefore(d.last[id.Stamp.Origin], id) {
		d.last[id.Stamp.Origin] = id
	}
}

func (d *discardedReads) except(id messages.ID) {
	if d.undelivered == nil {
		d.undelivered = map[messages.ID]bool{}
	}
	d.undelivered[id] = true
}

func (d *discardedReads) isDelivered(id messages.ID) bool {
	last, found := d.last[id.Stamp.Origin]
	return found && !isBefore(last, id) && !d.undelivered[id]
}

// HasDeliveredOriginal reports whether the session has got a message before an evicted location published it again.
func (c *Cursor) HasDeliveredOriginal(m *Message) bool {
	return slices.ContainsFunc(m.originals, c.discarded.isDelivered)
}

func (s *Store) noteEvictions(p *Progress) {
	v := s.fabric.View()
	defer closeView(v)
	self, members := s.fabric.Membership()
	p.noteDiscarded(v)
	p.noteUndelivered(self, members, v.Vector())
}

// noteDiscarded must precede the first read of a loaded session, which replaces its positions.
func (p *Progress) noteDiscarded(v *fabric.View) {
	for i := range p.Cursors {
		c := &p.Cursors[i]
		for _, row := range c.seen {
			if stamp := (clock.Stamp{Origin: row.Origin, Time: row.Time}); v.IsDiscarded(stamp) {
				c.discarded.pass(messages.ID{Stamp: stamp, Index: math.MaxUint32})
			}
		}
		for stamp, index := range c.allPartial() {
			if v.IsDiscarded(stamp) {
				c.discarded.pass(messages.ID{Stamp: stamp, Index: index})
			}
		}
	}
}

// mayBeDiscarded reports whether an eviction has discarded a message, or may still do so. stored is the vector of this location's copy.
func mayBeDiscarded(stamp clock.Stamp, self clock.Origin, members member.Table, stored clock.Vector) bool {
	switch writer, _ := members.ByOrigin(stamp.Origin); writer.State {
	case member.Joined: // a new copy can lack a message of a member that is evicted later
		return stamp.Origin != self && !stored.Covers(stamp)
	case member.Closed:
		return stamp.Time > writer.End
	}
	return !stamp.IsZero()
}

// noteUndelivered must precede the first read of a loaded session, which drops the flights of missing messages. That can be before
// their origin has ended, and so before noteDiscarded finds anything. A needless note only lets a copy be delivered.
func (p *Progress) noteUndelivered(self clock.Origin, members member.Table, stored clock.Vector) {
	for i := range p.Cursors {
		c := &p.Cursors[i]
		except := func(r *Ref) {
			if r.Stream == c.Stream && !r.retained && r.copy == "" && mayBeDiscarded(r.stamp, self, members, stored) {
				c.discarded.except(r.messageID())
			}
		}
		for j := range p.Flights {
			if !p.Flights[j].Released {
				except(&p.Flights[j].Ref)
			}
		}
		for j := range p.Deferred {
			except(&p.Deferred[j].Ref)
		}
	}
}

// A cursor stores discardedReads among its Starts, like a partial batch, but with a suffix after the stamp:
//
//	partialPrefix | stamp | lastSuffix                      = index
//	partialPrefix | stamp | undeliveredSuffix | u32 index   = index
const (
	lastSuffix        = 'l'
	undeliveredSuffix = 'u'
)

func (d *discardedReads) eachStart(visit func(key string, index uint32)) {
	key := func(id messages.ID, suffix byte) []byte {
		return append(codec.AppendStamp([]byte(partialPrefix), id.Stamp), suffix)
	}
	for _, id := range d.last {
		visit(string(key(id, lastSuffix)), id.Index)
	}
	for id := range d.undelivered {
		visit(string(codec.AppendUint32(key(id, undeliveredSuffix), id.Index)), id.Index)
	}
}

// EachDiscardedReader visits the stored sessions that have passed discarded messages of a stream. A message that was sent with QoS 2 counts as
// delivered, because its flight is completed even without a copy. It needs no running gateway.
func EachDiscardedReader(f *fabric.Fabric, coll *fabric.Collection, visit func(session string, isDelivered func(messages.ID) bool)) error {
	s := &Store{fabric: f}
	source := s.newStream(coll)
	var names []string
	if err := s.eachSession(&source, func(name string) bool { names = append(names, name); return true }); err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		n, err := s.load(name)
		if err != nil {
			return err
		}
		for i := range n.Progress.Flights {
			if flight := &n.Progress.Flights[i]; flight.QoS == 2 && flight.Sent {
				n.Progress.countAsDelivered(&flight.Ref)
			}
		}
		for _, c := range n.Progress.Cursors {
			if c.Stream == source.ID && c.discarded.last != nil {
				visit(name, c.discarded.isDelivered)
			}
		}
	}
	return nil
}
