package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A continuous backup consists of periodic snapshots of the key-value store and a log of its writes, as in WAL archiving. The log is
// uploaded in segments to a repository in an object store. A restore loads a snapshot and replays the segments after it.

// Config describes the backups of a store.
type Config struct {
	DB    kv.DB
	Store StoreInfo
	Env   env.Env
	Log   *slog.Logger
	// CheckSnapshot is called after a snapshot has been read completely. An error discards the snapshot.
	CheckSnapshot func(state kv.Reader) error
	// OnSnapshot receives the time of each complete snapshot.
	OnSnapshot func(timeMs int64)
	// SaveGapStart persists the time since which the shipper has been waiting for its first complete snapshot, and 0 once it has one.
	// GapStartMs is what an earlier shipper has stored, so that the lag keeps growing across restarts.
	SaveGapStart func(timeMs int64)
	GapStartMs   int64
	// Session identifies this opening of the store to the next shipper's Recover. If it is empty, the shipper keeps no journal.
	Session string

	// Repository receives the log and the scheduled snapshots. If it is nil, there are only snapshots on request.
	Repository       *Repository
	LogInterval      time.Duration
	SnapshotInterval time.Duration
	Retention        time.Duration
	BufferBytes      int64
}

// Shipper sends the snapshots and the log of a store to a repository. Its recorder wraps the store and copies each write batch
// into the open segment of that log. A generation is an unbroken sequence of segments. If batches are lost from the log, a new
// generation begins, which needs a new snapshot before it can be restored.
type Shipper struct {
	cfg          Config
	recorder     *recorder
	snapshotLock chan struct{} // a semaphore, held during a snapshot or pruning
	snapshotDue  chan struct{}
	queued       chan struct{}
	coveredMs    atomic.Int64 // the newest time that can be restored; at first, when the wait for a snapshot began
	failing      atomic.Bool  // the last upload of a segment has failed
	spare        []byte       // memory for the next segment
	scratch      []byte       // memory for its compression
	recovery     *recovery    // uploaded before the queue; nil when that is done

	failures       atomic.Int64 // see Health
	archivedChunks atomic.Int64
	keepsVersions  atomic.Bool

	mu           waitlock.Mutex
	queue        []sealedSegment
	uploadBuffer []byte // memory of an uploaded segment, for the encryption of the next
}

type sealedSegment struct {
	generation *generation
	name       string
	data       []byte
	untilMs    int64
	count      int64 // of the generation's segments up to this one
}

// size estimates the memory of a segment in the queue.
func (s sealedSegment) size() int64 { return int64(len(s.data) + len(s.name) + 64) }

// NewShipper returns a shipper that records nothing until Resume, Recover or Run is called.
func NewShipper(cfg Config) *Shipper {
	s := &Shipper{cfg: cfg, snapshotLock: make(chan struct{}, 1), snapshotDue: make(chan struct{}, 1), queued: make(chan struct{}, 1)}
	s.recorder = &recorder{DB: cfg.DB, env: cfg.Env, maxBuffered: cfg.BufferBytes, cutDue: make(chan struct{}, 1), bypassed: cfg.Repository == nil}
	s.recorder.session, s.recorder.store, s.recorder.repository = cfg.Session, cfg.Store, cfg.Repository
	s.recorder.buffers.New = func() any { return new([]byte) }
	nowMs := cfg.Env.Clock.WallMs()
	s.coveredMs.Store(min(cmp.Or(cfg.GapStartMs, nowMs), nowMs))
	return s
}

// DB returns the store through which all writes must go.
func (s *Shipper) DB() kv.DB {
	if s.cfg.Repository == nil {
		return s.cfg.DB
	}
	return s.recorder
}

// Lag is the age of the newest state that can be restored. Before the first snapshot it is the time spent waiting for one; see
// Config.SaveGapStart.
func (s *Shipper) Lag() time.Duration {
	return time.Duration(max(s.cfg.Env.Clock.WallMs()-s.coveredMs.Load(), 0)) * time.Millisecond
}

// Buffered returns the bytes that wait for the object store.
func (s *Shipper) Buffered() int64 { return s.recorder.buffered.Load() }

// Health reports the problems of a backup that its lag does not show.
type Health struct {
	Failures       int64 // consecutive scheduled snapshots that failed, or whose pruning did
	ArchivedChunks int64 // found archived, and uploaded again, by the last snapshot
	KeepsVersions  bool  // the bucket keeps what pruning deletes
}

