package api

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// A reader of a stream in several regions keeps the order of each region, and so of each key.

const (
	readCall     RegionCall[readRequest, messagePage]                   = "read-messages/1"
	messagesFeed RegionFeed[readRequest, regionfeed.Entry[wireMessage]] = "messages/1"
)

// maxMergedIDs bounds the ids that latest-N collects from all regions.
const maxMergedIDs = 2_000_000

type readRequest struct {
	Stream, After string
	Limit, Bytes  int
	IDsOnly       bool
}

type messagePage struct {
	Start, Next string // the positions before and after the page
	IDs         []string
	Messages    []wireMessage
}

// wireMessage is the wire form of a StreamMessage that was read.
type wireMessage struct {
	ID, Key                   string
	Published, EventTime, Due int64
	Failed                    int
	Properties, Payload       []byte
	JSON                      bool
}

func toWire(m *StreamMessage) wireMessage {
	out := wireMessage{ID: m.ID, Key: m.Key, Published: m.Published, EventTime: m.EventTime, Due: m.Due, Failed: m.Failed, Payload: m.Payload, JSON: m.JSON}
	if !m.Properties.IsNull() {
		out.Properties = value.AppendJSON(nil, m.Properties)
	}
	return out
}

func (m *wireMessage) message() StreamMessage {
	out := StreamMessage{ID: m.ID, Key: m.Key, Published: m.Published, EventTime: m.EventTime, Due: m.Due, Failed: m.Failed, Payload: m.Payload, JSON: m.JSON}
	if m.Properties != nil {
		out.Properties, _ = value.Parse(m.Properties, value.DefaultLimits) // toWire has written them
	}
	return out
}

func (s Streams) servePage(ctx context.Context, c *Call, r readRequest) (out messagePage, _ error) {
	reader, err := s.readInScope(ctx, c, r.Stream, r.After)
	if err != nil {
		return out, err
	}
	out.Start = positionInScope(reader.position)
	for bytes := 0; len(out.IDs) < r.Limit && bytes <= r.Bytes; {
		m, ok, err := reader.tryNext(ctx)
		if err != nil {
			return out, AsError(err)
		}
		if !ok {
			break
		}
		if out.IDs = append(out.IDs, positionInScope(m.ID)); !r.IDsOnly {
			w := toWire(&m)
			out.Messages, bytes = append(out.Messages, w), bytes+len(w.Payload)+len(w.Key)+len(w.Properties)
		}
	}
	out.Next = positionInScope(reader.position)
	c.saw(c.Fabric.Seen())
	return out, nil
}

// positionInScope leaves out the region of an id, which a regionfeed.Position has already.
func positionInScope(id string) string {
	own, _ := stream.SplitID(id)
	return own
}

type messageSource struct{ reader *StreamReader }

func (s messageSource) Next(ctx context.Context) (regionfeed.Entry[wireMessage], error) {
	m, err := s.reader.Next(ctx)
	return regionfeed.Entry[wireMessage]{Position: positionInScope(m.ID), Item: toWire(&m)}, err
}

func (messageSource) Close() {}

func (s Streams) serveMessages(ctx context.Context, c *Call, r readRequest) (regionfeed.Source[regionfeed.Entry[wireMessage]], error) {
	reader, err := s.readInScope(ctx, c, r.Stream, r.After)
	return messageSource{reader}, err
}

// spanningReader is the part of a StreamReader that reads regions.
type spanningReader struct {
	*streamSpan
	withParent bool // the parent has messages of the stream too
	position   regionfeed.Position
	follower   *regionfeed.Follower[wireMessage] // nil before the first next
}

// Read begins to read at a position in a stream; stream.Seek lists the accepted forms. The caller must close the reader.
func (s Streams) Read(ctx context.Context, c *Call, name, from string) (*StreamReader, error) {
	span, err := s.span(ctx, c, name)
	// A function leaves its faults in each scope in which it runs. A position in the parent alone continues there.
	withParent := span == nil && err == nil && strings.HasSuffix(name, trigger.FaultsSuffix) && !isMessageID(from) && s.service.Scopes.Spans(c) && s.Exists(c, name)
	if withParent {
		span, err = s.newSpan(ctx, c, name, nil)
	}
	if err = cmp.Or(err, s.service.Scopes.checkNoSetOmitted(c)); err != nil {
		return nil, err
	}
	if span == nil {
		return s.readInScope(ctx, c, name, cmp.Or(regionfeed.ParsePosition(from)[""], from))
	}
	span.caller.pinned = span.placement == nil // only one member has the dead letters of a local subscription
	r := &spanningReader{streamSpan: span, withParent: withParent}
	return &StreamReader{span: r}, r.seek(ctx, from)
}

func isMessageID(text string) bool {
	_, _, err := stream.ParseMessageID(text)
	return err == nil
}

// checkPosition refuses the id of a message in another scope, whose stamp would skip or repeat messages here.
func (c *Call) checkPosition(position string) error {
	if _, name := stream.SplitID(position); name != "" && name != c.Fabric.Scope.Region && isMessageID(position) {
		return Fail(BadParameter, "%s is the id of a message in region %s, and no position here: name that region, or use a time", quote(position), quote(name))
	}
	return nil
}

// pages reads from each scope. Those that r.position lacks begin at request.After.
func (r *spanningReader) pages(ctx context.Context, request readRequest) (scopes []string, _ []messagePage, _ error) {
	of := func(name string) readRequest {
		own := request
		own.Stream, own.After = r.stream, cmp.Or(r.position[name], request.After)
		return own
	}
	pages, errs := readCall.Each(ctx, r.caller, r.regions, of)
	if scopes = append(scopes, r.regions...); r.withParent {
		page, err := StreamsOf(r.service).servePage(ctx, r.call, of(""))
		scopes, pages, errs = append(scopes, ""), append(pages, page), append(errs, err)
	}
	return scopes, pages, cmp.Or(errs...)
}

