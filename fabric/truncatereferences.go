package fabric

import (
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A deferred truncation masks only documents whose removal changes no other one. It decides the rest at once: orphans, retained parents,
// and parents that still have children. Only concurrent writes make those, because a location refuses to truncate what others refer to.

// addLinkedKeys adds the store keys of those documents in the truncated collection.
func (t *truncationMerge) addLinkedKeys(keys map[string]bool) error {
	c := t.core
	v := newVisibility(c, c.current, nil, true)
	for _, fk := range t.coll.References {
		if err := v.scan(fk, c.keys.OrphanSpace(fk.Index.Number), func(orphan string) (bool, error) {
			keys[string(c.keys.Document(nil, t.coll.Number, orphan))] = true
			return true, nil
		}); err != nil {
			return err
		}
	}
	for _, fk := range t.coll.ReferencedBy {
		restartSweeps(c, fk.From) // a build finds the children that its index still lacks
		if t.deferred && fk.From.Number == t.coll.Number {
			continue // the children that survive are written again, which decides their parents
		}
		if err := v.addParentKeys(fk, keys); err != nil {
			return err
		}
	}
	if !t.coll.RetainsReferenced() {
		return nil
	}
	return c.promises.eachOverruled(t.coll, func(dkey []byte) error {
		keys[string(dkey)] = true
		return nil
	})
}

// addParentKeys adds the store keys of all documents that a reference leads to.
func (v *visibility) addParentKeys(fk *schema.ForeignKey, keys map[string]bool) error {
	c := v.core
	space := string(c.keys.DocumentSpace(fk.To.Number))
	add := func(_, child []byte) error {
		if child == nil || codec.RecordHidden(child) {
			return nil
		}
		if key, refers := fk.Target(value.Lazy(codec.RecordText(child))); refers {
			keys[space+key] = true
		}
		return nil
	}
	if c.links.filled[fk.Index.Number] {
		return c.eachRecord(fk.From.Number, add)
	}
	for parent := range c.links.referring {
		if strings.HasPrefix(parent, space) {
			keys[parent] = true
		}
	}
	return v.scan(fk, c.keys.IndexSpace(nil, fk.Index.Number), func(child string) (bool, error) {
		record, err := c.current(c.keys.Document(nil, fk.From.Number, child))
		if err != nil {
			return false, err
		}
		return true, add(nil, record)
	})
}

// releaseParents has the retained documents of other collections decided again, since their children may be masked now.
func (t *truncationMerge) releaseParents() error {
	c, number := t.core, t.coll.Number
	if !t.deferred || len(t.coll.References) == 0 {
		return nil
	}
	before := c.links.truncated
	t.undone = append(t.undone, func() { c.links.truncated = before })
	c.links.truncated = append(c.links.truncated, number)
	if t.visibility == nil {
		t.visibility = newVisibility(c, c.current, nil, true)
	}
	for _, parents := range retainedCollections(t.coll) {
		if err := t.visibility.markOverruled(parents); err != nil {
			return err
		}
	}
	return nil
}
