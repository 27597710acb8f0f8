package schema

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/value"
)

// Locations accept writes independently and merge them later, so a rule such as "no two users share an e-mail address" holds only
// if the collection declares it. Such a constraint is called a promise. This file parses and stores the two options that declare them:
//
//	"strong": true
//	"invariants": {"unique": [["email"]], "reference": {"customer": "customers"}, "increasing": ["bid"]}
//
// "strong" makes documents linearizable: only one location at a time, the document's home, may write it.

// ExtraPromises is the key in CollectionSpec.Extra under which Promises are stored as JSON. Each promise also has a register of
// its own, see parts.go.
const ExtraPromises = "promises"

// Promises are the constraints of one collection. The zero value declares nothing.
// The field names are part of the wire format: a Declaration is sent to other locations as JSON.
type Promises struct {
	// Owner is the location that declared the first constraint. The exclusive right to write a strong document, or to use a unique value,
	// is with Owner until it is transferred. That includes keys and values that do not exist yet.
	Owner clock.Origin
	// Home is HomeDocument, HomeCollection, or the field in which each document names its home. It is "" unless documents are strong.
	Home       string
	Unique     [][]string  // the fields of each unique key
	Check      []string    // predicates over one document
	Reference  []Reference // foreign keys, sorted by field
	Increasing []string    // fields that only grow, and can be frozen, like the top bid of an auction
	// AcrossRegions makes the unique keys hold across regions, and not within each.
	AcrossRegions bool `json:",omitempty"`
	// Numbers maps the name of each constraint to the unique id of the schema change (Declaration) that added it. A constraint that
	// is dropped and declared again gets a new id, so the existing documents have to be verified again.
	Numbers map[string]uint64
	// Named maps each predicate in Check to the fields that it uses. Concurrent writes to those fields are merged as one unit. The list
	// is stored, so that all locations merge alike even if they parse the predicate differently.
	Named map[string][]string
}

// The values of Promises.Home that are not field names.
const (
	HomeDocument   = "document"   // each document has its own home
	HomeCollection = "collection" // all documents share one home
)

// Reference is a foreign key: a field that holds the key or the id of a document of another collection.
type Reference struct {
	Field, Collection string
	// HideChild selects the outcome when a document is removed while another location adds a reference to it. If true, the
	// referring document is hidden. Otherwise the removed one stays until its last reference is gone.
	HideChild bool
	// Since is when the reference was declared on an existing collection. The database sets it.
	Since clock.Time
}

// Strong reports whether each document is written only at its home.
func (p *Promises) Strong() bool { return p.Home != "" }

// RequiresSync reports whether writes must be on disk before they are acknowledged.
func (p *Promises) RequiresSync() bool { return p.Strong() || len(p.Unique) > 0 }

// Empty reports whether nothing is declared.
func (p *Promises) Empty() bool {
	return p.Home == "" && len(p.Unique)+len(p.Check)+len(p.Reference)+len(p.Increasing) == 0
}

// ParseStrong reads what users write as "strong": true, or an object with the home.
func ParseStrong(v value.Value) (home string, err error) {
	switch {
	case v.IsNull(), v.Kind() == value.KindBool && !v.Bool():
		return "", nil
	case v.Kind() == value.KindBool:
		return HomeDocument, nil
	}
	at, _ := v.Get("home")
	if v.Len() != 1 || at.Str() == "" {
		return "", fmt.Errorf(`strong is %.100s: want true, or {"home": "document"}, {"home": "collection"} or {"home": FIELD}, where the field names a location`, v)
	}
	if at.Str() != HomeDocument && at.Str() != HomeCollection {
		if _, err := parseFieldPath(at.Str()); err != nil {
			return "", fmt.Errorf("strong.home: %w", err)
		}
	}
	return at.Str(), nil
}

