package policy

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// Membership lets a role express rules such as "users may read the rows of their teams". The role's row conditions and topic patterns
// refer to attributes of the caller, such as @user. An entry of "memberships" defines a further attribute, such as @teams, that is looked
// up in a collection; see membershipExample. Its value is the array SELECT Select FROM Collection WHERE Where.
type Membership struct {
	// ID is a hash of the definition, because two roles may give one name to different memberships. It also names the bind parameter.
	ID         string
	Collection string
	Where      []Term // not empty; the term that best tells callers apart comes first
	Select     value.Path
}

// Term requires that a field equals a value.
type Term struct {
	Field     string // as an index names it
	Path      value.Path
	Expand    bool        // Field ends with [*], so any element may match
	Attribute string      // empty for a constant
	Value     value.Value // the constant or, in Rights.Memberships, the caller's attribute
}

// Values returns what the term compares in a stored document.
func (t *Term) Values(key string, doc value.Value) []value.Value {
	v, _ := doc.At(t.Path)
	switch {
	case t.Field == "_key":
		return []value.Value{value.String(key)}
	case !t.Expand:
		return []value.Value{v}
	case v.Kind() == value.KindArray:
		return v.Items()
	}
	return nil
}

// Matches reports whether a stored document satisfies all terms.
func (m *Membership) Matches(key string, doc value.Value) bool {
	for _, t := range m.Where {
		if !slices.ContainsFunc(t.Values(key, doc), func(v value.Value) bool { return value.Equal(v, t.Value) }) {
			return false
		}
	}
	return true
}

// Selected returns what a stored document contributes: its field, or the elements if that is an array. It omits null.
func (m *Membership) Selected(key string, doc value.Value) []value.Value {
	v, _ := doc.At(m.Select)
	items := []value.Value{v}
	switch {
	case m.Select.Equal(value.Path{"_key"}):
		items[0] = value.String(key)
	case m.Select.Equal(value.Path{"_id"}):
		items[0] = value.String(m.Collection + "/" + key)
	case v.Kind() == value.KindArray:
		items = slices.Clone(v.Items())
	}
	return slices.DeleteFunc(items, value.Value.IsNull)
}

// forCaller substitutes the caller's attributes into the terms. It returns false if one is missing or not a scalar.
func (m Membership) forCaller(attributes value.Value) (Membership, bool) {
	m.Where = slices.Clone(m.Where)
	for i := range m.Where {
		if t := &m.Where[i]; t.Attribute != "" {
			v, _ := attributes.Get(t.Attribute)
			if !isScalar(v) {
				return m, false
			}
			t.Value = v.Clone()
		}
	}
	return m, true
}

func isScalar(v value.Value) bool {
	return v.Kind() == value.KindString || v.Kind() == value.KindNumber || v.Kind() == value.KindBool
}

const membershipExample = `{"collection": "members", "where": {"user": "@user"}, "select": "team"}`

func (p *parser) memberships(all value.Value) (map[string]Membership, value.Value) {
	out := map[string]Membership{}
	return out, p.object(all, `an object such as {"teams": `+membershipExample+`}`, func(p parser, name string, v value.Value) value.Value {
		if name == "user" || name == "tenant" {
			return p.fail("every caller has the attribute @%s; choose another name", name)
		}
		out[name], v = p.membership(v.Clone())
		for _, t := range out[name].Where {
			if _, nested := all.Get(t.Attribute); nested {
				return p.fail(`@%s is a membership, and "where" takes only attributes of the caller`, t.Attribute)
			}
		}
		return v
	})
}

func (p *parser) membership(v value.Value) (Membership, value.Value) {
	var m Membership
	v = p.object(v, "an object such as "+membershipExample, func(p parser, name string, v value.Value) value.Value {
		switch {
		case name == "where":
			return p.object(v, `an object such as {"user": "@user"}`, func(p parser, field string, v value.Value) value.Value {
				m.Where = append(m.Where, p.term(field, v))
				return v
			})
		case name != "collection" && name != "select":
			return p.failUnknown(name, []string{"collection", "where", "select"})
		case v.Kind() != value.KindString:
			return p.fail("want a name, not %s", describeKind(v))
		case name == "select":
			m.Select = p.membershipPath(v.Str())
		case isSystemCollection(v.Str()) || v.Str() == wildcard:
			return p.fail("name one of your own collections")
		default:
			m.Collection = v.Str()
		}
		return v
	})
	if m.Collection == "" || m.Where == nil || m.Select == nil {
		return m, p.fail(`"collection", "where" and "select" are required, as in %s`, membershipExample)
	}
	slices.SortStableFunc(m.Where, func(a, b Term) int { return cmp.Compare(b.Selectivity(), a.Selectivity()) })
	sum := sha256.Sum256(value.AppendJSON(nil, v))
	m.ID = "membership." + hex.EncodeToString(sum[:16]) // the dot keeps query text from naming it
	return m, v
}

