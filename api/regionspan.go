package api

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/region"
)

// A feed, subscription or status request that names no region spans all that this location may read. Its reply names the others.

// surveyTimeout is how long a request waits for a region that it can leave out.
const surveyTimeout = 3 * time.Second

// Omitted names the regions that a reply leaves out.
type Omitted struct {
	Hidden      []string // their policies keep them from this location
	Unreachable []string
}

func (o *Omitted) add(more Omitted) {
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	o.Hidden, o.Unreachable = union(o.Hidden, more.Hidden), union(o.Unreachable, more.Unreachable)
}

func (c *Call) omit(more Omitted) {
	if c.Omitted == nil {
		c.Omitted = new(Omitted)
	}
	c.Omitted.add(more)
}

// Spans reports whether a call also covers the regions of its fabric.
func (s *Scopes) Spans(c *Call) bool {
	return c.SpansRegions && c.Fabric.Scope.Region == "" && s.mayHaveRegions(c.Tenant, c.FabricName)
}

// observingCaller is Caller for a request that waits for each of its calls, and whose session must cover them.
func (s *Scopes) observingCaller(c *Call) *RegionCaller {
	rc := s.Caller(c)
	var mu sync.Mutex
	rc.observe = func(token, lost string) {
		mu.Lock()
		defer mu.Unlock()
		s.MergeSession(c, token, lost)
	}
	return rc
}

// Reach selects the regions of a survey.
type Reach uint8

// The reaches of a survey.
const (
	ReadableRegions Reach = iota
	LocalRegions          // those of which this location is a member, for what each location keeps by itself
	pinnedRegions         // the readable ones, at the members that have the subscriptions of this location
)

// RegionAnswer is the answer of one region to a survey.
type RegionAnswer[T any] struct {
	Region string
	Local  bool // this location is a member
	Value  T
}

// Survey asks the regions that a call spans, and notes in c.Omitted which are hidden or do not answer soon.
func (q RegionCall[R, T]) Survey(ctx context.Context, s *Service, c *Call, reach Reach, request func(region string) R) (out []RegionAnswer[T], _ error) {
	if !s.Scopes.Spans(c) {
		return nil, nil
	}
	rc := s.Scopes.Caller(c)
	rc.pinned = reach != ReadableRegions
	regions, hidden, err := rc.Regions(nil)
	if err != nil {
		return nil, err
	}
	isLocal := func(name string) bool {
		info, _ := s.Scopes.Find(c, name) // a dropped region is not
		return info.Member
	}
	regions = slices.DeleteFunc(regions, func(name string) bool { return reach == LocalRegions && !isLocal(name) })
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	omitted := Omitted{Hidden: hidden}
	values, errs := q.Each(ctx, rc, regions, request)
	for i, name := range regions {
		switch err := errs[i]; {
		case err == nil:
			out = append(out, RegionAnswer[T]{name, isLocal(name), values[i]})
		case regionfeed.Interrupted(err):
			omitted.Unreachable = append(omitted.Unreachable, name)
		case hasCode(err, OutsideRegion):
			omitted.Hidden = append(omitted.Hidden, name)
		case !hasCode(err, RegionNotFound):
			return nil, err
		}
	}
	c.omit(omitted)
	return out, nil
}

func hasCode(err error, code Code) bool { return err != nil && AsError(err).Code == code }

// cover lists the readable regions of a placement, or all for nil. It refuses a placement whose regions are all hidden, and a position
// in a hidden region, because its reader would miss items that it has had so far.
func (rc *RegionCaller) cover(c *Call, p *region.Placement, from tail.Position) ([]string, error) {
	regions, hidden, err := rc.Regions(p)
	if err != nil {
		return nil, err
	}
	for _, name := range hidden {
		if from[name] != "" || p != nil && len(regions) == 0 {
			return nil, rc.Refusal(name)
		}
	}
	c.omit(Omitted{Hidden: hidden})
	return regions, nil
}

// streamSpan is one request about the messages of a stream in several regions. It belongs to the goroutine of its call.
type streamSpan struct {
	service   *Service
	call      *Call
	caller    *RegionCaller
	stream    string
	placement *region.Placement // nil for a stream that regions have made by themselves, such as one of dead letters
	regions   []string
}

