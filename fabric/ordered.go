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

// OrderedReader is a change feed with the same order at every location. If Frankfurt commits A while Tokyo commits B, each applies
// its own transaction first, so their ordinary feeds disagree. This reader instead merges the replication logs, one for each
// replica, by clock.Stamp: the commit time, with the replica's ID (Origin) to break ties. A consumer can therefore resume at any
// location.
//
// A transaction is delivered once two things hold:
//   - No earlier one can arrive: it is not after the watermark, the time up to which all logs are applied here.
//   - It cannot be lost: every location of the fabric (every member) has it.
//
// So the feed waits while a member is unreachable. It omits what the logs lack: unreplicated collections and expiry.
//
// It is not safe for concurrent use.
type OrderedReader struct {
	core       func() *Core // the local replica; installing another location's snapshot replaces it
	collection string       // "" for all
	position   clock.Stamp  // everything up to this stamp is delivered
	startToken string
	ready      []orderedEntry // entries that are read and not yet delivered
	purgedTo   uint64         // Core.purgedTo before they were read
	states     *tailIndex     // finds documents before and after a change; nil without IncludeStates
}

// OrderedFeed is an OrderedReader that can block until the next transaction is ready.
type OrderedFeed struct {
	*OrderedReader
	fabric *Fabric
}

// orderedEntry is one encoded transaction from a replication log.
type orderedEntry struct {
	stamp clock.Stamp
	body  []byte
}

// Operation is one CRDT operation of a write, such as "add 1 to this counter", as the writing location logged it. The operations and
// their order are enough to compute the same result at every location.
type Operation struct {
	Type    string   // insert, assign, unset, delta, add, drop, max, min, multi, raise, seal or redis
	Path    []string // none for the whole document
	Value   value.Value
	NoValue bool // there is no value
}

const (
	orderedTokenPrefix = "stable-"                    // a token is this prefix and a stamp
	maxOrigin          = clock.Origin(math.MaxUint32) // sorts a position after all commits with the same time

	maxOrderedEntries = 256     // the most entries that are read at once
	maxOrderedBytes   = 4 << 20 // the same limit in bytes, which the last entry may exceed
)

// NewOrderedFeed opens an ordered feed of one collection, or of all (""). since is "start", "now", "", or a token from an ordered
// feed at any location.
func NewOrderedFeed(f *Fabric, since, collection string) (*OrderedFeed, error) {
	feed, err := openOrderedReader(f.Core, since, collection)
	return &OrderedFeed{feed, f}, err
}

// NewOrderedReader is NewOrderedFeed for callers that poll.
func NewOrderedReader(c *Core, since, collection string) (*OrderedReader, error) {
	return openOrderedReader(func() *Core { return c }, since, collection)
}

func openOrderedReader(currentCore func() *Core, since, collection string) (*OrderedReader, error) {
	core := logMerger{currentCore()}
	out := &OrderedReader{core: currentCore, collection: collection}
	switch text, isOrderedToken := strings.CutPrefix(since, orderedTokenPrefix); {
	case since == "" || since == "now":
		out.position = core.currentPosition()
	case since == "start": // after the newest entry that has been trimmed from any log
		for _, row := range core.trimmedVector() {
			out.position = maxStamp(out.position, clock.Stamp{Time: row.Time, Origin: row.Origin})
		}
	case !isOrderedToken:
		if _, err := ParseToken(since); err == nil {
			return nil, failure(BadArgument, "the token %.20q belongs to a feed with a different order: at the consistency stable use start, now, or a token of a feed at that level", since)
		}
		return nil, failure(BadArgument, "%.60q is not a feed token: use start, now, or the token of an earlier message", since)
	default:
		at, err := clock.ParseStamp(text)
		if err != nil {
			return nil, failure(BadArgument, "%.60q is not a feed token: %v", since, err)
		}
		out.position = at
	}
	if core.trimmedAfter(out.position) {
		return nil, historyGone()
	}
	out.startToken = out.Token()
	return out, nil
}

// currentPosition returns a position before which no entry can still arrive. After a start the watermark is unknown; the position then
// follows from the logs: a member's next entry is later than its last one here, and no earlier than its join.
func (c logMerger) currentPosition() clock.Stamp {
	state, durable := c.state.Load(), c.durable.Load()
	lowest := clock.MaxTime
	for _, m := range durable.members.Counted() { // the joined members, and those that are being evicted
		lastEntry, joinedAt := durable.vector.At(m.Origin), m.Incarnation
		lowest = min(lowest, max(lastEntry, joinedAt))
	}
	if lowest == clock.MaxTime {
		lowest = 0
	}
	at := clock.Stamp{Time: max(state.watermark, lowest), Origin: maxOrigin}
	for _, row := range c.trimmedVector() {
		at = maxStamp(at, clock.Stamp{Time: row.Time, Origin: row.Origin})
	}
	return at
}

