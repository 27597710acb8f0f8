package api

import (
	"cmp"
	"context"
	"strconv"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/provenance"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// Conflict is one register write that lost to a concurrent one. At is in Unix
// milliseconds.
type Conflict struct {
	Collection, Key, Path string
	Kept, Lost            ConflictSide
	Reason                string
	At                    int64
	// Original is the id of the document that has the bytes of a file that was not copied. Only Service.Conflicts sets it, if this machine
	// stores that document and the caller may read its collection.
	Original string
}

// ConflictSide is one of the two writes. Without a value it removed the field
// or the document.
type ConflictSide struct {
	Value    value.Value
	Present  bool
	Rev      string // the beginning of the _rev that the write gave the document
	Location string
	Partial  bool // Value is an object that may lack members which the write did not change
}

// known refuses a collection that is named and not there.
func (c *Call) known(collection string) error {
	if collection == "" {
		return nil
	}
	if err := c.open(collection); err != nil {
		return err
	}
	if _, ok := c.Fabric.Collection(collection); !ok {
		return Fail(CollectionNotFound, "%s", quote(collection))
	}
	return nil
}

// Conflicts pages through the conflicts that this location has seen. Next is
// the since of the following page.
func (s *Service) Conflicts(ctx context.Context, c *Call, collection, since string, limit int) ([]Conflict, string, error) {
	ofDefinitions := c.mayReadDefinitions(collection)
	if collection != "" && !ofDefinitions {
		if err := cmp.Or(c.known(collection), c.requireFullRead(collection)); err != nil { // an empty list would say that there are none
			return nil, "", err
		}
	}
	if limit <= 0 {
		limit = 100
	}
	limit = min(limit, s.limits.Page)
	records, next, err := c.Fabric.Conflicts(ctx, collection, since, limit)
	if err != nil {
		return nil, "", AsError(err)
	}
	state, err := s.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return nil, "", AsError(err)
	}
	page := conflictPage{next: next}
	for _, r := range records {
		if ofDefinitions && isDefinition(collection, r.Key) || !reserved.Hidden(r.Collection) && c.requireFullRead(r.Collection) == nil {
			page.add(r, state.Names)
		}
	}
	if collection == "" {
		if err := page.addMetadataConflicts(s.planet, c, since); err != nil {
			return nil, "", AsError(err)
		}
	}
	out, next := page.first(limit)
	if err := findOriginals(ctx, s, c, out); err != nil {
		return out, next, err
	}
	markSeen(ctx, c, page.records())
	return out, next, nil
}

func conflictOf(r fabric.ConflictRecord, names map[clock.Origin]string) Conflict {
	if r.Reason == fabric.ReasonNotCopied { // one write is both sides
		r.Lost.Stamp = r.Kept.Stamp
	}
	return Conflict{Collection: r.Collection, Key: r.Key, Path: r.Path, Reason: r.Reason, At: r.At, Kept: side(r.Kept, names), Lost: side(r.Lost, names)}
}

// stampOfRev is how many characters of a _rev name the write; the others are a
// hash of the content.
const stampOfRev = 16

func side(r fabric.ConflictSide, names map[clock.Origin]string) ConflictSide {
	name, ok := names[r.Stamp.Origin]
	if !ok {
		name = r.Stamp.Origin.String()
	}
	return ConflictSide{Value: r.Value, Present: r.Present, Rev: fabric.FormatRev(r.Stamp, 0)[:stampOfRev], Location: name, Partial: r.Partial}
}

// Stamped says which write something is from: its stamp, its time in Unix milliseconds, and where it began. All are
// empty when that is settled and older than the history: every location has it, and who wrote it is forgotten.
type Stamped struct {
	Stamp    string
	At       int64
	Location string
}

// FieldSource is one field of a document and where it came from. Parts are the contributions that are kept apart.
type FieldSource struct {
	Path []string
	Kind string
	Stamped
	Parts []PartSource
}

// PartSource is a contribution to a counter, a set, an extreme or several values at once.
type PartSource struct {
	Stamped
	Value value.Value
}

// Provenance is where the fields of a document came from. The first is the document itself, with the newest write.
type Provenance struct {
	ID, Rev   string
	Fields    []FieldSource
	Truncated bool // there are more fields
}

