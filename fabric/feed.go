package fabric

import (
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Token is a position in a change feed. Its text is opaque to clients.
type Token struct {
	kind   tokenKind
	self   clock.Origin // who gave it
	line   uint32       // which run of records there: a snapshot begins another
	order  uint64       // records up to this one are read
	index  uint32       // of the record order, transactions before this one were read already; 0 = all
	vector clock.Vector // what was read, for a reader that goes on at another location
	// expired is in Unix milliseconds: what had expired by then was told. It travels as a row of the vector, which earlier
	// versions carry along.
	expired int64
	// expiring says that some later expiries of Redis keys were told too. It travels in the counter of that row, which earlier versions ignore.
	expiring bool
	// parts is 0 unless the next transaction is a truncation that was delivered in part: with the removals in the records up to this
	// one. It travels as a row, too.
	parts uint64
}

// expiredRow is the origin of that row. No location has it.
const expiredRow = clock.Origin(math.MaxUint32)

type tokenKind uint8

const (
	tokenStart tokenKind = iota
	tokenNow
	tokenAt
)

// StartToken begins with the oldest change that the history holds, NowToken with the next one.
var (
	startToken = Token{kind: tokenStart}
	nowToken   = Token{kind: tokenNow}
)

// ParseToken reads a token: "start", "now", or what a feed gave.
func ParseToken(text string) (Token, error) {
	switch text {
	case "start":
		return startToken, nil
	case "", "now":
		return nowToken, nil
	}
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return Token{}, failure(BadArgument, "%q is no feed token: use start, now, or the token of an earlier message", text)
	}
	r := codec.NewReader("feed token", data)
	t := Token{kind: tokenAt, self: clock.Origin(r.Uvarint32()), line: r.Uvarint32(), order: r.Uvarint(), index: r.Uvarint32()}
	t.vector = r.Vector()
	if err := r.Done(); err != nil {
		return Token{}, failure(BadArgument, "%q is no feed token: %v", text, err)
	}
	t.expired = t.vector.At(expiredRow).Millis()
	t.expiring = t.vector.At(expiredRow) != clock.TimeOf(t.expired)
	t.parts = uint64(t.vector.At(partsRow))
	t.vector = t.vector.Without(expiredRow).Without(partsRow)
	return t, nil
}

func (t Token) String() string {
	switch t.kind {
	case tokenStart:
		return "start"
	case tokenNow:
		return "now"
	}
	data := codec.AppendUvarint(nil, uint64(t.self))
	data = codec.AppendUvarint(data, uint64(t.line))
	data = codec.AppendUvarint(data, t.order)
	data = codec.AppendUvarint(data, uint64(t.index))
	expired := clock.TimeOf(t.expired)
	if t.expiring {
		expired = expired.Next()
	}
	if t.parts != 0 {
		t.vector = t.vector.With(partsRow, clock.Time(t.parts))
	}
	return base64.RawURLEncoding.EncodeToString(codec.AppendVector(data, t.vector.With(expiredRow, expired)))
}

// FeedChange is one change that a feed delivers.
type FeedChange struct {
	Type            string // write, remove, expire, drop, points
	Collection, Key string
	Rev             string
	Origin          clock.Origin
	Document        []byte         // served JSON; nil when the document has changed again since: a later message has it
	Before          []byte         // stored JSON before the change, empty when the document did not show; nil when that is not known any more
	After           []byte         // of an OrderedFeed with states: like Before, for the state after the change at this location
	Points          changelog.Span // of points: how many came, and of what times; read them from the collection
	Operations      []Operation    // of an OrderedFeed: what the transaction did to the document
}

// Message is one transaction that a feed delivers.
type Message struct {
	Token       Token
	Transaction string // its stamp; "" for an expiry round, and for a part of a truncation that is not the last
	Changes     []FeedChange
}

// Feed reads the changelog from a point on. It belongs to one goroutine.
type Feed struct {
	core       *Core
	collection string
	only       func(collection string) bool // nil for all
	order      uint64                       // the record being read, or read
	index      uint32                       // transactions of it that are read
	elsewhere  *foreignCursor               // what the reader was told at another location, nil when that no longer matters
	extended   *extendedKeys                // nil unless the reader may have been told of expiries that did not happen here
	vector     clock.Vector                 // what is read, of this feed alone: tokens take copies
	expired    int64                        // Unix ms: what had expired by then is read
	expiring   bool                         // as in Token
	parts      uint64                       // as in Token
	removals   *removalReader               // set while the feed stands before a deferred truncation
	record     *changelog.Record
	opened     Token
	ahead      *aheadOfLocation // nil once this location has all that the reader has seen
	rereads    bool             // the reader reads a collection again after a drop
}

