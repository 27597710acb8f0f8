package subject

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A customer moves from Europe to the US, and her documents must move from the geo-partition (region) "eu" to "us". She is a data
// subject, as in the GDPR, and her name here is the prefix that all her keys share, say "eu:ana". Since the prefix includes the region,
// the move changes every key and every reference to one. This file builds the rewritten copies at the source; it writes nothing.

// These constants limit the size of a subject that can move. All its documents travel in one message, which the target region imports
// in one transaction.
const (
	maxOfferBytes     = 32 << 20
	maxOfferDocuments = 100_000 - 1 // recording the state of the move takes one write too
	documentOverhead  = 64          // bytes of an encoded Document besides its strings
)

// export collects the rewritten documents of one subject. Errors made by obstaclef say why the subject cannot move.
type export struct {
	view      *fabric.View // a snapshot of the source region
	from, to  string       // the subject's old and new key prefixes
	documents []Document
	bytes     int
}

func (e *export) run() error {
	geoPartitioned := placedCollections(e.view)
	for _, c := range geoPartitioned {
		if err := eachDocumentKey(e.view, c, e.from, func(key string) error { return e.add(c, key) }); err != nil {
			return err
		}
	}
	// Another subject's graph edge to or from one of these documents prevents the move.
	return eachForeignEdge(e.view, geoPartitioned, e.from, e.checkReferrer)
}

func (e *export) add(c *fabric.Collection, key string) error {
	stored, found, err := e.view.Get(c.Name, key)
	if err != nil || !found {
		return err
	}
	source, _ := region.OfKey(e.from)
	target, _ := region.OfKey(e.to)
	hashSharded := c.Placement.ShardBy != ""
	if hashSharded || !c.Placement.Includes(target) {
		return obstaclef("the placement of %s keeps its documents out of region %s", c.Name, target)
	}
	doc, err := stored.Value()
	if err != nil {
		return obstaclef("a document of %s is too large or too deep", c.Name)
	}
	if err := e.checkReferences(c, key, doc); err != nil {
		return err
	}
	// Placement.By is the field that selects a document's region. If it names the old region, it must now name the new one.
	if regionField, _ := doc.Get(c.Placement.By); c.Placement.By != "" && regionField.Str() == source {
		doc = doc.With(c.Placement.By, value.String(target))
	}
	d := Document{Collection: c.Name, Generation: c.Generation, Key: e.rename(key), Text: value.AppendJSON(nil, e.rewrite(doc))}
	// An increase-only field can be sealed, which forbids further change. The JSON does not show that, so it is sent separately.
	for _, field := range c.Promises.Increasing {
		state, err := e.view.IncreasingState(c.Name, key, field)
		if err != nil {
			return err
		}
		if state.Sealed != 0 {
			d.Sealed = append(d.Sealed, field)
		}
	}
	e.documents = append(e.documents, d)
	e.bytes += len(d.Collection) + len(d.Key) + len(d.Text) + documentOverhead
	if e.bytes > maxOfferBytes || len(e.documents) > maxOfferDocuments {
		return obstaclef("it has more than %d MiB or %d documents", maxOfferBytes>>20, maxOfferDocuments)
	}
	return nil
}

// checkReferences refuses foreign keys and graph edges that would cross regions after the move.
func (e *export) checkReferences(c *fabric.Collection, key string, doc value.Value) error {
	source, _ := region.OfKey(e.from)
	for _, f := range c.References {
		if _, remote := f.RemoteTarget(doc, source); remote { // the import checks it like any new reference
			continue
		}
		if target, ok := f.Target(doc); ok && !belongsTo(e.from, target) {
			return obstaclef("it refers to another data subject by %s", f.Name())
		}
	}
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
