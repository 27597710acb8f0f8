package kafka

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxPartitions limits the partitions of a source, whose offsets are stored with each commit.
const maxPartitions = 4096

// Offsets are the positions at which a source resumes, by topic. They are stored as JSON.
type Offsets map[string]TopicOffsets

// TopicOffsets are the positions at which a source resumes in one topic.
type TopicOffsets struct {
	ID         string             `json:"id,omitempty"`      // differs after the topic was created again; old brokers have none
	Cluster    string             `json:"cluster,omitempty"` // the id of the cluster, which tells topics without an ID apart
	Partitions map[int32]Position `json:"partitions"`
}

// isOfAnother reports whether the offsets are known to belong to another topic than the one with these ids.
func (t TopicOffsets) isOfAnother(id, cluster string) bool {
	if t.ID != "" && id != "" {
		return t.ID != id
	}
	return t.Cluster != "" && cluster != "" && t.Cluster != cluster
}

// Position is the offset that follows a record.
type Position struct {
	Next  int64 `json:"next"`
	Epoch int32 `json:"epoch"` // the record's leader epoch, which reveals a truncated log; noEpoch if unknown
}

const noEpoch = -1

type partitionID struct {
	topic  string
	number int32
}

func (id partitionID) String() string { return fmt.Sprintf("partition %d of %s", id.number, id.topic) }

// Arguments of a ListOffsets request.
const (
	logStart, logEnd               = -2, -1
	readUncommitted, readCommitted = 0, 1
)

