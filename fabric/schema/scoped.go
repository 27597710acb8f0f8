package schema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// A geo-partitioned ("placed") collection stores its rows in child fabrics called regions. Its definition is copied between the
// parent fabric and the regions, each of which is a scope. A region enforces the collection's constraints (Promises) on its own
// rows, so some options belong to one scope and are never copied: which constraints are active, which locations hold the escrow
// of bounded counters, and the following, which override parts of Promises in a region.
const (
	scopedPrefix = "region:"
	// scopedOwner stores Promises.Owner, the location that by default owns unique values and the keys of single-writer documents.
	// It is set to the region's membership coordinator (anchor), so that locations that copy the Definition into the region
	// concurrently choose the same owner.
	scopedOwner = scopedPrefix + "owner"
	// scopedSince, followed by a field, stores Reference.Since: when a foreign key on that field was added to the existing collection.
	scopedSince = scopedPrefix + "since:"
	// scopedWithdrawn, followed by the name of a constraint, stores the version of the settings that last removed or replaced it.
	// Each declaration of a constraint has an identifying number. A concurrent change can bring the constraint back with its old
	// number, so withScoped mixes the version into that number, and the constraint has to be activated again.
	scopedWithdrawn = scopedPrefix + "withdrawn:"
)

const promisesSetting = extraPrefix + ExtraPromises

func isScoped(option string) bool {
	return option == ExtraActive || option == ExtraEscrowHolder || strings.HasPrefix(option, extraEscrow) || strings.HasPrefix(option, scopedPrefix)
}

// DefinitionOnly reports whether this is a placed collection in the parent fabric. It has no rows there, so its promises never
// become active there, and the state of its indexes says nothing about the regions.
func (c *Collection) DefinitionOnly() bool { return c.Definition != nil && c.Extra[scopedOwner] == "" }

// Promises returns the promises as they were declared.
func (d *Definition) Promises() Promises {
	return readPromises(d.settings[promisesSetting].value().Str())
}

func (d *Definition) scopedOption(option string) string {
	v, _ := d.doc.At(value.Path{"extra", option})
	return v.Str()
}

func (d *Definition) scopedNumber(option string) uint64 {
	n, _ := strconv.ParseUint(d.scopedOption(option), 10, 64) // 0 if it is absent
	return n
}

// withScoped adds the options of this scope to an ordinary schema document.
func (d *Definition) withScoped(doc value.Value) value.Value {
	if d.scopedOption(scopedOwner) == "" {
		return doc
	}
	for _, m := range members(d.doc, "extra") {
		if isScoped(m.Name) {
			doc = withNested(doc, "extra", m.Name, m.Value)
		}
	}
	p := d.Promises()
	p.Owner = clock.Origin(d.scopedNumber(scopedOwner))
	for i, r := range p.Reference {
		p.Reference[i].Since = clock.Time(d.scopedNumber(scopedSince + r.Field))
	}
	for name, number := range p.Numbers {
		if version := d.scopedOption(scopedWithdrawn + name); version != "" {
			p.Numbers[name] = (number ^ hashOf(version)>>12) | 1 // never zero, and with 52 bits exact as a JSON number
		}
	}
	return withNested(doc, "extra", ExtraPromises, value.String(p.Text()))
}

// AddScoped adds the options of a region to the patch that turns d into next. now is later than every log entry that this location has.
func (d *Definition) AddScoped(patch value.Value, next *Definition, anchor clock.Origin, now clock.Time) value.Value {
	set := func(option, text string) { patch = withNested(patch, "extra", option, value.String(text)) }
	if d.scopedOption(scopedOwner) == "" {
		set(scopedOwner, strconv.FormatUint(uint64(anchor), 10))
	}
	before, after := d.Promises(), next.Promises()
	for name, number := range before.Numbers {
		if after.Numbers[name] != number {
			set(scopedWithdrawn+name, next.settings[promisesSetting].version)
		}
	}
	for _, r := range after.Reference {
		withCollection := r.Since == 0 && d.settings == nil
		if !withCollection && !slices.Contains(before.Reference, r) {
			set(scopedSince+r.Field, strconv.FormatUint(uint64(now), 10))
		}
	}
	return patch
}
