package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// For point-in-time recovery, a location uploads snapshots of its store to a bucket, and a log of its write batches in numbered segments. An
// unbroken sequence of segments is a generation, and a restart begins a new one. Usually a link object says "generation B
// continues where A ended", so B can be restored before it has its own snapshot. This file works out from the objects' names which
// times can be restored.

// segmentID identifies a segment, one uploaded object of the backup's write log.
type segmentID struct {
	generation uint64
	number     int64
}

func (id segmentID) generationName() string { return fmt.Sprintf("%016x", id.generation) }

type segmentEntry struct {
	Object
	untilMs int64 // this segment and its predecessors contain all batches before this time
}

// snapshotEntry is a starting point from which a restore can replay the log: a snapshot or a link.
type snapshotEntry struct {
	Object
	serial int64     // orders snapshots even if a clock was set back
	next   segmentID // the segment with the first batch after the snapshot
	timeMs int64
	// parent is set if the object is a link. The state is then the one at the end of the parent's log.
	parent *snapshotEntry
}

const (
	snapshotPattern = "%010d-%016x-%d-%d"
	segmentPattern  = "%016x-%012d-%d"
)

// catalog is the index of one location's backup, parsed from the names of its objects.
type catalog struct {
	snapshots []snapshotEntry // by serial
	segments  map[segmentID]segmentEntry
	links     []link
	starts    []snapshotEntry // the snapshots, and each usable link after its parent
}

// Locations lists the locations that have a snapshot in a bucket, and their further replica sets as LOCATION.SET.
func Locations(ctx context.Context, b Bucket) (names []string, err error) {
	objects, err := b.List(ctx, snapshotFolder)
	for _, o := range objects {
		if name, file, _ := strings.Cut(strings.TrimPrefix(o.Name, snapshotFolder), "/"); file != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (r *Repository) snapshots(ctx context.Context) (all []snapshotEntry, err error) {
	prefix := r.prefix(snapshotFolder)
	objects, err := r.Bucket.List(ctx, prefix)
	for _, o := range objects {
		s := snapshotEntry{Object: o}
		if _, err := fmt.Sscanf(o.Name[len(prefix):], snapshotPattern+"\n", &s.serial, &s.next.generation, &s.next.number, &s.timeMs); err == nil {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b snapshotEntry) int {
		return cmp.Or(cmp.Compare(a.serial, b.serial), cmp.Compare(a.timeMs, b.timeMs))
	})
	return all, err
}

func (r *Repository) catalog(ctx context.Context) (*catalog, error) {
	prefix := r.prefix(logFolder)
	objects, err := r.Bucket.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	c := parseLog(prefix, objects)
	if c.snapshots, err = r.snapshots(ctx); err == nil && len(c.snapshots) == 0 {
		err = fmt.Errorf("there is no complete snapshot of the location %s", r.Location)
	}
	c.resolveLinks()
	return c, err
}

// parseLog returns a catalog of the segments and links among the objects.
func parseLog(prefix string, objects []Object) *catalog {
	c := &catalog{segments: map[segmentID]segmentEntry{}}
	for _, o := range objects {
		id, s, l := segmentID{}, segmentEntry{Object: o}, link{Object: o}
		if _, err := fmt.Sscanf(o.Name[len(prefix):], segmentPattern+"\n", &id.generation, &id.number, &s.untilMs); err == nil {
			c.segments[id] = s
		} else if _, err := fmt.Sscanf(o.Name[len(prefix):], linkPattern+"\n", &l.generation, &l.after.generation, &l.after.number); err == nil {
			c.links = append(c.links, l)
		}
	}
	return c
}

// segmentsAfter returns the unbroken run of segments after a snapshot, up to the one that covers wantMs, and the time that they reach.
func (c *catalog) segmentsAfter(s snapshotEntry, wantMs int64) (segments []Object, endMs int64) {
	endMs = s.timeMs
	for id := s.next; endMs < wantMs; id.number++ {
		segment, found := c.segments[id]
		if !found {
			break
		}
		segments, endMs = append(segments, segment.Object), max(endMs, segment.untilMs)
	}
	return segments, endMs
}

// Range is a span of time that can be restored, both ends included.
type Range struct {
	From       time.Time `json:"from"`
	To         time.Time `json:"to"`
	Generation string    `json:"generation"`
	Set        string    `json:"set,omitempty"` // filled in by a caller that lists several replica sets
}

// FormatTime formats a time in the form that a restore accepts.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

func (r Range) String() string {
	return fmt.Sprintf("%s to %s (generation %s)", FormatTime(r.From), FormatTime(r.To), r.Generation)
}

func (c *catalog) ranges() (all []Range) {
	reached := map[uint64]int64{} // by generation, the first segment that no earlier range has
	for _, s := range c.starts {
		if s.next.number < reached[s.next.generation] {
			continue
		}
		segments, endMs := c.segmentsAfter(s, endOfTime)
		reached[s.next.generation] = s.next.number + int64(len(segments))
		all = append(all, Range{time.UnixMilli(s.timeMs).UTC(), time.UnixMilli(endMs).UTC(), s.next.generationName(), ""})
	}
	return all
}

// coverage lists the ranges for an error message.
func (c *catalog) coverage() string {
	var texts []string
	for _, r := range c.ranges() {
		texts = append(texts, r.String())
	}
	return "it covers " + strings.Join(texts, ", ")
}

// Ranges lists the restorable time ranges, using only the names of the objects.
func (r *Repository) Ranges(ctx context.Context) ([]Range, error) {
	c, err := r.catalog(ctx)
	if err != nil {
		return nil, err
	}
	return c.ranges(), nil
}
