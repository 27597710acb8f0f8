package policy

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Collection is what a caller may do with one collection.
type Collection struct {
	right         Right
	reads, writes []*grant // of roles whose conditions can hold
	seesAll       bool     // every document, with every field
	changesAll    bool
	ever          *mask // what is hidden of some document
	// seesDocument, unless nil, hides documents by their keys or content, whatever the roles say of the collection.
	seesDocument func(key string, doc value.Value) bool
}

// Denied is an error that says what is not allowed.
type Denied struct {
	Missing Right // that would allow it; 0 when a condition or a field is in the way
	Text    string
}

// Error implements error.
func (d *Denied) Error() string { return d.Text }

func deny(format string, args ...any) error { return &Denied{Text: fmt.Sprintf(format, args...)} }

// Missing is the error for a right to a collection that is not there.
func Missing(right Right, collection string) error {
	return &Denied{Missing: right, Text: fmt.Sprintf("the right to %s the collection %q is missing", right, collection)}
}

// Right is the right to the collection; without any, the collection does not exist for the caller.
func (c *Collection) Right() Right { return c.right }

// Whole says that no condition and no hidden or fixed field limits the rights that there are.
func (c *Collection) Whole() bool {
	return c.SeesAll() && (c.changesAll || !c.right.Has(Write))
}

// SeesAll says that every document is seen, with every field.
func (c *Collection) SeesAll() bool { return c.right.Has(Read) && c.seesAll }

// SeesRows says that something of every document is seen.
func (c *Collection) SeesRows() bool {
	return c.right.Has(Read) && c.seesDocument == nil && (c.seesAll || slices.ContainsFunc(c.reads, func(g *grant) bool { return g.when == nil }))
}

// Nothing says that no document can be seen.
func (c *Collection) Nothing() bool { return !c.right.Has(Read) || !c.seesAll && len(c.reads) == 0 }

// everHidden finds what is hidden of some document: roles without a condition always take part.
func (c *Collection) everHidden() {
	if c.seesAll {
		return
	}
	always := false
	for _, g := range c.reads {
		switch {
		case g.when != nil:
			if !always {
				c.ever = either(c.ever, g.hidden)
			}
		case always:
			c.ever = both(c.ever, g.hidden)
		default:
			c.ever, always = g.hidden, true
		}
	}
}

// Hides says whether a field, something in it or what it stands in is hidden of some document.
func (c *Collection) Hides(path value.Path) bool { return c.ever.touches(path) }

// HidesFields says whether fields are hidden of some document.
func (c *Collection) HidesFields() bool { return c.ever != nil }

// Show gives a document as the caller sees it; false when it does not see it.
func (c *Collection) Show(doc value.Value) (value.Value, bool) {
	if c.seesDocument != nil {
		if key, _ := doc.Get("_key"); !c.seesDocument(key.Str(), doc) {
			return value.Null(), false
		}
	}
	hidden, ok := c.sees(func(b *predicate.Bound) bool { return b.Holds(doc) })
	switch {
	case !ok:
		return value.Null(), false
	case hidden.within(doc, value.Path{}) == nil:
		return doc, true
	}
	doc = hidden.take(doc)
	if rev, ok := doc.Get("_rev"); ok && len(rev.Str()) == rows.RevLen {
		content := value.AppendJSON(nil, doc.Without("_id").Without("_key").Without("_rev"))
		hash := rows.FormatRev(clock.Stamp{}, hashOf(content))[rows.StampLen:]
		doc = doc.With("_rev", value.String(rev.Str()[:rows.StampLen]+hash))
	}
	return doc, true
}

// ShowStored is Show for a document as it is stored: without its system attributes, and nothing is copied when nothing is
// hidden of it.
func (c *Collection) ShowStored(doc *rows.Row) (rows.Row, bool) {
	hidden, ok := c.sees(func(b *predicate.Bound) bool { return b.HoldsOf(doc.Text, doc.Collection.Name, doc.Key) })
	ok = ok && (c.seesDocument == nil || c.seesDocument(string(doc.Key), value.Lazy(doc.Text)))
	out := *doc
	if !ok || hidden == nil {
		return out, ok
	}
	if v := value.Lazy(doc.Text); hidden.within(v, value.Path{}) != nil {
		out.Text = value.AppendJSON(make([]byte, 0, len(doc.Text)), hidden.take(v))
		out.Hash = hashOf(out.Text)
	}
	return out, true
}

// hashOf stands in a revision for the hash of the whole content, which would let one find out what is hidden by trying.
func hashOf(shown []byte) uint32 { return crc32.ChecksumIEEE(shown) }