// ParseInvariants reads what users write as "invariants".
func ParseInvariants(v value.Value) (Promises, error) {
	var p Promises
	if !v.IsNull() && v.Kind() != value.KindObject {
		return p, fmt.Errorf("invariants is %s, want an object", v.Kind())
	}
	for _, m := range v.Members() {
		var err error
		switch m.Name {
		case "unique":
			p.Unique, err = parseUnique(m.Value)
		case AcrossRegions:
			if p.AcrossRegions = m.Value.Bool(); m.Value.Kind() != value.KindBool {
				err = errors.New("want true or false")
			}
		case "check":
			p.Check, err = parseStrings(m.Value)
		case "increasing":
			if p.Increasing, err = parseStrings(m.Value); err == nil {
				err = checkFieldNames(p.Increasing)
			}
		case "reference":
			p.Reference, err = parseReferences(m.Value)
		default:
			err = errors.New("unknown kind of invariant: want unique, check, reference or increasing")
		}
		if err != nil {
			return p, fmt.Errorf("invariants.%s: %w", m.Name, err)
		}
	}
	return p, nil
}

func parseUnique(v value.Value) ([][]string, error) {
	items := v.Items()
	if v.Kind() != value.KindArray {
		return nil, errors.New(`want a list of keys, as in [["email"], ["country", "passport"]]`)
	}
	if len(items) > 0 && items[0].Kind() == value.KindString {
		return nil, fmt.Errorf(`each key is a list of fields: want [["%s"]] for one field, or [["a", "b"]] for two that are unique together`, items[0].Str())
	}
	var out [][]string
	for _, item := range items {
		fields, err := parseStrings(item)
		if err == nil {
			err = checkFieldNames(fields)
		}
		if err != nil {
			return nil, err
		}
		if len(fields) == 0 || slices.ContainsFunc(out, func(other []string) bool { return slices.Equal(other, fields) }) {
			return nil, fmt.Errorf("%s is empty or listed twice", item)
		}
		out = append(out, fields)
	}
	return out, nil
}

func parseReferences(v value.Value) ([]Reference, error) {
	if v.Kind() != value.KindObject {
		return nil, errors.New(`want an object, as in {"customer": "customers"}`)
	}
	var out []Reference
	for _, m := range v.Members() {
		if _, err := parseFieldPath(m.Name); err != nil {
			return nil, err
		}
		r := Reference{Field: m.Name, Collection: m.Value.Str()}
		if m.Value.Kind() == value.KindObject {
			to, _ := m.Value.Get("collection")
			onConflict, _ := m.Value.Get("onConflict")
			if r.Collection = to.Str(); onConflict.Str() != "" && onConflict.Str() != "parent" && onConflict.Str() != "child" {
				return nil, fmt.Errorf("%s.onConflict is %s, want parent or child", m.Name, onConflict)
			}
			r.HideChild = onConflict.Str() == "child"
		}
		if r.Collection == "" {
			return nil, fmt.Errorf(`%s is %s: want the name of a collection, or {"collection": NAME, "onConflict": "parent" or "child"}`, m.Name, m.Value)
		}
		out = append(out, r)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Field < out[j].Field })
	return out, nil
}

func parseStrings(v value.Value) ([]string, error) {
	if v.Kind() != value.KindArray {
		return nil, fmt.Errorf("%s is %s, want an array of strings", v, v.Kind())
	}
	var out []string
	for _, item := range v.Items() {
		if strings.TrimSpace(item.Str()) == "" {
			return nil, fmt.Errorf("want a text, not %s", item)
		}
		out = append(out, item.Str())
	}
	return out, nil
}

func checkFieldNames(names []string) error {
	for _, name := range names {
		if _, err := parseFieldPath(name); err != nil {
			return err
		}
	}
	return nil
}

// parseFieldPath reads the path of a field that a promise names.
func parseFieldPath(name string) (value.Path, error) {
	path, err := value.ParsePath(name)
	switch {
	case err != nil:
		return nil, err
	case strings.ContainsAny(name, "()<>=+*/ ") && !strings.Contains(name, "`"):
		return nil, fmt.Errorf("%q is not a field: want its name, or a path such as address.zip", name)
	case len(path) == 0 || Expands(name):
		return nil, fmt.Errorf("%q is not a field: a promise applies to a top-level or nested field, not to array elements", name)
	case path[0] == "_key" || path[0] == "_id" || path[0] == "_rev":
		return nil, fmt.Errorf("%s is set by the database and needs no promise", path[0])
	}
	return path, nil
}

