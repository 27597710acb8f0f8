package query

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

const (
	// LeaseTTL is how long a member keeps the snapshot of a reader that has gone silent.
	LeaseTTL      = time.Minute
	renewInterval = LeaseTTL / 6

	firstPageBytes = 32 << 10
	scanPageBytes  = 512 << 10
	// readsBeforeCopy is how many searches of a collection or index go to the member before the reader begins to copy it.
	readsBeforeCopy = 4
	// maxCopyBytes bounds those copies for all regions of one reader.
	maxCopyBytes = 64 << 20
)

// remoteSnapshot reads a snapshot that another machine keeps.
type remoteSnapshot struct {
	rows.Snapshot           // the reader's own, for definitions
	rows.Searcher           // the same, for views and analyzers
	set                     *scopeSet
	region, location, lease string
	end                     context.CancelFunc
	mu                      sync.Mutex // guards copies
	copies                  map[[2]string]*rowCopy
	hitDocuments            sync.Map     // by collection, the documents of its latest search: a map[string]item
	scattered               atomic.Int32 // the goroutines of Scatter that read it; they have no processor turn to give up
}

// rowCopy is the beginning of a collection or index. It grows by a page with each search that it cannot answer, so that a join
// needs a round trip for each page, not for each row.
type rowCopy struct {
	items    []item
	complete bool
	misses   int
}

// callRows sends a request to a region, at any member if location is empty.
func (c *Coordinator) callRows(ctx context.Context, location, name string, r RowsRequest) (RowsReply, error) {
	return RowsCall.SendAt(ctx, c.Directory, location, c.ref(name), r)
}

func (r *remoteSnapshot) call(request RowsRequest) (RowsReply, error) {
	u := r.set.Union
	if r.scattered.Load() == 0 {
		defer u.idle()()
	}
	request.Caller, request.Lease = u.Caller(), r.lease
	ctx, cancel := context.WithTimeout(u.context(), LeaseTTL) // an export has no deadline
	defer cancel()
	reply, err := u.callRows(ctx, r.location, r.region, request)
	switch {
	case err != nil:
		return reply, u.clientError(u.context(), r.region, nil, err)
	case reply.NoIndex && request.Search != nil:
		return reply, &union.IndexError{Collection: request.Collection, Index: request.Search.Index}
	case reply.NoIndex:
		return reply, &union.IndexError{Collection: request.Collection, Index: request.Index.Name}
	case reply.Stale:
		return reply, u.staleError(request.Collection)
	case reply.Incomplete:
		if err := u.warnIncomplete(request.Collection); err != nil {
			return RowsReply{}, err
		}
	}
	return reply, nil
}

// keepLease renews the lease until open ends, because a long scan may reach this region late. Then it frees the snapshot.
func (r *remoteSnapshot) keepLease(open context.Context) {
	for op := opRenew; op == opRenew; {
		if env.Sleep(open, r.set.Clock, renewInterval) != nil {
			op = OpClose
		}
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		_, _ = r.set.callRows(ctx, r.location, r.region, RowsRequest{Op: op, Caller: r.set.Caller(), Lease: r.lease}) // otherwise the lease expires
		cancel()
	}
}

// Close implements rows.Snapshot. It does not wait for the member.
func (r *remoteSnapshot) Close() error {
	r.set.remotes.CompareAndDelete(r.region, r)
	r.end()
	return nil
}

// Split implements rows.Statistics. A remote scan is not worth splitting.
func (*remoteSnapshot) Split(*rows.Collection, int) ([][]byte, error) { return nil, nil }

// Count implements rows.Statistics.
func (r *remoteSnapshot) Count(c *rows.Collection) (int64, error) {
	reply, err := r.call(RowsRequest{Op: opCount, Collection: c.Name})
	return reply.Count, err
}

// Get implements rows.Reader.
func (r *remoteSnapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	if row, found := r.hitDocument(c, key); found {
		return row, true, nil
	}
	cursor := r.scan(c, nil, rows.Bounds{Lower: []byte(key), Upper: []byte(key + "\x00")}, true)
	if !cursor.Next() {
		return rows.Row{}, false, cursor.err
	}
	return *cursor.Row(), true, nil
}

