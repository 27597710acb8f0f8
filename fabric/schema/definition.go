package schema

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/RaduBerinde/btreemap"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A collection's settings are stored in a replicated JSON document, its schema document. A geo-partitioned ("placed") collection
// keeps its rows in regions, child fabrics that only some locations store. The parent fabric and each region then have their own
// schema document for it, and locations copy changes between them, in both directions.
//
// Suppose that a setting changes to A and then to B, and a slow location copies A after another has copied B. A last-writer-wins
// register would merge by the time of the copy, so A would win. Instead the settings form a set, in which each carries the version
// of the original change:
//
//	{"name": "orders", "generation": 1,
//	 "settings": {"VERSION NAME": "the value's JSON as text"},
//	 "extra":    {NAME: TEXT},   options that are never copied, see scoped.go
//	 "crdt": ..., "dropped": true}   as in any schema document: they only grow, so they need no version
//
// "generation" counts the creations of the collection's name, and "crdt" declares the CRDT types of its fields.
//
// NAME is a top-level field of an ordinary schema document, "extra/OPTION", "indexes/INDEX" or "placement/JSON", where JSON is the
// rule that assigns rows to regions. VERSION has the time and replica ID of the change and a hash of the value, in hexadecimal
// digits of fixed width. The highest version of a name counts, and the next write removes the others. If another location
// concurrently creates the collection without regions, its ordinary fields end up in the document too; they are ignored.

// SettingsMember is the JSON field of a schema document that has the settings of a placed collection.
const SettingsMember = "settings"

const (
	extraPrefix     = "extra/"
	indexPrefix     = "indexes/"
	placementPrefix = "placement/"
	timeDigits      = 16
)

type setting struct{ name, version, text string }

func newSetting(name string, v value.Value, stamp clock.Stamp) setting {
	text := string(value.AppendJSON(nil, v))
	return setting{name, fmt.Sprintf("%016x%08x%016x", uint64(stamp.Time), uint32(stamp.Origin), hashOf(text)), text}
}

func hashOf(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text))
	return h.Sum64()
}

func (s setting) member() value.Member {
	return value.Member{Name: s.version + " " + s.name, Value: value.String(s.text)}
}

func (s setting) value() value.Value {
	v, _ := value.Parse([]byte(s.text), value.DefaultLimits) // an absent setting is null
	return v
}

func (s setting) time() clock.Time {
	t, _ := strconv.ParseUint(s.version[:min(len(s.version), timeDigits)], 16, 64) // 0 for an absent setting
	return clock.Time(t)
}

// Definition is the schema document of a placed collection, live or dropped. It is immutable.
type Definition struct {
	Identity
	Dropped   bool
	Placement *region.Placement // assigns rows to regions; see placements for concurrent creations

	doc      value.Value
	settings map[string]setting // the highest version of each name
}

// ReadDefinition returns nil unless the schema document is that of a placed collection.
func ReadDefinition(doc value.Value) *Definition {
	stored := members(doc, SettingsMember)
	if len(stored) == 0 {
		return nil
	}
	generation, _ := integer(doc, "generation")
	d := &Definition{Identity: Identity{Name: textAt(doc, "name"), Generation: uint32(generation)}, Dropped: flag(doc, "dropped"),
		doc: doc, settings: make(map[string]setting, len(stored))}
	for _, m := range stored {
		if version, name, ok := strings.Cut(m.Name, " "); ok && version > d.settings[name].version {
			d.settings[name] = setting{name, version, m.Value.Str()}
		}
	}
	for _, text := range d.placements() {
		if p := readPlacement(text); d.Placement == nil {
			d.Placement = p
		} else {
			d.Placement.Concurrent = append(d.Placement.Concurrent, p)
		}
	}
	return d
}

