package mqttstore

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
)

// A persistent MQTT session must resume where it stopped, even after a restart. Its messages stay in the streams that store the
// topics. A stream is a log of numbered batches, each with the messages of one transaction. This file encodes how far the session has
// read, what is still undelivered or unacknowledged, and which batches the streams must therefore keep.

// Progress is the part of an MQTT session that changes with each delivery. It stores references to messages, and copies only
// those that have outlived their stream's retention period.
type Progress struct {
	LastID   uint16 // the packet id that was assigned last
	Cursors  []Cursor
	Flights  []Flight // in the order of their delivery
	Deferred []Deferral
	Scans    []Scan
}

// Cursor is the position of a session in a stream that its topic filters cover.
type Cursor struct {
	Stream string // Stream.ID
	Position
	Starts  map[string]uint64 // the first batch that a filter may match, for filters that were added ahead of the position
	Dormant bool              // the client may not read the stream, so the cursor does not hold back its retention

	discarded discardedReads
}

// Flight is an in-flight delivery: one with QoS 1 or 2 that the client has not fully acknowledged.
type Flight struct {
	Ref
	PacketID    uint16
	QoS         byte
	Retain      bool
	Sent        bool  // the client may have received the PUBLISH
	Released    bool  // the client has sent PUBREC, so only PUBREL is repeated
	Shared      bool  // the message also belongs to a shared subscription until the client acknowledges it
	Identifiers []int // the subscription identifiers of MQTT 5
}

// Deferral is a message that the cursor has passed but that still awaits delivery. It has not been copied to Parked, the session's
// store of delayed messages, so the stream must keep it.
type Deferral struct {
	Ref
	Due int64 // Unix milliseconds
}

// Scan is an unfinished delivery of a stream's retained messages to a new subscription. It continues after the key After.
type Scan struct{ Filter, Stream, After string }

// retentionHolds maps each stream to the first batch of messages that a session still needs. Retention keeps that batch and all later ones.
type retentionHolds map[holdScope]uint64

// holdScope is a stream in one epoch (numbering) of its batch numbers. A state transfer from another location renumbers the
// batches and begins a new epoch.
type holdScope struct {
	stream    string
	numbering uint32
}

func holdsOf(p *Progress) retentionHolds {
	out := retentionHolds{}
	add := func(scope holdScope, number uint64) {
		if held, ok := out[scope]; !ok || number < held {
			out[scope] = number
		}
	}
	for i := range p.Cursors {
		if c := &p.Cursors[i]; !c.Dormant {
			add(holdScope{c.Stream, c.numbering}, c.NextBatch())
		}
	}
	for i := range p.Flights {
		if f := &p.Flights[i]; !f.Released && !f.retained && f.copy == "" {
			add(holdScope{f.Stream, f.numbering}, f.id.Number)
		}
	}
	for i := range p.Deferred {
		d := &p.Deferred[i]
		add(holdScope{d.Stream, d.numbering}, d.id.Number)
	}
	return out
}

// covers reports whether h retains every batch that others retains.
func (h retentionHolds) covers(others retentionHolds) bool {
	for scope, number := range others {
		if held, ok := h[scope]; !ok || held > number {
			return false
		}
	}
	return true
}

// replace adds to w the writes that replace a session's stored holds h with others.
func (h retentionHolds) replace(w *writeBatch, others retentionHolds, session string) {
	for scope, number := range h {
		if other, ok := others[scope]; !ok || other != number {
			w.remove(scope.key(number, session))
		}
	}
	for scope, number := range others {
		if held, ok := h[scope]; !ok || held != number {
			w.putEmpty(scope.key(number, session))
		}
	}
}

func (s holdScope) key(number uint64, session string) string {
	_, identity, _ := strings.Cut(s.stream, idSeparator)
	return fabric.HoldKey(identity, s.numbering, number, session)
}

