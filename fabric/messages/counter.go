package messages

import (
	"hash/fnv"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/store/kv"
)

// To report a consumer's backlog, a location counts the messages of a stream that the consumer has not handled. A stream is a log of
// batches, each published by one transaction and numbered in order of arrival. Subtracting offsets is not enough: a consumer may read
// only some keys, or the messages of one publishing location (origin), and its position may be a version vector.

// KeyGroups is the number of hash buckets into which message keys are divided.
const KeyGroups = 16

// KeyGroup returns the group of a key. It is the same at every location.
func KeyGroup(key []byte) int {
	h := fnv.New32a()
	_, _ = h.Write(key)
	return int(h.Sum32() % KeyGroups)
}

// Selection is a subset of the messages of a stream. The zero value has all.
type Selection struct {
	Origin  clock.Origin // the publishing location; 0 for any
	ByGroup bool         // only the keys of Group
	Group   int
	After   clock.Vector // only the batches that this version vector does not cover
}

const (
	fanout = 16 // the batches of a leaf, and the children of any other span
	// A leaf's summary is cached only if the leaf has at least this many messages or bytes. That bounds both the memory and what a count has to read.
	minCachedMessages = 256
	minCachedBytes    = 256 << 10
)

// Counter counts the messages of a stream in logarithmic time, by caching sums in a tree over the batch numbers. Each sum is computed by
// the first count that needs it, so publishing pays nothing. A Counter is not safe for concurrent use.
type Counter struct {
	Log       Log
	Truncated clock.Stamp // earlier batches do not count

	spans       map[span]*summary
	first       uint64 // spans before this number are forgotten
	timesLoaded bool   // loadSpanTimes has run
	// countsGroups is set by the first count that asks for a key group. Until then no message is decoded, and all count as group 0.
	countsGroups bool
}

// span is a node of the tree: a range of batch numbers. Its size is a power of fanout, and divides from.
type span struct{ from, size uint64 }

func (s span) end() uint64 { return s.from + s.size }

// summary holds the time range and the message counts of a span, for each publishing origin.
type summary struct {
	origins []originSummary
	counted bool             // origins has the message counts, and not only the times
	head    deletionProgress // at the time of the count
}

// deletionProgress changes whenever retention or compaction deletes a message.
type deletionProgress struct {
	Head
	firstSpared Spared // zero without spared messages
}

type originSummary struct {
	origin         clock.Origin
	oldest, newest clock.Time
	messages       [KeyGroups]int64
}

func (s *summary) add(o *originSummary) {
	i := slices.IndexFunc(s.origins, func(have originSummary) bool { return have.origin == o.origin })
	if i < 0 {
		s.origins = append(s.origins, *o)
		return
	}
	to := &s.origins[i]
	to.oldest, to.newest = min(to.oldest, o.oldest), max(to.newest, o.newest)
	for group, n := range o.messages {
		to.messages[group] += n
	}
}

func summaryOf(stamp clock.Stamp) originSummary {
	return originSummary{origin: stamp.Origin, oldest: stamp.Time, newest: stamp.Time}
}

func (s *Selection) matches(o clock.Origin, t clock.Time) bool {
	return (s.Origin == 0 || s.Origin == o) && t > s.After.At(o)
}

// isIntact reports whether retention and compaction have deleted nothing of a span.
func (h *Head) isIntact(s span) bool {
	return s.from >= h.First && (h.Since == 0 || s.from > h.Compacted.Number) // Since is 0 in a stream without compaction
}

// Count returns how many messages match each selection, in the batches numbered from and higher.
func (c *Counter) Count(r kv.Reader, from uint64, selections []Selection) ([]int64, error) {
	head, err := c.Log.Head(r) // how far old batches have been deleted or compacted
	if err != nil {
		return nil, err
	}
	tail, err := c.Log.Tail(r)
	if err != nil {
		return nil, err
	}
	if !c.countsGroups && slices.ContainsFunc(selections, func(s Selection) bool { return s.ByGroup }) {
		c.countsGroups, c.spans, c.timesLoaded = true, nil, false
	}
	if head.First < c.first { // after a repair of the head, the cached sums lack the earlier batches
		c.first, c.spans, c.timesLoaded = head.First, nil, false
	}
	if c.spans == nil {
		c.spans = map[span]*summary{}
	}
	if head.First > c.first {
		c.first = head.First
		maps.DeleteFunc(c.spans, func(s span, _ *summary) bool { return s.end() <= c.first })
	}
	if !c.timesLoaded && slices.ContainsFunc(selections, func(s Selection) bool { return len(s.After) > 0 }) {
		if err := c.loadSpanTimes(r, tail.Next); err != nil {
			return nil, err
		}
	}
	w := countWalk{Counter: c, reader: r, head: deletionProgress{Head: head}, from: from, end: tail.Next, next: max(from, head.First), selections: selections,
		counts: make([]int64, len(selections))}
	err = c.Log.EachSpared(r, func(s Spared) bool {
		w.head.firstSpared, w.next = s, from // spared messages lie before head.First
		return false
	})
	if err != nil {
		return nil, err
	}
	root := span{0, fanout}
	for root.size < tail.Next {
		root.size *= fanout
	}
	w.visit(root)
	return w.counts, w.err
}