// placements lists the placements of concurrent creations. The first applies to new rows. It is the latest one, except that regions
// outrank shards, which would take rows to all locations.
func (d *Definition) placements() []string {
	var regional, sharded []string
	for _, s := range slices.Backward(d.oldestFirst()) {
		if text, ok := strings.CutPrefix(s.name, placementPrefix); ok && readPlacement(text).ShardBy != "" {
			sharded = append(sharded, text)
		} else if ok {
			regional = append(regional, text)
		}
	}
	return append(regional, sharded...)
}

// WasCreatedPlain reports whether a location has also created the collection without a placement, so that the parent may have had rows.
func (d *Definition) WasCreatedPlain() bool {
	_, has := d.doc.Get("type") // a placed creation stores it among the settings
	return has
}

func (d *Definition) oldestFirst() []setting {
	return slices.SortedFunc(maps.Values(d.settings), func(a, b setting) int {
		return cmp.Or(strings.Compare(a.version, b.version), strings.Compare(a.name, b.name))
	})
}

// Versions returns the version of each setting by name. A later change has a version that sorts higher.
func (d *Definition) Versions() map[string]string {
	out := make(map[string]string, len(d.settings))
	for name, s := range d.settings {
		out[name] = s.version
	}
	return out
}

func (d *Definition) header() value.Value {
	return value.Object(value.Member{Name: "name", Value: value.String(d.Name)}, value.Member{Name: "generation", Value: value.Int(int64(d.Generation))})
}

// ordinary returns the current settings as a plain schema document, without versions, like that of any other collection.
func (d *Definition) ordinary() value.Value {
	doc := d.header().With("crdt", value.Object(members(d.doc, "crdt")...)).With("dropped", value.Bool(d.Dropped))
	for _, s := range d.oldestFirst() {
		switch group, name, nested := strings.Cut(s.name, "/"); {
		case strings.HasPrefix(s.name, placementPrefix):
			doc = withNested(doc, "extra", ExtraPlacement, value.String(d.placements()[0]))
		case nested:
			doc = withNested(doc, group, name, s.value())
		default:
			doc = doc.With(s.name, s.value())
		}
	}
	return d.withScoped(doc)
}

func withNested(doc value.Value, group, name string, v value.Value) value.Value {
	inner, _ := doc.Get(group)
	if inner.Kind() != value.KindObject {
		inner = value.Object()
	}
	return doc.With(group, inner.With(name, v))
}

// Patch returns the JSON merge patch that copies the newer settings of d into to, the same collection's definition in the parent or
// a region. to is nil if that fabric has none yet.
func (d *Definition) Patch(to *Definition) (patch value.Value, needed bool) {
	if to == nil {
		to = &Definition{}
	}
	if to.Dropped {
		return patch, false
	}
	var newer []value.Member
	for name, s := range d.settings {
		if s.version > to.settings[name].version {
			newer = append(newer, s.member())
		}
	}
	patch, needed = d.header().With(SettingsMember, value.Object(newer...)), len(newer) > 0
	if d.Dropped {
		return patch.With("dropped", value.Bool(true)), true
	}
	for _, field := range members(d.doc, "crdt") {
		for _, declaration := range field.Value.Members() {
			if _, has := to.doc.At(value.Path{"crdt", field.Name, declaration.Name}); !has {
				patch, needed = withNested(patch, "crdt", field.Name, field.Value), true
			}
		}
	}
	return patch, needed
}

// IsCopy reports whether the write of a schema document comes from Patch.
func IsCopy(patch value.Value) bool {
	_, ok := patch.Get(SettingsMember)
	return ok
}

