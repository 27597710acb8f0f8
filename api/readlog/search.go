package readlog

import (
	"encoding/json"
	"errors"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/internal/scope/searchcall"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// TermStatistics implements rows.Searcher.
func (s *snapshot) TermStatistics(c *rows.Collection, x *rows.Index, q rows.TextSearch) (search.Statistics, error) {
	reply, err := s.record(c, searchcall.Text(searchcall.TermStatistics, x, q), q.Visible, q.Interrupt)
	return reply.Statistics.Decode(), err
}

// Search implements rows.Searcher.
func (s *snapshot) Search(c *rows.Collection, x *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	reply, err := s.record(c, searchcall.Text(searchcall.Search, x, q), q.Visible, q.Interrupt)
	return reply.Hits.Decode(), err
}

// Nearest implements rows.Searcher.
func (s *snapshot) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	reply, err := s.record(c, searchcall.Vector(x, q), q.Visible, q.Interrupt)
	return reply.Hits.Decode(), err
}

func (s *snapshot) record(c *rows.Collection, call *searchcall.Request, visible *rows.Visibility, interrupt func() error) (reply searchcall.Reply, err error) {
	if call.Restricted = visible != nil; call.Restricted {
		if call.Keys, err = visible.SortedKeys(); err != nil {
			return reply, err
		}
	}
	if reply, err = call.Run(s.Searcher, c, interrupt); err != nil {
		return reply, err
	}
	encoded, err := json.Marshal(call)
	s.log.add(s.region, &Read{Kind: Search, Collection: c.Name, Call: encoded, Digest: digestOf(reply)})
	return reply, err
}

func digestOf(reply searchcall.Reply) uint64 {
	encoded, _ := json.Marshal(reply) // strings and integers always encode
	return xxhash.Sum64(encoded)
}

func (r *Read) repeatSearch(s rows.Searcher, c *rows.Collection) (same bool, err error) {
	var call searchcall.Request
	if json.Unmarshal(r.Call, &call) != nil {
		return false, searchcall.ErrMalformed
	}
	reply, err := call.Run(s, c, nil)
	if errors.Is(err, searchcall.ErrNoIndex) {
		return false, nil
	}
	return digestOf(reply) == r.Digest, err
}
