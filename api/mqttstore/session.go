package mqttstore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// A device with a persistent MQTT session may go offline, and expects the messages that it missed when it returns. Messages are kept in
// streams, which are append-only logs like Kafka topics. So a session mainly stores its topic filters and how far it has read each stream. It
// also stores holds: records that delay the expiry of messages that it still needs. Sessions in the format of an earlier release are migrated
// when a client connects.

// Forever is the expiry of a session that never expires.
const Forever = math.MaxUint32

// Subscription is a topic filter of a session, with its options.
type Subscription struct {
	Filter            string `json:"filter"` // with $share, if it is shared
	QoS               byte   `json:"qos,omitempty"`
	NoLocal           bool   `json:"noLocal,omitempty"`
	RetainAsPublished bool   `json:"retainAsPublished,omitempty"`
	Identifier        int    `json:"identifier,omitempty"`
	Stream            string `json:"stream"` // the stream to which the first topic level mapped when the client subscribed

	Since  int64    `json:"since,omitempty"`  // when the client subscribed, in Unix milliseconds; earlier versions set it only if it is shared
	Joined []string `json:"joined,omitempty"` // the IDs of the streams in which the client has joined the group of a shared subscription
	// Region is set if the filter names a data subject. Only the session's part there stores it, and Filter is its digest.
	Region string `json:"region,omitempty"`
}

// Part refers to the session that reads the placed streams of one region for a session of the parent fabric.
type Part struct {
	Region string `json:"region"`
	Member string `json:"member,omitempty"` // the location that stores it
	Slot   byte   `json:"slot,omitempty"`   // the high byte of its packet ids
	LeftAt int64  `json:"left,omitempty"`   // when it last delivered, in Unix milliseconds
	// Handover is the part's progress at the end of the last connection that has read it. A member of 0.4.0 gives none.
	Handover *Handover `json:"handover,omitempty"`
	Crashed  bool      `json:"crashed,omitempty"` // a later connection has not stored its end, so LeftAt and Handover are outdated
}

// head is the part of a session that rarely changes.
type head struct {
	Owner          string         `json:"owner"`              // a hash of the credential; empty in some migrated sessions
	Expiry         uint32         `json:"expiry"`             // seconds
	DisconnectedAt int64          `json:"left,omitempty"`     // when the client disconnected; 0 while it is connected, and after a crash
	StoreStarted   int64          `json:"run,omitempty"`      // Store.started of the last connection
	Deadline       int64          `json:"deadline,omitempty"` // the time of its expiry record; 0 for none
	Subscriptions  []Subscription `json:"subscriptions,omitempty"`
	Parts          []Part         `json:"parts,omitempty"` // a part lists itself, once it has the subscriptions of its session
}

// Session is the session of a connected client. UnreleasedRecord and SaveUnreleased may run concurrently with its other methods.
type Session struct {
	Present    bool // the session existed before this connection
	Persistent bool // the session is stored; otherwise only Close may be called

	// Open fills in these fields, and the caller may take them over.
	Progress   Progress          // the state that changes with each delivery
	Unreleased map[uint16]uint64 // a digest of each incoming QoS 2 message that awaits PUBREL, by packet id

	Discarded []Part // the parts of the session that Open has replaced

	Parked Parked // delayed messages that are not due yet

	store    *Store
	name     string
	head     head
	holds    retentionHolds // as stored
	progress []byte         // as stored
}

// ownerOf hashes the caller's credential in the same way as a subscription's Creator, so that migrated sessions keep their owner.
func ownerOf(c *api.Call) string {
	sum := sha256.Sum256([]byte(c.Identity.Bearer()))
	return hex.EncodeToString(sum[:16])
}

// Open resumes or creates the session of a client, which must have no other open Session. If clean is set, a stored session is
// discarded. The caller must call Close unless Open fails.
func (s *Store) Open(c *api.Call, client string, clean bool, expiry uint32) (*Session, error) {
	return s.OpenNamed(c, api.SessionSubscription(c, client), clean, expiry)
}

// OpenNamed is Open for a session whose name is known, such as a Part.
func (s *Store) OpenNamed(c *api.Call, name string, clean bool, expiry uint32) (*Session, error) {
	if err := s.connect(name, !clean || expiry > 0); err != nil {
		return nil, err
	}
	n, err := s.open(c, name, clean, expiry)
	if err != nil {
		s.disconnect(name)
	}
	return n, err
}

// connect marks a session as connected, so that the expiry sweep skips it. The store has no goroutine, so connect also runs the
// migration and the sweep. A failed migration refuses only a client that needs a stored session, since that session may not be
// converted yet.
func (s *Store) connect(name string, needsStoredSession bool) error {
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	if s.fabric.WritesRefused() == nil { // clean sessions can still subscribe
		if err := s.migrateOnce(); err != nil {
			if s.config.Log.Warn("the MQTT sessions of an earlier version were not converted", "error", err); needsStoredSession {
				return err
			}
		}
		if err := s.sweep(); err != nil {
			s.config.Log.Warn("expired MQTT sessions were not removed", "error", err)
			s.nextSweep = s.clock.WallMs() + sweepIntervalMs
		}
	}
	s.connected[name] = true
	return nil
}

