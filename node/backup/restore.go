package backup

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/store/kv"
)

// A backup holds snapshots of a location's store, and a log of its writes in numbered segments. A restore loads a snapshot and replays
// the log up to the chosen time. An unbroken sequence of segments is a generation, and a restart begins a new one. Usually
// a link object says "generation B continues where A ended", so a replay can cross from A to B.

const endOfTime = math.MaxInt64

// Point selects the point in time to restore.
type Point struct {
	// Time selects the state with all writes before it. Nil selects the newest state that can be restored.
	Time *time.Time
	// Generation is needed only where the time ranges of two generations overlap.
	Generation string
}

// Plan lists what a restore reads: a snapshot, and the log segments with the writes that followed it.
type Plan struct {
	Time  time.Time
	Store StoreInfo
	// LaterLog warns that a restore of the newest state (the zero Point) may miss writes: it is the end time of another generation's log
	// that appears newer. It is zero if there is none.
	LaterLog time.Time

	repository *Repository
	manifest   manifest
	segments   []Object
	beforeMs   int64
}

// Plan finds the snapshot and the log segments that restore the given point.
func (r *Repository) Plan(ctx context.Context, at Point) (*Plan, error) {
	c, err := r.catalog(ctx)
	if err != nil {
		return nil, err
	}
	p := &Plan{repository: r, beforeMs: endOfTime}
	if at == (Point{}) {
		if at.Generation, p.LaterLog, err = c.currentGeneration(); err != nil {
			return nil, err
		}
	}
	timeMs, what := c.newestTimeMs(at.Generation), "its newest writes, of "
	if at.Time != nil {
		timeMs, p.beforeMs, what = at.Time.UnixMilli(), at.Time.UnixMilli(), ""
	}
	p.Time = time.UnixMilli(timeMs).UTC()
	bases := c.bases(timeMs, at.Generation)
	switch {
	case len(bases) == 0 && at.Generation != "" && (at.Time != nil || timeMs == 0):
		return nil, fmt.Errorf("%w that state in generation %q: %s", ErrNotCovered, at.Generation, c.coverage())
	case len(bases) == 0:
		return nil, fmt.Errorf("%w %s%s: %s; choose one of these times with --at", ErrNotCovered, what, FormatTime(p.Time), c.coverage())
	case len(bases) > 1:
		return nil, c.ambiguityError()
	}
	var snapshot snapshotEntry
	snapshot, p.segments = c.restoreChain(bases[0], p.beforeMs)
	if p.manifest, err = r.manifest(ctx, snapshot); err != nil {
		return nil, err
	}
	p.Store = p.manifest.Store
	return p, nil
}

func (c *catalog) ambiguityError() error {
	return fmt.Errorf("the backup has several histories, because a clock was set back or two processes wrote to it: %s; choose one with --generation", c.coverage())
}

// currentGeneration returns the generation of the last snapshot, or the last one that continues it through links. laterLog is the end
// of any other log that seems newer. Upload times distinguish a concurrent writer, which is an error, from an earlier writer whose
// clock was ahead.
func (c *catalog) currentGeneration() (name string, laterLog time.Time, err error) {
	last := c.lastSuccessor(c.snapshots[len(c.snapshots)-1])
	name = last.next.generationName() // next is the first log segment after the snapshot or link
	endMs, firstUploadMs, lastUploadMs := c.newestTimeMs(name), last.Modified.UnixMilli(), last.Modified.UnixMilli()
	for id, s := range c.segments {
		if id.generation == last.next.generation {
			firstUploadMs, lastUploadMs = min(firstUploadMs, s.Modified.UnixMilli()), max(lastUploadMs, s.Modified.UnixMilli())
		}
	}
	hasSnapshot := map[uint64]bool{}
	for _, s := range c.snapshots {
		hasSnapshot[s.next.generation] = true
	}
	for id, s := range c.segments {
		switch until, uploadMs := time.UnixMilli(s.untilMs).UTC(), s.Modified.UnixMilli(); {
		case id.generation == last.next.generation:
		case hasSnapshot[id.generation] && s.untilMs >= endMs && uploadMs > firstUploadMs: // another process wrote concurrently
			return "", time.Time{}, c.ambiguityError()
		case (s.untilMs > endMs || uploadMs > lastUploadMs) && until.After(laterLog):
			laterLog = until
		}
	}
	return name, laterLog, nil
}

