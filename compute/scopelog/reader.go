// Package scopelog reads the changes and documents of other scopes, for live and materialized queries.
//
// A scope is a fabric's global collections, or one of its regions or shards. Each has its own change log. A Reader uses the copy on this
// machine, which may be a read replica, and otherwise asks a member of the region. Members keep no state between calls.
//
// # Guarantees
//
//   - A page has whole transactions, in the order of one location, and only what is durable there.
//   - A Reader misses no change, or fails with ErrGap.
//   - Only shards send keys and documents to outsiders. Other regions tell them which collections have changed, unless the policy is refuse.
//
// Pages ignore roles and row rules, so no client may get them.
package scopelog

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/value"
)

// A page ends with the transaction or document that reaches one of these limits.
const (
	pageDocuments = 1000
	pageBytes     = 512 << 10
)

// ErrGap means that a position is no longer in the log, or belongs to another copy of the scope.
var ErrGap = errors.New("the changes of a scope cannot be followed from this position")

// Input is some collections of one scope.
type Input struct {
	ID          string   // names the scope at this location
	Collections []string // nil for all but the system's
	// Open returns the copy on this machine. It is nil at an outsider.
	Open func(context.Context) (*fabric.Fabric, error)
	// Call carries a request of Call to a member. It is nil for the global collections.
	Call func(ctx context.Context, request []byte) ([]byte, error)
}

// Equal reports whether two inputs read the same rows in the same way.
func (in Input) Equal(other Input) bool {
	return in.ID == other.ID && slices.Equal(in.Collections, other.Collections) && (in.Open == nil) == (other.Open == nil)
}

func (in Input) includes(collection string) bool {
	return slices.Contains(in.Collections, collection) || in.Collections == nil && !strings.HasPrefix(collection, "_")
}

// Request says what the next page should have.
type Request struct {
	Wait        bool   // for a change, for up to tail.MaxWait
	Documents   bool   // a change has the document, or nil if that is gone. Otherwise it is only good for live.Matcher
	Scan, After string // the page also has the documents of this collection after this key
	Estimate    bool   `json:",omitempty"` // fills in Page.Size, except for an outsider
}

// Change is the part of a fabric.FeedChange that queries need.
type Change struct {
	Type, Collection, Key string
	Before, Document      []byte
}

// Page is the result of one read. Orders are the numbers of the scope's commit groups.
type Page struct {
	Changes   []Change
	Scanned   []Change
	ScanDone  bool
	Position  string // after Changes
	Order     uint64 // all groups up to this one have been read
	Newest    uint64
	ReadAhead bool  // some documents are newer than Position, but not newer than Newest
	Gap       bool  // stands for ErrGap in a reply
	Size      int64 `json:",omitempty"` // about how many documents the collections have
}

// Reader follows one Input. It belongs to one goroutine at a time.
type Reader struct {
	Input
	Position string // empty to begin with the next change

	core *fabric.Core // that feed reads
	feed *fabric.Feed
}

// Read returns the next page. After an error, the position is unchanged.
func (r *Reader) Read(ctx context.Context, q Request) (page Page, err error) {
	var f *fabric.Fabric
	if r.Open != nil {
		f, err = r.Open(ctx)
	}
	if f != nil {
		page, err = r.readCopy(ctx, f, q)
	} else if r.core = nil; r.Call != nil { // also at a member that is still copying the region, or has it in another replica set
		page, err = r.ask(ctx, q)
	}
	if err == nil {
		r.Position = page.Position
	} else if r.core = nil; fabric.CodeOf(err) == fabric.HistoryGone {
		err = ErrGap
	}
	return page, err
}

// ReadAll reads one page from each reader. It asks other locations concurrently.
func ReadAll(ctx context.Context, readers []*Reader, request func(i int) Request) ([]Page, []error) {
	pages, errs := make([]Page, len(readers)), make([]error, len(readers))
	var calls sync.WaitGroup
	for i, r := range readers {
		if q := request(i); r.core == nil {
			calls.Go(func() { pages[i], errs[i] = r.Read(ctx, q) })
		} else {
			pages[i], errs[i] = r.Read(ctx, q)
		}
	}
	calls.Wait()
	return pages, errs
}

