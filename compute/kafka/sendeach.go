package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// SendEach writes records without a transaction, and returns those that the cluster refuses, in order. It repeats no record that the
// cluster has accepted. After an error, any of the records may have been written.
//
// A refused batch also fails the records that are buffered behind it. All are buffered before any is sent, so that none overtakes one
// that must be sent again. The client can do that only for a topic that it knows, so the first record of any other topic goes ahead.
func (s *Sink) SendEach(ctx context.Context, records []Record) ([]*RefusedError, error) {
	var ahead, rest []int
	seen := map[string]bool{}
	for i := range records {
		topic := records[i].Topic
		if !seen[topic] {
			seen[topic] = true
			if leader, _, _ := s.client.PartitionLeader(topic, 0); leader < 0 {
				ahead = append(ahead, i)
				continue
			}
		}
		rest = append(rest, i)
	}
	refused, err := s.bisect(ctx, records, ahead, rest)
	slices.SortFunc(refused, func(a, b *RefusedError) int { return cmp.Compare(a.Index, b.Index) })
	return refused, err
}

// bisect writes groups of records, given by their indexes. It sends the records of refused batches again in halves, down to the ones at fault.
func (s *Sink) bisect(ctx context.Context, records []Record, groups ...[]int) (refused []*RefusedError, err error) {
	for _, group := range groups {
		if len(group) == 0 {
			continue
		}
		failed, err := s.flush(ctx, records, group)
		if err != nil {
			return nil, err
		}
		var suspects []int
		for _, f := range failed {
			if len(group) > 1 && s.refusesBatch(f.Cause) {
				suspects = append(suspects, f.Index)
			} else {
				refused = append(refused, f)
			}
		}
		if failed, err = s.bisect(ctx, records, suspects[:len(suspects)/2], suspects[len(suspects)/2:]); err != nil {
			return nil, err
		}
		refused = append(refused, failed...)
	}
	return refused, nil
}

// flush sends a group of records once, and returns those that were not written.
func (s *Sink) flush(ctx context.Context, records []Record, group []int) (failed []*RefusedError, err error) {
	err = s.client.call(ctx, func(ctx context.Context) error {
		results := make(kgo.ProduceResults, len(group))
		var pending sync.WaitGroup
		pending.Add(len(group))
		for i, index := range group {
			s.client.Produce(ctx, s.clientRecord(&records[index]), func(r *kgo.Record, err error) {
				results[i] = kgo.ProduceResult{Record: r, Err: err}
				pending.Done()
			})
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
