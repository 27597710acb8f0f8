package http

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/feedfilter"
	"github.com/selvedge-db/selvedge/value"
)

// A collection can be consumed at the address of a stream, where each change of
// a document becomes a message. Clients written for another service follow collections that way.
// No subscription is stored, so consumers begin with the next change and
// acknowledge nothing.

// changeMessageSource returns the changes of a collection as messages.
type changeMessageSource struct {
	feed    *api.Feed
	pending []api.StreamMessage // the rest of the last transaction
}

// Next waits for a change.
func (c *changeMessageSource) Next(ctx context.Context) (m api.StreamMessage, err error) {
	for len(c.pending) == 0 {
		t, err := c.feed.Next(ctx)
		if err != nil {
			return m, err
		}
		for i := range t.Changes {
			if m, ok := changeMessage(&t.Changes[i]); ok {
				m.ID = t.Token + "-" + strconv.Itoa(i)
				c.pending = append(c.pending, m)
			}
		}
	}
	m, c.pending = c.pending[0], c.pending[1:]
	return m, nil
}

// changeMessage makes a message of the document, or of its identifiers if it was removed. The property op names the kind of change, if that is known.
func changeMessage(c *api.Change) (m api.StreamMessage, ok bool) {
	if c.Key == "" {
		return m, false
	}
	m = api.StreamMessage{Key: c.Key, Published: c.At, JSON: true, Payload: c.Document}
	op := "UPDATE"
	if c.Effect == feedfilter.Insert {
		op = "INSERT"
	}
	if c.Document == nil {
		op = "DELETE"
		m.Payload = value.AppendJSON(nil, value.Object(str("_key", c.Key), str("_id", c.Collection+"/"+c.Key), member("_delete", value.Bool(true))))
	}
	if m.Properties = value.Object(); c.Effect != feedfilter.Unknown {
		m.Properties = value.Object(str("op", op))
	}
	return m, true
}

// changesBySocket is the fallback after opening a stream failed with err. If the name is a collection's, it sends that collection's changes;
// otherwise it returns err. It begins with the oldest change if from is "earliest", and else with the next one.
func (q *request) changesBySocket(collection, from string, err error) error {
	var failure *api.Error
	if !errors.As(err, &failure) || failure.Code != api.CollectionType {
		return err
	}
	since := "now"
	if strings.EqualFold(from, api.FromEarliest) {
		since = "start"
	}
	feed, err := q.server.service.Changes(q.ctx, &q.call, collection, since)
	if err != nil {
		return err
	}
	defer feed.Close()
	feed.ReportInserts(&q.call, collection)
	f, stop := watch(q, &changeMessageSource{feed: feed}) // f reads the changes, and rechecks the caller's access while it does
	defer stop()
	return q.messagesBySocket(f)
}
