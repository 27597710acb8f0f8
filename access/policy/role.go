package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// Right is a set of rights to a fabric, a collection or a worker (a saved query, function or pipeline).
type Right uint8

// The rights. Admin implies all others, which are independent.
const (
	Read Right = 1 << iota
	Write
	Admin
	Run       // workers only
	allRights = Read | Write | Admin | Run
)

// Has reports whether r includes all the given rights.
func (r Right) Has(want Right) bool { return r&want == want }

// rightNames returns the names of the rights in the order of their bits.
func rightNames() []string { return []string{"read", "write", "admin", "run"} }

// String names the rights for messages.
func (r Right) String() string {
	var list []string
	for i, name := range rightNames() {
		if r.Has(1 << i) {
			list = append(list, name)
		}
	}
	return strings.Join(list, " and ")
}

// wildcard matches every name that has no entry of its own.
const wildcard = "*"

// Role is a set of permissions within one fabric, written as JSON. For example, {"rows": {"orders": "d.owner == @user"}} lets users read
// only their own orders.
type Role struct {
	text                 value.Value // the canonical form that Value returns
	fabric               Right
	collections, workers map[string]Right
	fields               map[string]fieldRules           // by collection
	rows                 map[string]*predicate.Condition // row-level security, by collection
	memberships          map[string]Membership           // caller attributes that are looked up in a collection, such as the caller's teams
	topics               []topicRule
	deny                 []string // the IDs of denied API operations
	versions             []Role   // see WithVersions

	restrictedStreams []string // the prefixed names that have their own rules for rows or fields
}

// fieldRules holds a role's restrictions on the fields of a collection.
type fieldRules struct {
	hide   []value.Path
	change []value.Path // the fields that may be written; nil allows all
	// defects describe paths that cannot work as written. They are not parse errors, because
	// roles that are already stored must still load.
	defects  []string
	hidesAll bool // a defective path may mean any field, so the role shows no document
}

// Builtin returns the built-in role "read", "write" or "admin", which covers the whole fabric.
func Builtin(name string) (Role, bool) {
	rights := map[string]string{"read": `["read"]`, "write": `["read","write"]`, "admin": `["admin"]`}[name]
	if rights == "" {
		return Role{}, false
	}
	r, err := ParseRole(value.Lazy(`{"fabric":` + rights + `}`))
	return r, err == nil
}

// Value returns the role in the form that ParseRole reads.
func (r Role) Value() value.Value { return r.text }

// Denials returns a role that denies the same operations and allows nothing, or false if r
// denies none.
func (r Role) Denials() (Role, bool) {
	operations, _ := r.text.Get("operations")
	return Role{text: value.Object(value.Member{Name: "operations", Value: operations}), deny: r.deny}, len(r.deny) > 0
}

// ParseRole parses and validates a role.
func ParseRole(v value.Value) (Role, error) {
	var r Role
	p := parser{path: "the role"}
	r.text = p.object(v, "an object with \"collections\", \"rows\" and others", func(p parser, name string, v value.Value) value.Value {
		switch name {
		case "fabric":
			r.fabric, v = p.rights(v, rightNames()[:3])
		case "collections":
			r.collections, v = p.rightsByName(v, rightNames()[:3])
		case "workers":
			r.workers, v = p.rightsByName(v, rightNames())
		case "fields":
			r.fields, v = p.fields(v)
		case "rows":
			r.rows, v = p.rows(v)
		case "memberships":
			r.memberships, v = p.memberships(v)
		case "topics":
			r.topics, v = p.topics(v)
		case "operations":
			v = p.object(v, `an object such as {"deny": ["exportCollection"]}`, func(p parser, name string, v value.Value) value.Value {
				if name != "deny" {
					return p.failUnknown(name, []string{"deny"})
				}
				r.deny, v = p.stringList(v, "an array of operations")
				return v
			})
		default:
			return p.failUnknown(name, []string{"fabric", "collections", "workers", "fields", "rows", "memberships", "topics", "operations"})
		}
		return v
	})
	if p.err() != nil {
		return Role{}, p.err()
	}
	r.inheritBareRules()
	return r, nil
}

