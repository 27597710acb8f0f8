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

// Locations commit without consensus, so two of them could give the same unique email address to different users. To prevent that,
// each unique value has one owning location at a time, and only the owner may write it. Strong (linearizable) documents work the
// same way; the owner of such a document is called its home. Anything that is owned like this is a resource.
//
// A resource belongs to its collection's default owner, unless an ownership document in the collection _owners names another location.
//
// The checks in this file run while a transaction is prepared, before the sequencer, the fabric's single writer at this location,
// commits it. They list the resources that the transaction needs. If some are owned elsewhere (Prepared.Lacks), the caller acquires
// them and prepares the transaction again. The commit itself hands back those that are no longer needed (releaseResources).

// neededResource is a resource that this location must own when the transaction commits.
type neededResource struct {
	resource
	name        string
	key         []byte // store key of its ownership document
	document    string // key of the strong document, if the resource covers just one
	owner       clock.Origin
	transferred bool // the ownership document exists
}

// ownershipNeeds is what a transaction must own, and which part of that other locations hold.
type ownershipNeeds struct {
	resources    []neededResource
	byName       map[string]int // indexes resources once there are many
	missing      []neededResource
	shortages    []escrowShortage // bounded counters for which this location has too little escrow
	spendsEscrow bool             // the transaction changes bounded counters
	// unconfirmed is set if the transaction needs a strong document that this location owns according to its store, but the peers have
	// not confirmed its membership since it started. They may have evicted it while it was down, and taken over (restart.go).
	unconfirmed bool
	scanned     []*schema.Collection // strong collections that the transaction has read other than by key
	// readsIndex is set if the transaction searched an index. After repeated conflicts the sequencer normally prepares a transaction
	// under its own lock. It cannot do so with this one, because indexes lack the writes of the group commit that it is building.
	readsIndex bool
	// deputy is set if the outcome relies on a constraint that the other fields do not show, as that of a repeat or a bulk write can.
	deputy   bool
	replayed bool // some writes of a bulk request are answered from their records
}

// find returns the needed resource with a name, or nil.
func (n *ownershipNeeds) find(name string) *neededResource {
	if n.byName != nil {
		if i, ok := n.byName[name]; ok {
			return &n.resources[i]
		}
		return nil
	}
	if i := slices.IndexFunc(n.resources, func(n neededResource) bool { return n.name == name }); i >= 0 {
		return &n.resources[i]
	}
	return nil
}

func (n *ownershipNeeds) add(r neededResource) {
	if n.resources = append(n.resources, r); len(n.resources) == indexFrom {
		n.byName = make(map[string]int, 2*indexFrom)
		for i := range n.resources {
			n.byName[n.resources[i].name] = i
		}
	} else if n.byName != nil {
		n.byName[r.name] = len(n.resources) - 1
	}
}

// constraintCheck checks a transaction in preparation against the constraints of its collections (schema.Promises), and
// collects the resources that it needs.
type constraintCheck struct {
	*Core
	p *Prepared
}

// require records that the transaction needs a resource, and reports whether this location owns it.
func (c constraintCheck) require(r resource) (bool, error) { return c.requireFor(r, "") }

// requireFor is like require, and also records the key of the strong document that r covers, if there is one.
func (c constraintCheck) requireFor(r resource, document string) (bool, error) {
	name, self := r.name(), c.p.seen.self
	if n := c.p.needs.find(name); n != nil {
		return n.owner == self, nil
	}
	// Assume the default owner, or its successor if it has left the fabric. A stored ownership document overrides that.
	n := neededResource{resource: r, name: name, document: document, key: ownerKey(c.Core, c.p.schema, name)}
	n.owner = c.promises.owners.successor(r.collection.Promises.Owner)
	if n.key != nil {
		record, err := c.get(c.p, n.key)
		if err != nil {
			return false, err
		}
		c.p.Reads = append(c.p.Reads, guard(n.key)) // guard hashes the key for conflict detection
		n.owner, n.transferred = c.promises.owners.owner(r, record)
	}
	c.p.needs.add(n)
	if n.owner != self {
		c.p.needs.missing = append(c.p.needs.missing, n)
		return false, nil
	}
	return true, nil
}

// Lacks reports whether the transaction needs something that another location owns, and so cannot commit yet.
func (p *Prepared) Lacks() bool {
	return len(p.needs.missing)+len(p.needs.shortages) > 0 || p.needs.unconfirmed
}

// atHome reports whether this location is the home of a strong document, and records that the transaction needs it to be. Only
// the home knows the document's current state.
func (c constraintCheck) atHome(collection *schema.Collection, key string) (bool, error) {
	if c.p.reader != nil {
		return true, nil // an interactive transaction is checked at its commit
	}
	if collection.Promises.Home == schema.HomeCollection {
		// The collection is owned as a whole. Record no key, or releaseResources would give it up when this one document is absent.
		key = ""
	}
	owned, err := c.requireFor(homeResource(collection, key), key)
	if owned && c.promises.owners.unconfirmed.Load() {
		owned, c.p.needs.unconfirmed = false, true
	}
	return owned, err
}

