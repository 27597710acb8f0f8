package mqtt

import (
	"context"
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// subscribe takes a SUBSCRIBE.
func (n *session) subscribe(p *packets.Packet) error {
	if code := p.SubscribeValidate(); code != packets.CodeSuccess {
		return code
	}
	ctx, cancel := n.server.patience()
	defer cancel()
	answer := &packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Suback}, PacketID: p.PacketID}
	var fresh []packets.Subscription // of which the client gets the retained messages
	for i := range p.Filters {
		f := &p.Filters[i]
		added, err := n.add(ctx, f)
		code := codeOf(err)
		if err != nil {
			n.server.metrics.refused.Add(1)
			n.server.log.Debug("a subscription of an MQTT client was refused", "client", n.client, "error", err)
		}
		switch {
		case err == nil:
			code.Code = f.Qos
			if f.RetainHandling == 0 || f.RetainHandling == 1 && added {
				fresh = append(fresh, *f)
			}
		case n.version < 5, code == packets.ErrBadUsernameOrPassword, code == packets.ErrServerBusy:
			code = packets.ErrUnspecifiedError
		}
		answer.ReasonCodes = append(answer.ReasonCodes, code.Code)
	}
	if err := n.write(answer); err != nil {
		return err
	}
	if len(fresh) > 0 {
		n.work.Go(func() {
			for i := range fresh {
				if err := n.retained(&fresh[i]); err != nil && n.ctx.Err() == nil {
					n.stop(err)
				}
			}
		})
	}
	return nil
}

// add begins a subscription, or changes its QoS. It tells whether it is new.
func (n *session) add(ctx context.Context, s *packets.Subscription) (added bool, err error) {
	group, filter, ok := shared(s.Filter)
	switch {
	case !ok || !validFilter(filter):
		return false, packets.ErrTopicFilterInvalid
	case s.NoLocal: // messages do not say which client they are from
		return false, packets.ErrImplementationSpecificError
	}
	stream, _ := n.split(filter)
	if err := n.server.provide(ctx, &n.call, stream); err != nil {
		return false, err
	}
	if err := n.server.service.Permit(&n.call, &api.Need{Operation: "consumeBySocket", Right: "read", Scope: "collection", Name: stream}); err != nil {
		return false, err
	}
	name := stream
	if group != "" {
		name = s.Filter
	}
	f := n.feeds[name]
	if f != nil && len(f.filters) == 0 { // it only stores shared filters, and its position may be far behind
		if err := n.discard(ctx, f); err != nil {
			return false, err
		}
		f = nil
	}
	if f != nil {
		return n.extend(ctx, f, filter, s.Qos)
	}
	if n.filters() >= filtersMost {
		return false, packets.ErrQuotaExceeded
	}
	if group != "" {
		if err := n.join(ctx, s.Filter, stream, s.Qos); err != nil {
			return false, err
		}
		return true, n.restate(ctx, stream)
	}
	f = &feed{stream: stream, filters: map[string]byte{filter: s.Qos}}
	if err := n.open(ctx, f); err != nil {
		return false, err
	}
	n.feeds[name] = f
	return true, nil
}

// extend adds a filter to a feed, or changes its QoS. It tells whether the filter is new.
func (n *session) extend(ctx context.Context, f *feed, filter string, qos byte) (added bool, err error) {
	f.mu.Lock()
	before, had := f.filters[filter]
	taken := had || n.filters() < filtersMost
	if taken {
		f.filters[filter] = qos
	}
	f.mu.Unlock()
	switch {
	case !taken:
		return false, packets.ErrQuotaExceeded
	case had && before == qos:
		return false, nil
	case f.reader != nil:
		f.reader.want(filter, true)
	}
	return !had, n.restate(ctx, f.stream)
}

// restate stores which filters the session has in a stream, if it outlives the connection. A session with shared filters alone needs a
// subscription of its own for that.
func (n *session) restate(ctx context.Context, stream string) error {
	f, shares := n.feeds[stream], n.outlives && len(n.sharedFilters(stream)) > 0
	switch {
	case f == nil && shares:
		f = &feed{stream: stream, filters: map[string]byte{}}
		err := n.open(ctx, f)
		if err == nil {
			n.feeds[stream] = f
		} else if api.AsError(err).Code == api.TooManyOpen {
			return nil // the group keeps the messages, and CONNACK will tell the client that it has no session
		}
		return err
	case f != nil && len(f.filters) == 0 && !shares:
		return n.discard(ctx, f)
	case f == nil || !n.outlives:
		return nil
	}
	return f.consumer.SetFilter(ctx, n.keep(f, 0))
}

