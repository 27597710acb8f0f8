package fabric

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// Ordered delivers the transactions of all locations in the order of their stamps, which is the same at every location.
// A transaction comes once the watermark has passed it, so that none with an earlier stamp can arrive any more, and once
// every member has it, so that it cannot be lost. So the feed waits while a member of the fabric is not heard. It reads the logs, not the changelog, whose order is that of this location:
// what only this location knows (local collections, expiry) is not in it.
//
// It belongs to one goroutine.
type Ordered struct {
	core       func() *Core // another one after a snapshot was taken in
	collection string       // "" for all
	at         clock.Stamp  // all up to this is delivered
	opened     string
	ready      []orderedEntry
}

// OrderedFeed is Ordered with a wait.
type OrderedFeed struct {
	*Ordered
	fabric *Fabric
}

// orderedEntry is an entry of a log.
type orderedEntry struct {
	stamp clock.Stamp
	body  []byte
}

// Operation is one part of a write, as its location made it. Together with the order it is enough to compute the same result
// at every location.
type Operation struct {
	Type  string   // insert, assign, unset, delta, add, drop, max, min, multi, raise or seal
	Path  []string // none for the whole document
	Value value.Value
	Bare  bool // there is no value
}

const (
	orderedToken = "stable-" // in front of a stamp
	lastOrigin   = clock.Origin(math.MaxUint32)

	orderedEntries = 256     // read at once, at most
	orderedBytes   = 4 << 20 // likewise, but for the last one
)

// NewOrderedFeed opens an ordered feed of one collection, or of all (""), after a token: "start", "now" or "", or what such a feed
// gave, at this location or another one.
func NewOrderedFeed(f *Fabric, since, collection string) (*OrderedFeed, error) {
	feed, err := ordered(f.Core, since, collection)
	return &OrderedFeed{feed, f}, err
}

// NewOrdered is NewOrderedFeed for callers that wait themselves.
func NewOrdered(c *Core, since, collection string) (*Ordered, error) {
	return ordered(func() *Core { return c }, since, collection)
}

func ordered(from func() *Core, since, collection string) (*Ordered, error) {
	core := allLogs{from()}
	out := &Ordered{core: from, collection: collection}
	switch text, ordered := strings.CutPrefix(since, orderedToken); {
	case since == "" || since == "now":
		out.at = core.orderedNow()
	case since == "start":
		for _, row := range core.trimmedVector() {
			out.at = later(out.at, clock.Stamp{Time: row.Time, Origin: row.Origin})
		}
	case !ordered:
		if _, err := ParseToken(since); err == nil {
			return nil, failure(BadArgument, "the token %.20q is of a feed with another order: at the consistency stable use start, now, or a token of a feed at that level", since)
		}
		return nil, failure(BadArgument, "%.60q is no feed token: use start, now, or the token of an earlier message", since)
	default:
		at, err := clock.ParseStamp(text)
		if err != nil {
			return nil, failure(BadArgument, "%.60q is no feed token: %v", since, err)
		}
		out.at = at
	}
	if core.trimmedAfter(out.at) {
		return nil, historyGone()
	}
	out.opened = out.Token()
	return out, nil
}

// orderedNow is a place before which no entry will come any more. After a start nobody has told the watermark yet; then each
// log goes on behind its end here, and at the earliest where its location joined.
func (c allLogs) orderedNow() clock.Stamp {
	state, durable := c.state.Load(), c.durable.Load()
	least := clock.MaxTime
	for _, m := range durable.members.Counted() {
		least = min(least, max(durable.vector.At(m.Origin), m.Incarnation))
	}
	if least == clock.MaxTime {
		least = 0
	}
	at := clock.Stamp{Time: max(state.watermark, least), Origin: lastOrigin}
	for _, row := range c.trimmedVector() {
		at = later(at, clock.Stamp{Time: row.Time, Origin: row.Origin})
	}
	return at
}

func later(a, b clock.Stamp) clock.Stamp {
	if a.Less(b) {
		return b
	}
	return a
}

// trimmedAfter tells whether entries behind a place are gone from the logs here.
func (c allLogs) trimmedAfter(at clock.Stamp) bool {
	return slices.ContainsFunc(c.trimmedVector(), func(row clock.Row) bool { return at.Less(clock.Stamp{Time: row.Time, Origin: row.Origin}) })
}

