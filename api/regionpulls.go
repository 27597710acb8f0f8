package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A pull over several regions takes the messages of one, so that a transaction can acknowledge them all. Its lease names that region,
// as in eu/17. That of an outsider also names the outsider and the member, as in eu/17@@nyc@@fra.

// backlogPollInterval is how often a waiting pull asks for messages that are leased, delayed or owned by another location.
const backlogPollInterval = 200 * time.Millisecond

// silenceMemory is how long pulls ask a region that was silent only if the others have nothing.
const silenceMemory = 15 * time.Second

func (s Consumers) servePeek(ctx context.Context, c *Call, streamName, name string) (out subscriptionReply, _ error) {
	streams := StreamsOf(s.service)
	if _, err := s.MayConsume(c, streamName, name); err != nil {
		return out, err
	}
	reader, err := streams.readInScope(ctx, c, streamName, FromLatest)
	if err != nil {
		return out, err
	}
	out.Latest = reader.position
	out.List, err = streams.subscriptions(ctx, c, streamName, name, 1)
	return out, err
}

func (s Consumers) servePull(ctx context.Context, c *Call, r PullRequest, storedName string) (out subscriptionReply, _ error) {
	suffix := strings.TrimPrefix(storedName, r.Subscription)
	if suffix != "" {
		suffix += outsiderMark + s.service.Scopes.location
	}
	r.Subscription, r.Wait = storedName, 0
	pulled, err := s.Pull(ctx, c, r)
	for i := range pulled.Messages {
		out.Messages = append(out.Messages, toWire(&pulled.Messages[i]))
	}
	out.Lease = regionfeed.Qualify(c.Fabric.Scope.Region, pulled.Lease+suffix)
	c.saw(c.Fabric.Seen())
	return out, err
}

// localLease returns the subscription and the lease as the scope of the call knows them.
func localLease(c *Call, streamName, name, lease string) (_, _ string, _ error) {
	regionName, lease := regionfeed.Unqualify(lease)
	if regionName == "" {
		return name, lease, refusePlaced(c.Fabric, streamName)
	}
	if own := c.Fabric.Scope.Region; own == "" {
		e := regional.NeedsRegionError(streamName)
		e.Region = regionName
		return "", "", e
	} else if own != regionName {
		return "", "", Fail(WrongScope, "the messages are from region %s, but the request or its transaction is for region %s", quote(regionName), own)
	}
	if parts := strings.Split(lease, outsiderMark); len(parts) == 3 {
		return name + outsiderMark + parts[1], parts[0], nil
	}
	return name, lease, nil
}

// localID returns the id of a message as the scope of the call knows it. That of another region becomes invalid.
func localID(c *Call, id string) string {
	own, name := stream.SplitID(id)
	if name != "" && name != c.Fabric.Scope.Region {
		return regionfeed.Qualify(name, own)
	}
	return own
}

// memberOfLease returns the member that holds the lease of an outsider, or "".
func (s *Scopes) memberOfLease(c *Call, lease string) string {
	name, lease := regionfeed.Unqualify(lease)
	info, _ := s.Find(c, name) // a missing region has no members
	if parts := strings.Split(lease, outsiderMark); len(parts) == 3 && slices.Contains(info.Locations, parts[2]) {
		return parts[2]
	}
	if info.Member || len(info.Locations) == 0 {
		return ""
	}
	return s.keeper(c, info)
}

// sendToLease runs a request in the region that its lease names, if the call spans regions.
func (s Consumers) sendToLease(ctx context.Context, c *Call, r subscriptionRequest) (sent bool, _ error) {
	scopes := &s.service.Scopes
	regionName, _ := regionfeed.Unqualify(r.Lease)
	if regionName == "" || !scopes.Spans(c) {
		return false, nil
	}
	rc := scopes.observingCaller(c)
	rc.pinned, r.Location = true, scopes.location
	rc.members = map[string]string{regionName: scopes.memberOfLease(c, r.Lease)}
	_, err := subscriptionCall.Call(ctx, rc, regionName, r)
	return true, err
}

// spanningPull is the state of one pull.
type spanningPull struct {
	*streamSpan
	request     PullRequest
	result      PullResult
	latest      tail.Position // the end of each region
	pending     []string      // the regions with a backlog
	silent      error         // of a region that does not answer; it fails the pull only if the others have nothing
	unreachable []string      // those regions
}

func (p *streamSpan) pull(ctx context.Context, r PullRequest) (PullResult, error) {
	clock, watcher := p.service.realClock, &spanningReader{streamSpan: p}
	defer watcher.close()
	for end := clock.Monotonic() + r.Wait; ; {
		round, err := p.pullOnce(ctx, r, surveyTimeout, p.recentlySilent())
		if round.silent != nil && regionfeed.Interrupted(err) {
			round, err = p.awaitSilent(ctx, round)
		}
		left := end - clock.Monotonic()
		if err != nil || round.result.Lease != "" || left <= 0 {
			return round.result, err
		}
		if watcher.position == nil {
			watcher.position = round.latest
		}
		if len(round.pending) > 0 {
			left = min(left, backlogPollInterval)
		}
		if _, err := watcher.await(ctx, min(left, tail.RefreshInterval)); err != nil {
			return round.result, err
		}
	}
}

