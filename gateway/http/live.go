package http

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// followQuery answers GET and POST /live with server-sent events: first the result of the query, then its changes.
func (q *request) followQuery() error {
	f, end, err := q.openLiveQuery()
	if err != nil {
		return err
	}
	defer end()
	first, err := f.feed.Next(f.ctx) // before the headers, so that a failing query gets an error status
	if err != nil {
		return err
	}
	q.out = appendResult(q.out[:0], &first)
	return q.sendEvents(f.ctx, func(dst []byte) ([]byte, error) {
		got, err := f.next()
		if err != nil {
			return dst, err
		}
		if !got {
			return append(dst, ": heartbeat\n\n"...), nil
		}
		return appendResult(dst, &f.message), nil
	})
}

func appendResult(dst []byte, m *api.LiveMessage) []byte {
	return append(m.AppendJSON(append(dst, "data: "...)), "\n\n"...)
}

// followQueryBySocket answers the WebSocket at /_ws/live.
func (q *request) followQueryBySocket() error {
	f, end, err := q.openLiveQuery()
	if err != nil {
		return err
	}
	defer end()
	return serveSocket(f, nil, func(dst []byte, m *api.LiveMessage, got bool) []byte {
		if !got {
			return dst
		}
		return m.AppendJSON(dst)
	})
}

// openLiveQuery opens the query in the body, or else the one in the URL. The returned follower reads its messages, and rechecks the
// caller's access. Its method next reports false when a heartbeat is due.
func (q *request) openLiveQuery() (*follower[api.LiveMessage], context.CancelFunc, error) {
	var body value.Value
	if q.hr.Method == "POST" {
		var err error
		if body, err = q.json(); err != nil {
			return nil, nil, err
		}
	} else {
		body = value.Object(str("query", q.query.get("query")))
		if text := q.query.get("bindVars"); text != "" {
			bind, err := value.Parse([]byte(text), value.DefaultLimits)
			if err != nil {
				return nil, nil, api.Fail(api.BadParameter, "bindVars is not valid JSON: %v", err)
			}
			body = body.With("bindVars", bind)
		}
	}
	r, _, err := decodeQuery(body)
	if err != nil {
		return nil, nil, err
	}
	intervalSeconds, err := q.query.number("every", 0, 0, int(24*time.Hour/time.Second))
	if err != nil {
		return nil, nil, err
	}
	query, err := api.OpenLiveQuery(q.hr.Context(), q.server.service, &q.call, &r, time.Duration(intervalSeconds)*time.Second)
	if err != nil {
		return nil, nil, err
	}
	if err := query.Resume(q.query.get("resume")); err != nil {
		return nil, nil, err
	}
	f, end := watch(q, query)
	return f, end, nil
}
