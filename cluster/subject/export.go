package subject

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A data subject is a person with their documents. These constants limit the size of a subject that can move to another region
// (geo-partition), because the move sends one message, the Offer, which the target imports in one transaction.
const (
	maxOfferBytes     = 32 << 20
	maxOfferDocuments = 100_000 - 1 // the subject's progress record takes one write too
	documentOverhead  = 64          // bytes of an encoded Document besides its strings
)

// export reads the documents of a moving subject, and rewrites their keys and references for its new name. A name is the key
// prefix REGION:ID. An error from obstaclef says why the subject cannot move.
type export struct {
	view      *fabric.View
	from, to  string // the subject's old and new names
	documents []Document
	bytes     int
}

func (e *export) run() error {
	placed := placedCollections(e.view) // the collections that are partitioned by region
	for _, c := range placed {
		if err := eachStored(e.view, c, e.from, func(key string) error { return e.add(c, key) }); err != nil {
			return err
		}
	}
	return eachForeignEdge(e.view, placed, e.from, e.checkReferrer)
}

func (e *export) add(c *fabric.Collection, key string) error {
	stored, found, err := e.view.Get(c.Name, key)
	if err != nil || !found {
		return err
	}
	source, _ := region.OfKey(e.from)
	target, _ := region.OfKey(e.to)
	if c.Placement.ShardBy != "" || !c.Placement.Includes(target) {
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
	if placing, _ := doc.Get(c.Placement.By); c.Placement.By != "" && placing.Str() == source {
		doc = doc.With(c.Placement.By, value.String(target))
	}
	d := Document{Collection: c.Name, Generation: c.Generation, Key: e.rename(key), Text: value.AppendJSON(nil, e.rewrite(doc))}
	for _, field := range c.Promises.Increasing { // increase-only fields, which may be sealed against further change
		state, err := e.view.Increase(c.Name, key, field)
		if err != nil {
			return err
		}
		if state.Sealed != 0 {
			d.Sealed = append(d.Sealed, field)
		}
	}
	e.documents = append(e.documents, d)
	if e.bytes += len(d.Collection) + len(d.Key) + len(d.Text) + documentOverhead; e.bytes > maxOfferBytes || len(e.documents) > maxOfferDocuments {
		return obstaclef("it has more than %d MiB or %d documents", maxOfferBytes>>20, maxOfferDocuments)
	}
	return nil
}

// checkReferences refuses references and edges that would cross regions after the move.
func (e *export) checkReferences(c *fabric.Collection, key string, doc value.Value) error {
	for _, f := range c.References {
		if target, ok := f.Target(doc); ok && !belongsTo(e.from, target) {
			return obstaclef("it refers to another data subject by %s", f.Name())
		}
	}
	for _, end := range []string{"_from", "_to"} {
		id, _ := doc.Get(end)
		collection, vertex, _ := strings.Cut(id.Str(), "/")
		if _, placed := e.view.Collection(collection); c.Type == fabric.EdgeCollection && placed && !belongsTo(e.from, vertex) {
			return obstaclef("an edge of %s joins it to another data subject", c.Name)
		}
	}
	for _, f := range c.ReferencedBy {
		if f.Unindexed { // the move could not remove the original
			return obstaclef("the references of %s on %s and %s share an index: drop one of them", f.From.Name, f.Field, f.Index.Fields[0])
		}
		if err := eachReferrer(e.view, f, key, func(child string) error { return e.checkReferrer(f.From, child) }); err != nil {
			return err
		}
	}
	return nil
}

func (e *export) checkReferrer(c *fabric.Collection, key string) error {
	if belongsTo(e.from, key) {
		return nil
	}
	if _, found, err := e.view.Get(c.Name, key); err != nil || !found {
		return err
	}
	return obstaclef("another data subject refers to it in %s", c.Name)
}

// rename converts a key or an _id of the subject, and returns any other text unchanged.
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
