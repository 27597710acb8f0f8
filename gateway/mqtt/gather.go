package mqtt

import (
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// gathering is the part of a sender's step that turns the messages of its sources into flights. Its work is bounded.
type gathering struct {
	*sources
	flights    *flights
	persistent bool
	now        int64     // Unix milliseconds
	taken      []*flight // new shared flights with QoS 2 of a persistent session
}

// maxDeferred limits the messages that wait for their due time. Beyond it the feeds wait too.
const maxDeferred = 1000

func (g *gathering) run() error {
	for _, f := range g.feeds {
		f.drained = false
	}
	if !g.flights.wantsMore() {
		return nil
	}
	g.fromGroups()
	if err := g.fromDeferred(); err != nil {
		return err
	}
	if i := slices.IndexFunc(g.scans, g.mayScan); i >= 0 {
		return g.fromRetained(i)
	}
	g.rounds++
	for i := range g.feeds {
		if f := g.feeds[(i+g.rounds)%len(g.feeds)]; g.mayRead(f) {
			if err := g.fromFeed(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// pending reports, after the flights are sent, whether another step would find more without a signal.
func (g *gathering) pending() bool {
	if len(g.flights.unsent) > 0 {
		return false // an acknowledgement will open the window
	}
	at, deferred := g.firstDeferred()
	return slices.ContainsFunc(g.scans, g.mayScan) || deferred && at <= g.session.server.clock.WallMs() ||
		slices.ContainsFunc(g.feeds, func(f *feed) bool { return g.mayRead(f) && f.pending() }) ||
		g.flights.free() > 0 && slices.ContainsFunc(g.members, func(m *membership) bool { return len(m.messages) > 0 })
}

func (g *gathering) mayRead(f *feed) bool {
	return f.tail != nil && len(g.deferred) < maxDeferred && !g.behindBarrier(f)
}

// behindBarrier holds a feed back while the default stream has older messages, which can be of the same topics if the feed's stream is new.
func (g *gathering) behindBarrier(f *feed) bool {
	first := g.feeds[0]
	return f != first && first.tail != nil && first.Before(&first.barrier)
}

// mayScan holds retained messages back until their feed has delivered what was published before SUBSCRIBE. A client would otherwise get the
// newest value of a topic before older ones.
func (g *gathering) mayScan(scan mqttstore.Scan) bool {
	f := g.feedOf(scan.Stream)
	return f == nil || f.tail == nil || f.reached(f.subscribedAt(scan.Filter)) && !g.behindBarrier(f)
}

// readLimit returns the first batch of a feed that must wait for retained messages.
func (g *gathering) readLimit(f *feed) uint64 {
	limit := uint64(math.MaxUint64)
	for _, scan := range g.scans {
		if scan.Stream == f.stream.ID {
			limit = min(limit, f.subscribedAt(scan.Filter))
		}
	}
	return limit
}

func (g *gathering) fromFeed(f *feed) error {
	// A barrier can open in the middle of a step. The scans that it held back go first, because fill forgets where they belong.
	if slices.ContainsFunc(g.scans, func(s mqttstore.Scan) bool { return s.Stream == f.stream.ID && g.mayScan(s) }) {
		return nil
	}
	if err := f.fill(); err != nil {
		return err
	}
	limit := g.readLimit(f)
	for !g.flights.full() && len(g.deferred) < maxDeferred {
		m := f.next(limit)
		if m == nil {
			break
		}
		switch one := g.match(f, m); {
		case one == nil:
		case g.persistent && m.Due > g.now: // as for every stored subscription
			g.deferred, g.flights.changed = append(g.deferred, mqttstore.Deferral{Ref: m.Ref, Due: m.Due}), true
		default:
			g.flights.add(one)
		}
	}
	return nil
}

// match returns the one flight for all subscriptions of a feed that select a message, or nil.
func (g *gathering) match(f *feed, m *message) (out *flight) {
	for _, sub := range f.subscriptions {
		if m.Batch() < f.Starts[sub.Filter] || !g.selects(sub, f.stream.Name, m) {
			continue
		}
		if out == nil {
			out = &flight{message: m}
		}
		g.apply(sub, out)
	}
	return out
}

// selects reports whether a subscription gets a message of a stream.
func (g *gathering) selects(sub *subscription, stream string, m *message) bool {
	n := g.session
	switch {
	case !m.valid || m.expires <= g.now || !matches(sub.filter, m.topic):
		return false
	case m.Tag.Client == n.tag && sub.group == "" && (sub.NoLocal || n.bridge):
		return false
	case stream != DefaultStream && stream != sub.home && !m.Tag.MQTT:
		return false // a leading wildcard gets what the default stream would have if this one did not exist
	case stream == DefaultStream && sub.home != DefaultStream && sub.Stream != DefaultStream && (!m.Tag.MQTT || m.Tag.Shadowed):
		return false // its publisher may have had no right to the topic's own stream
	}
	return n.mayReceive(stream, m.topic)
}

// apply adds the options of a subscription to a flight.
func (g *gathering) apply(sub *subscription, f *flight) {
	f.QoS = max(f.QoS, min(sub.QoS, f.message.qos()))
	f.Retain = f.Retain || f.message.Tag.Retain && (sub.RetainAsPublished || g.session.bridge)
	if sub.Identifier != 0 {
		f.Identifiers = append(f.Identifiers, sub.Identifier)
	}
}

func (g *gathering) fromDeferred() (err error) {
	if len(g.deferred) == 0 {
		return nil
	}
	loader := mqttstore.Loader{Store: g.store}
	g.deferred = slices.DeleteFunc(g.deferred, func(d mqttstore.Deferral) bool {
		if err != nil || d.Due > g.now || g.flights.full() {
			return false
		}
		var m *message
		m, err = g.load(&loader, &d.Ref)
		if f := g.feedOf(d.Stream); m != nil && f != nil {
			if one := g.match(f, m); one != nil {
				g.flights.add(one)
			}
		}
		g.flights.changed = true
		return err == nil
	})
	return err
}

// fromRetained reads one page of the scan with an index.
func (g *gathering) fromRetained(index int) error {
	scan := &g.scans[index]
	f, sub := g.feedOf(scan.Stream), g.find(scan.Filter)
	var page []mqttstore.Message
	var next string
	if f != nil && slices.Contains(f.subscriptions, sub) {
		ctx, cancel := g.session.server.detachedContext()
		defer cancel()
		_, prefix := split(literalPrefix(sub.filter), func(name string) bool { return name == f.stream.Name })
		var err error
		if page, next, err = f.stream.Retained(ctx, prefix, scan.After); err != nil && !errors.Is(err, mqttstore.ErrGone) {
			return err
		}
	}
	for i := range page {
		m := newMessage(&page[i], topicOf(f.stream.Name, string(page[i].Key)))
		start := f.subscribedAt(sub.Filter)
		if start > 0 && m.Batch() >= start || !g.selects(sub, f.stream.Name, m) { // the feed delivers what was published after SUBSCRIBE
			continue
		}
		one := &flight{Flight: mqttstore.Flight{Retain: true}, message: m}
		g.apply(sub, one)
		g.flights.add(one)
	}
	if scan.After, g.flights.changed = next, true; next == "" {
		g.scans = slices.Delete(g.scans, index, index+1)
	}
	return nil
}

// fromGroups takes shared messages only while the client can get them at once, because other members may be idle.
func (g *gathering) fromGroups() {
	for round, found := 0, true; found && round < maxInFlight; round++ {
		found = false
		for _, from := range g.members {
			if g.flights.free() == 0 || !g.flights.wantsMore() || g.flights.full() {
				return
			}
			select {
			case m := <-from.messages:
				g.addShared(from, m)
				found = true
			default:
			}
		}
	}
}

func (g *gathering) addShared(from *membership, held *mqttstore.GroupMessage) {
	if earlier := g.flights.resumed[held.Ref]; earlier != nil {
		if delete(g.flights.resumed, held.Ref); earlier.done {
			held.Done()
		} else {
			earlier.group = held
		}
		return
	}
	m := newMessage(&held.Message, topicOf(from.stream.Name, string(held.Key)))
	if !g.selects(from.subscription, from.stream.Name, m) {
		held.Done()
		return
	}
	held.Message = mqttstore.Message{} // a flight that is sent keeps no payload
	f := &flight{message: m, group: held}
	g.apply(from.subscription, f)
	f.Shared = f.QoS == 1
	if g.flights.add(f); f.QoS == 2 && g.persistent {
		g.taken = append(g.taken, f)
	}
}