// discard ends the feed of the client's own filters in a stream, and removes its subscription.
func (n *session) discard(ctx context.Context, f *feed) error {
	f.halt()
	delete(n.feeds, f.stream)
	if !n.outlives {
		return nil
	}
	_, err := api.StreamsOf(n.server.service).Unsubscribe(ctx, &n.call, f.stream, n.name)
	return err
}

func (n *session) filters() (count int) {
	for _, f := range n.feeds {
		count += len(f.filters)
	}
	return count
}

// open begins to deliver: from the position of the session, or what comes from now on.
func (n *session) open(ctx context.Context, f *feed) (err error) {
	if f.reader, err = n.server.tails.join(ctx, n.server.service, &n.call, f.stream, f.filters, n.stop); err != nil {
		return err
	}
	if n.outlives {
		f.consumer, err = n.consume(ctx, api.ConsumerRequest{Stream: f.stream, Subscription: n.name, Make: true,
			Change: func(p *api.SubscriptionSpec) { *p = api.SubscriptionSpec{Filter: n.keep(f, 0)} },
			Wanted: func(key string) bool { _, ok := f.wants(topicOf(f.stream, key)); return ok }, Changed: f.reader.Changed})
	}
	if err != nil {
		f.halt()
		return err
	}
	n.run(f)
	return nil
}

// join makes the client a consumer of a shared subscription. It has the name of the group, so that other consumers can join it; a group
// with a filter for a part of the stream has that in its name.
func (n *session) join(ctx context.Context, whole, stream string, qos byte) error {
	group, filter, _ := shared(whole)
	f := &feed{stream: stream, group: whole, filters: map[string]byte{filter: qos}}
	if filter != "#" && filter != stream+"/#" {
		group += ":" + strings.ReplaceAll(filter, "/", ":")
	}
	if len(group) > 64 {
		h := fnv.New64a()
		_, _ = h.Write([]byte(group))
		group = group[:40] + ":" + strconv.FormatUint(h.Sum64(), 16)
	}
	r := api.ConsumerRequest{Stream: stream, Subscription: group, Window: cap(n.slots)}
	streams := api.StreamsOf(n.server.service)
	var err error
	if f.consumer, err = streams.Consume(ctx, &n.call, r); err != nil && api.AsError(err).Code == api.SubscriptionNotFound {
		r.Change, r.Make = func(p *api.SubscriptionSpec) { p.Type = "shared" }, true
		f.consumer, err = streams.Consume(ctx, &n.call, r)
	}
	if err != nil {
		return err
	}
	n.feeds[whole] = f
	n.run(f)
	return nil
}

// retained sends the retained messages of a new subscription. Those of shared subscriptions are for nobody in particular.
func (n *session) retained(s *packets.Subscription) error {
	if strings.HasPrefix(s.Filter, "$share/") {
		return nil
	}
	streams, call := api.StreamsOf(n.server.service), n.beside()
	stream, prefix := n.split(fixedPart(s.Filter))
	for after := ""; ; {
		ctx, cancel := n.server.patience()
		list, next, err := streams.Retained(ctx, call, stream, prefix, after)
		cancel()
		if err != nil {
			return err
		}
		for i := range list {
			if topic := topicOf(stream, list[i].Key); matches(s.Filter, topic) {
				if err := n.send(n.ctx, &outgoing{topic: topic, qos: s.Qos, retained: true, received: func() {}}, &list[i]); err != nil {
					return err
				}
			}
		}
		if after = next; next == "" {
			return nil
		}
	}
}

// unsubscribe takes an UNSUBSCRIBE.
func (n *session) unsubscribe(p *packets.Packet) error {
	if code := p.UnsubscribeValidate(); code != packets.CodeSuccess {
		return code
	}
	ctx, cancel := n.server.patience()
	defer cancel()
	answer := &packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsuback}, PacketID: p.PacketID}
	for i := range p.Filters {
		code, err := n.remove(ctx, p.Filters[i].Filter)
		if err != nil {
			return err
		}
		answer.ReasonCodes = append(answer.ReasonCodes, code.Code)
	}
	return n.write(answer)
}

// remove ends a subscription. The subscription of a group stays for others.
func (n *session) remove(ctx context.Context, filter string) (packets.Code, error) {
	name := filter
	if !strings.HasPrefix(filter, "$share/") {
		name, _ = n.split(filter)
	}
	f := n.feeds[name]
	if f == nil {
		return packets.CodeNoSubscriptionExisted, nil
	}
	f.mu.Lock()
	_, had := f.filters[filter]
	delete(f.filters, filter)
	f.mu.Unlock()
	if had && f.reader != nil {
		f.reader.want(filter, false)
	}
	switch {
	case f.group != "":
		f.halt()
		delete(n.feeds, name)
	case !had:
		return packets.CodeNoSubscriptionExisted, nil
	}
	return packets.CodeSuccess, n.restate(ctx, f.stream)
}
