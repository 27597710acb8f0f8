package mqtt

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// The messages of a sharded or placed stream are in regions, which may run on other machines and at other locations. A session that
// subscribes to one has a part in each region that can have its topics. A part is an ordinary session at one member (relay.go), so its
// cursors, deliveries and copies of messages are stored, retained and erased there. The connection merges the packets of its parts into
// the client's window, and passes the acknowledgements back.
//
// Each part has its own range of packet ids, its slot, so that a delivery keeps its id after a crash without a commit in the parent.

const (
	slotSize  = 256
	firstSlot = 16 // the ids of the slots below it always belong to the session itself
	lastSlot  = 255
	// partWindow leaves half of a slot for the flights that get their ids ahead of the window.
	partWindow = slotSize / 2
	// breakMargin is how long the break of a part may go unnoticed. Without a handover, a part that is lost afterwards repeats the messages of that time.
	breakMargin = 30 * time.Second
)

func slotOf(packetID uint16) byte { return byte(packetID / slotSize) }

// digestOf stands for a filter in a session that may not store it. No valid filter has this form.
func digestOf(filter string) string {
	sum := sha256.Sum256([]byte(filter))
	return "#" + hex.EncodeToString(sum[:16])
}

// errSessionLost discards a session that cannot restore a subscription, so that its client subscribes again.
func errSessionLost() error {
	return api.Fail(api.SubscriptionNotFound, "the MQTT session has lost a subscription in a region: connect and subscribe again")
}

// regionsOf lists the regions that can have topics of a filter which the client may read. onlyRegion is set if the filter names a data
// subject, and denied if the client may not read its primary stream.
func (s *sources) regionsOf(filter string) (regions []string, onlyRegion string, denied, _ error) {
	n := s.session
	if !s.store.HasPlaced() {
		return nil, "", nil, nil
	}
	primary, _ := n.resolveStream(filter)
	for _, stream := range s.store.StreamsForFilter(filter) {
		if !stream.Placed || stream.Name == DefaultStream && primary != DefaultStream {
			continue
		}
		if err := s.authorize(stream.Name, filter); err != nil {
			if stream.Name == primary {
				denied = err
			}
			continue
		}
		keys := filter
		if stream.Name != DefaultStream && filter != "#" {
			_, keys, _ = strings.Cut(filter, "/")
		}
		more, namesSubject, err := api.StreamsOf(n.server.service).RegionsOfKeys(&n.call, stream.Name, keys)
		if err != nil {
			return nil, "", nil, err
		}
		if regions = append(regions, more...); namesSubject && stream.Name == primary && filter[0] != '+' {
			onlyRegion = more[0]
		}
	}
	slices.Sort(regions)
	return slices.Compact(regions), onlyRegion, denied, nil
}

// attachParts gives a subscription a part in each region that it covers now. It does not wait for them.
func (s *sources) attachParts(sub *subscription) (err error) {
	if sub.Region == "" {
		sub.regions, _, _, err = s.regionsOf(sub.filter)
	} else if stream, exists := s.store.Stream(sub.Stream); exists && !stream.PlacedByKey {
		s.lost = true // the stream was created again with another placement, for which the filter would be needed
		return packets.ErrServerBusy
	}
	for _, name := range sub.regions {
		if err == nil {
			_, err = s.partIn(name)
		}
	}
	return err
}

// partIn returns the part in a region, and adds it if there is none.
func (s *sources) partIn(regionName string) (*part, error) {
	for _, p := range s.parts {
		if p.Region == regionName {
			return p, nil
		}
	}
	var used [lastSlot + 1]bool
	for id := range s.session.sender.flights.byID {
		used[slotOf(id)] = true
	}
	for slot := byte(lastSlot); slot >= firstSlot; slot-- {
		if !used[slot] && s.parts[slot] == nil {
			s.parts[slot] = newPart(s.session, mqttstore.Part{Region: regionName, Slot: slot})
			return s.parts[slot], nil
		}
	}
	return nil, packets.ErrQuotaExceeded
}