// Provenance tells where the fields of a document came from.
func (s *Service) Provenance(ctx context.Context, c *Call, collection, key string) (Provenance, error) {
	var out Provenance
	if err := c.open(collection); err != nil {
		return out, err
	}
	v := c.Fabric.View()
	defer shut(v)
	if err := refuseUnbuiltIn(v, c, collection); err != nil {
		return out, err
	}
	d, found, err := v.Get(collection, key)
	if err != nil {
		return out, AsError(err)
	}
	doc, settled, stored, err := v.Provenance(collection, key)
	if err != nil {
		return out, AsError(err)
	}
	if !found || !stored {
		return out, Fail(DocumentNotFound, "%s", quote(collection+"/"+key))
	}
	state, err := s.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return out, AsError(err)
	}
	stamped := func(at clock.Stamp) Stamped {
		if at.IsZero() {
			return Stamped{}
		}
		name, ok := state.Names[at.Origin]
		if !ok {
			name = at.Origin.String()
		}
		return Stamped{at.String(), at.Time.Millis(), name}
	}
	fields := provenance.Fields(doc, settled)
	content, err := d.Value()
	if err != nil {
		return out, AsError(err)
	}
	if err := v.History(collection, key, provenance.Trace(fields, content).Write); err != nil {
		return out, AsError(err)
	}
	out = Provenance{ID: d.ID(), Rev: d.Rev(), Truncated: len(fields) == provenance.Most}
	for _, f := range fields {
		one := FieldSource{Path: f.Path, Kind: f.Kind, Stamped: stamped(f.Stamp)}
		for _, p := range f.Parts {
			one.Parts = append(one.Parts, PartSource{stamped(p.Stamp), p.Value})
		}
		out.Fields = append(out.Fields, one)
	}
	return out, c.settle(ctx, v)
}

// Feed is a change feed under way. It belongs to one goroutine.
type Feed struct {
	follower
	span        *spanningFeed       // nil for a feed of one scope
	part        *feedfilter.Filter  // what the caller sees of it
	inserts     *feedfilter.Inserts // nil unless ReportInserts was called
	backlog     *feedBacklog        // nil unless the reader waits for Message.CaughtUp
	memberships feedfilter.Memberships
	opened      string
	ordered     *fabric.OrderedFeed // at the level stable
	names       map[clock.Origin]string
	meshState   func() (MeshState, error) // has the names
	audit       bool                      // of the audit log, which other feeds do not tell
	forgets     bool                      // it reads one page, and leaves Change.verdict to the reader's feedfilter.Memory
}

// Message is one transaction of a feed: in the order applied here, or at the level stable in that of all locations.
type Message struct {
	Token       string
	Transaction string
	Region      string // of the transaction, in a feed over several scopes
	Changes     []Change
	WaitingFor  []string // locations that hold the feed up; then there are no changes
	CaughtUp    bool     // see Feed.ReportCaughtUp
}

// Change is one change of a document; Type is write, remove, expire or drop, or
// points, which have neither key nor revision. At the level stable it is write,
// remove, truncate, drop or points.
type Change struct {
	Type, Collection, Key, Rev, Origin string
	Document                           []byte
	Points                             *PointSpan         // of points, that came to a time series
	Operations                         []fabric.Operation // at the level stable
	Effect                             feedfilter.Effect  // after Feed.ReportInserts: whether the document is new to the reader
	At                                 int64              // after Feed.ReportInserts: the time of Rev in Unix milliseconds

	verdict *feedfilter.Verdict // nil if it is complete; see Feed.forgets
}

// PointSpan says how many points came, and of what times in Unix milliseconds.
type PointSpan struct {
	Count    int
	From, To int64
}

// Changes follows a fabric, or one collection of it. Since is "start", "now"
// (also when empty) or a token of an earlier message. The caller must close a feed that it has read.
func (s *Service) Changes(ctx context.Context, c *Call, collection, since string) (*Feed, error) {
	out := s.newFeed(c, collection)
	if err := c.follows(collection); err != nil {
		return nil, err
	}
	if err := s.Scopes.openFeed(ctx, c, out, collection, since); err != nil {
		return nil, err
	}
	return out, nil
}

func (s *Service) newFeed(c *Call, collection string) *Feed {
	tenant, fabricName := c.Tenant, c.FabricName
	return &Feed{names: map[clock.Origin]string{}, audit: collection == audit.Collection,
		meshState: func() (MeshState, error) { return s.planet.MeshState(tenant, fabricName) }}
}

