package fabric

import (
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// MessageCount is a query for the number of a stream's messages that match each selection, a filter by publishing location, key
// group or version vector. The query covers the batches numbered From and higher; a batch is what one transaction publishes to
// the stream.
type MessageCount struct {
	From       uint64
	Selections []messages.Selection
}

// streamCounter caches the partial sums of a stream's message counts. All read snapshots (views) share it.
type streamCounter struct {
	mu       sync.Mutex
	spec     StreamSpec // the counter is reset when the spec changes, because compaction may have run in between
	erasedAt uint64     // the number of the last commit that erased messages; the counter is also reset when it changes
	counter  messages.Counter
}

// Run returns one count for each selection. Partial sums are cached while the fabric is open, so it reads few messages a second time.
func (q MessageCount) Run(v *View, stream *Collection) ([]int64, error) {
	r, err := v.stream(stream)
	if err != nil {
		return nil, err
	}
	shared, _ := v.core.streams.counters.LoadOrStore(stream.Number, &streamCounter{})
	c := shared.(*streamCounter)
	c.mu.Lock()
	defer c.mu.Unlock()
	erasedAt := min(v.core.streams.lastErasureCommit.Load(), v.Number()) // the sums of an older view must not serve newer ones
	if c.counter.Log.Collection != stream.Number || c.counter.Truncated != r.truncated || c.spec != *stream.Stream || c.erasedAt != erasedAt {
		c.spec, c.erasedAt, c.counter = *stream.Stream, erasedAt, messages.Counter{Log: r.Log, Truncated: r.truncated}
	}
	return c.counter.Count(r.Reader, q.From, q.Selections)
}

// LastTruncation returns the stamp of the last truncation of a stream, which has removed the messages with lower stamps.
func (*Streams) LastTruncation(v *View, stream *Collection) (clock.Stamp, error) {
	r, err := v.stream(stream)
	return r.truncated, err
}
