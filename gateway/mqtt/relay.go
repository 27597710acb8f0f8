package mqtt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/value"
)

// This file is the region's end of a part (parts.go): a session without a socket, whose sender passes its packets to the machine that
// has the client's connection.

const partFeed api.RegionFeed[partRequest, partOutput] = "mqtt-part/1"

// partRequest opens a part.
type partRequest struct {
	Name, Suffix string // see api.PartName and api.PartRoute
	Tag          uint64
	Bridge       bool
	Clean        bool
	Window       int
	Expiry       uint32
	Handover     *mqttstore.Handover
	Held         []byte // see flights.takeBack
	Crashed      bool   // see mqttstore.Part
	Claims       bool   // the connection asks for claims, which one of 0.4.0 does not
}

// partInput is a message to a part, as JSON. It has at most one of Sync, Subscribe, Recheck and Close.
type partInput struct {
	Acks    []partAck `json:"acks,omitempty"`
	Written int64     `json:"written,omitempty"` // counts further messages that have left the connection's queue
	Call    uint64    `json:"call,omitempty"`    // numbers a Sync, Subscribe or Recheck for its answer

	Sync           *partSync               `json:"sync,omitempty"`
	Subscribe      *mqttstore.Subscription `json:"subscribe,omitempty"`
	RetainHandling byte                    `json:"retainHandling,omitempty"`
	Recheck        bool                    `json:"recheck,omitempty"`
	Claim          uint64                  `json:"claim,omitempty"` // with Recheck: the number of the last message to claim
	Close          *uint32                 `json:"close,omitempty"` // the expiry of the session
}

type partAck struct {
	Kind    byte `json:"kind"`
	ID      byte `json:"id"`
	Refused bool `json:"refused,omitempty"`
}

// partSync makes the subscriptions of a part agree with those of its session. A part delivers nothing before the first.
type partSync struct {
	Keep     []string                 `json:"keep,omitempty"` // the digests of all filters of the session
	Add      []mqttstore.Subscription `json:"add,omitempty"`  // if the part lacks them
	LeftAt   int64                    `json:"leftAt,omitempty"`
	OnlyCopy bool                     `json:"onlyCopy,omitempty"` // the part has filters that the session knows only by their digests
}

// partOutput is what a part sends.
type partOutput struct {
	Messages []relayedMessage
	Released []byte   // the packet ids of PUBREL packets
	Answered uint64   // partInput.Call
	Refusal  byte     // its reason code
	Gone     []uint64 // the answer to a Recheck; see findGone

	Progress      *partProgress            // nil from a member of 0.4.0
	Subscriptions []mqttstore.Subscription // with an answer, because the connection knows some only by their digests
}

type relayedMessage struct {
	ID, QoS             byte
	Duplicate, Retain   bool
	Topic               string
	Payload, Properties []byte
	Expires             int64
	Identifiers         []int
	Unclaimed           bool

	arrivedAt time.Duration // monotonic, at the connection
}

// maxRelayedBytes limits the messages of a part that the connection has yet to write. So the connection can always read on, and no
// PUBREL waits behind a message that waits for the client's window.
const maxRelayedBytes = 256 << 10

// relay takes the place of the socket in the session of a part.
type relay struct {
	session *session
	suffix  string
	calls   chan partInput
	out     chan partOutput
	written atomic.Int64
	adopted bool // it continues from a handover
	crashed bool // see mqttstore.Part

	// The fields below are guarded by sender.lock.
	unwritten      []unwrittenFlight
	unwrittenBytes int
	forgotten      uint64 // counts the messages before those
}

type unwrittenFlight struct {
	*flight
	size    int
	relayed *message // nil once an erasure has deleted it
}

// servePart opens the session of a part. The location of the connection has audited the subscriptions, and counts the usage.
func (s *Server) servePart(ctx context.Context, c *api.Call, r partRequest) (regionfeed.Source[partOutput], error) {
	n := &session{server: s, version: 5, name: r.Name + r.Suffix, tag: r.Tag, expirySeconds: r.Expiry, call: *c, done: make(chan struct{})}
	n.key, n.bridge, n.envelope.Region = c.Tenant+"\x00"+c.FabricName+"\x00\x00"+n.name, r.Bridge, c.Fabric.Scope.Region
	n.relay = &relay{session: n, suffix: r.Suffix, adopted: r.Handover != nil, crashed: r.Crashed, calls: make(chan partInput, 1), out: make(chan partOutput)}
	n.ctx, n.stop = context.WithCancelCause(context.Background())
	if !n.takeOver(ctx) {
		n.stop(nil)
		return nil, regionfeed.Interruption(n.envelope.Region)
	}
	stored, err := n.hub.store.OpenNamed(&n.call, n.name, r.Clean, r.Expiry)
	if err == nil && r.Handover != nil {
		if err = stored.Adopt(ctx, r.Handover, r.Crashed); err != nil {
			err = cmp.Or(stored.Close(r.Expiry, nil), err)
		}
	}
	if err != nil {
		n.stop(err)
		n.unregister()
		return nil, err
	}
	n.sender = newSender(n, stored, min(r.Window, partWindow))
	n.sender.flights.maxID, n.sender.flights.claimsLater = slotSize-1, r.Claims
	n.sender.flights.mustSave = n.sender.flights.mustSave || r.Handover != nil
	n.sender.flights.hold(r.Held)
	go n.relay.run() // Close waits for it
	return n.relay, nil
}