// Opened is the place at which the feed began: whoever goes on from it misses nothing that the feed would tell.
func (f *Feed) Opened() Token { return f.opened }

// Changes opens a feed after a token, of one collection or of all ("").
func (c *Core) Changes(since Token, collection string) (*Feed, error) {
	return openFeed(c, &Feed{core: c, collection: collection}, since)
}

// ChangesOnly opens a feed of the collections for which want returns true. Its reader must read a collection again after a
// drop, which may have uncovered another one of that name, or may stand for a truncation.
func (c *Core) ChangesOnly(since Token, want func(collection string) bool) (*Feed, error) {
	return openFeed(c, &Feed{core: c, only: want, rereads: true}, since)
}

func openFeed(c *Core, f *Feed, since Token) (*Feed, error) {
	if err := checkNotLost(since.vector, c.Recall(since.vector)); err != nil {
		return nil, err
	}
	durable := c.durable.Load().vector // before the newest record: a token must not claim what was not delivered
	_, _, newest, _ := c.tail.After(0)
	oldest, err := c.oldestOrder()
	if err != nil {
		return nil, err
	}
	first := newest // records up to this one are gone
	if oldest > 0 {
		first = oldest - 1
	}
	start, err := historyStart(c.db, c.keys)
	if err != nil {
		return nil, err
	}
	switch {
	case since.kind == tokenNow:
		f.order, f.vector, f.expired = newest, durable.Clone(), c.state.Load().now.Millis()
	case since.kind == tokenStart:
		f.order, f.vector, f.expired = first, start, 1 // 0 is for tokens that do not say
	case since.self == c.state.Load().self && since.line == c.line && since.self != 0:
		// order names the last record begun; when part of it is unread it must still be there.
		needed := since.order + 1
		if since.index > 0 {
			needed = since.order
		}
		if needed <= newest && (oldest == 0 || needed < oldest) || since.order > newest {
			return nil, historyGone()
		}
		f.order, f.vector, f.expired, f.parts = since.order, since.vector.Clone(), since.expired, since.parts
		if since.index > 0 {
			f.order, f.index = since.order-1, since.index
		}
	default:
		// Rows of incarnations that closed meanwhile are in no vector that was taken after that.
		seen := withClosed(since.vector, c.state.Load().members, false)
		f.order, f.vector, f.expired = first, start, since.expired
		if !seen.Dominates(f.vector) {
			return nil, historyGone()
		}
		if err := f.unlinked(c.state.Load().schema); err != nil {
			return nil, err
		}
		f.elsewhere = newForeignCursor(seen, since.expired)
		if f.extended, err = unseenExtensions(c, seen, &since); err != nil {
			return nil, err
		}
	}
	f.expiring = since.expiring
	if f.opened = since; since.kind != tokenAt {
		f.opened = Token{kind: tokenAt, self: c.state.Load().self, line: c.line, order: f.order, vector: f.vector.Clone(), expired: f.expired}
	}
	return f, nil
}

func historyGone() error {
	return failure(HistoryGone, "the token is older than the history that this fabric keeps: read the collections anew, then follow from now")
}

func (c *Core) trimmedVector() clock.Vector {
	data, found, err := c.db.Get(c.keys.State('r'))
	if err != nil || !found {
		return nil
	}
	v, _ := codec.DecodeVector(data)
	return v
}

// oldestOrder is the order of the oldest record kept, 0 when there is none.
func (c *Core) oldestOrder() (uint64, error) {
	space := c.keys.OrderRecord(0)
	it, err := c.db.Scan(space, c.keys.OrderRecord(1<<63))
	if err != nil {
		return 0, err
	}
	defer func() { _ = it.Close() }()
	if !it.Next() {
		return 0, it.Err()
	}
	return orderOf(it.Key()), nil
}

// unlinked refuses to go on from another location where references decide what is shown: a document may have come and gone there
// with transactions that changed nothing of it here.
func (f *Feed) unlinked(s *schema.Schema) error {
	for _, in := range s.All() {
		if in.Linked() && !in.Local && f.wants(&changelog.Change{Collection: in.Number, Name: in.Name}) {
			return failure(HistoryGone, "the token is from another location, and documents of %s refer to others or are referred to, so that a feed cannot go on here: read the collections anew, then follow from now", in.Name)
		}
	}
	return nil
}