// Invariants returns the invariants in the shape that users write.
func (p *Promises) Invariants() value.Value {
	var out []value.Member
	add := func(name string, v value.Value) { out = append(out, value.Member{Name: name, Value: v}) }
	if len(p.Unique) > 0 {
		keys := make([]value.Value, len(p.Unique))
		for i, fields := range p.Unique {
			keys[i] = stringArray(fields)
		}
		add("unique", value.Array(keys...))
	}
	if p.AcrossRegions {
		add(AcrossRegions, value.Bool(true))
	}
	if len(p.Check) > 0 {
		add("check", stringArray(p.Check))
	}
	if len(p.Reference) > 0 {
		var fields []value.Member
		for _, r := range p.Reference {
			to := value.String(r.Collection)
			if r.HideChild {
				to = value.Object(value.Member{Name: "collection", Value: to}, value.Member{Name: "onConflict", Value: value.String("child")})
			}
			fields = append(fields, value.Member{Name: r.Field, Value: to})
		}
		add("reference", value.Object(fields...))
	}
	if len(p.Increasing) > 0 {
		add("increasing", stringArray(p.Increasing))
	}
	return value.Object(out...)
}

func stringArray(texts []string) value.Value {
	out := make([]value.Value, len(texts))
	for i, text := range texts {
		out[i] = value.String(text)
	}
	return value.Array(out...)
}

// Text returns the form that CollectionSpec.Extra stores, or "" if there are no promises.
func (p *Promises) Text() string {
	if p.Empty() {
		return ""
	}
	return p.encode()
}

func (p *Promises) encode() string {
	members := []value.Member{{Name: "owner", Value: value.Uint(uint64(p.Owner))}, {Name: "home", Value: value.String(p.Home)},
		{Name: "invariants", Value: p.Invariants()}, {Name: "numbers", Value: p.numbersValue()}, {Name: "named", Value: p.checkFieldsValue()}}
	var since []value.Member
	for _, r := range p.Reference {
		if r.Since != 0 {
			since = append(since, value.Member{Name: r.Field, Value: value.Uint(uint64(r.Since))})
		}
	}
	if since != nil {
		members = append(members, value.Member{Name: "since", Value: value.Object(since...)})
	}
	return string(value.AppendJSON(nil, value.Object(members...)))
}

// readPromises is the inverse of Text. It returns no promises if it cannot parse the invariants. Only a newer version writes
// such invariants, and a location of this version never joins a fabric that has them.
func readPromises(text string) Promises {
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if text == "" || err != nil {
		return Promises{}
	}
	invariants, _ := v.Get("invariants")
	p, err := ParseInvariants(invariants)
	if err != nil {
		return Promises{}
	}
	owner, _ := integer(v, "owner")
	numbers, _ := v.Get("numbers")
	p.Owner, p.Home, p.Numbers = clock.Origin(owner), textAt(v, "home"), readNumbers(numbers)
	since, _ := v.Get("since")
	for i := range p.Reference {
		at, _ := integer(since, p.Reference[i].Field)
		p.Reference[i].Since = clock.Time(at)
	}
	p.Named = readCheckFields(v)
	return p
}

// UniqueName names the index that comes with a unique key. Users cannot choose such a name, and each key gets a different one.
func UniqueName(fields []string) string {
	names := make([]string, len(fields))
	for i, field := range fields {
		if names[i] = field; strings.ContainsAny(field, `,"`) {
			names[i] = unicode15.Quote(field)
		}
	}
	return "unique:" + strings.Join(names, ",")
}

// addUniqueIndexes adds an index for the values of each unique key. The index itself allows duplicates, because a newly declared
// constraint is guaranteed only once no stored or in-flight write violates it. numbers supplies storage ids, and is unrelated to
// Promises.Numbers.
func (c *Collection) addUniqueIndexes(numbers Numbers) {
	for _, fields := range c.Promises.Unique {
		c.addIndex(Index{IndexSpec: IndexSpec{Name: UniqueName(fields), Type: Persistent, Fields: fields, Sparse: true}}, numbers)
	}
}
