package schema

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// Unit is a group of fields that merge as one: writing one field writes them all, so the latest write wins for the whole group.
//
// Concurrent writes normally merge field by field, which could violate a collection's constraints (Promises). Take the check min <=
// max and the document {min: 1, max: 9}. One location sets min to 7 while another sets max to 3. Each write is valid, but their merge
// would not be.
type Unit struct {
	TopLevelFields []string     // the top-level fields that contain Paths (a for a.b), sorted; each is written whole
	Paths          []value.Path // the fields
}

// units groups the fields of each check and of each unique key. Units that share a top-level field are merged.
func (p *Promises) units() []Unit {
	groups := slices.Clone(p.Unique)
	for _, text := range p.Check {
		groups = append(groups, p.Named[text]) // the fields that the check uses
	}
	var out []Unit
	for _, fields := range groups {
		var next Unit
		for _, field := range fields {
			if path, err := value.ParsePath(field); err == nil && len(path) > 0 {
				next.add(path)
			}
		}
		out = slices.DeleteFunc(out, func(other Unit) bool {
			shared := slices.ContainsFunc(other.TopLevelFields, func(top string) bool { return slices.Contains(next.TopLevelFields, top) })
			for _, path := range other.Paths {
				if shared {
					next.add(path)
				}
			}
			return shared
		})
		out = append(out, next)
	}
	return slices.DeleteFunc(out, func(u Unit) bool { return len(u.Paths) < 2 }) // a single field merges as a whole anyway
}

func (u *Unit) add(path value.Path) {
	if !slices.Contains(u.TopLevelFields, path[0]) {
		u.TopLevelFields = append(u.TopLevelFields, path[0])
		slices.Sort(u.TopLevelFields)
	}
	if !slices.ContainsFunc(u.Paths, func(known value.Path) bool { return slices.Equal(known, path) }) {
		u.Paths = append(u.Paths, path)
	}
}

// checkFieldsValue encodes p.Named for the stored schema. readCheckFields decodes it.
func (p *Promises) checkFieldsValue() value.Value {
	var out []value.Member
	for _, text := range slices.Sorted(maps.Keys(p.Named)) {
		out = append(out, value.Member{Name: text, Value: stringArray(p.Named[text])})
	}
	return value.Object(out...)
}

func readCheckFields(promises value.Value) map[string][]string {
	var out map[string][]string
	for _, m := range members(promises, "named") {
		if out == nil {
			out = map[string][]string{}
		}
		out[m.Name], _ = parseStrings(m.Value)
	}
	return out
}

// SetCheckFields records which fields a check names.
func (p *Promises) SetCheckFields(check string, fields []value.Path) error {
	if p.Named == nil {
		p.Named = map[string][]string{}
	}
	names := make([]string, len(fields))
	for i, path := range fields {
		names[i] = path.String()
	}
	p.Named[check] = names
	return checkFieldNames(names)
}