func maxStamp(a, b clock.Stamp) clock.Stamp {
	if a.Less(b) {
		return b
	}
	return a
}

// trimmedAfter reports whether entries after a position have been trimmed from the local logs.
func (c logMerger) trimmedAfter(at clock.Stamp) bool {
	return slices.ContainsFunc(c.trimmedVector(), func(row clock.Row) bool { return at.Less(clock.Stamp{Time: row.Time, Origin: row.Origin}) })
}

// Opened returns the token at which the feed began.
func (f *OrderedReader) Opened() string { return f.startToken }

// Token returns the position after all delivered and skipped transactions. It is valid at every location.
func (f *OrderedReader) Token() string { return orderedTokenPrefix + f.position.String() }

// Poll returns the next transaction that changed one of the feed's collections, if one can be delivered now.
func (f *OrderedReader) Poll() (m Message, found bool, err error) {
	if purgedTo := f.core().purgedTo.Load(); purgedTo != f.purgedTo {
		f.purgedTo, f.ready = purgedTo, nil
	}
	for {
		for len(f.ready) > 0 {
			e := f.ready[0]
			changes, err := logMerger{f.core()}.feedChanges(&e, f.collection)
			if err != nil {
				return m, false, err
			}
			f.ready[0], f.ready, f.position = orderedEntry{}, f.ready[1:], e.stamp
			if len(changes) > 0 {
				if f.states != nil {
					f.states.addStates(f.core(), e.stamp, changes)
				}
				return Message{Transaction: e.stamp.String(), Changes: changes}, true, nil
			}
		}
		reached, err := logMerger{f.core()}.readAfter(f.position, &f.ready)
		if err != nil {
			return m, false, err
		}
		if len(f.ready) == 0 {
			f.position = maxStamp(f.position, reached)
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
			return m, f.fabric.pipeline.withCode(err)
		}
		if found {
			return m, nil
		}
		select {
		case <-wake:
		case <-core.retired.done: // the core was replaced, or the fabric was closed
			if err := f.fabric.pipeline.gate.closed(); err != nil {
				return m, err
			}
		case <-ctx.Done():
			return m, ctx.Err()
		}
	}
}

// logMerger does the k-way merge of the replication logs that the local replica stores.
type logMerger struct{ *Core }

// logIterator is one log that is being read.
type logIterator struct {
	origin     clock.Origin
	timeOffset int // where the time begins in a key
	it         kv.Iterator
}

func (l *logIterator) stamp() clock.Stamp {
	return clock.Stamp{Time: clock.Time(binary.BigEndian.Uint64(l.it.Key()[l.timeOffset:])), Origin: l.origin}
}

// readAfter appends the next entries after a position, in order, up to the watermark. If there are none, it returns the
// position up to which none can arrive.
func (c logMerger) readAfter(at clock.Stamp, out *[]orderedEntry) (reached clock.Stamp, err error) {
	// Read the watermark before logsBetween reads where the logs end, so that those ends include every entry up to it.
	state := c.state.Load()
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
	size, unfinished := 0, slices.Clone(logs)
	for len(*out) < maxOrderedEntries && size < maxOrderedBytes && len(unfinished) > 0 {
		first := slices.MinFunc(unfinished, func(a, b *logIterator) int { return a.stamp().Compare(b.stamp()) })
		stamp := first.stamp()
		if atAllMembers := state.stable.Covers(stamp); !atAllMembers {
			watermark = 0 // later entries must wait for this one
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
			unfinished = slices.DeleteFunc(unfinished, func(l *logIterator) bool { return l == first })
		}
	}
	if c.trimmedAfter(at) { // checked last, because a concurrent trim may have removed entries
		*out = nil
		return at, historyGone()
	}
	if watermark == 0 {
		return at, nil
	}
	return clock.Stamp{Time: watermark, Origin: maxOrigin}, nil
}

// logsBetween opens an iterator at the first entry of each log that has entries after a position and up to a time.
func (c logMerger) logsBetween(at clock.Stamp, until clock.Time) (logs []*logIterator, err error) {
	durable := c.durable.Load()
	ends := durable.vector.Clone()
	for _, m := range durable.members.Members() {
		ends.Raise(m.Origin, m.End) // the vector omits members that have left or were evicted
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
			logs = append(logs, &logIterator{row.Origin, len(c.keys.LogSpace(row.Origin)), it})
		} else if err := it.Close(); err != nil {
			return logs, err
		}
	}
	return logs, nil
}

