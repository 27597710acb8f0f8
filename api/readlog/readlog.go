// Package readlog records what a transaction reads in regions before it knows which one it writes. That region repeats its share of
// the reads in the transaction that it then begins, so that the commit validates them like any others.
//
// Not guaranteed: the points of time series are not recorded.
package readlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/rows"
)

// Kind is the method of rows.Snapshot that made a read.
type Kind string

// The kinds of reads.
const (
	Get       Kind = "get"
	Count     Kind = "count"
	Documents Kind = "documents"
	Entries   Kind = "entries"
	Search    Kind = "search" // any read of a rows.Searcher
)

// Read is one read with a digest of its result.
type Read struct {
	Kind       Kind
	Collection string
	Name       string          `json:",omitempty"` // of the key or index
	Bounds     rows.Bounds     `json:",omitzero"`
	Steps      int64           `json:",omitempty"` // calls of Next
	Call       json.RawMessage `json:",omitempty"` // a searchcall.Request
	Digest     uint64
}

// maxBytes bounds a log, so that it fits into a call between locations.
const (
	maxBytes     = 8 << 20
	bytesPerRead = 128
)

// Log holds reads by region. The zero value is empty. It is safe for concurrent use.
type Log struct {
	mu    sync.Mutex
	reads map[string][]*Read
	bytes int
}

func (l *Log) add(region string, r *Read) *Read {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytes += bytesPerRead + len(r.Collection) + len(r.Name) + len(r.Call) + len(r.Bounds.Lower) + len(r.Bounds.Upper); l.bytes > maxBytes {
		l.reads = nil
		return r
	}
	if l.reads == nil {
		l.reads = map[string][]*Read{}
	}
	l.reads[region] = append(l.reads[region], r)
	return r
}

// Of returns the reads of a region. complete is false if there were too many to keep. No cursor may be in use.
func (l *Log) Of(region string) (reads []*Read, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reads[region], l.bytes <= maxBytes
}

// Observe returns a region's snapshot that records its reads.
func (l *Log) Observe(region string, s rows.Snapshot) rows.Snapshot {
	return &snapshot{s, rows.Searches(s), l, region}
}

func (r *Read) mix(parts ...[]byte) {
	for _, part := range parts {
		var both [16]byte
		binary.LittleEndian.PutUint64(both[:], r.Digest)
		binary.LittleEndian.PutUint64(both[8:], xxhash.Sum64(part))
		r.Digest = xxhash.Sum64(both[:])
	}
}

func (r *Read) mixRow(row *rows.Row) { r.mix(row.Key, []byte(rows.FormatRev(row.Stamp, row.Hash))) }

type snapshot struct {
	rows.Snapshot
	rows.Searcher
	log    *Log
	region string
}

// Get implements rows.Reader.
func (s *snapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	row, found, err := s.Snapshot.Get(c, key)
	if err != nil {
		return row, found, err
	}
	if r := s.log.add(s.region, &Read{Kind: Get, Collection: c.Name, Name: strings.Clone(key)}); found {
		r.mixRow(&row)
	}
	return row, found, nil
}

// Count implements rows.Statistics.
func (s *snapshot) Count(c *rows.Collection) (int64, error) {
	n, err := s.Snapshot.Count(c)
	if err == nil {
		s.log.add(s.region, &Read{Kind: Count, Collection: c.Name, Digest: uint64(n)})
	}
	return n, err
}

func (s *snapshot) scan(kind Kind, collection, index string, b rows.Bounds) *Read {
	b.Lower, b.Upper = bytes.Clone(b.Lower), bytes.Clone(b.Upper)
	return s.log.add(s.region, &Read{Kind: kind, Collection: collection, Name: index, Bounds: b})
}

// Documents implements rows.Reader.
func (s *snapshot) Documents(c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	cursor, err := s.Snapshot.Documents(c, b)
	if err != nil {
		return nil, err
	}
	return documents{cursor, s.scan(Documents, c.Name, "", b)}, nil
}

// Entries implements rows.Reader.
func (s *snapshot) Entries(c *rows.Collection, x *rows.Index, b rows.Bounds) (rows.EntryCursor, error) {
	cursor, err := s.Snapshot.Entries(c, x, b)
	if err != nil {
		return nil, err
	}
	return entries{cursor, s.scan(Entries, c.Name, x.Name, b)}, nil
}

type documents struct {
	rows.Cursor
	read *Read
}

// Next implements rows.Cursor.
func (d documents) Next() bool {
	more := d.Cursor.Next()
	if d.read.Steps++; more {
		d.read.mixRow(d.Row())
	}
	return more
}

type entries struct {
	rows.EntryCursor
	read *Read
}

// Next implements rows.EntryCursor.
func (e entries) Next() bool {
	more := e.EntryCursor.Next()
	if e.read.Steps++; more {
		e.read.mix(e.Entry(), e.Key())
	}
	return more
}

// Repeat makes a read in s, and reports whether its result is the same.
func (r *Read) Repeat(s rows.Snapshot) (same bool, err error) {
	c, ok := s.Collection(r.Collection)
	if !ok {
		return false, nil
	}
	if r.Kind == Search {
		return r.repeatSearch(rows.Searches(s), c)
	}
	var log Log
	var cursor interface {
		Next() bool
		Err() error
		Close() error
	}
	switch s = log.Observe("", s); r.Kind {
	case Get:
		_, _, err = s.Get(c, r.Name)
	case Count:
		_, err = s.Count(c)
	case Documents:
		cursor, err = s.Documents(c, r.Bounds)
	case Entries:
		if i := slices.IndexFunc(c.Indexes, func(x *rows.Index) bool { return x.Name == r.Name }); i >= 0 {
			cursor, err = s.Entries(c, c.Indexes[i], r.Bounds)
		}
	}
	if cursor != nil {
		for steps := r.Steps; steps > 0 && cursor.Next(); {
			steps--
		}
		err = cmp.Or(cursor.Err(), cursor.Close())
	}
	again, _ := log.Of("")
	return len(again) == 1 && again[0].Digest == r.Digest, err
}