const hasStreamCall RegionCall[string, bool] = "has-stream/1"

// span returns nil unless the call spans regions, and they have the messages of the stream.
func (s Streams) span(ctx context.Context, c *Call, name string) (*streamSpan, error) {
	if !s.service.Scopes.Spans(c) {
		return nil, nil
	}
	coll, exists := c.Fabric.Collection(name)
	switch {
	case !exists && !strings.HasPrefix(name, "_"):
		return s.newSpan(ctx, c, name, nil)
	case !exists || coll.Placement == nil:
		return nil, nil
	}
	if _, err := s.Get(ctx, c, name); err != nil { // checks the rights
		return nil, err
	}
	return s.newSpan(ctx, c, name, coll.Placement)
}

func (s Streams) newSpan(ctx context.Context, c *Call, name string, p *region.Placement) (*streamSpan, error) {
	span := &streamSpan{service: s.service, call: c, caller: s.service.Scopes.observingCaller(c), stream: name, placement: p}
	span.caller.pinned, span.caller.members = true, map[string]string{}
	if _, err := span.refresh(ctx); err != nil || p == nil && len(span.regions) == 0 {
		return nil, err
	}
	return span, nil
}

// refresh finds the regions of the stream.
func (p *streamSpan) refresh(ctx context.Context) (_ []string, err error) {
	if p.placement != nil {
		p.regions, err = p.caller.cover(p.call, p.placement, nil)
		return p.regions, err
	}
	answers, err := hasStreamCall.Survey(ctx, p.service, p.call, pinnedRegions, func(string) string { return p.stream })
	p.regions = nil
	var lacking []string
	for _, a := range answers {
		if a.Value || p.caller.members[a.Region] != "" {
			p.regions = append(p.regions, a.Region)
		} else if a.Local && !strings.HasSuffix(p.stream, trigger.FaultsSuffix) {
			lacking = append(lacking, a.Region)
		}
	}
	// The dead letters of a former outsider stay at the member that has its subscription.
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout/2)
	defer cancel()
	holders, _ := regionfeed.Each(lacking, func(name string) (string, error) {
		if rc := p.formerKeeper(name); rc != nil {
			if has, err := hasStreamCall.Call(ctx, rc, name, p.stream); err == nil && has {
				return rc.members[name], nil
			}
		}
		return "", nil
	})
	for i, name := range lacking {
		if holders[i] != "" {
			p.regions, p.caller.members[name] = append(p.regions, name), holders[i]
		}
	}
	return p.regions, err
}

// handleSpans registers the regions' side of the requests that span them.
func handleSpans(s *Service, purges *PurgeNotes) {
	streams := StreamsOf(s)
	hasStreamCall.Handle(s, func(_ context.Context, c *Call, name string) (bool, error) { return streams.Exists(c, name), nil })
	hasReplyCall.Handle(s, serveHasReply)
	readCall.Handle(s, streams.servePage)
	messagesFeed.Handle(s, streams.serveMessages)
	subscriptionCall.Handle(s, streams.serveSubscription)
	consumerFeed.Handle(s, ConsumersOf(s).serveConsumer)
	exportFeed.Handle(s, s.Scopes.serveExport)
	messagesTail.handle(s, streams.readMessages)
	changesTail.handle(s, s.Scopes.readChanges)
	changesFeed.Handle(s, s.Scopes.serveChanges)
	changesStartCall.Handle(s, s.Scopes.serveChangesStart)
	sourceCall.handle(s, region.NoData, watchPurges(s, purges).serve)
	handleLiveErasure(s)
	EraseFiltersCall.Handle(s.Regions, streams.serveFilterErasure)
	FilterSubjectsCall.Handle(s.Regions, streams.serveFilterSubjects)
	serveOutlines(s)
	call.HandleAs(edgeProbeCall, s.Regions, s.Scopes.ResumeCaller, s.Scopes.serveEdgeProbe)
	call.HandleAs(successorCall, s.Regions, s.Scopes.ResumeCaller, successors{s}.serve)
	placeCall.Handle(s.Regions, s.Scopes.servePlacing)
	handleBatchedQueries(s)
}
