package mqtt

import (
	"bytes"
	"context"
	"errors"
	"hash/fnv"
	"maps"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/dispatch"
)

// inboundPacket is a PUBLISH or PUBREL of a client.
type inboundPacket struct {
	message   api.Publication
	topic     string
	isPubrel  bool // it is a PUBREL
	qos       byte
	id        uint16
	duplicate bool // it repeats an unreleased message of QoS 2
	published bool // set only if the other packets may have other outcomes
	size      int
	digest    uint64 // a hash of the topic and the payload; only with QoS 2
	refusal   error
	failure   error // why the message may not have been published, through no fault of its own
}

// publisher stores the messages of one MQTT connection in streams. It commits and answers PUBLISH and PUBREL packets in the order
// of their arrival. Packets that arrive during a commit share the next one. Its goroutine runs only while packets are queued.
//
// With QoS 2 (exactly once), a client may repeat a PUBLISH until it gets PUBREC, and then releases the packet id with PUBREL.
// The publisher remembers the unreleased ids to detect duplicates.
type publisher struct {
	session  *session
	stored   *mqttstore.Session
	dequeued chan struct{} // signalled when the goroutine takes the queue or ends

	mu            sync.Mutex
	queue         []inboundPacket
	bytes         int
	queueSizeHint int // the recent length of the queue, with which the next one is allocated
	running       bool
	pongAt        time.Duration // monotonic; when a blocked reader sends PINGRESP; 0 if it has not waited since the goroutine began

	// The following fields belong to the goroutine.
	commitQueue *commitQueue // group commit with the other connections that use the same credential
	// unreleased has the digests of the QoS 2 messages without a PUBREL. A client that has lost its state reuses an id without releasing it, so
	// only a message with the same digest is a duplicate.
	unreleased map[uint16]uint64
	failed     bool // a packet was left unanswered; later ones must not overtake it, because the client will send it again
}

// maxQueuedBytes limits the queue of a publisher, the queue of a subscriber's stream reader, and the size of a merged commit.
const maxQueuedBytes = 4 << 20

func newPublisher(n *session, stored *mqttstore.Session) *publisher {
	return &publisher{session: n, stored: stored, dequeued: make(chan struct{}, 1), unreleased: stored.Unreleased}
}

func (p *publisher) close() {
	if p.commitQueue != nil {
		p.session.hub.releaseCommitQueue(p.session.envelope)
	}
}

func (p *publisher) handlePublish(packet *packets.Packet) error {
	in := inboundPacket{topic: packet.TopicName, qos: packet.FixedHeader.Qos, id: packet.PacketID, size: packet.FixedHeader.Remaining + messageOverhead}
	if in.qos == 2 {
		h := fnv.New64a()
		_, _ = h.Write(append([]byte(packet.TopicName), 0))
		_, _ = h.Write(packet.Payload)
		in.digest = h.Sum64()
	}
	var code packets.Code
	if in.message, code = p.session.toPublication(packet); code != packets.CodeSuccess {
		in.refusal = code
	}
	return p.enqueue(&in)
}

// enqueue waits for room in the queue. A client that keeps to the Receive Maximum with small messages never waits.
func (p *publisher) enqueue(in *inboundPacket) error {
	if err := p.waitUntil(func() bool { return len(p.queue) < maxInFlight && p.bytes < maxQueuedBytes }); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queue == nil {
		p.queue = make([]inboundPacket, 0, p.queueSizeHint)
	}
	p.queue, p.bytes = append(p.queue, *in), p.bytes+in.size
	if !p.running {
		p.running = true
		p.session.goroutines.Go(p.run)
	}
	return nil
}

// drain waits until all queued packets are answered.
func (p *publisher) drain() error { return p.waitUntil(func() bool { return !p.running }) }

