package feedfilter

import "github.com/selvedge-db/selvedge/errcode"

// Verdict is what a filter can say of a change without knowing what its feed has delivered before. The member of a region keeps nothing
// between two pages of a feed, so it sends verdicts to the reader's location, which has the Memory.
type Verdict struct {
	Document uint64 // the hash of the collection and the key, if NeedsMemory
	Visible  bool
	Effect   Effect

	Assumed bool // Visible and Effect assume that the reader has the document
	Tracked bool // a later verdict may assume that
	Shows   bool // the reader sees the document after the change

	Classified bool // the reader wants Effect
	IsWrite    bool
	Superseded bool // a later change has the document
}

// NeedsMemory reports whether the Memory must get the verdict, even if the change is not visible.
func (v *Verdict) NeedsMemory() bool { return v.Assumed || v.Tracked || v.Classified }

// Memory is what one feed has delivered, as far as verdicts depend on it. The zero value is that of a new feed.
type Memory struct {
	shown map[uint64]struct{}
	// pending has the effects, other than Update, of writes that were superseded before the feed reached them. An entry lasts until the
	// feed reaches the change that has the document.
	pending map[uint64]Effect
}

// maxShownDocuments limits the documents that a feed remembers having shown.
const maxShownDocuments = 1_000_000

// Err returns the error that ends a feed whose memory is full.
func (m *Memory) Err() error {
	if len(m.shown) > maxShownDocuments {
		return errcode.Fail(errcode.ResourceLimit, "the feed has reached its limit of %d documents from collections with row restrictions: read the collections again, then follow from now", maxShownDocuments)
	}
	return nil
}

// Apply completes the verdict on the next change of the feed.
func (m *Memory) Apply(v Verdict) (visible bool, effect Effect) {
	if !v.NeedsMemory() {
		return v.Visible, Update
	}
	if m.shown == nil {
		m.shown, m.pending = map[uint64]struct{}{}, map[uint64]Effect{}
	}
	if _, shown := m.shown[v.Document]; v.Assumed && !shown {
		v.Visible, v.Effect = v.Visible && v.Shows, Insert
	}
	if v.Tracked && v.Shows {
		m.shown[v.Document] = struct{}{}
	} else if v.Tracked {
		delete(m.shown, v.Document)
	}
	if !v.Classified {
		return v.Visible, Update
	}
	effect, isPending := m.pending[v.Document]
	if !isPending || v.Effect == Insert {
		effect = v.Effect
	}
	if v.Superseded {
		if effect != Update {
			m.pending[v.Document] = effect
		}
		return false, Update
	}
	if delete(m.pending, v.Document); !v.Visible || !v.IsWrite {
		return v.Visible, Update
	}
	return true, effect
}