// Next waits for the next transaction that changed something in the feed's collections.
func (f *Feed) Next(ctx context.Context) (Message, error) {
	for {
		if f.record != nil {
			if m, ok, err := f.next(); ok || err != nil {
				return m, err
			}
		}
		if err := f.advance(ctx); err != nil {
			return Message{}, err
		}
	}
}

// advance gets the next record, waiting for it when there is none.
func (f *Feed) advance(ctx context.Context) error {
	for {
		changed, err := f.checkAhead()
		if err != nil {
			return err
		}
		if found, err := f.take(); found || err != nil {
			return err
		}
		if err := f.wait(ctx, changed); err != nil {
			return err
		}
	}
}

// take gets the next record if there is one. Before a deferred truncation, it only reports whether there is more to read ahead.
func (f *Feed) take() (found bool, err error) {
	if f.removals != nil {
		_, _, newest, _ := f.core.tail.After(f.removals.order)
		return f.removals.order < newest, nil
	}
	r, found, err := recordAfter(f.core, f.order)
	if found {
		f.order, f.record = r.Order, &r
	}
	return found, err
}

// recordAfter returns the next durable record of the changelog, if there is one.
func recordAfter(c *Core, order uint64) (changelog.Record, bool, error) {
	r, found, newest, _ := c.tail.After(order)
	if found || order >= newest {
		return r, found, nil
	}
	data, found, err := c.db.Get(c.keys.OrderRecord(order + 1))
	if err != nil {
		return r, false, err
	}
	if !found {
		return r, false, historyGone()
	}
	r, err = changelog.DecodeRecord(order+1, data)
	return r, err == nil, err
}

// next returns the next transaction of the present record that concerns the feed.
func (f *Feed) next() (Message, bool, error) {
	for int(f.index) < len(f.record.Transactions) {
		t := &f.record.Transactions[f.index]
		if f.order <= f.core.purgedTo.Load() && !f.rereads && f.wantsAny(t) { // the record is from memory
			return Message{}, false, historyGone()
		}
		removals, err := f.takeRemovals(t)
		if err != nil {
			return Message{}, false, err
		}
		if f.removals != nil {
			return f.part(removals, t.Stamp)
		}
		f.pass(t)
		if !f.wantsAny(t) {
			continue
		}
		if f.elsewhere != nil {
			if f.elsewhere.canSkip(t, f.record.At) {
				continue
			}
			if !f.elsewhere.recordDelivery(t) {
				f.elsewhere = nil
			}
		}
		if err := f.checkListed(t); err != nil {
			f.index-- // another call must not pass over the transaction
			return Message{}, false, err
		}
		m := Message{}
		if !t.Stamp.IsZero() {
			m.Transaction = t.Stamp.String()
		}
		if m.Changes, err = f.takeExtendedMembers(); err != nil {
			return m, false, err
		}
		for _, list := range [...][]changelog.Change{removals, t.Changes} {
			if m.Changes, err = f.appendChanges(m.Changes, list, t.Stamp); err != nil {
				return m, false, err
			}
		}
		if len(m.Changes) == 0 && hasMarker(t, truncatedKey) {
			continue
		}
		m.Token = f.token()
		return m, true, nil
	}
	f.record, f.index = nil, 0
	return Message{}, false, nil
}

// appendChanges appends those changes of a transaction that the reader gets.
func (f *Feed) appendChanges(out []FeedChange, list []changelog.Change, stamp clock.Stamp) ([]FeedChange, error) {
	for i := range list {
		if ch := &list[i]; f.wants(ch) && !isUnlisted(ch) && (f.rereads || !isMarker(ch, truncatedKey)) {
			change, err := f.change(ch, stamp)
			if err != nil {
				return nil, err
			}
			out = append(out, change)
		}
	}
	return out, nil
}

// token names the place behind what was delivered and behind all that follows it in the record and is not wanted. A
// record that is read needs not be there when the reader comes back.
func (f *Feed) token() Token {
	for int(f.index) < len(f.record.Transactions) {
		t := &f.record.Transactions[f.index]
		if f.wantsAny(t) {
			break
		}
		f.pass(t)
	}
	t := Token{kind: tokenAt, self: f.core.state.Load().self, line: f.core.line, order: f.order, index: f.index, vector: f.vector.Clone(), expired: f.expired, expiring: f.expiring}
	if int(f.index) == len(f.record.Transactions) {
		t.index = 0
	}
	return t
}

