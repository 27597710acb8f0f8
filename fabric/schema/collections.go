package schema

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// This file is the in-memory catalogue of collections. It is built from schema documents, the stored records that each define one.
//
// A name alone does not identify a collection. If "orders" is dropped and created again, a late write from another location must not
// land in the new one, so each creation has a generation number. And a location may have a local (unreplicated) "orders" when a
// replicated one arrives. There are therefore three ways to find a collection:
//   - by name, as users do;
//   - by Identity, which includes the generation and survives a rename;
//   - by number, which stands for it in this location's storage keys. Those of users begin at FirstNumber.

// Schema is all collections of a fabric at one moment. It never changes. A schema shares its unchanged parts with the schema that
// it was derived from, so a change takes about as long in a fabric with 50,000 collections as in one with ten.
type Schema struct {
	// trees is a *trees. With that type here, every package that can reach a Schema would compile the generic trees again.
	trees any
	// placed counts the collections of byNumber that are geo-partitioned, that is, have a Placement.
	placed int
	// searchable counts those that have an inverted or vector index.
	searchable int
	// appended has the shardings of all definitions of streams and series, and byField those of documents that are sharded by a field.
	appended, byField shardings
	// resolved has what each name resolves to, because a request looks up several. It is nil while the schema is built, and with many names.
	resolved map[string]*Collection
}

// maxResolvedNames bounds the work that Schema.resolved adds to a change.
const maxResolvedNames = 128

type trees struct {
	byName   *btreemap.BTreeMap[string, nameEntry]
	byNumber *btreemap.BTreeMap[uint32, *Collection]
	// upkeep has the collections of byNumber that need background maintenance.
	upkeep *btreemap.BTreeMap[uint32, *Collection]
	// streams has the streams of byNumber.
	streams *btreemap.BTreeMap[uint32, *Collection]
	// local has the collections of byNumber that are not replicated.
	local *btreemap.BTreeMap[uint32, *Collection]
	// references has an entry for each declared foreign key, whether or not its target collection exists.
	references *btreemap.BTreeMap[reference, *Collection]
	// definitions has the schema document of each geo-partitioned collection, live or dropped, by its key.
	definitions *btreemap.BTreeMap[string, *Definition]
}

// treesOf is no method, for the same reason.
func treesOf(s *Schema) *trees { return s.trees.(*trees) }

// nameEntry is what the schema knows of a name.
type nameEntry struct {
	newest           [globalStreamRange + 1]uint32 // the highest generation in each range, dropped ones included
	newestReplicated uint32                        // the same in the ordinary range, without local collections
	// live lists the live collections with that name; the name resolves to the first. The slice is replaced, never
	// modified.
	live []*Collection
	// moved has the live collections that were created with that name and later renamed. It is replaced, never changed.
	moved []*Collection
}

// reference is a declared foreign key from a collection to a name.
type reference struct {
	to   string
	from uint32 // number of the collection
}

// treeDegree keeps nodes small: a change copies one node at each level.
const treeDegree = 16

func (s *Schema) lookupName(name string) (nameEntry, bool) {
	_, n, ok := treesOf(s).byName.Get(name)
	return n, ok
}

// Collection finds a live (not dropped) collection by name.
func (s *Schema) Collection(name string) (*Collection, bool) {
	if s.resolved != nil {
		c := s.resolved[name]
		return c, c != nil
	}
	if n, _ := s.lookupName(name); len(n.live) > 0 {
		return n.live[0], true
	}
	return nil, false
}

// FindReplicated finds a live replicated collection by name, even if a local one of that name hides it here.
func (s *Schema) FindReplicated(name string) (*Collection, bool) {
	c := s.findByLocality(name, false)
	return c, c != nil
}

// Identified finds a live collection by its identity: its original name, its generation, and whether it is local (not replicated).
func (s *Schema) Identified(id Identity) (*Collection, bool) {
	n, _ := s.lookupName(id.Name)
	for _, list := range [...][]*Collection{n.live, n.moved} {
		for _, c := range list {
			if c.Identity() == id {
				return c, true
			}
		}
	}
	return nil, false
}

