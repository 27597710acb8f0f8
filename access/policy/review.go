package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A role is a JSON document that an administrator writes. Its sections "fabric", "collections" and "workers" grant permissions. "rows" and
// "fields" restrict them, by collection, to some documents and fields. A typo defeats a restriction: a row filter for "ordrs" does not
// filter "orders", so Rights.WithoutMisspelt has to deny that collection. This file finds such mistakes by comparing the role with what
// the fabric contains.

// Catalog describes the contents of a fabric for the review of a role.
type Catalog struct {
	Collections  []string // includes streams
	Workers      []string // saved queries, functions and pipelines
	TopicsStream string   // stores the MQTT topics whose first level names no other stream
	// MissingFields returns those of the paths that no document of a sample has, and the size of the sample.
	MissingFields func(collection string, paths []value.Path) (missing []value.Path, sample int)
	Operations    Operations
	// CheckMembership validates a Membership: a lookup that the role defines, such as "the caller's teams". The collection that it reads
	// is among Collections.
	CheckMembership func(*Membership) error
	// Strict turns two warnings into defects: implied read access, and a membership whose collection does not exist.
	Strict bool
}

// Review is the result of linting a role: its mistakes, and the effects that its text does not show.
type Review struct {
	// Defects are restrictions that cannot work as written. They keep a new role from being stored; in a stored role they
	// restrict more than they say.
	Defects  []string
	Warnings []string
	Readable []string // collections that may be read only because "fields" or "rows" name them
	Denied   []string // operations that are denied without being named
}

// Review compares a role with the fabric.
func (r *Role) Review(catalog Catalog) Review {
	var out Review
	for _, name := range r.namedCollections() {
		out.Defects = append(out.Defects, r.fields[name].defects...)
		r.reviewCollection(&out, name, catalog)
	}
	for _, name := range slices.Sorted(maps.Keys(r.workers)) {
		if name != wildcard && !slices.Contains(catalog.Workers, name) {
			out.warn("workers.%s: the fabric has no query worker, function or pipeline of this name%s", name, suggestion(name, catalog.Workers))
		}
		if r.fabric.Has(Admin) && r.workers[name] != allRights {
			out.warn(`workers.%s: this restricts nothing, because the right "admin" to the fabric covers everything in it`, name)
		}
	}
	r.reviewMemberships(&out, catalog)
	r.reviewTopics(&out, catalog.TopicsStream)
	catalog.Operations.review(&out, r.deny)
	return out
}

func (out *Review) warn(format string, args ...any) {
	out.Warnings = append(out.Warnings, fmt.Sprintf(format, args...))
}

func (out *Review) addDefect(format string, args ...any) {
	out.Defects = append(out.Defects, fmt.Sprintf(format, args...))
}

// warnUnlessStrict reports a defect in a strict review, and a warning otherwise.
func (out *Review) warnUnlessStrict(catalog Catalog, format string, args ...any) {
	if catalog.Strict {
		out.addDefect(format, args...)
	} else {
		out.warn(format, args...)
	}
}

