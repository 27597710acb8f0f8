package mqtt

import (
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// feed reads one stream for a client's non-shared subscriptions. It takes new messages from a queue, which is filled by the
// tail (the stream's live reader, shared by all clients), and older ones from the store. A queue that overflows is dropped and
// its messages are read from the store, so a slow client delays no other and loses nothing. Positions count batches; a batch is
// the messages of one transaction.
//
// Topics without a stream of their own are stored in the default stream (api.TopicsStream). If a topic gets its own stream later,
// its older messages stay in the default one, and barrier ensures that they are delivered first.
type feed struct {
	mqttstore.Cursor // the messages before its position are handled
	stream           mqttstore.Stream
	subscriptions    []*subscription
	wakeup           chan<- struct{} // wakes the client's sender
	fail             func(error)     // ends the connection

	backlog []*message         // read, and not yet returned by next
	end     mqttstore.Position // the position after the backlog
	drained bool               // the backlog came from the queue, so a signal on wakeup will announce more
	barrier mqttstore.Position // only for the default stream: the other feeds wait until this feed has reached this position

	tail *tail // nil while the feed has no subscription
	// The following fields are guarded by tail.mu.
	queue       []*message
	queuedBytes int
	queueStart  mqttstore.Position // the queue has all matching messages after this position; earlier ones must be read from the store
}

// maxReadBytes limits what a feed reads ahead from the store.
const maxReadBytes = 256 << 10

// next returns the next message that may match a subscription, and moves the position past it. It returns nil if the backlog has none before
// the batch with the number limit.
func (f *feed) next(limit uint64) *message {
	for len(f.backlog) > 0 {
		m := f.backlog[0]
		if m.Batch() >= limit {
			return nil
		}
		f.backlog[0], f.backlog = nil, f.backlog[1:]
		if position := m.Position(); f.Before(&position) { // a read from the store can overtake the queue
			if f.Position = position; len(f.backlog) == 0 {
				f.finishBacklog()
			}
			return m
		}
	}
	f.finishBacklog()
	return nil
}

// hasReached reports whether the feed has returned all its messages before a batch.
func (f *feed) hasReached(batch uint64) bool {
	return f.NextBatch() >= batch || len(f.backlog) > 0 && f.backlog[0].Batch() >= batch
}

// setStart records in Starts that a subscription begins at the end of the stream, and makes the feed read up to there.
func (f *feed) setStart(key string, end mqttstore.Position) {
	if f.Starts == nil {
		f.Starts = map[string]uint64{}
	}
	f.Starts[key] = end.NextBatch()
	f.readUpTo(end)
}

// resubscribeKey is the key in Starts for a repeated SUBSCRIBE of a filter. No filter has a zero byte.
func resubscribeKey(filter string) string { return "\x00" + filter }

// subscribedAt returns the first batch after the last SUBSCRIBE of a filter, which is where its retained messages belong. It returns 0 if the
// feed has passed that batch.
func (f *feed) subscribedAt(filter string) uint64 {
	return max(f.Starts[filter], f.Starts[resubscribeKey(filter)])
}

func (f *feed) finishBacklog() { f.backlog, f.Position = nil, maxPosition(f.Position, f.end) }

// takeQueue moves the queue to the backlog. If the feed must first read older messages from the store, it returns behind=true
// and the position at which those messages end.
func (f *feed) takeQueue() (until mqttstore.Position, behind bool) {
	if len(f.backlog) > 0 || f.tail == nil {
		return until, false
	}
	f.tail.mu.Lock()
	defer f.tail.mu.Unlock()
	if f.Before(&f.queueStart) {
		return f.queueStart, true
	}
	f.backlog, f.end, f.drained = f.queue, f.tail.position, true
	if f.queue, f.queuedBytes = nil, 0; len(f.backlog) == 0 {
		f.finishBacklog()
	}
	return until, false
}

// fill fills an empty backlog with one bounded read.
func (f *feed) fill() error {
	if len(f.Starts) > 0 {
		maps.DeleteFunc(f.Starts, func(_ string, start uint64) bool { return start <= f.NextBatch() })
	}
	until, behind := f.takeQueue()
	if !behind {
		return nil
	}
	size := 0
	end, more, err := f.stream.Read(f.Position, func(m *mqttstore.Message) bool {
		topic := topicOf(f.stream.Name, string(m.Key))
		if slices.ContainsFunc(f.subscriptions, func(s *subscription) bool { return matches(s.filter, topic) }) {
			f.backlog = append(f.backlog, newMessage(m, topic))
			size += m.Size()
		}
		return size < maxReadBytes
	})
	if f.end, f.drained = end, errors.Is(err, mqttstore.ErrGone); f.drained {
		return nil // the stream is gone; hub.watchStreams wakes the sender, which removes the feed
	}
	if err == nil && !more {
		f.end = maxPosition(end, until) // the last batches may be deleted
	}
	if len(f.backlog) == 0 {
		f.finishBacklog()
	}
	return err
}

// hasPending reports whether the feed may have messages that no signal on wakeup will announce.
func (f *feed) hasPending() bool { return f.tail != nil && (len(f.backlog) > 0 || !f.drained) }

// readUpTo makes the feed read from the store up to a position, which its tail may not have reached.
func (f *feed) readUpTo(end mqttstore.Position) {
	f.tail.mu.Lock()
	defer f.tail.mu.Unlock()
	f.queueStart, f.drained = maxPosition(f.queueStart, end), false
}
