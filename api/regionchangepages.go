package api

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// This file is the side of one scope in a change feed over several (regionchanges.go).

const (
	changesStartCall RegionCall[changesRequest, string]        = "changes-start/1"
	changesTail      regionTail[changesRequest, regionChanges] = "tail-changes/1"
)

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
	Verdict                            *feedfilter.Verdict // see Feed.forgets
}

// changesHint is what a page must know of the earlier ones.
type changesHint struct {
	Replay   bool `json:"replay,omitempty"`   // the feed has begun at the start
	CaughtUp bool `json:"caughtUp,omitempty"` // it has reported that
	// End is the newest order that the copy Replica had when the feed first read it.
	Replica clock.Origin `json:"replica,omitempty"`
	End     uint64       `json:"end,omitempty"`
	// Ahead has the tokens of other members whose transactions have yet to arrive here. The feed fails if they are lost.
	Ahead []string `json:"ahead,omitempty"`
}

func (h *changesHint) String() string {
	text, _ := json.Marshal(h) // texts and numbers cannot fail
	return string(text)
}

// checkAhead drops the tokens whose transactions have arrived, and adds since if it has others.
func (h *changesHint) checkAhead(f *fabric.Fabric, since string) error {
	var ahead []string
	for _, text := range append(h.Ahead, since) {
		token, err := fabric.ParseToken(feedfilter.Unmarked(text))
		lacks := false
		if err == nil {
			lacks, err = f.Lacks(token)
		}
		if err != nil {
			return AsError(err)
		}
		if lacks {
			ahead = append(ahead, text)
		}
	}
	h.Ahead = ahead
	return nil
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

// readChanges returns a page of the changes in the scope of a call.
func (s *Scopes) readChanges(ctx context.Context, c *Call, r changesRequest, at tail.Request) (page tail.Page[regionChanges], err error) {
	var hint changesHint
	if at.Hint != "" && json.Unmarshal([]byte(at.Hint), &hint) != nil || c.level.stable {
		return page, Fail(BadParameter, "the request for the changes of a region is malformed")
	}
	if err := c.follows(r.Collection); err != nil && !hasCode(err, CollectionNotFound) { // the feed reports a drop, and continues
		return page, err
	}
	f := s.service.newFeed(c, r.Collection)
	f.forgets = true
	if err := f.open(c, r.Collection, at.Position); err != nil {
		return page, err
	}
	if err := hint.checkAhead(c.Fabric, at.Position); err != nil {
		return page, err
	}
	hint.Replay = hint.Replay || at.Position == sinceStart
	if f.part = feedfilter.New(c.Rights, hint.Replay); r.Inserts {
		f.ReportInserts(c, r.Collection)
	}
	if r.CaughtUp && !hint.CaughtUp {
		if self, _ := c.Fabric.Membership(); hint.Replica != self {
			hint.Replica, hint.End = self, c.Fabric.NewestOrder()
		}
		f.backlog = &feedBacklog{feed: f.follower.(*fabric.Feed), end: hint.End}
	}
	page, err = f.readPage(ctx, c, at)
	for i := range page.Entries {
		if e := &page.Entries[i]; i == 0 || e.Item.CaughtUp {
			hint.CaughtUp = hint.CaughtUp || e.Item.CaughtUp
			e.Hint = hint.String()
		}
	}
	page.Hint, page.Alone = hint.String(), page.Alone || len(hint.Ahead) > 0
	return page, err
}

// readPage reads the next transactions of an unordered feed of one scope.
func (f *Feed) readPage(ctx context.Context, c *Call, at tail.Request) (page tail.Page[regionChanges], _ error) {
	ended, cancel := context.WithCancel(ctx)
	cancel() // with this context the feed returns only what it has
	waiting := ended
	if at.Wait {
		waiting, cancel = tailWait(ctx)
		defer cancel()
	}
	feed, size := f.follower.(*fabric.Feed), 0
	// now is the end of the log. Unlike the feed's own token it covers the commits without changes, which the history of another
	// member may begin after.
	var now *Feed
	for !page.More {
		m, err := f.nextInScope(waiting)
		isIdle := waiting.Err() != nil && (hasCode(err, DeadlineExceeded) || hasCode(err, AsError(context.Canceled).Code))
		switch waiting = ended; {
		case err == nil:
			entry := tail.Entry[regionChanges]{Position: m.Token, Item: toRegionChanges(&m, c.Fabric.Scope.Region != "", &size)}
			page.Entries, page.Position = append(page.Entries, entry), m.Token
			page.More = len(page.Entries) >= at.Limit || size >= tail.PageBytes
		case !isIdle && len(page.Entries) == 0:
			return page, err
		case !isIdle: // the next page fails
			page.More = true
		case len(page.Entries) == 0 && now == nil && !feed.AwaitsSweep():
			now = &Feed{forgets: true}
			if err := now.open(c, "", "now"); err != nil {
				return page, err
			}
		default:
			page.Mark, page.Quiet, page.Alone = feed.LastOrder(), len(page.Entries) == 0, feed.AwaitsSweep()
			position := feed.ResumeToken().String()
			select {
			case <-feed.Done(): // now may be in the history of a new copy
			default:
				if page.Quiet && !page.Alone && now != nil {
					position = now.opened
				}
			}
			page.Position = f.memberships.Mark(position)
			return page, ctx.Err()
		}
	}
	page.Mark = feed.LastOrder()
	return page, nil
}

// toRegionChanges converts a message, and adds its bytes to size.
func toRegionChanges(m *Message, inRegion bool, size *int) regionChanges {
	const overhead = 100
	out := regionChanges{Transaction: m.Transaction, CaughtUp: m.CaughtUp}
	for _, c := range m.Changes {
		if !inRegion || !strings.HasPrefix(c.Collection, "_") { // the system collections of a region are not those of the fabric
			out.Changes = append(out.Changes, regionChange{c.Type, c.Collection, c.Key, c.Rev, c.Origin, c.Document, c.Points, c.Effect, c.At, c.verdict})
			*size += overhead + len(c.Key) + len(c.Document)
		}
	}
	return out
}
