// Package widen makes a JSON Schema, the rule of a collection, tolerate the fields of a later one. A rollback needs that, because the
// stored rows keep those fields.
package widen

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// maxSteps bounds the subschemas that Rule visits. References can make their combinations exponential.
const maxSteps = 200_000

// Rule returns a rule that also accepts the fields that a later rule has added, with any value, and the paths of those fields. It
// changes only the subschemas that forbid unknown fields, and these go on refusing the fields that neither rule names.
//
// It follows the references that are JSON pointers into the rule. A subschema that several fields refer to is widened for all of them.
func Rule(rule, later value.Value) (widened value.Value, fields []string) {
	type position struct {
		field          string
		earlier, later []subschema // all that may apply to the field
	}
	widened, steps, seen := rule, 0, map[string]bool{}
	for queue := []position{{"", []subschema{{value: rule}}, []subschema{{value: later}}}}; len(queue) > 0 && steps < maxSteps; queue = queue[1:] {
		at := queue[0]
		before, after := withBranches(rule, at.earlier), withBranches(later, at.later)
		id := fmt.Sprintf("%q", [][]string{pointersOf(before), pointersOf(after)})
		if steps += len(before) + len(after); seen[id] {
			continue
		}
		seen[id] = true
		known, declared := childrenOf(before), childrenOf(after)
		closed := slices.DeleteFunc(before, func(s subschema) bool { return !s.forbidsUnknownFields() })
		for _, c := range slices.SortedFunc(maps.Keys(declared), child.compare) {
			// A field that one alternative names is not added to the others, because it may be what tells them apart.
			if steps++; len(known[c]) > 0 {
				queue = append(queue, position{c.below(at.field), known[c], declared[c]})
			} else if c.isNamed() && len(closed) > 0 && slices.ContainsFunc(declared[c], func(s subschema) bool { return !isFalse(s.value) }) {
				for _, s := range closed {
					widened, steps = withEmptySchema(widened, slices.Concat(s.path, []string{c.keyword, c.name})), steps+1
				}
				fields = append(fields, c.below(at.field))
			}
		}
	}
	return widened, fields
}

// subschema is a part of a rule.
type subschema struct {
	path  []string // member names and array indexes
	value value.Value
}

func (s subschema) at(name string) subschema {
	v, _ := s.value.Get(name)
	if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(s.value.Items()) {
		v = s.value.Items()[i]
	}
	return subschema{append(slices.Clip(s.path), name), v}
}

func (s subschema) pointer() string { return fmt.Sprintf("%q", s.path) }

func pointersOf(list []subschema) (pointers []string) {
	for _, s := range list {
		pointers = append(pointers, s.pointer())
	}
	slices.Sort(pointers)
	return pointers
}

// under returns the subschemas of keywords whose value is a schema or an array of schemas.
func (s subschema) under(keywords ...string) (found []subschema) {
	for _, keyword := range keywords {
		v := s.at(keyword)
		if v.value.Kind() == value.KindObject {
			found = append(found, v)
		}
		for i := range v.value.Items() {
			found = append(found, v.at(strconv.Itoa(i)))
		}
	}
	return found
}

func (s subschema) forbidsUnknownFields() bool {
	return isFalse(s.at("additionalProperties").value) || isFalse(s.at("unevaluatedProperties").value)
}

func isFalse(v value.Value) bool { return v.Kind() == value.KindBool && !v.Bool() }

// withBranches adds the subschemas that describe the same value as those of a list. It omits "not" and "if", because a wider
// condition can make the rule narrower.
func withBranches(rule value.Value, list []subschema) (all []subschema) {
	seen := map[string]bool{}
	for queue := slices.Clone(list); len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if s.value.Kind() != value.KindObject || seen[s.pointer()] {
			continue
		}
		seen[s.pointer()], all = true, append(all, s)
		queue = append(append(queue, s.under("allOf", "anyOf", "oneOf", "then", "else")...), resolve(rule, s.at("$ref").value.Str()))
	}
	return all
}

// resolve returns the subschema that a reference names, or a null one if the reference is no JSON pointer into the rule.
func resolve(rule value.Value, reference string) subschema {
	pointer, err := url.PathUnescape(reference)
	names := strings.Split(pointer, "/")
	if err != nil || names[0] != "#" {
		return subschema{}
	}
	s := subschema{value: rule}
	for _, name := range names[1:] {
		s = s.at(strings.ReplaceAll(strings.ReplaceAll(name, "~1", "/"), "~0", "~"))
	}
	return s
}

// child selects values in an object or an array: a property, those that match a pattern, all other properties, or all items.
type child struct{ keyword, name string }

func (c child) isNamed() bool { return c.keyword == "properties" || c.keyword == "patternProperties" }

func (c child) compare(other child) int {
	return slices.Compare([]string{c.name, c.keyword}, []string{other.name, other.keyword})
}

// below returns the path of the child in a field, such as lines[*].tax.
func (c child) below(field string) string {
	name := c.name
	switch c.keyword {
	case "items":
		return field + "[*]"
	case "patternProperties":
		name = "/" + name + "/"
	}
	if field == "" {
		return name
	}
	return field + "." + name
}

func childrenOf(list []subschema) map[child][]subschema {
	children := map[child][]subschema{}
	add := func(c child, found ...subschema) { children[c] = append(children[c], found...) }
	for _, s := range list {
		for _, keyword := range []string{"properties", "patternProperties"} {
			named := s.at(keyword)
			for _, m := range named.value.Members() {
				add(child{keyword, m.Name}, named.at(m.Name))
			}
		}
		add(child{"additionalProperties", "*"}, s.under("additionalProperties", "unevaluatedProperties")...)
		add(child{keyword: "items"}, s.under("items", "prefixItems", "additionalItems", "unevaluatedItems")...)
	}
	return children
}

// withEmptySchema puts the schema that accepts everything at a path. That is {}, because draft 4 does not know true.
func withEmptySchema(v value.Value, path []string) value.Value {
	if len(path) == 0 {
		return value.Object()
	}
	inner := withEmptySchema(subschema{value: v}.at(path[0]).value, path[1:])
	if i, err := strconv.Atoi(path[0]); err == nil && i >= 0 && i < len(v.Items()) {
		items := slices.Clone(v.Items())
		items[i] = inner
		return value.OwnItems(items)
	}
	if v.Kind() != value.KindObject {
		v = value.Object()
	}
	return v.With(path[0], inner)
}
