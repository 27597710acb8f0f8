package fabric

import (
	"cmp"
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Search indexes are built and merged in rounds. A round is computed from a snapshot while commits go on, and takes the sequencing lock
// only to store its result. A Core without a Fabric computes them in Upkeep.

const (
	minMergeEntries  = 512 // pending entries that are merged at the next upkeep
	maxMergeInterval = time.Second
	maxBuildWorkers  = 3 // each adds a segment to the batch of a round
)

// invalidate discards the rounds that were computed from the stored state of an index.
func (s *searchIndexes) invalidate(index uint32) {
	s.epochs[index]++
	s.inOpenGroup = true
}

// store adds a round to the open group.
func (s *searchIndexes) store(x searchindex.Index, r *searchindex.Round) error {
	c := s.core
	s.invalidate(x.Number)
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(), Puts: r.Puts, Deletes: r.Deletes}
	if r.Built {
		return c.breaks(c.filled(x.Collection, x.Index, &work))
	}
	if !x.Ready {
		c.filling[x.Number] = filling{documents: r.Documents}
	}
	return c.breaks(c.quietly(&work))
}

func hasWork(r *searchindex.Round) bool { return r.Built || len(r.Puts)+len(r.Deletes) > 0 }

// upkeep is the step of Core.Upkeep.
func (s *searchIndexes) upkeep(int64) (more bool, err error) {
	if s.core.promises.fabric != nil {
		return false, nil
	}
	// Small thresholds give the simulator pending entries, merges and builds in several rounds.
	_, err = s.mergeInOrder(searchindex.Task{MinPending: 8, ScanLimit: s.core.buildRound})
	return s.inOpenGroup, err
}

// mergeInOrder does a round for each index under the sequencing lock.
func (s *searchIndexes) mergeInOrder(task searchindex.Task) (more bool, err error) {
	c := s.core
	indexes := s.list(c.schema)
	if s.inOpenGroup || len(c.openLog) > 0 {
		return len(indexes) > 0, nil
	}
	for _, x := range indexes {
		r, err := x.Plan(c.db, task)
		if err == nil && hasWork(r) {
			err = s.store(x, r)
		}
		if err != nil {
			return false, err
		}
		more = more || r.More
	}
	return more, nil
}

// searchMerger runs the rounds of a Fabric. It has a goroutine of its own while there is work, because a round would delay other upkeep.
type searchMerger struct {
	fabric  *Fabric
	turn    semaphore // of one; concurrent rounds would only invalidate each other
	running atomic.Bool
	purging atomic.Uint32 // the number of an index that passes leave alone, because new deletions would prolong its purge

	// These belong to the goroutine that has set running.
	mergedAt time.Duration // when all entries were last due
	clean    searchState   // in which nothing was left to do
	failures upkeepFailures
}

// searchState changes whenever a search index may have new work.
type searchState struct {
	schema *schema.Schema
	serial uint64
}

func (m *searchMerger) state() (indexes []searchindex.Index, s searchState, err error) {
	m.fabric.pipeline.betweenGroups(func(c *Core) {
		indexes, s, err = c.search.list(c.schema), searchState{c.schema, c.seq.Serial()}, c.usable()
	})
	return indexes, s, cmp.Or(err, m.fabric.Failure())
}

// start begins a pass over the indexes in the background, unless one is running.
func (m *searchMerger) start(ctx context.Context) {
	f := m.fabric
	if len(f.Core().search.list(f.Schema())) == 0 || m.running.Swap(true) {
		return
	}
	f.upkeep.Go(func() {
		defer m.running.Store(false)
		defer f.Admission.searchThrottle.Release()
		for least := minMergeEntries; least > 0 && m.turn.acquire(ctx); m.turn.release() {
			least = m.pass(ctx, least)
		}
	})
}

