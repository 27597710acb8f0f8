package api

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// changesFeed is how 0.4.0 reads the changes of a region, and how all locations do until the floor has risen.
const changesFeed RegionFeed[changesRequest, tail.Entry[regionChanges]] = "changes/1"

// changeSource is the feed of a region for a pipe. It advances an idle token, and promptly after a member has joined: below the floor
// that member has no history from before its copy, and the old ones may leave right afterwards.
type changeSource struct {
	feed       *Feed
	call       *Call
	service    *Service
	committed  chan struct{}
	unobserve  func()
	advancedAt time.Duration // monotonic
	advancedTo clock.Vector
}

func (s *Scopes) serveChanges(ctx context.Context, c *Call, r changesRequest) (regionfeed.Source[tail.Entry[regionChanges]], error) {
	feed, err := s.service.Changes(ctx, c, r.Collection, r.Since)
	if err == nil && feed.ordered != nil {
		err = Fail(BadParameter, "only the changes of one region have a stable order")
	}
	if err == nil && r.CaughtUp {
		err = feed.ReportCaughtUp(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	if r.Inserts {
		feed.ReportInserts(c, r.Collection)
	}
	source := &changeSource{feed: feed, call: c, service: s.service, committed: make(chan struct{}, 1), advancedAt: s.service.realClock.Monotonic()}
	source.unobserve = c.Fabric.Observers().Add(func(*changelog.Record) {
		select {
		case source.committed <- struct{}{}:
		default:
		}
	})
	return source, nil
}

func (s *changeSource) Next(ctx context.Context) (none tail.Entry[regionChanges], _ error) {
	for f := s.call.Fabric; ; {
		seen := f.Seen()
		page, err := s.feed.readPage(ctx, s.call, tail.Request{Limit: 1})
		if len(page.Entries) > 0 {
			return page.Entries[0], nil
		}
		if now := s.service.realClock.Monotonic(); err != nil || !s.advancedTo.Dominates(seen) && now >= s.advancedAt+s.advanceInterval() {
			s.advancedAt, s.advancedTo = now, seen
			return tail.Entry[regionChanges]{Position: page.Position}, err
		}
		waiting, cancel := context.WithTimeout(ctx, tail.MaxWait)
		select {
		case <-s.committed:
		case <-waiting.Done():
		}
		cancel()
		v := f.View()
		number := v.Number()
		shut(v)
		if err := f.Settle(ctx, number); err != nil { // a commit is observed before it is durable
			return none, AsError(err)
		}
	}
}

func (s *changeSource) advanceInterval() time.Duration {
	_, members := s.call.Fabric.Membership()
	var joinedMs int64
	for _, m := range members.Members() {
		joinedMs = max(joinedMs, m.Incarnation.Millis())
	}
	switch sinceJoin := time.Duration(s.service.Now()-joinedMs) * time.Millisecond; {
	case len(members.Members()) == 1 || sinceJoin >= 10*time.Minute:
		return 30 * time.Second
	case sinceJoin >= 10*time.Second:
		return time.Second
	}
	return 0
}

func (s *changeSource) Close() { s.unobserve() }