// Described finds the live collection that a schema document describes, by the document's collection and key.
func (s *Schema) Described(schemaCollection, key string) (*Collection, bool) {
	id, ok := IdentityOf(schemaCollection, key)
	if !ok {
		return nil, false
	}
	return s.Identified(id)
}

// Numbered finds a live collection by its local number.
func (s *Schema) Numbered(number uint32) (*Collection, bool) {
	_, c, ok := treesOf(s).byNumber.Get(number)
	return c, ok
}

// Names lists the live collections of users in order.
func (s *Schema) Names() []string {
	names := make([]string, 0, treesOf(s).byName.Len())
	for name, n := range treesOf(s).byName.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
		if len(n.live) > 0 && n.live[0].Number >= FirstNumber {
			names = append(names, name)
		}
	}
	return names
}

// All lists the live collections of users, every generation of them, in order of number.
func (s *Schema) All() []*Collection { return userCollections(treesOf(s).byNumber) }

// HasSearchIndex reports whether any collection has an inverted or vector index.
func (s *Schema) HasSearchIndex() bool { return s.searchable > 0 }

// WithUpkeep lists, in order of number, the collections that may need background work: those whose documents
// expire, time series, and those with constraints (Promises), with indexes that are being filled, or with counter bounds that
// some locations may not know yet (PendingEscrow).
func (s *Schema) WithUpkeep() []*Collection { return userCollections(treesOf(s).upkeep) }

// Local lists, in order of number, the collections of users that are not replicated.
func (s *Schema) Local() []*Collection { return userCollections(treesOf(s).local) }

// Streams lists up to limit streams in order of number, starting at from.
func (s *Schema) Streams(from uint32, limit int) []*Collection {
	var out []*Collection
	for _, c := range treesOf(s).streams.Ascend(btreemap.GE(from), btreemap.Max[uint32]()) {
		if len(out) == limit {
			break
		}
		out = append(out, c)
	}
	return out
}

func userCollections(t *btreemap.BTreeMap[uint32, *Collection]) []*Collection {
	all := make([]*Collection, 0, t.Len())
	for _, c := range t.Ascend(btreemap.GE[uint32](FirstNumber), btreemap.Max[uint32]()) {
		all = append(all, c)
	}
	return all
}

// needsUpkeep decides what WithUpkeep lists.
func (c *Collection) needsUpkeep() bool {
	return c.Series != nil || c.Expiring() || c.FillsExpiry || !c.Promises.Empty() || len(c.PendingEscrow) > 0 ||
		slices.ContainsFunc(c.Indexes, func(x Index) bool { return !x.Ready || x.IsSearch() })
}

// Referring lists the live collections that declare a foreign key to a name, in order of number.
func (s *Schema) Referring(to string) (out []*Collection) {
	for _, c := range treesOf(s).references.Ascend(btreemap.GE(reference{to, 0}), btreemap.LE(reference{to, math.MaxUint32})) {
		out = append(out, c)
	}
	return out
}

// Newest is the highest generation that the name has had, 0 for none. It does not count the ranges of streams.
func (s *Schema) Newest(name string) uint32 {
	n, _ := s.lookupName(name)
	return n.newest[ordinaryRange]
}

// Builder builds a Schema, from scratch or from an existing one.
type Builder struct {
	schema *Schema
	// own has the collections that are in no other schema, and may still be changed.
	own map[*Collection]bool
	// relink has the names whose foreign keys or streams may have changed.
	relink []string
}