// sees tells whether a document is seen, and what of it is hidden.
func (c *Collection) sees(holds func(*predicate.Bound) bool) (hidden *mask, ok bool) {
	if c.seesAll {
		return nil, true
	}
	for _, g := range c.reads {
		switch {
		case g.when != nil && !holds(g.when):
			continue
		case ok:
			hidden = both(hidden, g.hidden)
		default:
			hidden, ok = g.hidden, true
		}
		if hidden == nil {
			break
		}
	}
	return hidden, ok
}

// Keep gives what is to replace a document with those of its fields that the caller does not see. It fails when that has a
// value for one of them.
func (c *Collection) Keep(old, next value.Value) (value.Value, error) {
	hidden, _ := c.sees(func(b *predicate.Bound) bool { return b.Holds(old) })
	if hidden == nil {
		return next, nil
	}
	if path := hidden.within(next, value.Path{}); path != nil {
		return next, deny("the field %q may not be written", path)
	}
	kept, path := hidden.restore(old, next, value.Path{})
	if path != nil {
		return next, deny("the field %q may not be replaced, as something in it is hidden", path)
	}
	return kept, nil
}

// Change says whether the caller may turn a document into another one: both whole, and null for none.
func (c *Collection) Change(old, next value.Value) error {
	if !c.right.Has(Write) {
		return &Denied{Missing: Write, Text: "the right to write is missing"}
	}
	if c.changesAll {
		return nil
	}
	var holding []*grant
	at := old
	if old.IsNull() {
		at = next
	}
	for _, g := range c.writes {
		if g.when == nil || g.when.Holds(at) {
			holding = append(holding, g)
		}
	}
	if len(holding) == 0 {
		return deny("documents like this one may not be written")
	}
	if next.IsNull() {
		if !slices.ContainsFunc(holding, func(g *grant) bool { return g.change == nil }) {
			return deny("the document may not be removed, as only some of its fields may be written")
		}
		return nil
	}
	if !slices.ContainsFunc(c.writes, func(g *grant) bool { return g.when == nil || g.when.Holds(next) }) {
		return deny("the document would become one that may not be written")
	}
	if path := changed(holding, old, next, nil); path != nil {
		return deny("the field %q may not be written", path)
	}
	return nil
}

// changed finds the first field that differs and that no grant allows to write.
func changed(by []*grant, old, next value.Value, path value.Path) value.Path {
	if value.Identical(old, next) {
		return nil
	}
	if slices.ContainsFunc(by, func(g *grant) bool { return g.allows(path) }) {
		return nil
	}
	if !members(old) || !members(next) || old.Len()+next.Len() == 0 {
		return path
	}
	for _, m := range next.Members() {
		was, _ := old.Get(m.Name)
		if found := member(by, was, m.Value, path, m.Name); found != nil {
			return found
		}
	}
	for _, m := range old.Members() {
		if _, ok := next.Get(m.Name); !ok {
			if found := member(by, m.Value, value.Null(), path, m.Name); found != nil {
				return found
			}
		}
	}
	return nil
}

// members tells whether a value can be gone through by members: what is missing has none.
func members(v value.Value) bool { return v.IsNull() || v.Kind() == value.KindObject }

func member(by []*grant, old, next value.Value, path value.Path, name string) value.Path {
	if len(path) == 0 && (name == "_key" || name == "_id" || name == "_rev") {
		return nil
	}
	return changed(by, old, next, path.With(name))
}

// allows tells whether all of a field may be written.
func (g *grant) allows(path value.Path) bool {
	return len(path) > 0 && !g.hidden.touches(path) && (g.change == nil || slices.ContainsFunc(g.change, path.HasPrefix))
}

// Deciding are the fields that decide whether a document is seen; an empty path is all of it.
func (c *Collection) Deciding() []value.Path {
	var list []value.Path
	for _, g := range c.reads {
		if g.when != nil {
			list = append(list, g.when.Condition().Fields()...)
		}
	}
	return list
}

// Filters are conditions that every document fulfils of which the caller sees something: one of the lists, and of that
// everything. They name no field that is hidden, and are nil when there is nothing to ask.
func (c *Collection) Filters() [][]predicate.Part {
	if c.seesAll {
		return nil
	}
	var out [][]predicate.Part
	for _, g := range c.reads {
		if g.when == nil {
			return nil
		}
		var list []predicate.Part
		for _, part := range g.when.Condition().Parts() {
			if !slices.ContainsFunc(part.Fields, c.ever.touches) {
				list = append(list, part)
			}
		}
		if list == nil {
			return nil
		}
		out = append(out, list)
	}
	return out
}
