package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/spread"
	"github.com/selvedge-db/selvedge/value"
)

// A collection can be partitioned into regions: separate databases for rows that only certain locations may store. One bulk write
// may then hold rows for both eu and us. The handlers in this file split ("spread") such a request, send each region its share, and
// merge the replies. No transaction spans regions, so an all-or-nothing write must stay within one.

// readArray reads a body that is an array.
func (s *spreadRequest) readArray(limit int) ([]value.Value, error) {
	body, err := s.q.json()
	if err != nil {
		return nil, err
	}
	if body.Kind() != value.KindArray {
		return nil, api.Fail(api.BadParameter, "the body is %s, want an array", body.Kind())
	}
	return body.Items(), checkItemCount(body.Len(), limit)
}

func (s *spreadRequest) publishMessage() error {
	q, r := s.q, s.template
	key := q.query.get("key")
	name, err := s.rows.RegionOfMessage(key)
	if err != nil {
		return err
	}
	r.Query.Set("key", key) // set again, because net/url drops a parameter that contains a semicolon
	if _, err = q.read(); err != nil {
		return err
	}
	r.Body = q.body
	reply, err := s.regions.SendToRegion(q.ctx, name, r)
	if err != nil {
		return err
	}
	return q.send(http.StatusAccepted, reply)
}

func (s *spreadRequest) publishMessages() error {
	q := s.q
	messages, err := s.readArray(q.server.service.Limits().Streams.Messages)
	if err != nil {
		return err
	}
	if len(messages) == 0 {
		return q.publishMessages() // the ordinary handler refuses an empty array
	}
	parts, err := s.regions.WriteByRegion(q.ctx, s.template, messages, func(item value.Value) (string, error) {
		m, err := publication(item)
		if err != nil {
			return "", err
		}
		return s.rows.RegionOfMessage(m.Key)
	})
	if err != nil {
		return err
	}
	ids, err := spread.InOrder(parts)
	if err != nil {
		return err
	}
	return q.result(http.StatusAccepted, value.Lazy(spread.AppendItems(nil, ids)))
}
