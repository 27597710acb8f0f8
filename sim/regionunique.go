package sim

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This workload writes a few e-mail addresses to two collections with a unique key: one is sharded, and the other is placed and has
// the rows of persons who move and are erased. The keys are declared while the writes go on.

const (
	shardedLogins = "logins"
	placedLogins  = "badges"
	uniqueValues  = 12
)

type uniqueDriver struct {
	p        *planet
	held     map[string]bool            // by the ID of a key: it has been reported as active, and must hold from then on
	reports  map[string]spanning.Report // the latest, by collection
	auditing map[auditor]bool
}

type auditor struct {
	core *fabric.Core
	id   string
}

func newUniqueDriver(p *planet) *uniqueDriver {
	return &uniqueDriver{p, map[string]bool{}, map[string]spanning.Report{}, map[auditor]bool{}}
}

func (d *uniqueDriver) plan() {
	p := d.p
	for _, name := range []string{shardedLogins, placedLogins} {
		declareAt := p.rng.between(0, 1_500_000)
		p.repeat(regionalTick, func() {
			if s := p.parent.anchor(); p.now > declareAt && p.isIdle(s) {
				d.declareOrCheck(s, name)
			}
		})
	}
	p.repeatUntilHealed(60_000, d.write)
	p.repeatUntilHealed(1_500_000, d.loseRegistrar)
	p.repeat(2*regionalTick, func() {
		for _, w := range p.scopes {
			for _, s := range w.serving() {
				d.audit(s)
			}
		}
	})
}

func (d *uniqueDriver) write() {
	p := d.p
	w := fabric.NewWrite(fabric.UpsertPatch, shardedLogins, "", value.Object().With("email", value.String(fmt.Sprint(canaryPrefix, p.rng.below(uniqueValues)))))
	var s *site
	if p.rng.chance(70) {
		w.Key = loginShards().WholeKeys(fmt.Sprint("k", p.rng.below(8)))[0]
		s = p.pickIdle(p.regionOf(w.Key))
	} else {
		s, w.Key, _ = p.resolve(p.people.pick().names[0], func(*site) bool { return true })
		w.Collection = placedLogins
	}
	if p.rng.chance(20) {
		w.Op, w.Document = fabric.Remove, value.Null()
	}
	if s != nil {
		p.commit(s, &fabric.Transaction{Writes: []fabric.Write{w}}, nil)
	}
}

// loseRegistrar cuts a registrar off from its own scope, so that it grants what no other member learns, and then evicts it.
func (d *uniqueDriver) loseRegistrar() {
	p := d.p
	w := p.regionOf(loginShards().WholeKeys(fmt.Sprint(p.rng.next()))[0])
	for _, s := range w.serving() {
		switch audits, _ := s.core.Promises().Audits(true); {
		case len(audits) == 0 || !p.hasFault("evict") || p.pendingEvictions > 0:
		case s == w.anchor(): // an anchor cannot be evicted
			w.moveAnchor(&p.rng)
		case d.held[audits[0].Key.ID] && p.rng.chance(50):
			w.isolate(s, 2_000_000)
			p.after(1_500_000, func() { p.evict(s.name, 0) })
		}
	}
}

func (d *uniqueDriver) audit(s *site) {
	audits, err := s.core.Promises().Audits(!d.p.healed && d.p.rng.chance(3))
	d.p.ok(s, err)
	for _, a := range audits {
		if who := (auditor{s.core, a.Key.ID}); !d.auditing[who] {
			d.auditing[who] = true
			d.p.drive(s, a.Start(), func(error) { delete(d.auditing, who) })
		}
	}
}

func (d *uniqueDriver) declareOrCheck(s *site, name string) {
	p := d.p
	coll, ok := schemaOf(s.core).Collection(name)
	if !ok || coll.Spanning == nil {
		s.submitSchema(p.definitions.declare(s, name, false, `{"unique":[["email"]],"acrossRegions":true}`))
		return
	}
	k, report := coll.Spanning[0], new(spanning.Report)
	if d.held[k.ID] {
		p.count.SpanningReads++
		if found := d.findDuplicate(name); found != "" {
			p.fail(check.Invariants, s, "%s, although the key has been active", found)
		}
	}
	p.drive(s, report.Collect(k), func(err error) {
		if d.reports[name] = *report; err == nil && report.Active {
			d.held[k.ID] = true
		}
	})
}

// findDuplicate describes a value that members of two scopes show, or returns "".
func (d *uniqueDriver) findDuplicate(name string) (found string) {
	first := map[string]*site{}
	for _, w := range d.p.regions() {
		for _, s := range w.serving() {
			if _, ok := schemaOf(s.core).Collection(name); !ok || w.evicted(s.self) {
				continue
			}
			v := s.core.NewView(s.wall())
			d.p.ok(s, v.Each(name, "", false, func(doc fabric.Document) bool {
				email, set := parse(string(doc.Text)).Get("email")
				if !set || (fabric.Scope{Region: w.scope.region}).CheckSubject(v, doc.Key) != nil {
					return true
				}
				if other := first[email.Str()]; other == nil {
					first[email.Str()] = s
				} else if other.w != w {
					found = fmt.Sprintf("%s at %s has %s, and so has %s at %s", doc.ID(), s.name, email, other.w.scope.region, other.name)
				}
				return true
			}))
			_ = v.Close()
		}
	}
	return found
}

// pendingWork names a key whose report is not yet true.
func (d *uniqueDriver) pendingWork() string {
	for _, name := range []string{shardedLogins, placedLogins} {
		report, found := d.reports[name], d.findDuplicate(name)
		brokenWithin := slices.ContainsFunc(d.p.regions(), func(w *world) bool {
			coll, ok := schemaOf(w.live()[0].core).Collection(name)
			return ok && len(coll.Activation.Broken) > 0
		})
		if !brokenWithin && report.Active != (found == "") || (report.Duplicates == 0) != (found == "") {
			return fmt.Sprintf("the unique key of %s is reported as %+v; duplicate: %q", name, report, found)
		}
	}
	return ""
}

func loginShards() *region.Placement { return &region.Placement{ShardBy: region.KeyField, Shards: 2} }
