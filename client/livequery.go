package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// LiveQuery is a query whose result follows the data. It connects again by
// itself, to another location if need be. It belongs to one goroutine; Close
// must be called.
type LiveQuery struct {
	events
	query Query
	every time.Duration
	rows  []json.RawMessage
}

// Live opens a live query of a text that only reads; the connection is made by
// the first Next. Of the options only Bind and the limits count. Every is for
// results that depend on the time: how often the query is run, in full seconds,
// even when the data has not changed. Zero means never.
func (c *Client) Live(q Query, every time.Duration) *LiveQuery {
	return &LiveQuery{events: events{client: c}, query: q, every: every}
}

// Close ends the connection.
func (l *LiveQuery) Close() error {
	l.disconnect()
	return nil
}

// Next waits for the first result, and then until the result has changed. It
// gives all rows; the next call changes the list. While no location answers,
// or one answers 503, it keeps trying for as long as ctx lasts.
func (l *LiveQuery) Next(ctx context.Context) ([]json.RawMessage, error) {
	err := l.insist(ctx, func() error { return l.next(ctx) })
	return l.rows, err
}

func (l *LiveQuery) next(ctx context.Context) error {
	if l.body == nil {
		k := &call{method: http.MethodPost, path: "/live", body: l.query.body(), repeat: repeatSafe}
		if l.every > 0 {
			k.query = url.Values{"every": {strconv.Itoa(int((l.every + time.Second - 1) / time.Second))}}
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
		if message.Result != nil { // also after each new connection
			l.rows = *message.Result
		}
		for _, c := range message.Changes {
			l.rows = slices.Replace(l.rows, c.At, c.At+c.Remove, c.Insert...)
		}
		return nil
	}
}
