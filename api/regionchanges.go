package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/region"
)

// A change feed over several scopes merges a feed of each. Each region applies the reader's roles itself.

const sinceStart = "start"

// spanningFeed is the part of a Feed that follows regions.
type spanningFeed struct {
	tail.Follower[regionChanges]
	caller  *RegionCaller
	call    *Call
	inserts bool

	memories    map[string]*feedfilter.Memory // by scope
	memberships feedfilter.Memberships        // the members check them too, but not while the feed is idle

	reportsCaughtUp bool
	behind          tail.Position // the scopes that have yet to report it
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
	from := tail.ParsePosition(since)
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
		if span.Position[""] = f.Token(); cmp.Or(from[""], since) == sinceStart { // see serveChangesStart
			span.Position[""] = sinceStart
		}
	}
	if f.span = span; from != nil {
		since = sinceStart
	}
	return span.begin(ctx, placement, from, changesRequest{Collection: collection, Since: since})
}

func (s *Scopes) newSpanningFeed(c *Call, collection string, p *region.Placement) *spanningFeed {
	f := &spanningFeed{caller: s.Caller(c), call: c, memories: map[string]*feedfilter.Memory{}}
	f.memberships, _, _ = feedfilter.NewMemberships(c.Rights, collection, "", "") // it refuses only tokens
	f.Clock, f.Position, f.Oldest, f.Advances = s.service.realClock, tail.Position{}, sinceStart, true
	f.Waits, f.Source = &s.handlers.waits, "changes/"+c.Tenant+"/"+c.FabricName+"/"+collection
	f.Scopes = func(context.Context) ([]string, error) {
		scopes, err := f.caller.cover(c, p, f.Position)
		if p == nil {
			scopes = append(scopes, "")
		}
		return scopes, err
	}
	f.Open = func(lifetime context.Context, name string) tail.Tail[regionChanges] {
		f.memories[name] = new(feedfilter.Memory)
		source, caller := changesRequest{Collection: collection, Inserts: f.inserts, CaughtUp: f.reportsCaughtUp}, func() *RegionCaller { return f.caller }
		switch {
		case name == "":
			return parentTail(c, source, s.readChanges)
		case needsPipes(c):
			return pipeTail(lifetime, changesFeed, caller, name, func(after string) changesRequest {
				source.Since = after
				return source
			})
		}
		return changesTail.open(caller, name, source)
	}
	return f
}

// begin finds the first position in each region. Only "now" needs an answer of all.
func (f *spanningFeed) begin(ctx context.Context, p *region.Placement, from tail.Position, r changesRequest) error {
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
	var name string
	var item regionChanges
	_, err := f.span.memberships.Next(ctx, func(ctx context.Context) (_ fabric.Message, err error) {
		name, item, err = f.span.Next(ctx)
		return fabric.Message{}, err
	})
	if err != nil {
		return Message{}, AsError(err)
	}
	out := Message{Token: f.span.Position.String(), Transaction: item.Transaction, Region: name, CaughtUp: f.span.noteProgress(name, item.CaughtUp)}
	memory := f.span.memories[name]
	for _, c := range item.Changes {
		visible := true
		if c.Verdict != nil {
			visible, c.Effect = memory.Apply(*c.Verdict)
		}
		if visible {
			out.Changes = append(out.Changes, Change{Type: c.Type, Collection: c.Collection, Key: c.Key, Rev: c.Rev, Origin: c.Origin,
				Document: c.Document, Points: c.Points, Effect: c.Effect, At: c.At})
		}
	}
	return out, memory.Err()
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