// pass does a round for each index. It returns how many pending entries are worth a round in the next pass, or 0 if none is needed.
func (m *searchMerger) pass(ctx context.Context, least int) (next int) {
	indexes, state, err := m.state()
	if err != nil || state == m.clean {
		return 0
	}
	if now := m.fabric.cfg.Env.Clock.Monotonic(); now-m.mergedAt >= maxMergeInterval || m.fabric.pipeline.idle() {
		least, m.mergedAt = 1, now
	}
	var behind []uint32
	merged, more, backlog := math.MaxInt, false, 0
	for _, x := range indexes {
		if m.purging.Load() == x.Number {
			backlog = max(backlog, 1)
			continue
		}
		r, err := m.round(ctx, x, searchindex.Task{MinPending: least})
		if errors.Is(err, kv.ErrCorrupt) { // the fabric goes on, so that the index can be dropped
			m.failures.report(ctx, "merging the index "+x.Collection.Name+"/"+x.Name+", which must be dropped and created again", err)
			continue
		} else if err != nil {
			return 0 // the fabric has stopped
		}
		if more, backlog = more || r.More, max(backlog, r.Backlog); r.IsBehind() {
			behind, merged = append(behind, x.Collection.Number), min(merged, r.Merged)
		}
		if r.Merged > 0 && r.Backlog > 0 {
			next = 1
		}
	}
	m.fabric.Admission.searchThrottle.Compacted(slices.Compact(behind), merged)
	if more {
		return cmp.Or(next, 16*minMergeEntries) // chasing each new entry would write tiny segments
	}
	if backlog == 0 {
		m.clean = state
	}
	return 0
}

// round does one round for an index. The caller has the turn.
func (m *searchMerger) round(ctx context.Context, x searchindex.Index, task searchindex.Task) (*searchindex.Round, error) {
	p, collection, index := m.fabric.pipeline, x.Collection.Number, x.Number
	var planned *Core
	var epoch uint64
	var snapshot kv.Snapshot
	err, exists := cmp.Or(ctx.Err(), m.fabric.Failure()), false
	p.betweenGroups(func(c *Core) {
		x, exists = c.search.find(c.schema, collection, index)
		if err = cmp.Or(err, c.usable(), p.gate.closed()); exists && err == nil {
			planned, epoch, snapshot = c, c.search.epochs[index], c.db.Snapshot()
		}
	})
	if planned == nil {
		return &searchindex.Round{}, err
	}
	task.ScanLimit, task.Workers = m.fabric.cfg.Options.BuildRound, min(maxBuildWorkers, runtime.GOMAXPROCS(0)-1)
	r, err := x.Plan(snapshot, task)
	if err = errors.Join(err, snapshot.Close()); err != nil {
		if !errors.Is(err, kv.ErrCorrupt) {
			p.fail(err)
		}
		return nil, err
	}
	if !hasWork(r) {
		return r, nil
	}
	closed := p.group(func(c *Core, _ int64) []ack {
		if x, exists = c.search.find(c.schema, collection, index); !exists || c != planned || c.search.epochs[index] != epoch || c.usable() != nil {
			r.More = true
		} else if err = c.search.store(x, r); err != nil {
			p.fail(err)
		}
		return nil
	})
	return r, cmp.Or(err, closed)
}

// roundInTurn is round for a caller that waits for the result.
func (m *searchMerger) roundInTurn(ctx context.Context, x searchindex.Index, task searchindex.Task) (more bool, err error) {
	if !m.turn.acquire(ctx) {
		return false, ctx.Err()
	}
	defer m.turn.release()
	r, err := m.round(ctx, x, task)
	return err == nil && r.More, err
}

// complete merges the entries that are pending now.
func (m *searchMerger) complete(ctx context.Context, purge bool) error {
	indexes, state, err := m.state()
	for _, x := range indexes {
		for more := err == nil; more; {
			if purge {
				m.purging.Store(x.Number)
			}
			more, err = m.roundInTurn(ctx, x, searchindex.Task{Through: state.serial, Purge: purge})
		}
		m.purging.CompareAndSwap(x.Number, 0)
	}
	return err
}

// MergeSearch merges the pending entries of all search indexes now, as upkeep does within seconds.
func (f *Fabric) MergeSearch(ctx context.Context) error { return f.merger.complete(ctx, false) }

// SearchBacklog counts the pending entries of all search indexes, up to 100,000 for each.
func (f *Fabric) SearchBacklog() (sum int, err error) {
	c := f.Core()
	for _, x := range c.search.list(f.Schema()) {
		n, err := x.Pending(c.db, 100_000)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