// The record of a Progress has a count before each list. Numbers are uvarints, and texts have their length in front.
// number is a batch number, index a message's position in its batch, and stamp the commit timestamp of the batch.
// After a state transfer, a cursor skips the batches below the number replay that its version vector already covers.
//
//	progress = version | last id | holds | cursors | flights | deferrals | scans
//	hold     = stream | numbering | number
//	cursor   = stream | numbering | number | index | replay | vector | dormant | (filter | number)...   see also partialPrefix
//	flight   = flags | packet id | ref | identifiers
//	deferral = due | ref
//	scan     = filter | stream | after
//	ref      = 0 | index                                   in the same batch as the ref before it
//	         | 1 | stream | stamp | numbering | number | index
//	         | 2 | stream | stamp | key                    a retained message
//	         | 3 | stream | stamp | index | copy           a message that has outlived its stream's retention
//	stream   = 0 | ID, or its ordinal, from 1, among the IDs that came before
const progressVersion = 1

const (
	refSameBatch = iota
	refBatch
	refRetained
	refCopy
)

const (
	flightQoS      = 0b11
	flightRetain   = 1 << 2
	flightSent     = 1 << 3
	flightReleased = 1 << 4
	flightShared   = 1 << 5
)

type progressEncoder struct {
	data    []byte
	streams map[string]int
	last    Ref
	erased  erasedKeys // matches message keys that must not be stored, because they name a person whose data was erased; may be nil
}

func encodeProgress(p *Progress, h retentionHolds, erased erasedKeys) []byte {
	e := progressEncoder{data: append(make([]byte, 0, 256+8*len(p.Flights)), progressVersion), streams: map[string]int{}, erased: erased}
	e.putUvarints(uint64(p.LastID), uint64(len(h)))
	for _, scope := range slices.SortedFunc(maps.Keys(h), func(a, b holdScope) int {
		return cmp.Or(cmp.Compare(a.stream, b.stream), cmp.Compare(a.numbering, b.numbering))
	}) {
		e.stream(scope.stream)
		e.putUvarints(uint64(scope.numbering), h[scope])
	}
	e.putUvarints(uint64(len(p.Cursors)))
	for i := range p.Cursors {
		e.cursor(&p.Cursors[i])
	}
	e.putUvarints(uint64(len(p.Flights)))
	for i := range p.Flights {
		e.flight(&p.Flights[i])
	}
	e.putUvarints(uint64(len(p.Deferred)))
	for i := range p.Deferred {
		e.putUvarints(uint64(p.Deferred[i].Due))
		e.ref(&p.Deferred[i].Ref)
	}
	scans := erased.filterScans(p.Scans)
	e.putUvarints(uint64(len(scans)))
	for _, s := range scans {
		e.putString(s.Filter)
		e.stream(s.Stream)
		e.putString(s.After)
	}
	return e.data
}

func (e *progressEncoder) putUvarints(list ...uint64) {
	for _, n := range list {
		e.data = codec.AppendUvarint(e.data, n)
	}
}

func (e *progressEncoder) putString(s string) { e.data = codec.AppendBytes(e.data, s) }

func (e *progressEncoder) stream(id string) {
	ordinal := e.streams[id]
	if e.putUvarints(uint64(ordinal)); ordinal == 0 {
		e.putString(id)
		e.streams[id] = len(e.streams) + 1
	}
}

func flag(set bool, bit uint64) uint64 {
	if set {
		return bit
	}
	return 0
}

func (e *progressEncoder) cursor(c *Cursor) {
	e.stream(c.Stream)
	e.putUvarints(uint64(c.numbering), c.after.Number, uint64(c.after.Index), c.replayEnd)
	e.data = codec.AppendVector(e.data, c.seen)
	starts := c.storedStarts(e.erased)
	filters := slices.Sorted(maps.Keys(starts))
	e.putUvarints(flag(c.Dormant, 1), uint64(len(filters)))
	for _, filter := range filters {
		e.putString(filter)
		e.putUvarints(starts[filter])
	}
}

func (e *progressEncoder) flight(f *Flight) {
	e.putUvarints(uint64(f.QoS)|flag(f.Retain, flightRetain)|flag(f.Sent, flightSent)|flag(f.Released, flightReleased)|flag(f.Shared, flightShared), uint64(f.PacketID))
	e.ref(&f.Ref)
	e.putUvarints(uint64(len(f.Identifiers)))
	for _, id := range f.Identifiers {
		e.putUvarints(uint64(id))
	}
}

