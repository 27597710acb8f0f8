package spread

import (
	"bytes"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// A geo-partitioned collection stores each row in one region, such as eu or us, which only certain locations hold. A bulk request may mix
// rows of several regions, but no transaction spans two. So this file splits it into one subrequest (Part) per region, and merges the
// replies in the original order.

// Item is the outcome of one item of a bulk request.
type Item struct {
	Text []byte // its element of the reply
	Err  *errcode.Error
}

func failedItem(err error) Item {
	e := *errcode.From(err)
	e.Index = -1
	return Item{Text: e.AppendItem(nil), Err: &e}
}

// split groups the items by region and keeps their order. The parts depend only on the items, so a repeated request has the same
// parts, and each region recognises its idempotency key. An item without a region gets its error as its outcome.
func split(r Request, items []value.Value, locate Locator) (parts []Part, outcomes []Item) {
	outcomes = make([]Item, len(items))
	byRegion := map[string]int{}
	for i, item := range items {
		name, err := locate(item)
		if err != nil {
			outcomes[i] = failedItem(err)
			continue
		}
		at, known := byRegion[name]
		if !known {
			at, r.Body = len(parts), []byte{'['}
			byRegion[name], parts = at, append(parts, Part{Region: name, Request: r})
		}
		p := &parts[at]
		p.positions, p.Request.Body = append(p.positions, i), append(value.AppendJSON(p.Request.Body, item), ',')
	}
	for i := range parts {
		body := parts[i].Request.Body
		body[len(body)-1] = ']'
	}
	return parts, outcomes
}

// splitAll is like split, but fails the whole request if an item has no region.
func splitAll(r Request, items []value.Value, locate Locator) ([]Part, error) {
	parts, outcomes := split(r, items, locate)
	if i := slices.IndexFunc(outcomes, func(item Item) bool { return item.Err != nil }); i >= 0 {
		outcomes[i].Err.Index = i
		return nil, outcomes[i].Err
	}
	return parts, nil
}

// merge puts the items of a part's reply at their original positions. If the whole part failed, merge assigns its error to each
// of its items, and returns it.
func (p *Part) merge(outcomes []Item) *errcode.Error {
	elements, ok := p.elements()
	if !ok || len(elements) != len(p.positions) {
		e := p.failure()
		if e == nil {
			e = p.malformed()
		}
		failed := failedItem(e)
		for _, at := range p.positions {
			outcomes[at] = failed
		}
		return e
	}
	for i, at := range p.positions {
		outcomes[at].Text = elements[i]
		if bytes.HasPrefix(elements[i], []byte(`{"error":true,`)) { // in a document, _id comes before a field named error
			outcomes[at].Err = p.decodeError(elements[i])
		}
	}
	return nil
}

// WriteEach writes items that succeed or fail independently. It returns an error only if every region failed as a whole, for the same reason.
func (c *Collection) WriteEach(ctx context.Context, r Request, items []value.Value, locate Locator) ([]Item, error) {
	parts, outcomes := split(r.withParameter("silent", ""), items, locate) // turns silent off, because merge needs a reply for each item
	c.Send(ctx, parts)
	var failures []*errcode.Error
	for i := range parts {
		if e := parts[i].merge(outcomes); e != nil {
			failures = append(failures, e)
		}
	}
	if len(parts) > 0 && len(failures) == len(parts) && !slices.ContainsFunc(failures, func(e *errcode.Error) bool { return e.Code != failures[0].Code }) {
		return nil, pickError(failures)
	}
	return outcomes, nil
}

// WriteAtomically writes all items or none. They must all belong to one region.
func (c *Collection) WriteAtomically(ctx context.Context, r Request, items []value.Value, locate Locator) ([]Item, error) {
	parts, err := splitAll(r.withParameter("silent", ""), items, locate)
	if len(parts) == 0 {
		return nil, err
	}
	if len(parts) > 1 {
		e := errcode.Fail(errcode.WrongScope, "a transaction writes one region, and these rows belong to %s and %s", parts[0].Region, parts[1].Region)
		e.Index = parts[1].positions[0]
		return nil, e.WithHelp("Send one request for each region, or leave out `transaction=all` or `complete=true`.")
	}
	c.Send(ctx, parts)
	outcomes := make([]Item, len(items))
	if e := parts[0].merge(outcomes); e != nil {
		return nil, e
	}
	return outcomes, nil
}

// WriteByRegion writes items with one transaction per region. It is for operations whose replies have no per-item errors.
func (c *Collection) WriteByRegion(ctx context.Context, r Request, items []value.Value, locate Locator) ([]Part, error) {
	parts, err := splitAll(r, items, locate)
	if err != nil {
		return nil, err
	}
	for i := range parts {
		if err := c.Admit(parts[i].Region); err != nil { // the region's policy must let this location handle its rows
			return nil, err
		}
	}
	c.Send(ctx, parts)
	return parts, combinedError(parts)
}

// InOrder returns the elements of the parts' replies in the order of the request's items.
func InOrder(parts []Part) ([]Item, error) {
	count := 0
	for i := range parts {
		count += len(parts[i].positions)
	}
	outcomes := make([]Item, count)
	for i := range parts {
		if e := parts[i].merge(outcomes); e != nil {
			return nil, e
		}
	}
	return outcomes, nil
}

// ReadEach reads documents by key. It fails if any region fails, because clients would mistake a failed item for a missing document.
func (c *Collection) ReadEach(ctx context.Context, r Request, keys []value.Value, locate Locator) ([]Item, error) {
	parts, outcomes := split(r, keys, locate)
	c.Send(ctx, parts)
	for i := range parts {
		if e := parts[i].merge(outcomes); e != nil {
			return nil, e
		}
	}
	return outcomes, nil
}

// ReadFound is like ReadEach, for an operation whose reply omits missing keys. A key that names no region fails the request,
// because the row may exist under a key with a region prefix, such as eu:ana for ana.
func (c *Collection) ReadFound(ctx context.Context, r Request, keys []value.Value, locate Locator) ([]Item, error) {
	parts, err := splitAll(r, keys, locate)
	if err != nil {
		return nil, err
	}
	c.Send(ctx, parts)
	byKey := make(map[string][]byte, len(keys))
	for i := range parts {
		rows, err := parts[i].rows()
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			byKey[keyOf(row)] = row
		}
	}
	var found []Item
	for _, key := range keys {
		if row := byKey[key.Str()]; row != nil {
			found = append(found, Item{Text: row})
		}
	}
	return found, nil
}

// AppendItems appends the items as a JSON array.
func AppendItems(dst []byte, items []Item) []byte {
	dst = append(dst, '[')
	for i := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, items[i].Text...)
	}
	return append(dst, ']')
}
