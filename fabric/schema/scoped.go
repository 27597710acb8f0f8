package schema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// A geo-partitioned collection is declared in a parent fabric, but keeps its rows in child fabrics called regions, such as "eu" and
// "us". Its schema document (Definition) is copied between them. Yet each region enforces the constraints (Promises) by itself, on its
// own rows: a new unique constraint may already be verified and active in "eu", but not yet in "us".
//
// Such state must not be copied. It lives in scoped options: entries in the "extra" object of the schema document that belong to one
// fabric only. AddScoped writes those below when a region's definition changes, and withScoped applies them when it is read.

// The names of the scoped options that override parts of Promises in a region.
const (
	scopedPrefix = "region:"
	// scopedOwner stores Promises.Owner: the location that decides on a unique value, or on the key of a single-writer document, until
	// another location takes that over. It is set only in regions.
	scopedOwner = scopedPrefix + "owner"
	// scopedSince, followed by a field, stores Reference.Since: when a foreign key on that field was added to the existing collection.
	scopedSince = scopedPrefix + "since:"
	// scopedWithdrawn, followed by the name of a constraint, stores the version of the schema change that last removed or replaced it.
	// A region activates a constraint by its id in Promises.Numbers. A concurrent change can bring a removed constraint back with its
	// old id, although rows may have violated it in between. So withScoped mixes the version into the id, and the constraint has to be
	// activated again.
	scopedWithdrawn = scopedPrefix + "withdrawn:"
)

// ExtraExpelled is a scoped option that is set once documents have expired in a schema change, such as the drop of a ttl index.
// Changing it makes further expiries part of a schema change.
const ExtraExpelled = scopedPrefix + "expelled"

// ExtraTTLDropped, followed by an origin, is a scoped option that each drop of a ttl index there changes. Only the stamp of that write
// has a meaning. Each origin has its own, because the later of two concurrent drops can reach all locations first.
const ExtraTTLDropped = scopedPrefix + "ttlDropped:"

// SinceOption names the scoped option that has the Since of the foreign key on a field.
func SinceOption(field string) string { return scopedSince + field }

// WithOption returns the write of a schema document that also sets an option.
func WithOption(write value.Value, option, text string) value.Value {
	return withNested(write, "extra", option, value.String(text))
}

// promisesSetting is the key of the declared constraints in Definition.settings.
const promisesSetting = extraPrefix + ExtraPromises

// isScoped reports whether an option is never copied. Besides those above, these say which constraints are active, and which locations
// hold the escrow of bounded counters.
func isScoped(option string) bool {
	return option == ExtraActive || option == ExtraEscrowHolder || strings.HasPrefix(option, extraEscrow) || strings.HasPrefix(option, scopedPrefix)
}

// DefinitionOnly reports whether this is a geo-partitioned collection as the parent fabric sees it. It has no rows there, so its
// constraints never become active there, and the state of its indexes says nothing about the regions.
func (c *Collection) DefinitionOnly() bool { return c.Definition != nil && c.Extra[scopedOwner] == "" }

// Promises returns the constraints as they were declared, without a region's overrides.
func (d *Definition) Promises() Promises {
	options := map[string]string{}
	for name, s := range d.settings {
		if strings.HasPrefix(name, promisesSetting) {
			options[strings.TrimPrefix(name, extraPrefix)] = s.value().Str()
		}
	}
	return PromisesOf(options)
}

// HadPromises reports whether constraints were ever declared. A withdrawal leaves their option behind, but in a region Extra always has it.
func (c *Collection) HadPromises() bool {
	_, declared := c.Extra[ExtraPromises]
	if c.Definition != nil {
		_, declared = c.Definition.settings[promisesSetting]
	}
	return declared
}

func (d *Definition) scopedOption(option string) string {
	v, _ := d.doc.At(value.Path{"extra", option})
	return v.Str()
}

func (d *Definition) scopedNumber(option string) uint64 {
	n, _ := strconv.ParseUint(d.scopedOption(option), 10, 64) // 0 if it is absent
	return n
}

// withScoped returns the schema document doc with d's scoped options added and applied to its constraints. In the parent fabric it
// returns doc unchanged.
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
	for i, foreignKey := range p.Reference {
		p.Reference[i].Since = clock.Time(d.scopedNumber(SinceOption(foreignKey.Field)))
	}
	for name, number := range p.Numbers {
		if version := d.scopedOption(scopedWithdrawn + name); version != "" {
			p.Numbers[name] = (number ^ hashOf(version)>>12) | 1 // never zero, and with 52 bits exact as a JSON number
		}
	}
	return withNested(doc, "extra", ExtraPromises, value.String(p.Text()))
}

// AddScoped adds a region's scoped options to the patch that turns d into next. anchor is the location that coordinates the region's
// membership. It becomes the owner if there is none, so that locations that copy the definition concurrently choose the same one. now
// is later than every log entry that this location has. suspends reports whether a foreign key must be Suspended; inForce
// says that it has a time already, and r.Since whether it is Suspended now.
func (d *Definition) AddScoped(patch value.Value, next *Definition, anchor clock.Origin, now clock.Time, suspends func(r Reference, inForce bool) bool) value.Value {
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
	for _, foreignKey := range after.Reference {
		option := SinceOption(foreignKey.Field)
		declaredWithCollection := foreignKey.Since == 0 && d.settings == nil
		inForce := slices.Contains(before.Reference, foreignKey)
		if inForce && clock.Time(d.scopedNumber(option)) == Suspended {
			inForce, foreignKey.Since = false, Suspended
		}
		if suspends(foreignKey, inForce) {
			set(option, strconv.FormatUint(uint64(Suspended), 10))
		} else if !inForce && !declaredWithCollection {
			set(option, strconv.FormatUint(uint64(now), 10))
		}
	}
	return patch
}