// Health returns the findings of the latest snapshots.
func (s *Shipper) Health() Health {
	return Health{s.failures.Load(), s.archivedChunks.Load(), s.keepsVersions.Load()}
}

// Run ships until the context ends. It returns at once without a repository.
func (s *Shipper) Run(ctx context.Context) {
	if s.cfg.Repository == nil {
		return
	}
	s.cfg.SaveGapStart(s.coveredMs.Load())
	s.scratch = make([]byte, 2*segmentBytes)
	var loops sync.WaitGroup
	loops.Go(func() { s.uploadLoop(ctx) })
	loops.Go(func() { s.snapshotLoop(ctx) })
	for s.await(ctx, s.recorder.cutDue, s.cfg.LogInterval) {
		s.seal()
		signal(s.queued)
	}
	loops.Wait()
}

// flush ships the last writes. It does not wait for an object store that is known to fail.
func (s *Shipper) flush(ctx context.Context) error {
	if s.failing.Load() {
		return errors.New("uploads to the object store are failing")
	}
	s.seal()
	return s.drain(ctx)
}

// await waits for a signal or a timeout. It returns false if the context has ended.
func (s *Shipper) await(ctx context.Context, wake <-chan struct{}, timeout time.Duration) bool {
	timer := s.cfg.Env.Clock.Timer(timeout)
	defer timer.Stop()
	select {
	case <-wake:
	case <-timer.C():
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// seal queues the open segment. An empty one is shipped too: it proves that nothing was written in its time.
func (s *Shipper) seal() {
	open := s.recorder.cut(s.spare)
	if open == nil {
		return
	}
	if s.spare = nil; cap(open.data) <= 4*segmentBytes {
		s.spare = open.data
	}
	s.recorder.buffered.Add(-int64(len(open.data)))
	r := s.cfg.Repository
	name := r.prefix(logFolder) + fmt.Sprintf(segmentPattern, open.generation.id, open.number, open.untilMs)
	s.mu.Lock()
	out := s.uploadBuffer
	s.uploadBuffer = nil
	s.mu.Unlock()
	data, err := r.encode(name, open.data, s.scratch, out)
	if err != nil {
		s.recorder.abandonGeneration()
	} else if open.untilMs > 0 { // otherwise none of it is durable
		s.enqueue(sealedSegment{open.generation, name, data, open.untilMs, open.number + 1})
	}
	if cause := errors.Join(open.endReason, err); cause != nil {
		s.cfg.Log.Warn("the backup has a gap from now until its next snapshot, which begins as soon as possible", "cause", cause)
	}
}

func (s *Shipper) enqueue(sealed sealedSegment) {
	s.recorder.buffered.Add(sealed.size())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, sealed)
}

// drain uploads the queue in order, so that the log in the bucket never has a hole.
func (s *Shipper) drain(ctx context.Context) error {
	if err := s.finishRecovery(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.queue) > 0 {
		next := s.queue[0]
		s.mu.Unlock()
		err := s.cfg.Repository.Bucket.Put(ctx, next.name, next.data)
		s.mu.Lock()
		if err != nil {
			return err
		}
		s.queue[0], s.queue = sealedSegment{}, s.queue[1:]
		if len(s.queue) == 0 && cap(next.data) <= 2*segmentBytes { // a backlog must not hold more memory than it counts
			s.uploadBuffer = next.data
		}
		s.failing.Store(false)
		s.recorder.buffered.Add(-next.size())
		next.generation.shippedMs.Store(next.untilMs)
		next.generation.uploaded.Store(next.count)
		s.updateCoverage(next.generation)
	}
	return nil
}

func (s *Shipper) updateCoverage(g *generation) {
	if snapshotMs := g.snapshotMs.Load(); snapshotMs > 0 {
		s.coveredMs.Store(max(snapshotMs, g.shippedMs.Load()))
	}
}

func (s *Shipper) uploadLoop(ctx context.Context) {
	retry := backoff.Policy{Min: time.Second, Max: 15 * time.Second}
	for failures := 0; ctx.Err() == nil; {
		if err := s.drain(ctx); err == nil {
			if failures = 0; s.recorder.beginGeneration() {
				signal(s.snapshotDue)
			}
			s.await(ctx, s.queued, s.cfg.LogInterval)
		} else if ctx.Err() == nil {
			failures++
			s.failing.Store(true)
			s.cfg.Log.Warn("the log cannot be shipped to the backup; the location tries again", "error", err)
			s.await(ctx, nil, retry.Delay(failures))
		}
	}
}

// snapshotLoop uploads the scheduled snapshots and prunes expired backups. Each attempt takes a new store snapshot, because
// holding one through an outage would keep deleted data on disk.
func (s *Shipper) snapshotLoop(ctx context.Context) {
	retry, clock := backoff.Policy{Min: time.Second, Max: time.Minute}, s.cfg.Env.Clock
	for failures, wait := 0, s.cfg.SnapshotInterval; s.await(ctx, s.snapshotDue, wait); {
		began := clock.Monotonic()
		err := s.Exclusive(ctx, func() error {
			if err := s.snapshot(ctx, s.cfg.Repository, false); err != nil {
				return err
			}
			if err := s.cfg.Repository.prune(ctx, clock.WallMs(), s.cfg.Retention); err == nil {
				s.failures.Store(0)
			} else if ctx.Err() == nil {
				s.failures.Add(1)
				s.cfg.Log.Warn("cannot delete expired backups; retrying after the next snapshot", "error", err)
			}
			return nil
		})
		if err == nil {
			failures, wait = 0, max(s.cfg.SnapshotInterval-(clock.Monotonic()-began), 0)
		} else if ctx.Err() == nil {
			failures++
			s.failures.Add(1)
			wait = retry.Delay(failures)
			s.cfg.Log.Warn("the snapshot for the backup has failed; the location tries again", "error", err)
		}
	}
}

// Exclusive runs work while no snapshot is being read.
func (s *Shipper) Exclusive(ctx context.Context, work func() error) error {
	select {
	case s.snapshotLock <- struct{}{}: // a free lock wins over an ended context
	default:
		select {
		case s.snapshotLock <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func() { <-s.snapshotLock }()
	return work()
}

// Snapshot writes a snapshot to any repository now. It reads back all of its chunks, and replaces damaged ones.
func (s *Shipper) Snapshot(ctx context.Context, to *Repository) error {
	return s.Exclusive(ctx, func() error { return s.snapshot(ctx, to, true) })
}

func (s *Shipper) checkVersioning(ctx context.Context) {
	checker, ok := s.cfg.Repository.Bucket.(VersioningChecker)
	if !ok {
		return
	}
	advice, err := checker.CheckVersioning(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		s.cfg.Log.Warn("cannot tell whether the backup's bucket is versioned; retrying after the next snapshot", "error", err)
		return
	}
	if s.keepsVersions.Store(advice != ""); advice != "" {
		s.cfg.Log.Warn("the backup's bucket is versioned, so it keeps what the retention deletes, erased data subjects included", "advice", advice)
	}
}

const progressInterval = 30 * time.Second

func (s *Shipper) snapshot(ctx context.Context, to *Repository, rereadAll bool) error {
	p, err := s.recorder.capturePosition()
	if err != nil {
		return err
	}
	signal(s.recorder.cutDue) // so that the log reaches the snapshot
	var scanned, uploaded int64
	logged := s.cfg.Env.Clock.Monotonic()
	w := snapshotWriter{repository: to, rereadAll: rereadAll, check: s.cfg.CheckSnapshot, progress: func(moreScanned, moreUploaded int64) {
		scanned, uploaded = scanned+moreScanned, uploaded+moreUploaded
		if now := s.cfg.Env.Clock.Monotonic(); now-logged >= progressInterval {
			logged = now
			s.cfg.Log.Info("a snapshot for the backup is running", "readBytes", scanned, "uploadedBytes", uploaded)
		}
	}}
	if err := errors.Join(w.write(ctx, p, s.cfg.Store), p.state.Close()); err != nil {
		return err
	}
	if to == s.cfg.Repository {
		p.generation.snapshotMs.Store(p.timeMs)
		s.updateCoverage(p.generation)
		s.cfg.SaveGapStart(0)
		s.archivedChunks.Store(w.archived.Load())
		s.checkVersioning(ctx)
	}
	if archived := w.archived.Load(); archived > 0 {
		s.cfg.Log.Warn("chunks of the backup were archived and have been uploaded again; earlier times may not be restorable: "+
			"let no lifecycle rule archive objects under the backup's path", "chunks", archived)
	}
	s.cfg.Log.Info("a snapshot for the backup is complete", "readBytes", scanned, "uploadedBytes", uploaded)
	s.cfg.OnSnapshot(p.timeMs)
	return nil
}
