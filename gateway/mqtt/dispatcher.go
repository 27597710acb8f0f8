package mqtt

import (
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// dispatcher picks the next messages for one MQTT client. The client's sender runs it once in each iteration (step) of its loop, and it does a
// bounded amount of work.
//
// Messages are stored in streams, which are durable logs. The topic orders/eu belongs to the stream "orders" if that exists, and otherwise to
// the default stream. The client reads each stream through a cursor, its feed. Positions count batches, each the messages of one transaction.
// A picked message becomes a flight, which is tracked until it is acknowledged. The window limits the unacknowledged flights.
//
// Shared subscriptions are served first. Next come messages that were published with a delay and are now due. The session stores a copy of
// such a message (parked) or, if it has no room, only a reference (deferred); the deferred ones go first. Last, the dispatcher reads one page
// of the retained messages that a SUBSCRIBE asked for (a scan) or, if no scan is ready, the feeds.
type dispatcher struct {
	*sources
	flights       *flights
	persistent    bool
	now           int64     // Unix milliseconds
	newSharedQoS2 []*flight // new shared flights with QoS 2 of a persistent session
}

// maxDeferred limits the messages that wait in memory for their due time. At the limit, the feeds pause.
const maxDeferred = 1000

func (d *dispatcher) run() error {
	for _, f := range d.feeds {
		f.drained = false
	}
	if !d.flights.unsentFitWindow() || d.flights.outOfIDs() {
		return nil
	}
	d.dispatchShared()
	if err := d.dispatchDeferred(); err != nil {
		return err
	}
	if err := d.dispatchParked(); err != nil {
		return err
	}
	if i := slices.IndexFunc(d.scans, d.mayScan); i >= 0 && !d.flights.outOfIDs() {
		return d.dispatchRetained(i)
	}
	d.rounds++
	for i := range d.feeds {
		if f := d.feeds[(i+d.rounds)%len(d.feeds)]; d.mayRead(f) {
			if err := d.dispatchFeed(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasPendingWork reports, after the flights are sent, whether the sender should run another step without waiting for a signal.
func (d *dispatcher) hasPendingWork() bool {
	if len(d.flights.unsent) > 0 || d.flights.outOfIDs() {
		return false // an acknowledgement will open the window
	}
	for _, p := range d.parts {
		if p.hasMessages() {
			return true
		}
	}
	at, deferred := d.firstDue(d.flights)
	return slices.ContainsFunc(d.scans, d.mayScan) || deferred && at <= d.session.server.clock.WallMs() ||
		slices.ContainsFunc(d.feeds, func(f *feed) bool { return d.mayRead(f) && f.hasPending() }) ||
		d.flights.freeSlots() > 0 && d.flights.hasCopyCapacity() && slices.ContainsFunc(d.members, func(m *membership) bool { return len(m.messages) > 0 })
}

func (d *dispatcher) mayRead(f *feed) bool {
	return f.tail != nil && len(d.deferred) < maxDeferred && !d.behindBarrier(f) // tail is nil while the feed has no subscription
}

// behindBarrier reports whether a feed must wait for the feed of the default stream. When a stream is new, earlier messages of its topics can
// be in the default stream. To keep them in order, the other feeds wait until that one is dispatched up to its barrier position.
func (d *dispatcher) behindBarrier(f *feed) bool {
	defaultFeed := d.feeds[0]
	return f != defaultFeed && defaultFeed.tail != nil && defaultFeed.Before(&defaultFeed.barrier)
}

// mayScan reports whether retained messages may be sent. They wait until their feed has delivered everything published before
// the SUBSCRIBE. A client would otherwise get the newest value of a topic before older ones.
func (d *dispatcher) mayScan(scan mqttstore.Scan) bool {
	f := d.feedOf(scan.Stream)
	return f == nil || f.tail == nil || f.hasReached(f.subscribedAt(scan.Filter)) && !d.behindBarrier(f)
}

// readLimit returns the first batch of a feed that must wait for retained messages.
func (d *dispatcher) readLimit(f *feed) uint64 {
	limit := uint64(math.MaxUint64)
	for _, scan := range d.scans {
		if scan.Stream == f.stream.ID {
			limit = min(limit, f.subscribedAt(scan.Filter))
		}
	}
	return limit
}

func (d *dispatcher) dispatchFeed(f *feed) error {
	// A barrier can open in the middle of a step. The scans that it held back must run first, because fill deletes their start positions.
	if slices.ContainsFunc(d.scans, func(s mqttstore.Scan) bool { return s.Stream == f.stream.ID && d.mayScan(s) }) {
		return nil
	}
	if err := f.fill(); err != nil {
		return err
	}
	limit := d.readLimit(f)
	for !d.flights.full() && len(d.deferred) < maxDeferred && !d.record.Parked.Full() {
		m := f.next(limit)
		if m == nil {
			break
		}
		switch delivery := d.match(f, m); {
		case delivery == nil:
		case d.persistent && m.Due > d.now: // due times apply only to stored subscriptions
			d.delay(f, m)
		default:
			d.flights.add(delivery)
		}
	}
	return nil
}

// match returns the one flight for all subscriptions of a feed that select a message, or nil.
func (d *dispatcher) match(f *feed, m *message) (out *flight) {
	if f.HasDeliveredOriginal(&m.Message) {
		return nil
	}
	for _, sub := range f.subscriptions {
		// A message is early if it was published before the subscription began.
		early := m.CopyBytes() == 0 && m.Batch() < f.Starts[sub.Filter] // a parked copy has no batch
		if early || !d.selects(sub, f.stream.Name, m) {
			continue
		}
		if out == nil {
			out = &flight{message: m}
		}
		d.applyOptions(sub, out)
	}
	return out
}

// selects reports whether a subscription gets a message of a stream.
func (d *dispatcher) selects(sub *subscription, stream string, m *message) bool {
	session := d.session
	switch {
	case !m.topicValid || m.expires <= d.now || !matches(sub.filter, m.topic):
		return false
	case m.Tag.Client == session.tag && sub.group == "" && (sub.NoLocal || session.bridge): // the client's own message
		return false
	case stream != DefaultStream && stream != sub.primaryStream && !m.Tag.MQTT:
		// The primary stream is the one that the filter's first level names, or else the default stream. From other streams, a filter with
		// a leading wildcard gets only the messages published over MQTT, which would be in the default stream if theirs did not exist.
		return false
	case stream == DefaultStream && sub.primaryStream != DefaultStream && sub.Stream != DefaultStream && (!m.Tag.MQTT || m.Tag.Shadowed):
		// The publisher may have lacked permission for the topic's own stream. Shadowed means that the topic had such a stream, but
		// the publisher could not see it, so the message went to the default stream.
		return false
	}
	if shown, err := session.redact(m); shown == nil && err == nil { // the sender checks again, and reports an error
		return false
	}
	return session.mayReceive(stream, m.topic)
}

// applyOptions adds the options of a subscription to a flight.
func (d *dispatcher) applyOptions(sub *subscription, f *flight) {
	f.QoS = max(f.QoS, min(sub.QoS, f.message.qos()))
	f.Retain = f.Retain || f.message.Tag.Retain && (sub.RetainAsPublished || d.session.bridge)
	if sub.Identifier != 0 {
		f.Identifiers = append(f.Identifiers, sub.Identifier)
	}
}

func (d *dispatcher) dispatchDeferred() (err error) {
	if len(d.deferred) == 0 {
		return nil
	}
	loader := mqttstore.Loader{Store: d.store}
	d.deferred = slices.DeleteFunc(d.deferred, func(deferral mqttstore.Deferral) bool {
		if err != nil || deferral.Due > d.now || d.flights.full() {
			return false
		}
		var m *message
		m, err = d.load(&loader, &deferral.Ref)
		if f := d.feedOf(deferral.Stream); m != nil && f != nil {
			if delivery := d.match(f, m); delivery != nil {
				d.flights.add(delivery)
			}
		}
		d.flights.changed = true
		return err == nil
	})
	return err
}

// dispatchRetained reads one page of retained messages for d.scans[index].
func (d *dispatcher) dispatchRetained(index int) error {
	scan := &d.scans[index]
	f, sub := d.feedOf(scan.Stream), d.find(scan.Filter)
	var page []mqttstore.Message
	var next string
	if f != nil && slices.Contains(f.subscriptions, sub) {
		ctx, cancel := d.session.server.detachedContext()
		defer cancel()
		_, prefix := splitTopic(literalPrefix(sub.filter), func(name string) bool { return name == f.stream.Name })
		var err error
		if page, next, err = f.stream.Retained(ctx, prefix, scan.After); err != nil && !errors.Is(err, mqttstore.ErrGone) {
			return err
		}
	}
	for i := range page {
		m := newMessage(&page[i], topicOf(f.stream.Name, string(page[i].Key)))
		start := f.subscribedAt(sub.Filter)
		if start > 0 && m.Batch() >= start || !d.selects(sub, f.stream.Name, m) { // the feed delivers what was published after SUBSCRIBE
			continue
		}
		delivery := &flight{Flight: mqttstore.Flight{Retain: true}, message: m}
		d.applyOptions(sub, delivery)
		if d.flights.add(delivery); d.flights.outOfIDs() {
			next = page[i].ScanKey()
			break
		}
	}
	if scan.After, d.flights.changed = next, true; next == "" {
		d.scans = slices.Delete(d.scans, index, index+1)
	}
	return nil
}

// dispatchShared takes messages of shared subscriptions only while the client can receive them at once, because other members
// of the group may be idle.
func (d *dispatcher) dispatchShared() {
	for round, found := 0, true; found && round < maxInFlight; round++ {
		found = false
		for _, from := range d.members {
			if d.flights.freeSlots() == 0 || !d.flights.unsentFitWindow() || d.flights.full() || !d.flights.hasCopyCapacity() {
				return
			}
			select {
			case m := <-from.messages:
				d.addShared(from, m)
				found = true
			default:
			}
		}
	}
}

// addShared queues a message of a shared subscription. If an earlier connection already had it in flight, that flight is reused.
func (d *dispatcher) addShared(from *membership, shared *mqttstore.GroupMessage) {
	if earlier := d.flights.resumed[shared.Ref]; earlier != nil {
		if delete(d.flights.resumed, shared.Ref); earlier.done {
			shared.Done()
		} else {
			earlier.group = shared
		}
		return
	}
	m := newMessage(&shared.Message, topicOf(from.stream.Name, string(shared.Key)))
	if !d.selects(from.subscription, from.stream.Name, m) {
		shared.Done()
		return
	}
	shared.Message = mqttstore.Message{} // a flight that is sent keeps no payload
	f := &flight{message: m, group: shared}
	d.applyOptions(from.subscription, f)
	f.Shared, f.unclaimed = f.QoS == 1, f.QoS == 0 || f.QoS == 2 && !d.persistent
	if d.flights.add(f); f.QoS == 2 && d.persistent {
		d.newSharedQoS2 = append(d.newSharedQoS2, f)
	}
}
