package audit

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/value"
)

// Bounds of the log.
const (
	Burst         = 1000             // the capacity of the token bucket that limits distinct refusals (status 401 or 403)
	Refill        = 10               // the tokens added to that bucket per minute
	maxQueued     = 10_000           // entries in memory
	maxBatch      = 256              // entries per commit
	retryDelay    = 5 * time.Second  // after a failed commit
	writeTimeout  = 10 * time.Second // per commit
	closeTimeout  = 2 * time.Second  // for the entries that are queued at Close
	msPerMinute   = int64(60_000)
	writeAttempts = 2 // the first attempt may have to create the collection
)

// Config holds the dependencies of a Log.
type Config struct {
	Clock     env.Clock
	Location  string
	Retention time.Duration // the retention of entries
	// LocationMs is the wall clock of the machine that writes the log, as far as this one knows it. It dates the entries of a Relay.
	LocationMs func() int64
	Random     func() uint64
	// System finds the fabric that has the log of a tenant.
	System func(tenant string) (*fabric.Fabric, error)
	// OnFailure is called when entries cannot be written or were lost.
	OnFailure func(lost uint64, err error)
}

// Counters are the metrics of a Log.
type Counters struct {
	Written, Lost uint64 // entries
	Failed        uint64 // failed commits
	Commits       uint64 // successful commits
}

// Log is the audit log of a location. It queues entries and commits them in the background to the system fabric of their
// tenant. Identical refusals within a minute become one entry with a count. It is safe for concurrent use.
type Log struct {
	cfg                   Config
	processID             string // makes the keys of this process unique
	written, failed, lost atomic.Uint64
	commits               atomic.Uint64
	// A location may be a Raft group of several machines. relay is set on a follower, which sends its entries to the leader.
	relay atomic.Pointer[Relay]

	mu            sync.Mutex
	queue         []*record                // not written yet
	coalescing    map[coalescingID]*record // entries of this minute in which repeats are counted
	minute        int64                    // the minute of those entries
	refusalBudget int                      // how many more distinct refusals may be logged
	lastSeq       uint64                   // the sequence number of the last record; the last part of its key
	running       bool                     // the writer's goroutine is running
	closed        bool
	failing       map[string]time.Duration // tenants whose last commit failed, with the time of the retry
	failingQueued int                      // queued entries of those tenants, which have a limit of their own
	drained       chan struct{}            // closed when the queue becomes empty; nil while it is empty
	wake          chan struct{}
	closing       chan struct{}
	ctx           context.Context // ends the commits
	cancel        context.CancelFunc
	writer        sync.WaitGroup

	storeMu waitlock.Mutex // keeps a lower count from a spool from overwriting a higher one

	reportMu       sync.Mutex // an exiting writer may still be reporting when the next one starts
	reported       uint64     // lost entries that were reported
	reportedMinute int64
}

// record is an entry with its key, times and count.
type record struct {
	Entry
	key             string
	firstAt, lastAt int64 // Unix milliseconds
	count           int64
	dirty           bool // the count has grown since the record was queued
	relayed         bool // another machine has chosen the key, and may send it again
}

// coalescingID has the content of an entry of this machine, or the key of a relayed one.
type coalescingID struct {
	Entry
	relayedKey string
}

func entryKey(at int64, location, process string, number uint64) string {
	return fmt.Sprintf("%013d-%s-%s-%08d", at, location, process, number)
}

// refilled returns a budget of distinct refusals after some minutes.
func refilled(budget int, minutes int64) int {
	return min(Burst, budget+int(min(max(minutes, 0), Burst))*Refill)
}

