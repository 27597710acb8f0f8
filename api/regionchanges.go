package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/region"
)

// A change feed over several scopes merges a feed of each. Each region applies the reader's roles itself.

const (
	changesStartCall RegionCall[changesRequest, string]                          = "changes-start/1"
	changesFeed      RegionFeed[changesRequest, regionfeed.Entry[regionChanges]] = "changes/1"
)

const sinceStart = "start"

type changesRequest struct {
	Collection, Since string
	Inserts           bool // see Feed.ReportInserts
	CaughtUp          bool // see Feed.ReportCaughtUp
}

// regionChanges is the wire form of a Message.
type regionChanges struct {
	Transaction string
	Changes     []regionChange
	CaughtUp    bool
}

type regionChange struct {
	Type, Collection, Key, Rev, Origin string
	Document                           []byte
	Points                             *PointSpan
	Effect                             feedfilter.Effect
	At                                 int64
}

// changeSource is the feed of one scope.
//
// A region advances the token of an idle feed. Otherwise one quiet shard would make the position of all too old to resume. It does so
// promptly after a member has joined: the history of that member begins with its copy, and the old ones may leave right afterwards.
type changeSource struct {
	feed *Feed
	call *Call // nil in the parent

	service    *Service
	unobserve  func()
	committed  atomic.Bool                        // since the last check
	interrupt  atomic.Pointer[context.CancelFunc] // ends a long wait
	advancedAt time.Duration                      // monotonic
	advancedTo clock.Vector
}

const (
	idleCheckInterval   = time.Second
	commitCheckDelay    = 20 * time.Millisecond
	idleAdvanceInterval = 30 * time.Second
	// For the first period after a join the token follows every commit, and for the second it does once a second.
	justJoined, recentlyJoined = 10 * time.Second, 10 * time.Minute
)

// next is Feed.nextInScope, with messages that only advance the token.
func (s *changeSource) next(ctx context.Context) (Message, error) {
	isIdle := func(err error) bool {
		return hasCode(err, DeadlineExceeded) || hasCode(err, AsError(context.Canceled).Code)
	}
	for s.call != nil {
		waiting, cancel := s.untilCheck(ctx)
		m, err := s.feed.nextInScope(waiting)
		if cancel(); !isIdle(err) || ctx.Err() != nil {
			return m, err
		}
		v := s.call.Fabric.View()
		number := v.Number()
		shut(v)
		if err := s.call.Fabric.Settle(ctx, number); err != nil { // a commit is observed before it is durable
			return m, AsError(err)
		}
		seen := s.call.Fabric.Seen()
		if !s.isAdvanceDue(seen) {
			continue
		}
		var now Feed
		if err := now.open(s.call, "", "now"); err != nil {
			return m, err
		}
		if m, err = s.feed.nextInScope(waiting); !isIdle(err) { // it has ended, so this only takes what came before now
			return m, err
		}
		feed := s.feed.follower.(*fabric.Feed)
		if feed.AwaitsSweep() {
			continue
		}
		select {
		case <-feed.Done(): // now may be in the history of a new copy
			continue
		default:
		}
		s.advancedAt, s.advancedTo = s.service.realClock.Monotonic(), seen
		return Message{Token: s.feed.memberships.Mark(now.opened)}, nil
	}
	return s.feed.nextInScope(ctx)
}

// untilCheck returns a context that ends when the next check is due: soon after a commit, and otherwise once in a while.
func (s *changeSource) untilCheck(ctx context.Context) (context.Context, context.CancelFunc) {
	waiting, cancel := context.WithTimeout(ctx, idleCheckInterval)
	if s.interrupt.Store(&cancel); !s.committed.Swap(false) {
		return waiting, cancel
	}
	s.interrupt.Store(nil)
	cancel()
	return context.WithTimeout(ctx, commitCheckDelay)
}

func (s *changeSource) observeCommits() {
	s.advancedAt = s.service.realClock.Monotonic()
	s.committed.Store(true)
	s.unobserve = s.call.Fabric.Observers().Add(func(*changelog.Record) {
		s.committed.Store(true)
		if cancel := s.interrupt.Swap(nil); cancel != nil {
			(*cancel)()
		}
	})
}