// nameOf returns the location of a replica. It looks again for an unknown one, because a location that rejoins after a restore or an
// eviction has a new replica id.
func (f *Feed) nameOf(origin clock.Origin) string {
	name, known := f.names[origin]
	if known || origin == 0 {
		return name
	}
	name = origin.String()
	if f.meshState != nil {
		if state, err := f.meshState(); err == nil {
			name = cmp.Or(state.Names[origin], name)
			f.names[origin] = name
		}
	}
	return name
}

// follows refuses callers who may not follow a collection.
func (c *Call) follows(collection string) error {
	switch collection {
	case "":
		return nil
	case audit.Collection: // the one way to read it besides AuditLog
		return mayReadAudit(c)
	}
	if err := c.known(collection); err != nil {
		return err
	}
	return c.may(collection, policy.Read)
}

func (f *Feed) open(c *Call, collection, since string) (err error) {
	var location string
	if c.level.stable {
		location = feedfilter.OrderedLocation(c.Fabric, c.Rights, collection)
	}
	if f.memberships, since, err = feedfilter.NewMemberships(c.Rights, collection, since, location); err != nil {
		return err
	}
	switch {
	case c.level.strong:
		return Fail(BadParameter, "Selvedge-Consistency: strong; a feed has no single moment to show: ask for stable, where all locations tell the changes in the same order")
	case c.level.stable:
		feed, err := fabric.NewOrderedFeed(c.Fabric, since, collection)
		if err != nil {
			return AsError(err)
		}
		if c.Rights != nil {
			feed.IncludeStates()
		}
		f.follower, f.ordered, f.opened, f.part = feed, feed, feed.Opened(), feedfilter.New(c.Rights, since == "start")
		return nil
	}
	token, err := fabric.ParseToken(since)
	if err != nil {
		return Fail(BadParameter, "since %s: want start, now or the token of a message", quote(since))
	}
	feed, err := c.Fabric.Changes(token, collection)
	if err != nil {
		return AsError(err)
	}
	f.follower, f.opened, f.part = feed, feed.Opened().String(), feedfilter.New(c.Rights, since == "start")
	if f.forgets { // a later page fails only at a change that it cannot decide, like a feed that has stayed open
		return nil
	}
	return f.part.CheckResume(feed)
}

// FeedTicket opens change feeds where no Authorization header can be sent. Since is the token of where they begin.
type FeedTicket struct{ Text, Since string }

// FeedTicket makes a ticket for feeds of the fabric, or of one collection alone. What Changes would refuse is refused here.
func (s *Service) FeedTicket(ctx context.Context, c *Call, e *Envelope, collection, since string) (FeedTicket, error) {
	feed, err := s.Changes(ctx, c, collection, since)
	if err != nil {
		return FeedTicket{}, err
	}
	text, err := e.ticketFor(ctx, s, feedsOf(c, collection))
	return FeedTicket{text, feed.Token()}, orNil(err)
}

// feedsOf names the feeds that a ticket is for.
func feedsOf(c *Call, collection string) string {
	return "changes/" + c.Tenant + "/" + c.FabricName + "/" + collection
}

// RedeemAny is Request.RedeemTicket for tickets that are good for whatever their bearer may do, and gives nothing for others.
func (s *Service) RedeemAny(ticket string) (authorization string) {
	if authorization, feeds, err := s.access.Redeem(ticket); err == nil && feeds == access.AnyPurpose {
		return authorization
	}
	return ""
}

// withinTicket refuses a feed that is not among those of a ticket.
func (c *Call) withinTicket(feeds, collection string) error {
	if feeds != access.AnyPurpose && feeds != feedsOf(c, "") && feeds != feedsOf(c, collection) {
		return Fail(Forbidden, "the ticket is for another feed: request one for this fabric, with the collection of this feed or without a collection")
	}
	return nil
}

// refuseFeedTicket refuses every ticket that is for feeds only, in operations that write.
func refuseFeedTicket(feeds string) error {
	if feeds != access.AnyPurpose {
		return Fail(Forbidden, "a feed ticket cannot publish or acknowledge messages: use a password of POST /apid/otp, or a ticket of POST /ticket")
	}
	return nil
}

// Token is the place at which the feed began, before its first message.
func (f *Feed) Token() string {
	if f.span != nil {
		return f.span.Position.String()
	}
	return f.memberships.Mark(f.opened)
}

// ReportInserts makes Next set Change.Effect and Change.At, and skip writes whose document comes with a later change.
func (f *Feed) ReportInserts(c *Call, collection string) {
	if f.span != nil {
		f.span.inserts = true
		return
	}
	in, found := c.Fabric.Collection(collection)
	if f.inserts = feedfilter.NewInserts(f.part, found && in.Model == ModelKV); f.ordered != nil {
		f.ordered.IncludeStates()
	}
}

