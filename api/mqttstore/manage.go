package mqttstore

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// MQTT topics are stored in streams, and a persistent session keeps its undelivered messages from being trimmed, with a record called
// a hold. So an offline device can pin a backlog. This file lets the stream API list, move and remove sessions: each appears as
// a subscription of every stream in which it has a hold or an MQTT shared subscription ($share/...).
//
// A stored session has three parts. Its head has the topic filters. Progress has its cursors, in-flight deliveries and unfinished scans
// of retained messages. Parked has copies of messages that await later delivery.

// maxCountedSessions limits the work of Count.
const maxCountedSessions = 1_000_000

// memberKey returns the key of the record that lists a session in a stream in which it has only shared subscriptions, and so no hold.
func memberKey(streamName, session string) string {
	return memberPrefix + streamName + idSeparator + session
}

// covers reports whether the subscription's filter can match topics of a stream. The first level of a topic names its stream, and
// api.TopicsStream takes the topics that have none of their own.
func (s *Subscription) covers(streamName string) bool {
	filter := s.Filter
	if s.isShared() {
		_, filter, _ = strings.Cut(strings.TrimPrefix(filter, sharePrefix), "/")
	}
	first, _, _ := strings.Cut(filter, "/")
	return streamName == api.TopicsStream || first == streamName || first == "#" || first == "+"
}

const sharePrefix = "$share/"

func (s *Subscription) isShared() bool { return strings.HasPrefix(s.Filter, sharePrefix) }

// readsStream reports whether a filter that is not shared covers a stream.
func (h *head) readsStream(streamName string) bool {
	return slices.ContainsFunc(h.Subscriptions, func(s Subscription) bool { return !s.isShared() && s.covers(streamName) })
}

// sharedOnlyStreams returns the streams in which the session needs a memberKey.
func (h *head) sharedOnlyStreams() (streams []string) {
	for i := range h.Subscriptions {
		if s := &h.Subscriptions[i]; s.isShared() && !slices.Contains(streams, s.Stream) && !h.readsStream(s.Stream) {
			streams = append(streams, s.Stream)
		}
	}
	return streams
}

// eachSession visits the names of the sessions of a stream until visit returns false. Those that hold the oldest messages come first.
func (s *Store) eachSession(source *Stream, visit func(name string) bool) error {
	v := s.fabric.View()
	defer closeView(v)
	first, members := holdScope{stream: source.ID}.key(0, ""), memberKey(source.Name, "")
	// The key of a hold (fabric.HoldKey) has the held position, an epoch and a batch number, before the session's name.
	const holdNumberBytes = 12
	more := true
	for _, space := range []struct {
		prefix     string
		nameOffset int
	}{{first[:len(first)-holdNumberBytes], len(first)}, {members, len(members)}} {
		end := strings.TrimSuffix(space.prefix, "\x00") + "\x01"
		err := s.fabric.Streams().EachRecordKey(v, space.prefix, end, func(key string) bool {
			more = visit(key[space.nameOffset:])
			return more
		})
		if err != nil || !more {
			return translate(err)
		}
	}
	return nil
}

// Count returns the number of sessions of a stream, up to maxCountedSessions.
func (s *Store) Count(streamName string) (count int, err error) {
	if source, ok := s.Stream(streamName); ok {
		err = s.eachSession(&source, func(string) bool { count++; return count < maxCountedSessions })
	}
	return count, err
}

// List describes up to limit sessions of a stream, or only sessionName if that is not empty.
func (s *Store) List(ctx context.Context, streamName, sessionName string, limit int) (out []api.SubscriptionInfo, err error) {
	source, ok := s.Stream(streamName)
	if !ok {
		return nil, nil
	}
	names := []string{sessionName}
	if sessionName == "" {
		names = nil
		if err := s.eachSession(&source, func(name string) bool { names = append(names, name); return len(names) < limit }); err != nil {
			return nil, err
		}
		slices.Sort(names)
	}
	positions := map[int]subscription.ID{}
	for _, name := range slices.Compact(names) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		n, err := s.load(name)
		if err != nil {
			return nil, err
		}
		if !n.usesStream(&source) {
			continue
		}
		parked, err := n.countParked(&source)
		if err != nil {
			return nil, stream.Translate(err)
		}
		info := api.SubscriptionInfo{Name: name, SubscriptionSpec: api.SubscriptionSpec{Creator: n.head.Owner}, Backlog: n.Progress.countUndelivered(&source) + parked}
		info.Normalize()
		if after, found := n.Progress.positionIn(&source); found {
			positions[len(out)] = after
		}
		out = append(out, info)
	}
	if err := addBacklogs(ctx, &source, out, positions); err != nil {
		return nil, stream.Translate(err)
	}
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	for i := range out {
		if s.connected[out[i].Name] {
			out[i].Consumers = 1
		}
	}
	return out, nil
}

// usesStream reports whether the session holds messages of a stream, or has a filter that was made for it.
func (n *Session) usesStream(source *Stream) bool {
	for scope := range n.holds {
		if scope.stream == source.ID {
			return true
		}
	}
	return slices.ContainsFunc(n.head.Subscriptions, func(s Subscription) bool { return s.Stream == source.Name })
}