func (s *sources) partRequest(p *part) partRequest {
	n := s.session
	return partRequest{Tag: n.tag, Bridge: n.bridge, Clean: !p.established, Window: s.window, Expiry: s.expiry, Handover: p.Handover, Crashed: p.Crashed,
		Claims: true}
}

// syncPart starts a part, or sends it the subscriptions if it is open and may lack them.
func (s *sources) syncPart(p *part) {
	if p.stop == nil {
		p.start(s.partRequest(p), s.wakeup)
	}
	state := p.state()
	if !p.stale || state.source == nil {
		return
	}
	if !p.established || p.Member != state.member {
		p.established, p.Member, s.changed = true, state.member, true
		s.storeParts()
	}
	wanted := &partSync{LeftAt: p.LeftAt}
	for _, sub := range s.subscriptions {
		if sub.Region != "" {
			wanted.Keep = append(wanted.Keep, sub.Filter)
			if i := slices.IndexFunc(state.subscriptions, func(own mqttstore.Subscription) bool { return digestOf(own.Filter) == sub.Filter }); i >= 0 {
				wanted.Add = append(wanted.Add, state.subscriptions[i])
			} else if sub.Region == p.Region {
				wanted.OnlyCopy = true
			}
		} else if wanted.Keep = append(wanted.Keep, digestOf(sub.Filter)); slices.Contains(sub.regions, p.Region) {
			stored := sub.Subscription
			stored.Joined = nil // these are streams of the parent
			wanted.Add = append(wanted.Add, stored)
		}
	}
	p.input.Sync, p.stale = wanted, false
	p.flush()
}

func (s *sources) syncParts() {
	for _, p := range s.parts {
		s.syncPart(p)
	}
}

// flushParts passes the acknowledgements on.
func (s *sources) flushParts() {
	for _, p := range s.parts {
		p.flush()
	}
}

func (s *sources) storeParts() {
	var list []mqttstore.Part
	for _, slot := range slices.Sorted(maps.Keys(s.parts)) {
		if p := s.parts[slot]; p.established {
			list = append(list, p.Part)
		}
	}
	s.record.SetParts(list)
}

// subscribeInParts fails unless each region accepts a subscription. It opens all parts first, so that a refusal rarely follows a delivery.
// A filter that begins with a wildcard also covers global streams, so it goes on without a region that is hidden or silent. That part gets
// the subscription when it opens.
func (s *sources) subscribeInParts(ctx context.Context, regions []string, stored mqttstore.Subscription, retainHandling byte) (refusal error) {
	list, attempts := make([]*part, len(regions)), make([]int, len(regions))
	for i, name := range regions {
		if list[i], refusal = s.partIn(name); refusal != nil {
			return refusal
		}
		s.reopen(list[i])
		attempts[i] = list[i].state().attempts
		s.syncPart(list[i])
		signal(list[i].retry)
	}
	opening, cancel := context.WithTimeout(ctx, s.session.server.service.Limits().Deadline/2) // the other filters of the packet need time too
	defer cancel()
	_, filter, _ := splitShared(stored.Filter)
	var open []*part
	for i, p := range list {
		state, _ := p.await(opening, func(now partState) bool { return now.source != nil || now.attempts > attempts[i] }) // the state tells
		switch {
		case state.source != nil:
			open = append(open, p)
		case filter[0] == '#' || filter[0] == '+':
			p.stale = true
		default:
			return refusalOf(state.failure)
		}
	}
	for _, p := range open {
		s.syncPart(p)
		p.input.Subscribe, p.input.RetainHandling = &stored, retainHandling
		p.flush()
	}
	for _, p := range open {
		code, err := p.awaitAnswer(ctx)
		if code != 0 && err == nil {
			err = packets.Code{Code: code, Reason: "region " + p.Region + " refuses the subscription"}
		}
		refusal = cmp.Or(refusal, err)
	}
	return refusal
}