func (s *changeSource) isAdvanceDue(seen clock.Vector) bool {
	idle := s.service.realClock.Monotonic() - s.advancedAt
	if idle >= idleAdvanceInterval || s.advancedTo.Dominates(seen) {
		return idle >= idleAdvanceInterval
	}
	_, members := s.call.Fabric.Membership()
	var joinedMs int64
	for _, m := range members.Members() {
		joinedMs = max(joinedMs, m.Incarnation.Millis())
	}
	sinceJoin := time.Duration(s.service.Now()-joinedMs) * time.Millisecond
	return len(members.Members()) > 1 && (sinceJoin < justJoined || sinceJoin < recentlyJoined && idle >= idleCheckInterval)
}

func (s *changeSource) Next(ctx context.Context) (regionfeed.Entry[regionChanges], error) {
	m, err := s.next(ctx)
	out := regionChanges{Transaction: m.Transaction, CaughtUp: m.CaughtUp}
	for _, c := range m.Changes {
		if s.call == nil || !strings.HasPrefix(c.Collection, "_") { // the system collections of a region are not those of the fabric
			out.Changes = append(out.Changes, regionChange{c.Type, c.Collection, c.Key, c.Rev, c.Origin, c.Document, c.Points, c.Effect, c.At})
		}
	}
	return regionfeed.Entry[regionChanges]{Position: m.Token, Item: out}, err
}

func (s *changeSource) Close() {
	if s.unobserve != nil {
		s.unobserve()
	}
}

