package kafka

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	refreshInterval = 5 * time.Second
	fetchWait       = 250 * time.Millisecond // a resumed partition waits for the fetch that is in flight
	pollWait        = time.Second
	mergeWait       = 5 * time.Second // how long the other partitions wait for one whose records do not come

	fetchBytes     = 4 << 20
	partitionBytes = 512 << 10 // of one partition in a fetch
	queueBytes     = 4 << 20   // a partition with more in memory is not fetched
	bufferBytes    = 64 << 20  // with more in memory, no partition waits for another
	recordOverhead = 160       // the memory of a record besides its content
)

// Source reads topics. It merges their partitions by the timestamps of the records, so that the events of a backlog are not late.
// It belongs to one goroutine.
type Source struct {
	client       *client
	decompressor *decompressor
	offsets      Offsets // after the records that Take has given
	queues       map[partitionID]*queue
	lost         []string      // for the next call of Lost
	refreshAt    time.Duration // monotonic
	filledAt     time.Duration // when an awaited partition last got records
}

// queue holds the records of a partition that are fetched and not yet given.
type queue struct {
	id      partitionID
	records []*kgo.Record
	bytes   int
	paused  bool

	fetched  int64         // the offset after the last fetched record
	end      int64         // the offset after the last committed record, as last seen
	deadline time.Duration // when the others stop waiting for its next record; 0 before they begin
}

// behind reports whether the partition's next record exists and has not been fetched.
func (q *queue) behind() bool { return len(q.records) == 0 && q.fetched < q.end }

