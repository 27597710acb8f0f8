package schema

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A foreign key crosses scopes if a document and its parent can be in different shards or regions, or if only one of them is global.
// Package spanning describes how it is enforced then.

// Colocated reports whether every scope that stores the referring collection also stores the other one. A nil placement is global.
func Colocated(from, to *region.Placement) bool {
	switch {
	case from == nil || to == nil:
		return from == to
	case len(from.Here) > 0:
		return !slices.ContainsFunc(from.Here, func(name string) bool { return !to.Includes(name) })
	}
	return len(to.Here) == 0 && from.Shards == to.Shards
}

// RemoteForeignKey returns the foreign key of r in a scope that lacks the target collection, or nil if it has no effect there.
func (r Reference) RemoteForeignKey(from *Collection) *ForeignKey {
	f, err := r.ForeignKey(from, &Collection{CollectionSpec: CollectionSpec{Name: r.Collection}})
	if err != nil || r.HideChild || from.Placement == nil || from.DefinitionOnly() || !from.HoldsDocuments() {
		return nil
	}
	f.Remote = true
	return f
}

// MayCross reports whether a parent can be in another scope. HideChild rules that out, because no merge changes two scopes.
func (f *ForeignKey) MayCross() bool {
	return !f.HideChild && !f.To.Derived && (f.Remote || f.From.Placement != nil || f.To.Placement != nil)
}

// RemoteTarget is like Target for a document in the given scope, but ok is false unless the parent belongs to another one.
func (f *ForeignKey) RemoteTarget(doc value.Value, scope string) (key string, ok bool) {
	if !f.MayCross() {
		return "", false
	}
	if key, ok = f.Target(doc); !ok || f.To.Placement == nil {
		return key, ok && f.Remote
	}
	if f.OmitsShard(doc) { // such a key means a row of the same shard
		return key, false
	}
	home, err := f.To.Placement.RegionOfKey(key)
	return key, err == nil && home != scope
}

// IsAssignedBy reports whether an operation writes the field, or an object around it.
func (f *ForeignKey) IsAssignedBy(op crdt.Op) bool {
	return len(op.Path) <= len(f.path) && slices.Equal(op.Path, f.path[:len(op.Path)])
}

// addCrossing lists a foreign key among the Crossing ones, if it is one.
func (c *Collection) addCrossing(f *ForeignKey) {
	if !f.MayCross() {
		return
	}
	declared := c.Promises
	if c.Definition != nil {
		declared = c.Definition.Promises() // its numbers are the same in all scopes
	}
	sum := sha256.Sum256([]byte(unicode15.Sprintf("%s %q %d", c.Key(), f.Field, declared.Numbers[f.PromiseName()])))
	f.ID = fmt.Sprintf("%x", sum[:6])
	if !c.DefinitionOnly() {
		c.Crossing = append(c.Crossing, f)
	}
}

// PromiseName returns the name under which the collection lists the foreign key.
func (f *ForeignKey) PromiseName() string { return NameOf(ReferenceKind, f.Field) }

// ForeignKeys returns References and the Remote foreign keys.
func (c *Collection) ForeignKeys() []*ForeignKey {
	all := slices.Clip(c.References)
	for _, f := range c.Crossing {
		if f.Remote {
			all = append(all, f)
		}
	}
	return all
}