// Selectivity ranks terms by how well they tell callers apart. It is 0 for a term whose value is the same for all callers.
func (t *Term) Selectivity() int {
	switch t.Attribute {
	case "", "tenant":
		return 0
	case "user":
		return 2
	}
	return 1
}

func (p *parser) term(field string, v value.Value) Term {
	t := Term{Field: field, Path: p.membershipPath(field), Expand: strings.HasSuffix(field, "[*]"), Value: v}
	switch {
	case !isScalar(v):
		p.fail(`an attribute such as "@user", a string, a number or a boolean is wanted, not %s`, describeKind(v))
	case field == "_id":
		p.fail(`compare "_key" instead`)
	case v.Kind() == value.KindString && strings.HasPrefix(v.Str(), "@"):
		if t.Attribute = v.Str()[1:]; t.Attribute == "" {
			p.fail(`@ needs the name of an attribute, as in "@user"`)
		}
	}
	return t
}

func (p *parser) membershipPath(field string) value.Path {
	field = strings.TrimSuffix(field, "[*]")
	path, err := value.ParsePath(field)
	switch {
	case err != nil:
		p.fail("%v", err)
	case field == "" || strings.ContainsAny(field, "[*") || field == "_rev":
		p.fail(`a field such as "team", "team.id" or "teams[*]" is wanted`)
	}
	return path
}

// HasMemberships reports whether the role has the JSON field "memberships".
func (r *Role) HasMemberships() bool { return r.memberships != nil }

// usesAttribute reports whether a condition or a topic pattern names an attribute.
func (r *Role) usesAttribute(attribute string) bool {
	for _, c := range r.rows {
		if slices.Contains(c.Attributes(), attribute) {
			return true
		}
	}
	return slices.ContainsFunc(r.topics, func(t topicRule) bool { return strings.Contains("/"+t.pattern+"/", "/@"+attribute+"/") })
}

// withMemberships returns the attributes as this role sees them. A membership shadows the attribute of the same name even if it has no value.
func (r *Role) withMemberships(attributes value.Value, values map[string]value.Value) value.Value {
	for name, m := range r.memberships {
		attributes = attributes.With(name, values[m.ID])
	}
	return attributes
}

// membershipsIn returns the IDs of the memberships that a condition uses.
func (r *Role) membershipsIn(c *predicate.Condition) (ids []string) {
	for _, name := range c.Attributes() {
		if m, ok := r.memberships[name]; ok {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// filtersOf returns the parts of a condition, in which the parameters of memberships are named by ID.
func (r *Role) filtersOf(c *predicate.Condition) []predicate.Part {
	parts := c.Parts()
	for name, m := range r.memberships {
		parts = slices.Clone(parts)
		for i := range parts {
			parts[i].Expr = ast.Rewrite(parts[i].Expr, func(x ast.Expr) ast.Expr {
				if p, ok := x.(*ast.Param); ok && p.Name == predicate.Parameter(name) {
					return &ast.Param{Pos: p.Pos, Name: m.ID}
				}
				return x
			})
		}
	}
	return parts
}

// reviewMemberships reports likely mistakes, such as an unused membership, or one whose collection the role's own users may write.
func (r *Role) reviewMemberships(out *Review, catalog Catalog) {
	for _, name := range slices.Sorted(maps.Keys(r.memberships)) {
		m, entryPath := r.memberships[name], "memberships."+name
		if !r.usesAttribute(name) {
			out.warn("%s: no condition or topic pattern of this role uses @%s", entryPath, name)
		}
		paths := []value.Path{m.Select}
		for _, t := range m.Where {
			paths = append(paths, t.Path)
		}
		paths = slices.DeleteFunc(paths, func(path value.Path) bool { return path[0] == "_key" || path[0] == "_id" })
		if r.mayChange(m.Collection, paths) {
			out.warn("%s: holders may write %q, and so may be able to choose their own @%s; let a function write it", entryPath, m.Collection, name)
		}
		if !slices.Contains(catalog.Collections, m.Collection) {
			out.warnUnlessStrict(catalog, "%s: the fabric has no collection %q, so rules with @%s allow nothing%s",
				entryPath, m.Collection, name, suggestion(m.Collection, catalog.Collections))
			continue
		}
		if err := catalog.CheckMembership(&m); err != nil {
			out.addDefect("%s: %v", entryPath, err)
		}
		missing, sample := catalog.MissingFields(m.Collection, paths)
		for _, path := range missing {
			out.warn("%s: no document of %q has the field %q (%d checked); check its spelling", entryPath, m.Collection, path.String(), sample)
		}
	}
}

// mayChange reports whether the role lets its holders write one of some fields or, without fields, insert a document.
func (r *Role) mayChange(collection string, paths []value.Path) bool {
	change := entryFor(r.fields, collection).change
	return r.collectionRight(collection).Has(Write) && (change == nil || len(paths) == 0 || slices.ContainsFunc(paths, maskOf(change).overlaps))
}