func sizeOf(r *kgo.Record) int {
	size := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// OpenSource connects to a cluster and continues from offsets, which are nil for a new source.
func OpenSource(ctx context.Context, cfg Config, from Offsets) (*Source, error) {
	d, err := newDecompressor()
	if err != nil {
		return nil, err
	}
	c, err := newClient(cfg, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchMaxWait(fetchWait), kgo.FetchMaxPartitionBytes(partitionBytes), kgo.WithDecompressor(d))
	if err != nil {
		return nil, err
	}
	s := &Source{client: c, decompressor: d, offsets: from.clone(), queues: map[partitionID]*queue{}}
	if err := s.refreshIfDue(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (o Offsets) clone() Offsets {
	out := Offsets{}
	for name, t := range o {
		out[name] = TopicOffsets{ID: t.ID, Partitions: maps.Clone(t.Partitions)}
	}
	return out
}

// Close ends the connections.
func (s *Source) Close() { s.client.close() }

// Offsets returns the offsets after the records that Take has given.
func (s *Source) Offsets() Offsets { return s.offsets.clone() }

// Lost returns the losses that the offsets have skipped since the last call.
func (s *Source) Lost() (lost []string) {
	lost, s.lost = s.lost, nil
	return lost
}

func (s *Source) refreshIfDue(ctx context.Context) error {
	now := s.client.cfg.Clock.Monotonic()
	if now < s.refreshAt {
		return nil
	}
	s.refreshAt = now + refreshInterval
	return s.client.call(ctx, s.refresh)
}

// Wait fetches records for Take, unless there are some. It waits for about a second at most.
func (s *Source) Wait(ctx context.Context) error {
	if err := s.refreshIfDue(ctx); err != nil || len(s.ready()) > 0 {
		return err
	}
	for _, q := range s.queues {
		switch full := q.bytes > min(queueBytes, bufferBytes/2/len(s.queues)); {
		case full && !q.paused:
			q.paused = true
			s.client.PauseFetchPartitions(q.id.asSet())
		case !full && q.paused:
			q.paused = false
			s.client.ResumeFetchPartitions(q.id.asSet())
		}
	}
	waitCtx, cancel := context.WithTimeout(ctx, pollWait)
	defer cancel()
	var err error
	fetches := s.client.PollFetches(waitCtx)
	s.decompressor.bytes.Store(0)
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if err == nil && !errors.Is(p.Err, context.DeadlineExceeded) {
			err = s.enqueue(&p)
		}
	})
	return err
}

func (s *Source) enqueue(p *kgo.FetchTopicPartition) error {
	id := partitionID{p.Topic, p.Partition}
	q, truncated := s.queues[id], (*kgo.ErrDataLoss)(nil)
	switch {
	case q == nil:
		return p.Err
	case errors.As(p.Err, &truncated), errors.Is(p.Err, kerr.OffsetOutOfRange):
		if at := s.offsets[id.topic].Partitions; truncated != nil && truncated.ResetTo < at[id.number].Next {
			if err := s.lose(fmt.Sprintf("%s was truncated to offset %d", id, truncated.ResetTo)); err != nil {
				return err
			}
			at[id.number] = Position{truncated.ResetTo, noEpoch}
		}
		s.client.RemoveConsumePartitions(id.asSet()) // the next refresh checks the offset, and starts the partition again
		delete(s.queues, id)
		s.refreshAt = min(s.refreshAt, s.client.cfg.Clock.Monotonic()+fetchWait)
		return nil
	case p.Err != nil && !errors.Is(p.Err, errFetchLater):
		return fmt.Errorf("%s: %w", id, p.Err)
	}
	if q.deadline != 0 && len(p.Records) > 0 {
		s.filledAt = s.client.cfg.Clock.Monotonic()
	}
	for _, r := range p.Records {
		q.records, q.bytes, q.fetched, q.deadline = append(q.records, r), q.bytes+sizeOf(r), r.Offset+1, 0
	}
	q.end = max(q.end, p.LastStableOffset)
	return nil
}

// ready returns the queues with records, or none while they have to wait for a partition that may have earlier ones.
func (s *Source) ready() (filled byTime) {
	now, bytes, waits := s.client.cfg.Clock.Monotonic(), 0, false
	for _, q := range s.queues {
		if bytes += q.bytes; len(q.records) > 0 {
			filled = append(filled, q)
		} else if q.behind() {
			if q.deadline == 0 {
				q.deadline = now + mergeWait
			} else if s.filledAt < q.deadline { // a fetch serves only some partitions, so the wait lasts while they fill in turn
				q.deadline = max(q.deadline, s.filledAt+mergeWait)
			}
			waits = waits || now < q.deadline // compaction may have removed the records
		}
	}
	if waits && bytes < bufferBytes {
		return nil
	}
	return filled
}

// Take gives fetched records to take until that returns false, and moves the offsets past them.
func (s *Source) Take(take func(*Record) (more bool)) {
	filled := s.ready()
	heap.Init(&filled)
	for more := true; more && len(filled) > 0; {
		q := filled[0]
		r := q.records[0]
		q.records[0] = nil
		q.records, q.bytes = q.records[1:], q.bytes-sizeOf(r)
		s.offsets[q.id.topic].Partitions[q.id.number] = Position{r.Offset + 1, r.LeaderEpoch}
		if !r.Attrs.IsControl() {
			more = take(&Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value})
		}
		switch {
		case q.behind():
			return
		case len(q.records) == 0:
			heap.Pop(&filled)
		default:
			heap.Fix(&filled, 0)
		}
	}
}

// byTime is a heap of queues with records. The markers of transactions come first, because their time is the broker's.
type byTime []*queue

func (h byTime) Len() int      { return len(h) }
func (h byTime) Swap(i, k int) { h[i], h[k] = h[k], h[i] }
func (h *byTime) Push(q any)   { *h = append(*h, q.(*queue)) }

func (h byTime) Less(i, k int) bool {
	a, b := h[i].records[0], h[k].records[0]
	if a.Attrs.IsControl() != b.Attrs.IsControl() {
		return a.Attrs.IsControl()
	}
	return a.Timestamp.Before(b.Timestamp)
}

func (h *byTime) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
