package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// regionTail names the call for a tail.Page of a source in a region. The source is a value of type S, and its items have the type T.
type regionTail[S, T any] string

type tailRequest[S any] struct {
	Source S
	At     tail.Request
}

func (q regionTail[S, T]) call() RegionCall[tailRequest[S], tail.Page[T]] {
	return RegionCall[tailRequest[S], tail.Page[T]](q)
}

// handle registers the function that reads a page, with the call in the region.
func (q regionTail[S, T]) handle(s *Service, read func(context.Context, *Call, S, tail.Request) (tail.Page[T], error)) {
	q.call().Handle(s, func(ctx context.Context, c *Call, r tailRequest[S]) (tail.Page[T], error) {
		purges := purgesOf(c.Fabric)
		page, err := read(ctx, c, r.Source, r.At)
		if err == nil {
			_, err = purges()
		}
		// The policy and the rights may have changed during the wait.
		v := regionVisit{scopes: &s.Scopes, call: c, region: c.Fabric.Scope.Region, from: cmp.Or(c.calledFrom, s.Scopes.location)}
		if err = cmp.Or(v.checkPolicy(), err); err == nil {
			err = s.CheckRightsUnchanged(c)
		}
		if err != nil {
			return tail.Page[T]{}, err
		}
		page.Member = s.Scopes.location
		return page, nil
	})
}

// tailWait returns the context of the wait for a page. It ends early for a move of the region, which would hold its requests until then.
func tailWait(ctx context.Context) (context.Context, context.CancelFunc) {
	waiting, cancel := context.WithTimeout(ctx, tail.MaxWait)
	stop := context.AfterFunc(machineroute.UntilMove(ctx), cancel)
	return waiting, func() {
		stop()
		cancel()
	}
}

// open returns the tail of a region. It stays with one member while that answers, because members order concurrent writes differently.
func (q regionTail[S, T]) open(caller func() *RegionCaller, name string, source S) tail.Tail[T] {
	var staying *RegionCaller
	return func(ctx context.Context, at tail.Request) (page tail.Page[T], err error) {
		read := func(rc *RegionCaller) (tail.Page[T], error) {
			return q.call().Call(ctx, rc, name, tailRequest[S]{source, at})
		}
		rc := staying
		if rc != nil {
			page, err = read(rc)
		}
		if rc == nil || lacksHistory(err) { // the member may have left and returned with a new copy
			rc = caller()
			page, err = atMemberWithHistory(rc, name, read)
		}
		if staying = rc; err != nil {
			staying = nil
		} else if rc.members[name] != page.Member || rc.caller.Session != "" || rc.caller.Consistency != "" {
			staying = new(*rc)
			staying.members, staying.copies = map[string]string{name: page.Member}, 0
			staying.caller.Session, staying.caller.Consistency = "", "" // the member has waited for them
		}
		return page, err
	}
}

// atMemberWithHistory resumes a feed at the nearest member of a region, or at another one if that cannot continue from the token. The
// history of a member may begin with its copy, and the reader cannot choose the member. The history is gone only if all have answered.
func atMemberWithHistory[T any](rc *RegionCaller, name string, resume func(*RegionCaller) (T, error)) (T, error) {
	result, refusal := resume(rc)
	if !lacksHistory(refusal) {
		return result, refusal
	}
	info, _ := rc.scopes.Find(rc.call, name) // a dropped region has no members
	for _, member := range info.Locations {
		other := *rc
		other.members = map[string]string{name: member}
		switch result, err := resume(&other); {
		case err == nil:
			return result, nil
		case tail.Interrupted(err):
			refusal = err
		}
	}
	return result, refusal
}

// lacksHistory reports whether another member may resume a token that one has refused. After a change of the reader's memberships, only
// a member with stale rights would.
func lacksHistory(err error) bool {
	return hasCode(err, HistoryGone) && !feedfilter.IsMembershipChange(err)
}

// parentTail returns the tail of a source in the parent, which this machine runs.
func parentTail[S, T any](c *Call, source S, read func(context.Context, *Call, S, tail.Request) (tail.Page[T], error)) tail.Tail[T] {
	own := &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric} // for another goroutine
	purges := purgesOf(c.Fabric)
	return func(ctx context.Context, at tail.Request) (tail.Page[T], error) {
		page, err := read(ctx, own, source, at)
		if page.Member = "here"; err == nil {
			_, err = purges()
		}
		return page, err
	}
}

// needsPipes reports whether a member of a region may run 0.4.0, which has no tails.
func needsPipes(c *Call) bool { return feature.Lacks(c.Fabric.FeatureLevel(), feature.Repairs) }

// pipeTail reads a region through a pipe, as 0.4.0 does.
func pipeTail[R, T any](lifetime context.Context, feed RegionFeed[R, tail.Entry[T]], caller func() *RegionCaller, name string, request func(after string) R) tail.Tail[T] {
	return regionfeed.Tail(lifetime, func(ctx context.Context, after string) (regionfeed.Source[tail.Entry[T]], error) {
		return atMemberWithHistory(caller(), name, func(rc *RegionCaller) (regionfeed.Source[tail.Entry[T]], error) {
			return feed.Open(ctx, rc, name, request(after))
		})
	})
}
