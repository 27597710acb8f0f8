package gather

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

const (
	callTimeout = 10 * time.Second
	readBytes   = 4 << 20 // what one read takes from a publisher, in all shards together

	// spreadMs is how far apart the parts of one request may be committed in their shards. A merge by event time holds a message
	// back for that long, because it would make the earlier events in the other parts late.
	spreadMs = 1000

	// PollInterval is the time between reads while the reader is Waiting.
	PollInterval = 200 * time.Millisecond
	// busyInterval saves a wake-up for each commit of a busy shard.
	busyInterval = 5 * time.Millisecond
	// retryInterval is also the time between two acknowledgements.
	retryInterval = time.Second
)

// Config describes a Reader.
type Config struct {
	Source
	Shards []string
	Call   func(ctx context.Context, shard string, request []byte) ([]byte, error) // reaches a Server
	// EventTimes returns the times by which messages are merged. If it is nil, they are merged by their commit timestamps, at once.
	EventTimes func([]*delivery.Message) []int64
}

// Reader reads one stream in all shards. Watch and Acknowledge run beside the one goroutine that calls the other methods.
type Reader struct {
	Config
	shards []*shard
	taken  []Taken // the result of the last Take
	// unlisted has the positions in regions that are not in Shards. This location may only not have heard of them yet.
	unlisted []fabric.InputPosition

	committed   atomic.Pointer[[]fabric.InputPosition]
	acknowledge chan struct{} // signals a change of committed
}

type shard struct {
	name    string
	started bool // lanes has its positions
	lanes   []*lane
	upto    int64
	changed atomic.Bool // it may have messages that the last read did not see
}

type lane struct {
	shard    string
	origin   clock.Origin
	location string
	handled  position // before the messages of the last Take
	end      position // after queue
	queue    []queued
	bytes    int
	more     bool // the shard may have messages after end
}

type queued struct {
	message *delivery.Message
	after   position
	time    int64 // see Config.EventTimes
	size    int
}

// Taken is a message of some shard.
type Taken struct {
	Message  *delivery.Message
	Location string // that has published it
	Shard    string

	lane  *lane
	after position
}

// NewReader returns a reader that continues from a result of Positions. Each position has the name of its shard as StreamID.
func NewReader(cfg Config, positions []fabric.InputPosition) *Reader {
	r := &Reader{Config: cfg, acknowledge: make(chan struct{}, 1)}
	for _, name := range cfg.Shards {
		s := &shard{name: name}
		if i := slices.IndexFunc(positions, func(p fabric.InputPosition) bool { return p.StreamID == name }); i >= 0 {
			s.start(&positions[i].Checkpoint)
		}
		s.changed.Store(true)
		r.shards = append(r.shards, s)
	}
	r.unlisted = slices.DeleteFunc(slices.Clone(positions), func(p fabric.InputPosition) bool { return slices.Contains(cfg.Shards, p.StreamID) })
	r.Committed(positions)
	return r
}

// Sources returns Shards, and then the other regions in which the reader has a position, such as dropped ones.
func (r *Reader) Sources() []string {
	names := slices.Clip(r.Shards)
	for _, p := range r.unlisted {
		names = append(names, p.StreamID)
	}
	return names
}

func (s *shard) start(c *fabric.Checkpoint) {
	s.started = true
	for _, row := range c.Done {
		at := positionIn(c, row.Origin)
		s.lanes = append(s.lanes, &lane{shard: s.name, origin: row.Origin, handled: at, end: at})
	}
}

func (s *shard) checkpoint(of func(*lane) position) (c fabric.Checkpoint) {
	for _, l := range s.lanes {
		at := of(l)
		if c.Done = c.Done.With(l.origin, at.Time); at.Next > 0 {
			c.Pending = append(c.Pending, fabric.MessageRun{Stamp: clock.Stamp{Time: at.Time, Origin: l.origin}, First: at.Next, Last: at.Last})
		}
	}
	slices.SortFunc(c.Pending, func(a, b fabric.MessageRun) int { return a.Stamp.Compare(b.Stamp) })
	return c
}

func (r *Reader) call(ctx context.Context, shard string, q Request) (answer Reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	q.Source = r.Source
	answer, err = Call.Over(q, func(_ string, body []byte) ([]byte, error) { return r.Call(ctx, shard, body) })
	if err != nil {
		named := *errcode.From(err)
		named.Message = "the pipeline waits for the messages of " + shard + ": " + named.Message
		return answer, &named
	}
	return answer, nil
}

