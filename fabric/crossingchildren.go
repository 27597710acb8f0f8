package fabric

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file answers the requests about rows that refer to another scope. Package spanning describes the protocol.

// maxRowFences is the number of parents beyond which a request changes the fence of their whole collection.
const maxRowFences = 64

// childSearch finds the children that a request asks about.
type childSearch struct {
	*spanning.Request
	scope   string         // of the children
	items   map[string]int // the position of each item, by its token
	changed map[int]string // the items with a child that has changed during the watch, and its foreign key
}

func newChildSearch(r *spanning.Request, scope string) *childSearch {
	q := &childSearch{Request: r, scope: scope, items: map[string]int{}, changed: map[int]string{}}
	for i, item := range r.Items {
		if item.Key != "" {
			item.Token = spanning.RowToken(r.Collection, item.Key)
		}
		q.items[item.Token] = i
	}
	return q
}

func (q *childSearch) concerns(fk *schema.ForeignKey) bool {
	isSelf := fk.From.Name == q.Collection
	return fk.To.Name == q.Collection && !(q.Selection.OnlySelf && !isSelf) && !(q.Selection.SkipSelf && isSelf)
}

// itemOf returns the position of the item that a document refers to.
func (q *childSearch) itemOf(fk *schema.ForeignKey, doc value.Value) (i int, ok bool) {
	if q.Selection.AnyScope {
		_, ok = fk.Target(doc)
		return 0, ok
	}
	key, ok := fk.RemoteTarget(doc, q.scope)
	if !ok {
		return 0, false
	}
	keys := q.Placement.WholeKeys(key)
	if key = keys[0]; len(keys) > 1 || q.Scope != "" && !strings.HasPrefix(key, q.Scope+":") {
		return 0, false
	}
	if q.Selection.Subject != "" {
		subject, _ := region.SubjectOf(key)
		return 0, region.RecordKey(subject) == q.Selection.Subject
	}
	if i, ok = q.items[""]; !ok {
		i, ok = q.items[spanning.RowToken(q.Collection, key)]
	}
	return i, ok
}

// prefixes returns the parts of a foreign key's index that can have children.
func (q *childSearch) prefixes() (all [][]byte) {
	if q.Items[0].Key != "" {
		parents := schema.ForeignKey{To: &Collection{CollectionSpec: CollectionSpec{Name: q.Collection}, Placement: q.Placement}}
		for _, item := range q.Items {
			for _, form := range parents.ReferenceValues(item.Key) {
				all = append(all, value.AppendKey(nil, form))
			}
		}
		return all
	}
	if q.Selection.AnyScope || q.Placement == nil || q.Placement.ShardBy != "" { // the keys need not begin with the scope
		return [][]byte{nil}
	}
	for _, start := range [...]string{q.Scope + ":", q.Collection + "/" + q.Scope + ":"} {
		all = append(all, bytes.TrimSuffix(value.AppendKey(nil, value.String(start)), value.AppendKeyString(nil, "")))
	}
	return all
}

var (
	errIndexNotReady = errors.New("the index of the reference is still being built")
	errScanEnded     = errors.New("the visitor has ended the scan")
)

