package api

import (
	"context"
	"maps"

	"github.com/selvedge-db/selvedge/fabric"
)

// ReportCaughtUp makes Next set Message.CaughtUp once, when it has returned all changes up to now. Silence cannot tell a reader that.
func (f *Feed) ReportCaughtUp(_ context.Context, c *Call) error {
	if f.ordered != nil {
		return Fail(BadParameter, "reportCaughtUp: a feed at the level stable cannot tell; leave out one of them")
	}
	if feed, ok := f.follower.(*fabric.Feed); ok {
		f.backlog = &feedBacklog{feed: feed, end: c.Fabric.NewestOrder()}
	}
	if f.span == nil {
		return nil
	}
	if len(f.span.Position) == 0 {
		return Fail(BadParameter, "reportCaughtUp: the collection has no region; create one first")
	}
	f.span.reportsCaughtUp, f.span.behind = true, maps.Clone(f.span.Position)
	return nil
}

// feedBacklog reads the changes that one scope had when a feed was opened.
type feedBacklog struct {
	feed *fabric.Feed
	end  uint64
	done bool
}

func (b *feedBacklog) next(ctx context.Context) (fabric.Message, error) {
	for {
		m, found, err := b.feed.Poll()
		if found || err != nil {
			b.done = found && b.feed.LastOrder() >= b.end
			return m, err
		}
		if b.done = !b.feed.AwaitsSweep(); b.done {
			return fabric.Message{Token: b.feed.ResumeToken()}, nil
		}
		if err := b.feed.Wait(ctx); err != nil {
			return m, err
		}
	}
}

// noteProgress reports whether a message of a scope ends the backlog of the whole feed.
func (f *spanningFeed) noteProgress(scope string, caughtUp bool) bool {
	if len(f.behind) == 0 {
		return false
	}
	maps.DeleteFunc(f.behind, func(name, _ string) bool { return caughtUp && name == scope || f.Position[name] == "" }) // or it was dropped
	return len(f.behind) == 0
}