// seek sets the position. A scope that it lacks begins with its oldest message.
func (r *spanningReader) seek(ctx context.Context, from string) error {
	if r.position = regionfeed.ParsePosition(from); r.position != nil {
		_, err := r.caller.cover(r.call, r.placement, r.position)
		return err
	}
	r.position = regionfeed.Position{}
	if isMessageID(from) {
		return Fail(BadParameter, "%s is the id of a message in one shard or region, and no position in all of %s: use the member next of a read, or a time", quote(from), quote(r.stream))
	}
	last := 0
	if count, relative := strings.CutPrefix(from, FromLatest+"-"); relative {
		last, _ = strconv.Atoi(count) // the regions refuse a malformed one
	}
	if most := maxMergedIDs / max(len(r.regions), 1); last > most {
		return Fail(BadParameter, "%s: over %d regions the limit is latest-%d", quote(from), len(r.regions), most)
	}
	scopes, pages, err := r.pages(ctx, readRequest{After: from, Limit: last, IDsOnly: true})
	if err != nil {
		return err
	}
	surplus := -last
	for i, name := range scopes {
		r.position[name], surplus = pages[i].Start, surplus+len(pages[i].IDs)
	}
	for ; surplus > 0; surplus-- {
		i := oldestPage(pages)
		r.position[scopes[i]], pages[i].IDs = pages[i].IDs[0], pages[i].IDs[1:]
	}
	return nil
}

// oldestPage returns the page whose first message was published first, or -1 if all are empty. Ids begin with their time.
func oldestPage(pages []messagePage) int {
	oldest := -1
	for i := range pages {
		if len(pages[i].IDs) > 0 && (oldest < 0 || pages[i].IDs[0] < pages[oldest].IDs[0]) {
			oldest = i
		}
	}
	return oldest
}

func (r *spanningReader) page(ctx context.Context, l *StreamLimits, limit int, wait time.Duration) (out []StreamMessage, _ error) {
	scopes, pages, err := r.pages(ctx, readRequest{Limit: limit, Bytes: l.CallBytes / max(len(r.regions), 1)})
	if err != nil {
		return nil, err
	}
	for i, bytes := oldestPage(pages), 0; i >= 0 && len(out) < limit && bytes < l.CallBytes; i = oldestPage(pages) {
		p := &pages[i]
		if scopes[i] != "" {
			p.Messages[0].ID = stream.IDIn(scopes[i], p.IDs[0])
		}
		out, bytes = append(out, p.Messages[0].message()), bytes+len(p.Messages[0].Payload)
		r.position[scopes[i]], p.IDs, p.Messages = p.IDs[0], p.IDs[1:], p.Messages[1:]
	}
	for i, name := range scopes {
		if len(pages[i].IDs) == 0 {
			r.position[name] = pages[i].Next // past the messages that the caller may not see
		}
	}
	if len(out) > 0 || wait == 0 {
		return out, nil
	}
	watcher := &spanningReader{streamSpan: r.streamSpan, withParent: r.withParent, position: maps.Clone(r.position)}
	defer watcher.close()
	if arrived, err := watcher.await(ctx, wait); !arrived {
		return nil, err
	}
	return r.page(ctx, l, limit, 0)
}

// await waits a limited time for a message, and skips it.
func (r *spanningReader) await(ctx context.Context, wait time.Duration) (arrived bool, _ error) {
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, err := r.next(waiting)
	if err != nil && waiting.Err() != nil {
		return false, orNil(ctx.Err())
	}
	return err == nil, err
}

// next waits for a message. Its id is the position in all scopes, because the reader of a WebSocket resumes with the last id.
func (r *spanningReader) next(ctx context.Context) (StreamMessage, error) {
	if r.follower == nil {
		if err := r.follow(ctx); err != nil {
			return StreamMessage{}, err
		}
	}
	_, m, err := r.follower.Next(ctx)
	m.ID = r.position.String()
	return m.message(), err
}

func (r *spanningReader) follow(ctx context.Context) error {
	f := &regionfeed.Follower[wireMessage]{Clock: r.service.realClock, Position: r.position, Oldest: FromEarliest}
	var caller atomic.Pointer[RegionCaller] // a copy, because Open runs while refresh finds members
	f.Regions = func(ctx context.Context) ([]string, error) {
		regions, err := r.refresh(ctx)
		rc := *r.caller
		rc.members, rc.observe = maps.Clone(rc.members), nil
		caller.Store(&rc)
		return regions, err
	}
	f.Open = func(ctx context.Context, name, after string) (regionfeed.Source[regionfeed.Entry[wireMessage]], error) {
		return messagesFeed.Open(ctx, caller.Load(), name, readRequest{Stream: r.stream, After: after})
	}
	if c := r.call; r.withParent {
		own := &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric} // for another goroutine
		parent, err := StreamsOf(r.service).serveMessages(ctx, own, readRequest{Stream: r.stream, After: r.position[""]})
		if err != nil {
			return err
		}
		f.Parent = regionfeed.NewLocal(parent, f.Clock, purgesOf(c.Fabric))
	}
	r.follower = f
	return nil
}

func (r *spanningReader) close() {
	if r != nil && r.follower != nil {
		r.follower.Close()
	}
}
