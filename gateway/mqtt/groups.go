package mqtt

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// Clients that subscribe to "$share/workers/sensors/#" divide the matching messages among themselves. The messages are stored in
// streams (logs): the topic "sensors/a" goes to a dedicated stream "sensors" if that exists, and otherwise to the default stream.
// So a shared subscription can cover several streams, and uses a separate consumer group in each.

// membership is a client's place in one consumer group. Its goroutine passes messages to the sender, the goroutine that writes to the client.
type membership struct {
	subscription *subscription
	stream       mqttstore.Stream
	group        *mqttstore.Group
	messages     chan *mqttstore.GroupMessage
	stop         context.CancelFunc
	ended        chan struct{}
}

// memberBuffer is how many messages of a group can wait for the client's sender.
const memberBuffer = 64

// join adds the client to the consumer group of a shared subscription in one stream. If the topics have a dedicated stream,
// join does not create a group in the default stream, but joins an existing one to drain its remaining messages. isNew means
// that the client has just sent SUBSCRIBE.
func (s *sources) join(ctx context.Context, sub *subscription, stream mqttstore.Stream, isNew bool) error {
	sess, joined := s.session, slices.Contains(sub.Joined, stream.ID)
	// A group serves one location or all of them. A new one serves all if its counterpart in the stream TemplateStream does.
	r := mqttstore.GroupRequest{Stream: stream, Group: sub.group, Filter: sub.filter, Window: s.window, TemplateStream: sub.Stream,
		Create: stream.Name != DefaultStream || sub.primaryStream == DefaultStream}
	if sess.relay != nil {
		r.Suffix = sess.relay.suffix
	}
	if !isNew && !joined {
		r.Since = sub.Since // a group that is created late begins at the time of the SUBSCRIBE
	}
	group, err := s.store.Join(ctx, sess.copyCall(), r)
	if group == nil {
		sub.streams[stream.ID] = false // marks the stream for another attempt
		return err
	}
	if !joined {
		// Record the stream as joined, and forget those that the subscription no longer covers.
		gone := func(id string) bool { _, covered := sub.streams[id]; return !covered }
		sub.Joined, s.changed = append(slices.DeleteFunc(slices.Clone(sub.Joined), gone), stream.ID), true
	}
	m := &membership{subscription: sub, stream: stream, group: group, messages: make(chan *mqttstore.GroupMessage, memberBuffer), ended: make(chan struct{})}
	ctx, m.stop = context.WithCancel(sess.ctx)
	s.members = append(s.members, m)
	go func() {
		defer close(m.ended)
		if err := m.run(ctx, s.wakeup); ctx.Err() == nil && !errors.Is(err, mqttstore.ErrGone) {
			sess.stop(err)
		}
	}()
	return nil
}

// retryInterval is the delay before another attempt to create a global group, which is a consumer group that all locations share.
const retryInterval = 30 * time.Second

// scheduleRetry wakes the sender after retryInterval, to check the client's streams again and retry the postponed joins.
func (s *sources) scheduleRetry() {
	if s.retryScheduled {
		return
	}
	s.retryScheduled = true
	sess := s.session
	sess.goroutines.Go(func() {
		timer := sess.server.clock.Timer(retryInterval)
		defer timer.Stop()
		select {
		case <-timer.C():
			s.retryDue.Store(true)
			signal(s.wakeup)
		case <-sess.ctx.Done():
		}
	})
}

func (m *membership) run(ctx context.Context, wakeup chan<- struct{}) error {
	for {
		next, err := m.group.Next(ctx)
		if err != nil {
			return err
		}
		select {
		case m.messages <- next:
			signal(wakeup)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// leave returns the unacknowledged messages to the group, which remains for its other members.
func (m *membership) leave() {
	m.stop()
	<-m.ended
	m.group.Leave()
}
