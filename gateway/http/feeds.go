package http

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// heartbeat is how often a quiet feed says that it is there.
const heartbeat = 15 * time.Second

// tokenHeader tells in the answer where a feed began.
const tokenHeader = "Selvedge-Feed-Token"

func (q *request) listConflicts() error {
	limit, err := q.query.number("limit", 100, 1, 1<<30)
	if err != nil {
		return err
	}
	list, next, err := q.server.service.Conflicts(q.ctx, &q.call, q.query.get("collection"), q.query.get("since"), limit)
	if err != nil {
		return err
	}
	one := func(c *api.Conflict) value.Value { return value.Object(conflictMembers(c)...) }
	return q.ok(http.StatusOK, member("result", each(list, one)), str("next", next))
}

func (q *request) getProvenance() error {
	p, err := q.server.service.Provenance(q.ctx, &q.call, q.path.at(1), q.path.at(2))
	if err != nil {
		return err
	}
	stamped := func(s api.Stamped) []value.Member {
		if s.Stamp == "" {
			return []value.Member{member("settled", value.Bool(true))}
		}
		return []value.Member{str("stamp", s.Stamp), str("at", isoTime(s.At)), str("location", s.Location)}
	}
	one := func(f *api.FieldSource) value.Value {
		out := append([]value.Member{member("path", textArray(f.Path)), str("kind", f.Kind)}, stamped(f.Stamped)...)
		if len(f.Parts) > 0 {
			out = append(out, member("parts", each(f.Parts, func(p *api.PartSource) value.Value {
				return value.Object(append(stamped(p.Stamped), member("value", p.Value))...)
			})))
		}
		return value.Object(out...)
	}
	return q.ok(http.StatusOK, str("_id", p.ID), str("_rev", p.Rev), member("fields", each(p.Fields, one)), member("truncated", value.Bool(p.Truncated)))
}

// createFeedTicket answers POST /changes/ticket: what a browser puts into the address of a feed in place of the header that it
// cannot send.
func (q *request) createFeedTicket() error {
	if err := q.chooseFeedScopes(); err != nil {
		return err
	}
	t, err := q.server.service.FeedTicket(q.ctx, &q.call, &q.envelope, q.query.get("collection"), q.query.get("since"))
	if err != nil {
		return err
	}
	q.w.Header()["Cache-Control"] = []string{"no-store"}
	return q.ok(http.StatusCreated, str("ticket", t.Text), str("since", t.Since))
}

// chooseFeedScopes keeps a feed of all collections to the global ones, unless it asks for the regions: its reader may copy what it gets
// to places that must have no regional rows.
func (q *request) chooseFeedScopes() error {
	across, err := q.query.flag("acrossRegions", false)
	if name := q.call.Fabric.Scope.Region; across && name != "" {
		return api.Fail(api.BadParameter, "this feed is for region %s: leave out acrossRegions", name)
	}
	q.call.SpansRegions = across || q.query.get("collection") != ""
	return err
}

// follow starts a feed. The function ends it.
func (q *request) follow() (*api.Feed, *follower[api.Message], context.CancelFunc, error) {
	since := q.query.get("since")
	if last := q.header("Last-Event-Id"); last != "" {
		since = last
	}
	if err := q.chooseFeedScopes(); err != nil {
		return nil, nil, nil, err
	}
	report, err := q.query.flag("reportCaughtUp", false)
	if err != nil {
		return nil, nil, nil, err
	}
	feed, err := q.server.service.Changes(q.ctx, &q.call, q.query.get("collection"), since)
	if err == nil && report {
		err = feed.ReportCaughtUp(q.ctx, &q.call)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	f, end := watch(q, feed)
	return feed, f, func() { end(); feed.Close() }, nil
}

// followChanges answers GET /changes with server-sent events.
func (q *request) followChanges() error {
	feed, f, end, err := q.follow()
	if err != nil {
		return err
	}
	defer end()
	q.headers()[tokenHeader] = []string{feed.Token()}
	// An event without data is dispatched to nobody and yet sets the reader's
	// last id: one that loses its connection before the first message asks
	// from here, not from a later now.
	q.out = appendEvent(append(q.out[:0], ": selvedge\n"...), &api.Message{Token: feed.Token()})
	return q.sendEvents(f.ctx, func(dst []byte) ([]byte, error) {
		got, err := f.next()
		if err != nil {
			return dst, err
		}
		if !got {
			return q.appendBeat(f.ctx, dst, feed), nil
		}
		return appendEvent(dst, &f.message), nil
	})
}

// appendBeat appends the sign that a feed is there. One that tells all changes in one order says for whom it waits, and
// moves the reader's token on.
func (q *request) appendBeat(ctx context.Context, dst []byte, feed *api.Feed) []byte {
	if place := feed.Position(); place != "" {
		dst = appendEvent(dst, &api.Message{Token: place})
	}
	if names := q.server.service.HeldUpBy(ctx, &q.call, feed); len(names) > 0 {
		dst = append(append(append(dst, waitingBeat...), strings.Join(names, ", ")...), "\n\n"...)
	}
	return append(dst, ": heartbeat\n\n"...)
}

// waitingBeat begins the comment with the locations for which a feed waits.
const waitingBeat = ": waiting for "

// appendEvent appends a message as an event. One without changes only moves
// the reader's token on.
func appendEvent(dst []byte, m *api.Message) []byte {
	dst = append(append(append(dst, "id: "...), m.Token...), '\n')
	if len(m.Changes) > 0 || m.CaughtUp {
		dst = append(m.AppendJSON(append(dst, "data: "...)), '\n')
	}
	return append(dst, '\n')
}

// changesSocket answers the WebSocket at /_ws/changes. What the caller sends
// is passed over, except that it closes. The place where the feed begins is
// in a header; a caller that cannot read headers asks with opening=true for a
// first message without changes, which has it.
func (q *request) followChangesBySocket() error {
	feed, f, end, err := q.follow()
	if err != nil {
		return err
	}
	defer end()
	opening, err := q.query.flag("opening", false)
	if err != nil {
		return err
	}
	q.headers()[tokenHeader] = []string{feed.Token()}
	var first []byte
	if opening {
		first = (&api.Message{Token: feed.Token()}).AppendJSON(nil)
	}
	return serveSocket(f, first, func(dst []byte, m *api.Message, got bool) []byte {
		if !got {
			m = &api.Message{Token: feed.Position(), WaitingFor: q.server.service.HeldUpBy(f.ctx, &q.call, feed)}
		}
		if len(m.Changes) == 0 && len(m.WaitingFor) == 0 && !m.CaughtUp {
			return dst
		}
		return m.AppendJSON(dst)
	})
}