// NewBuilder starts a schema with only the two system collections that hold schema documents.
func NewBuilder() *Builder {
	b := &Builder{own: map[*Collection]bool{}, schema: &Schema{trees: &trees{
		byName:      btreemap.New[string, nameEntry](treeDegree, strings.Compare),
		definitions: btreemap.New[string, *Definition](treeDegree, strings.Compare),
		byNumber:    btreemap.New[uint32, *Collection](treeDegree, cmp.Compare[uint32]),
		upkeep:      btreemap.New[uint32, *Collection](treeDegree, cmp.Compare[uint32]),
		streams:     btreemap.New[uint32, *Collection](treeDegree, cmp.Compare[uint32]),
		local:       btreemap.New[uint32, *Collection](treeDegree, cmp.Compare[uint32]),
		references: btreemap.New[reference, *Collection](treeDegree, func(a, b reference) int {
			return cmp.Or(strings.Compare(a.to, b.to), cmp.Compare(a.from, b.from))
		})}}}
	b.Add(&Collection{CollectionSpec: CollectionSpec{Name: Replicated, Type: DocumentCollection, System: true}, Number: replicatedNumber})
	b.Add(&Collection{CollectionSpec: CollectionSpec{Name: Private, Type: DocumentCollection, System: true, Local: true}, Number: privateNumber})
	return b
}

// Edit starts a new schema as a copy of s. One goroutine at a time may call it, while others read s.
func (s *Schema) Edit() *Builder {
	next, t := *s, treesOf(s)
	next.resolved = nil
	next.trees = &trees{byName: t.byName.Clone(), byNumber: t.byNumber.Clone(), definitions: t.definitions.Clone(),
		upkeep: t.upkeep.Clone(), streams: t.streams.Clone(), local: t.local.Clone(), references: t.references.Clone()}
	return &Builder{own: map[*Collection]bool{}, schema: &next}
}

// Reserved finds one of the two collections that hold schema documents: Replicated, or Private for those of local collections.
func (b *Builder) Reserved(name string) (*Collection, bool) { return b.schema.Collection(name) }

// Add adds a live collection, replacing the one with the same identity. If several share a name, it resolves to the local one,
// or else to a geo-partitioned one, or else to the highest generation.
func (b *Builder) Add(c *Collection) {
	b.Remove(c.Identity())
	b.Record(c) // marks the generation as used
	b.own[c] = true
	if c.Placement != nil {
		b.schema.placed++
	}
	if c.HasSearchIndex() {
		b.schema.searchable++
	}
	if c.MovedFrom != "" {
		from, _ := b.schema.lookupName(c.MovedFrom)
		from.moved = append(slices.Clone(from.moved), c)
		treesOf(b.schema).byName.ReplaceOrInsert(c.MovedFrom, from)
		b.relink = append(b.relink, c.Name)
	}
	n, _ := b.schema.lookupName(c.Name)
	at := slices.IndexFunc(n.live, func(other *Collection) bool {
		if placed := c.Placement != nil; !c.Local && !other.Local && placed != (other.Placement != nil) {
			return placed
		}
		return c.Local && !other.Local || c.Local == other.Local && c.Generation > other.Generation
	})
	if at < 0 {
		at = len(n.live)
	}
	n.live = slices.Insert(slices.Clone(n.live), at, c)
	treesOf(b.schema).byName.ReplaceOrInsert(c.Name, n)
	treesOf(b.schema).byNumber.ReplaceOrInsert(c.Number, c)
	for _, r := range c.Promises.Reference {
		treesOf(b.schema).references.ReplaceOrInsert(reference{r.Collection, c.Number}, c)
	}
	if c.EventStream != nil { // its change feed, which is a collection too
		events := *c.EventStream // copied, because an earlier schema may share it
		c.EventStream = &events
		b.Add(c.EventStream)
	}
}

