package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// Right is a set of rights to a fabric, a collection or a query worker.
type Right uint8

// The rights. Admin comes with all others, the others each alone.
const (
	Read Right = 1 << iota
	Write
	Admin
	Run // query workers only
	all = Read | Write | Admin | Run
)

// Has says whether all of some rights are there.
func (r Right) Has(some Right) bool { return r&some == some }

// names of rights, in the order of their bits.
func names() []string { return []string{"read", "write", "admin", "run"} }

// String is the name of the right, as messages have it.
func (r Right) String() string {
	var list []string
	for i, name := range names() {
		if r.Has(1 << i) {
			list = append(list, name)
		}
	}
	return strings.Join(list, " and ")
}

// others is the name that stands for all that have no word of their own.
const others = "*"

// Role is one role of a fabric.
type Role struct {
	text                 value.Value // as Value gives it
	fabric               Right
	collections, workers map[string]Right
	fields               map[string]fields
	rows                 map[string]*predicate.Condition
	deny                 []string // operations
}

// fields are what a role says of the fields of a collection.
type fields struct {
	hide   []value.Path
	change []value.Path // nil: all
	// defects describe paths that cannot work as written. Stored roles may have them.
	defects  []string
	hidesAll bool // a defective path may mean any field, so the role shows no document
}

// Builtin gives a role that every fabric has: "read", "write" or "admin" of all that is in it.
func Builtin(name string) (Role, bool) {
	rights := map[string]string{"read": `["read"]`, "write": `["read","write"]`, "admin": `["admin"]`}[name]
	if rights == "" {
		return Role{}, false
	}
	r, err := ParseRole(value.Lazy(`{"fabric":` + rights + `}`))
	return r, err == nil
}

// Value is the role as ParseRole reads it.
func (r Role) Value() value.Value { return r.text }

// Denials is a role that denies the same operations and allows nothing; false when the role denies none.
func (r Role) Denials() (Role, bool) {
	operations, _ := r.text.Get("operations")
	return Role{text: value.Object(value.Member{Name: "operations", Value: operations}), deny: r.deny}, len(r.deny) > 0
}

// ParseRole reads a role.
func ParseRole(v value.Value) (Role, error) {
	var r Role
	p := parser{place: "the role"}
	r.text = p.object(v, "an object with \"collections\", \"rows\" and others", func(p parser, name string, v value.Value) value.Value {
		switch name {
		case "fabric":
			r.fabric, v = p.rights(v, names()[:3])
		case "collections":
			r.collections, v = p.rightsOf(v, names()[:3])
		case "workers":
			r.workers, v = p.rightsOf(v, names())
		case "fields":
			r.fields, v = p.fields(v)
		case "rows":
			r.rows, v = p.rows(v)
		case "operations":
			v = p.object(v, `an object such as {"deny": ["exportCollection"]}`, func(p parser, name string, v value.Value) value.Value {
				if name != "deny" {
					return p.unknown(name, []string{"deny"})
				}
				r.deny, v = p.texts(v, "an array of operations")
				return v
			})
		default:
			return p.unknown(name, []string{"fabric", "collections", "workers", "fields", "rows", "operations"})
		}
		return v
	})
	if p.err() != nil {
		return Role{}, p.err()
	}
	return r, nil
}

// mayBeRead tells whether a role only says of a collection what of it is shown.
func (r *Role) mayBeRead(collection string) bool {
	_, some := r.fields[collection]
	return some || r.rows[collection] != nil
}

// system tells whether a collection is one of the system's.
func system(collection string) bool { return strings.HasPrefix(collection, "_") }

// right is that to a collection; the name "_" is any of the system's that is not named.
func (r *Role) right(collection string) Right {
	if r.fabric.Has(Admin) {
		return all
	}
	if right, ok := r.collections[collection]; ok {
		return right
	}
	if right, ok := r.collections[others]; ok && !system(collection) {
		return right
	}
	if _, ok := r.text.Get("fabric"); ok {
		if system(collection) {
			return r.fabric & Read
		}
		return r.fabric
	}
	if r.mayBeRead(collection) || !system(collection) && r.mayBeRead(others) {
		return Read
	}
	return 0
}

// said is what a role says of a collection, or of those without a word of their own.
func said[T any](of map[string]T, collection string) T {
	what, ok := of[collection]
	if !ok && !system(collection) {
		return of[others]
	}
	return what
}