// Fetch refills the lanes. All messages of the last Take must be handled. omitted reports that positions have passed messages which
// Take does not return. After an error the reader must be discarded.
func (r *Reader) Fetch(ctx context.Context, c Clock) (omitted bool, err error) {
	for _, t := range r.taken {
		t.lane.handled = t.after
	}
	r.taken = nil
	laneBytes := readBytes / len(r.shards)
	replies, errs := make([]*Reply, len(r.shards)), make([]error, len(r.shards))
	var calls sync.WaitGroup
	for i, s := range r.shards {
		q, due := Request{Bytes: laneBytes, Clock: c}, s.changed.Swap(false) || !s.started || c != NoClock
		for _, l := range s.lanes {
			due = due || l.more && l.bytes <= laneBytes/2
		}
		if !due {
			continue
		}
		for _, l := range s.lanes {
			if l.more = l.bytes > laneBytes/2; l.more {
				q.Skip = append(q.Skip, l.origin)
			}
		}
		if s.started {
			q.Position = new(s.checkpoint(func(l *lane) position { return l.end }))
		}
		calls.Go(func() {
			answer, err := r.call(ctx, s.name, q)
			replies[i], errs[i] = &answer, err
		})
	}
	calls.Wait()
	if err := cmp.Or(errs...); err != nil {
		return false, err
	}
	for i, answer := range replies {
		if answer != nil && answer.Subscribed {
			omitted = r.enqueue(r.shards[i], answer) || omitted
		}
	}
	return omitted, nil
}

func (r *Reader) enqueue(s *shard, answer *Reply) (omitted bool) {
	if s.upto = answer.Upto; !s.started {
		s.start(&answer.Start)
	}
	for _, p := range answer.Lanes {
		i := slices.IndexFunc(s.lanes, func(l *lane) bool { return l.origin == p.Origin })
		if i < 0 {
			i, s.lanes = len(s.lanes), append(s.lanes, &lane{shard: s.name, origin: p.Origin})
		}
		l := s.lanes[i]
		l.location, l.end, l.more, omitted = p.Location, p.End, p.More, omitted || p.Omitted
		overlap := max(len(l.queue)-1, 0) // the merge time of a message depends on those after it
		for k := range p.Messages {
			m := &p.Messages[k]
			l.bytes += m.size()
			l.queue = append(l.queue, queued{after: m.after(), size: m.size(), message: &delivery.Message{ID: subscription.ID{Index: m.Index},
				Stamp: clock.Stamp{Time: m.Time, Origin: l.origin}, Key: m.Key, EventTime: m.EventTime, Due: m.Due, Properties: m.Properties, Payload: m.Payload, JSON: m.JSON}})
		}
		if len(l.queue) == 0 {
			l.handled = l.end
			continue
		}
		if l.queue[len(l.queue)-1].after = l.end; r.EventTimes != nil && len(p.Messages) > 0 {
			r.setTimes(l.queue[overlap:])
		}
	}
	return omitted
}

func (r *Reader) setTimes(queue []queued) {
	messages := make([]*delivery.Message, len(queue))
	for i := range queue {
		messages[i] = queue[i].message
	}
	for i, at := range r.EventTimes(messages) {
		queue[i].time = at
	}
}

// Take merges the lanes until one needs a Fetch, which more reports, or until the next message is too recent.
func (r *Reader) Take() (taken []Taken, more bool) {
	var lanes []*lane
	for _, s := range r.shards {
		for _, l := range s.lanes {
			if len(l.queue) > 0 || l.more {
				lanes = append(lanes, l)
			}
		}
	}
	for settled := r.Upto() - spreadMs; ; {
		var first *lane
		for _, l := range lanes {
			switch {
			case len(l.queue) == 0 && l.more:
				return r.taken, true
			case len(l.queue) > 0 && (first == nil || l.queue[0].before(&first.queue[0])):
				first = l
			}
		}
		if first == nil || r.EventTimes != nil && first.queue[0].message.Stamp.Time.Millis() > settled {
			return r.taken, false
		}
		next := first.queue[0]
		first.queue[0] = queued{} // releases the message
		first.queue, first.bytes = first.queue[1:], first.bytes-next.size
		r.taken = append(r.taken, Taken{Message: next.message, Location: first.location, Shard: first.shard, lane: first, after: next.after})
	}
}

