package subject

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A customer moves from Europe to the US, and her documents must move from the geo-partition (region) "eu" to "us". She is a data
// subject, as in the GDPR, and her name here is the prefix that all her keys share, say "eu:ana". Since the prefix includes the region,
// the move changes every key and every reference to one. This file builds the rewritten copies at the source; it writes nothing.

// The rows travel in pages, and the target imports each page in one transaction. A page also has the parents of its documents that no
// earlier page had, so it can outgrow its usual size, up to that of a transaction.
const (
	defaultPageRows = 5_000
	pageBytes       = 8 << 20

	maxOfferBytes     = 32 << 20
	maxOfferDocuments = 100_000 - 3 // recording the state of the move takes writes too
	documentOverhead  = 64          // bytes of an encoded Document besides its strings
)

// export collects one page of a subject's rewritten rows. Errors made by obstaclef say why the subject cannot move.
//
// Each row has a position, a text that is the same at every member and does not contain the old name. Pages follow that order.
type export struct {
	view          *fabric.View // a snapshot of the source region
	from, to      string       // the subject's old and new key prefixes
	after         string       // the position at which the previous page has ended
	pageRows      int          // 0 puts everything into one page
	onlyDocuments bool

	documents []Document
	bytes     int
	last      string // the position at which this page ends
	more      bool
	added     map[documentID]bool
}

// section returns the prefix of the positions of a collection's rows, which a rename does not change. Messages come last, because a
// refusal cannot take them back from their readers.
func section(c *fabric.Collection) string {
	if c.Stream != nil {
		return "1" + c.Key() + "\n"
	}
	return "0" + c.Key() + "\n"
}

func (e *export) run() error {
	e.added = map[documentID]bool{}
	placed := placedCollections(e.view)
	collections := slices.Clone(placed)
	if !e.onlyDocuments {
		collections = append(collections, otherCollections(e.view)...)
	}
	slices.SortFunc(collections, func(a, b *fabric.Collection) int { return cmp.Compare(section(a), section(b)) })
	err := e.addAll(collections)
	if e.more = errors.Is(err, errStopScan); err != nil && !e.more {
		return err
	}
	if e.after != "" {
		return nil
	}
	// Another subject's graph edge to or from one of these documents prevents the move.
	return eachForeignEdge(e.view, placed, e.from, e.checkReferrer)
}