// of names the collections that a role has something to say about.
func (r *Role) of() []string {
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

// parser reads the parts of a role and knows where it is. The first fault is kept.
type parser struct {
	place string
	fault *error
}

func (p *parser) err() error {
	if p.fault == nil {
		return nil
	}
	return *p.fault
}

func (p *parser) fail(format string, args ...any) value.Value {
	if *p.fault == nil {
		*p.fault = fmt.Errorf("%s: %s", p.place, fmt.Sprintf(format, args...))
	}
	return value.Null()
}

func (p *parser) unknown(name string, known []string) value.Value {
	if near := parse.Nearest(name, known); near != "" {
		return p.fail("this member is not known; did you mean %q?", near)
	}
	return p.fail("this member is not known; there is %s", `"`+strings.Join(known, `", "`)+`"`)
}

// object reads each member of an object with its place, and gives the object anew.
func (p *parser) object(v value.Value, want string, member func(p parser, name string, v value.Value) value.Value) value.Value {
	if p.fault == nil {
		p.fault = new(error)
	}
	if v.Kind() != value.KindObject {
		return p.fail("%s is wanted, not %s", want, kind(v))
	}
	out := make([]value.Member, 0, v.Len())
	for _, m := range v.Members() {
		if *p.fault != nil {
			break
		}
		within := parser{place: m.Name, fault: p.fault}
		if p.place != "the role" {
			within.place = p.place + "." + m.Name
		}
		if m.Name == "" {
			return p.fail("a name is empty")
		}
		out = append(out, value.Member{Name: m.Name, Value: member(within, m.Name, m.Value)})
	}
	return value.Object(out...)
}

func kind(v value.Value) string {
	switch v.Kind() {
	case value.KindNull:
		return "null"
	case value.KindArray, value.KindObject:
		return "an " + v.Kind().String()
	}
	return "a " + v.Kind().String()
}

// texts reads an array of texts, or one text for an array of it alone.
func (p *parser) texts(v value.Value, want string) ([]string, value.Value) {
	items := []value.Value{v}
	if v.Kind() == value.KindArray {
		items = v.Items()
	}
	out := make([]string, 0, len(items))
	for _, item := range items {
		if item.Kind() != value.KindString || item.Str() == "" {
			return nil, p.fail("%s is wanted, not %s", want, kind(item))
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
	list, v := p.texts(v, `an array of rights such as ["read", "write"]`)
	var r Right
	for _, name := range list {
		at := slices.Index(known, name)
		if at < 0 {
			cure := `there is "` + strings.Join(known, `", "`) + `"`
			if near := parse.Nearest(name, known); near != "" {
				cure = fmt.Sprintf("did you mean %q?", near)
			}
			return 0, p.fail("%q is no right here; %s", name, cure)
		}
		r |= 1 << at
	}
	if r.Has(Admin) {
		r = all
	}
	return r, v
}

func (p *parser) rightsOf(v value.Value, known []string) (map[string]Right, value.Value) {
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
			return p.fail(`a condition such as "d.owner == @user" is wanted, not %s`, kind(v))
		}
		c, err := predicate.NewCondition(strings.Clone(v.Str()))
		if err != nil {
			return p.fail("%v", err)
		}
		out[name] = c
		return value.String(c.String())
	})
}

func (p *parser) fields(v value.Value) (map[string]fields, value.Value) {
	out := map[string]fields{}
	return out, p.object(v, `an object such as {"customers": {"hide": ["password"]}}`, func(p parser, name string, v value.Value) value.Value {
		var f fields
		var derived []value.Path
		v = p.object(v, `an object such as {"hide": ["password"]}`, func(p parser, name string, v value.Value) value.Value {
			switch name {
			case "hide":
				derived, v = p.hidden(v, &f)
			case "change":
				v = p.changeable(v, &f)
			default:
				return p.unknown(name, []string{"hide", "change"})
			}
			return v
		})
		for _, changed := range f.change {
			const contradiction = "%q is hidden, so it cannot be among those that may be changed"
			if slices.ContainsFunc(f.hide, changed.HasPrefix) {
				return p.fail(contradiction, changed)
			}
			if slices.ContainsFunc(derived, changed.HasPrefix) { // earlier versions stored such roles
				f.defect(&p, contradiction, changed)
			}
		}
		f.hide = append(f.hide, derived...)
		out[name] = f
		return v
	})
}

// paths reads fields, none of which may be one of the system's.
func (p *parser) paths(v value.Value, not ...string) ([]value.Path, value.Value) {
	list, v := p.texts(v, `an array of fields such as ["address.street"]`)
	out := make([]value.Path, 0, len(list))
	for _, text := range list {
		path, err := value.ParsePath(text)
		if err != nil {
			return nil, p.fail("%v", err)
		}
		if slices.Contains(not, path[0]) {
			return nil, p.fail("%q belongs to the document itself and cannot stand here", path[0])
		}
		out = append(out, path)
	}
	return out, v
}