// refusalOf returns the reason code of SUBACK for a part that is not open. failure is nil if its region is silent.
func refusalOf(failure error) error {
	if failure == nil {
		return packets.ErrUnspecifiedError
	}
	switch code := codeOf(failure); {
	case api.AsError(failure).Code == api.OutsideRegion:
		return packets.ErrNotAuthorized
	case code == packets.ErrNotAuthorized, code == packets.ErrQuotaExceeded:
		return code
	}
	return packets.ErrUnspecifiedError
}

func (s *sources) markPartsStale() {
	for _, p := range s.parts {
		p.stale = true
	}
}

// settleParts waits until the open parts have the subscriptions of the session, and drops those that a refused one has left behind.
func (s *sources) settleParts(ctx context.Context) error {
	for slot, p := range s.parts {
		if !p.established && !slices.ContainsFunc(s.subscriptions, func(sub *subscription) bool { return slices.Contains(sub.regions, p.Region) }) {
			p.abandon()
			delete(s.parts, slot)
		}
	}
	s.syncParts()
	for _, p := range s.parts {
		if _, err := p.awaitAnswer(ctx); err != nil && !errors.Is(err, errPartInterrupted) {
			return err
		}
	}
	return nil
}

// takeReleased queues the PUBREL packets of the parts.
func (o *flights) takeReleased() {
	for slot, p := range o.parts {
		p.mu.Lock()
		released := p.released
		p.released = nil
		p.mu.Unlock()
		for _, id := range released {
			packetID := uint16(slot)*slotSize + uint16(id)
			f := o.byID[packetID]
			if f == nil { // an earlier connection has sent its message
				f = &flight{Flight: mqttstore.Flight{PacketID: packetID, QoS: 2, Sent: true}, part: p, inWindow: true}
				o.used++
				o.track(f)
			}
			o.queuePubrel(f)
		}
	}
}

// takeMessages queues the messages of the parts.
func (o *flights) takeMessages() {
	for slot, p := range o.parts {
		p.mu.Lock()
		list := p.messages
		p.messages = nil
		p.mu.Unlock()
		for i := range list {
			m := &list[i]
			f := &flight{Flight: mqttstore.Flight{QoS: m.QoS, Retain: m.Retain, Sent: m.Duplicate, Identifiers: m.Identifiers}, message: m.message(), part: p,
				arrivedAt: m.arrivedAt, unclaimed: m.Unclaimed}
			if f.QoS > 0 {
				f.PacketID = uint16(slot)*slotSize + uint16(m.ID)
				o.track(f)
			}
			o.unsent, o.unsentBytes = append(o.unsent, f), o.unsentBytes+f.message.size
		}
	}
}

func (p *part) hasMessages() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.messages) > 0
}

// closeParts ends the parts of a connection, and returns the expiry with which the session is stored.
func (s *sources) closeParts(expiry uint32) uint32 {
	for _, p := range s.parts {
		if state := p.state(); state.source != nil && state.failure != nil && api.AsError(state.failure).Code == api.SubscriptionNotFound {
			s.lost = true
		}
	}
	if s.lost {
		expiry = 0
	}
	now := s.session.server.clock.WallMs()
	var closing sync.WaitGroup
	for _, p := range s.parts {
		closing.Go(func() {
			if !p.established {
				p.abandon()
			} else if intact := p.close(expiry); p.calls > 0 && intact {
				p.LeftAt = now
			} else if p.calls > 0 {
				p.LeftAt = max(p.LeftAt, now-breakMargin.Milliseconds())
			}
		})
	}
	closing.Wait()
	for _, p := range s.parts {
		s.session.sender.flights.storeHandover(p)
	}
	if len(s.parts) > 0 {
		s.storeParts()
	}
	return expiry
}

// removeParts removes the parts of a session that a client has discarded. One that does not answer stays until it expires or is replaced.
func (n *session) removeParts(list []mqttstore.Part) {
	if len(list) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, partCloseTimeout)
	defer cancel()
	var removing sync.WaitGroup
	for _, at := range list {
		call := n.copyCall()
		removing.Go(func() {
			if source, _, err := n.openPart(ctx, call, at, partRequest{Clean: true}); err == nil {
				source.Close()
			}
		})
	}
	removing.Wait()
}