func (s *Scopes) serveChanges(ctx context.Context, c *Call, r changesRequest) (regionfeed.Source[regionfeed.Entry[regionChanges]], error) {
	feed, err := s.service.Changes(ctx, c, r.Collection, r.Since)
	if err == nil && r.CaughtUp {
		err = feed.ReportCaughtUp(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	if r.Inserts {
		feed.ReportInserts(c, r.Collection)
	}
	source := &changeSource{feed: feed, call: c, service: s.service}
	source.observeCommits()
	return source, nil
}

// serveChangesStart checks where a feed begins, and turns "now" into a token. It keeps "start", from which a reader with row rules
// needs no earlier states of documents.
func (s *Scopes) serveChangesStart(ctx context.Context, c *Call, r changesRequest) (string, error) {
	feed, err := s.service.Changes(ctx, c, r.Collection, r.Since)
	if err != nil || r.Since == sinceStart {
		return sinceStart, err
	}
	return feed.Token(), nil
}

// spanningFeed is the part of a Feed that follows regions.
type spanningFeed struct {
	regionfeed.Follower[regionChanges]
	caller  *RegionCaller
	call    *Call
	inserts bool

	reportsCaughtUp bool
	behind          regionfeed.Position // the scopes that have yet to report it
}

// openFeed opens f in the scopes that the call covers.
func (s *Scopes) openFeed(ctx context.Context, c *Call, f *Feed, collection, since string) error {
	var placement *region.Placement
	if placed := s.Placed(c, collection); placed != nil {
		placement = placed.Placement
	}
	switch {
	case !c.SpansRegions || c.Fabric.Scope.Region != "" || collection != "" && placement == nil || c.level.strong:
		return f.open(c, collection, since)
	case c.level.stable && placement == nil:
		return Fail(BadParameter, "only the changes of one scope have a stable order: leave out acrossRegions")
	case c.level.stable:
		e := regional.NeedsRegionError(collection)
		e.Message += "; only the changes of one region have a stable order"
		return e
	}
	from := regionfeed.ParsePosition(since)
	// The token of one scope has no place in the regions, so the feed would replay or skip their changes.
	ofOneScope := from == nil && since != "" && since != "now" && since != sinceStart
	if ofOneScope || from != nil && (from[""] == "") == (placement == nil) {
		return Fail(BadParameter, "since %s: want start, now or the token of a message of this feed", quote(since))
	}
	span := s.newSpanningFeed(c, collection, placement)
	if placement == nil {
		if err := f.open(c, "", cmp.Or(from[""], since)); err != nil {
			return err
		}
		span.Parent, span.Position[""] = regionfeed.NewLocal(&changeSource{feed: f}, s.service.realClock, purgesOf(c.Fabric)), f.Token()
	}
	if f.span = span; from != nil {
		since = sinceStart
	}
	return span.begin(ctx, placement, from, changesRequest{Collection: collection, Since: since})
}

func (s *Scopes) newSpanningFeed(c *Call, collection string, p *region.Placement) *spanningFeed {
	f := &spanningFeed{caller: s.Caller(c), call: c}
	f.Clock, f.Position, f.Oldest = s.service.realClock, regionfeed.Position{}, sinceStart
	f.Regions = func(context.Context) ([]string, error) { return f.caller.cover(c, p, f.Position) }
	f.Open = func(ctx context.Context, name, after string) (regionfeed.Source[regionfeed.Entry[regionChanges]], error) {
		return atMemberWithHistory(f.caller, name, func(rc *RegionCaller) (regionfeed.Source[regionfeed.Entry[regionChanges]], error) {
			return changesFeed.Open(ctx, rc, name, changesRequest{collection, after, f.inserts, f.reportsCaughtUp})
		})
	}
	return f
}

// atMemberWithHistory resumes a feed at the nearest member of a region, or at another one if that cannot continue from the token. The
// history of a member begins with its copy, and the reader cannot choose the member. The history is gone only if all have answered.
func atMemberWithHistory[T any](rc *RegionCaller, name string, resume func(*RegionCaller) (T, error)) (T, error) {
	result, refusal := resume(rc)
	if !hasCode(refusal, HistoryGone) || feedfilter.IsMembershipChange(refusal) { // only a member with stale rights would accept that token
		return result, refusal
	}
	info, _ := rc.scopes.Find(rc.call, name) // a dropped region has no members
	for _, member := range info.Locations {
		other := *rc
		other.members = map[string]string{name: member}
		switch result, err := resume(&other); {
		case err == nil:
			return result, nil
		case regionfeed.Interrupted(err):
			refusal = err
		}
	}
	return result, refusal
}

// begin finds the first position in each region. Only "now" needs an answer of all.
func (f *spanningFeed) begin(ctx context.Context, p *region.Placement, from regionfeed.Position, r changesRequest) error {
	regions, err := f.caller.cover(f.call, p, from)
	if err != nil {
		return err
	}
	needsAll := r.Since != sinceStart
	if !needsAll {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
	}
	tokens, errs := regionfeed.Each(regions, func(name string) (string, error) {
		return atMemberWithHistory(f.caller, name, func(rc *RegionCaller) (string, error) {
			return changesStartCall.Call(ctx, rc, name, changesRequest{Collection: r.Collection, Since: cmp.Or(from[name], r.Since)})
		})
	})
	for i, name := range regions {
		if regionfeed.Interrupted(errs[i]) && !needsAll {
			tokens[i] = cmp.Or(from[name], sinceStart)
			f.call.omit(Omitted{Unreachable: []string{name}})
		} else if errs[i] != nil {
			return errs[i]
		}
		f.Position[name] = tokens[i]
	}
	return nil
}

// Next waits for the next transaction. One that has nothing for this reader comes without changes, so that its token is not lost.
func (f *Feed) Next(ctx context.Context) (Message, error) {
	if f.span == nil {
		return f.nextInScope(ctx)
	}
	name, item, err := f.span.Next(ctx)
	if err != nil {
		return Message{}, AsError(err)
	}
	out := Message{Token: f.span.Position.String(), Transaction: item.Transaction, Region: name, CaughtUp: f.span.noteProgress(name, item.CaughtUp)}
	for _, c := range item.Changes {
		out.Changes = append(out.Changes, Change{Type: c.Type, Collection: c.Collection, Key: c.Key, Rev: c.Rev, Origin: c.Origin,
			Document: c.Document, Points: c.Points, Effect: c.Effect, At: c.At})
	}
	return out, nil
}

// Close ends the feed in its regions.
func (f *Feed) Close() {
	if f.span != nil {
		f.span.Close()
	}
}

// silentMembers lists the locations of the regions that do not answer.
func (f *spanningFeed) silentMembers() (locations []string) {
	for _, name := range f.Unreachable() {
		info, _ := f.caller.scopes.Find(f.call, name) // a dropped region has none
		locations = append(locations, info.Locations...)
	}
	slices.Sort(locations)
	return slices.Compact(locations)
}
