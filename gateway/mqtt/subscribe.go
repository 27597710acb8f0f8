package mqtt

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// MQTT messages are stored in streams (durable logs). The topic orders/new belongs to the stream orders if that exists, and otherwise
// to a default stream. The same rule gives a filter its primary stream, though a wildcard can match further ones. Subscribing attaches
// a filter to its streams. A client's subscriptions and their cursors are kept in the type sources, from which its sender delivers.

// maxFilters is the limit of filters per client.
const maxFilters = 1000

// handleSubscribe handles SUBSCRIBE. A persistent session is stored before SUBACK, and retained messages follow it.
func (n *session) handleSubscribe(p *packets.Packet) error {
	if err := n.publisher.drain(); err != nil { // the client's earlier messages come before the subscription
		return err
	}
	if err := n.syncAccess(); err != nil { // a Raft follower may not have seen a revocation of permissions yet
		return err
	}
	return n.sender.withLock(func(ctx context.Context) error {
		s := &n.sender.sources
		answer := &packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Suback}, PacketID: p.PacketID}
		for i := range p.Filters {
			code := p.Filters[i].Qos
			if err := s.subscribe(ctx, &p.Filters[i]); err != nil {
				n.server.metrics.refused.Add(1)
				n.server.log.Debug("a subscription of an MQTT client was refused", "client", n.clientID, "error", err)
				code = codeOf(err).Code
			}
			answer.ReasonCodes = append(answer.ReasonCodes, code)
		}
		return n.sender.commitSubscriptions(answer)
	})
}

// handleUnsubscribe handles UNSUBSCRIBE. Deliveries that have begun are completed.
func (n *session) handleUnsubscribe(p *packets.Packet) error {
	return n.sender.withLock(func(context.Context) error {
		s := &n.sender.sources
		answer := &packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsuback}, PacketID: p.PacketID}
		for i := range p.Filters {
			code := packets.CodeNoSubscriptionExisted
			if sub := s.find(p.Filters[i].Filter); sub != nil {
				s.remove(sub)
				code = packets.CodeSuccess
			}
			answer.ReasonCodes = append(answer.ReasonCodes, code.Code)
		}
		return n.sender.commitSubscriptions(answer)
	})
}

// commitSubscriptions completes a change of the subscriptions, and sends its acknowledgement.
func (s *sender) commitSubscriptions(answer *packets.Packet) error {
	ctx, cancel := s.session.server.detachedContext()
	defer cancel()
	if err := s.sources.failure; err != nil {
		return err
	}
	if err := s.sources.settleParts(ctx); err != nil {
		return err
	}
	if err := s.storeSubscriptions(); err != nil {
		return err
	}
	defer s.session.enforceKeepAlive()()
	return s.session.write(answer)
}

func (s *sender) storeSubscriptions() error {
	if err := cmp.Or(context.Cause(s.session.ctx), s.sources.failure); err != nil {
		return err
	}
	s.applyAcks()     // a shared subscription would otherwise redeliver messages that the client has acknowledged
	s.sources.prune() // stops reading the streams that no subscription needs
	return s.saveIfDue()
}

// subscribe adds a subscription, or replaces the options of one with the same filter.
func (s *sources) subscribe(ctx context.Context, request *packets.Subscription) error {
	n := s.session
	_, filter, ok := splitShared(request.Filter)
	switch {
	case !ok || !validFilter(filter):
		return packets.ErrTopicFilterInvalid
	case len(s.subscriptions) >= maxFilters && s.find(request.Filter) == nil:
		return packets.ErrQuotaExceeded
	}
	primaryStream, _ := n.resolveStream(filter)
	// A client may connect to one region (a geo-partition, such as the data that must stay in the EU), and can then use only its streams.
	if err := api.StreamsOf(n.server.service).CheckTopicScope(&n.call, primaryStream, filter); err != nil {
		return err
	}
	if err := n.server.ensureDefaultStream(ctx, &n.request, primaryStream); err != nil {
		return err
	}
	stored := mqttstore.Subscription{Filter: request.Filter, Stream: primaryStream, QoS: request.Qos, NoLocal: request.NoLocal,
		RetainAsPublished: request.RetainAsPublished, Identifier: request.Identifier, Since: n.server.clock.WallMs()}
	return n.authorizeSubscribe(primaryStream, request.Filter, func() error {
		if err := s.refresh(ctx); err != nil { // catches up with streams that were created or dropped
			n.stop(err) // other subscriptions are affected
			return err
		}
		err := s.addEverywhere(ctx, stored, request.RetainHandling)
		if err != nil {
			s.markPartsStale() // some may have accepted the subscription
		}
		return err
	})
}

