package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// need is a thing that a transaction must own when it is sequenced.
type need struct {
	thing
	name     string
	key      []byte // of the document that says who owns it
	document string // whose home it is, by key; "" for other things
	owner    clock.Origin
	given    bool // there is such a document
}

// needs is what a transaction must own, and what of it is elsewhere.
type needs struct {
	things []need
	places map[string]int // of things by name, once there are many
	lacks  []need
	short  []shortage // bounded counters that it would change by more than the rights here allow
	spends bool       // it changes bounded counters
	// unconfirmed says that a home is here by what is on disk, while this location may have been evicted (restart.go).
	unconfirmed bool
	scanned     []*schema.Collection // strong ones of which it has read more than single documents
	// beside says that the transaction looked into an index, where it sees only what is visible. So it must be prepared
	// beside others: in order, something of the open group could be missing.
	beside bool
}

// named finds a thing that is needed already, nil when it is not.
func (n *needs) named(name string) *need {
	if n.places != nil {
		if i, ok := n.places[name]; ok {
			return &n.things[i]
		}
		return nil
	}
	if i := slices.IndexFunc(n.things, func(n need) bool { return n.name == name }); i >= 0 {
		return &n.things[i]
	}
	return nil
}

func (n *needs) add(t need) {
	if n.things = append(n.things, t); len(n.things) == indexFrom {
		n.places = make(map[string]int, 2*indexFrom)
		for i := range n.things {
			n.places[n.things[i].name] = i
		}
	} else if n.places != nil {
		n.places[t.name] = len(n.things) - 1
	}
}

// promising is a transaction that may need to own something.
type promising struct {
	*Core
	p *Prepared
}

// own notes that the transaction needs a thing, and says whether this location has it.
func (c promising) own(t thing) (bool, error) { return c.ownFor(t, "") }

// ownFor is own for the home of one document.
func (c promising) ownFor(t thing, document string) (bool, error) {
	name := t.name()
	if n := c.p.needs.named(name); n != nil {
		return n.owner == c.p.seen.self, nil
	}
	n := need{thing: t, name: name, document: document, key: ownerKey(c.Core, c.p.schema, name), owner: c.owners.heir(t.collection.Promises.Owner)}
	if n.key != nil {
		record, err := c.get(c.p, n.key)
		if err != nil {
			return false, err
		}
		c.p.Reads = append(c.p.Reads, guard(n.key))
		n.owner, n.given = c.owners.owner(t, record)
	}
	c.p.needs.add(n)
	if n.owner != c.p.seen.self {
		c.p.needs.lacks = append(c.p.needs.lacks, n)
		return false, nil
	}
	return true, nil
}

// Lacks says whether the transaction needs something that another location owns. It cannot be sequenced then.
func (p *Prepared) Lacks() bool {
	return len(p.needs.lacks)+len(p.needs.short) > 0 || p.needs.unconfirmed
}

// atHome says whether a write can be judged here. Of a strong document only its home knows what it is now.
func (c promising) atHome(collection *schema.Collection, key string) (bool, error) {
	if c.p.reader != nil {
		return true, nil // an interactive transaction is judged when it is committed
	}
	if collection.Promises.Home == schema.HomeCollection {
		key = "" // one document does not decide where the home of all goes
	}
	here, err := c.ownFor(homeOf(collection, key), key)
	if here && c.owners.unconfirmed.Load() {
		here, c.p.needs.unconfirmed = false, true
	}
	return here, err
}

// reserveValues checks the unique keys that the transaction's documents have after it, and needs the right to use those that
// it writes. It runs when the documents are finished.
func (c promising) reserveValues() error {
	taken := map[string]string{} // what documents of this transaction have, by key and value
	for _, d := range c.p.docs {
		for _, fields := range d.collection.Promises.Unique {
			if !d.changed || !d.exists {
				continue
			}
			now, whole := uniqueValue(fields, d.value)
			if !whole {
				continue
			}
			name := schema.UniqueName(fields)
			id := d.collection.Name + "\x00" + name + "\x00" + string(now)
			if other, twice := taken[id]; twice {
				return d.failed(uniqueViolated(d, name, other))
			}
			taken[id] = d.key
			if was, had := uniqueValue(fields, d.oldValue); had && d.stored && string(was) == string(now) && !d.writes(fields) {
				continue
			}
			if err := c.reserveValue(d, fields, now); err != nil {
				return err
			}
		}
	}
	return nil
}

// writes says whether the transaction assigns one of the fields, be it to what it was. That beats concurrent writes of the field,
// which may have given its value to another document.
func (d *writing) writes(fields []string) bool {
	return slices.ContainsFunc(d.written, func(op crdt.Op) bool {
		return len(op.Path) == 0 || slices.ContainsFunc(fields, func(field string) bool {
			path, _, err := schema.FieldPath(field)
			return err == nil && path[0] == op.Path[0]
		})
	})
}

