package mqtt

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Published MQTT messages are stored in streams, the database's append-only logs. A session reads them with a cursor for each stream. A
// persistent session stores those cursors and its unacknowledged deliveries, so that it can resume after a disconnection or crash. A
// shared subscription ($share/...) gets its messages from a consumer group instead.

// sender delivers messages to a client. Each iteration of its loop (a step) applies the client's acknowledgements, turns new
// messages into flights (in-flight deliveries), and stores the state of a persistent session. Only then does it write the
// packets that depend on that state. Its goroutine starts with the first subscription.
type sender struct {
	session *session
	stored  *mqttstore.Session
	wakeup  chan struct{}
	started bool // used only by the read loop

	acksMu sync.Mutex
	acks   []ack

	lock         chan struct{} // guards the fields below; it is held during commits and writes
	sources      sources       // the subscriptions, and a read cursor (feed) for each stream that they cover
	flights      flights
	saveAt       time.Duration // monotonic; 0 while nothing waits to be stored
	checkpointAt time.Duration // monotonic; see checkpointInterval
}

// ack is a PUBACK, PUBREC or PUBCOMP of a client.
type ack struct {
	kind    byte
	id      uint16
	refused bool
}

const (
	// saveDelay is how long an acknowledgement may wait for a commit. A crash before that repeats a packet, which the protocol allows.
	saveDelay = time.Second
	// checkpointInterval is how often a connected session stores its cursors, which also advance over messages that match no filter.
	checkpointInterval = 5 * time.Minute
	maxQueuedAcks      = 8 * maxInFlight
)

func newSender(n *session, stored *mqttstore.Session, window int) *sender {
	s := &sender{session: n, stored: stored, wakeup: make(chan struct{}, 1), lock: make(chan struct{}, 1), flights: flights{window: window},
		checkpointAt: n.server.clock.Monotonic() + checkpointInterval}
	s.sources = sources{session: n, store: n.hub.store, record: stored, wakeup: s.wakeup, window: window, parts: map[byte]*part{},
		expiry: n.expirySeconds}
	s.flights.parts = s.sources.parts
	s.sources.restore(stored)
	s.flights.restore(&stored.Progress)
	stored.Progress = mqttstore.Progress{}
	return s
}

// resume continues the subscriptions and deliveries of a stored session.
func (s *sender) resume() error {
	if len(s.sources.subscriptions)+len(s.flights.list)+len(s.sources.parts) == 0 {
		return nil
	}
	return s.withLock(func(ctx context.Context) error {
		n := s.session
		for _, sub := range s.sources.subscriptions {
			// This writes an audit entry if the client has lost permission for the subscription. The subscription stays stored, but refresh
			// reads nothing for it.
			if stream, _ := n.resolveStream(sub.filter); sub.Region == "" {
				_ = n.authorizeSubscribe(stream, sub.Filter, func() error { return nil })
			}
		}
		return s.sources.refresh(ctx)
	})
}

// withLock lets the read loop modify the sender's state between two steps.
func (s *sender) withLock(run func(context.Context) error) error {
	endWait := s.session.enforceKeepAlive()
	s.lock <- struct{}{}
	endWait()
	defer func() { <-s.lock }()
	ctx, cancel := s.session.server.detachedContext()
	defer cancel()
	defer s.wake()
	return run(ctx)
}

func (s *sender) wake() {
	if !s.started {
		s.started = true
		s.session.hub.setSender(s, true) // the hub is the state that all connections to the fabric share
		s.session.goroutines.Go(s.run)
	}
	signal(s.wakeup)
}

// handleAck queues an acknowledgement, because the reader must not wait for a step that waits for the client to read.
func (s *sender) handleAck(p *packets.Packet) error {
	s.acksMu.Lock()
	s.acks = append(s.acks, ack{p.FixedHeader.Type, p.PacketID, p.ReasonCode >= packets.ErrUnspecifiedError.Code})
	queued := len(s.acks)
	s.acksMu.Unlock()
	if s.wake(); queued > maxQueuedAcks {
		return violation("the client acknowledges more messages than it was sent")
	}
	return nil
}

