package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// A continuous backup consists of snapshots of the store and a log of its writes, which a Shipper uploads in numbered segments. A
// restore loads a snapshot and replays the log. Each run of a Shipper begins a new unbroken sequence of segments, a generation, which
// by itself cannot be restored until it has a snapshot. That would leave a gap after every restart.
//
// So after a clean restart the Shipper uploads a link, an object whose name says "generation B continues where A ended". A restore can
// then replay both logs onto A's snapshot.

// Handoff records where a generation ended with all writes uploaded. Close returns it, and the next Shipper's Resume links to it.
type Handoff struct {
	Version    int       `json:"version"`
	Generation uint64    `json:"generation"`
	Segments   int64     `json:"segments"`
	UntilMs    int64     `json:"untilMs"`
	Store      StoreInfo `json:"store"`
}

const handoffVersion = 1

// Close refuses further writes and uploads the remaining ones. Call it after Run has returned. The Handoff is nil if any write
// is missing from the log.
func (s *Shipper) Close(ctx context.Context) (*Handoff, error) {
	r := s.recorder
	r.applying.Lock()
	r.closed = true
	r.applying.Unlock()
	err := s.flush(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	next := r.open
	if r.open = nil; err != nil || next == nil {
		return nil, err
	}
	return &Handoff{handoffVersion, next.generation.id, next.number, next.untilMs, s.cfg.Store}, nil
}

// Resume links the log to that of an earlier shipper. The caller must know that nothing was written since the Handoff, and calls
// it before Run. The generation is a new one, so that copies of a store that resume from one Handoff never mix their segments.
func (s *Shipper) Resume(from Handoff) (resumed bool) {
	r, nowMs := s.cfg.Repository, s.cfg.Env.Clock.WallMs()
	if r == nil || from.Version != handoffVersion || from.Store != s.cfg.Store || nowMs <= from.UntilMs-clockToleranceMs {
		return false
	}
	g := &generation{id: s.cfg.Env.Rand.Uint64()}
	name := r.prefix(logFolder) + fmt.Sprintf(linkPattern, g.id, from.Generation, from.Segments)
	data, err := r.encode(name, nil, nil, nil)
	if err != nil {
		return false
	}
	s.enqueue(sealedSegment{generation: g, name: name, data: data})
	s.recorder.open = &openSegment{generation: g, untilMs: max(nowMs, from.UntilMs+1)}
	s.recorder.startJournal(g, s.recorder.open.untilMs, journalLog{Generation: from.Generation, Base: -from.Segments})
	signal(s.snapshotDue)
	return true
}

// linkPattern does not match segmentPattern, so older releases ignore links.
const linkPattern = "%016x-after-%016x-%d"

// link says that a generation begins with the state in which another one has ended. Its content is that of an empty segment.
type link struct {
	Object
	generation uint64
	after      segmentID // one past the last segment of the other generation
	stale      bool      // a third generation ran in between, so the link comes from an old copy of the store
}

// resolveLinks fills in c.starts, the states from which a restore can replay the log. It skips
// stale links, and those whose predecessor cannot be restored to its end.
func (c *catalog) resolveLinks() {
	c.starts = slices.Clone(c.snapshots)
	stopMs := func(l link) int64 { return c.segments[segmentID{l.after.generation, l.after.number - 1}].untilMs }
	slices.SortFunc(c.links, func(a, b link) int { return cmp.Compare(stopMs(a), stopMs(b)) })
	spans := c.logSpans()
	for i, l := range c.links {
		first, found := c.segments[segmentID{l.generation, 0}]
		index := c.lastStart(l.after.generation)
		c.links[i].stale = stopMs(l) > 0 && spans.overlap(stopMs(l), first.untilMs)
		if !found || index < 0 || c.links[i].stale {
			continue
		}
		parent := c.starts[index]
		segments, endMs := c.segmentsAfter(parent, endOfTime)
		if len(segments) > 0 && parent.next.number+int64(len(segments)) == l.after.number {
			c.starts = slices.Insert(c.starts, index+1, snapshotEntry{Object: l.Object, next: segmentID{l.generation, 0}, timeMs: endMs + 1, parent: &parent})
		}
	}
}

// lastStart returns the index in c.starts of the latest starting point in a generation, or -1.
func (c *catalog) lastStart(generation uint64) (index int) {
	for i, s := range slices.Backward(c.starts) {
		if s.next.generation == generation {
			return i
		}
	}
	return -1
}

// logSpans has the times of the first and the last segment of each generation.
type logSpans map[uint64]struct{ firstMs, lastMs int64 }

func (c *catalog) logSpans() logSpans {
	spans := logSpans{}
	for id, s := range c.segments {
		span := spans[id.generation]
		span.firstMs, span.lastMs = min(cmp.Or(span.firstMs, s.untilMs), s.untilMs), max(span.lastMs, s.untilMs)
		spans[id.generation] = span
	}
	return spans
}

func (spans logSpans) overlap(afterMs, beforeMs int64) bool {
	for _, span := range spans {
		if span.lastMs > afterMs && span.firstMs < beforeMs {
			return true
		}
	}
	return false
}

// restoreChain returns the snapshot on which the starting point s is based, and the segments and links that lead from there to wantMs.
func (c *catalog) restoreChain(s snapshotEntry, wantMs int64) (snapshot snapshotEntry, log []Object) {
	if s.parent != nil {
		s.timeMs-- // a recovered batch can have the time at which the parent ends
	}
	own, _ := c.segmentsAfter(s, wantMs)
	if s.parent == nil {
		return s, own
	}
	snapshot, log = c.restoreChain(*s.parent, endOfTime)
	return snapshot, append(append(log, s.Object), own...)
}

// lastSuccessor follows the chain of links from a starting point until it ends or forks.
func (c *catalog) lastSuccessor(s snapshotEntry) snapshotEntry {
	successors := map[string][]snapshotEntry{}
	for _, next := range c.starts {
		if next.parent != nil {
			successors[next.parent.Name] = append(successors[next.parent.Name], next)
		}
	}
	for len(successors[s.Name]) == 1 {
		s = successors[s.Name][0]
	}
	return s
}

// neededByLinks names the objects that are needed to restore the given generations by way of their links.
func (c *catalog) neededByLinks(generations map[uint64]bool) map[string]bool {
	needed := map[string]bool{}
	for _, s := range slices.Backward(c.starts) {
		if s.parent == nil || !generations[s.next.generation] || needed[s.Name] {
			continue
		}
		snapshot, log := c.restoreChain(s, endOfTime)
		for _, o := range append(log, snapshot.Object) {
			needed[o.Name] = true
		}
	}
	return needed
}