func (s *Store) disconnect(name string) {
	s.lock <- struct{}{}
	delete(s.connected, name)
	<-s.lock
}

func (s *Store) open(c *api.Call, name string, clean bool, expiry uint32) (*Session, error) {
	owner := ownerOf(c)
	n, err := s.load(name)
	if err != nil {
		return nil, err
	}
	if n.Present && n.head.Owner != "" && n.head.Owner != owner {
		return nil, api.Fail(api.Forbidden, "the name of the session collides with that of another credential: use another client id")
	}
	var w writeBatch
	if n.Present && (clean || s.isExpired(&n.head)) {
		n.remove(&w)
		n = &Session{store: s, name: name, Discarded: n.head.Parts}
	}
	if n.Persistent = n.Present || expiry > 0; !n.Persistent {
		return n, s.commit(&w)
	}
	if err := s.redirectToCopies(&n.Progress); err != nil {
		return nil, err
	}
	if n.Present && n.head.Owner != owner {
		w.adjustCount(n.head.Owner, -1)
		w.adjustCount(owner, 1)
	} else if !n.Present {
		if err := s.admit(&w, owner, s.limitOf(c)); err != nil {
			return nil, err
		}
	}
	next := n.head
	for i := range next.Subscriptions { // so that those of earlier versions do not replay placed streams from their beginning
		if sub := &next.Subscriptions[i]; sub.Since == 0 && !sub.isShared() {
			sub.Since = s.disconnectTime(&n.head)
		}
	}
	next.Owner, next.Expiry, next.DisconnectedAt, next.StoreStarted = owner, expiry, 0, s.started
	return n, n.save(&w, &next, nil, false)
}

// maxDeviceSessions limits the sessions per device credential: a short-lived token (ticket) or a certificate.
const maxDeviceSessions = 100

func (s *Store) limitOf(c *api.Call) int {
	limit := s.service.Limits().Streams.Sessions
	if c.Identity.Subject != "" || c.Identity.Scope != "" {
		return min(limit, maxDeviceSessions)
	}
	return limit
}

// admit counts a new session, and refuses it beyond the limit. The limit is per credential, so that one caller cannot lock out the others.
func (s *Store) admit(w *writeBatch, owner string, limit int) error {
	count, err := s.countOf(owner)
	if err == nil && count+w.counts[owner] >= limit {
		return api.Fail(api.TooManyOpen, "the credential has %d persistent MQTT sessions, which is the limit: end some, or let them expire", count).
			WithHelp("End an unused session by connecting with its client ID and a clean session.")
	}
	w.adjustCount(owner, 1)
	return err
}

// load reads a session. The result is not Present if there is none.
func (s *Store) load(name string) (*Session, error) {
	n := &Session{store: s, name: name}
	data, err := s.read(headPrefix + name)
	if err != nil || data == nil {
		return n, err
	}
	n.Present = true
	if err = json.Unmarshal(data, &n.head); err == nil {
		for i := range n.head.Parts {
			n.head.Parts[i].Crashed = n.head.Parts[i].Crashed || n.head.DisconnectedAt == 0
		}
		n.progress, err = s.read(progressPrefix + name)
	}
	if err == nil && n.progress != nil {
		n.Progress, n.holds, err = decodeProgress(n.progress)
		s.noteEvictions(&n.Progress)
	}
	if err == nil {
		data, err = s.read(unreleasedPrefix + name)
	}
	if err == nil {
		n.Unreleased, err = decodeUnreleased(data)
	}
	if err == nil {
		data, err = s.read(parkedPrefix + name)
	}
	if err == nil && data != nil {
		n.Parked.tables, err = decodeParked(data)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the session %s: %w", name, err)
	}
	return n, nil
}

// Subscriptions returns the stored subscriptions.
func (n *Session) Subscriptions() []Subscription { return n.head.Subscriptions }

// Parts returns the parts of the session.
func (n *Session) Parts() []Part { return n.head.Parts }

// SetParts replaces the parts. SaveSubscriptions and Close store them.
func (n *Session) SetParts(parts []Part) { n.head.Parts = parts }

func (n *Session) remove(w *writeBatch) {
	for _, prefix := range []string{headPrefix, progressPrefix, unreleasedPrefix} {
		w.remove(prefix + n.name)
	}
	if n.head.Deadline != 0 {
		w.remove(expiryKey(n.head.Deadline) + n.name)
	}
	for _, streamName := range n.head.sharedOnlyStreams() {
		w.remove(memberKey(streamName, n.name))
	}
	n.setParkedTables(w, nil)
	n.holds.replace(w, nil, n.name)
	w.adjustCount(n.head.Owner, -1)
}

// save commits w together with the session's head h and progress p. Either may be nil.
func (n *Session) save(w *writeBatch, h *head, p *Progress, advanceHolds bool) error {
	committed, err := n.stage(w, h, p, advanceHolds)
	if err == nil {
		err = n.store.commit(w)
	}
	if err == nil {
		committed()
	}
	return err
}

