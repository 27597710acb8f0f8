package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// LiveQuery is a query whose result follows the data. It reconnects automatically, to
// another location if necessary. It is not safe for concurrent use, and must be closed.
type LiveQuery struct {
	events
	query         Query
	rerunInterval time.Duration
	rows          []json.RawMessage
}

// Live opens a live query, which must be read-only. The first Next connects. Only Bind and
// the limits of q apply. For queries that depend on the time, every is the interval at which
// the query reruns even without changes. It is rounded up to seconds; zero disables these reruns.
func (c *Client) Live(q Query, every time.Duration) *LiveQuery {
	return &LiveQuery{events: events{client: c}, query: q, rerunInterval: every}
}

// Close ends the connection.
func (l *LiveQuery) Close() error {
	l.disconnect()
	return nil
}

// Next waits for the first result or for a change, and returns all rows. The next call
// modifies the slice. While no location answers, or one answers 503, it retries until ctx
// ends.
func (l *LiveQuery) Next(ctx context.Context) ([]json.RawMessage, error) {
	err := l.retry(ctx, func() error { return l.next(ctx) })
	return l.rows, err
}

func (l *LiveQuery) next(ctx context.Context) error {
	if l.body == nil {
		k := &call{method: http.MethodPost, path: "/live", body: l.query.body(), repeat: repeatSafe}
		if l.rerunInterval > 0 {
			k.query = url.Values{"every": {strconv.Itoa(int((l.rerunInterval + time.Second - 1) / time.Second))}}
		}
		if _, err := l.open(ctx, k); err != nil {
			return err
		}
	}
	for {
		event, err := l.read(ctx)
		if err != nil {
			return err
		}
		if event.name == "error" {
			return errorOfEvent(event.data)
		}
		if len(event.data) == 0 {
			continue
		}
		var message struct {
			Result  *[]json.RawMessage
			Changes []struct {
				At, Remove int
				Insert     []json.RawMessage
			}
		}
		if err := json.Unmarshal(event.data, &message); err != nil {
			return &brokenMessageError{err}
		}
		if message.Result != nil { // the whole result is also sent after each reconnect
			l.rows = *message.Result
		}
		for _, c := range message.Changes {
			if c.At < 0 || c.Remove < 0 || c.Remove > len(l.rows)-c.At {
				return &brokenMessageError{fmt.Errorf("a change removes %d rows at index %d of a result with %d rows", c.Remove, c.At, len(l.rows))}
			}
			l.rows = slices.Replace(l.rows, c.At, c.At+c.Remove, c.Insert...)
		}
		return nil
	}
}