// hasRestriction reports whether the role restricts a collection's fields or rows, which implies
// read access by default.
func (r *Role) hasRestriction(collection string) bool {
	_, hasFieldRules := r.fields[collection]
	return hasFieldRules || r.rows[collection] != nil
}

// isSystemCollection reports whether a collection is a system collection.
func isSystemCollection(collection string) bool { return strings.HasPrefix(collection, "_") }

// collectionRight returns the role's rights to a collection. Callers pass "_" to ask about the system
// collections that the role does not name.
func (r *Role) collectionRight(collection string) Right {
	if r.fabric.Has(Admin) {
		return allRights
	}
	if right, ok := r.collections[collection]; ok {
		return right
	}
	if right, ok := r.collections[wildcard]; ok && !isSystemCollection(collection) {
		return right
	}
	if _, ok := r.text.Get("fabric"); ok {
		if isSystemCollection(collection) {
			return r.fabric & Read
		}
		return r.fabric
	}
	if r.hasRestriction(collection) || !isSystemCollection(collection) && r.hasRestriction(wildcard) {
		return Read
	}
	return 0
}

// entryFor returns a role's entry for a collection, and falls back to the wildcard's. The
// wildcard does not match system collections.
func entryFor[T any](entries map[string]T, collection string) T {
	entry, ok := entries[collection]
	if !ok && !isSystemCollection(collection) {
		return entries[wildcard]
	}
	return entry
}

