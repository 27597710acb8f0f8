package query

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"reflect"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/searchcall"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// RowsCall reads a snapshot of a region. The number in its method is the version of the format, which is JSON.
var RowsCall = call.Call[RowsRequest, RowsReply]{
	Method: "rows.1", From: call.AnyLocation, To: call.Region, Shows: region.RowData, ShowsFor: (*RowsRequest).shows,
	As: func(r *RowsRequest) (*call.Caller, error) { return call.DecodeCaller(r.Caller) },
	Valid: func(r *RowsRequest) bool {
		return (r.Op != opSeries || r.Series != nil) && (r.Op != opSearch || r.Search != nil)
	},
}

// RowsOp says what a RowsRequest asks for.
type RowsOp string

// The requests for the rows of a region.
const (
	OpOpen   RowsOp = "open"  // take a snapshot, and keep it
	OpProbe  RowsOp = "probe" // return only a Mark
	OpClose  RowsOp = "close"
	opRenew  RowsOp = "renew" // keep the snapshot longer
	opCount  RowsOp = "count"
	opScan   RowsOp = "scan"
	opSeries RowsOp = "series"
	opSearch RowsOp = "search" // no search index exists until all members know this request
)

// RowsRequest asks a member for stored rows, for a Union on another machine.
type RowsRequest struct {
	Op          RowsOp
	Caller      []byte
	Lease       string              `json:",omitempty"` // the snapshot
	Collections []string            `json:",omitempty"` // those that may be read, for OpOpen
	Moves       Hint                `json:",omitzero"`
	Collection  string              `json:",omitempty"`
	Index       *rows.Index         `json:",omitempty"` // nil for a scan of documents
	Bounds      rows.Bounds         `json:",omitzero"`
	Series      *seriesRange        `json:",omitempty"`
	Search      *searchcall.Request `json:",omitempty"`
	PageBytes   int                 `json:",omitempty"`
}

// seriesRange is a rows.SeriesQuery without its first Skip blocks.
type seriesRange struct {
	Keys     []string // JSON, or empty for any value
	From, To int64
	Skip     int
}

// RowsReply answers a RowsRequest.
type RowsReply struct {
	Lease    string  `json:",omitempty"`
	Location string  `json:",omitempty"` // that holds the lease
	Moves    Mark    `json:",omitzero"`
	Session  Session `json:",omitzero"`
	Count    int64   `json:",omitempty"`
	Items    []item  `json:",omitempty"`
	Blocks   []block `json:",omitempty"`
	More     bool    `json:",omitempty"`
	NoIndex  bool    `json:",omitempty"` // the index is not ready in the region
	Stale    bool    `json:",omitempty"` // the snapshot is too old for the collection

	Found      searchcall.Reply `json:",omitzero"`
	Incomplete bool             `json:",omitempty"` // see Scope.Check
}

// Session is what a read of a region adds to the caller's session.
type Session struct {
	Token  string `json:",omitempty"`
	Lost   string `json:",omitempty"`
	Global bool   `json:",omitempty"` // the token also covers global collections that the member has read

	SawLateRows bool `json:",omitempty"` // the snapshot has rows that lack a migration
}

// item is a key with its document, or an index entry with its key.
type item struct {
	Position []byte `json:"p"`
	Content  []byte `json:"c"`
	Time     uint64 `json:"t,omitempty"`
	Origin   uint32 `json:"o,omitempty"`
	Hash     uint32 `json:"h,omitempty"`
}

func itemOf(row *rows.Row) item {
	return item{bytes.Clone(row.Key), bytes.Clone(row.Text), uint64(row.Stamp.Time), uint32(row.Stamp.Origin), row.Hash}
}

func (i *item) size() int { return len(i.Position) + len(i.Content) + 64 }

func (i *item) row(c *rows.Collection) rows.Row {
	return rows.Row{Collection: c, Key: i.Position, Text: i.Content, Stamp: clock.Stamp{Time: clock.Time(i.Time), Origin: clock.Origin(i.Origin)}, Hash: i.Hash}
}

// block is some points of one series.
type block struct {
	Keys   []byte // a JSON array
	Times  []int64
	Values [][]uint64 // as bits, because JSON has no NaN
}

func (r *RowsRequest) shows() region.Data {
	if r.Op == OpProbe { // a mark tells that subjects have moved
		return region.AggregateData
	}
	return call.Unless(r.Op == OpClose, region.RowData)
}

// Scope is an open snapshot of one region, as a caller may see it.
type Scope struct {
	rows.Snapshot
	Moves   Mark
	Session Session
	// IsFresh reports whether the snapshot meets the consistency level of a collection. It may be nil.
	IsFresh func(collection string) (bool, error)
	// Check reports whether a collection is a materialized query that has failed here or left something out. It may be nil.
	Check func(collection string) (incomplete bool, err error)

	points     rows.PointCursor // kept between pages, because a series cannot be searched for a block
	nextPoints RowsRequest      // the request that continues it
}

