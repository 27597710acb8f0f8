// Package searchcall holds a call of a rows.Searcher as JSON, so that another location can make it.
//
// Guarantees: terms keep their bytes, whether or not they are UTF-8, and scores keep their bits. Run refuses a malformed request
// before it reaches an index.
//
// Errors: ErrMalformed, ErrNoIndex and those of the searcher.
package searchcall

import (
	"errors"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// The errors of Run.
var (
	ErrMalformed = errors.New("the search that another location has sent is malformed")
	ErrNoIndex   = errors.New("the index of the search is not ready")
)

// Method names a method of rows.Searcher.
type Method string

// The methods.
const (
	TermStatistics Method = "statistics"
	Search         Method = "search"
	Nearest        Method = "nearest"
)

// Request is a rows.TextSearch or a rows.VectorSearch.
type Request struct {
	Method     Method
	Index      string
	Definition uint64 // a hash, because an index can be replaced under its name
	Limit      int
	Restricted bool     `json:",omitempty"` // only Keys are visible
	Keys       []string `json:",omitempty"`

	Query      *node          `json:",omitempty"`
	Scorer     *search.Scorer `json:",omitempty"`
	Statistics Statistics     `json:",omitzero"`
	Ranked     bool           `json:",omitempty"`
	After      Hits           `json:",omitempty"` // at most one

	Vector []float64 `json:",omitempty"`
	Probes int       `json:",omitempty"`
}

// Reply is the result of a Request. Equal results have equal JSON.
type Reply struct {
	Statistics Statistics `json:",omitempty"`
	Hits       Hits       `json:",omitempty"`
}

// Text returns the request for a text search, without its visibility.
func Text(method Method, x *rows.Index, q rows.TextSearch) *Request {
	r := &Request{Method: method, Index: x.Name, Definition: definitionOf(x), Limit: q.Limit, Query: new(encodeQuery(q.Query)), Scorer: q.Scorer,
		Statistics: EncodeStatistics(q.Statistics), Ranked: q.Ranked}
	if q.After != nil {
		r.After = encodeHits([]search.Hit{*q.After})
	}
	return r
}

// Vector returns the request for a vector search, without its visibility.
func Vector(x *rows.Index, q rows.VectorSearch) *Request {
	return &Request{Method: Nearest, Index: x.Name, Definition: definitionOf(x), Limit: q.Limit, Ranked: true, Vector: q.Vector, Probes: q.Probes}
}

func definitionOf(x *rows.Index) uint64 { return xxhash.Sum64String(x.SearchDefinition()) }

// Run makes the call. interrupt may be nil.
func (r *Request) Run(s rows.Searcher, c *rows.Collection, interrupt func() error) (Reply, error) {
	at := slices.IndexFunc(c.Indexes, func(x *rows.Index) bool { return x.Name == r.Index && definitionOf(x) == r.Definition })
	if at < 0 {
		return Reply{}, ErrNoIndex
	}
	x := c.Indexes[at]
	if !r.isValid(x) {
		return Reply{}, ErrMalformed
	}
	var visible *rows.Visibility
	if r.Restricted {
		visible = rows.OnlyKeys(r.Keys)
	}
	if r.Method == Nearest {
		hits, err := s.Nearest(c, x, rows.VectorSearch{Vector: r.Vector, Limit: r.Limit, Probes: r.Probes, Visible: visible, Interrupt: interrupt})
		return Reply{Hits: encodeHits(hits)}, err
	}
	q := rows.TextSearch{Query: r.Query.decode(), Scorer: r.Scorer, Statistics: r.Statistics.Decode(), Ranked: r.Ranked, Limit: r.Limit,
		Visible: visible, Interrupt: interrupt}
	if len(r.After) > 0 {
		q.After = &r.After.Decode()[0]
	}
	if r.Method == TermStatistics {
		statistics, err := s.TermStatistics(c, x, q)
		return Reply{Statistics: EncodeStatistics(statistics)}, err
	}
	hits, err := s.Search(c, x, q)
	return Reply{Hits: encodeHits(hits)}, err
}

func (r *Request) isValid(x *rows.Index) bool {
	if r.Method == Nearest {
		return x.Vector != nil && r.Limit > 0 && r.Probes >= 0 && x.Vector.Validate(r.Vector) == nil
	}
	return (r.Method == TermStatistics || r.Method == Search && r.Limit > 0) && x.Inverted != nil && r.Query != nil && r.Query.isValid()
}

// Hits are encoded hits.
type Hits []hit

type hit struct {
	Key   string `json:"k"`
	Score uint64 `json:"s,omitempty"`
}

func encodeHits(hits []search.Hit) Hits {
	out := make(Hits, len(hits))
	for i, h := range hits {
		out[i] = hit{h.Key, math.Float64bits(h.Score)}
	}
	return out
}

// Decode returns the hits.
func (hits Hits) Decode() []search.Hit {
	out := make([]search.Hit, len(hits))
	for i, h := range hits {
		out[i] = search.Hit{Key: h.Key, Score: math.Float64frombits(h.Score)}
	}
	return out
}