// waitUntil blocks the read loop until condition, evaluated under the lock, is true. During a long delay, such as that of a
// rate limit, a PINGREQ may go unread, so waitUntil sends an unsolicited PINGRESP twice in each keep-alive period.
func (p *publisher) waitUntil(condition func() bool) error {
	n := p.session
	interval := n.idleTimeout / 3 // idleTimeout is 1.5 keep-alive periods
	for {
		p.mu.Lock()
		if condition() {
			p.mu.Unlock()
			return nil
		}
		now := n.server.clock.Monotonic()
		due := p.pongAt != 0 && p.pongAt <= now
		if interval > 0 && (due || p.pongAt == 0) {
			p.pongAt = now + interval
		}
		wait := p.pongAt - now
		p.mu.Unlock()
		if due {
			if err := n.pong(); err != nil {
				return err
			}
		}
		if interval == 0 {
			wait = time.Hour
		}
		timer := n.server.clock.Timer(wait)
		select {
		case <-p.dequeued:
		case <-timer.C():
		case <-n.ctx.Done():
		}
		if timer.Stop(); n.ctx.Err() != nil {
			return context.Cause(n.ctx)
		}
	}
}

func (p *publisher) run() {
	if p.commitQueue == nil {
		p.commitQueue = p.session.hub.acquireCommitQueue(p.session.envelope)
	}
	for {
		p.mu.Lock()
		list := p.queue
		if p.queue, p.bytes, p.running = nil, 0, list != nil; list == nil {
			p.pongAt = 0
		} else {
			p.queueSizeHint = max(len(list), p.queueSizeHint*3/4)
		}
		p.mu.Unlock()
		signal(p.dequeued)
		if list == nil {
			return
		}
		p.publish(list)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// publish commits and acknowledges packets, in one transaction if it can.
func (p *publisher) publish(list []inboundPacket) {
	if p.failed {
		return
	}
	n := p.session
	messages, unreleased := p.selectMessages(list)
	alone := true
	err := retryWhileRateLimited(n.ctx, n.server.clock, func() (err error) {
		alone, err = p.commit(messages, unreleased)
		return err
	})
	if err == nil && unreleased != nil {
		p.unreleased = unreleased
	}
	switch {
	case errors.Is(err, errNotAtomic):
		p.publishEach(list, messages)
	case len(messages) == 0 || !dispatch.IsRefusal(err):
		p.sendAcks(list, err)
	case alone && len(messages) == 1:
		p.setOutcome(messages[0], err)
		p.sendOutcomes(list)
	default: // any message may have caused the refusal, even one of another connection
		p.publishEach(list, messages)
	}
}

// selectMessages returns the packets whose messages must be published, and the new value of p.unreleased, or nil if it is unchanged.
func (p *publisher) selectMessages(list []inboundPacket) (messages []*inboundPacket, changed map[uint16]uint64) {
	ids, messages := p.unreleased, make([]*inboundPacket, 0, len(list))
	edit := func() map[uint16]uint64 {
		if changed == nil {
			changed = make(map[uint16]uint64, len(ids)+1)
			maps.Copy(changed, ids)
			ids = changed
		}
		return changed
	}
	for i := range list {
		in := &list[i]
		digest, used := ids[in.id]
		if in.qos == 2 && !used && len(ids) >= maxInFlight {
			in.refusal = packets.ErrReceiveMaximum
		}
		switch {
		case in.refusal != nil && p.endsConnection(in, codeOf(in.refusal)):
			return messages, changed
		case in.isPubrel && used:
			delete(edit(), in.id)
		case in.isPubrel, in.refusal != nil:
		case in.qos == 2 && used && digest == in.digest:
			in.duplicate = true
		case in.qos == 2:
			edit()[in.id] = in.digest
			messages = append(messages, in)
		default:
			messages = append(messages, in)
		}
	}
	return messages, changed
}

// commit stores messages and the unreleased ids in one transaction, so that a crash cannot make a message of QoS 2 look new.
// alone reports that the transaction was not merged with those of other connections.
func (p *publisher) commit(messages []*inboundPacket, unreleased map[uint16]uint64) (alone bool, err error) {
	storeIDs := unreleased != nil && p.stored.Persistent
	if len(messages) == 0 {
		if storeIDs {
			err = p.stored.SaveUnreleased(unreleased)
		}
		return true, err
	}
	t := &transaction{messages: publicationsOf(messages)}
	if !api.StreamsOf(p.session.server.service).CanPublishAll(&p.session.call, t.messages) {
		return true, errNotAtomic
	}
	if storeIDs {
		t.records = append(t.records, p.stored.UnreleasedRecord(unreleased))
	}
	return p.commitQueue.commit(p.session, t)
}

func publicationsOf(messages []*inboundPacket) []api.Publication {
	list := make([]api.Publication, len(messages))
	for i, in := range messages {
		list[i] = in.message
	}
	return list
}

// endsConnection reports whether a refusal closes the connection, after which the client sends the packet again. MQTT 3 has no
// other way to refuse a message.
func (p *publisher) endsConnection(in *inboundPacket, code packets.Code) bool {
	if in.qos == 0 {
		return in.isPubrel
	}
	return p.session.version < 5 || code == packets.ErrServerBusy || code == packets.ErrServerShuttingDown || code == packets.ErrReceiveMaximum
}

// failureCode returns the code for a transaction that has failed through no fault of a message. A client drops a message that is refused, so
// the code is one that closes the connection.
func failureCode(failure error) packets.Code {
	code := codeOf(failure)
	if failure == nil || code == packets.ErrServerShuttingDown {
		return code
	}
	return packets.ErrServerBusy
}

func (in *inboundPacket) reasonCode(failure error) packets.Code {
	switch {
	case in.published:
		return packets.CodeSuccess
	case in.refusal != nil:
		return codeOf(in.refusal)
	case in.failure != nil:
		return failureCode(in.failure)
	}
	return failureCode(failure)
}

// sendAcks acknowledges packets in one write. failure is the error of their transaction. After a packet that ends the connection it
// still acknowledges the published ones, which the client would otherwise send again.
func (p *publisher) sendAcks(list []inboundPacket, failure error) {
	n := p.session
	var fatal error
	var accepted, refused int64
	err := n.writeAll(func(to *bytes.Buffer) (err error) {
		ack := packets.Packet{ProtocolVersion: n.version}
		for i := range list {
			in := &list[i]
			if fatal != nil && !in.published {
				continue
			}
			code := in.reasonCode(failure)
			if code != packets.CodeSuccess {
				if refused++; p.endsConnection(in, code) {
					fatal = code
					p.logFatalRefusal(in)
					continue
				}
			} else if !in.isPubrel {
				accepted++
			}
			ack.FixedHeader.Type, ack.PacketID, ack.ReasonCode = ackType(in), in.id, code.Code
			if err == nil && (in.qos > 0 || in.isPubrel) {
				err = n.encodeNext(to, &ack)
			}
		}
		return err
	})
	n.server.metrics.received.Add(accepted)
	n.server.metrics.refused.Add(refused)
	if p.failed = fatal != nil; p.failed {
		err = fatal
	}
	if err != nil {
		n.stop(err)
	}
}

// logFatalRefusal logs why a connection is closed, because MQTT 3 cannot tell the client. Such clients reconnect in a loop, so
// a server logs at most one line a second.
func (p *publisher) logFatalRefusal(in *inboundPacket) {
	n, s := p.session, p.session.server
	if in.refusal == nil || n.version >= 5 {
		return
	}
	if second := s.clock.WallMs() / 1000; s.refusalLoggedAt.Swap(second) != second {
		topic, reason := n.redactForLog(in, in.refusal)
		s.log.Warn("a refused message closes the connection of an MQTT 3 client, and blocks its later messages as long as the client resends it",
			"client", n.clientID, "topic", topic, "error", reason)
	}
}

func ackType(in *inboundPacket) byte {
	switch {
	case in.isPubrel:
		return packets.Pubcomp
	case in.qos == 2:
		return packets.Pubrec
	}
	return packets.Puback
}