// Close implements rows.Snapshot.
func (s *Scope) Close() error {
	s.closePoints()
	return s.Snapshot.Close()
}

func (s *Scope) closePoints() {
	if s.points != nil {
		_ = s.points.Close() // it was only read
		s.points = nil
	}
}

// Read answers a request for a count or a page.
func (s *Scope) Read(ctx context.Context, r *RowsRequest) (reply RowsReply, err error) {
	if r.Op == opRenew {
		return reply, nil
	}
	incomplete := false
	if s.Check != nil {
		if incomplete, err = s.Check(r.Collection); err != nil {
			return reply, err
		}
	}
	reply, err = s.readRows(ctx, r)
	reply.Incomplete = incomplete
	return reply, err
}

func (s *Scope) readRows(ctx context.Context, r *RowsRequest) (reply RowsReply, err error) {
	c, ok := s.Collection(r.Collection)
	if !ok || c.Placement == nil {
		return reply, errcode.Fail(errcode.CollectionNotFound, "%q", r.Collection)
	}
	if s.IsFresh != nil {
		if fresh, err := s.IsFresh(c.Name); !fresh {
			return RowsReply{Stale: true}, err
		}
	}
	room := min(max(r.PageBytes, 1), maxPageBytes)
	switch {
	case r.Op == opCount:
		reply.Count, err = s.Count(c)
		return reply, err
	case r.Op == opSeries:
		return s.readPoints(c, *r.Series, room)
	case r.Op == opSearch:
		return s.search(ctx, c, r.Search, room)
	case r.Op != opScan:
		return reply, errcode.Fail(errcode.BadParameter, "the request for the rows of a region is of an unknown kind")
	case r.Index != nil:
		return s.readEntries(c, r, room)
	}
	cursor, err := s.Documents(c, r.Bounds)
	if err != nil {
		return reply, err
	}
	reply.fill(room, cursor.Next, func() item { return itemOf(cursor.Row()) })
	return reply, cmp.Or(cursor.Err(), cursor.Close())
}

func (reply *RowsReply) fill(room int, next func() bool, current func() item) {
	for reply.More = next(); reply.More && room > 0; reply.More = next() {
		i := current()
		reply.Items, room = append(reply.Items, i), room-i.size()
	}
}

func (s *Scope) readEntries(c *rows.Collection, r *RowsRequest, room int) (reply RowsReply, err error) {
	x, _ := union.MatchIndex(c, r.Index)
	if x == nil {
		return RowsReply{NoIndex: true}, nil
	}
	cursor, err := s.Entries(c, x, r.Bounds)
	if err != nil {
		return reply, err
	}
	reply.fill(room, cursor.Next, func() item { return item{Position: bytes.Clone(cursor.Entry()), Content: bytes.Clone(cursor.Key())} })
	return reply, cmp.Or(cursor.Err(), cursor.Close())
}

func (s *Scope) readPoints(c *rows.Collection, r seriesRange, room int) (reply RowsReply, err error) {
	if s.points == nil || s.nextPoints.Collection != c.Name || !reflect.DeepEqual(*s.nextPoints.Series, r) {
		if err := s.openPoints(c, r); err != nil {
			return reply, err
		}
	}
	for ; room > 0 && s.points.Next(); r.Skip++ {
		b := block{Keys: value.AppendJSON(nil, value.Array(s.points.Keys()...)), Times: append([]int64(nil), s.points.Times()...)}
		b.Values = convertColumns(s.points.Values(), math.Float64bits)
		reply.Blocks, room = append(reply.Blocks, b), room-len(b.Keys)-20*len(b.Times)*(1+len(b.Values))
	}
	s.nextPoints, reply.More, err = RowsRequest{Collection: c.Name, Series: &r}, room <= 0, s.points.Err()
	if !reply.More {
		s.closePoints()
	}
	return reply, err
}

func (s *Scope) openPoints(c *rows.Collection, r seriesRange) error {
	s.closePoints()
	q := rows.SeriesQuery{Keys: make([]*value.Value, len(r.Keys)), From: r.From, To: r.To}
	for i, text := range r.Keys {
		if text != "" {
			key, err := value.Parse([]byte(text), value.DefaultLimits)
			if err != nil {
				return err
			}
			q.Keys[i] = &key
		}
	}
	points, err := s.Series(c, q)
	if err != nil {
		return err
	}
	for s.points = points; r.Skip > 0 && points.Next(); {
		r.Skip--
	}
	return nil
}

func convertColumns[From, To any](columns [][]From, convert func(From) To) [][]To {
	out := make([][]To, len(columns))
	for i, column := range columns {
		for _, v := range column {
			out[i] = append(out[i], convert(v))
		}
	}
	return out
}