// addBacklogs adds the number of messages after positions[i] to out[i].Backlog.
func addBacklogs(ctx context.Context, source *Stream, out []api.SubscriptionInfo, positions map[int]subscription.ID) error {
	v, coll, err := source.log.Open()
	if err != nil {
		return err
	}
	defer closeView(v)
	counts := map[subscription.ID]int64{} // many sessions have the same position
	for i, after := range positions {
		if _, known := counts[after]; !known {
			counts[after], err = stream.CountAfter(v, coll, after)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		out[i].Backlog += counts[after]
	}
	return nil
}

// positionIn returns the last message of a stream that the session has read. If a state transfer from another location has
// since renumbered the stream's message batches, it returns the start of the stream.
func (p *Progress) positionIn(source *Stream) (after subscription.ID, found bool) {
	i := slices.IndexFunc(p.Cursors, func(c Cursor) bool { return c.Stream == source.ID })
	if i >= 0 && p.Cursors[i].numbering == source.numbering {
		after = p.Cursors[i].after
	}
	return after, i >= 0
}

// countUndelivered counts the messages of a stream that the session has read but its client has not acknowledged: those in flight or deferred.
func (p *Progress) countUndelivered(source *Stream) (count int64) {
	for i := range p.Flights {
		if f := &p.Flights[i]; f.Stream == source.ID && !f.Released && !f.Shared {
			count++
		}
	}
	for i := range p.Deferred {
		if p.Deferred[i].Stream == source.ID {
			count++
		}
	}
	return count
}

// whileDisconnected changes a session of a stream, and fails if its client is connected. A client that connects during the change waits.
func (s *Store) whileDisconnected(ctx context.Context, streamName, name string, change func(*Session, *Stream) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	if s.connected[name] {
		return stream.Translate(delivery.ErrBusy)
	}
	n, err := s.load(name)
	if err != nil {
		return err
	}
	source, ok := s.Stream(streamName)
	if !ok || !n.usesStream(&source) {
		return stream.NoSubscription(streamName, name)
	}
	return change(n, &source)
}

// Remove deletes a session's filters for a stream, and the session itself if no filter is left. The caller's permission covers
// only this stream, so filters of other streams stay. The session does not keep retention from deleting this stream's messages
// until its client reconnects.
func (s *Store) Remove(ctx context.Context, streamName, name string) error {
	return s.whileDisconnected(ctx, streamName, name, func(n *Session, source *Stream) error {
		next, p := n.head, &n.Progress
		next.Subscriptions = slices.DeleteFunc(slices.Clone(next.Subscriptions), func(sub Subscription) bool {
			covered := s.StreamsForFilter(sub.Filter) // unless the first level is a wildcard, the last stream has the filter's topics
			first, _, _ := strings.Cut(sub.Filter, "/")
			moved := !sub.isShared() && first != "#" && first != "+" && len(covered) > 0 && covered[len(covered)-1].ID == source.ID
			return sub.Stream == source.Name || moved
		})
		var w writeBatch
		if len(next.Subscriptions) == 0 {
			n.remove(&w)
			return s.commit(&w)
		}
		p.dropUnsubscribed(&next)
		p.dropDeliveries(source.ID)
		n.Parked.pendingChange(source).drop = true
		for i := range p.Cursors {
			p.Cursors[i].Dormant = p.Cursors[i].Dormant || p.Cursors[i].Stream == source.ID // a dormant cursor has no hold
		}
		return n.save(&w, &next, p, true)
	})
}

// dropUnsubscribed drops the cursors and scans that no filter of a session needs any more.
func (p *Progress) dropUnsubscribed(next *head) {
	for _, c := range slices.Clone(p.Cursors) {
		if other, _, _ := strings.Cut(c.Stream, idSeparator); !next.readsStream(other) {
			p.dropDeliveries(c.Stream)
			p.Cursors = slices.DeleteFunc(p.Cursors, func(kept Cursor) bool { return kept.Stream == c.Stream })
		}
	}
	p.Scans = slices.DeleteFunc(p.Scans, func(scan Scan) bool {
		return !slices.ContainsFunc(next.Subscriptions, func(sub Subscription) bool { return sub.Filter == scan.Filter })
	})
}

// dropDeliveries drops the unfinished deliveries of a stream. One that was sent with QoS 2 skips to its PUBREL step instead,
// because the client may hold its packet id.
func (p *Progress) dropDeliveries(streamID string) {
	p.Deferred = slices.DeleteFunc(p.Deferred, func(d Deferral) bool { return d.Stream == streamID })
	p.Flights = slices.DeleteFunc(p.Flights, func(f Flight) bool { return f.Stream == streamID && (f.QoS < 2 || !f.Sent) })
	for i := range p.Flights {
		if f := &p.Flights[i]; f.Stream == streamID {
			f.Released = true
		}
	}
}

// Move sets the position of a session in a stream. to is a position as for api.Streams.Read.
func (s *Store) Move(ctx context.Context, streamName, name, to string) error {
	return s.whileDisconnected(ctx, streamName, name, func(n *Session, source *Stream) error {
		target, err := source.seek(ctx, name, to)
		if err != nil {
			return stream.Translate(err)
		}
		p := &n.Progress
		p.dropDeliveries(source.ID)
		n.Parked.pendingChange(source).drop = true
		for i := range p.Cursors {
			if c := &p.Cursors[i]; c.Stream == source.ID {
				c.Position, c.Starts, c.discarded = target, nil, discardedReads{}
			}
		}
		return n.save(&writeBatch{}, nil, p, true)
	})
}