// VersionedPatch turns an ordinary write of a schema document into versioned settings. d is the zero Definition for a new collection.
func (d *Definition) VersionedPatch(write value.Value, stamp clock.Stamp) value.Value {
	for _, s := range d.settings {
		stamp.Time = max(stamp.Time, s.time().Next()) // a copy can come from a location whose clock is ahead
	}
	patch := value.Object()
	set := func(name string, v value.Value) {
		if s := newSetting(name, v, stamp); s.text != d.settings[name].text {
			m := s.member()
			patch = withNested(patch, SettingsMember, m.Name, m.Value)
		}
	}
	for _, m := range write.Members() {
		switch m.Name {
		case "name", "generation", "crdt", "dropped":
			patch = patch.With(m.Name, m.Value)
		case "indexes", "extra": // handled entry by entry below
		default:
			set(m.Name, m.Value)
		}
	}
	for _, m := range members(write, "indexes") {
		set(indexPrefix+m.Name, m.Value)
	}
	for _, m := range members(write, "extra") {
		switch {
		case isScoped(m.Name): // never copied, so it needs no version
			patch = withNested(patch, "extra", m.Name, m.Value)
		case m.Name == ExtraPlacement:
			set(placementPrefix+m.Value.Str(), value.Bool(true))
		default:
			set(extraPrefix+m.Name, m.Value)
		}
	}
	return patch
}

// Apply returns the definition after a patch, and the patch extended by nulls that delete the superseded versions of settings.
func (d *Definition) Apply(patch value.Value) (next *Definition, prunedPatch value.Value) {
	next = ReadDefinition(value.MergePatch(value.Object(d.doc.Members()...), patch, false, true))
	for _, m := range members(d.doc, SettingsMember) {
		if version, name, _ := strings.Cut(m.Name, " "); version < next.settings[name].version {
			patch = withNested(patch, SettingsMember, m.Name, value.Null())
		}
	}
	return next, patch
}

// SameIndex reports whether two definitions agree on an index.
func (d *Definition) SameIndex(other *Definition, name string) bool {
	return d.settings[indexPrefix+name].text == other.settings[indexPrefix+name].text
}

// DroppedIndexes returns the paths of the settings in the schema document that record the drop of an index.
func (d *Definition) DroppedIndexes() (paths []value.Path) {
	for name, s := range d.settings {
		if strings.HasPrefix(name, indexPrefix) && s.value().IsNull() {
			paths = append(paths, value.Path{SettingsMember, s.member().Name})
		}
	}
	return paths
}

// EndsIndex reports whether next, a later version of c's schema document, drops an index or, in a placed collection, replaces it.
// register is the path of the index in c's own document.
func (c *Collection) EndsIndex(next value.Value, name string) (register value.Path, ended bool) {
	if d := c.Definition; d != nil {
		return value.Path{SettingsMember, d.settings[indexPrefix+name].member().Name}, !d.SameIndex(ReadDefinition(next), name)
	}
	register = value.Path{"indexes", name}
	declared, _ := next.At(register)
	return register, declared.IsNull()
}

// Missing takes the stored name of a setting ("VERSION NAME"), and reports whether d has only older versions of it. If the
// setting declares an index, it also returns the index's name.
func (d *Definition) Missing(member string) (index string, missing bool) {
	version, name, _ := strings.Cut(member, " ")
	if rest, isIndex := strings.CutPrefix(name, indexPrefix); isIndex {
		index = rest
	}
	return index, version > d.settings[name].version
}

// Definition finds the definition of a placed collection by the key of its schema document, or returns nil.
func (s *Schema) Definition(key string) *Definition {
	_, d, _ := treesOf(s).definitions.Get(key)
	return d
}

// Definitions visits the definitions of all placed collections, dropped ones included, in order of their keys.
func (s *Schema) Definitions() iter.Seq2[string, *Definition] {
	return treesOf(s).definitions.Ascend(btreemap.Min[string](), btreemap.Max[string]())
}

// Record notes c's name and generation as used, and keeps its Definition, if any. For a dropped collection, call it instead of Add.
func (b *Builder) Record(c *Collection) {
	b.Seen(c.StoredName(), c.Generation, c.Local)
	if c.Definition != nil {
		treesOf(b.schema).definitions.ReplaceOrInsert(c.Key(), c.Definition)
		b.schema.noteSharding(c.Definition)
	}
}
