package mqtt

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// tail follows the end of one stream. It reads and decodes each new message once, and queues it for the feeds (per-client
// cursors) whose filters match. So a message costs nothing for other clients. The tail checks no rights: a feed has only
// filters that its client may use in this stream.
type tail struct {
	stream mqttstore.Stream
	stop   context.CancelFunc

	mu       sync.Mutex // also guards the queues of the feeds
	feeds    map[*feed]bool
	filters  filterNode
	position mqttstore.Position // the messages before it are queued
	ended    bool
}

// add adds a feed, unless the tail has ended.
func (t *tail) add(f *feed) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	if t.feeds == nil {
		t.feeds = map[*feed]bool{}
	}
	t.feeds[f], f.tail = true, t
	return true
}

// remove removes a feed, and reports whether it was the last.
func (t *tail) remove(f *feed) (last bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.feeds, f)
	f.tail, f.queue, f.queuedBytes = nil, nil, 0
	return len(t.feeds) == 0
}

// setFilter adds or removes a filter of a feed.
func (t *tail) setFilter(f *feed, filter string, add bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.filters.set(strings.Split(filter, "/"), f, add); add {
		f.queueStart = maxPosition(f.queueStart, t.position) // the queue lacks the earlier messages of the filter
	}
}

func maxPosition(a, b mqttstore.Position) mqttstore.Position {
	if a.Before(&b) {
		return b
	}
	return a
}

func (t *tail) run(ctx context.Context) {
	var list []mqttstore.Message
	collect := func(m *mqttstore.Message) bool { list = append(list, *m); return true }
	for ctx.Err() == nil {
		changed := t.stream.Changed()
		end, more, err := t.stream.Read(t.position, collect)
		if err != nil {
			t.fail(err)
			return
		}
		for _, f := range t.dispatch(list, end) {
			signal(f.wakeup)
		}
		clear(list)
		if list = list[:0]; more {
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// dispatch queues messages, and returns the feeds whose queues were empty.
func (t *tail) dispatch(list []mqttstore.Message, end mqttstore.Position) (woken []*feed) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range list {
		topic := topicOf(t.stream.Name, string(list[i].Key))
		var m *message
		t.filters.visit(topic, true, true, func(f *feed) {
			if m == nil {
				m = newMessage(&list[i], topic)
			}
			if len(f.queue) == 0 {
				woken = append(woken, f)
			} else if f.queue[len(f.queue)-1] == m {
				return // another filter has matched
			}
			// Drop the queue of a client that is too slow. Its feed reads the messages up to queueStart from the store instead.
			if f.queue, f.queuedBytes = append(f.queue, m), f.queuedBytes+m.size; f.queuedBytes > maxQueuedBytes {
				f.queue, f.queuedBytes, f.queueStart = nil, 0, maxPosition(f.queueStart, m.Position())
			}
		})
	}
	t.position = end
	return woken
}

// fail marks the tail as ended and closes the connections of all its feeds. If the stream was dropped, they continue without it instead.
func (t *tail) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	for f := range t.feeds {
		if !errors.Is(err, mqttstore.ErrGone) {
			f.fail(err)
		}
	}
}