// openFeed opens the feed at first, and after the fabric has moved between machines or installed a snapshot.
func (r *Reader) openFeed(core *fabric.Core) error {
	if core == r.core {
		return nil
	}
	token, err := fabric.ParseToken(r.Position)
	if err != nil {
		return ErrGap
	}
	if r.feed, err = core.ChangesOnly(token, r.includes); err != nil {
		return err
	}
	if !r.feed.Continues() {
		return ErrGap
	}
	r.core, r.Position = core, r.feed.Opened().String()
	return nil
}

func (r *Reader) readCopy(ctx context.Context, f *fabric.Fabric, q Request) (page Page, err error) {
	if err := r.openFeed(f.Core()); err != nil {
		return page, err
	}
	page.Position = r.Position
	if err = r.poll(&page); err == nil && q.Wait && len(page.Changes) == 0 {
		err = r.wait(ctx, &page)
	}
	if err == nil && q.Documents && (len(page.Changes) > 0 || q.Scan != "") {
		err = page.addDocuments(ctx, f, q)
	}
	if q.Estimate {
		page.Size = Size(f, r.Collections)
	}
	page.Order, page.Newest = r.feed.LastOrder(), f.NewestOrder()
	return page, err
}

// Size estimates how many documents some collections have.
func Size(f *fabric.Fabric, collections []string) (documents int64) {
	view := f.View()
	defer func() { _ = view.Close() }() // it was only read
	for _, name := range collections {
		if coll, exists := view.Collection(name); exists {
			n, _ := view.Estimate(coll) // a scan reports an unreadable store
			documents += n
		}
	}
	return documents
}

func (r *Reader) poll(page *Page) error {
	for size, before := 0, r.feed.LastOrder(); ; {
		m, found, err := r.feed.Poll()
		if !found {
			if r.feed.LastOrder() != before {
				page.Position = r.feed.ResumeToken().String()
			}
			return err
		}
		for _, c := range m.Changes {
			page.Changes = append(page.Changes, Change{c.Type, c.Collection, c.Key, c.Before, c.Document})
			size += len(c.Document) + len(c.Before)
		}
		if len(page.Changes) >= pageDocuments || size >= pageBytes {
			page.Position = m.Token.String()
			return nil
		}
	}
}

func (r *Reader) wait(ctx context.Context, page *Page) (err error) {
	waiting, cancel := context.WithTimeout(ctx, tail.MaxWait)
	defer cancel()
	for err == nil && len(page.Changes) == 0 {
		if err = r.feed.Wait(waiting); waiting.Err() != nil {
			return ctx.Err()
		} else if err == nil {
			err = r.poll(page)
		}
	}
	return err
}

// addDocuments scans, looks up the documents that have changed again, and clears those that have expired.
func (p *Page) addDocuments(ctx context.Context, f *fabric.Fabric, q Request) error {
	view := f.View()
	defer func() { _ = view.Close() }() // it was only read
	for i := range p.Changes {
		c := &p.Changes[i]
		coll, exists := view.Collection(c.Collection)
		switch c.Before = nil; {
		case c.Type == "drop" || c.Type == "points" || !exists:
			return ErrGap
		case c.Type == "write" && c.Document == nil:
			d, found, err := view.Get(c.Collection, c.Key)
			if err != nil {
				return err
			}
			if p.ReadAhead = true; found {
				c.Document = d.AppendServed(nil)
			}
		case c.Document != nil && coll.Expiring() && view.Expired(coll, value.Lazy(c.Document)):
			c.Document = nil
		}
	}
	if q.Scan != "" {
		if err := p.scan(view, q); err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
			return err
		}
	}
	if !p.ReadAhead {
		return nil
	}
	return f.Settle(ctx, view.Number()) // no change would undo a document that a crash has lost
}

func (p *Page) scan(view *fabric.View, q Request) error {
	size := 0
	p.ReadAhead, p.ScanDone = true, true
	return view.Each(q.Scan, q.After, false, func(d fabric.Document) bool {
		if p.ScanDone = len(p.Scanned) < pageDocuments && size < pageBytes; p.ScanDone {
			p.Scanned = append(p.Scanned, Change{Collection: q.Scan, Key: d.Key, Document: d.AppendServed(nil)})
			size += len(d.Text)
		}
		return p.ScanDone
	})
}