func (s *sender) applyAcks() {
	s.acksMu.Lock()
	acks := s.acks
	s.acks = nil
	s.acksMu.Unlock()
	for _, a := range acks {
		s.flights.acknowledge(a)
	}
}

func (s *sender) run() {
	n := s.session
	var timer env.Timer // only a persistent session has work that is due at a time
	var fired <-chan time.Time
	var armedFor time.Duration
	if s.stored.Persistent {
		timer = n.server.clock.Timer(checkpointInterval)
		fired = timer.C()
		defer timer.Stop()
	}
	for {
		select {
		case <-s.wakeup:
		case <-fired:
			armedFor = 0
		case <-n.ctx.Done():
		}
		if n.ctx.Err() != nil {
			return
		}
		s.lock <- struct{}{}
		err := s.step()
		if timer != nil {
			if due := s.nextDue(); due != armedFor {
				timer.Reset(due - n.server.clock.Monotonic())
				armedFor = due
			}
		}
		<-s.lock
		if err != nil {
			n.stop(err)
		}
	}
}

func (s *sender) step() error {
	if err := s.sources.failure; err != nil {
		return err
	}
	s.applyAcks()
	// refresh matches the subscriptions to the existing streams, and may postpone a shared subscription. When its retry is due, clear the
	// cached version of the list of streams to force another refresh.
	if s.sources.retryDue.Swap(false) {
		s.sources.retryScheduled, s.sources.version = false, nil
	}
	if s.sources.needsRefresh() {
		ctx, cancel := s.session.server.detachedContext()
		defer cancel()
		if err := s.sources.refresh(ctx); err != nil {
			return err
		}
	}
	// The dispatcher turns a bounded number of new messages into flights.
	d := dispatcher{sources: &s.sources, flights: &s.flights, persistent: s.stored.Persistent, now: s.session.server.clock.WallMs()}
	s.sources.syncParts()
	s.flights.takeReleased()
	hasRoom := s.flights.unsentFitWindow()
	err := d.run()
	if hasRoom { // each round takes from the session's own streams and from every part, so that none starves
		s.flights.takeMessages()
	}
	if len(d.newSharedQoS2) > 0 {
		err = errors.Join(err, s.claimForSession(d.newSharedQoS2))
	}
	if err == nil {
		err = s.saveIfDue()
	}
	if err == nil {
		err = s.send()
	}
	s.sources.reopenParts()
	if s.sources.flushParts(); err == nil && d.hasPendingWork() {
		signal(s.wakeup)
	}
	return err
}

// progress returns the delivery state to store. While the client is connected, all flights count as sent, because any may be sent before a crash.
func (s *sender) progress(connected bool) *mqttstore.Progress {
	p := &mqttstore.Progress{LastID: s.flights.lastID, Flights: s.flights.toStore(connected), Deferred: s.sources.deferred, Scans: s.sources.scans}
	for _, f := range s.sources.feeds {
		p.Cursors = append(p.Cursors, f.Cursor)
	}
	return p
}

// saveIfDue stores a persistent session if a packet depends on it, if its subscriptions have changed, or if it is time.
func (s *sender) saveIfDue() (err error) {
	if !s.stored.Persistent {
		return nil
	}
	now := s.session.server.clock.Monotonic()
	switch {
	case s.sources.changed:
		err = s.stored.SaveSubscriptions(s.sources.subscriptionsToStore(), s.progress(true))
	case now >= s.checkpointAt:
		s.sources.advanceIdleFeeds()
		s.checkpointAt, err = now+checkpointInterval, s.stored.Checkpoint(s.progress(true))
	case s.flights.mustSave, s.saveAt != 0 && now >= s.saveAt:
		err = s.stored.Save(s.progress(true))
	default:
		return nil
	}
	if err == nil {
		s.sources.changed, s.flights.mustSave, s.flights.changed, s.saveAt = false, false, false, 0
	}
	return err
}