// New makes a log. Close ends it.
func New(cfg Config) *Log {
	l := &Log{cfg: cfg, processID: strconv.FormatInt(cfg.Clock.WallMs(), 36), coalescing: map[coalescingID]*record{}, failing: map[string]time.Duration{}, minute: cfg.Clock.WallMs() / msPerMinute, refusalBudget: Burst,
		wake: make(chan struct{}, 1), closing: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Counters returns the current metrics.
func (l *Log) Counters() Counters {
	return Counters{Written: l.written.Load(), Failed: l.failed.Load(), Lost: l.lost.Load(), Commits: l.commits.Load()}
}

// Record queues an entry. It does not wait for the disk.
func (l *Log) Record(e Entry) {
	e = e.truncated()
	e.Coalesce = e.Coalesce || e.refused()
	if r := l.relay.Load(); r != nil {
		r.record(e, 0, 1)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.cfg.Clock.WallMs()
	l.advanceMinute(now)
	l.enqueue(e, now, 1)
}

// enqueue queues an entry that has happened count times. The caller holds mu.
func (l *Log) enqueue(e Entry, at, count int64) {
	if r := l.coalescing[coalescingID{Entry: e}]; e.Coalesce && r != nil {
		r.count, r.lastAt, r.dirty = r.count+count, max(r.lastAt, at), true
		return
	}
	if e.refused() && l.refusalBudget <= 0 {
		// A flood of refusals must not fill the log, so drop the details and count them by status only.
		e = Entry{Status: e.Status, Coalesce: true}
		if r := l.coalescing[coalescingID{Entry: e}]; r != nil {
			r.count, r.lastAt, r.dirty = r.count+count, max(r.lastAt, at), true
			return
		}
	} else if e.refused() {
		l.refusalBudget--
	}
	l.lastSeq++
	r := &record{Entry: e, key: entryKey(at, l.cfg.Location, l.processID, l.lastSeq), firstAt: at, lastAt: at, count: count}
	if !l.push(r, coalescingID{Entry: e}) {
		l.lost.Add(uint64(count))
	}
}

// push queues a new record, unless there is no room. The caller holds mu.
func (l *Log) push(r *record, id coalescingID) (queued bool) {
	_, failing := l.failing[r.logTenant()]
	if l.closed || failing && l.failingQueued >= maxQueued || !failing && len(l.queue)-l.failingQueued >= maxQueued {
		return false
	}
	if failing {
		l.failingQueued++
	}
	if l.queue = append(l.queue, r); r.Coalesce {
		l.coalescing[id] = r
	}
	l.wakeWriter()
	return true
}

// wakeWriter starts or wakes the writer if the queue is not empty.
func (l *Log) wakeWriter() {
	if len(l.queue) == 0 {
		return
	}
	if l.drained == nil {
		l.drained = make(chan struct{})
	}
	if !l.running {
		l.running = true
		l.writer.Go(l.writeLoop)
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Flush waits until all entries are written with their current counts, or until the context ends.
func (l *Log) Flush(ctx context.Context) {
	l.mu.Lock()
	l.queueDirty()
	l.wakeWriter()
	wait := l.drained
	l.mu.Unlock()
	if wait != nil {
		select {
		case <-wait:
		case <-ctx.Done():
		}
	}
}

// advanceMinute starts a new minute if the current one is over, and queues the final counts of the old one.
func (l *Log) advanceMinute(now int64) {
	if now/msPerMinute == l.minute {
		return
	}
	l.refusalBudget = refilled(l.refusalBudget, now/msPerMinute-l.minute)
	l.minute = now / msPerMinute
	l.queueDirty()
	clear(l.coalescing)
}

// queueDirty queues the records whose count has grown since they were written.
func (l *Log) queueDirty() {
	for _, r := range l.coalescing {
		if r.dirty {
			r.dirty = false
			l.queue = append(l.queue, r)
		}
	}
}

// Close writes the queued entries, for at most closeTimeout. Later entries are counted as lost.
func (l *Log) Close() {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return
	}
	l.closed = true
	close(l.closing)
	l.queueDirty()
	l.wakeWriter()
	l.mu.Unlock()
	ended := make(chan struct{})
	go func() { l.writer.Wait(); close(ended) }()
	timeout := l.cfg.Clock.Timer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-ended:
	case <-timeout.C():
	}
	l.cancel()
	<-ended
}

// writeLoop is the writer's goroutine. It ends when the queue is empty and no count can grow.
func (l *Log) writeLoop() {
	for {
		list, wait := l.nextBatch()
		if len(list) == 0 && wait == 0 {
			l.report(nil, true)
			return
		}
		if len(list) > 0 {
			err := l.store(list)
			if err == nil {
				l.written.Add(uint64(len(list)))
				l.markRecovered(list[0].logTenant())
				l.report(nil, false)
				continue
			}
			l.failed.Add(1)
			l.requeue(list)
			l.report(err, false)
			continue
		}
		timer := l.cfg.Clock.Timer(wait)
		select {
		case <-l.wake:
		case <-l.closing:
		case <-timer.C():
		}
		timer.Stop()
	}
}

// report reports failed commits and lost entries, at most once a minute and at the end.
func (l *Log) report(err error, final bool) {
	l.reportMu.Lock()
	defer l.reportMu.Unlock()
	lost, now := l.lost.Load(), l.cfg.Clock.WallMs()/msPerMinute
	if err == nil && lost == l.reported || now == l.reportedMinute && !final {
		return
	}
	l.cfg.OnFailure(lost, err)
	l.reported, l.reportedMinute = lost, now
}

// nextBatch takes the entries of the next commit, which all belong to one tenant. If there are none, it returns how long to wait: until the minute
// ends or a retry is due. A wait of zero ends the writer.
func (l *Log) nextBatch() (list []record, wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, mono := l.cfg.Clock.WallMs(), l.cfg.Clock.Monotonic()
	l.advanceMinute(now)
	if len(l.coalescing) > 0 && !l.closed {
		wait = time.Duration(msPerMinute-now%msPerMinute) * time.Millisecond
	}
	l.queue = slices.DeleteFunc(l.queue, func(r *record) bool {
		if rest := l.failing[r.logTenant()] - mono; rest > 0 && !l.closed {
			if wait == 0 || rest < wait {
				wait = rest
			}
			return false
		}
		if len(list) == maxBatch || len(list) > 0 && r.logTenant() != list[0].logTenant() {
			return false
		}
		r.dirty = false
		list = append(list, *r)
		return true
	})
	l.countFailing()
	if len(list) > 0 {
		return list, 0
	}
	if len(l.queue) == 0 && l.drained != nil {
		close(l.drained)
		l.drained = nil
	}
	l.running = wait > 0
	return nil, wait
}

// requeue puts the entries of a failed commit at the front of the queue. After Close it counts all entries of their tenant as lost instead.
func (l *Log) requeue(list []record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tenant := list[0].logTenant()
	if l.closed {
		before := len(l.queue)
		l.queue = slices.DeleteFunc(l.queue, func(r *record) bool { return r.logTenant() == tenant })
		l.lost.Add(uint64(len(list) + before - len(l.queue)))
		return
	}
	front := make([]*record, len(list), len(list)+len(l.queue))
	for i := range list {
		front[i] = &list[i]
	}
	l.queue = append(front, l.queue...)
	l.failing[tenant] = l.cfg.Clock.Monotonic() + retryDelay
	l.countFailing()
}

// countFailing recounts the queued entries of failing tenants.
func (l *Log) countFailing() {
	l.failingQueued = 0
	for i := 0; i < len(l.queue) && len(l.failing) > 0; i++ {
		if _, failing := l.failing[l.queue[i].logTenant()]; failing {
			l.failingQueued++
		}
	}
}

// markRecovered records that a tenant's commit has succeeded.
func (l *Log) markRecovered(tenant string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.failing, tenant)
}

// store commits entries.
func (l *Log) store(list []record) error {
	f, err := l.cfg.System(list[0].logTenant())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(l.ctx, writeTimeout)
	defer cancel()
	l.storeMu.Lock()
	defer l.storeMu.Unlock()
	if list = withoutStored(ctx, f, list); len(list) == 0 {
		return nil
	}
	writes := make([]fabric.Write, len(list))
	for range writeAttempts {
		for i := range list {
			writes[i] = fabric.NewWrite(fabric.Upsert, Collection, list[i].key, list[i].document(l.cfg.Location, l.cfg.Retention))
		}
		if _, err = f.Commit(ctx, fabric.Transaction{Writes: writes}); err == nil {
			l.commits.Add(1)
		}
		if fabric.CodeOf(err) != fabric.CollectionNotFound {
			return err
		}
		if err := reserved.Ensure(ctx, f, Collection); err != nil {
			return fmt.Errorf("collection %s: %w", Collection, err)
		}
		l.commits.Add(1)
	}
	return err // of the last commit, which did not find the collection either
}

// withoutStored drops the relayed records of which the log or the list has as high a count. One that cannot be read is written again.
func withoutStored(ctx context.Context, f *fabric.Fabric, list []record) (kept []record) {
	highest := map[string]int64{}
	for _, r := range list {
		if r.relayed {
			count, known := highest[r.key]
			if !known {
				count = storedCount(ctx, f, r.key)
			}
			if highest[r.key] = max(count, r.count); r.count <= count {
				continue
			}
		}
		kept = append(kept, r)
	}
	return kept
}

func storedCount(ctx context.Context, f *fabric.Fabric, key string) int64 {
	d, found, err := f.Get(ctx, Collection, key)
	if !found || err != nil {
		return 0
	}
	member, _ := value.Lazy(d.Text).Get("count")
	count, _ := member.Int64()
	return max(count, 1)
}
