package schema

import (
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Locations commit without coordination, so one can remove a customer (the parent) while another inserts an order (the child) that
// refers to it. A foreign key therefore also says how that conflict is resolved. Users declare a Reference among a collection's
// constraints (Promises), and this file resolves it to a ForeignKey.

// ForeignKey says that Field, in the documents of From, refers to a document of To. Both collections are live, that is, not dropped.
type ForeignKey struct {
	Field    string
	From, To *Collection
	// HideChild resolves the conflict by hiding the child. If false, the removed parent stays until its last reference is gone. All
	// foreign keys of a chain, such as items -> orders -> customers, share one value. If concurrent declarations disagree, false
	// applies.
	HideChild bool
	// Since is when the foreign key was declared, or 0 if it was declared with its collection. Documents removed before then
	// stay removed. It is Suspended while merges ignore the foreign key.
	Since clock.Time
	// Index is the index on the referring field. On a large collection it is not Ready at first.
	Index *Index
	// Unindexed means that Index covers another field and cannot find the referring documents. That lasts while a member runs a
	// version that gives both fields one index, see Collection.referenceIndex.
	Unindexed bool
	// Remote means that this scope does not store the parents' collection. To has only its name, and Index is filled in the background.
	Remote bool
	ID     string // names the declaration in all scopes; empty unless MayCross
	path   value.Path
}

// Suspended is the Since of a foreign key in a region whose members may differ in which expired parents they still store.
// Commits enforce it, but it neither retains nor hides a document until it gets a time.
const Suspended = clock.Time(math.MaxInt64)

// Hides reports whether a child is hidden while its parent is.
func (f *ForeignKey) Hides() bool { return f.HideChild && f.Since != Suspended }

// ForeignKey returns the foreign key that r declares between two collections, without its index.
func (r Reference) ForeignKey(from, to *Collection) (*ForeignKey, error) {
	path, err := parseFieldPath(r.Field)
	return &ForeignKey{Field: r.Field, From: from, To: to, HideChild: r.HideChild, Since: r.Since, path: path}, err
}

// Same reports whether two declarations are equal, ignoring when they were made.
func (r Reference) Same(other Reference) bool {
	r.Since = other.Since
	return r == other
}

// Target returns the key of the document that a document of From refers to. ok is false when it refers to none.
func (f *ForeignKey) Target(doc value.Value) (key string, ok bool) {
	if key, ok = f.written(doc); !ok || !f.To.Placement.IsBare(key) {
		return key, ok
	}
	if !f.To.Placement.HidesShard(key) {
		return f.To.Placement.WholeKeys(key)[0], true
	}
	// The key does not tell the shard, so it is that of the referring document.
	if from := f.From.Placement; from != nil && from.ShardBy != region.KeyField {
		placing, _ := doc.Get(from.ShardBy)
		if shard, err := from.RegionOfValue(placing); err == nil {
			return shard + ":" + key, true
		}
	}
	return key, true
}

// OmitsShard reports whether a document refers to a sharded one by a key that does not tell its shard.
func (f *ForeignKey) OmitsShard(doc value.Value) bool {
	key, ok := f.written(doc)
	return ok && f.To.Placement.HidesShard(key)
}

func (f *ForeignKey) written(doc value.Value) (key string, ok bool) {
	v, _ := doc.At(f.path)
	if v.Kind() != value.KindString {
		return "", false
	}
	if collection, key, isID := strings.Cut(v.Str(), "/"); isID {
		return key, collection == f.To.Name && key != ""
	}
	return v.Str(), v.Str() != ""
}

// Value returns what a document has in the field.
func (f *ForeignKey) Value(doc value.Value) value.Value {
	v, _ := doc.At(f.path)
	return v
}

// Patch returns the document that has only the field.
func (f *ForeignKey) Patch(v value.Value) value.Value {
	for _, name := range slices.Backward(f.path) {
		v = value.Object(value.Member{Name: name, Value: v})
	}
	return v
}

// ReferenceValues returns the ways to refer to a document: by its key and by its id, COLLECTION/KEY, and then both without a shard.
func (f *ForeignKey) ReferenceValues(key string) []value.Value {
	forms := []value.Value{value.String(key), value.String(f.To.Name + "/" + key)}
	if bare := region.BareKey(key); bare != key && f.To.Placement.IsBare(bare) {
		forms = append(forms, value.String(bare), value.String(f.To.Name+"/"+bare))
	}
	return forms
}

// Name returns the collection and the field, as in orders.customer.
func (f *ForeignKey) Name() string { return f.From.Name + "." + f.Field }

// Linked reports whether foreign keys begin or end at the collection.
func (c *Collection) Linked() bool { return len(c.References)+len(c.ReferencedBy) > 0 }

// RetainsReferenced reports whether documents of the collection stay visible after their removal while others refer to them.
func (c *Collection) RetainsReferenced() bool {
	return slices.ContainsFunc(c.ReferencedBy, func(f *ForeignKey) bool { return !f.HideChild })
}

// ReferenceIndex is the name of the index that comes with a reference.
func ReferenceIndex(field string) string {
	return "reference_" + strings.NewReplacer("`", "", ".", "_").Replace(field)
}

// Clashes reports whether two references are on different fields whose indexes get the same name, such as a.b and a_b.
func (r Reference) Clashes(other Reference) bool {
	path, _ := parseFieldPath(r.Field) // parseReferences has validated both fields
	otherPath, _ := parseFieldPath(other.Field)
	return ReferenceIndex(r.Field) == ReferenceIndex(other.Field) && !path.Equal(otherPath)
}

// referenceIndex names the index of a declared reference. Clashing references come from older versions and concurrent declarations.
// All but the first get a name that no other index can have, once the promises are written in parts.
func (c *Collection) referenceIndex(r Reference) string {
	clashesWithEarlier := func(other Reference) bool { return other.Field < r.Field && other.Clashes(r) }
	if c.HasParts && slices.ContainsFunc(c.Promises.Reference, clashesWithEarlier) {
		return "reference:" + r.Field
	}
	return ReferenceIndex(r.Field)
}

// addReferenceIndexes adds the indexes that the declared references need.
func (c *Collection) addReferenceIndexes(numbers Numbers) {
	for _, r := range c.Promises.Reference {
		x := Index{IndexSpec: IndexSpec{Name: c.referenceIndex(r), Type: Persistent, Fields: []string{r.Field}, Sparse: true}, Reference: true}
		if _, taken := c.IndexNamed(x.Name); !taken {
			c.addIndex(x, numbers)
		}
	}
}

// link sets the foreign keys among the given collections, which are sorted by number. None of their foreign keys may lead outside
// the list.
func (s *Schema) link(collections []*Collection) {
	var all []*ForeignKey
	for _, c := range collections {
		for _, r := range c.Promises.Reference {
			f := s.resolve(c, r)
			if f == nil {
				continue
			}
			for i := range c.Indexes {
				if x := &c.Indexes[i]; x.Reference && x.Name == c.referenceIndex(r) {
					f.Index, f.Unindexed = x, r.Clashes(Reference{Field: x.Fields[0]})
				}
			}
			if f.Index == nil {
				continue
			}
			if f.Remote {
				c.addCrossing(f)
				continue
			}
			c.References, f.To.ReferencedBy = append(c.References, f), append(f.To.ReferencedBy, f)
			all = append(all, f)
		}
	}
	// All foreign keys of a chain must agree on HideChild, so propagate false until nothing changes.
	for changed := true; changed; {
		changed = false
		for _, f := range all {
			if f.HideChild && (f.To.RetainsReferenced() || slices.ContainsFunc(f.To.References, retainsParent) || slices.ContainsFunc(f.From.ReferencedBy, retainsParent)) {
				f.HideChild, changed = false, true
			}
		}
	}
	for _, f := range all {
		f.From.addCrossing(f)
	}
}

// resolve returns the foreign key of a reference without its index, or nil if it has no effect.
func (s *Schema) resolve(from *Collection, r Reference) *ForeignKey {
	to := s.findByLocality(r.Collection, from.Local)
	if to == nil {
		return r.RemoteForeignKey(from)
	}
	f, err := r.ForeignKey(from, to)
	if err != nil || !from.HoldsDocuments() || !to.HoldsDocuments() {
		return nil
	}
	return f
}

func retainsParent(f *ForeignKey) bool { return !f.HideChild }

// findByLocality finds the newest live collection with a name, among either the local or the replicated ones.
func (s *Schema) findByLocality(name string, local bool) *Collection {
	n, _ := s.lookupName(name)
	if i := slices.IndexFunc(n.live, func(c *Collection) bool { return c.Local == local && c.Generation > 0 }); i >= 0 {
		return n.live[i]
	}
	return nil
}
