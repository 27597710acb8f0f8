// Package catalog gives named definitions, such as functions, pipelines and token issuers, an identity on which locations agree
// without coordination.
//
// A name holds incarnations. Each creation begins one, which has the origin of its location and a generation: the number after the highest
// that the location has seen. A removal ends only the incarnations that its location has seen, with all concurrent changes of them.
// Concurrent creations leave several live incarnations, which their reader presents as one definition.
//
// # Storage layout
//
// The collection of the definitions has one entry per name. It merges by field, and is never removed, because a removal could win
// over a concurrent creation:
//
//	:NAME    {"created:N:MS": true, "removed:N": true}
//	NAME     the definition from before the catalogue, or of incarnation 1
//	NAME@N   the definition of any other incarnation
//
// The entry keeps only the last incarnation of each origin.
// The documents of a removed incarnation never count again, so any location may delete them at any time.
//
// Version 0.4.0 misreads all this, so the first entry of a name needs feature.Repairs.
package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Incarnation identifies a creation of a name: the generation is in the low bits, and the origin above them. Zero stands for a definition
// that was created without an entry. It shares the key and the removal of incarnation 1.
type Incarnation int64

const generationBits = 31

// Generation returns the number that concurrent creations share if they follow the same removals.
func (n Incarnation) Generation() Incarnation { return n & (1<<generationBits - 1) }

// Origin returns the origin that was passed to Entry.CreateAt.
func (n Incarnation) Origin() uint32 { return uint32(n >> generationBits) }

const (
	entryPrefix   = ":"
	keyInfix      = "@"
	tagPrefix     = "_"
	createdPrefix = "created:"
	removedPrefix = "removed:"
)

// Key returns the key of an incarnation's definition.
func (n Incarnation) Key(name string) string {
	if n <= 1 {
		return name
	}
	var digits [20]byte // each call of a function comes here, so only the result is allocated
	return name + keyInfix + string(strconv.AppendInt(digits[:0], int64(n), 10))
}

// SplitKey is the inverse of Incarnation.Key. The incarnation is zero for a plain name.
func SplitKey(key string) (name string, n Incarnation) {
	name, digits, numbered := strings.Cut(key, keyInfix)
	if !numbered {
		return name, 0
	}
	number, _ := strconv.ParseInt(digits, 10, 64) // only Key writes them
	return name, Incarnation(number)
}

// Tag returns a short text for the names of what belongs to an incarnation. It differs from every time in base 10 or 36, which
// definitions without an entry use in its place.
func (n Incarnation) Tag() string {
	var digits [20]byte
	return tagPrefix + string(strconv.AppendInt(digits[:0], int64(n), 36))
}

// ParseTag is the inverse of Incarnation.Tag.
func ParseTag(tag string) (n Incarnation, ok bool) {
	digits, ok := strings.CutPrefix(tag, tagPrefix)
	number, err := strconv.ParseInt(digits, 36, 64)
	if !ok || err != nil {
		return 0, false
	}
	return Incarnation(number), true
}

// EntryKey returns the key of a name's entry.
func EntryKey(name string) string { return entryPrefix + name }

// CutEntryKey is the inverse of EntryKey.
func CutEntryKey(key string) (name string, isEntry bool) { return strings.CutPrefix(key, entryPrefix) }

// Entry is the state of one name. The zero Entry is that of a name without a stored entry.
type Entry struct {
	Live      []Incarnation // those that were created and not removed, in ascending order
	Latest    Incarnation   // the last of Live, or else the highest that was removed
	Removed   bool          // the entry exists, and Live is empty
	CreatedMs int64         // the earliest creation of Live, in Unix milliseconds; 0 if that is empty

	origins []originState
	doc     value.Value // the next patch replaces its members
}

// originState is the last incarnation of an origin. A location creates a name only when its earlier incarnations have ended.
type originState struct {
	last      Incarnation
	removed   bool
	createdMs int64
}

// Read decodes an entry. doc is null if there is none. The methods that return a patch read it again, so it must stay valid until then.
func Read(doc value.Value) Entry {
	room := new(struct { // one allocation serves the usual entry
		origins [1]originState
		live    [1]Incarnation
	})
	e := Entry{doc: doc, origins: room.origins[:0], Live: room.live[:0]}
	for _, m := range doc.Members() {
		n, removed, ms := parseMember(m)
		switch i := e.indexOf(n); {
		case n == 0:
		case i < 0:
			e.origins = append(e.origins, originState{n, removed, ms})
		case n > e.origins[i].last, n == e.origins[i].last && removed:
			e.origins[i] = originState{n, removed, ms}
		case n == e.origins[i].last:
			e.origins[i].createdMs = min(e.origins[i].createdMs, ms)
		}
	}
	for _, o := range e.origins {
		if e.Latest = max(e.Latest, o.last); o.removed {
			continue
		}
		if len(e.Live) == 0 || o.createdMs < e.CreatedMs {
			e.CreatedMs = o.createdMs
		}
		e.Live = append(e.Live, o.last)
	}
	if slices.Sort(e.Live); len(e.Live) > 0 {
		e.Latest = e.Live[len(e.Live)-1]
	}
	e.Removed = e.Exists() && len(e.Live) == 0
	return e
}

