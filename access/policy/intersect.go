package policy

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/value"
)

// Intersect returns the rules that allow only what each of the versions of a role allows. If their memberships differ, the same
// condition can mean different things in them, so the result allows nothing. It always has the denials of all versions.
func Intersect(versions []Role) value.Value {
	if len(versions) == 0 {
		return value.Object()
	}
	first := versions[0].text
	memberships, _ := first.Get("memberships")
	same, sameMemberships := true, true
	var deny []string
	for _, r := range versions {
		own, _ := r.text.Get("memberships")
		same = same && value.Identical(r.text, first)
		sameMemberships = sameMemberships && value.Identical(own, memberships)
		deny = append(deny, r.deny...)
	}
	if same {
		return first
	}
	denials := withNonEmpty(value.Object(), "operations", withNonEmpty(value.Object(), "deny", sortedSet(deny)))
	rules := withNonEmpty(value.MergePatch(denials, commonRules(versions), true, false), "memberships", memberships)
	if _, err := ParseRole(rules); err != nil || !sameMemberships { // the joined conditions can be too long
		return denials
	}
	return rules
}

// WithVersions returns the role that Intersect has made of these versions, with the streams closed that any of them closes.
// The rules cannot say that: they must repeat each name that a version restricts, and it may be that of a collection.
func (r Role) WithVersions(versions []Role) Role {
	r.versions = versions
	return r
}

// opensStream reports whether the rules of the role, and those of all its versions, apply to a stream.
func (r *Role) opensStream(name string) bool {
	for i := range r.versions {
		if v := &r.versions[i]; !v.appliesToStream(v.ruleName(name)) {
			return false
		}
	}
	return r.appliesToStream(name)
}

// commonRules spells out each right, because the versions can have different defaults.
func commonRules(versions []Role) value.Value {
	common := func(rightOf func(*Role) Right) value.Value {
		right := allRights
		for i := range versions {
			right &= rightOf(&versions[i])
		}
		return sortedSet(strings.Fields(strings.ReplaceAll(right.String(), " and ", " ")))
	}
	collectionNames, workerNames := []string{wildcard}, []string{wildcard}
	for _, r := range versions {
		collectionNames = append(collectionNames, r.namedCollections()...)
		workerNames = slices.AppendSeq(workerNames, maps.Keys(r.workers))
	}
	var collections, workers, rows, fields []value.Member
	for _, name := range collectionNames {
		rights := common(func(r *Role) Right {
			if _, named := r.collections[name]; !named && (name == graphsCollection || name == savedQueriesCollection) {
				return 0 // naming it would lift the filter that this version has
			}
			return r.collectionRight(r.ruleName(name)) &^ Run
		})
		collections = append(collections, value.Member{Name: name, Value: rights})
		// Rules that all versions have from "*" stay there, because naming a stream would open it.
		namesRows := slices.ContainsFunc(versions, func(r Role) bool { return r.rows[r.ruleName(name)] != nil })
		namesFields := slices.ContainsFunc(versions, func(r Role) bool { _, named := r.fields[r.ruleName(name)]; return named })
		if condition := commonCondition(versions, name); namesRows {
			rows = append(rows, value.Member{Name: name, Value: value.String(condition)})
		}
		if rules := commonFields(versions, name); namesFields && rules.Len() > 0 {
			fields = append(fields, value.Member{Name: name, Value: rules})
		}
	}
	for _, name := range workerNames {
		workers = append(workers, value.Member{Name: name, Value: common(func(r *Role) Right { return r.workerRight(name) })})
	}
	out := value.Object().With("fabric", common(func(r *Role) Right { return r.fabric &^ Run }))
	out = out.With("collections", value.Object(collections...)).With("workers", value.Object(workers...))
	out = withNonEmpty(out, "rows", value.Object(rows...))
	out = withNonEmpty(out, "fields", value.Object(fields...))
	return withNonEmpty(out, "topics", commonTopics(versions))
}

func commonCondition(versions []Role, collection string) string {
	var texts []string
	for _, r := range versions {
		if c := entryFor(r.rows, r.ruleName(collection)); c != nil {
			text := c.String()
			if strings.Contains(text, "//") { // a comment must not swallow the next condition
				text += "\n"
			}
			texts = append(texts, "("+text+")")
		}
	}
	slices.Sort(texts)
	return strings.Join(slices.Compact(texts), " AND ")
}

// commonFields hides what any version hides, and lets callers change what all versions let them change.
func commonFields(versions []Role, collection string) value.Value {
	var all []fieldRules
	var hide, change []string
	for _, r := range versions {
		collection := r.ruleName(collection)
		all = append(all, entryFor(r.fields, collection))
		entry, named := r.text.At(value.Path{"fields", collection})
		if !named {
			entry, named = r.text.At(value.Path{"fields", streamname.Bare(collection)})
		}
		if !named && !isSystemCollection(collection) {
			entry, _ = r.text.At(value.Path{"fields", wildcard})
		}
		hidden, _ := entry.Get("hide")
		for _, path := range hidden.Items() {
			hide = append(hide, path.Str())
		}
	}
	out := withNonEmpty(value.Object(), "hide", sortedSet(hide))
	for _, f := range all {
		for _, path := range f.change {
			forbids := func(other fieldRules) bool {
				return slices.ContainsFunc(other.hide, path.HasPrefix) || other.change != nil && !slices.ContainsFunc(other.change, path.HasPrefix)
			}
			if !slices.ContainsFunc(all, forbids) {
				change = append(change, path.String())
			}
		}
		if f.change != nil {
			out = out.With("change", sortedSet(change))
		}
	}
	return out
}

// commonTopics keeps the rights that all versions give under the same pattern.
func commonTopics(versions []Role) value.Value {
	out := value.Object()
	topics, _ := versions[0].text.Get("topics")
	for _, m := range topics.Members() {
		rights := slices.Clone(m.Value.Items())
		for _, r := range versions[1:] {
			own, _ := r.text.At(value.Path{"topics", m.Name})
			rights = slices.DeleteFunc(rights, func(right value.Value) bool {
				return !slices.ContainsFunc(own.Items(), func(v value.Value) bool { return v.Str() == right.Str() })
			})
		}
		out = withNonEmpty(out, m.Name, value.Array(rights...))
	}
	return out
}

func withNonEmpty(object value.Value, name string, member value.Value) value.Value {
	if member.Len() == 0 {
		return object
	}
	return object.With(name, member)
}

func sortedSet(texts []string) value.Value {
	var items []value.Value
	for _, text := range slices.Compact(slices.Sorted(slices.Values(texts))) {
		items = append(items, value.String(text))
	}
	return value.Array(items...)
}
