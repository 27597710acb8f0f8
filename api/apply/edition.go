package apply

import (
	"cmp"
	"context"
	"strconv"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/editions"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// The normal form means the same in every edition: it has what a definition leaves to its edition, and omits only the defaults of the
// first. A rollback therefore restores the behaviour that its definition had.

func editionOf(d *definition.Definition) edition.Edition {
	return cmp.Or(edition.Edition(d.Edition), edition.First)
}

// withEdition gives a definition without an edition that of the fabric, so that the history has it.
func (t *target) withEdition(d value.Value) value.Value {
	e := t.call.Fabric.Edition()
	if given, _ := d.Get("edition"); e == edition.First || !given.IsNull() || d.Kind() != value.KindObject {
		return d
	}
	return d.With("edition", value.Int(int64(e)))
}

// resolveDefaults fills in what a definition leaves to its edition.
func resolveDefaults(d *definition.Definition) {
	e := editionOf(d)
	for name, f := range d.Functions {
		f.Strict = cmp.Or(f.Strict, new(functions.StrictByDefault(e, f.Language)))
		f.ScheduleIn = cmp.Or(f.ScheduleIn, functions.DefaultScheduleIn(e, f.Schedule))
		d.Functions[name] = f
	}
	for name, p := range d.Pipelines {
		p.Program = pipelines.WithDefaults(p.Program, e)
		d.Pipelines[name] = p
	}
	for name, c := range d.Collections {
		if len(c.Search) > 0 {
			c.SearchLanguage = cmp.Or(c.SearchLanguage, defaultSearchLanguage(e))
			d.Collections[name] = c
		}
	}
	for _, stream := range d.Streams {
		for name, s := range stream.Subscriptions {
			s.Private = cmp.Or(s.Private, new(e.Has(edition.PrivateSubscriptions)))
			stream.Subscriptions[name] = s
		}
	}
}

// resolveKeys fills in the Keys of placements. They cannot change, so a collection that exists keeps its own in every edition.
func resolveKeys(d *definition.Definition, f *fabric.Fabric) {
	for name, c := range d.Collections {
		if !choosesKeys(&c) {
			continue
		}
		keys := c.Placement.Keys
		if existing, ok := f.Collection(name); keys == "" && ok && existing.Placement != nil {
			keys = existing.Placement.Keys
		} else if keys == "" && editionOf(d).Has(edition.ShardKeys) {
			keys = region.PrefixedKeys
		} else if keys == region.AnyKeys {
			keys = ""
		}
		d.Collections[name] = withKeys(c, keys)
	}
}

// choosesKeys reports whether the placement of a collection can have Keys.
func choosesKeys(c *definition.Collection) bool {
	return placementRequest(c.Placement).ShardsByField() && c.TimeSeries.IsNull()
}

func withKeys(c definition.Collection, keys string) definition.Collection {
	c.Placement = new(*c.Placement)
	c.Placement.Keys = keys
	return c
}

// omitDefaults turns the normal form into a definition of an edition.
func omitDefaults(d *definition.Definition, e edition.Edition) {
	d.Edition = omitDefault(int(e), int(edition.First))
	explicit := func(flag *bool, byDefault bool) *bool {
		if isTrue(flag) == byDefault {
			return nil
		}
		return new(!byDefault)
	}
	for name, f := range d.Functions {
		f.Strict = explicit(f.Strict, functions.StrictByDefault(e, f.Language))
		if byDefault := functions.DefaultScheduleIn(e, f.Schedule); f.ScheduleIn == byDefault {
			f.ScheduleIn = ""
		} else {
			f.ScheduleIn = cmp.Or(f.ScheduleIn, function.Auto)
		}
		d.Functions[name] = f
	}
	for name, p := range d.Pipelines {
		if pipelines.WithDefaults(p.Program, e) != p.Program {
			p.Program = pipelines.WithFirstDefaults(p.Program)
			d.Pipelines[name] = p
		}
	}
	for name, c := range d.Collections {
		if choosesKeys(&c) && e.Has(edition.ShardKeys) {
			d.Collections[name] = withKeys(c, omitDefault(cmp.Or(c.Placement.Keys, region.AnyKeys), region.PrefixedKeys))
		}
	}
	for _, stream := range d.Streams {
		for name, s := range stream.Subscriptions {
			s.Private = explicit(s.Private, e.Has(edition.PrivateSubscriptions))
			stream.Subscriptions[name] = s
		}
	}
}

// planEdition raises the fabric before all other steps. The step has no details if the fabric has nothing that a program could use.
func (p *plan) planEdition(ctx context.Context) {
	to := editionOf(&p.want.Definition)
	if to <= p.target.call.Fabric.Edition() {
		return
	}
	var details []string
	if len(p.have.objects()) > 0 {
		changes, err := editions.Changes(ctx, p.target.service, p.target.call, to)
		p.problems.add(err, kindEdition)
		for _, change := range changes {
			details = append(details, change.String())
		}
	}
	s := p.add(definition.Update, object(kindEdition, strconv.Itoa(int(to))), []string{kindEdition}, details)
	s.setRun(phaseEdition, "raiseEdition", func(ctx context.Context, t *target) error { return editions.Raise(ctx, t.call, to) })
}