func (q *queued) before(other *queued) bool {
	if q.time != other.time {
		return q.time < other.time
	}
	return q.message.Stamp.Less(other.message.Stamp)
}

// Upto returns the time, in Unix milliseconds, up to which all messages are taken, except those of the locations in Unread. It is 0 if unknown.
func (r *Reader) Upto() int64 {
	upto := int64(math.MaxInt64)
	for _, s := range r.shards {
		upto = min(upto, s.upto)
	}
	return upto
}

// Unread lists the locations that have published messages which are not taken yet. It can have duplicates.
func (r *Reader) Unread() (locations []string) {
	for _, s := range r.shards {
		for _, l := range s.lanes {
			if len(l.queue) > 0 || l.more {
				locations = append(locations, l.location)
			}
		}
	}
	return locations
}

// Waiting reports whether a later read can make progress although no message arrives.
func (r *Reader) Waiting() bool {
	return len(r.Unread()) > 0 || slices.ContainsFunc(r.shards, func(s *shard) bool { return !s.started })
}

// Positions returns the progress in each shard after the first n messages of the last Take.
func (r *Reader) Positions(n int) (positions []fabric.InputPosition) {
	reached := map[*lane]position{}
	for _, t := range r.taken[:n] {
		reached[t.lane] = t.after
	}
	for _, s := range r.shards {
		if s.started {
			c := s.checkpoint(func(l *lane) position { return cmp.Or(reached[l], l.handled) })
			positions = append(positions, fabric.InputPosition{StreamID: s.name, Checkpoint: c})
		}
	}
	return append(positions, r.unlisted...)
}

// Committed passes stored positions to Acknowledge.
func (r *Reader) Committed(positions []fabric.InputPosition) {
	r.committed.Store(&positions)
	signal(r.acknowledge)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Watch signals wake whenever a shard may have new messages, or cannot be asked. The readers of a stream share
// their waits. It returns when the context ends.
func (r *Reader) Watch(ctx context.Context, timers env.Clock, waits *tail.Waits, wake chan<- struct{}) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	for _, s := range r.shards {
		w := tail.Watcher[struct{}]{Clock: timers, Waits: waits, Source: r.Stream, Scope: s.name, Tail: r.tailOf(s.name), Pause: busyInterval,
			Retry: backoff.Policy{Min: retryInterval, Max: retryInterval}}
		watchers.Go(func() {
			w.Run(ctx, func([]tail.Entry[struct{}], bool) {
				s.changed.Store(true)
				signal(wake)
			})
		})
	}
}

// tailOf returns a tail with one entry whenever the end of the stream in a shard has moved.
func (r *Reader) tailOf(shard string) tail.Tail[struct{}] {
	var seen streamEnd
	return func(ctx context.Context, at tail.Request) (tail.Page[struct{}], error) {
		if at.Position == "" {
			seen = streamEnd{}
		}
		answer, err := r.call(ctx, shard, Request{Op: opAwait, Tail: seen})
		member := answer.Tail.Member.String()
		page := tail.Page[struct{}]{Position: member, Quiet: answer.Tail == seen, Member: member, Mark: answer.Tail.Next}
		if seen = answer.Tail; !page.Quiet {
			page.Entries = make([]tail.Entry[struct{}], 1)
		}
		return page, err
	}
}

// Acknowledge advances the subscriptions of the other shards until the context ends. awaitCopy waits until the gatherer's commits would
// survive the loss of its location.
func (r *Reader) Acknowledge(ctx context.Context, timers env.Clock, awaitCopy func(context.Context) error) {
	sent := make([]string, len(r.Shards))
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.acknowledge:
		}
		positions := *r.committed.Load()
		copyErr := awaitCopy(ctx)
		var calls sync.WaitGroup
		for _, p := range positions {
			i, text := slices.Index(r.Shards, p.StreamID), fabric.CheckpointText(&p.Checkpoint)
			if i < 0 || p.StreamID == r.Gatherer || sent[i] == text {
				continue
			}
			calls.Go(func() {
				if copyErr == nil {
					if _, err := r.call(ctx, p.StreamID, Request{Op: opAcknowledge, Position: &p.Checkpoint}); err == nil {
						sent[i] = text
						return
					}
				}
				signal(r.acknowledge)
			})
		}
		calls.Wait()
		_ = env.Sleep(ctx, timers, retryInterval) // the loop checks the context
	}
}
