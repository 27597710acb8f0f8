package kafka

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bufferBarrier keeps the client from handling a refusal until all records of a flush are in the buffers of their partitions. A refusal
// fails what is buffered, so a record that came later would overtake those. Manual flushing alone does not prevent that: the client
// buffers the records of a new topic in the background, and the sender of the previous flush may still be running.
type bufferBarrier struct {
	mu       sync.Mutex
	pending  map[*kgo.Record]bool   // neither buffered nor failed
	passed   chan struct{}          // closed when pending is empty; nil before the first flush
	buffered map[string]*kgo.Record // one partition of each topic
}

// expect begins a flush of at least one record.
func (b *bufferBarrier) expect(records []*kgo.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pending, b.passed, b.buffered = make(map[*kgo.Record]bool, len(records)), make(chan struct{}), map[string]*kgo.Record{}
	for _, r := range records {
		b.pending[r] = true
	}
}

// arrive notes that a record is buffered or finished. Only the first call for a record counts.
func (b *bufferBarrier) arrive(r *kgo.Record, isBuffered bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.pending[r] {
		return
	}
	if isBuffered && b.buffered[r.Topic] == nil {
		b.buffered[r.Topic] = &kgo.Record{Topic: r.Topic, Partition: r.Partition}
	}
	if delete(b.pending, r); len(b.pending) == 0 {
		close(b.passed)
	}
}

// wait returns when all records have arrived. Closing the client fails them, and so ends the wait.
func (b *bufferBarrier) wait() {
	b.mu.Lock()
	passed := b.passed
	b.mu.Unlock()
	<-passed
}

// partitions returns one partition of each topic that has buffered records.
func (b *bufferBarrier) partitions() []*kgo.Record {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.buffered))
}

var _ interface {
	kgo.HookProduceRecordPartitioned
	kgo.HookBrokerRead
} = (*bufferBarrier)(nil)

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (b *bufferBarrier) OnProduceRecordPartitioned(r *kgo.Record, _ int32) { b.arrive(r, true) }

// OnBrokerRead implements kgo.HookBrokerRead. Produce requests have their own connections, so it delays no metadata.
func (b *bufferBarrier) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == int16(kmsg.Produce) {
		b.wait()
	}
}