// loadSpanTimes reads the time ranges of the spans from the stream's index by commit timestamp, so that the first count skips
// the spans that Selection.After covers without reading their messages.
func (c *Counter) loadSpanTimes(r kv.Reader, end uint64) error {
	found := map[span]*summary{}
	err := c.Log.Stamps(r, 0, func(stamp clock.Stamp, number uint64) bool {
		o := summaryOf(stamp)
		for size := uint64(fanout * fanout); number-number%size+size <= end; size *= fanout {
			s := span{number - number%size, size}
			if found[s] == nil {
				found[s] = &summary{}
			}
			found[s].add(&o)
		}
		return true
	})
	if err == nil {
		maps.Copy(found, c.spans)
		c.spans, c.timesLoaded = found, true
	}
	return err
}

// countWalk is the state of one call of Count. It visits spans in ascending order.
type countWalk struct {
	*Counter
	reader     kv.Reader
	head       deletionProgress
	from, end  uint64
	next       uint64 // no batch before this number is left to visit
	selections []Selection
	counts     []int64
	err        error
}

// visit counts a span and returns its summary.
func (w *countWalk) visit(s span) *summary {
	whole := s.from >= w.from && s.end() <= w.end
	if s.end() <= w.next || s.from >= w.end || w.err != nil {
		return &summary{counted: true}
	}
	if known := w.spans[s]; known != nil && whole {
		// The cached counts still hold if the head has not moved, or nothing of this span was deleted.
		known.counted = known.counted && (known.head == w.head || known.head.isIntact(s) && w.head.isIntact(s))
		if w.tryCountFrom(known) {
			return known
		}
	}
	sum, remember := &summary{counted: true, head: w.head}, true
	if s.size == fanout {
		remember = w.readLeaf(s, sum)
	} else {
		for child := (span{s.from, s.size / fanout}); child.from < s.end(); child.from += child.size {
			part := w.visit(child)
			for i := range part.origins {
				sum.add(&part.origins[i])
			}
			sum.counted = sum.counted && part.counted
		}
	}
	if whole && remember && w.err == nil {
		w.spans[s] = sum
	}
	return sum
}

// tryCountFrom counts from a summary, and reports whether that is possible: no selection may begin within the span, or
// need counts that the summary lacks.
func (w *countWalk) tryCountFrom(sum *summary) bool {
	for i := range sum.origins {
		o := &sum.origins[i]
		for k := range w.selections {
			if s := &w.selections[k]; s.matches(o.origin, o.newest) && (!sum.counted || !s.matches(o.origin, o.oldest)) {
				return false
			}
		}
	}
	for i := range sum.origins {
		w.count(&sum.origins[i])
	}
	return true
}

func (w *countWalk) count(o *originSummary) {
	for i := range w.selections {
		switch s := &w.selections[i]; {
		case !s.matches(o.origin, o.oldest):
		case s.ByGroup:
			w.counts[i] += o.messages[s.Group]
		default:
			for _, n := range o.messages {
				w.counts[i] += n
			}
		}
	}
}

// readLeaf counts the batches of a leaf and adds them to its summary.
func (w *countWalk) readLeaf(s span, sum *summary) (worthCaching bool) {
	from, messages, bytes := max(s.from, w.next), uint32(0), 0
	w.next = w.end
	w.err = w.Log.Each(w.reader, from, func(b *Batch) bool {
		if b.Number >= s.end() {
			w.next = b.Number
			return false
		}
		if !b.Stamp.Less(w.Truncated) {
			messages, bytes = messages+b.End()-b.First, bytes+len(b.Data)
			o := w.summarize(b)
			w.count(&o)
			sum.add(&o)
		}
		return true
	})
	return messages >= minCachedMessages || bytes >= minCachedBytes
}

// summarize counts the messages of a batch, or of one fragment if deleting some of its messages has divided it. It decodes a large,
// undivided batch only once.
func (c *Counter) summarize(b *Batch) originSummary {
	if known := c.spans[span{b.Number, 1}]; known != nil && !b.divided {
		return known.origins[0]
	}
	o, r, m := summaryOf(b.Stamp), codec.ReadMessages(b.Data), codec.Message{}
	if !c.countsGroups {
		o.messages[0] = int64(r.Unread)
		return o
	}
	worthCaching := r.Unread >= minCachedMessages
	for r.Next(&m) {
		o.messages[KeyGroup(m.Key)]++
	}
	if worthCaching && !b.divided {
		c.spans[span{b.Number, 1}] = &summary{origins: []originSummary{o}}
	}
	return o
}