// filter applies the reader's roles to a change.
func (f *Feed) filter(ch *fabric.FeedChange) (visible bool, effect feedfilter.Effect, _ *feedfilter.Verdict) {
	var v feedfilter.Verdict
	switch {
	case f.forgets && f.inserts != nil:
		v = f.inserts.Judge(ch)
	case f.forgets:
		v = f.part.Judge(ch)
	case f.inserts != nil:
		visible, effect = f.inserts.Apply(ch)
		return visible, effect, nil
	default:
		return f.part.Apply(ch), feedfilter.Update, nil
	}
	if v.NeedsMemory() {
		return v.Visible, v.Effect, new(v)
	}
	return v.Visible, v.Effect, nil
}

// nextInScope is Next without the regions.
func (f *Feed) nextInScope(ctx context.Context) (Message, error) {
	next := f.follower.Next
	if f.backlog != nil {
		next = f.backlog.next
	}
	m, err := f.memberships.Next(ctx, next)
	if err != nil {
		return Message{}, AsError(err)
	}
	out := Message{Transaction: m.Transaction}
	if f.backlog != nil && f.backlog.done {
		out.CaughtUp, f.backlog = true, nil
	}
	if f.ordered == nil {
		out.Token = f.memberships.Mark(m.Token.String())
	} else {
		out.Token = f.memberships.Mark(f.ordered.Token())
	}
	for i := range m.Changes {
		ch := &m.Changes[i]
		if reserved.Hidden(ch.Collection) && !f.audit {
			continue
		}
		visible, effect, verdict := f.filter(ch)
		if !visible {
			if verdict != nil {
				out.Changes = append(out.Changes, Change{verdict: verdict})
			}
			continue
		}
		var at int64
		if f.inserts != nil {
			stamp, _, _ := fabric.ParseRev(ch.Rev)
			at = stamp.Time.Millis()
		}
		out.Changes = append(out.Changes, Change{Type: ch.Type, Collection: ch.Collection, Key: ch.Key, Rev: ch.Rev,
			Origin: f.nameOf(ch.Origin), Document: ch.Document, Operations: ch.Operations, Effect: effect, At: at, verdict: verdict})
		if ch.Points.Count > 0 {
			out.Changes[len(out.Changes)-1].Points = &PointSpan{ch.Points.Count, ch.Points.From, ch.Points.To}
		}
	}
	return out, f.part.Err()
}

// AppendJSON appends the message as it goes to clients.
func (m *Message) AppendJSON(dst []byte) []byte {
	dst = AppendText(append(dst, `{"transaction":`...), m.Transaction)
	dst = AppendText(append(dst, `,"token":`...), m.Token)
	if m.Region != "" {
		dst = AppendText(append(dst, `,"region":`...), m.Region)
	}
	if m.CaughtUp {
		dst = append(dst, `,"caughtUp":true`...)
	}
	dst = append(dst, `,"changes":[`...)
	for i := range m.Changes {
		c := &m.Changes[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendText(append(dst, `{"type":`...), c.Type)
		dst = AppendText(append(dst, `,"collection":`...), c.Collection)
		dst = AppendText(append(dst, `,"key":`...), c.Key)
		dst = AppendText(append(dst, `,"rev":`...), c.Rev)
		dst = AppendText(append(dst, `,"origin":`...), c.Origin)
		if p := c.Points; p != nil {
			dst = strconv.AppendInt(append(dst, `,"count":`...), int64(p.Count), 10)
			dst = strconv.AppendInt(append(dst, `,"from":`...), p.From, 10)
			dst = strconv.AppendInt(append(dst, `,"to":`...), p.To, 10)
		}
		if c.Document != nil {
			dst = append(append(dst, `,"document":`...), c.Document...)
		}
		if c.Operations != nil {
			dst = appendOperations(append(dst, `,"operations":`...), c.Operations)
		}
		dst = append(dst, '}')
	}
	dst = append(dst, ']')
	for i, name := range m.WaitingFor {
		if dst = append(dst, ','); i == 0 {
			dst = append(dst, `"waitingFor":[`...)
		}
		dst = AppendText(dst, name)
	}
	if len(m.WaitingFor) > 0 {
		dst = append(dst, ']')
	}
	return append(dst, '}')
}