// awaitSilent gives slow regions the time of the request, after the others had nothing. Meanwhile it takes what arrives in the others.
func (p *streamSpan) awaitSilent(ctx context.Context, first *spanningPull) (*spanningPull, error) {
	slow, caller := *p, *p.caller
	slow.caller, slow.regions, caller.members, caller.observe = &caller, first.unreachable, maps.Clone(caller.members), nil
	waiting, finish := regionfeed.Background(ctx, func(ctx context.Context) error {
		_, errs := slow.find(ctx, subscriptionRequest{Verb: verbPeek, Name: first.request.Subscription})
		return cmp.Or(errs...)
	})
	for env.Sleep(waiting, p.service.realClock, backlogPollInterval) == nil {
		if round, err := p.pullOnce(ctx, first.request, surveyTimeout, first.unreachable); !regionfeed.Interrupted(err) {
			_ = finish() // the slow regions are no longer needed
			return round, err
		}
	}
	if err := finish(); err != nil {
		return first, err
	}
	for _, name := range first.unreachable {
		p.service.Scopes.handlers.silentUntil.Delete(p.service.Scopes.ref(p.call, name))
	}
	return p.pullOnce(ctx, first.request, p.service.limits.DeadlineMax, nil)
}

// recentlySilent lists the regions for which a pull has waited in vain. Otherwise each batch of the others would wait for them again.
func (p *streamSpan) recentlySilent() (names []string) {
	scopes := &p.service.Scopes
	for _, name := range p.regions {
		ref := scopes.ref(p.call, name)
		if until, known := scopes.handlers.silentUntil.Load(ref); known && p.service.realClock.Monotonic() < until.(time.Duration) {
			names = append(names, name)
		} else if known {
			scopes.handlers.silentUntil.Delete(ref)
		}
	}
	return names
}

func (p *spanningPull) goOnWithout(name string, err error) {
	p.silent, p.unreachable = err, append(p.unreachable, name)
}

// pullOnce takes messages from one region, other than those that are left out.
func (p *streamSpan) pullOnce(ctx context.Context, r PullRequest, patience time.Duration, leftOut []string) (*spanningPull, error) {
	asked := *p
	asked.regions = slices.DeleteFunc(slices.Clone(p.regions), func(name string) bool { return slices.Contains(leftOut, name) })
	round := &spanningPull{streamSpan: &asked, request: r, latest: tail.Position{}}
	for _, name := range leftOut {
		round.goOnWithout(name, regionfeed.Interruption(name))
	}
	if err := round.peek(ctx, patience); err != nil {
		return round, err
	}
	err := round.take(ctx)
	if err == nil {
		p.call.omit(Omitted{Unreachable: round.unreachable})
	}
	return round, err
}

// peek finds the regions that have a backlog.
func (p *spanningPull) peek(ctx context.Context, patience time.Duration) error {
	name := p.request.Subscription
	asking, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	replies, errs := p.find(asking, subscriptionRequest{Verb: verbPeek, Name: name})
	var missing []string
	for i, reply := range replies {
		switch p.latest[p.regions[i]] = reply.Latest; {
		case regionfeed.Interrupted(errs[i]):
			if p.goOnWithout(p.regions[i], errs[i]); asking.Err() != nil && ctx.Err() == nil {
				p.service.Scopes.handlers.silentUntil.Store(p.service.Scopes.ref(p.call, p.regions[i]), p.service.realClock.Monotonic()+silenceMemory)
			}
		case errs[i] != nil:
			return errs[i]
		case len(reply.List) == 0:
			missing = append(missing, p.regions[i])
		case reply.List[0].Backlog > 0 || reply.List[0].RestrictedTo != "": // only a pull skips the messages that its caller may not see
			p.pending = append(p.pending, p.regions[i])
		}
	}
	all := addUp(p.regions, replies)
	if len(all) == 0 {
		return cmp.Or[error](p.silent, stream.NoSubscription(p.stream, name))
	}
	p.result.Type, p.result.Global = all[0].Type, all[0].Scope == ScopeGlobal
	if all[0].Mode() == subscription.Exclusive && all[0].Consumers > 0 && !p.result.Global {
		return stream.Translate(subscription.ErrExclusiveInUse)
	}
	if len(missing) == 0 || p.silent != nil {
		return nil
	}
	p.pending = append(p.pending, missing...)
	return p.edit(ctx, name, func(s *spannedSubscription) error { return s.complete(ctx) })
}

// take pulls from the first region that has a message. It begins with a random one, so that none starves.
func (p *spanningPull) take(ctx context.Context) error {
	r := subscriptionRequest{Verb: verbPull, Stream: p.stream, Name: p.request.Subscription, Location: p.service.Scopes.location, Pull: p.request}
	first := p.service.rand.Uint64() % uint64(max(len(p.pending), 1))
	for _, name := range slices.Concat(p.pending[first:], p.pending[:first]) {
		reply, err := subscriptionCall.Call(ctx, p.caller, name, r)
		if regionfeed.Interrupted(err) {
			p.goOnWithout(name, err)
		} else if err != nil {
			return err
		}
		if len(reply.Messages) == 0 {
			continue
		}
		r.Verb, r.Lease, p.result.Lease = verbAcknowledge, reply.Lease, reply.Lease
		for i := range reply.Messages {
			reply.Messages[i].ID = stream.IDIn(name, reply.Messages[i].ID)
			p.result.Messages = append(p.result.Messages, reply.Messages[i].message())
			r.Acks = append(r.Acks, Acknowledgement{ID: reply.Messages[i].ID, Released: true})
		}
		p.result.release = func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), surveyTimeout)
			defer cancel()
			_, _ = subscriptionCall.Call(ctx, p.caller, name, r) // otherwise the end of the lease releases them
		}
		return nil
	}
	return p.silent
}
