package sim

import (
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/sim/check"
)

// creationDriver lets locations create one collection at about the same time, with different placements or none. It checks that the
// creations of a name that survive all have the same placement.
type creationDriver struct {
	p       *planet
	names   int
	created []creation
}

type creation struct {
	name, placement string
	stamp           clock.Stamp
}

func (d *creationDriver) plan() {
	p := d.p
	p.repeatUntilHealed(1_000_000, func() {
		d.names++
		name := fmt.Sprint("raced", d.names)
		for range 3 {
			spec := placedSpec(name, pick(&p.rng, []string{"", placementByKey, `{"here":["eu"]}`}))
			p.after(p.rng.between(0, 500_000), func() {
				if s := p.pickIdle(p.parent); s != nil && !p.healed {
					d.create(s, spec)
				}
			})
		}
	})
}

// create takes the steps of fabric.NameReservation for a placed collection. A crash leaves the reservation behind.
func (d *creationDriver) create(s *site, spec fabric.CollectionSpec) {
	change, placement := fabric.CreateCollection(spec, nil), spec.Extra[schema.ExtraPlacement]
	record := func(stamp clock.Stamp) { d.created = append(d.created, creation{spec.Name, placement, stamp}) }
	if placement == "" {
		d.submit(s, change, record)
		return
	}
	holder := fabric.CollectionSpec{Name: fabric.ReservationsCollection, Type: fabric.DocumentCollection, System: true}
	if _, exists := schemaOf(s.core).Collection(holder.Name); !exists {
		d.submit(s, fabric.CreateCollection(holder, nil), func(clock.Stamp) { d.create(s, spec) })
		return
	}
	r, core, deadline := fabric.NewNameReservation(schemaOf(s.core), &spec, d.p.rng.next()), s.core, d.p.now+3_000_000
	var await func(clock.Stamp)
	await = func(reserved clock.Stamp) {
		switch {
		case s.core != core || !s.serves() || d.p.healed:
		case core.Stable().Covers(reserved) || d.p.cfg.Mutant == "schema-create-before-stable":
			d.submit(s, r.Redeem(change), record)
		case d.p.now > deadline:
			s.submitSchema(r.Release)
		default:
			d.p.after(regionalTick, func() { await(reserved) })
		}
	}
	d.submit(s, r.Reserve, await)
}

// submit commits a change, and calls then in a later event if the site has not restarted.
func (d *creationDriver) submit(s *site, change fabric.SchemaChange, then func(clock.Stamp)) {
	core := s.core
	s.submit(&commit{
		prepare: func() (*fabric.Prepared, error) { return s.core.PrepareSchema(change, s.wall()) },
		done: func(ok bool, stamp clock.Stamp) {
			d.p.after(1, func() {
				if ok && !stamp.IsZero() && s.core == core && s.serves() {
					then(stamp)
				}
			})
		},
	})
}

func (d *creationDriver) checkFinal() {
	s, placements := d.p.parent.live()[0], map[string]string{}
	for _, c := range d.created {
		if m, _ := s.core.Members().ByOrigin(c.stamp.Origin); !m.Closed.IsZero() && c.stamp.Time > m.End {
			continue // an eviction has lost it
		}
		if other, ok := placements[c.name]; ok && other != c.placement {
			d.p.fail(check.Residency, s, "%s was created with the placements %q and %q", c.name, other, c.placement)
		}
		placements[c.name] = c.placement
	}
}