// run is the read loop of a part.
func (r *relay) run() {
	n := r.session
	defer n.unregister()
	for n.ctx.Err() == nil {
		select {
		case in := <-r.calls:
			if err := r.handle(&in); err != nil {
				n.stop(err)
			}
		case <-n.ctx.Done():
		}
	}
	n.goroutines.Wait()
	r.forgetWritten()
	if err := n.sender.close(); err != nil {
		n.server.log.Warn("the end of an MQTT session was not stored", "region", n.envelope.Region, "error", api.AsError(err).Code)
	}
}

func (r *relay) handle(in *partInput) error {
	n := r.session
	if in.Close != nil {
		n.expirySeconds = *in.Close
		return errDisconnected
	}
	return n.sender.withLock(func(ctx context.Context) (err error) {
		s, answer := &n.sender.sources, partOutput{Answered: in.Call}
		if in.Recheck {
			if err := n.sender.claim(r.unwrittenUpTo(in.Claim)); err != nil {
				return err
			}
			if answer.Gone, err = r.findGone(); err != nil {
				return err
			}
			return r.emit(answer)
		}
		if in.Sync != nil {
			if err := r.sync(ctx, in.Sync); err != nil {
				n.stop(err) // before the sender can take a step
				return err
			}
		} else if err := s.refresh(ctx); err != nil {
			return err
		} else if in.Subscribe != nil {
			answer.Refusal = codeOf(s.add(ctx, *in.Subscribe, in.RetainHandling)).Code
		}
		if err := n.sender.storeSubscriptions(); err != nil {
			return err
		}
		return r.emit(answer)
	})
}

func (r *relay) sync(ctx context.Context, wanted *partSync) error {
	n := r.session
	s := &n.sender.sources
	var notBefore int64
	isNew := len(s.record.Parts()) == 0 // or it is not persistent, has expired, or was at a member that has left
	if isNew {
		// After a crash nothing says what the client has received, and QoS 2 forbids to repeat it.
		if wanted.OnlyCopy || r.crashed && slices.ContainsFunc(wanted.Add, func(sub mqttstore.Subscription) bool { return sub.QoS == 2 }) {
			return errSessionLost()
		}
		s.record.SetParts([]mqttstore.Part{{Region: n.envelope.Region}})
		s.changed, notBefore = true, wanted.LeftAt
	}
	slices.Sort(wanted.Keep)
	for _, sub := range slices.Clone(s.subscriptions) {
		if _, kept := slices.BinarySearch(wanted.Keep, digestOf(sub.Filter)); !kept {
			if sub.group != "" { // the session will still send these messages
				if err := n.sender.claim(append(r.unwrittenUpTo(math.MaxUint64), n.sender.flights.unsent...)); err != nil {
					return err
				}
			}
			s.remove(sub)
		}
	}
	var err error
	if !isNew { // it would drop the cursors of a handover, which have no subscriptions yet
		err = s.refresh(ctx)
	}
	for _, stored := range wanted.Add {
		group, _, _ := splitShared(stored.Filter)
		if group != "" || !r.adopted {
			stored.Since = max(stored.Since, notBefore)
		}
		switch {
		case err != nil || s.find(stored.Filter) != nil:
		case notBefore != 0 && group != "" && stored.QoS == 2:
			err = r.rejoinExactlyOnce(ctx, stored)
		default:
			err = s.addLate(ctx, stored)
		}
	}
	if err != nil {
		return err
	}
	return s.refresh(ctx)
}

// addLate adds a subscription that the client has made before its part had it. It gets the messages since then.
func (s *sources) addLate(ctx context.Context, stored mqttstore.Subscription) error {
	sub := newSubscription(stored)
	for _, stream := range s.streamsOf(sub) {
		if sub.group != "" { // join begins at Since
			break
		}
		start, err := stream.At(ctx, sub.Since)
		switch f := s.feedOf(stream.ID); {
		case errors.Is(err, mqttstore.ErrGone):
		case err != nil:
			return err
		case f == nil:
			s.addFeed(stream, mqttstore.Cursor{Stream: stream.ID, Position: start})
		case f.tail != nil:
			f.setStart(sub.Filter, start)
		}
	}
	s.subscriptions, s.changed = append(s.subscriptions, sub), true
	return s.attach(ctx, sub, false)
}