// feedChanges lists what an entry did to a collection, or to all, in the order in which it did it.
func (c logMerger) feedChanges(e *orderedEntry, collection string) ([]FeedChange, error) {
	all, err := codec.DecodeChanges(e.body)
	if err != nil {
		return nil, corrupt([]byte(e.stamp.String()), err)
	}
	var out []FeedChange
	for i := range all {
		ch := &all[i]
		if staged, err := c.isStaged(ch, e.stamp.Time, collection); err != nil {
			return nil, err
		} else if staged {
			continue
		}
		change := FeedChange{Collection: c.state.Load().schema.NameOf(ch.Collection, ch.Generation), Key: ch.Key, Origin: e.stamp.Origin}
		switch {
		case ch.Collection == schema.Replicated: // a change of the schema, of which only drops are reported
			if change.Collection, change.Key, change.Type = droppedCollection(ch), "", "drop"; change.Collection == "" {
				continue
			}
		case ch.Kind == codec.Truncate:
			change.Type = "truncate"
		case ch.Kind == codec.Points: // samples of a time series
			span, _, err := points.Verify(nil, ch.Data)
			if err != nil {
				return nil, corrupt([]byte(e.stamp.String()), err)
			}
			change.Type, change.Points.Count, change.Points.From, change.Points.To = "points", span.Points, span.First, span.Last
		case ch.Kind == codec.KeyRemoval:
			change.Type, change.Operations = keyOperations(ch)
		case ch.Kind != codec.Document:
			continue
		}
		if collection != "" && change.Collection != collection {
			continue
		}
		if change.Type == "" {
			if err := c.describeDocumentChange(&change, ch, e.stamp); err != nil {
				return nil, err
			}
			if len(change.Operations) == 0 {
				continue
			}
		}
		out = append(out, change)
	}
	return out, nil
}

// droppedCollection names the collection that a schema change drops. It returns "" for any other change.
func droppedCollection(ch *codec.Change) string {
	drops := slices.ContainsFunc(ch.Ops, func(op crdt.Op) bool {
		return op.Kind == crdt.OpAssign && len(op.Path) == 1 && op.Path[0] == "dropped" && op.Value.Bool()
	})
	name, _, _ := strings.Cut(ch.Key, "/")
	if !drops {
		return ""
	}
	return name
}

// describeDocumentChange describes what an entry did to a document. It adds the document only if nothing has changed it since, because
// only then is the stored state the one that follows the entry.
func (c logMerger) describeDocumentChange(out *FeedChange, ch *codec.Change, stamp clock.Stamp) error {
	out.Type = "write"
	coll, exists := c.state.Load().schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	for i := range ch.Ops {
		op := &ch.Ops[i]
		// OpGive only moves the right to decrement a bounded counter between locations, and an expiring document carries its own
		// time.
		if op.Kind == crdt.OpGive || op.Kind == crdt.OpExpire {
			continue
		}
		if op.Kind == crdt.OpKey {
			out.Type, out.Operations = keyOperations(ch)
			continue
		}
		operation := Operation{Type: op.Kind.String(), Path: op.Path, Value: op.Value, NoValue: !op.Kind.HasValue()}
		if op.Kind == crdt.OpDelta || op.Kind == crdt.OpCount {
			scale := 0
			if exists {
				scale = coll.CRDT.At(op.Path).Scale
			}
			operation.Type, operation.Value, operation.NoValue = crdt.OpDelta.String(), crdt.Decimal(op.Number, scale), false
		}
		out.Operations = append(out.Operations, operation)
		if len(op.Path) == 0 {
			out.Type = "write"
			if op.Kind == crdt.OpUnset {
				out.Type = "remove"
			}
		}
	}
	if !exists {
		return nil
	}
	record, found, err := c.db.Get(c.keys.Document(nil, coll.Number, ch.Key))
	if err != nil || !found {
		return err
	}
	newest, hash := codec.RecordRev(record)
	if newest != stamp || codec.RecordHidden(record) {
		return nil
	}
	d := Document{Collection: coll.Name, Key: ch.Key, Stamp: newest, Hash: hash, Text: codec.RecordText(record)}
	out.Rev, out.Document = d.Rev(), d.AppendServed(make([]byte, 0, len(d.Text)+128))
	return nil
}