// addEverywhere adds a subscription to the session, and to its parts in the regions that the filter covers.
func (s *sources) addEverywhere(ctx context.Context, stored mqttstore.Subscription, retainHandling byte) error {
	_, filter, _ := splitShared(stored.Filter)
	regions, onlyRegion, denied, err := s.regionsOf(filter)
	if err = cmp.Or(err, denied); err != nil {
		return err
	}
	if len(regions) > 0 {
		if err := s.subscribeInParts(ctx, regions, stored, retainHandling); err != nil {
			return err
		}
	}
	if old := s.find(stored.Filter); old != nil && old.Region != "" {
		s.remove(old)
	} else if old != nil {
		onlyRegion = "" // the session has stored the filter before its stream was placed
	}
	if onlyRegion != "" {
		masked := newSubscription(mqttstore.Subscription{Filter: digestOf(stored.Filter), Stream: stored.Stream, Region: onlyRegion})
		s.subscriptions, s.changed = append(s.subscriptions, masked), true
		return nil
	}
	if err = s.add(ctx, stored, retainHandling); err == nil {
		s.find(stored.Filter).regions = regions
	}
	return err
}

// add adds a subscription in the session's own scope, or replaces the options of one with the same filter.
func (s *sources) add(ctx context.Context, stored mqttstore.Subscription, retainHandling byte) error {
	sub := s.find(stored.Filter)
	isNew := sub == nil
	if isNew {
		sub = newSubscription(stored)
		s.subscriptions = append(s.subscriptions, sub)
		if err := s.attach(ctx, sub, true); err != nil {
			s.remove(sub)
			s.prune()
			return err
		}
	} else if err := s.reattach(ctx, sub); err != nil {
		return err
	}
	sub.QoS, sub.NoLocal, sub.RetainAsPublished, sub.Identifier, s.changed = stored.QoS, stored.NoLocal, stored.RetainAsPublished, stored.Identifier, true
	if sub.group == "" && (retainHandling == 0 || retainHandling == 1 && isNew) {
		return s.scanRetained(ctx, sub, isNew)
	}
	return nil
}

// reattach handles a repeated SUBSCRIBE. It checks that the subscription can still read its primary stream, so that SUBACK
// never confirms a subscription that delivers nothing.
func (s *sources) reattach(ctx context.Context, sub *subscription) error {
	var err error
	if _, exists := s.store.Stream(sub.primaryStream); exists || s.session.envelope.Region == "" { // a region need not have the default stream
		err = s.authorize(sub.primaryStream, sub.filter)
	}
	if err != nil || sub.group == "" {
		return err
	}
	return s.attach(ctx, sub, true)
}

// scanRetained schedules a scan of retained messages for each feed (stream cursor) of a subscription.
func (s *sources) scanRetained(ctx context.Context, sub *subscription, isNew bool) error {
	s.scans = slices.DeleteFunc(s.scans, func(scan mqttstore.Scan) bool { return scan.Filter == sub.Filter && scan.After == "" })
	for _, f := range s.feeds {
		if !slices.Contains(f.subscriptions, sub) {
			continue
		}
		if !isNew {
			f.takeQueue() // advances an idle feed, whose position can be far behind the end of the stream
			end, err := f.stream.End(ctx)
			if errors.Is(err, mqttstore.ErrGone) {
				continue
			} else if err != nil {
				return err
			}
			f.setStart(resubscribeKey(sub.Filter), end) // the retained messages are sent again at this position of the stream
		}
		s.scans = append(s.scans, mqttstore.Scan{Filter: sub.Filter, Stream: f.stream.ID})
	}
	return nil
}