// Opened is the place at which the feed began.
func (f *Ordered) Opened() string { return f.opened }

// Token is the place behind what was delivered, and behind what followed and was not wanted. It names the same place at
// every location.
func (f *Ordered) Token() string { return orderedToken + f.at.String() }

// Poll gives the next transaction that changed something in the feed's collections, if it can be told by now.
func (f *Ordered) Poll() (m Message, found bool, err error) {
	for {
		for len(f.ready) > 0 {
			e := f.ready[0]
			changes, err := allLogs{f.core()}.orderedChanges(&e, f.collection)
			if err != nil {
				return m, false, err
			}
			f.ready[0], f.ready, f.at = orderedEntry{}, f.ready[1:], e.stamp
			if len(changes) > 0 {
				return Message{Transaction: e.stamp.String(), Changes: changes}, true, nil
			}
		}
		passed, err := allLogs{f.core()}.orderedAfter(f.at, &f.ready)
		if err != nil {
			return m, false, err
		}
		if len(f.ready) == 0 {
			f.at = later(f.at, passed)
			return m, false, nil
		}
	}
}

// Next waits for the next transaction.
func (f *OrderedFeed) Next(ctx context.Context) (Message, error) {
	for {
		wake, core := f.fabric.pipeline.changed.wait(), f.fabric.Core()
		m, found, err := f.Poll()
		if err != nil {
			return m, f.fabric.pipeline.coded(err)
		}
		if found {
			return m, nil
		}
		select {
		case <-wake:
		case <-core.retired.done:
			if err := f.fabric.pipeline.gate.closed(); err != nil {
				return m, err
			}
		case <-ctx.Done():
			return m, ctx.Err()
		}
	}
}

// allLogs is a core as ordered feeds read it.
type allLogs struct{ *Core }

// orderedLog is one log that is being read.
type orderedLog struct {
	origin clock.Origin
	from   int // where the time begins in a key
	it     kv.Iterator
}

func (l *orderedLog) stamp() clock.Stamp {
	return clock.Stamp{Time: clock.Time(binary.BigEndian.Uint64(l.it.Key()[l.from:])), Origin: l.origin}
}

// orderedAfter appends the next entries behind a place, in order, up to the watermark. Without any it gives the place up to
// which there are none.
func (c allLogs) orderedAfter(at clock.Stamp, out *[]orderedEntry) (passed clock.Stamp, err error) {
	state := c.state.Load() // first: what the watermark speaks of is in the vector that is read next
	watermark := state.watermark
	if watermark <= at.Time {
		return at, nil
	}
	logs, err := c.logsBetween(at, watermark)
	defer func() {
		for _, l := range logs {
			err = errors.Join(err, l.it.Close())
		}
	}()
	if err != nil {
		return at, err
	}
	size, left := 0, slices.Clone(logs)
	for len(*out) < orderedEntries && size < orderedBytes && len(left) > 0 {
		first := slices.MinFunc(left, func(a, b *orderedLog) int { return a.stamp().Compare(b.stamp()) })
		stamp := first.stamp()
		if !state.stable.Covers(stamp) {
			watermark = 0 // what follows has to wait for this one
			break
		}
		body, err := codec.RecordBody(stamp.Time, first.it.Value())
		if err != nil {
			return at, corrupt(first.it.Key(), err)
		}
		*out = append(*out, orderedEntry{stamp, slices.Clone(body)})
		size += len(body)
		if !first.it.Next() {
			if err := first.it.Err(); err != nil {
				return at, err
			}
			left = slices.DeleteFunc(left, func(l *orderedLog) bool { return l == first })
		}
	}
	if c.trimmedAfter(at) { // asked last: what is trimmed meanwhile may be missing
		*out = nil
		return at, historyGone()
	}
	if watermark == 0 {
		return at, nil
	}
	return clock.Stamp{Time: watermark, Origin: lastOrigin}, nil
}

