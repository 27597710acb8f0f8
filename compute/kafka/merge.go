package kafka

import (
	"bytes"
	"container/heap"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Source merges its partitions by timestamp, so it needs the time of the next record of each.
// Brokers send whole batches, and one of each partition may not fit into memory.
// Then the source discards the latest records, and keeps a placeholder with the time of the first one in each partition. It fetches them again
// when the merge reaches that time.

const (
	idlePartitionTimeout = 5 * time.Second // how long the merge waits for a lagging partition that delivers no records

	maxBufferBytes   = 64 << 20
	maxQueueBytes    = 4 << 20 // a partition with more in memory is not fetched
	recordOverhead   = 160     // the memory of a record besides its content
	headerOverhead   = 40
	refillPartitions = 16 // fetched again together, to save round trips
)

// entry is a record in a queue.
type entry struct {
	Record
	epoch       int32 // see Position.Epoch
	control     bool  // it marks the end of a transaction
	placeholder bool  // its content and the later records of the partition were discarded
}

func (e *entry) size() int {
	size := recordOverhead + len(e.Key) + len(e.Value)
	for _, h := range e.Headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return size
}

// queue holds the records of a partition that are fetched and not yet delivered by Take.
type queue struct {
	id      partitionID
	records []*entry
	bytes   int
	paused  bool

	nextFetch Position      // where the next fetch begins
	end       int64         // the offset after the last committed record, as last seen
	deadline  time.Duration // the value of Source.pollTime at which the merge stops waiting for this partition; 0 until it waits
}

// isBehind reports whether the partition's next record exists and has not been fetched.
func (q *queue) isBehind() bool { return len(q.records) == 0 && q.nextFetch.Next < q.end }

// isTrimmed reports whether the queue ends in a placeholder.
func (q *queue) isTrimmed() bool {
	return len(q.records) > 0 && q.records[len(q.records)-1].placeholder
}

// push appends a copy of a record. The original would keep its whole response in memory.
func (q *queue) push(r *kgo.Record) {
	if q.isTrimmed() {
		q.truncate(len(q.records) - 1)
	}
	e := &entry{epoch: r.LeaderEpoch, control: r.Attrs.IsControl(),
		Record: Record{Topic: q.id.topic, Partition: q.id.number, Offset: r.Offset, Time: r.Timestamp.UnixMilli(), Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}}
	for _, h := range r.Headers {
		e.Headers = append(e.Headers, Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	q.records, q.bytes = append(q.records, e), q.bytes+e.size()
	q.nextFetch, q.end, q.deadline = Position{r.Offset + 1, r.LeaderEpoch}, max(q.end, r.Offset+1), 0
}

// truncate keeps the first n entries.
func (q *queue) truncate(n int) {
	for _, e := range q.records[n:] {
		q.bytes -= e.size()
	}
	q.records = slices.Delete(q.records, n, len(q.records))
}

// prefetchLimit returns the size in bytes above which a queue's partition is paused.
func (s *Source) prefetchLimit() int { return min(maxQueueBytes, s.maxQueuedBytes/2/len(s.queues)) }

// trim handles an overflow of the buffer: it keeps the earliest records up to half of the capacity, and returns the partitions
// from which it discarded some.
func (s *Source) trim() (ids []partitionID) {
	buffered := 0
	for _, q := range s.queues {
		buffered += q.bytes
	}
	if buffered <= s.maxQueuedBytes {
		return nil
	}
	var remainders queueHeap // copies of the queues, from which a trial merge removes the records to keep
	for _, q := range s.queues {
		if len(q.records) > 0 {
			remainders = append(remainders, new(*q))
		}
	}
	heap.Init(&remainders)
	for kept := 0; kept < s.maxQueuedBytes/2 && len(remainders) > 0; remainders.advance() {
		kept += remainders[0].records[0].size()
	}
	for _, rest := range remainders {
		if q, first := s.queues[rest.id], rest.records[0]; !first.placeholder {
			q.truncate(len(q.records) - len(rest.records))
			first.Key, first.Value, first.Headers, first.placeholder = nil, nil, nil, true
			q.records, q.bytes, q.nextFetch = append(q.records, first), q.bytes+first.size(), Position{first.Offset, first.epoch}
			ids = append(ids, q.id)
		}
	}
	return ids
}

// readyQueues returns a heap of the non-empty queues, or nil while the merge must wait for a partition that may have earlier records.
func (s *Source) readyQueues() (ready queueHeap) {
	mustWait := false
	for _, q := range s.queues {
		if len(q.records) > 0 {
			ready = append(ready, q)
		} else if q.isBehind() {
			if q.deadline == 0 {
				q.deadline = s.pollTime + idlePartitionTimeout
			} else if s.filledAt < q.deadline { // a fetch serves only some partitions, so extend the wait while others are still receiving records
				q.deadline = max(q.deadline, s.filledAt+idlePartitionTimeout)
			}
			mustWait = mustWait || s.pollTime < q.deadline // compaction may have removed the records
		}
	}
	if mustWait {
		return nil
	}
	heap.Init(&ready)
	return ready
}

// Take calls take with the fetched records in timestamp order until it returns false, and advances the offsets past them.
// It stops before a record whose schema the next Wait has to fetch.
func (s *Source) Take(take func(*Record) (more bool)) {
	for ready := s.readyQueues(); len(ready) > 0 && !ready[0].records[0].placeholder; {
		q, e := ready[0], ready[0].records[0]
		if _, missing := s.registry.missingSchema(e); missing {
			return
		}
		e.registry = s.registry
		q.records[0], q.bytes = nil, q.bytes-e.size()
		ready.advance()
		s.offsets[q.id.topic].Partitions[q.id.number] = Position{e.Offset + 1, e.epoch}
		if !e.control && !take(&e.Record) || q.isBehind() {
			return
		}
	}
}

// queueHeap orders non-empty queues by the time of their first entry. Control records come first, because their timestamp is the broker's.
type queueHeap []*queue

// advance removes the earliest entry.
func (h *queueHeap) advance() {
	q := (*h)[0]
	if len(q.records) == 1 {
		heap.Pop(h)
		q.records = nil
		return
	}
	q.records = q.records[1:]
	heap.Fix(h, 0)
}

// refill removes the placeholders of the earliest queues, so that their partitions are fetched again.
func (h *queueHeap) refill() {
	for range min(refillPartitions, len(*h)) {
		if q := heap.Pop(h).(*queue); q.isTrimmed() {
			q.truncate(len(q.records) - 1)
		}
	}
}

func (h queueHeap) Len() int      { return len(h) }
func (h queueHeap) Swap(i, k int) { h[i], h[k] = h[k], h[i] }
func (h *queueHeap) Push(q any)   { *h = append(*h, q.(*queue)) }

func (h queueHeap) Less(i, k int) bool {
	a, b := h[i].records[0], h[k].records[0]
	if a.control != b.control {
		return a.control
	}
	return a.Time < b.Time || a.Time == b.Time && !a.placeholder && b.placeholder
}

func (h *queueHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// Backlog describes what a partition has beyond the records that Take has delivered.
type Backlog struct {
	Topic     string
	Partition int32
	Unused    bool    // the partition has never had a committed record
	Unread    bool    // it has further records
	Next      *Record // the first of them; nil if that is not in memory
}

// Backlogs yields the backlog of each partition.
func (s *Source) Backlogs(yield func(Backlog) bool) {
	for id, q := range s.queues {
		awaited := q.isBehind() && (q.deadline == 0 || s.pollTime < q.deadline)
		b := Backlog{Topic: id.topic, Partition: id.number, Unused: q.end == 0, Unread: awaited || len(q.records) > 0}
		if i := slices.IndexFunc(q.records, func(e *entry) bool { return !e.control }); i >= 0 && !q.records[i].placeholder {
			b.Next = &q.records[i].Record
			b.Next.registry = s.registry
		}
		if !yield(b) {
			return
		}
	}
}
