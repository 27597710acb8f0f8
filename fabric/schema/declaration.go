package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// By default every location accepts writes, and concurrent ones merge. Users restrict that with constraints on a collection, which
// the code calls promises. This file is their ALTER TABLE: it parses a requested change and applies it to the existing constraints.
//
// A request has two JSON fields. "strong" lets only one location at a time, the document's home, write each document. "invariants"
// has the other constraints, by kind. Each kind is replaced as a whole, so {"unique": [...], "check": null} replaces all unique keys,
// drops all checks, and leaves the other kinds alone.

// Declaration is a requested change to the constraints of a collection. A nil field changes nothing.
type Declaration struct {
	By     clock.Origin // the location that makes the change
	Number uint64       // a unique id of the change
	// Home is the new "strong" setting: HomeDocument for a home per document, HomeCollection for one that all share, or the field
	// in which each document names its home. "" turns the setting off.
	Home *string
	// Invariants holds the new invariants of the kinds that Kinds lists. A listed kind without invariants is dropped.
	Invariants *Promises
	Kinds      []string
	// Base holds the invariants that the caller had read before, or is nil. What others have added or withdrawn since then stays so.
	Base *Promises
}

// rebased returns d.Invariants with the changes that have led from d.Base to current.
func (d *Declaration) rebased(current *Promises) *Promises {
	read, present, listed := d.Base.Names(), current.Names(), d.Invariants.Names()
	out := d.Invariants.only(func(name string) bool { return slices.Contains(present, name) || !slices.Contains(read, name) })
	out.add(current.only(func(name string) bool { return !slices.Contains(read, name) && !slices.Contains(listed, name) }))
	if out.AcrossRegions = d.Invariants.AcrossRegions; out.AcrossRegions == d.Base.AcrossRegions {
		out.AcrossRegions = current.AcrossRegions
	}
	return &out
}

// The kinds of invariants, as users write them.
const (
	Unique        = "unique"
	Check         = "check"
	ReferenceKind = "reference"     // foreign keys
	Increasing    = "increasing"    // fields that may only grow
	AcrossRegions = "acrossRegions" // an option of the unique keys
)

var kinds = [...]string{Unique, Check, ReferenceKind, Increasing, AcrossRegions}

// Declare parses the fields "strong" and "invariants" of a request. A nil argument changes nothing, and JSON null drops all
// constraints of that field. The caller sets By and Number.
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
	withoutNulls := *invariants
	d.Kinds = kinds[:] // null drops every kind
	if !withoutNulls.IsNull() {
		d.Kinds = nil
	}
	for _, m := range invariants.Members() {
		d.Kinds = append(d.Kinds, m.Name)
		if m.Value.IsNull() {
			withoutNulls = withoutNulls.Without(m.Name)
		}
	}
	p, err := ParseInvariants(withoutNulls)
	if err == nil {
		err = checkConflictRules(withoutNulls)
	}
	d.Invariants = &p
	for _, kind := range d.Kinds {
		if err == nil && !slices.Contains(kinds[:], kind) {
			err = fmt.Errorf("invariants.%s is not known: want unique, check, reference or increasing", kind)
		}
	}
	return d, err
}

// checkConflictRules checks each foreign key's onConflict, which says which side loses if one location deletes a parent document while another
// adds a child. ParseInvariants silently reads a misspelled field name or a wrong type as the default, "parent". It has to stay lenient,
// because all versions must read stored constraints alike, so only new requests get this check.
func checkConflictRules(invariants value.Value) error {
	references, _ := invariants.Get(ReferenceKind)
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

// WithDeclaration returns the constraints that result from applying d to p. Added ones get d.Number as their id, and kept ones keep theirs.
// Existing documents are validated for each id, so a constraint that is dropped and added again is validated again.
func (p *Promises) WithDeclaration(d Declaration) Promises {
	next := *p
	if d.Base != nil && d.Invariants != nil {
		d.Invariants = d.rebased(p)
	}
	if d.Home != nil {
		next.Home = *d.Home
	}
	for _, kind := range d.Kinds {
		switch kind {
		case Unique:
			next.Unique = d.Invariants.Unique
		case Check:
			next.Check, next.Named = d.Invariants.Check, d.Invariants.Named // Named has the fields that each check reads
		case ReferenceKind:
			next.Reference = d.Invariants.Reference
		case Increasing:
			next.Increasing = d.Invariants.Increasing
		case AcrossRegions:
			next.AcrossRegions = d.Invariants.AcrossRegions
		}
	}
	next.AcrossRegions = next.AcrossRegions && len(next.Unique) > 0
	if next.Empty() {
		return Promises{}
	}
	if p.Empty() {
		// The location that adds the first constraint starts with the exclusive right to write each strong document and unique value.
		next.Owner = d.By
	}
	next.Numbers = map[string]uint64{}
	for _, name := range next.Names() {
		widens := next.AcrossRegions && !p.AcrossRegions && strings.HasPrefix(name, Unique+"(")
		if next.Numbers[name] = p.Numbers[name]; next.Numbers[name] == 0 || widens {
			next.Numbers[name] = d.Number
		}
	}
	return next
}

// StrongName is the name of the "strong" constraint in Names.
const StrongName = "strong"

// Names lists the constraints as errors and status reports name them: strong, unique(country,passport),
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
		out = append(out, NameOf(ReferenceKind, r.Field))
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

// StrongValue returns the "strong" setting as users write it: true, false or {"home": ...}.
func (p *Promises) StrongValue() value.Value {
	if p.Home == "" || p.Home == HomeDocument {
		return value.Bool(p.Strong())
	}
	return value.Object(value.Member{Name: "home", Value: value.String(p.Home)})
}

// numbersValue encodes the constraints' ids for storage, as a JSON object by name.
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