func (c promising) reserveValue(d *writing, fields []string, now []byte) error {
	if c.p.needs.beside = true; c.p.inOrder {
		return sequencer.ErrStale
	}
	x, ok := d.collection.IndexNamed(schema.UniqueName(fields))
	if !ok {
		return failure(Failed, "the index of the unique key %v is missing", fields).in(d.collection.Name, d.key)
	}
	if !x.Ready {
		return failure(Overloaded, "the index of the unique key %s is still being built at this location: try again in a moment", strings.Join(fields, ", ")).
			in(d.collection.Name, d.key)
	}
	space := c.keys.IndexSpace(nil, x.Number)
	lower := append(slices.Clone(space), now...)
	var holder string
	err := each(c.db, lower, layout.End(lower), func(key, _ []byte) error {
		other, err := index.Key(&x, key[len(space):])
		if err != nil || other == d.key || holder != "" {
			return err
		}
		// Documents that the transaction writes as well are compared as they become.
		if o := c.p.find(c.keys.Document(nil, d.collection.Number, other)); o == nil || !o.dirty {
			holder = other
		}
		return nil
	})
	if err != nil {
		return err
	}
	if holder != "" {
		return d.failed(uniqueViolated(d, x.Name, holder))
	}
	_, err = c.own(thingOf(d.collection, thingValue, append([]byte(x.Name+"\x00"), now...)))
	return err
}

// freeing takes its unique values from a document that is removed. A concurrent update may bring it back, when the values
// have long gone to another one.
func (d *writing) freeing() []crdt.Op {
	var out []crdt.Op
	for _, fields := range d.collection.Promises.Unique {
		for _, field := range fields {
			path, _, err := schema.FieldPath(field)
			if there := valueAt(d.oldValue, path); err == nil && !there.IsNull() {
				out = append(out, crdt.Op{Kind: crdt.OpUnset, Path: path})
			}
		}
	}
	return out
}

func valueAt(doc value.Value, path value.Path) value.Value {
	for _, name := range path {
		doc, _ = doc.Get(name)
	}
	return doc
}

// uniqueValue is the value of a unique key as indexes have it. Documents that lack one of its fields are not bound.
func uniqueValue(fields []string, doc value.Value) (key []byte, whole bool) {
	values := make([]value.Value, len(fields))
	for i, field := range fields {
		path, _, err := schema.FieldPath(field)
		if err != nil {
			return nil, false
		}
		if values[i] = valueAt(doc, path); values[i].IsNull() {
			return nil, false
		}
	}
	return index.Prefix(values), true
}

// handOn adds to the transaction what becomes of the things that it used. A unique value goes back to the location that
// gives them out, which from then on sees in the documents who has it. The home of a removed document goes back as well.
func (c promising) handOn() error {
	for _, n := range c.p.needs.things {
		switch back := n.kind == thingValue || n.document != "" && c.removes(&n); {
		case n.given && back:
			if err := c.writeOwners("t:"+n.name, value.Null()); err != nil {
				return err
			}
		case n.kind == thingValue && n.key != nil:
			// Another transaction of this location that takes the same value must notice. No document has the key that is deleted.
			c.p.Deletes = append(c.p.Deletes, sequencer.Put{Key: append(slices.Clone(n.key), 0), Guard: guard(n.key)})
		}
	}
	return c.toNamedHomes()
}

// keepPromises makes sure that the transaction may do what it does to collections with promises.
func (c promising) keepPromises() error {
	promised := len(c.p.needs.things) > 0 || slices.ContainsFunc(c.p.docs, func(d *writing) bool { return len(d.collection.Promises.Unique) > 0 })
	if !promised {
		return nil
	}
	if err := c.reserveValues(); err != nil || c.p.Lacks() {
		return err
	}
	return c.handOn()
}

// removes says whether a document is not there after the transaction.
func (c promising) removes(home *need) bool {
	d := c.p.find(c.keys.Document(nil, home.collection.Number, home.document))
	return d != nil && !d.exists
}

// toNamedHomes gives documents whose home a field names to that location.
func (c promising) toNamedHomes() error {
	for _, d := range c.p.docs {
		field := d.collection.Promises.Home
		if field == "" || field == schema.HomeDocument || field == schema.HomeCollection || !d.changed || !d.exists {
			continue
		}
		path, _, err := schema.FieldPath(field)
		if err != nil {
			continue
		}
		v := valueAt(d.value, path)
		m, known := c.p.seen.members.ByName(v.Str())
		if !known && d.stored && value.Equal(v, valueAt(d.oldValue, path)) {
			continue // the location has left the fabric since
		}
		if !known {
			return failure(BadDocument, "the field %s names the home of the document: want a location of this fabric, not %s", field, v).in(d.collection.Name, d.key)
		}
		home := homeOf(d.collection, d.key).name()
		if c.p.needs.named(home) == nil || m.Origin == c.p.seen.self {
			continue
		}
		if err := c.writeOwners("t:"+home, givenTo(m.Origin)); err != nil {
			return err
		}
	}
	return nil
}

func givenTo(o clock.Origin) value.Value {
	return value.Object(value.Member{Name: "to", Value: value.Int(int64(o))})
}

// writeOwners adds a write to _owners to a transaction: null removes the document.
func (c promising) writeOwners(key string, doc value.Value) error {
	in, ok := c.p.schema.Collection(OwnersCollection)
	if !ok {
		return failure(Failed, "the collection %s is missing", OwnersCollection)
	}
	d, err := c.document(c.p, in, key, false)
	if err != nil {
		return err
	}
	d.value, d.exists, d.dirty = doc, !doc.IsNull(), true
	if err := c.finish(c.p, d); err != nil {
		return err
	}
	return c.p.hashBody()
}
