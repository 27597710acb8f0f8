package fabric

import (
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/value"
)

// maxLateFields bounds the size of a marker. That of a document with more fields does not describe them.
const maxLateFields = 1000

// WrittenSince, as a hash of LateFields, matches no value.
const WrittenSince = 1

// LateFields describes a document as a late write has left it, so that a migration can tell that write from earlier and later ones.
// A field is the path of a leaf; see Leaves.
type LateFields struct {
	Hashes map[string]uint32 `json:"hashes"` // of the values; 0 for an absent field
	// Assigned has the fields whose values are wholly those of the old version. Modified has those that may keep a part of a migrated
	// value, such as a counter or an array.
	Assigned []string `json:"assigned,omitempty"`
	Modified []string `json:"modified,omitempty"`
	// Informed says that the writer's location knew of the migration, so the values may come from migrated ones.
	Informed bool `json:"informed,omitempty"`
}

// Leaves returns the values of a document that are not objects with members, by path.
func Leaves(doc value.Value) map[string]value.Value {
	leaves := map[string]value.Value{}
	var visit func(value.Path, value.Value)
	visit = func(path value.Path, v value.Value) {
		for _, m := range v.Members() {
			if m.Value.Kind() == value.KindObject && m.Value.Len() > 0 {
				visit(path.With(m.Name), m.Value)
			} else {
				leaves[path.With(m.Name).String()] = m.Value
			}
		}
	}
	visit(nil, doc)
	return leaves
}

// FieldHashes returns the hashes of the leaves of a document.
func FieldHashes(doc value.Value) map[string]uint32 {
	hashes := map[string]uint32{}
	for path, v := range Leaves(doc) {
		hashes[path] = uint32(xxhash.Sum64(value.AppendJSON(nil, v))) | 2 // neither 0 nor WrittenSince
	}
	return hashes
}

// DifferentFields returns the sorted fields that differ between two results of FieldHashes.
func DifferentFields(a, b map[string]uint32) []string {
	fields := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	fields = slices.DeleteFunc(fields, func(field string) bool { return a[field] == b[field] })
	slices.Sort(fields)
	return slices.Compact(fields)
}

// lateFields describes a write. earlier is from the marker that it replaces, or nil.
func lateFields(d *writing, earlier *LateFields) *LateFields {
	after := FieldHashes(d.value)
	if !d.existed {
		return &LateFields{Hashes: after}
	}
	f := earlier
	if f == nil {
		f = &LateFields{Hashes: after}
	}
	for _, field := range DifferentFields(FieldHashes(d.oldValue), after) {
		path, _ := value.ParsePath(field) // Leaves has printed it
		old, _ := d.oldValue.At(path)
		isField := func(other string) bool { return other == field }
		f.Hashes[field], f.Assigned, f.Modified = after[field], slices.DeleteFunc(f.Assigned, isField), slices.DeleteFunc(f.Modified, isField)
		if old.Kind() == value.KindArray || d.collection.CRDT.Below(path) {
			f.Modified = append(f.Modified, field)
		} else {
			f.Assigned = append(f.Assigned, field)
		}
	}
	return f
}