// nextDue returns the monotonic time at which the next step must run even without a wakeup.
func (s *sender) nextDue() time.Duration {
	clock, due := s.session.server.clock, s.checkpointAt
	if s.flights.changed {
		if s.saveAt == 0 {
			s.saveAt = clock.Monotonic() + saveDelay
		}
		due = min(due, s.saveAt)
	}
	// firstDue returns the due time of the earliest delayed message.
	if at, found := s.sources.firstDue(&s.flights); found && len(s.flights.unsent) == 0 && !s.flights.outOfIDs() {
		wait := min(max(at-clock.WallMs(), 1), checkpointInterval.Milliseconds())
		due = min(due, clock.Monotonic()+time.Duration(wait)*time.Millisecond)
	}
	return due
}

// send writes the due PUBREL packets, and as many messages as the window allows.
func (s *sender) send() error {
	n := s.session
	if n.relay != nil {
		return n.relay.send(s)
	}
	loader := mqttstore.Loader{Store: n.hub.store}
	for len(s.flights.pubrels)+len(s.flights.unsent) > 0 {
		now := n.server.clock.WallMs()
		batch, err := s.nextBatch(&loader, now)
		if err != nil || len(batch)+len(s.flights.pubrels) == 0 {
			return err
		}
		if err := n.checkMaySend(); err != nil {
			return err
		}
		if err := n.writeAll(func(to *bytes.Buffer) error { return s.encode(to, batch, now) }); err != nil {
			return err
		}
	}
	return nil
}

func (n *session) checkMaySend() error {
	if err := n.server.service.CheckRightsUnchanged(&n.call); err != nil {
		return err
	}
	return api.CheckEgress(&n.call)
}

// nextBatch returns the flights of the next write, with their messages.
func (s *sender) nextBatch(loader *mqttstore.Loader, now int64) (batch []*flight, err error) {
	for size, at := 0, s.session.server.clock.Monotonic(); size < maxWriteBytes; {
		f, blocked := s.flights.pop(at)
		if blocked != nil && len(batch)+len(s.flights.pubrels) == 0 {
			if err := s.unblock(blocked); err != nil {
				return nil, err
			}
			at = s.session.server.clock.Monotonic()
			continue
		}
		if f == nil {
			break
		}
		if f.message == nil || f.part == nil && loader.Store.MayBePurged(&f.message.Message) {
			if f.message, err = s.sources.load(loader, &f.Ref); err != nil {
				return nil, err
			}
		}
		if f.message != nil && f.part == nil { // a part has redacted its messages
			if f.message, err = s.session.redact(f.message); err != nil {
				return nil, err
			}
		}
		if f.message == nil || !f.Sent && f.message.expires <= now { // a delivery that has begun does not expire
			s.flights.discard(f)
			continue
		}
		batch, size = append(batch, f), size+len(f.message.topic)+len(f.message.Payload)
	}
	return batch, nil
}

func (s *sender) encode(to *bytes.Buffer, batch []*flight, now int64) error {
	n := s.session
	p := packets.Packet{ProtocolVersion: n.version, FixedHeader: packets.FixedHeader{Type: packets.Pubrel}}
	for _, r := range s.flights.pubrels {
		p.PacketID, p.ReasonCode = r.id, r.code
		if err := n.encodeNext(to, &p); err != nil {
			return err
		}
	}
	s.flights.pubrels = nil
	for _, f := range batch {
		err := n.appendPublish(to, &p, f, now)
		if errors.Is(err, errTooLarge) { // MQTT requires that such a message is dropped as if it had been delivered
			s.flights.discard(f)
			continue
		}
		if err != nil {
			return err
		}
		f.message, f.Sent = nil, true
	}
	n.server.metrics.sent.Add(int64(len(batch)))
	return nil
}

// close stores the session after all other goroutines of the connection have ended.
func (s *sender) close() error {
	s.session.hub.setSender(s, false)
	s.applyAcks()
	s.sources.advanceIdleFeeds()
	progress := s.progress(false)
	s.sources.close()
	return s.stored.Close(s.sources.closeParts(s.session.expirySeconds), progress)
}
