package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/rows"
)

// TxScopes gives a transaction of RunTx access to the scopes other than its own.
type TxScopes struct {
	service *Service
	call    *Call
}

// OfTx returns the scopes as the call's open transaction sees them.
func (s *Scopes) OfTx(c *Call) TxScopes { return TxScopes{s.service, c} }

// QueryFootprint is what the text of a query tells about its scopes.
type QueryFootprint struct {
	Reads, Writes []*rows.Collection
	Home          string // the only region that it concerns, if that is known
	Body          *ast.Block
}

// Footprint analyses a query, and notes in r which regions it need not scan. The result is empty for a faulty one, which reports its error when it runs.
func (t TxScopes) Footprint(ctx context.Context, r *QueryRequest) (f QueryFootprint) {
	parent := *t.service.Scopes.Parent(t.call)
	parent.joined = nil
	request := t.service.asked(&parent, r, parent.reach)
	definitions, err := request.Store.Snapshot(ctx)
	if err != nil {
		return f
	}
	defer func() { _ = definitions.Close() }() // it was only read
	checked, err := request.Check(ctx, definitions)
	if err != nil {
		return f
	}
	f.Reads, f.Writes, f.Body = checked.Reads, checked.Writes, checked.Query.Body
	if route, err := (regionQueries{t.service, &parent}).route(ctx, request, false); route != nil {
		if f.Home, r.scanned = route.Home, route.Scanned; f.Home != "" && len(f.Writes) == 0 && len(f.Reads) == 1 {
			r.scanned = map[string][]string{f.Reads[0].Name: {f.Home}}
		}
	} else if err != nil && AsError(err).Code == OutsideRegion {
		f.Home = AsError(err).Region
	}
	return f
}

// nowhere is the name of no location, and so outside every region.
const nowhere = "*"

// Spanning runs read with access to all scopes. With asOutsider it gets only what the policies let leave the other regions.
func (t TxScopes) Spanning(asOutsider bool, read func() error) error {
	c := t.call
	spans, via := c.spansScopes, c.via
	defer func() { c.spansScopes, c.via = spans, via }()
	if c.spansScopes = true; asOutsider {
		c.via = nowhere
	}
	return read()
}

// Gather runs a query beside the transaction, so that the regions filter and aggregate their own rows. It returns the first batch.
func (t TxScopes) Gather(ctx context.Context, r *QueryRequest) (Batch, error) {
	c := t.call
	open, key := c.joined, c.Idempotency
	defer func() { c.joined, c.Idempotency = open, key }()
	c.joined, c.Idempotency = nil, ""
	b, err := t.service.Query(ctx, c, r)
	if err == nil && b.More {
		_ = t.service.DropCursor(ctx, c, b.ID) // it expires otherwise
	}
	return b, err
}

// Get reads a document of a placed collection in any scope.
func (t TxScopes) Get(ctx context.Context, collection, key string) (Document, bool, error) {
	c := t.call
	if err := t.CheckRight(collection, false); err != nil {
		return Document{}, false, err
	}
	all := t.service.Scopes.Union(ctx, c, c.joined.view())
	defer all.Release()
	in, ok := all.Collection(collection)
	if !ok {
		return Document{}, false, Fail(CollectionNotFound, "%s", quote(collection))
	}
	row, found, err := findRow(all, in, key)
	if err = cmp.Or(err, all.Settle(ctx)); err != nil || !found {
		return Document{}, false, orNil(err)
	}
	row.Text = append([]byte(nil), row.Text...) // it outlives the snapshot
	return documentOf(collection, &row), true, nil
}

// CheckRight refuses a collection that the caller may not read, or write.
func (t TxScopes) CheckRight(collection string, write bool) error {
	parent := *t.service.Scopes.Parent(t.call)
	parent.joined = nil
	return parent.reach(collection, write)
}

// QueryWrites reports whether queries have written rows since it was last called, and the region of the first row that they could not
// write, because it belongs there.
func (t TxScopes) QueryWrites() (wrote bool, refused string) {
	j := t.call.joined
	wrote, refused = j.queryWrote, j.refusedRegion
	j.queryWrote, j.refusedRegion = false, ""
	return wrote, refused
}

func (j *joined) noteQueryWrite(err error) {
	if err == nil {
		j.queryWrote = true
	} else if isTransactionTooLarge(err) {
		j.overflow = err
	} else if e := AsError(err); e.Code == WrongScope {
		j.refusedRegion = cmp.Or(j.refusedRegion, e.Region)
	}
}

// ScanOnly keeps the scans of a placed collection to some regions, if the query runs in a transaction.
//
// Deprecated: Nothing uses it any more.
func (r *QueryRequest) ScanOnly(collection string, regions []string) {
	r.scanned = map[string][]string{collection: regions}
}