// reserveUniqueValues checks the unique keys of the documents as the transaction leaves them, and requires ownership of the values it writes.
func (c constraintCheck) reserveUniqueValues() error {
	taken := map[string]string{} // maps a unique key and its value to the document that has it
	for _, d := range c.p.docs {
		for _, fields := range d.collection.Promises.Unique {
			if !d.changed || !d.exists {
				continue
			}
			encoded, complete := uniqueValue(fields, d.value)
			if !complete {
				continue
			}
			name := schema.UniqueName(fields)
			id := d.collection.Name + "\x00" + name + "\x00" + string(encoded)
			if other, duplicate := taken[id]; duplicate {
				return d.failed(uniqueViolated(d, name, other))
			}
			taken[id] = d.key
			old, wasComplete := uniqueValue(fields, d.oldValue)
			keepsValue := wasComplete && d.stored && string(old) == string(encoded)
			if keepsValue && !d.assignsAny(fields) {
				continue
			}
			if err := c.reserveUniqueValue(d, fields, encoded); err != nil {
				return err
			}
			if k := d.collection.SpanningKey(fields); k != nil {
				if err := c.needReservation(d, k, encoded, keepsValue); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// assignsAny reports whether the transaction assigns one of the fields, even to its old value. Such a write wins over
// concurrent writes of the field, which may have released the value to another document.
func (d *writing) assignsAny(fields []string) bool {
	return slices.ContainsFunc(d.written, func(op crdt.Op) bool {
		return len(op.Path) == 0 || slices.ContainsFunc(fields, func(field string) bool {
			path, _, err := schema.FieldPath(field)
			return err == nil && path[0] == op.Path[0]
		})
	})
}

// reserveUniqueValue fails if the index shows that another document has the value. Otherwise it records that the transaction
// must own the value. It returns ErrStale if the sequencer itself prepares the transaction; see ownershipNeeds.readsIndex.
func (c constraintCheck) reserveUniqueValue(d *writing, fields []string, encoded []byte) error {
	c.p.needs.readsIndex = true
	if preparedBySequencer := c.p.inOrder; preparedBySequencer {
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
	lower := append(slices.Clone(space), encoded...)
	var holder string
	err := each(c.db, lower, layout.End(lower), func(key, _ []byte) error {
		other, err := index.Key(&x, key[len(space):])
		if err != nil || other == d.key || holder != "" {
			return err
		}
		// A document that this transaction changes is compared in its new state, by reserveUniqueValues.
		if o := c.p.find(c.keys.Document(nil, d.collection.Number, other)); o == nil || !o.changed {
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
	_, err = c.require(newResource(d.collection, uniqueValueRight, append([]byte(x.Name+"\x00"), encoded...)))
	return err
}

// unsetUniqueOps returns the operations that clear the unique values of a removed document. A concurrent update could restore
// the document after another one has taken the values.
func (d *writing) unsetUniqueOps() []crdt.Op {
	var out []crdt.Op
	for _, fields := range d.collection.Promises.Unique {
		for _, field := range fields {
			path, _, err := schema.FieldPath(field)
			if old := valueAt(d.oldValue, path); err == nil && !old.IsNull() {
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

// uniqueValue returns the value of a unique key in index encoding. complete is false if a field is missing, which exempts the
// document.
func uniqueValue(fields []string, doc value.Value) (key []byte, complete bool) {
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

// releaseResources adds the writes that release resources after use. A unique value returns to its default owner, whose index
// will show that the value is taken. So does the ownership of a strong document that is absent after the transaction.
func (c constraintCheck) releaseResources() error {
	for _, n := range c.p.needs.resources {
		switch release := n.kind == uniqueValueRight || n.document != "" && c.removesDocument(&n); {
		case n.transferred && release:
			if err := c.writeOwners("t:"+n.name, value.Null()); err != nil {
				return err
			}
		case n.kind == uniqueValueRight && n.key != nil:
			// There is no ownership document to remove, but two local transactions that take the same value must still conflict.
			// Both have read n.key, so delete a dummy key and have conflict detection count that as a write of n.key.
			c.p.Deletes = append(c.p.Deletes, sequencer.Put{Key: append(slices.Clone(n.key), 0), Guard: guard(n.key)})
		}
	}
	return c.transferToNamedHomes()
}

// enforce checks the transaction against strong documents and unique keys.
func (c constraintCheck) enforce() error {
	constrained := len(c.p.needs.resources) > 0 || slices.ContainsFunc(c.p.docs, func(d *writing) bool { return len(d.collection.Promises.Unique) > 0 })
	if !constrained {
		return nil
	}
	if err := c.reserveUniqueValues(); err != nil || c.p.Lacks() {
		return err
	}
	if c.p.subjects.ignored {
		if err := c.fenceMovedValues(); err != nil {
			return err
		}
	}
	return c.releaseResources()
}

// removesDocument reports whether the document is absent after the transaction.
func (c constraintCheck) removesDocument(home *neededResource) bool {
	d := c.p.find(c.keys.Document(nil, home.collection.Number, home.document))
	return d != nil && !d.exists
}

// transferToNamedHomes serves collections in which a field of each document names its owner. If that field is "site", a write
// of {"site": "fra"} also transfers the document to the location fra.
func (c constraintCheck) transferToNamedHomes() error {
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
		home := homeResource(d.collection, d.key).name()
		if c.p.needs.find(home) == nil || m.Origin == c.p.seen.self {
			continue
		}
		if err := c.writeOwners("t:"+home, ownerDocument(m.Origin)); err != nil {
			return err
		}
	}
	return nil
}

func ownerDocument(o clock.Origin) value.Value {
	return value.Object(value.Member{Name: "to", Value: value.Int(int64(o))})
}

// writeOwners adds a write of _owners to the transaction. A null document is a removal.
// The owner of a resource is stored under "t:" and the name of the resource.
func (c constraintCheck) writeOwners(key string, doc value.Value) error {
	coll, ok := c.p.schema.Collection(OwnersCollection)
	if !ok {
		return failure(Failed, "the collection %s is missing", OwnersCollection)
	}
	d, err := c.document(c.p, coll, key, false)
	if err != nil {
		return err
	}
	d.value, d.exists, d.dirty = doc, !doc.IsNull(), true
	if err := c.finish(c.p, d); err != nil {
		return err
	}
	return c.p.hashBody()
}