// Remove takes out a live collection, if there is one with that identity.
func (b *Builder) Remove(id Identity) {
	b.relink = append(b.relink, id.Name)
	c, ok := b.schema.Identified(id)
	if !ok {
		return
	}
	delete(b.own, c)
	if c.Placement != nil {
		b.schema.placed--
	}
	if c.HasSearchIndex() {
		b.schema.searchable--
	}
	if c.EventStream != nil {
		b.Remove(c.EventStream.Identity())
	}
	removed := func(other *Collection) bool { return other == c }
	if c.MovedFrom != "" {
		from, _ := b.schema.lookupName(c.MovedFrom)
		from.moved = slices.DeleteFunc(slices.Clone(from.moved), removed)
		treesOf(b.schema).byName.ReplaceOrInsert(c.MovedFrom, from)
		b.relink = append(b.relink, c.Name)
	}
	n, _ := b.schema.lookupName(c.Name)
	n.live = slices.DeleteFunc(slices.Clone(n.live), removed)
	treesOf(b.schema).byName.ReplaceOrInsert(c.Name, n)
	treesOf(b.schema).byNumber.Delete(c.Number)
	treesOf(b.schema).upkeep.Delete(c.Number)
	treesOf(b.schema).streams.Delete(c.Number)
	treesOf(b.schema).local.Delete(c.Number)
	for _, r := range c.Promises.Reference {
		treesOf(b.schema).references.Delete(reference{r.Collection, c.Number})
		b.relink = append(b.relink, r.Collection)
	}
}

// Seen records that a generation exists or existed.
func (b *Builder) Seen(name string, generation uint32, local bool) {
	n, _ := b.schema.lookupName(name)
	r := rangeOf(generation)
	if n.newest[r] = max(n.newest[r], generation); r == ordinaryRange && !local {
		n.newestReplicated = max(n.newestReplicated, generation)
	}
	treesOf(b.schema).byName.ReplaceOrInsert(name, n)
}

// Schema returns the finished schema. It also returns, in order of number, the collections that are in no earlier schema. They may be
// changed until the schema is published to other goroutines.
func (b *Builder) Schema() (*Schema, []*Collection) {
	for _, name := range slices.Clone(b.relink) {
		b.nameStreams(name)
	}
	b.schema.link(b.collectForRelink())
	changed := make([]*Collection, 0, len(b.own))
	for c := range b.own {
		changed = append(changed, c)
		if c.Number >= FirstNumber && c.needsUpkeep() {
			treesOf(b.schema).upkeep.ReplaceOrInsert(c.Number, c)
		}
		if c.Stream != nil {
			treesOf(b.schema).streams.ReplaceOrInsert(c.Number, c)
		}
		if c.Number >= FirstNumber && c.Local {
			treesOf(b.schema).local.ReplaceOrInsert(c.Number, c)
		}
	}
	slices.SortFunc(changed, byNumber)
	b.schema.resolved = resolveNames(b.schema)
	return b.schema, changed
}

func resolveNames(s *Schema) map[string]*Collection {
	byName := treesOf(s).byName
	if byName.Len() > maxResolvedNames {
		return nil
	}
	resolved := make(map[string]*Collection, byName.Len())
	for name, n := range byName.Ascend(btreemap.Min[string](), btreemap.Max[string]()) {
		if len(n.live) > 0 {
			resolved[name] = n.live[0]
		}
	}
	return resolved
}

func byNumber(a, b *Collection) int { return cmp.Compare(a.Number, b.Number) }

// collectForRelink lists, in order of number, the collections that foreign keys connect, even indirectly, to the added or removed ones.
// A resolved foreign key points to both of its collections, so all of these must be linked again. Those that an earlier schema
// shares must not change, and are replaced with unlinked copies.
func (b *Builder) collectForRelink() (out []*Collection) {
	seen := map[string]bool{}
	for len(b.relink) > 0 {
		name := b.relink[len(b.relink)-1]
		b.relink = b.relink[:len(b.relink)-1]
		if seen[name] {
			continue
		}
		seen[name] = true
		n, _ := b.schema.lookupName(name)
		for _, c := range n.live {
			for _, r := range c.Promises.Reference {
				b.relink = append(b.relink, r.Collection)
			}
			if c.Number >= FirstNumber {
				out = append(out, c)
			}
		}
		for _, c := range b.schema.Referring(name) {
			b.relink = append(b.relink, c.Name)
		}
	}
	for i, c := range out {
		if !b.own[c] {
			clone := *c
			clone.Indexes = slices.Clone(c.Indexes)
			clone.References, clone.ReferencedBy, clone.Crossing = nil, nil, nil
			b.Add(&clone)
			out[i] = &clone
		}
	}
	b.relink = nil
	slices.SortFunc(out, byNumber)
	return out
}