func (e *export) addAll(collections []*fabric.Collection) error {
	for _, add := range []func(*fabric.Collection) error{e.addFiles, e.addCollection} {
		for _, c := range collections {
			if err := add(c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *export) addCollection(c *fabric.Collection) error {
	switch {
	case section(c) < e.after && !strings.HasPrefix(e.after, section(c)):
		return nil
	case c.Series != nil:
		return e.addPoints(c)
	case c.Stream != nil:
		return e.addLatestMessages(c)
	case c.Placement == nil:
		return e.addAttachments(c)
	}
	start, resumes := strings.CutPrefix(e.after, section(c))
	if !resumes {
		start = ""
	}
	return eachDocumentKeyFrom(e.view, c, e.from, e.from+start, func(key string) error {
		return e.visit(e.position(c, key), func() error { return e.addWithParents(c, key) })
	})
}

func (e *export) position(c *fabric.Collection, key string) string {
	return section(c) + key[len(e.from):]
}

// visit calls add unless an earlier page had the position. It returns errStopScan if the position begins the next page.
func (e *export) visit(position string, add func() error) error {
	switch {
	case position <= e.after:
		return nil
	case e.pageRows > 0 && (len(e.documents) >= e.pageRows || e.bytes >= pageBytes):
		return errStopScan
	}
	e.last = position
	return add()
}

func (e *export) append(c *fabric.Collection, d Document) error {
	d.Collection, d.Generation = c.Name, c.Generation
	e.documents = append(e.documents, d)
	switch e.bytes += len(d.Collection) + len(d.Key) + len(d.Text) + documentOverhead; {
	case e.bytes <= maxOfferBytes && len(e.documents) <= maxOfferDocuments:
		return nil
	case e.pageRows == 0:
		return obstaclef("it has more than %d MiB or %d documents, %s", maxOfferBytes>>20, maxOfferDocuments, needsPages)
	}
	return obstaclef("a chain of its references in %s does not fit into one transaction: withdraw the reference for the move", c.Name)
}

func (e *export) checkPlacement(c *fabric.Collection) error {
	target, _ := region.OfKey(e.to)
	if c.Placement.ShardBy != "" || !c.Placement.Includes(target) {
		return obstaclef("the placement of %s keeps its documents out of region %s", c.Name, target)
	}
	return nil
}

// addWithParents adds a document, and those of the subject without which the target would refuse its references.
func (e *export) addWithParents(c *fabric.Collection, key string) error {
	for queue := []documentID{{c.Name, key}}; len(queue) > 0; queue = queue[1:] {
		id := queue[0]
		coll, ok := e.view.Collection(id.collection)
		if !ok || e.added[id] || e.position(coll, id.key) <= e.after {
			continue
		}
		e.added[id] = true
		doc, err := e.add(coll, id.key)
		if err != nil {
			return err
		}
		for _, f := range coll.References {
			if parent, ok := f.Target(doc); ok && belongsTo(e.from, parent) {
				queue = append(queue, documentID{f.To.Name, strings.Clone(parent)})
			}
		}
	}
	return nil
}

// add adds a document, and returns it with the old name.
func (e *export) add(c *fabric.Collection, key string) (doc value.Value, _ error) {
	stored, found, err := e.view.Get(c.Name, key)
	if err != nil || !found {
		return doc, err
	}
	if doc, err = stored.Value(); err != nil {
		return doc, obstaclef("a document of %s is too large or too deep", c.Name)
	}
	if err := cmp.Or(e.checkPlacement(c), e.checkReferences(c, key, doc)); err != nil {
		return doc, err
	}
	if e.pageRows == 0 && blob.HasFiles(doc) {
		return doc, obstacle("it has files, " + needsPages)
	}
	if placing, ok := doc.Get(c.Placement.By); ok && c.Placement.By != "" {
		doc = doc.With(c.Placement.By, e.renameRegion(placing))
	}
	d := Document{Key: e.rename(key), Text: value.AppendJSON(nil, e.rewrite(doc))}
	// An increase-only field can be sealed, which forbids further change. The JSON does not show that, so it is sent separately.
	for _, field := range c.Promises.Increasing {
		state, err := e.view.IncreasingState(c.Name, key, field)
		if err != nil {
			return doc, err
		}
		if state.Sealed != 0 {
			d.Sealed = append(d.Sealed, field)
		}
	}
	return doc, e.append(c, d)
}

// renameRegion is for the field that selects a row's region. If it names the old region, it must now name the new one.
func (e *export) renameRegion(placing value.Value) value.Value {
	if source, _ := region.OfKey(e.from); placing.Str() != source {
		return placing
	}
	target, _ := region.OfKey(e.to)
	return value.String(target)
}

// checkReferences refuses a document that shares an edge with another subject, or that one refers to. The import checks the
// document's own references like any new ones.
func (e *export) checkReferences(c *fabric.Collection, key string, doc value.Value) error {
	for _, end := range []string{"_from", "_to"} {
		id, _ := doc.Get(end)
		collection, vertex, _ := strings.Cut(id.Str(), "/")
		if _, inRegion := e.view.Collection(collection); c.Type == fabric.EdgeCollection && inRegion && !belongsTo(e.from, vertex) {
			return obstaclef("an edge of %s joins it to another data subject", c.Name)
		}
	}
	for _, f := range c.ReferencedBy {
		// Without an index that finds the referring documents, the move could not remove the original.
		if f.Unindexed {
			return obstaclef("the references of %s on %s and %s share an index: drop one of them", f.From.Name, f.Field, f.Index.Fields[0])
		}
		if err := eachReferrer(e.view, f, key, func(child string) error { return e.checkReferrer(f.From, child) }); err != nil {
			return err
		}
	}
	return nil
}

// checkReferrer is given a document that refers to the subject. It fails if that document exists and would stay behind.
func (e *export) checkReferrer(c *fabric.Collection, key string) error {
	if belongsTo(e.from, key) {
		return nil
	}
	if _, found, err := e.view.Get(c.Name, key); err != nil || !found {
		return err
	}
	return obstaclef("another data subject refers to it in %s", c.Name)
}

// rename gives the new prefix to a key or an _id (COLLECTION/KEY) of the subject, and returns any other text unchanged.
func (e *export) rename(text string) string {
	if belongsTo(e.from, text) {
		return e.to + text[len(e.from):]
	}
	if collection, key, _ := strings.Cut(text, "/"); belongsTo(e.from, key) {
		if _, ok := e.view.Collection(collection); ok {
			return collection + "/" + e.rename(key)
		}
	}
	return text
}

// rewrite renames all strings and field names of a value.
func (e *export) rewrite(v value.Value) value.Value {
	switch v.Kind() {
	case value.KindString:
		return value.String(e.rename(v.Str()))
	case value.KindArray:
		items := make([]value.Value, 0, v.Len())
		for _, item := range v.Items() {
			items = append(items, e.rewrite(item))
		}
		return value.Array(items...)
	case value.KindObject:
		members := make([]value.Member, 0, v.Len())
		for _, m := range v.Members() {
			members = append(members, value.Member{Name: e.rename(m.Name), Value: e.rewrite(m.Value)})
		}
		return value.Object(members...)
	}
	return v
}
