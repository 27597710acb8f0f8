package api

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"math"
	"strconv"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric/points"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Lists and counts ask each region by itself. Where a data subject can move in between, they read as queries do, which see it once.

// movingRegions returns the regions of the collection if its rows can move between them.
func (p *PlacedRows) movingRegions() []string {
	names, _ := p.Regions() // the caller has reported the error
	if len(names) < 2 || p.definition.Stream != nil || p.Placement.ShardBy != "" {
		return nil
	}
	return names
}

// liftPointRules prepares a read of a time series by a caller who sees only some points or fields of it, which a guarded snapshot
// refuses. The call has all rights until restore is called, and must apply rights to each point. That is nil for any other caller.
func (p *PlacedRows) liftPointRules() (rights *policy.Rights, restore func()) {
	c, declared := p.call, p.definition.Series
	if declared == nil || !c.isRestricted(p.Name) || guard.SelectsWholeSeries(c.Rights.Collection(p.Name), declared.Keys) {
		return nil, func() {}
	}
	rights, inFunction := c.Rights, c.InFunction
	c.Rights, c.InFunction = nil, true // members give a function without roles all rights
	return rights, func() { c.Rights, c.InFunction = rights, inFunction }
}

// ConfirmCount returns sum, the total of the regions' counts, or a new count if subjects have ever moved between those. With a
// group it counts the key-values of that group.
func (p *PlacedRows) ConfirmCount(ctx context.Context, sum int64, group string) (int64, error) {
	s, c, names, moved := p.scopes.service, p.call, p.movingRegions(), false
	if names == nil {
		return sum, nil
	}
	coordinator, err := regionQueries{s, c}.coordinator(0)
	if c.work.Wait(ctx, func() { moved = coordinator.Probe(ctx, names) }); err != nil || !moved {
		return sum, err
	}
	r := &QueryRequest{Text: "RETURN LENGTH(@@rows)", Bind: value.Object().With("@rows", value.String(p.Name)), export: true}
	if group != "" {
		r.Text = "FOR d IN @@rows FILTER TO_STRING(d." + groupField + ") == @group COLLECT WITH COUNT INTO n RETURN n"
		r.Bind = r.Bind.With("group", value.String(group))
	}
	_, restore := p.liftPointRules() // the regions refuse to count for a caller who lacks some points
	defer restore()
	b, err := s.Query(ctx, c, r)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(b.Rows), 10, 64)
}

const (
	// A listing of up to shortListingRows reads only the regions that it reaches, and keeps up to shortListingBytes of rows.
	shortListingRows  = 2000
	shortListingBytes = 8 << 20
)

// unionListing is the source of a Listing over several regions.
type unionListing struct {
	*union.Snapshot
	reader     *scopequery.Union
	collection *rows.Collection
	points     *points.Text   // nil unless it is a time series
	rights     *policy.Rights // see liftPointRules
	regions    []string       // in the order of the page
	kept       []Document     // the whole page, unless nil
}

// ListAll reads a page from snapshots of all regions, which are given in the order of the page. It returns nil if no subject can move.
func (p *PlacedRows) ListAll(ctx context.Context, regions []string, page Page) (*Listing, error) {
	if p.movingRegions() == nil {
		return nil, nil
	}
	s, c := p.scopes.service, p.call
	if err := c.reach(p.Name, false); err != nil {
		return nil, err
	}
	if p.Keyless && page.After != "" {
		return nil, keylessAfterError()
	}
	pointRules, restore := p.liftPointRules()
	defer restore()
	for attempt := 0; ; attempt++ {
		held, untrack := holdQuery(s, c)
		reader := regionQueries{s, c}.union()
		untrack()
		snapshot, err := reader.Extend(ctx, func() (rows.Snapshot, error) { return guard.Store(s.states.of(c).store, c.Rights).Snapshot(ctx) })
		if err != nil {
			return nil, AsError(err)
		}
		all := &unionListing{Snapshot: snapshot, reader: reader, regions: regions}
		if p.definition.Series != nil {
			all.points = points.NewText(p.definition.Series)
		}
		l := &Listing{held: held, regions: all, collection: p.Name, page: page, checkCopy: s.oldCopies.checker(c.Fabric)}
		if pointRules != nil {
			all.rights, err = pointRules.Current() // memberships are never older than the snapshot
		}
		if err == nil {
			err = cmp.Or(all.open(ctx, l), all.Settle(ctx))
		}
		if err == nil {
			reader.OnConfirm() // the regions say whether they have late rows
			return l, nil
		}
		if l.Close(); hasCode(err, SubjectMoving) {
			err = reader.AwaitMoves(ctx, attempt)
		}
		if err != nil {
			return nil, listingError(ctx, page, AsError(err))
		}
	}
}