// logsBetween opens the logs that have entries behind a place and up to a time, each at the first of them.
func (c allLogs) logsBetween(at clock.Stamp, until clock.Time) (logs []*orderedLog, err error) {
	durable := c.durable.Load()
	ends := durable.vector.Clone()
	for _, m := range durable.members.Members() {
		ends.Raise(m.Origin, m.End) // of closed ones, which are not in the vector
	}
	for _, row := range ends {
		from := at.Time
		if row.Origin <= at.Origin {
			from = from.Next()
		}
		if row.Time < from {
			continue
		}
		it, err := c.db.Scan(c.keys.LogRecord(nil, row.Origin, from), c.keys.LogRecord(nil, row.Origin, until.Next()))
		if err != nil {
			return logs, err
		}
		if it.Next() {
			logs = append(logs, &orderedLog{row.Origin, len(c.keys.LogSpace(row.Origin)), it})
		} else if err := it.Close(); err != nil {
			return logs, err
		}
	}
	return logs, nil
}

// orderedChanges lists what an entry did to a collection, or to all, in the order in which it did it.
func (c allLogs) orderedChanges(e *orderedEntry, only string) ([]FeedChange, error) {
	all, err := codec.DecodeChanges(e.body)
	if err != nil {
		return nil, corrupt([]byte(e.stamp.String()), err)
	}
	var out []FeedChange
	for i := range all {
		ch := &all[i]
		one := FeedChange{Collection: c.state.Load().schema.NameOf(ch.Collection, ch.Generation), Key: ch.Key, Origin: e.stamp.Origin}
		switch {
		case ch.Collection == schema.Replicated:
			if one.Collection, one.Key, one.Type = droppedBy(ch), "", "drop"; one.Collection == "" {
				continue
			}
		case ch.Kind == codec.Truncate:
			one.Type = "truncate"
		case ch.Kind == codec.Points:
			span, _, err := points.Verify(nil, ch.Data)
			if err != nil {
				return nil, corrupt([]byte(e.stamp.String()), err)
			}
			one.Type, one.Points.Count, one.Points.From, one.Points.To = "points", span.Points, span.First, span.Last
		case ch.Kind != codec.Document:
			continue
		}
		if only != "" && one.Collection != only {
			continue
		}
		if one.Type == "" {
			if err := c.orderedDocument(&one, ch, e.stamp); err != nil {
				return nil, err
			}
			if len(one.Operations) == 0 {
				continue
			}
		}
		out = append(out, one)
	}
	return out, nil
}

// droppedBy names the collection that a change of the schema drops, "" when it does something else.
func droppedBy(ch *codec.Change) string {
	drops := slices.ContainsFunc(ch.Ops, func(op crdt.Op) bool {
		return op.Kind == crdt.OpAssign && len(op.Path) == 1 && op.Path[0] == "dropped" && op.Value.Bool()
	})
	name, _, _ := strings.Cut(ch.Key, "/")
	if !drops {
		return ""
	}
	return name
}

// orderedDocument tells what an entry did to a document, and shows the document when nothing has changed it since: only then
// is what this location has the state right behind the entry.
func (c allLogs) orderedDocument(out *FeedChange, ch *codec.Change, stamp clock.Stamp) error {
	out.Type = "write"
	in, there := c.state.Load().schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	for i := range ch.Ops {
		op := &ch.Ops[i]
		if op.Kind == crdt.OpGive || op.Kind == crdt.OpExpire {
			continue // rights on a bounded counter move, and it stays as it is; what expires says so itself
		}
		one := Operation{Type: op.Kind.String(), Path: op.Path, Value: op.Value, Bare: !op.Kind.HasValue()}
		if op.Kind == crdt.OpDelta || op.Kind == crdt.OpCount {
			scale := 0
			if there {
				scale = in.CRDT.At(op.Path).Scale
			}
			one.Type, one.Value, one.Bare = crdt.OpDelta.String(), crdt.Decimal(op.Number, scale), false
		}
		out.Operations = append(out.Operations, one)
		if len(op.Path) == 0 {
			out.Type = "write"
			if op.Kind == crdt.OpUnset {
				out.Type = "remove"
			}
		}
	}
	if !there {
		return nil
	}
	record, found, err := c.db.Get(c.keys.Document(nil, in.Number, ch.Key))
	if err != nil || !found {
		return err
	}
	newest, hash := codec.RecordRev(record)
	if newest != stamp || codec.RecordHidden(record) {
		return nil
	}
	d := Document{Collection: in.Name, Key: ch.Key, Stamp: newest, Hash: hash, Text: codec.RecordText(record)}
	out.Rev, out.Document = d.Rev(), d.AppendServed(make([]byte, 0, len(d.Text)+128))
	return nil
}
