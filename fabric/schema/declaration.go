package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// Declaration is a requested change to the constraints of a collection, which the code calls promises. A request states them in
// two members: "strong" lets only one location at a time write each document, and "invariants" has the unique keys, checks,
// foreign keys and increasing fields. A nil field is unchanged.
type Declaration struct {
	By     clock.Origin // the location that declares
	Number uint64       // identifies this declaration uniquely
	Home   *string      // as in Promises.Home; "" withdraws the strong declaration
	// Invariants holds the new invariants of the kinds that Kinds lists. A listed kind without invariants is withdrawn.
	Invariants *Promises
	Kinds      []string
}

// The kinds of invariants, as users write them.
const (
	Unique     = "unique"
	Check      = "check"
	Referring  = "reference"
	Increasing = "increasing"
)

var kinds = [...]string{Unique, Check, Referring, Increasing}

// Declare parses the members "strong" and "invariants" of a request. A nil argument is unchanged, and JSON null
// withdraws the promise.
func Declare(strong, invariants *value.Value) (Declaration, error) {
	var d Declaration
	if strong != nil {
		home, err := ParseStrong(*strong)
		if err != nil {
			return d, err
		}
		d.Home = &home
	}
	if invariants == nil {
		return d, nil
	}
	declared := *invariants
	d.Kinds = kinds[:]
	if !declared.IsNull() {
		d.Kinds = nil
	}
	for _, m := range invariants.Members() {
		d.Kinds = append(d.Kinds, m.Name)
		if m.Value.IsNull() {
			declared = declared.Without(m.Name)
		}
	}
	p, err := ParseInvariants(declared)
	if err == nil {
		err = checkConflictRules(declared)
	}
	d.Invariants = &p
	for _, kind := range d.Kinds {
		if err == nil && !slices.Contains(kinds[:], kind) {
			err = fmt.Errorf("invariants.%s is not known: want unique, check, reference or increasing", kind)
		}
	}
	return d, err
}

// checkConflictRules refuses a reference with a misspelled or mistyped onConflict, which ParseInvariants would silently read as
// the default, "parent". It applies to new declarations only, because all versions must read a stored one alike.
func checkConflictRules(invariants value.Value) error {
	references, _ := invariants.Get(Referring)
	for _, r := range references.Members() {
		rule, _ := r.Value.Get("onConflict")
		if !rule.IsNull() && rule.Kind() != value.KindString {
			return fmt.Errorf(`invariants.reference: %s.onConflict is %.100s, want "parent" or "child"`, r.Name, rule)
		}
		for _, m := range r.Value.Members() {
			if rule.Str() == "" && m.Name != "collection" && m.Value.Str() == "child" {
				return fmt.Errorf(`invariants.reference: %s has the unknown member %.100q: write "onConflict": "child"`, r.Name, m.Name)
			}
		}
	}
	return nil
}

// Declared returns the promises after a declaration. New promises get the declaration's number, which identifies them when they
// are activated; existing ones keep theirs. If the collection had no promises, the declaring location becomes the default Owner
// of its strong documents and unique values.
func (p *Promises) Declared(d Declaration) Promises {
	next := *p
	if d.Home != nil {
		next.Home = *d.Home
	}
	for _, kind := range d.Kinds {
		switch kind {
		case Unique:
			next.Unique = d.Invariants.Unique
		case Check:
			next.Check, next.Named = d.Invariants.Check, d.Invariants.Named
		case Referring:
			next.Reference = d.Invariants.Reference
		case Increasing:
			next.Increasing = d.Invariants.Increasing
		}
	}
	if next.Empty() {
		return Promises{}
	}
	if p.Empty() {
		next.Owner = d.By
	}
	next.Numbers = map[string]uint64{}
	for _, name := range next.Names() {
		if next.Numbers[name] = p.Numbers[name]; next.Numbers[name] == 0 {
			next.Numbers[name] = d.Number
		}
	}
	return next
}

// StrongName is the name of the promise that documents are strong: only one location at a time, their home, may write them.
const StrongName = "strong"

// Names lists the promises, each by the name that errors and states show: strong, unique(country,passport),
// check(end > start), reference(customer), increasing(highest.amount).
func (p *Promises) Names() []string {
	var out []string
	if p.Strong() {
		out = append(out, StrongName)
	}
	for _, fields := range p.Unique {
		out = append(out, NameOf(Unique, fields...))
	}
	for _, text := range p.Check {
		out = append(out, NameOf(Check, text))
	}
	for _, r := range p.Reference {
		out = append(out, NameOf(Referring, r.Field))
	}
	for _, field := range p.Increasing {
		out = append(out, NameOf(Increasing, field))
	}
	return out
}

// NameOf returns the name of an invariant.
func NameOf(kind string, arguments ...string) string {
	return kind + "(" + strings.Join(arguments, ",") + ")"
}

// StrongValue returns the home in the shape that users write.
func (p *Promises) StrongValue() value.Value {
	if p.Home == "" || p.Home == HomeDocument {
		return value.Bool(p.Strong())
	}
	return value.Object(value.Member{Name: "home", Value: value.String(p.Home)})
}

// numbersValue returns Numbers in the form that Text stores.
func (p *Promises) numbersValue() value.Value {
	var out []value.Member
	for _, name := range slices.Sorted(maps.Keys(p.Numbers)) {
		out = append(out, value.Member{Name: name, Value: value.Uint(p.Numbers[name])})
	}
	return value.Object(out...)
}

func readNumbers(v value.Value) map[string]uint64 {
	if v.Len() == 0 {
		return nil
	}
	out := make(map[string]uint64, v.Len())
	for _, m := range v.Members() {
		n, _ := m.Value.Int64()
		out[m.Name] = uint64(n)
	}
	return out
}