// namedCollections returns the collections that the role mentions, sorted.
func (r *Role) namedCollections() []string {
	var list []string
	for name := range r.collections {
		list = append(list, name)
	}
	for name := range r.fields {
		list = append(list, name)
	}
	for name := range r.rows {
		list = append(list, name)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// parser tracks the position within a role and keeps the first error.
type parser struct {
	path     string
	firstErr *error // shared with the parsers of nested members
}

func (p *parser) err() error {
	if p.firstErr == nil {
		return nil
	}
	return *p.firstErr
}

func (p *parser) fail(format string, args ...any) value.Value {
	if *p.firstErr == nil {
		*p.firstErr = fmt.Errorf("%s: %s", p.path, fmt.Sprintf(format, args...))
	}
	return value.Null()
}

func (p *parser) failUnknown(name string, known []string) value.Value {
	if near := parse.Nearest(name, known); near != "" {
		return p.fail("this member is not known; did you mean %q?", near)
	}
	return p.fail("this member is not known; there is %s", `"`+strings.Join(known, `", "`)+`"`)
}

// object parses each member of an object and returns the object in canonical form.
func (p *parser) object(v value.Value, want string, member func(p parser, name string, v value.Value) value.Value) value.Value {
	if p.firstErr == nil {
		p.firstErr = new(error)
	}
	if v.Kind() != value.KindObject {
		return p.fail("%s is wanted, not %s", want, describeKind(v))
	}
	out := make([]value.Member, 0, v.Len())
	for _, m := range v.Members() {
		if *p.firstErr != nil {
			break
		}
		nested := parser{path: m.Name, firstErr: p.firstErr}
		if p.path != "the role" {
			nested.path = p.path + "." + m.Name
		}
		if m.Name == "" {
			return p.fail("a name is empty")
		}
		out = append(out, value.Member{Name: m.Name, Value: member(nested, m.Name, m.Value)})
	}
	return value.Object(out...)
}

func describeKind(v value.Value) string {
	switch v.Kind() {
	case value.KindNull:
		return "null"
	case value.KindArray, value.KindObject:
		return "an " + v.Kind().String()
	}
	return "a " + v.Kind().String()
}

// stringList parses an array of strings. A single string counts as an array of one.
func (p *parser) stringList(v value.Value, want string) ([]string, value.Value) {
	items := []value.Value{v}
	if v.Kind() == value.KindArray {
		items = v.Items()
	}
	out := make([]string, 0, len(items))
	for _, item := range items {
		if item.Kind() != value.KindString || item.Str() == "" {
			return nil, p.fail("%s is wanted, not %s", want, describeKind(item))
		}
		out = append(out, strings.Clone(item.Str()))
	}
	list := make([]value.Value, len(out))
	for i, text := range out {
		list[i] = value.String(text)
	}
	return out, value.Array(list...)
}

func (p *parser) rights(v value.Value, known []string) (Right, value.Value) {
	list, v := p.stringList(v, `an array of rights such as ["read", "write"]`)
	var r Right
	for _, name := range list {
		at := slices.Index(known, name)
		if at < 0 {
			hint := `there is "` + strings.Join(known, `", "`) + `"`
			if near := parse.Nearest(name, known); near != "" {
				hint = fmt.Sprintf("did you mean %q?", near)
			}
			return 0, p.fail("%q is not a valid right here; %s", name, hint)
		}
		r |= 1 << at
	}
	if r.Has(Admin) {
		r = allRights
	}
	return r, v
}

func (p *parser) rightsByName(v value.Value, known []string) (map[string]Right, value.Value) {
	out := map[string]Right{}
	return out, p.object(v, `an object such as {"orders": ["read"]}`, func(p parser, name string, v value.Value) value.Value {
		out[name], v = p.rights(v, known)
		return v
	})
}

func (p *parser) rows(v value.Value) (map[string]*predicate.Condition, value.Value) {
	out := map[string]*predicate.Condition{}
	return out, p.object(v, `an object such as {"orders": "d.owner == @user"}`, func(p parser, name string, v value.Value) value.Value {
		if v.Kind() != value.KindString {
			return p.fail(`a condition such as "d.owner == @user" is wanted, not %s`, describeKind(v))
		}
		c, err := predicate.NewCondition(strings.Clone(v.Str()))
		if err != nil {
			return p.fail("%v", err)
		}
		out[name] = c
		return value.String(c.String())
	})
}

func (p *parser) fields(v value.Value) (map[string]fieldRules, value.Value) {
	out := map[string]fieldRules{}
	return out, p.object(v, `an object such as {"customers": {"hide": ["password"]}}`, func(p parser, name string, v value.Value) value.Value {
		var f fieldRules
		var derived []value.Path // hidden paths with their brackets and wildcards resolved: a.b for a[*].b
		v = p.object(v, `an object such as {"hide": ["password"]}`, func(p parser, name string, v value.Value) value.Value {
			switch name {
			case "hide":
				derived, v = p.parseHide(v, &f)
			case "change":
				v = p.parseChange(v, &f)
			default:
				return p.failUnknown(name, []string{"hide", "change"})
			}
			return v
		})
		for _, changed := range f.change {
			const contradiction = "%q is hidden, so it cannot be among those that may be changed"
			if slices.ContainsFunc(f.hide, changed.HasPrefix) {
				return p.fail(contradiction, changed)
			}
			if slices.ContainsFunc(derived, changed.HasPrefix) { // not an error, because stored roles may have this
				f.addDefect(&p, contradiction, changed)
			}
		}
		f.hide = append(f.hide, derived...)
		out[name] = f
		return v
	})
}

// paths parses field paths, and refuses those that start with a reserved name.
func (p *parser) paths(v value.Value, reserved ...string) ([]value.Path, value.Value) {
	list, v := p.stringList(v, `an array of fields such as ["address.street"]`)
	out := make([]value.Path, 0, len(list))
	for _, text := range list {
		path, err := value.ParsePath(text)
		if err != nil {
			return nil, p.fail("%v", err)
		}
		if slices.Contains(reserved, path[0]) {
			return nil, p.fail("%q belongs to the document itself and is not allowed here", path[0])
		}
		out = append(out, path)
	}
	return out, v
}
