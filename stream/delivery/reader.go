package delivery

import (
	"slices"
	"sort"

	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// cacheBytes is how much of a stream a subscription keeps in memory. A larger batch is kept alone.
const cacheBytes = 1 << 20

// readAheadBytes is the number of bytes after which one read of the store stops.
const readAheadBytes = 128 << 10

// reader reads a stream for the consumers of a subscription, and caches recent batches.
type reader struct {
	stream Stream
	wanted func(m *Message) bool // nil for all

	mu     waitlock.Mutex
	cache  map[uint64]batch
	order  []uint64 // the numbers of the cached batches, in the order in which they were read
	bytes  int
	purges uint64 // Stream.Purges before the cached batches were read
}

// dropPurged empties the cache if an erasure may have deleted some of its messages. The caller holds mu.
func (r *reader) dropPurged() {
	if purges := r.stream.Purges(); purges != r.purges {
		r.cache, r.order, r.bytes, r.purges = nil, nil, 0, purges
	}
}

// batch is a cache entry: the decoded messages that one transaction has published.
type batch struct {
	number   uint64
	bytes    int
	messages []Message
}

// addToCache caches a batch, and evicts the oldest ones if the cache is full.
func (r *reader) addToCache(b batch) {
	if _, cached := r.cache[b.number]; cached {
		return
	}
	if r.cache == nil {
		r.cache = map[uint64]batch{}
	}
	r.cache[b.number], r.order, r.bytes = b, append(r.order, b.number), r.bytes+b.bytes
	for ; len(r.order) > 1 && r.bytes > cacheBytes; r.order = r.order[1:] {
		r.bytes -= r.cache[r.order[0]].bytes
		delete(r.cache, r.order[0])
	}
}

func newBatch(number uint64, messages []Message) batch {
	b := batch{number: number, messages: messages}
	for i := range messages {
		b.bytes += messages[i].size()
	}
	return b
}

// readAfter returns up to limit messages after an ID, and whether the stream may have more.
func (r *reader) readAfter(id subscription.ID, limit int) (out []Message, more bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropPurged()
	got, err := Scan{After: id, MaxMessages: limit, MaxBytes: readAheadBytes, Exact: true}.Run(r.readAndCache, nil)
	return got.Messages, got.More, err
}

// readAndCache is a ReadFunc that caches the batches with wanted messages. The caller holds mu.
func (r *reader) readAndCache(from uint64, visit func(uint64, []Message) bool) error {
	return r.stream.Read(from, func(number uint64, messages []Message) bool {
		if r.wanted == nil || slices.ContainsFunc(messages, func(m Message) bool { return r.wanted(&m) }) {
			r.addToCache(newBatch(number, messages))
		}
		return visit(number, messages)
	})
}

// message returns one message, or false if the stream has deleted it.
func (r *reader) message(id subscription.ID) (Message, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropPurged()
	if b, cached := r.cache[id.Number]; cached {
		m, ok := b.find(id)
		return m, ok, nil
	}
	var found Message
	ok, bytes := false, 0
	err := r.stream.Read(id.Number, func(number uint64, messages []Message) bool {
		b := newBatch(number, messages)
		r.addToCache(b)
		if number == id.Number {
			found, ok = b.find(id)
		}
		bytes += b.bytes
		return ok && bytes < readAheadBytes
	})
	return found, ok, err
}

func (b *batch) find(id subscription.ID) (Message, bool) {
	i := sort.Search(len(b.messages), func(i int) bool { return !b.messages[i].ID.Less(id) })
	if i == len(b.messages) || b.messages[i].ID != id {
		return Message{}, false
	}
	return b.messages[i], true
}