// listOffsets returns the start or end of partitions.
func (c *client) listOffsets(ctx context.Context, ids []partitionID, which int64, isolation int8) (map[partitionID]int64, error) {
	q := kmsg.NewPtrListOffsetsRequest()
	q.IsolationLevel = isolation
	for i, id := range ids {
		if i == 0 || ids[i-1].topic != id.topic {
			q.Topics = append(q.Topics, kmsg.ListOffsetsRequestTopic{Topic: id.topic})
		}
		t, p := &q.Topics[len(q.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = id.number, which
		t.Partitions = append(t.Partitions, p)
	}
	got, err := q.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	out := map[partitionID]int64{}
	for _, t := range got.Topics {
		for _, p := range t.Partitions {
			id := partitionID{t.Topic, p.Partition}
			if out[id], err = p.Offset, kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("%s: %w", id, err)
			}
		}
	}
	for _, id := range ids {
		if offset, listed := out[id]; !listed || offset < 0 {
			return nil, fmt.Errorf("the broker gives no offset for %s", id)
		}
	}
	return out, nil
}

// refresh asks the cluster for the partitions and their ends, and starts to read new ones. It also reveals unreachable brokers, since
// fetches are repeated without an error.
func (s *Source) refresh(ctx context.Context) error {
	ids, newTopics, err := s.discover(ctx)
	if err != nil {
		return err
	}
	ends, err := s.client.listOffsets(ctx, ids, logEnd, readCommitted)
	if err != nil {
		return err
	}
	if added := slices.DeleteFunc(slices.Clone(ids), func(id partitionID) bool { return s.queues[id] != nil }); len(added) > 0 {
		if err := s.startPartitions(ctx, added, newTopics, ends); err != nil {
			return err
		}
	}
	for _, id := range ids {
		s.queues[id].end = ends[id]
	}
	return nil
}

// discover lists the partitions to read, and the topics that the source has never read.
func (s *Source) discover(ctx context.Context) (ids []partitionID, newTopics map[string]bool, err error) {
	cfg := &s.client.cfg
	topics, cluster, err := s.client.describeTopics(ctx, cfg.Topics)
	if err != nil {
		return nil, nil, err
	}
	newTopics = map[string]bool{}
	for _, name := range cfg.Topics {
		topic, id := topics[name], ""
		if topic.TopicID != [16]byte{} {
			id = hex.EncodeToString(topic.TopicID[:])
		}
		known := s.offsets[name]
		newTopics[name] = known.Partitions == nil
		replaced := known.isOfAnother(id, cluster)
		if replaced {
			if err := s.reportLoss("the topic " + name + " was created again, or is in another cluster"); err != nil {
				return nil, nil, err
			}
			s.client.PurgeTopicsFromConsuming(name)
			maps.DeleteFunc(s.queues, func(id partitionID, _ *queue) bool { return id.topic == name })
		}
		if newTopics[name] || replaced {
			known = TopicOffsets{ID: id, Partitions: map[int32]Position{}}
		}
		known.Cluster = cmp.Or(cluster, known.Cluster)
		s.offsets[name] = known
		if len(cfg.Partitions) > 0 && int(slices.Max(cfg.Partitions)) >= len(topic.Partitions) {
			return nil, nil, fmt.Errorf("the topic %s has %d partitions: correct partition.no.list", name, len(topic.Partitions))
		}
		for number := range int32(len(topic.Partitions)) {
			if cfg.Partitions == nil || slices.Contains(cfg.Partitions, number) {
				ids = append(ids, partitionID{name, number})
			}
		}
	}
	if len(ids) > maxPartitions {
		return nil, nil, fmt.Errorf("the topics have %d partitions, and a source reads at most %d: divide them among several", len(ids), maxPartitions)
	}
	return ids, newTopics, nil
}

// startPartitions begins to read partitions. A new partition of a known topic is read from its beginning, so that no record is missed.
func (s *Source) startPartitions(ctx context.Context, ids []partitionID, newTopics map[string]bool, ends map[partitionID]int64) (err error) {
	cfg := &s.client.cfg
	var group map[partitionID]kmsg.OffsetFetchResponseTopicPartition
	if cfg.Group != "" {
		if group, err = s.client.groupOffsets(ctx, cfg.Group); err != nil {
			return err
		}
	}
	logStarts, err := s.client.listOffsets(ctx, ids, logStart, readUncommitted)
	if err != nil {
		return err
	}
	logEnds, err := s.client.listOffsets(ctx, ids, logEnd, readUncommitted)
	if err != nil {
		return err
	}
	for _, id := range ids {
		at, stored := s.offsets[id.topic].Partitions[id.number]
		after, hasStartOffset := cfg.After[id.topic] // the configured offset after which a new source starts
		committed, inGroup := group[id]
		switch {
		case stored:
		case newTopics[id.topic] && hasStartOffset:
			at = Position{after + 1, noEpoch}
		case newTopics[id.topic] && inGroup:
			at = Position{committed.Offset, noEpoch}
		case newTopics[id.topic] && cfg.Latest:
			at = Position{ends[id], noEpoch}
		default:
			at = Position{logStarts[id], noEpoch}
		}
		if nearest := min(max(at.Next, logStarts[id]), logEnds[id]); nearest != at.Next {
			if err := s.reportLoss(fmt.Sprintf("%s has no offset %d, the nearest is %d", id, at.Next, nearest)); err != nil {
				return err
			}
			at = Position{nearest, noEpoch}
		}
		s.offsets[id.topic].Partitions[id.number], s.queues[id] = at, &queue{id: id, nextFetch: at}
		s.client.ResumeFetchPartitions(id.asSet())
	}
	s.client.UpdateFetchMaxBytes(maxFetchBytes, int32(min(max(s.prefetchLimit()/2, minPartitionBytes), maxPartitionBytes)))
	s.consume(ids)
	return nil
}

func (id partitionID) asSet() map[string][]int32 { return map[string][]int32{id.topic: {id.number}} }

// consume makes the client fetch partitions from the ends of their queues.
func (s *Source) consume(ids []partitionID) {
	from := map[string]map[int32]kgo.Offset{}
	for _, id := range ids {
		if from[id.topic] == nil {
			from[id.topic] = map[int32]kgo.Offset{}
		}
		at := s.queues[id].nextFetch
		from[id.topic][id.number] = kgo.NoResetOffset().At(at.Next).WithEpoch(at.Epoch)
	}
	s.client.AddConsumePartitions(from)
}

// reportLoss records a gap in a topic for TakeLosses if the source is configured to skip lost offsets. Otherwise it returns an error.
func (s *Source) reportLoss(description string) error {
	if !s.client.cfg.SkipLost {
		return fmt.Errorf("offsets are lost: %s; to go on, deploy the source with lost.offsets = 'skip'", description)
	}
	s.losses = append(s.losses, "offsets are lost: "+description)
	return nil
}

// CommitGroupOffsets commits the offsets to the source's consumer group, for tools that monitor its lag. The caller must have stored them first.
func (s *Source) CommitGroupOffsets(ctx context.Context) error {
	q := kmsg.NewPtrOffsetCommitRequest()
	if q.Group = s.client.cfg.Group; q.Group == "" || s.client.cfg.NoCommits {
		return nil
	}
	for _, name := range s.client.cfg.Topics {
		t := kmsg.OffsetCommitRequestTopic{Topic: name}
		for number, at := range s.offsets[name].Partitions {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			if p.Partition, p.Offset, p.LeaderEpoch = number, at.Next, at.Epoch; s.queues[partitionID{name, number}] != nil {
				t.Partitions = append(t.Partitions, p)
			}
		}
		q.Topics = append(q.Topics, t)
	}
	return s.client.call(ctx, func(ctx context.Context) error {
		got, err := q.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		for _, t := range got.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					return kerr.ErrorForCode(p.ErrorCode)
				}
			}
		}
		return nil
	})
}