func (r *relay) emit(out partOutput) error {
	if out.Progress = r.progress(); out.Answered != 0 && out.Progress != nil {
		out.Subscriptions = r.session.sender.sources.subscriptionsToStore()
	}
	select {
	case r.out <- out:
		return nil
	case <-r.session.ctx.Done():
		return context.Cause(r.session.ctx)
	}
}

// send is sender.send for a part.
func (r *relay) send(s *sender) (err error) {
	loader := mqttstore.Loader{Store: r.session.hub.store}
	for r.forgetWritten(); err == nil; {
		var batch []*flight
		now := r.session.server.clock.WallMs()
		if r.unwrittenBytes < maxRelayedBytes {
			batch, err = s.nextBatch(&loader, now)
		}
		if err != nil || len(batch)+len(s.flights.pubrels) == 0 {
			return err
		}
		var out partOutput
		for _, release := range s.flights.pubrels {
			out.Released = append(out.Released, byte(release.id))
		}
		for _, f := range batch {
			out.Messages = append(out.Messages, toRelayed(f, now))
			r.unwritten, r.unwrittenBytes = append(r.unwritten, unwrittenFlight{f, f.message.size, f.message}), r.unwrittenBytes+f.message.size
			f.message, f.Sent = nil, true
		}
		s.flights.pubrels = nil
		err = r.emit(out)
	}
	return err
}

// forgetWritten frees the room of the messages that the connection has written.
func (r *relay) forgetWritten() {
	count := min(int(r.written.Swap(0)), len(r.unwritten))
	for _, f := range r.unwritten[:count] {
		r.unwrittenBytes -= f.size
	}
	r.unwritten, r.forgotten = slices.Delete(r.unwritten, 0, count), r.forgotten+uint64(count)
}

// unwrittenUpTo returns the flights of the unwritten messages up to a number.
func (r *relay) unwrittenUpTo(number uint64) (list []*flight) {
	for i, f := range r.unwritten {
		if r.forgotten+uint64(i) < number {
			list = append(list, f.flight)
		}
	}
	return list
}

func toRelayed(f *flight, now int64) relayedMessage {
	m := f.message
	out := relayedMessage{ID: byte(f.PacketID), QoS: f.QoS, Duplicate: f.Sent, Retain: f.Retain, Topic: m.topic, Payload: m.Payload, Expires: m.expires,
		Identifiers: f.Identifiers, Unclaimed: f.unclaimed}
	if m.properties != nil {
		out.Properties = value.AppendJSON(nil, propertiesOf(&packets.Packet{Properties: *m.properties}, now))
	}
	return out
}

func (m *relayedMessage) message() *message {
	out := &message{topic: m.Topic, topicValid: true, expires: m.Expires, size: len(m.Topic) + len(m.Payload) + len(m.Properties) + messageOverhead}
	out.Payload = m.Payload
	if properties, err := value.Parse(m.Properties, value.DefaultLimits); m.Properties != nil && err == nil && !properties.IsNull() {
		out.properties = new(packets.Properties)
		setProperties(out.properties, properties, 0)
	}
	return out
}

// Receive implements regionfeed.Receiver.
func (r *relay) Receive(data []byte) {
	n := r.session
	var in partInput
	if err := json.Unmarshal(data, &in); err != nil {
		n.stop(err)
		return
	}
	n.sender.acksMu.Lock()
	for _, a := range in.Acks {
		n.sender.acks = append(n.sender.acks, ack{a.Kind, uint16(a.ID), a.Refused})
	}
	n.sender.acksMu.Unlock()
	r.written.Add(in.Written)
	if signal(n.sender.wakeup); in.Call == 0 && in.Close == nil {
		return
	}
	select {
	case r.calls <- in:
	case <-n.ctx.Done():
	}
}

// Next implements regionfeed.Source. It fails only once the session is stored, because the region may then move to another machine.
func (r *relay) Next(ctx context.Context) (partOutput, error) {
	n := r.session
	select {
	case out := <-r.out:
		return out, nil
	case <-ctx.Done():
	case <-n.ctx.Done():
	}
	r.Close()
	if e, ok := errors.AsType[*api.Error](context.Cause(n.ctx)); ok {
		return partOutput{}, e
	}
	if errors.Is(context.Cause(n.ctx), packets.ErrSessionTakenOver) { // after an interruption the connection would take the part back
		return partOutput{}, api.Fail(api.Refused, "another connection has taken over the MQTT session")
	}
	return partOutput{}, regionfeed.Interruption(n.envelope.Region)
}

// Close implements regionfeed.Source.
func (r *relay) Close() {
	r.session.stop(errDisconnected)
	<-r.session.done
}
