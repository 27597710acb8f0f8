package command

import (
	"bytes"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
)

// A page ends with the row that reaches one of these bounds. Points and messages have no key after which a second page could begin,
// so their page may be as large as any reply.
const (
	maxPageRows         = 10_000
	maxPageBytes        = 4 << 20
	maxKeylessPageBytes = locationroute.MaxReply
)

// Range selects rows by the order of their keys. A negative Limit means all.
type Range = api.Page

// Detail says what the caller needs of each row. The rest may be missing.
type Detail uint8

// The details of a List.
const (
	WholeRows Detail = iota
	WithoutRevisions
	KeysOnly
)

// List returns the first page of a range of rows. The pages share no snapshot, but a document that exists all the time is on exactly one.
// A range of points or messages must fit on one page, because a concurrent write would shift the next.
type List struct {
	Collection string
	KeyValue   bool // the collection must hold key-values
	Detail     Detail
	Range
}

// Page is the result of List.
type Page struct {
	Rows []api.Document
	More bool // the range goes on; see List.Next
}

// Next returns the command for the rest of the range, after a page that has rows.
func (l List) Next(p Page) List {
	if l.Limit > 0 {
		l.Limit -= len(p.Rows)
	}
	l.After, l.Offset = p.Rows[len(p.Rows)-1].Key, 0
	return l
}

// Name implements Command.
func (List) Name() string { return "list" }

// Address implements Command.
func (l List) Address() Address {
	switch {
	case !l.KeyValue:
		return collectionAddress("exportCollection", l.Collection)
	case l.Detail == KeysOnly:
		return collectionAddress("listKeysOfValues", l.Collection)
	}
	return collectionAddress("getValues", l.Collection)
}

// Open returns the whole range from one snapshot of the call's fabric.
func (l List) Open(ctx context.Context, s *api.Service, c *api.Call) (*api.Listing, error) {
	if l.KeyValue {
		return s.KVPage(ctx, c, l.Collection, l.Range)
	}
	return s.List(ctx, c, l.Collection, l.Range)
}

// Run implements Command.
func (l List) Run(ctx context.Context, s *api.Service, c *api.Call) (Page, error) {
	listing, err := l.Open(ctx, s, c)
	if err != nil {
		return Page{}, err
	}
	defer listing.Close()
	return l.firstPage(ctx, listing.Each)
}

// Coordinate implements Coordinator.
func (l List) Coordinate(ctx context.Context, rows *api.PlacedRows, run Runner[List, Page]) (Page, error) {
	listing, err := l.OpenRegions(ctx, rows, run)
	if err != nil {
		return Page{}, err
	}
	defer listing.Close()
	return l.firstPage(ctx, listing.Each)
}

var errPageFull = errors.New("the page is full")

func (l List) firstPage(ctx context.Context, each func(context.Context, func(*api.Document) error) error) (Page, error) {
	var page Page
	size := 0
	err := each(ctx, func(d *api.Document) error {
		if d.Key == "" && (len(page.Rows) == maxPageRows || size >= maxKeylessPageBytes) {
			return api.Fail(api.ResourceLimit, "a list of points or messages has at most %d rows and %d bytes: ask for fewer", maxPageRows, maxKeylessPageBytes)
		}
		if d.Key != "" && (len(page.Rows) == maxPageRows || size >= maxPageBytes) {
			return errPageFull
		}
		row := api.Document{Key: d.Key}
		if l.Detail != KeysOnly {
			row = *d
			row.Text = bytes.Clone(d.Text)
		}
		page.Rows = append(page.Rows, row)
		size += len(row.Key) + len(row.Text)
		return nil
	})
	if errors.Is(err, errPageFull) {
		page.More, err = true, nil
	}
	return page, err
}

// Code implements Command.
func (l List) Code(c *Coder) List {
	c.String(&l.Collection)
	c.Bools(&l.KeyValue)
	Int(c, &l.Detail)
	codeRange(c, &l.Range)
	return l
}

func codeRange(c *Coder, r *Range) {
	Int(c, &r.Offset)
	Int(c, &r.Limit)
	c.Bools(&r.Descending)
	c.Strings(&r.After, &r.Group)
}

// CodeResult implements Command.
func (List) CodeResult(c *Coder, p *Page) {
	Slice(c, &p.Rows, codeDocument)
	c.Bools(&p.More)
}
