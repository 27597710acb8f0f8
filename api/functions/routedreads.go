package functions

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/binding"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func hasCode(err error, code api.Code) bool { return err != nil && api.AsError(err).Code == code }

func isPlaced(c *rows.Collection) bool { return c.Placement != nil }

// readAcross runs a read of other scopes. A transaction may store whatever it reads, so it first reads as an outsider would. A member
// may read more, but the transaction then cannot write.
func (r *router) readAcross(writes bool, read func() error) error {
	_, err := r.span(true, read)
	if !hasCode(err, api.OutsideRegion) {
		return err
	}
	h := r.host
	r.restricted, r.readsRegions = cmp.Or(api.AsError(err).Region, r.firstRestrictedRegion()), true
	if r.restricted == "" { // the policy has just changed
		return err
	}
	if writes || r.written != "" {
		return r.checkStorable()
	}
	if h.call.Tx().HasWrites() {
		if r.isFree() && !r.MaySplit {
			return r.restartWith(restart{Scope: r.restricted, ForScan: true})
		}
		return r.checkStorable()
	}
	reached, err := r.span(false, read)
	if !hasCode(err, api.OutsideRegion) {
		r.readAsMember = withRegions(r.readAsMember, reached...)
		return err
	}
	switch name := api.AsError(err).Region; {
	case r.MaySplit && len(r.scanned) > 0:
		return r.restartWith(restart{Split: true})
	case r.isFree() && name != "":
		return r.restartWith(restart{Scope: name, ForScan: true})
	}
	return r.refuse(err)
}

// span runs a read with access to all scopes, and notes the regions that it has reached unless a policy has refused it.
func (r *router) span(asOutsider bool, read func() error) (reached []string, err error) {
	reached = r.host.service.Scopes.TrackReads(r.host.call, func() { err = r.scopes().Spanning(asOutsider, read) })
	if len(reached) > 0 && !hasCode(err, api.OutsideRegion) {
		r.reached = withRegions(r.reached, reached...)
		r.readsRegions = r.readsRegions || slices.ContainsFunc(reached, func(name string) bool { return name != r.here && hasResidency(name) })
	}
	return reached, err
}

// mayQuoteRows reports whether a query has failed on its data, which the message can show.
func mayQuoteRows(err error) bool {
	return err != nil && api.AsError(err).Status < http.StatusInternalServerError && !isScopeRefusal(api.AsError(err).Code) && !hasCode(err, api.WriteConflict)
}

// quotesOwnInput reports whether a query has failed on a key that it cannot have taken from a placed row, as db.insert or db.update can.
func quotesOwnInput(f api.QueryFootprint, err error) bool {
	if f.Body == nil || !hasCode(err, api.DuplicateKey) && !hasCode(err, api.DocumentNotFound) {
		return false
	}
	writes, mayRead := 0, countScans(f) > 0
	ast.WalkBlock(f.Body, func(op ast.Operation) bool {
		switch op.(type) {
		case *ast.Modify, *ast.Upsert:
			writes++
		case *ast.Traversal, *ast.PathSearch:
			mayRead = true
		}
		return true
	}, func(e ast.Expr) bool {
		_, isCall := e.(*ast.Call) // such as DOCUMENT
		mayRead = mayRead || isCall
		return true
	})
	return writes == 1 && !mayRead
}

// get answers db.get and kv.get for a row of another region.
func (r *router) get(p *region.Placement, m *binding.Method, collection, key string) ([]byte, error) {
	if m.Object == "kv" && !r.parent().IsKeyValue(collection) {
		return nil, api.Fail(api.CollectionType, "%s is no key-value collection", errcode.Quote(collection))
	}
	r.readsRegions = r.readsRegions || p.Shards == 0
	var doc api.Document
	var found bool
	err := r.readAcross(false, func() (err error) {
		doc, found, err = r.scopes().Get(r.host.ctx, collection, key)
		return err
	})
	if !found {
		return []byte("null"), err
	}
	if m.Object != "kv" {
		return doc.AppendServed(nil), nil
	}
	content, err := doc.Value()
	stored, _ := content.Get("value")
	return value.AppendJSON(nil, stored), err
}