// pass counts the next transaction of the record as read.
func (f *Feed) pass(t *changelog.Transaction) {
	f.index++
	switch {
	case !t.Stamp.IsZero():
		f.vector.Raise(t.Stamp.Origin, t.Stamp.Time)
	case len(t.Changes) == 0:
		f.expired, f.expiring = f.record.At, false
	case t.Changes[0].Type == changelog.Expire && rediskey.IsKey(t.Changes[0].Key) && f.wantsAny(t):
		f.expiring = true
	}
}

// wantsAny reports whether a transaction concerns the feed. What a sweep records counts only as part of its truncation.
func (f *Feed) wantsAny(t *changelog.Transaction) bool {
	return !hasMarker(t, removalsKey) && !hasMarker(t, sweptKey) && slices.ContainsFunc(t.Changes, func(ch changelog.Change) bool { return f.wants(&ch) })
}

func (f *Feed) wants(ch *changelog.Change) bool {
	if ch.Collection < firstUserNumber {
		return false
	}
	return (f.collection == "" || f.collection == ch.Name) && (f.only == nil || f.only(ch.Name))
}

func (f *Feed) change(ch *changelog.Change, stamp clock.Stamp) (FeedChange, error) {
	out := FeedChange{Type: ch.Type.String(), Collection: ch.Name, Key: ch.Key, Origin: stamp.Origin, Before: ch.Before}
	if isMarker(ch, truncatedKey) {
		out.Key = ""
	}
	if ch.Type == changelog.Drop || ch.Type == changelog.Points {
		out.Points = ch.Points
		return out, nil
	}
	out.Rev = FormatRev(ch.Stamp, ch.Hash)
	if !stamp.IsZero() && stamp.Less(ch.Stamp) { // the transaction was merged into a later write, which the revision names too
		out.Origin = ch.Stamp.Origin
	}
	if ch.Type != changelog.Write {
		return out, nil
	}
	d := Document{Collection: ch.Name, Key: ch.Key, Stamp: ch.Stamp, Hash: ch.Hash, Text: ch.Text}
	if d.Text == nil {
		record, found, err := f.core.db.Get(f.core.keys.Document(nil, ch.Collection, ch.Key))
		if err != nil {
			return out, fmt.Errorf("reading %s: %w", d.ID(), err)
		}
		if !found || codec.RecordHidden(record) {
			return out, nil
		}
		if now, hash := codec.RecordRev(record); now != ch.Stamp || hash != ch.Hash {
			return out, nil
		}
		d.Text = codec.RecordText(record)
	}
	out.Document = d.AppendServed(make([]byte, 0, len(d.Text)+128))
	return out, nil
}

// shownBy is the content that a stored record shows, empty and not nil when it shows none.
func shownBy(record []byte) []byte {
	if record == nil || codec.RecordHidden(record) {
		return []byte{}
	}
	return codec.RecordText(record)
}

// Recalls says whether this location still knows what documents were before each change that the feed has yet to tell, in
// the collections for which part says yes. Only the newest changes are kept in memory with that.
func (f *Feed) Recalls(part func(collection string) bool) (bool, error) {
	for order, index := f.order, f.index; ; order, index = order+1, 0 {
		if _, found, newest, _ := f.core.tail.After(order); found && f.core.follower == nil || order >= newest {
			return true, nil
		}
		data, there, err := f.core.db.Get(f.core.keys.OrderRecord(order + 1))
		if err != nil {
			return false, err
		}
		if !there {
			return false, historyGone()
		}
		r, err := changelog.DecodeRecord(order+1, data)
		if err != nil {
			return false, err
		}
		for i := int(index); i < len(r.Transactions); i++ {
			t := &r.Transactions[i]
			if !f.wantsAny(t) || f.elsewhere != nil && f.elsewhere.canSkip(t, r.At) {
				continue
			}
			if slices.ContainsFunc(t.Changes, func(ch changelog.Change) bool {
				return (ch.Type != changelog.Drop || isMarker(&ch, truncatedKey)) && ch.Type != changelog.Points && f.wants(&ch) && part(ch.Name)
			}) {
				return false, nil
			}
		}
	}
}
