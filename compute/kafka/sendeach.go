package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// checkpointFlushes is the number of flushes after which SendEach reports its progress.
const checkpointFlushes = 64

// SendEach writes records without a transaction, and passes those that the cluster refuses to onRefused. It repeats no record that the
// cluster has accepted. After an error, any of the records may have been written. Isolating refused records takes up to two flushes
// each, so it periodically calls checkpoint with the number of leading records that are written or refused.
//
// The records of a partition keep their order: a refused batch also fails those behind it (see bufferBarrier and maxFlushBytes), and
// all are resolved before later ones are sent.
func (s *Sink) SendEach(ctx context.Context, records []Record, onRefused func(*RefusedError), checkpoint func(resolved int) error) error {
	b := bisection{sink: s, records: records, onRefused: onRefused, checkpoint: checkpoint, resolved: make([]bool, len(records))}
	return b.send(ctx, splitFlushes(records)...)
}

// maxFlushBytes is below the client's limit for a batch. The client sends several batches of a partition without waiting, and a broker
// that has forgotten the producer's sequence numbers accepts the second after it has refused the first.
const maxFlushBytes = 990_000

// splitFlushes divides the indexes of records into groups that each fit into one batch, or have one record.
func splitFlushes(records []Record) (groups [][]int) {
	const recordOverhead, headerOverhead = 64, 10 // upper bounds
	free := 0
	for i := range records {
		r := &records[i]
		size := recordOverhead + len(r.Key) + len(r.Value) + len(r.ID)
		for _, h := range r.Headers {
			size += headerOverhead + len(h.Key) + len(h.Value)
		}
		if size > free {
			groups, free = append(groups, nil), maxFlushBytes
		}
		groups[len(groups)-1], free = append(groups[len(groups)-1], i), free-size
	}
	return groups
}

// bisection is the state of one call of SendEach.
type bisection struct {
	sink       *Sink
	records    []Record
	onRefused  func(*RefusedError)
	checkpoint func(resolved int) error

	resolved []bool // for each record, whether it is written or refused
	reported int    // the argument of the last checkpoint
	flushes  int    // since the last checkpoint
}

// send writes groups of records, given by their indexes. It sends the records of refused batches again in halves, down to the ones at fault.
func (b *bisection) send(ctx context.Context, groups ...[]int) error {
	for _, group := range groups {
		if len(group) == 0 {
			continue
		}
		if b.flushes >= checkpointFlushes && b.resolved[b.reported] {
			b.flushes, b.reported = 0, slices.Index(b.resolved, false) // at least this group is unresolved
			if err := b.checkpoint(b.reported); err != nil {
				return err
			}
		}
		b.flushes++
		failed, err := b.sink.flush(ctx, b.records, group)
		if err != nil {
			return err
		}
		for _, i := range group {
			b.resolved[i] = true
		}
		var suspects []int
		for _, f := range failed {
			if len(group) > 1 && b.sink.refusesBatch(f.Cause) {
				suspects, b.resolved[f.Index] = append(suspects, f.Index), false
			} else {
				b.onRefused(f)
			}
		}
		if err := b.send(ctx, suspects[:len(suspects)/2], suspects[len(suspects)/2:]); err != nil {
			return err
		}
	}
	return nil
}

// flush sends a group of records once, and returns those that were not written.
func (s *Sink) flush(ctx context.Context, records []Record, group []int) (failed []*RefusedError, err error) {
	err = s.client.call(ctx, func(ctx context.Context) error {
		results := make(kgo.ProduceResults, len(group))
		var pending sync.WaitGroup
		pending.Add(len(group))
		out := make([]*kgo.Record, len(group))
		for i, index := range group {
			out[i] = s.clientRecord(&records[index])
		}
		s.barrier.expect(out)
		for i := range out {
			s.client.Produce(ctx, out[i], func(r *kgo.Record, err error) {
				s.barrier.arrive(r, false)
				results[i] = kgo.ProduceResult{Record: r, Err: err}
				pending.Done()
			})
		}
		s.barrier.wait()
		if err := s.awaitPartitions(ctx, s.barrier.partitions()); err != nil { // Flush sends only what the client lists
			return err
		}
		if err := s.client.Flush(ctx); err != nil {
			return err
		}
		pending.Wait()
		for i, result := range results {
			if result.Err == nil {
				continue
			}
			if !s.causedByRecord(ctx, result.Record, result.Err) {
				return fmt.Errorf("writing to the topic %s: %w", s.client.cfg.Topic, result.Err)
			}
			failed = append(failed, &RefusedError{Index: group[i], Cause: result.Err})
		}
		return nil
	})
	return failed, err
}