// Documents implements rows.Reader.
func (r *remoteSnapshot) Documents(c *rows.Collection, b rows.Bounds) (rows.Cursor, error) {
	return r.scan(c, nil, b, false), nil
}

// Entries implements rows.Reader.
func (r *remoteSnapshot) Entries(c *rows.Collection, x *rows.Index, b rows.Bounds) (rows.EntryCursor, error) {
	return r.scan(c, x, b, false), nil
}

func (r *remoteSnapshot) scan(c *rows.Collection, x *rows.Index, b rows.Bounds, byKey bool) *remoteCursor {
	cursor := &remoteCursor{from: r, collection: c, request: RowsRequest{Op: opScan, Collection: c.Name, Index: x, Bounds: b, PageBytes: firstPageBytes}}
	secret := ""
	isListing := !byKey && x == nil && r.set.text == "" // its range comes from the client, not from rows
	if !isListing && (b.Lower != nil || b.Upper != nil) {
		secret = r.set.secretFrom(r.location)
	}
	known, err := r.copyFor(cursor.request, secret != "")
	switch {
	case err != nil:
		cursor.err = err
	case known.covers(b):
		cursor.items, cursor.backwards = known.within(b), b.Reverse
	case secret != "":
		cursor.err = r.secretError(secret, c)
	default:
		cursor.more = true
	}
	return cursor
}

func (r *remoteSnapshot) secretError(secret string, c *rows.Collection) error {
	return errcode.Fail(errcode.OutsideRegion, "searching %s in region %s could send it values of region %s, and its rows there cannot be fetched whole", c.Name, r.region, secret).
		WithHelp("Select its rows in a query of their own, and pass them as a parameter.")
}

