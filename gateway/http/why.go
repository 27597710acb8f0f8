package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getWhy answers with the writes that produced a document's value, and those that lost a conflict.
func (q *request) getWhy() error {
	w, err := q.server.service.Why(q.ctx, &q.call, q.path.at(1), q.path.at(2))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, whyMembers(&w)...)
}

// restoreLost writes back a value that lost a conflict.
func (q *request) restoreLost() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	id, _ := body.Get("restore")
	if id.Kind() != value.KindString {
		return api.Fail(api.BadParameter, `want {"restore": TOKEN}, with a token from a GET of the same path`)
	}
	reply, err := q.server.service.Restore(q.ctx, &q.call, q.path.at(1), q.path.at(2), id.Str())
	if err != nil {
		return err
	}
	q.out = reply.AppendJSON(q.out[:0])
	return q.send(http.StatusAccepted, q.out)
}

// whyMembers encodes the provenance of a document. "stamp" is the hybrid logical timestamp of a write, and "settled" lists the paths
// whose writes are older than the retained history.
func whyMembers(w *api.Why) []value.Member {
	write := func(s *api.SourceWrite) value.Value {
		return value.Object(str("stamp", s.Stamp), str("at", isoTime(s.At)), str("location", s.Location), member("paths", each(s.Paths, pathValue)))
	}
	lost := func(l *api.LostWrite) value.Value {
		return value.Object(append(conflictMembers(&l.Conflict), str("restore", l.Restore))...)
	}
	out := []value.Member{str("_id", w.ID), member("writes", each(w.Writes, write)), member("settled", each(w.Settled, pathValue)), member("lost", each(w.Lost, lost))}
	if w.Rev != "" {
		out = append(out, str("_rev", w.Rev))
	}
	return out
}

func pathValue(p *[]string) value.Value { return textArray(*p) }

func conflictMembers(c *api.Conflict) []value.Member {
	side := func(s *api.ConflictSide) value.Value {
		out := []value.Member{str("rev", s.Rev), str("location", s.Location)}
		if s.Present {
			out = append(out, member("value", s.Value))
		}
		if s.Partial {
			out = append(out, member("partial", value.Bool(true)))
		}
		return value.Object(out...)
	}
	members := []value.Member{str("collection", c.Collection), str("key", c.Key), str("path", c.Path), member("kept", side(&c.Kept)),
		member("lost", side(&c.Lost)), str("reason", c.Reason), member("at", value.Int(c.At))}
	if c.Original != "" {
		members = append(members, str("original", c.Original))
	}
	return members
}