// stage adds h and p to w unless they are nil, and returns a function to call after the commit. Holds normally move forward
// only with advanceHolds, because that writes two more records.
func (n *Session) stage(w *writeBatch, h *head, p *Progress, advanceHolds bool) (committed func(), err error) {
	nextHolds, progress, parked := n.holds, n.progress, n.Parked
	if p != nil {
		if parked, err = n.stageParked(w, p.Cursors); err != nil {
			return nil, err
		}
		if needed := holdsOf(p); advanceHolds || !n.holds.covers(needed) {
			n.holds.replace(w, needed, n.name)
			nextHolds = needed
		}
		// store.erased matches the message keys of people whose data was erased, which must not be stored again.
		if progress = encodeProgress(p, nextHolds, n.store.erased); !bytes.Equal(progress, n.progress) {
			w.put(progressPrefix+n.name, progress)
		}
	}
	if h != nil {
		n.stageHead(w, h)
	}
	return func() {
		if n.holds, n.progress, n.Parked = nextHolds, progress, parked; h != nil {
			n.head = *h
		}
	}, nil
}

// stageHead adds h to w, with the two indexes that derive from it: sessions by expiry time, and sessions by the streams in
// which they have only shared subscriptions.
func (n *Session) stageHead(w *writeBatch, h *head) {
	if h.Deadline != 0 {
		w.remove(expiryKey(h.Deadline) + n.name)
	}
	if h.Deadline = 0; h.Expiry != Forever {
		h.Deadline = n.store.expiresAt(h)
		w.putEmpty(expiryKey(h.Deadline) + n.name)
	}
	for _, streamName := range n.head.sharedOnlyStreams() {
		w.remove(memberKey(streamName, n.name))
	}
	for _, streamName := range h.sharedOnlyStreams() {
		w.putEmpty(memberKey(streamName, n.name))
	}
	w.put(headPrefix+n.name, encodeHead(*h, n.store.erased))
}

// Save stores the progress.
func (n *Session) Save(p *Progress) error { return n.save(&writeBatch{}, nil, p, false) }

// Checkpoint stores the progress, and lets retention delete the messages that the session no longer needs.
func (n *Session) Checkpoint(p *Progress) error { return n.save(&writeBatch{}, nil, p, true) }

// SaveSubscriptions stores the subscriptions and the progress.
func (n *Session) SaveSubscriptions(subscriptions []Subscription, p *Progress) error {
	next := n.head
	next.Subscriptions = subscriptions
	return n.save(&writeBatch{}, &next, p, true)
}

// TransferFromGroups transfers messages from shared subscriptions (groups) to the session. It stores the progress and acknowledges them in
// one transaction, so each message has exactly one holder. On failure the messages return to their groups.
func (n *Session) TransferFromGroups(p *Progress, messages []*GroupMessage) (err error) {
	defer func() {
		for _, m := range messages {
			m.finish(err)
		}
	}()
	var acks stream.Acks
	for _, m := range messages {
		if err := acks.Add(m.receipt, len(messages)); err != nil {
			return err
		}
	}
	ctx, cancel := n.store.timeoutContext()
	defer cancel()
	var w writeBatch
	committed, err := n.stage(&w, nil, p, false)
	if err != nil {
		return err
	}
	err = acks.Commit(ctx, func(positions []fabric.PositionWrite) error {
		_, err := n.store.fabric.Commit(ctx, fabric.Transaction{Records: w.records, Positions: positions, Cells: w.cells})
		return err
	})
	if err == nil {
		committed()
	}
	return translate(err)
}

// Close records the disconnect and stores the progress. An expiry of 0 removes the session.
func (n *Session) Close(expiry uint32, p *Progress) error {
	defer n.store.disconnect(n.name)
	var w writeBatch
	switch {
	case !n.Persistent:
		return nil
	case expiry == 0:
		n.remove(&w)
		return n.store.commit(&w)
	}
	next := n.head
	next.Expiry, next.DisconnectedAt = expiry, n.store.clock.WallMs()
	return n.save(&w, &next, p, true)
}

// UnreleasedRecord returns the record of the packet ids that the client has not released: id u16 and digest u64 for each.
func (n *Session) UnreleasedRecord(ids map[uint16]uint64) Record {
	r := Record{Key: unreleasedPrefix + n.name}
	for id, digest := range ids {
		r.Data = codec.AppendUint64(binary.BigEndian.AppendUint16(r.Data, id), digest)
	}
	return r
}

// SaveUnreleased commits UnreleasedRecord by itself, without publishing a message.
func (n *Session) SaveUnreleased(ids map[uint16]uint64) error {
	return n.store.commit(&writeBatch{records: []Record{n.UnreleasedRecord(ids)}})
}

func decodeUnreleased(data []byte) (map[uint16]uint64, error) {
	ids, r := map[uint16]uint64{}, codec.NewReader("unreleased packet ids", data)
	for r.Len() > 0 && r.Err() == nil {
		id := uint16(r.Byte())<<8 | uint16(r.Byte())
		ids[id] = r.Uint64()
	}
	return ids, r.Err()
}
