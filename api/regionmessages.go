package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// A reader of a stream in several regions keeps the order of each region, and so of each key.

const (
	readCall     RegionCall[readRequest, messagePage]             = "read-messages/1"
	messagesFeed RegionFeed[readRequest, tail.Entry[wireMessage]] = "messages/1" // of 0.4.0
	messagesTail regionTail[string, wireMessage]                  = "tail-messages/1"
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

// positionInScope leaves out the region of an id, which a tail.Position has already.
func positionInScope(id string) string {
	own, _ := stream.SplitID(id)
	return own
}

// readMessages returns a page of a stream in the scope of a call. Its hints are offsets, because an id is not exact once its batch is gone.
func (s Streams) readMessages(ctx context.Context, c *Call, name string, at tail.Request) (page tail.Page[wireMessage], _ error) {
	reader, err := s.readInScope(ctx, c, name, at.Position)
	if err != nil {
		return page, err
	}
	reader.reader.SetOffset(at.Hint)
	first := reader.reader.Offset()
	m, found, err := reader.tryNext(ctx)
	if err == nil && !found && at.Wait && reader.reader.Offset() == first {
		waiting, cancel := tailWait(ctx)
		reader.reader.Wait(waiting)
		cancel()
		m, found, err = reader.tryNext(ctx)
	}
	for size := 0; found; m, found, err = reader.tryNext(ctx) {
		w := toWire(&m)
		page.Entries = append(page.Entries, tail.Entry[wireMessage]{Position: positionInScope(m.ID), Hint: reader.reader.Offset(), Item: w})
		if size += len(w.Payload) + len(w.Key) + len(w.Properties); size >= tail.PageBytes || len(page.Entries) >= at.Limit {
			page.More = true
			break
		}
	}
	if err != nil {
		return page, AsError(err)
	}
	page.Position, page.Hint, page.Mark = at.Position, reader.reader.Offset(), reader.reader.NextBatch()
	if page.Quiet = page.Hint == first; !page.Quiet || !isMessageID(at.Position) {
		page.Position = positionInScope(reader.position)
	}
	return page, nil
}

// messageSource is a stream of a region for a pipe.
type messageSource struct{ reader *StreamReader }

func (s messageSource) Next(ctx context.Context) (tail.Entry[wireMessage], error) {
	m, err := s.reader.Next(ctx)
	return tail.Entry[wireMessage]{Position: positionInScope(m.ID), Item: toWire(&m)}, err
}

func (messageSource) Close() {}

func (s Streams) serveMessages(ctx context.Context, c *Call, r readRequest) (regionfeed.Source[tail.Entry[wireMessage]], error) {
	reader, err := s.readInScope(ctx, c, r.Stream, r.After)
	return messageSource{reader}, err
}

// spanningReader is the part of a StreamReader that reads regions.
type spanningReader struct {
	*streamSpan
	withParent bool // the parent has messages of the stream too
	position   tail.Position
	follower   *tail.Follower[wireMessage] // nil before the first next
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
		return s.readInScope(ctx, c, name, cmp.Or(tail.ParsePosition(from)[""], from))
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
	if r.position = tail.ParsePosition(from); r.position != nil {
		_, err := r.caller.cover(r.call, r.placement, r.position)
		return err
	}
	r.position = tail.Position{}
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
		r.follower = r.follow()
	}
	_, m, err := r.follower.Next(ctx)
	m.ID = r.position.String()
	return m.message(), err
}

func (r *spanningReader) follow() *tail.Follower[wireMessage] {
	c := r.call
	f := &tail.Follower[wireMessage]{Clock: r.service.realClock, Position: r.position, Oldest: FromEarliest,
		Waits: &r.service.Scopes.handlers.waits, Source: "messages/" + c.Tenant + "/" + c.FabricName + "/" + r.stream}
	var caller atomic.Pointer[RegionCaller] // a copy, because tails run while refresh finds members
	f.Scopes = func(ctx context.Context) ([]string, error) {
		scopes, err := r.refresh(ctx)
		rc := *r.caller
		rc.members, rc.observe = maps.Clone(rc.members), nil
		if caller.Store(&rc); r.withParent {
			scopes = append(slices.Clip(scopes), "")
		}
		return scopes, err
	}
	f.Open = func(lifetime context.Context, name string) tail.Tail[wireMessage] {
		switch {
		case name == "":
			return parentTail(c, r.stream, StreamsOf(r.service).readMessages)
		case needsPipes(c):
			return pipeTail(lifetime, messagesFeed, caller.Load, name, func(after string) readRequest { return readRequest{Stream: r.stream, After: after} })
		}
		return messagesTail.open(caller.Load, name, r.stream)
	}
	return f
}

func (r *spanningReader) close() {
	if r != nil && r.follower != nil {
		r.follower.Close()
	}
}