func (e Entry) indexOf(n Incarnation) int {
	return slices.IndexFunc(e.origins, func(o originState) bool { return o.last.Origin() == n.Origin() })
}

// parseMember decodes a creation or removal. The incarnation is zero for any other member.
func parseMember(m value.Member) (n Incarnation, removed bool, ms int64) {
	rest, created := strings.CutPrefix(m.Name, createdPrefix)
	rest, removed = strings.CutPrefix(rest, removedPrefix)
	if !created && !removed || m.Value.IsNull() {
		return 0, false, 0
	}
	digits, at, _ := strings.Cut(rest, ":")
	number, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, false, 0
	}
	if created {
		ms, _ = strconv.ParseInt(at, 10, 64) // only Create writes it
	}
	return Incarnation(number), removed, ms
}

// Exists reports whether the name has an entry. All later changes of the name must then use it, whatever the feature level.
func (e Entry) Exists() bool { return e.Latest > 0 }

// HasEnded reports whether an incarnation is removed. That never changes back.
func (e Entry) HasEnded(n Incarnation) bool {
	i := e.indexOf(n)
	return i >= 0 && (max(n, 1) < e.origins[i].last || e.origins[i].removed && n <= e.origins[i].last)
}

// HasRival reports whether another origin has created the name without having seen an incarnation, even if that creation has ended.
func (e Entry) HasRival(n Incarnation) bool {
	return n > 0 && slices.ContainsFunc(e.origins, func(o originState) bool { return o.last != n && o.last.Generation() >= n.Generation() })
}

// CreateAt begins an incarnation, for a caller that has found no definition. The patch of the entry must commit together with the
// definition. A null in a patch removes the member.
func (e Entry) CreateAt(origin uint32, nowMs int64) (n Incarnation, patch value.Value) {
	for _, o := range e.origins {
		n = max(n, o.last.Generation())
	}
	n = Incarnation(origin)<<generationBits | (n + 1)
	return n, e.supersede(value.Object(), n, fmt.Sprint(createdPrefix, int64(n), ":", nowMs))
}

// Create is CreateAt with an origin that no location has. Concurrent creations are then one incarnation, and a removal takes them all.
func (e Entry) Create(nowMs int64) (n Incarnation, patch value.Value) { return e.CreateAt(0, nowMs) }

// Remove returns the patch that ends the live incarnations, or else the definition from before the catalogue.
func (e Entry) Remove() value.Value {
	if len(e.Live) == 0 {
		return e.End(0)
	}
	return e.End(e.Live...)
}

// End returns the patch that ends some incarnations.
func (e Entry) End(incarnations ...Incarnation) value.Value {
	patch := value.Object()
	for _, n := range incarnations {
		if !e.HasEnded(n) {
			patch = e.supersede(patch, n, fmt.Sprint(removedPrefix, int64(max(n, 1))))
		}
	}
	return patch
}

// supersede adds a member to a patch, and removes the earlier ones of the same origin. Only a later state removes a member, so
// no concurrent patch can take the entry back.
func (e Entry) supersede(patch value.Value, n Incarnation, member string) value.Value {
	for _, m := range e.doc.Members() {
		if earlier, _, _ := parseMember(m); earlier != 0 && earlier.Origin() == n.Origin() {
			patch = patch.With(m.Name, value.Null())
		}
	}
	return patch.With(member, value.Bool(true))
}

// Select returns some of the creations and removals of a patch.
func Select(patch value.Value, selected func(n Incarnation, removed bool) bool) value.Value {
	return value.Object(slices.DeleteFunc(slices.Clone(patch.Members()), func(m value.Member) bool {
		n, removed, _ := parseMember(m)
		return n == 0 || !selected(n, removed)
	})...)
}

// Apply returns an entry's document after a patch.
func Apply(doc, patch value.Value) value.Value {
	var kept []value.Member
	for _, m := range doc.Members() {
		if _, patched := patch.Get(m.Name); !patched {
			kept = append(kept, m)
		}
	}
	for _, m := range patch.Members() {
		if !m.Value.IsNull() {
			kept = append(kept, m)
		}
	}
	return value.Object(kept...)
}
