// Package feedfilter applies the roles of a reader to a change feed.
//
// The reader's view is the set of documents that its roles let it see. A token is a position from which a feed can resume.
package feedfilter

import (
	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Filter restricts a change feed to what the caller may see. It reports the removal of a document only if the caller could see the document
// before the change.
type Filter struct {
	rights *policy.Rights
	// replay is set for a feed that starts at the beginning, so that its reader has seen only what it delivers. If the previous
	// state of a document is no longer known, such a feed uses its Memory instead.
	replay      bool
	memory      Memory
	undecidable bool // the filter lacked the history to decide on a change, so the feed must end
}

// New returns a filter for a reader's rights; nil rights allow everything. replay says that the reader knows only what the feed delivers.
func New(rights *policy.Rights, replay bool) *Filter { return &Filter{rights: rights, replay: replay} }

// Err returns the error that ends a feed that can no longer tell which documents have left the caller's view.
func (f *Filter) Err() error {
	if f.undecidable {
		return errHistoryGone()
	}
	return f.memory.Err()
}

func errHistoryGone() error {
	return errcode.Fail(errcode.HistoryGone, "a role restricts the rows that the caller sees, and this location no longer knows which rows have become hidden since the token: read the collections again, then follow from now").
		WithTitle("the feed cannot continue from this token")
}

// CheckResume refuses a token after which the previous states of documents are no longer known.
func (f *Filter) CheckResume(feed *fabric.Feed) error {
	if f.rights == nil || f.replay {
		return nil
	}
	// The feed must still know (Recalls) the previous states in each collection that has hidden rows.
	known, err := feed.Recalls(func(collection string) bool {
		rights := f.rights.Collection(collection)
		return rights.Right().Has(policy.Read) && !rights.SeesAllRows()
	})
	if err != nil {
		return errcode.From(err)
	}
	if !known {
		return errHistoryGone()
	}
	return nil
}

// Apply removes the hidden fields of a change, and reports whether the caller sees the change at all.
func (f *Filter) Apply(ch *fabric.FeedChange) bool {
	visible, _ := f.memory.Apply(f.Judge(ch))
	return visible
}

// Judge is Apply without the Memory.
func (f *Filter) Judge(ch *fabric.FeedChange) (v Verdict) {
	if v.Visible = f.judge(ch, &v); v.NeedsMemory() {
		v.Document = documentHash(ch)
	}
	return v
}

func (f *Filter) judge(ch *fabric.FeedChange, v *Verdict) bool {
	if f.rights == nil {
		return true
	}
	rights := f.rights.Collection(ch.Collection)
	switch {
	case !rights.Right().Has(policy.Read):
		return false
	case rights.SeesAll():
		return true
	case ch.Points.Count > 0: // time-series points are withheld, because they may belong to several series
		return false
	case ch.Key == "": // the change affects the whole collection
		return true
	}
	if ch.Type == "write" && ch.Document == nil { // a later change has the document
		if ch.After == nil || rights.SeesAllRows() || isStateVisible(rights, ch, ch.After) {
			f.undecidable = f.undecidable || ch.After == nil && !f.replay && !rights.SeesAllRows()
			return false
		}
		ch.Type = "remove" // this write hides the document, so the later change finds it hidden and reports no removal
	}
	ch.Operations = nil // they may name hidden fields
	visible := ch.Document != nil && filterDocument(rights, ch)
	wasVisible := !visible && f.wasVisible(rights, ch, v)
	if v.Tracked, v.Shows = f.replay, visible; visible {
		return true
	}
	if ch.Document != nil { // the document has left the caller's view
		ch.Type, ch.Document = "remove", nil
	}
	if stamp, _, ok := fabric.ParseRev(ch.Rev); ok { // the hash in the revision covers hidden data
		ch.Rev = fabric.FormatRev(stamp, 0)
	}
	return wasVisible
}

// wasVisible reports whether the caller could see a document before a change. If only the Memory knows, it assumes so.
func (f *Filter) wasVisible(rights *policy.Collection, ch *fabric.FeedChange, v *Verdict) bool {
	switch {
	case rights.SeesAllRows():
		return true
	case ch.Before != nil:
		return isStateVisible(rights, ch, ch.Before)
	case f.replay:
		v.Assumed = true
		return true
	}
	f.undecidable = true
	return false
}

// isStateVisible reports whether the caller sees a stored state of the changed document. An empty text stands for no document.
func isStateVisible(rights *policy.Collection, ch *fabric.FeedChange, text []byte) bool {
	if len(text) == 0 {
		return false
	}
	_, seen := rights.RedactStored(&rows.Row{Collection: &rows.Collection{Name: ch.Collection}, Key: []byte(ch.Key), Text: text})
	return seen
}

func documentHash(ch *fabric.FeedChange) uint64 {
	return xxhash.Sum64String(ch.Collection + "/" + ch.Key)
}

// filterDocument removes the hidden fields of the document in a change. It returns false if the whole document is hidden.
func filterDocument(rights *policy.Collection, ch *fabric.FeedChange) bool {
	doc := value.Lazy(ch.Document)
	for _, name := range [...]string{"_id", "_key", "_rev"} {
		doc = doc.Without(name)
	}
	stamp, hash, _ := fabric.ParseRev(ch.Rev)
	row, seen := rights.RedactStored(&rows.Row{Collection: &rows.Collection{Name: ch.Collection}, Key: []byte(ch.Key), Text: value.AppendJSON(nil, doc), Stamp: stamp, Hash: hash})
	if !seen {
		return false
	}
	out := fabric.Document{Collection: ch.Collection, Key: ch.Key, Stamp: row.Stamp, Hash: row.Hash, Text: row.Text}
	ch.Document, ch.Rev = out.AppendServed(nil), out.Rev()
	return true
}