// copyFor returns the copy of what a request searches. With whole it is completed if it fits, because the bounds may not be sent.
func (r *remoteSnapshot) copyFor(request RowsRequest, whole bool) (rowCopy, error) {
	name := [2]string{request.Collection}
	if request.Index != nil {
		name[1] = request.Index.Name
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.copies[name]
	if c == nil {
		c = &rowCopy{}
		r.copies[name] = c
	}
	if c.covers(request.Bounds) {
		return *c, nil
	}
	c.misses++
	for more := whole || c.misses > readsBeforeCopy; more && !c.complete && r.set.copied.Load() < maxCopyBytes; more = whole {
		have := len(c.items)
		request.Bounds, request.PageBytes = after(rows.Bounds{}, c.items), scanPageBytes
		r.mu.Unlock() // a goroutine that waits for the lock keeps its processor turn, which the call needs back
		reply, err := r.call(request)
		r.mu.Lock()
		if err != nil {
			return rowCopy{}, err
		}
		if len(c.items) == have {
			c.items, c.complete = append(c.items, reply.Items...), !reply.More
			for i := range reply.Items {
				r.set.copied.Add(int64(reply.Items[i].size()))
			}
		}
	}
	return *c, nil
}

func (c *rowCopy) covers(b rows.Bounds) bool {
	return c.complete || b.Upper != nil && len(c.items) > 0 && bytes.Compare(b.Upper, c.items[len(c.items)-1].Position) <= 0
}

func (c *rowCopy) within(b rows.Bounds) []item {
	search := func(items []item, bound []byte) int {
		at, _ := slices.BinarySearchFunc(items, bound, func(i item, bound []byte) int { return bytes.Compare(i.Position, bound) })
		return at
	}
	items := c.items[search(c.items, b.Lower):]
	if b.Upper != nil {
		items = items[:search(items, b.Upper)]
	}
	return items
}

// after returns what is left of a range when some items have been read.
func after(b rows.Bounds, read []item) rows.Bounds {
	switch last := len(read) - 1; {
	case last < 0:
	case b.Reverse:
		b.Upper = read[last].Position
	default:
		b.Lower = append(slices.Clip(read[last].Position), 0)
	}
	return b
}

// remoteCursor pages through documents or index entries.
type remoteCursor struct {
	from            *remoteSnapshot
	collection      *rows.Collection
	request         RowsRequest // for the next page
	items           []item
	more, backwards bool
	current         rows.Row // of an index: Key is the entry, and Text the key
	err             error
}

// Next implements rows.Cursor.
func (c *remoteCursor) Next() bool {
	if len(c.items) == 0 && c.more {
		reply, err := c.from.call(c.request)
		c.items, c.more, c.err = reply.Items, reply.More, err
		c.request.Bounds, c.request.PageBytes = after(c.request.Bounds, c.items), min(4*c.request.PageBytes, scanPageBytes)
	}
	switch last := len(c.items) - 1; {
	case last < 0:
		return false
	case c.backwards:
		c.current, c.items = c.items[last].row(c.collection), c.items[:last]
	default:
		c.current, c.items = c.items[0].row(c.collection), c.items[1:]
	}
	return true
}

// Row implements rows.Cursor.
func (c *remoteCursor) Row() *rows.Row { return &c.current }

// Entry implements rows.EntryCursor.
func (c *remoteCursor) Entry() []byte { return c.current.Key }

// Key implements rows.EntryCursor.
func (c *remoteCursor) Key() []byte { return c.current.Text }

// Err implements rows.Cursor.
func (c *remoteCursor) Err() error { return c.err }

// Close implements rows.Cursor.
func (*remoteCursor) Close() error { return nil }

// Rollups implements rows.Points. It makes the caller read the points.
func (*remoteSnapshot) Rollups(*rows.Collection, rows.SeriesQuery, int64) (rows.RollupCursor, bool, error) {
	return nil, false, nil
}

// Series implements rows.Points.
func (r *remoteSnapshot) Series(c *rows.Collection, q rows.SeriesQuery) (rows.PointCursor, error) {
	wanted := &seriesRange{Keys: make([]string, len(q.Keys)), From: math.MinInt64, To: math.MaxInt64}
	if r.set.secretFrom(r.location) == "" { // otherwise the points are selected here
		wanted.From, wanted.To = q.From, q.To
		for i, key := range q.Keys {
			if key != nil {
				wanted.Keys[i] = string(value.AppendJSON(nil, *key))
			}
		}
	}
	request := RowsRequest{Op: opSeries, Collection: c.Name, Series: wanted, PageBytes: scanPageBytes}
	return &remotePoints{remoteCursor: remoteCursor{from: r, request: request, more: true}, query: q}, nil
}

// remotePoints pages through a time series.
type remotePoints struct {
	remoteCursor
	query  rows.SeriesQuery
	blocks []block
	keys   []value.Value
	times  []int64
	values [][]float64
}

// Next implements rows.PointCursor.
func (p *remotePoints) Next() bool {
	for len(p.blocks) > 0 || p.more {
		if len(p.blocks) == 0 {
			reply, err := p.from.call(p.request)
			p.blocks, p.more, p.err = reply.Blocks, reply.More, err
			p.request.Series.Skip += len(p.blocks)
			continue
		}
		b := p.blocks[0]
		if p.blocks = p.blocks[1:]; p.load(b) {
			return true
		}
	}
	return false
}

// load makes the wanted points of a block current, and reports whether it has any.
func (p *remotePoints) load(b block) bool {
	p.keys = value.Lazy(b.Keys).Items()
	for i, key := range p.query.Keys {
		if key != nil && !value.Equal(*key, p.keys[i]) {
			return false
		}
	}
	from, _ := slices.BinarySearch(b.Times, p.query.From)
	to, _ := slices.BinarySearch(b.Times, p.query.To)
	if from >= to {
		return false
	}
	for i := range b.Values {
		b.Values[i] = b.Values[i][from:to]
	}
	p.times, p.values = b.Times[from:to], convertColumns(b.Values, math.Float64frombits)
	return true
}

// Keys implements rows.PointCursor.
func (p *remotePoints) Keys() []value.Value { return p.keys }

// Times implements rows.PointCursor.
func (p *remotePoints) Times() []int64 { return p.times }

// Values implements rows.PointCursor.
func (p *remotePoints) Values() [][]float64 { return p.values }