// eachChild visits children. If visit returns false, it goes on with the next parent, or ends if the request names none.
func (q *childSearch) eachChild(v *View, visit func(fk *schema.ForeignKey, item int, child Document) bool) error {
	for _, from := range v.state.schema.Referring(q.Collection) {
		for _, fk := range from.ForeignKeys() {
			if !q.concerns(fk) || from.DefinitionOnly() || !fk.MayCross() && !q.Selection.AnyScope {
				continue
			}
			if !fk.Index.Ready || fk.Unindexed {
				return errIndexNotReady
			}
			if err := q.scanAll(v, fk, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanAll skips the prefixes that lie in one gap of the index, because most rows that are removed have no children.
func (q *childSearch) scanAll(v *View, fk *schema.ForeignKey, visit func(*schema.ForeignKey, int, Document) bool) error {
	space, prefixes := slices.Clip(v.core.keys.IndexSpace(nil, fk.Index.Number)), q.prefixes()
	slices.SortFunc(prefixes, bytes.Compare)
	end := layout.End(append(space, prefixes[len(prefixes)-1]...))
	var next []byte // the first entry at or after the latest prefix
	for _, prefix := range prefixes {
		lower := append(space, prefix...)
		if bytes.Compare(next, lower) < 0 {
			err := each(v.reader, lower, end, func(entry, _ []byte) error {
				next = append(next[:0], entry...)
				return errScanEnded
			})
			if !errors.Is(err, errScanEnded) {
				return err
			}
		}
		if bytes.HasPrefix(next, lower) {
			if err := q.scan(v, fk, prefix, visit); err != nil && !errors.Is(err, errScanEnded) {
				return err
			}
		}
	}
	return nil
}

// scan judges an entry by its value, and reads only the documents that match.
func (q *childSearch) scan(v *View, fk *schema.ForeignKey, prefix []byte, visit func(*schema.ForeignKey, int, Document) bool) error {
	space := slices.Clip(v.core.keys.IndexSpace(nil, fk.Index.Number))
	lower := append(space, prefix...)
	var skipped []byte // the start of the entries with a value that needs no more visits
	return each(v.reader, lower, layout.End(lower), func(entry, _ []byte) error {
		if skipped != nil && bytes.HasPrefix(entry, skipped) {
			return nil
		}
		field, key, err := value.DecodeKey(entry[len(space):])
		if err != nil {
			return corrupt(entry, err)
		}
		if item, matches := q.itemOf(fk, fk.Patch(field)); matches {
			child, found, err := v.read(fk.From, string(key))
			if err != nil || !found || visit(fk, item, child) {
				return err
			}
			if q.Items[item].Token == "" {
				return errScanEnded
			}
		}
		skipped = append(skipped[:0], entry[:len(entry)-len(key)]...)
		return nil
	})
}

// answerChildren looks for children in its first stage, changes the fences in the second, and looks again in the third.
func (s *crossingStage) answerChildren() (err error) {
	if len(s.Request.Items) == 0 {
		return nil
	}
	op, watches := s.Request.Op, &s.core.promises.watches
	if s.search == nil {
		if s.search = newChildSearch(s.Request, s.core.region); op != spanning.FindChildren {
			watches.add(s.search)
			s.again, s.repeats = true, true // the first look needs a view from after this
			return nil
		}
	}
	copy(s.Reply.Items, s.before)
	switch {
	case op == spanning.DetachChildren && s.stage == 0, op == spanning.FenceChildren && s.stage == 1:
		return s.fenceChildren()
	case op == spanning.DetachChildren:
		err = s.detachChildren()
	default:
		err = s.search.eachChild(s.view, func(fk *schema.ForeignKey, item int, _ Document) bool {
			s.Reply.Items[item] = spanning.Item{Held: true, Field: fk.Name()}
			return false
		})
		watches.report(s.search, s.Reply.Items)
		s.again = op == spanning.FenceChildren && s.stage == 0 && slices.ContainsFunc(s.Reply.Items, func(item spanning.Item) bool { return !item.Held })
	}
	if errors.Is(err, errIndexNotReady) {
		s.Reply.Busy, s.again = err.Error(), false
		return nil
	}
	return err
}

func (s *crossingStage) fenceChildren() error {
	if s.coll == nil {
		return s.createRecords()
	}
	s.settles, s.again = true, true
	for _, item := range s.Request.Items {
		if item.Key == "" || len(s.Request.Items) > maxRowFences {
			return s.advance(collectionFenceKey(s.Request.Collection))
		}
		if err := s.advance(rowFenceKey(s.Request.Collection, item.Key)); err != nil {
			return err
		}
	}
	return nil
}

// detachChildren ends one batch of references in each stage: it removes edges, and sets other fields to null.
func (s *crossingStage) detachChildren() error {
	var writes []Write
	var cleared []ConflictRecord
	size := 0
	err := s.search.eachChild(s.view, func(fk *schema.ForeignKey, _ int, child Document) bool {
		w := NewWrite(Update, fk.From.Name, child.Key, fk.Patch(value.Null()))
		if fk.From.Type == EdgeCollection && (fk.Field == "_from" || fk.Field == "_to") {
			w.Op, w.Document, w.IgnoreAbsent = Remove, value.Null(), true
		} else if s.Request.Selection.OnlySelf { // a truncation; an erasure must keep no value
			cleared = append(cleared, clearedReference(fk, child))
		}
		w.IfRev = child.Rev()
		writes, size = append(writes, w), size+len(child.Text)
		return len(writes) < truncateBatchSize && size < s.core.limits.BatchBytes/removalBatchDivisor
	})
	if err != nil {
		return err
	}
	if len(writes) == 0 { // a concurrent update can undo a removal, so the last look follows a wait for all members
		s.settles = s.core.promises.watches.reset(s.search)
		s.again = s.settles
		return nil
	}
	s.again = true
	slices.SortStableFunc(writes, func(a, b Write) int { return cmp.Compare(b2i(a.Op == Remove), b2i(b.Op == Remove)) })
	err = s.core.prepareInto(s.p, Transaction{Writes: writes, IgnoreSubjects: true, overwrites: cleared})
	refusal, refused := errors.AsType[*Error](err)
	switch {
	case refused && (refusal.Code == RevConflict || refusal.Code == NotFound): // the next stage has a newer view
		s.p = s.core.begin(s.p.wallMs, s.p.inOrder)
		return nil
	case refused: // the message may quote a key
		return failure(refusal.Code, "a reference cannot be set to null").in(refusal.Collection, "")
	}
	return err
}

// childWatches notes the children that change between the two looks of a request. Such a child counts although the second look misses
// it: a member that still has it can bring it back by an update.
type childWatches struct {
	mu       sync.Mutex
	searches []*childSearch
}

func (w *childWatches) add(q *childSearch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.searches = append(w.searches, q)
}

func (w *childWatches) remove(q *childSearch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.searches = slices.DeleteFunc(w.searches, func(other *childSearch) bool { return other == q })
}

// note is given each visible document before a commit or a merge changes it.
func (w *childWatches) note(d *writing) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.searches {
		for _, fk := range d.collection.Crossing {
			if !q.concerns(fk) {
				continue
			}
			if item, ok := q.itemOf(fk, d.oldValue); ok {
				q.changed[item] = fk.Name()
			}
		}
	}
}

func (w *childWatches) report(q *childSearch, answers []spanning.Item) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for item, field := range q.changed {
		answers[item] = spanning.Item{Held: true, Field: field}
	}
}

// reset reports whether a child has changed, and forgets it.
func (w *childWatches) reset(q *childSearch) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer clear(q.changed)
	return len(q.changed) > 0
}