func suggestion(name string, known []string) string {
	if near := parse.Nearest(name, known); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

// entryPath returns the path of the role's entry for a collection, such as "rows.orders".
func (r *Role) entryPath(collection string) string {
	if r.rows[collection] != nil {
		return "rows." + collection
	}
	if _, ok := r.fields[collection]; ok {
		return "fields." + collection
	}
	return "collections." + collection
}

func (r *Role) reviewCollection(out *Review, name string, catalog Catalog) {
	entryPath := r.entryPath(name)
	right, named := r.collections[name]
	// If name is the change stream of a collection, publisher is that collection.
	if publisher, ok := rows.PublisherOf(name); ok {
		if r.hasRestriction(name) || !right.Has(Read) && r.collectionRight(publisher).Has(Read) {
			out.addDefect("%s: the stream of a collection's changes has the rights of that collection; restrict %q", entryPath, publisher)
		} else if !r.collectionRight(publisher).Has(Read) && right != 0 {
			out.warn("%s: the stream of a collection's changes has the rights of that collection; grant %q", entryPath, publisher)
		}
		return
	}
	if r.impliesRead(name) {
		out.Readable = append(out.Readable, name)
		out.warnUnlessStrict(catalog, `%s: this entry alone grants read access to %s; name the right under "collections" to confirm it, or [] for none`,
			entryPath, describeCollection(name))
	}
	if named && r.fabric.Has(Admin) && right != allRights {
		out.warn(`collections.%s: this restricts nothing, because the right "admin" to the fabric covers everything in it`, name)
	}
	if name == wildcard {
		return
	}
	r.reviewOverride(out, name)
	if slices.Contains(catalog.Collections, name) {
		r.reviewFields(out, name, catalog)
	} else if bare := streamname.Bare(name); slices.Contains(catalog.Collections, bare) {
		out.warn(`%s: no stream is stored under this name; while a stream %q shares its name with nothing, only a rule for %[2]q can open it`, entryPath, bare)
	} else if intended := r.intendedCollection(name, catalog.Collections); intended != "" {
		out.addDefect(`%s: the fabric has no such collection, and this would leave %q unrestricted; did you mean %[2]q? If not, name %q under "collections" too`, entryPath, intended, name)
	} else if !isSystemCollection(name) {
		out.warn("%s: the fabric has no collection or stream of this name%s", entryPath, suggestion(name, catalog.Collections))
	}
}

func describeCollection(collection string) string {
	if collection == wildcard {
		return "all collections"
	}
	return fmt.Sprintf("%q", collection)
}

// impliesRead reports whether a collection is readable only because "fields" or "rows" names it.
func (r *Role) impliesRead(collection string) bool {
	_, fabric := r.text.Get("fabric")
	_, named := r.collections[collection]
	_, hasWildcard := r.collections[wildcard]
	return r.hasRestriction(collection) && !fabric && !named && (!hasWildcard || isSystemCollection(collection))
}

// reviewOverride warns when the entry of a collection shows fields that the entry "*" hides, or that of its bare name.
func (r *Role) reviewOverride(out *Review, name string) {
	own, ok := r.fields[name]
	replaced := streamname.Bare(name)
	if _, named := r.fields[replaced]; !named || replaced == name {
		replaced = wildcard
	}
	for _, path := range r.fields[replaced].hide {
		if ok && !isSystemCollection(name) && !slices.ContainsFunc(own.hide, path.HasPrefix) {
			out.warn(`fields.%s: this entry replaces that of %q, so %q is not hidden here; add it to "hide"`, name, replaced, path.String())
		}
	}
}

func (r *Role) reviewFields(out *Review, name string, catalog Catalog) {
	var conditionFields []value.Path
	if c := r.rows[name]; c != nil {
		conditionFields = c.Fields()
	}
	f := r.fields[name]
	for _, part := range []struct {
		entryPath string
		paths     []value.Path
	}{{"fields." + name + ".hide", f.hide}, {"fields." + name + ".change", f.change}, {"rows." + name, conditionFields}} {
		paths := slices.DeleteFunc(slices.Clone(part.paths), func(path value.Path) bool {
			return len(path) == 0 || path[0] == "_key" || path[0] == "_id" || strings.ContainsAny(path.String(), "[*")
		})
		if len(paths) == 0 {
			continue
		}
		missing, sample := catalog.MissingFields(name, paths)
		for _, path := range missing {
			out.warn("%s: no document has the field %q (%d checked); check its spelling", part.entryPath, path.String(), sample)
		}
	}
}

// intendedCollection returns the collection that a restriction was probably written for: one with nearly the same name, which the role
// allows without such a restriction. Naming a collection under "collections" confirms its spelling.
func (r *Role) intendedCollection(name string, existing []string) string {
	if _, confirmed := r.collections[name]; confirmed {
		return ""
	}
	_, hasFields := r.fields[name]
	for _, other := range slices.Concat(slices.Sorted(maps.Keys(r.collections)), existing) {
		_, otherFields := r.fields[other]
		unrestricted := hasFields && !otherFields || r.rows[name] != nil && r.rows[other] == nil
		if unrestricted && r.collectionRight(other) != 0 && isLikelyTypo(name, other) {
			return other
		}
	}
	return ""
}

// isLikelyTypo reports whether one name looks like a typo of another. Names that differ only in
// digits count as distinct.
func isLikelyTypo(a, b string) bool {
	letters := func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}
	limit := min(2, max(len(a), len(b))/4)
	return max(len(a)-len(b), len(b)-len(a)) <= limit && strings.Map(letters, a) != strings.Map(letters, b) && parse.Distance(a, b) <= limit
}

// unconfirmedCollections lists the collections that a role restricts without naming them under "collections".
func (r *Role) unconfirmedCollections() []string {
	return slices.DeleteFunc(r.namedCollections(), func(name string) bool {
		_, named := r.collections[name]
		return named || name == wildcard
	})
}

// NeedsSchema reports whether WithoutMisspelt can have an effect.
func (r *Rights) NeedsSchema() bool { return r != nil && len(r.maybeMisspelt) > 0 }

// WithoutMisspelt withdraws the rights to each collection that a stored role
// meant to restrict but misspelt. New roles with that defect are refused.
func (r *Rights) WithoutMisspelt(exists func(collection string) bool, collections func() []string) *Rights {
	var withdrawn []string
	for _, u := range r.maybeMisspelt {
		if exists(u.collection) {
			continue
		}
		if intended := u.role.intendedCollection(u.collection, collections()); intended != "" {
			withdrawn = append(withdrawn, intended, streamname.Prefixed(intended, false), streamname.Prefixed(intended, true))
		}
	}
	return r.Without(withdrawn)
}

// restriction is an entry of "fields" or "rows" in a role.
type restriction struct {
	role       *Role
	collection string
}