// routedQuery runs a query over all scopes, unless the transaction must begin again for it.
func (h *functionHost) routedQuery(q *api.QueryRequest) (b api.Batch, err error) {
	r := h.router
	if r == nil && !h.trigger.IsNull() && h.call.Fabric.Scope.Region == "" { // the policies also hold until all locations are upgraded
		err = h.service.Scopes.OfTx(h.call).Spanning(true, func() (err error) {
			b, err = h.atomicQuery(q)
			return err
		})
		return b, err
	}
	if r == nil {
		return h.atomicQuery(q)
	}
	f := r.scopes().Footprint(h.ctx, q)
	if err := r.beforeQuery(f); err != nil {
		return api.Batch{}, err
	}
	if r.Confined {
		if err := r.checkSplit(q.Text, f); err != nil {
			return api.Batch{}, err
		}
		return h.atomicQuery(q)
	}
	reached := h.service.Scopes.TrackReads(h.call, func() { b, err = r.runQuery(q, f) })
	if len(b.Rows) > 0 || mayQuoteRows(err) && !quotesOwnInput(f, err) {
		r.readsHere = r.readsHere || f.Home == r.here || slices.Contains(reached, r.here) ||
			slices.ContainsFunc(slices.Concat(f.Reads, f.Writes), func(c *rows.Collection) bool { return isPlaced(c) && r.stores(c.Placement) })
	}
	wrote, refused := r.scopes().QueryWrites()
	if r.stopped() != nil || len(f.Writes) == 0 {
		return b, err
	}
	target := f.Writes[0]
	if wrote {
		r.written = target.Name
	}
	if refused != "" && refused != r.here {
		err = r.write(refused, target.Name, target.Placement)
	}
	return b, err
}

// beforeQuery takes the transaction to a scope in which a query can run.
func (r *router) beforeQuery(f api.QueryFootprint) error {
	if r.Confined {
		all := slices.Concat(f.Reads, f.Writes)
		if i := slices.IndexFunc(all, isPlaced); i >= 0 {
			return r.skipUnlessStored(all[i].Placement)
		} else if len(f.Writes) > 0 {
			return r.runOnceIfPlain()
		}
		return nil
	}
	if len(f.Writes) == 0 {
		if f.Home != "" && r.isFree() {
			return r.restartWith(restart{Scope: f.Home})
		}
		return nil
	}
	for _, c := range f.Writes {
		target, err := "", error(nil)
		switch p := c.Placement; {
		case p == nil:
		case r.stores(p): // the rows that it writes decide
			r.queryTarget = c
			continue
		case f.Home != "" && p.Includes(f.Home):
			target = f.Home
		default:
			target, err = r.anyRegion(p)
		}
		if err != nil {
			return err
		}
		if err := r.write(target, c.Name, c.Placement); err != nil {
			return err
		}
	}
	return r.checkStorable()
}

func (r *router) runQuery(q *api.QueryRequest, f api.QueryFootprint) (b api.Batch, err error) {
	h := r.host
	run := func() (err error) {
		r.scopes().QueryWrites() // forgets a run that was rolled back
		b, err = h.atomicQuery(q)
		return err
	}
	if r.here != "" && (f.Home == r.here || r.RegionalQueries && r.here == r.EventRegion) {
		if err := run(); !hasCode(err, api.WrongScope) { // otherwise it has followed a reference to another region
			return b, err
		}
	}
	onlyPlaced := len(f.Reads) > 0 && len(f.Writes) == 0
	for _, c := range f.Reads {
		if onlyPlaced = onlyPlaced && isPlaced(c); !isPlaced(c) {
			continue
		}
		r.readsRegions = r.readsRegions || c.Placement.Shards == 0
		if f.Home == "" && !slices.Contains(r.scanned, c) {
			r.scanned = append(r.scanned, c)
		}
	}
	err = r.readAcross(len(f.Writes) > 0, func() (err error) {
		if r.here == "" && onlyPlaced { // it reads nothing of the transaction
			if b, err = r.scopes().Gather(h.ctx, q); !hasCode(err, api.WrongScope) {
				return err
			}
		}
		return run()
	})
	return b, err
}

// firstRestrictedRegion stands in for the region of a refusal that concerns several.
func (r *router) firstRestrictedRegion() string {
	for _, info := range r.host.service.Scopes.Resolver(r.parent()).Regions {
		if info.Name != r.here && !info.Releases(region.RowData) {
			return info.Name
		}
	}
	return r.here
}
