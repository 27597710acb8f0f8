package mqttstore

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A persistent MQTT session must survive an upgrade with its topic filters, read positions and unacknowledged messages. Topics are
// stored in streams. The legacy format keeps a session as one durable subscription (a fabric.Position) in each stream that it reads.
// This file merges those into the session's own records, and removes them.

// legacyFilter is the MQTT state that a legacy subscription keeps in its Filter field, as JSON.
type legacyFilter struct {
	Filters map[string]byte `json:"filters"` // the QoS by topic filter
	Shared  map[string]byte `json:"shared"`
	Expires uint32          `json:"expires"` // 0 for never
	Left    int64           `json:"left"`    // when the client disconnected
}

// legacyPacketIDs is the number of packet ids, from 1, that earlier versions used for QoS 2. They did not record which ids were
// in use, so migrate stores each as an in-flight delivery whose PUBREL must be repeated.
const legacyPacketIDs = 64

// legacySession collects the legacy subscriptions of one session, converted to the current format. head has its owner, expiry
// and topic filters; progress has its read positions and unacknowledged messages.
type legacySession struct {
	head      head
	progress  Progress
	positions []fabric.PositionWrite // the writes that remove the subscriptions
}

// migrationBatchSize is about how many subscriptions one transaction removes.
const migrationBatchSize = 256

// migrate converts the sessions of earlier versions. Each one is converted in one transaction.
func (s *Store) migrate() error {
	sessions, err := s.legacySessions()
	if err == nil {
		err = s.addMissingCursors(sessions)
	}
	if err != nil {
		return translate(err)
	}
	var w writeBatch
	for _, name := range slices.Sorted(maps.Keys(sessions)) {
		old := sessions[name]
		if slices.ContainsFunc(old.head.Subscriptions, func(s Subscription) bool { return s.QoS == 2 }) {
			for id := range uint16(legacyPacketIDs) {
				old.progress.Flights = append(old.progress.Flights, Flight{PacketID: id + 1, QoS: 2, Sent: true, Released: true})
			}
		}
		if stale, err := s.load(name); err == nil && stale.Present { // left over from before a downgrade
			stale.remove(&w)
		}
		// Add the records of the converted session to the batch.
		if _, err := (&Session{store: s, name: name}).stage(&w, &old.head, &old.progress, true); err != nil {
			return err
		}
		w.adjustCount(old.head.Owner, 1)
		if w.positions = append(w.positions, old.positions...); len(w.positions) >= migrationBatchSize {
			if err := s.commit(&w); err != nil {
				return err
			}
			w = writeBatch{}
		}
	}
	return s.commit(&w)
}

func (s *Store) legacySessions() (map[string]*legacySession, error) {
	v := s.fabric.View()
	defer closeView(v)
	sessions := map[string]*legacySession{}
	for _, coll := range v.Ground().Schema.Streams(0, math.MaxInt) {
		if visible, _ := v.Collection(coll.Name); visible != coll { // another collection of the same name shadows the stream
			continue
		}
		var failed error
		err := v.Positions(coll, func(p fabric.Position) bool {
			if api.IsSessionSubscription(p.Name) {
				failed = s.addLegacy(sessions, v, coll, &p)
			}
			return failed == nil
		})
		if err = cmp.Or(err, failed); err != nil {
			return nil, err
		}
	}
	return sessions, nil
}

// addLegacy adds the stored subscription p to the session of the same name: its topic filters, its read position and its
// unacknowledged messages (record.Position.Left).
func (s *Store) addLegacy(sessions map[string]*legacySession, v *fabric.View, coll *fabric.Collection, p *fabric.Position) error {
	var filter legacyFilter
	record, err := stream.DecodeRecord(p.Data)
	if err != nil {
		s.config.Log.Warn("an MQTT session of an earlier version is unreadable, and was not converted", "stream", coll.Name, "session", p.Name, "error", err)
		return nil
	}
	if json.Unmarshal([]byte(record.Spec.Filter), &filter) != nil {
		return nil // an ordinary subscription that is merely named like a session
	}
	old := sessions[p.Name]
	if old == nil {
		old = &legacySession{head: head{Expiry: cmp.Or(filter.Expires, Forever), DisconnectedAt: filter.Left}}
		sessions[p.Name] = old
	}
	old.head.Owner = cmp.Or(old.head.Owner, record.Spec.Creator)
	old.positions = append(old.positions, fabric.PositionWrite{Stream: coll.Name, Name: p.Name})
	old.addFilters(coll.Name, filter.Filters, 0)
	old.addFilters(coll.Name, filter.Shared, s.clock.WallMs())
	if len(filter.Filters) == 0 { // only shared subscriptions, which need no cursor in the session
		return nil
	}
	handle := s.newStream(coll)
	cursor := Cursor{Stream: handle.ID, Position: Position{after: record.Position.Upto, numbering: handle.numbering, seen: record.Done}}
	// A cursor refers to message batches by local sequence numbers. Installing a snapshot from another location renumbers the batches and
	// zeroes FirstNeeded. A mismatched numbering then makes the reader find its place by the version vector seen instead.
	if p.FirstNeeded == 0 {
		cursor.numbering, record.Position.Left = handle.numbering+1, nil
	}
	old.progress.Cursors = append(old.progress.Cursors, cursor)
	return old.addUnacknowledged(v, coll, &handle, record.Position.Left)
}

func (old *legacySession) addFilters(streamName string, filters map[string]byte, since int64) {
	for _, filter := range slices.Sorted(maps.Keys(filters)) {
		if !slices.ContainsFunc(old.head.Subscriptions, func(s Subscription) bool { return s.Filter == filter }) {
			old.head.Subscriptions = append(old.head.Subscriptions, Subscription{Filter: filter, QoS: filters[filter], Stream: streamName, Since: since})
		}
	}
}

// addUnacknowledged queues the unacknowledged messages for redelivery, except those that the stream has deleted.
func (old *legacySession) addUnacknowledged(v *fabric.View, coll *fabric.Collection, handle *Stream, list []subscription.Unacked) error {
	for _, unacked := range list {
		err := v.Batches(coll, unacked.ID.Number, func(b fabric.Batch) bool {
			if b.Number == unacked.ID.Number {
				old.progress.Deferred = append(old.progress.Deferred, Deferral{Ref: Ref{Stream: handle.ID, stamp: b.Stamp, id: unacked.ID, numbering: handle.numbering}})
			}
			return false
		})
		if err != nil {
			return err
		}
	}
	return nil
}
