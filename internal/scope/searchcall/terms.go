package searchcall

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/search"
)

// maxDistance is the greatest edit distance of a fuzzy match.
const maxDistance = 4

// node is a search.Query. Its own fields shadow those that JSON would damage. encoding/json bounds the depth.
type node struct {
	search.Query
	Field       field  `json:",omitzero"`
	Text, Upper []byte `json:",omitempty"`
	Children    []node `json:",omitempty"`
	Boost       uint64 `json:",omitempty"`
}

type field struct{ Path, Analyzer []byte }

func encodeField(f search.Field) field { return field{[]byte(f.Path), []byte(f.Analyzer)} }

func (f field) decode() search.Field {
	return search.Field{Path: string(f.Path), Analyzer: string(f.Analyzer)}
}

func encodeQuery(q *search.Query) node {
	n := node{Query: *q, Field: encodeField(q.Field), Text: []byte(q.Text), Upper: []byte(q.Upper), Boost: math.Float64bits(q.Boost)}
	for _, child := range q.Children {
		n.Children = append(n.Children, encodeQuery(child))
	}
	return n
}

func (n *node) decode() *search.Query {
	q := n.Query
	q.Field, q.Text, q.Upper, q.Boost, q.Children = n.Field.decode(), string(n.Text), string(n.Upper), math.Float64frombits(n.Boost), nil
	for i := range n.Children {
		q.Children = append(q.Children, n.Children[i].decode())
	}
	return &q
}

func (n *node) isValid() bool {
	return n.Op <= search.Words && (n.Op != search.Not || len(n.Children) == 1) && (n.Op != search.Phrase || len(n.Children) > 0) &&
		min(n.Offset, n.MaxTerms, n.Distance, n.FixedPrefix) >= 0 && n.Distance <= maxDistance && n.FixedPrefix <= len(n.Text) &&
		bytes.IndexByte(n.Field.Path, 0) < 0 && bytes.IndexByte(n.Field.Analyzer, 0) < 0 &&
		!slices.ContainsFunc(n.Children, func(child node) bool { return !child.isValid() })
}

// Statistics are search.Statistics, sorted by field and term. Nil differs from empty, as it does there.
type Statistics []fieldStatistics

type fieldStatistics struct {
	Field             field
	Documents, Length int64
	Terms             []termCount `json:",omitempty"`
}

type termCount struct {
	Term      []byte `json:"t"`
	Documents int64  `json:"n"`
}

// EncodeStatistics is the inverse of Statistics.Decode.
func EncodeStatistics(s search.Statistics) Statistics {
	if s == nil {
		return nil
	}
	out := make(Statistics, 0, len(s))
	for f, of := range s {
		encoded := fieldStatistics{Field: encodeField(f), Documents: of.Documents, Length: of.Length}
		for _, term := range slices.Sorted(maps.Keys(of.Terms)) {
			encoded.Terms = append(encoded.Terms, termCount{[]byte(term), of.Terms[term]})
		}
		out = append(out, encoded)
	}
	slices.SortFunc(out, func(a, b fieldStatistics) int {
		return cmp.Or(bytes.Compare(a.Field.Path, b.Field.Path), bytes.Compare(a.Field.Analyzer, b.Field.Analyzer))
	})
	return out
}

// Decode returns the statistics.
func (s Statistics) Decode() search.Statistics {
	if s == nil {
		return nil
	}
	out := search.Statistics{}
	for _, encoded := range s {
		of := out.Field(encoded.Field.decode())
		of.Documents, of.Length = encoded.Documents, encoded.Length
		for _, t := range encoded.Terms {
			of.Terms[string(t.Term)] = t.Documents
		}
	}
	return out
}
