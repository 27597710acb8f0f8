package kafka

import (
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
	fetchMaxWait    = 250 * time.Millisecond // short, because a resumed partition waits for the fetch in flight
	pollTimeout     = time.Second

	maxFetchBytes                        = 4 << 20
	minPartitionBytes, maxPartitionBytes = 64 << 10, 512 << 10 // of one partition in a fetch
)

// Source reads topics. It merges their partitions by the timestamps of the records, so that the events of a backlog are not late for time windows.
// It belongs to one goroutine.
type Source struct {
	client         *client
	decompressor   *decompressor
	registry       *registry // nil without one
	keepsHeaders   bool
	offsets        Offsets // the positions after the records that Take has delivered
	queues         map[partitionID]*queue
	losses         []string      // for the next call of TakeLosses
	refreshAt      time.Duration // monotonic
	maxQueuedBytes int           // for all queues together

	// pollTime is the total time spent polling. The merge measures its timeouts by it, because the caller may pause for long.
	pollTime time.Duration
	filledAt time.Duration // the value of pollTime when an awaited partition last got records
}

// OpenSource connects to a cluster and continues from offsets, which are nil for a new source.
func OpenSource(ctx context.Context, cfg Config, from Offsets) (*Source, error) {
	d, err := newDecompressor()
	if err != nil {
		return nil, err
	}
	schemas, err := newRegistry(&cfg)
	if err != nil {
		return nil, err
	}
	c, err := newClient(cfg, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchMaxWait(fetchMaxWait), kgo.WithDecompressor(d))
	if err != nil {
		return nil, err
	}
	s := &Source{client: c, decompressor: d, registry: schemas, keepsHeaders: cfg.ReadsHeaders,
		offsets: from.clone(), queues: map[partitionID]*queue{}, maxQueuedBytes: maxBufferBytes}
	if err := s.refreshIfDue(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (o Offsets) clone() Offsets {
	out := Offsets{}
	for name, t := range o {
		t.Partitions = maps.Clone(t.Partitions)
		out[name] = t
	}
	return out
}

// Close ends the connections.
func (s *Source) Close() { s.client.close() }

// Offsets returns the positions after the records that Take has delivered.
func (s *Source) Offsets() Offsets { return s.offsets.clone() }

// TakeLosses describes the gaps in the topics that the source has skipped since the last call.
func (s *Source) TakeLosses() (lost []string) {
	lost, s.losses = s.losses, nil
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

// Wait fetches records for Take, unless some are ready. It polls for up to pollTimeout. If a refresh of the partitions is due,
// that comes first and can take up to callTimeout. So can fetching the schema of the next record.
func (s *Source) Wait(ctx context.Context) error {
	if err := s.poll(ctx); err != nil || s.registry == nil {
		return err
	}
	if ready := s.readyQueues(); len(ready) > 0 {
		return s.registry.load(ctx, ready[0].records[0])
	}
	return nil
}

func (s *Source) poll(ctx context.Context) error {
	if err := s.refreshIfDue(ctx); err != nil {
		return err
	}
	if ready := s.readyQueues(); len(ready) > 0 {
		// When the buffer overflows, trim replaces the latest records of a partition with a placeholder. If the merge has reached one,
		// refill removes it, so that those records are fetched again.
		if !ready[0].records[0].placeholder {
			return nil
		}
		ready.refill()
	}
	for _, q := range s.queues {
		switch full := q.bytes > s.prefetchLimit() || q.isTrimmed(); {
		case full && !q.paused:
			q.paused = true
			s.client.PauseFetchPartitions(q.id.asSet())
		case !full && q.paused:
			q.paused = false
			s.client.ResumeFetchPartitions(q.id.asSet())
		}
	}
	waitCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var err error
	start := s.client.cfg.Clock.Monotonic()
	fetches := s.client.PollFetches(waitCtx)
	s.pollTime += min(s.client.cfg.Clock.Monotonic()-start, pollTimeout)
	s.decompressor.bytes.Store(0) // the decompression budget is per poll
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if err == nil && !errors.Is(p.Err, context.DeadlineExceeded) {
			err = s.enqueue(&p)
		}
	})
	s.rewind(s.trim())
	return err
}

// rewind pauses partitions whose records were discarded, and makes the client fetch those again once they are resumed.
func (s *Source) rewind(ids []partitionID) {
	if len(ids) == 0 {
		return
	}
	set := map[string][]int32{}
	for _, id := range ids {
		set[id.topic], s.queues[id].paused = append(set[id.topic], id.number), true
	}
	s.client.RemoveConsumePartitions(set)
	s.client.PauseFetchPartitions(set)
	s.consume(ids)
}

func (s *Source) enqueue(p *kgo.FetchTopicPartition) error {
	id := partitionID{p.Topic, p.Partition}
	q, truncated := s.queues[id], (*kgo.ErrDataLoss)(nil)
	switch {
	case q == nil:
		return p.Err
	case errors.As(p.Err, &truncated), errors.Is(p.Err, kerr.OffsetOutOfRange):
		if at := s.offsets[id.topic].Partitions; truncated != nil && truncated.ResetTo < at[id.number].Next {
			if err := s.reportLoss(fmt.Sprintf("%s was truncated to offset %d", id, truncated.ResetTo)); err != nil {
				return err
			}
			at[id.number] = Position{truncated.ResetTo, noEpoch}
		}
		s.client.RemoveConsumePartitions(id.asSet()) // the next refresh checks the offset, and starts the partition again
		delete(s.queues, id)
		s.refreshAt = min(s.refreshAt, s.client.cfg.Clock.Monotonic()+fetchMaxWait)
		return nil
	case p.Err != nil && !errors.Is(p.Err, errFetchLater): // errFetchLater only means that the decompression budget is used up
		return fmt.Errorf("%s: %w", id, p.Err)
	}
	if q.deadline != 0 && len(p.Records) > 0 { // the merge was waiting for this partition
		s.filledAt = s.pollTime
	}
	for _, r := range p.Records {
		if !s.keepsHeaders {
			r.Headers = nil
		}
		q.push(r)
	}
	q.end = max(q.end, p.LastStableOffset)
	return nil
}
