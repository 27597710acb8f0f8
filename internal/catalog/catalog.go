// Package catalog gives named definitions, such as functions, pipelines and token issuers, an identity on which locations agree
// without coordination.
//
// A name holds a sequence of incarnations, numbered from 1. A creation takes the number after the highest that its location has seen,
// so concurrent first deployments are one incarnation, and name their timers and subscriptions alike. A removal takes the incarnation
// that its location has seen, with all concurrent changes of it, and never a later one.
//
// # Storage layout
//
// The collection of the definitions has one entry per name. It merges by field, and is never removed, because a removal could win
// over a concurrent creation:
//
//	:NAME    {"created:N:MS": true, "removed:N": true}
//	NAME     the definition of incarnation 1, or of one from before the catalogue
//	NAME@N   the definition of a later incarnation
//
// The documents of a removed incarnation never count again, so any location may delete them at any time.
//
// Version 0.4.0 misreads all this, so the first entry of a name needs feature.Repairs.
package catalog

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Incarnation is the number of an incarnation of a name. Zero stands for a definition that was created without an entry. It shares
// the key and the removal of incarnation 1.
type Incarnation int64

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
	return name + keyInfix + strconv.FormatInt(int64(n), 10)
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
func (n Incarnation) Tag() string { return tagPrefix + strconv.FormatInt(int64(n), 36) }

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
	Latest    Incarnation // the highest that was created or removed
	Removed   bool        // Latest was removed
	CreatedMs int64       // the earliest creation of Latest, in Unix milliseconds; 0 if it is removed

	doc value.Value // the next patch replaces its members
}

// Read decodes an entry. doc is null if there is none. Create and Remove read it again, so it must stay valid until then.
func Read(doc value.Value) Entry {
	e := Entry{doc: doc}
	for _, m := range doc.Members() {
		switch n, removed, ms := parseMember(m); {
		case n == 0:
		case n > e.Latest, n == e.Latest && removed:
			e.Latest, e.Removed, e.CreatedMs = n, removed, ms
		case n == e.Latest:
			e.CreatedMs = min(e.CreatedMs, ms)
		}
	}
	return e
}

// parseMember decodes a creation or removal. The incarnation is zero for any other member.
func parseMember(m value.Member) (n Incarnation, removed bool, ms int64) {
	rest, created := strings.CutPrefix(m.Name, createdPrefix)
	rest, removed = strings.CutPrefix(rest, removedPrefix)
	digits, at, _ := strings.Cut(rest, ":")
	number, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || !created && !removed || m.Value.IsNull() {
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
	return max(n, 1) < e.Latest || e.Removed && n <= e.Latest
}

// Create begins the next incarnation, for a caller that has found no definition. The patch of the entry must commit together with the
// definition. A null in a patch removes the member.
func (e Entry) Create(nowMs int64) (n Incarnation, patch value.Value) {
	n = e.Latest + 1
	return n, e.replaceWith(fmt.Sprint(createdPrefix, int64(n), ":", nowMs))
}

// Remove returns the patch that removes the latest incarnation.
func (e Entry) Remove() value.Value {
	return e.replaceWith(fmt.Sprint(removedPrefix, int64(max(e.Latest, 1))))
}

// replaceWith returns a patch that sets a member, and removes those that it supersedes. Only a later state removes a member, so
// no concurrent patch can take the entry back.
func (e Entry) replaceWith(member string) value.Value {
	patch := value.Object()
	for _, m := range e.doc.Members() {
		if n, _, _ := parseMember(m); n != 0 {
			patch = patch.With(m.Name, value.Null())
		}
	}
	return patch.With(member, value.Bool(true))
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