func (e *progressEncoder) ref(r *Ref) {
	if e.erased != nil && e.erased(r.storedKey()) {
		r = &Ref{retained: true} // it loads as a deleted message, so the flight still releases its packet id
	}
	switch e.last.id.Index = r.id.Index; {
	case r.retained:
		e.putUvarints(refRetained)
		e.stream(r.Stream)
		e.data = codec.AppendStamp(e.data, r.stamp)
		e.putString(r.key)
	case r.copy != "":
		e.putUvarints(refCopy)
		e.stream(r.Stream)
		e.data = codec.AppendStamp(e.data, r.stamp)
		e.putUvarints(uint64(r.id.Index))
		e.putString(r.copy)
	case e.last == *r:
		e.putUvarints(refSameBatch, uint64(r.id.Index))
	default:
		e.putUvarints(refBatch)
		e.stream(r.Stream)
		e.data = codec.AppendStamp(e.data, r.stamp)
		e.putUvarints(uint64(r.numbering), r.id.Number, uint64(r.id.Index))
	}
	e.last = *r
}

type progressDecoder struct {
	codec.Reader
	streams []string
	last    Ref
}

// decodeProgress is the inverse of encodeProgress. The argument of each Count is a lower bound on the bytes of one list element.
func decodeProgress(data []byte) (p Progress, h retentionHolds, err error) {
	d := progressDecoder{Reader: codec.NewReader("progress of an MQTT session", data)}
	if d.Byte() != progressVersion {
		d.FailNewer("unknown version of an MQTT session")
	}
	p.LastID, h = uint16(d.Uvarint()), retentionHolds{}
	for range d.Count(3) {
		scope := holdScope{d.stream(), d.Uvarint32()}
		h[scope] = d.Uvarint()
	}
	for range d.Count(8) {
		p.Cursors = append(p.Cursors, d.cursor())
	}
	for range d.Count(5) {
		p.Flights = append(p.Flights, d.flight())
	}
	for range d.Count(3) {
		p.Deferred = append(p.Deferred, Deferral{Due: int64(d.Uvarint()), Ref: d.ref()})
	}
	for range d.Count(3) {
		p.Scans = append(p.Scans, Scan{Filter: d.String(), Stream: d.stream(), After: d.String()})
	}
	return p, h, d.Done()
}

func (d *progressDecoder) stream() string {
	ordinal := d.Uvarint()
	switch {
	case ordinal == 0:
		d.streams = append(d.streams, d.String())
		return d.streams[len(d.streams)-1]
	case ordinal > uint64(len(d.streams)):
		d.Fail("unknown stream")
		return ""
	}
	return d.streams[ordinal-1]
}

func (d *progressDecoder) cursor() Cursor {
	c := Cursor{Stream: d.stream()}
	c.numbering, c.after.Number, c.after.Index, c.replayEnd = d.Uvarint32(), d.Uvarint(), d.Uvarint32(), d.Uvarint()
	c.seen, c.Dormant = d.Vector(), d.Uvarint() == 1
	for range d.Count(2) {
		c.loadStart(d.String(), d.Uvarint())
	}
	return c
}

func (d *progressDecoder) flight() Flight {
	flags := d.Uvarint()
	f := Flight{QoS: byte(flags & flightQoS), Retain: flags&flightRetain != 0, Sent: flags&flightSent != 0, Released: flags&flightReleased != 0,
		Shared: flags&flightShared != 0, PacketID: uint16(d.Uvarint()), Ref: d.ref()}
	for range d.Count(1) {
		f.Identifiers = append(f.Identifiers, int(d.Uvarint32()))
	}
	return f
}

func (d *progressDecoder) ref() Ref {
	switch d.Uvarint() {
	case refSameBatch:
		d.last.id.Index = d.Uvarint32()
	case refBatch:
		d.last = Ref{Stream: d.stream(), stamp: d.Stamp(), numbering: d.Uvarint32()}
		d.last.id.Number, d.last.id.Index = d.Uvarint(), d.Uvarint32()
	case refCopy:
		d.last = Ref{Stream: d.stream(), stamp: d.Stamp()}
		d.last.id.Index, d.last.copy = d.Uvarint32(), d.String()
	case refRetained:
		d.last = Ref{Stream: d.stream(), stamp: d.Stamp(), retained: true, key: d.String()}
	default:
		d.Fail("unknown kind of message")
	}
	return d.last
}