func (id segmentID) matches(generation string) bool {
	return generation == "" || generation == id.generationName()
}

// newestTimeMs returns the latest time that any object has, whether it can be restored or not.
func (c *catalog) newestTimeMs(generation string) (timeMs int64) {
	for _, s := range c.snapshots {
		if s.next.matches(generation) {
			timeMs = max(timeMs, s.timeMs)
		}
	}
	for id, s := range c.segments {
		if id.matches(generation) {
			timeMs = max(timeMs, s.untilMs)
		}
	}
	return timeMs
}

// bases returns the last snapshot or link up to timeMs, for each generation that covers that time.
func (c *catalog) bases(timeMs int64, generation string) (found []snapshotEntry) {
	tried := map[uint64]bool{}
	for _, s := range slices.Backward(c.starts) {
		if s.timeMs > timeMs || tried[s.next.generation] || !s.next.matches(generation) {
			continue
		}
		tried[s.next.generation] = true
		if _, endMs := c.segmentsAfter(s, timeMs); endMs >= timeMs {
			found = append(found, s)
		}
	}
	return found
}

// WithoutLog returns the plan for the keys and values of the snapshot alone.
func (p Plan) WithoutLog() *Plan {
	p.segments = nil
	return &p
}

// Restore writes the state into an empty store. After an error the store holds a part of it, and must be discarded.
func (p Plan) Restore(ctx context.Context, db kv.DB, filter Filter, progress func(done, total int64)) error {
	return p.replay(ctx, db, filter, nil, progress)
}

// objects lists what a restore reads, in order: the chunks that the filter includes, then the log.
func (p Plan) objects(filter Filter) (objects []Object) {
	for _, c := range p.manifest.Chunks {
		if filter.includes(c.First, c.Last) {
			objects = append(objects, Object{Name: c.Name, Size: c.Size})
		}
	}
	return append(objects, p.segments...)
}

// replay applies one batch for each object. With a cursor, it skips the objects before it, and stores it in each batch.
func (p Plan) replay(ctx context.Context, db kv.DB, filter Filter, at *cursor, progress func(done, total int64)) error {
	objects, index := p.objects(filter), 0
	if at != nil {
		index = at.objects
	}
	chunks, done, total := len(objects)-len(p.segments), int64(0), totalSize(objects[index:])
	read := func(ctx context.Context, o Object) ([]byte, error) { return p.repository.read(ctx, o.Name) }
	return parallelInOrder(ctx, slices.Values(objects[index:]), read, func(o Object, content []byte) (err error) {
		batch := db.NewBatch()
		switch {
		case index < chunks:
			err = replayOperations(batch, content, filter)
		case index > chunks:
			err = replaySegment(batch, content, p.beforeMs, filter)
		case p.manifest.Offset > len(content):
			err = errMalformed
		default: // the first log segment; the snapshot already has its writes before Offset
			err = replaySegment(batch, content[p.manifest.Offset:], p.beforeMs, filter)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", o.Name, err)
		}
		if at != nil {
			at.advance(o)
			batch.Set([]byte(cursorKey), []byte(at.String()))
		}
		pending, err := db.Apply(batch)
		index, done = index+1, done+o.Size
		progress(done, total)
		if err == nil && index == len(objects) {
			err = pending.Wait()
		}
		return err
	})
}

func totalSize(objects []Object) (total int64) {
	for _, o := range objects {
		total += o.Size
	}
	return total
}