func (p Page) isShort() bool { return p.Limit >= 0 && p.Limit <= shortListingRows }

// listingError reports a silent region as a timeout. Clients repeat a short read after 503, and would wait for the whole deadline each time.
func listingError(ctx context.Context, page Page, e *Error) *Error {
	if e.Region == "" || e.Code != DeadlineExceeded && (e.Code != RegionUnreachable || ctx.Err() == nil || !page.isShort()) {
		return e
	}
	timeout := Fail(DeadlineExceeded, "the request was waiting for region %q", e.Region)
	timeout.Region = e.Region
	return timeout
}

// open takes all snapshots that the page needs, because no error can be sent once the reply has begun.
func (u *unionListing) open(ctx context.Context, l *Listing) error {
	var exists bool
	if u.collection, exists = u.Collection(l.collection); !exists {
		return Fail(CollectionNotFound, "%s", quote(l.collection))
	}
	if !l.page.isShort() {
		var all io.Closer
		var err error
		if u.points != nil {
			all, err = u.Series(u.collection, allPoints())
		} else {
			all, err = u.Documents(u.collection, rows.Bounds{})
		}
		if err != nil {
			return err
		}
		return all.Close()
	}
	kept, size := []Document{}, 0
	err := l.Each(ctx, func(d *Document) error {
		if size += len(d.Text); size <= shortListingBytes {
			d.Text = bytes.Clone(d.Text)
			kept = append(kept, *d)
		}
		return nil
	})
	if size <= shortListingBytes {
		u.kept, l.page.Offset = kept, 0
	}
	return err
}

func (u *unionListing) walk(page Page, visit func(Document) bool) error {
	more, b := true, rows.Bounds{Reverse: page.Descending}
	for _, d := range u.kept {
		more = more && visit(d)
	}
	if u.points != nil && u.kept == nil {
		return u.walkPoints(visit)
	}
	if page.After != "" && page.Descending {
		b.Upper = []byte(page.After)
	} else if page.After != "" {
		b.Lower = []byte(page.After + "\x00")
	}
	for i := 0; more && u.kept == nil && i < len(u.regions); i++ {
		cursor, err := u.DocumentsIn(u.regions[i], u.collection, b)
		if err != nil {
			return err
		}
		for more && cursor.Next() {
			more = visit(documentOf(u.collection.Name, cursor.Row()))
		}
		if err := cmp.Or(cursor.Err(), cursor.Close()); err != nil {
			return err
		}
	}
	return nil
}

func allPoints() rows.SeriesQuery { return rows.SeriesQuery{From: math.MinInt64, To: math.MaxInt64} }

func (u *unionListing) walkPoints(visit func(Document) bool) error {
	var text []byte
	for i, more := 0, true; more && i < len(u.regions); i++ {
		cursor, err := u.SeriesIn(u.regions[i], u.collection, allPoints())
		if err != nil {
			return err
		}
		for more && cursor.Next() {
			for point := 0; more && point < len(cursor.Times()); point++ {
				text = u.points.Append(text[:0], cursor.Keys(), cursor.Times(), cursor.Values(), point)
				d := Document{Collection: u.collection.Name, Text: text}
				more = !filterDocument(u.rights, &d) || visit(d)
			}
		}
		if err := cmp.Or(cursor.Err(), cursor.Close()); err != nil {
			return err
		}
	}
	return nil
}
