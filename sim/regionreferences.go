package sim

import (
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// In this workload the removal of each parent races with the insertion of one child, which is mostly in another scope. No key is used
// twice, so a child that loses its parent is still there at the end. It runs without evictions, which can lose a parent's insertion.

const (
	globalParents   = "products"
	shardedParents  = "depots"
	shardedChildren = "parcels" // each has a field with the name of its parent's collection
)

type referenceDriver struct {
	p     *planet
	races int
}

func (d *referenceDriver) plan() {
	p := d.p
	p.repeatUntilHealed(100_000, func() {
		s := p.parent.anchor()
		if !p.isIdle(s) {
			return
		}
		if coll, ok := schemaOf(s.core).Collection(shardedChildren); ok && coll.Linked() {
			d.race()
		} else {
			s.submitSchema(p.definitions.declare(s, shardedChildren, false, fmt.Sprintf(`{"reference":{%q:%[1]q,%q:%[2]q}}`, globalParents, shardedParents)))
		}
	})
}

func (d *referenceDriver) race() {
	p := d.p
	d.races++
	parents, parent, child := globalParents, fmt.Sprint("p", d.races), loginShards().WholeKeys(fmt.Sprint("c", d.races))[0]
	if p.rng.chance(60) {
		parents, parent = shardedParents, loginShards().WholeKeys(parent)[0]
	}
	d.writeAfter(1, fabric.NewWrite(fabric.Insert, parents, parent, value.Object()))
	d.writeAfter(p.rng.between(500_000, 1_000_000), fabric.NewWrite(fabric.Remove, parents, parent, value.Null()))
	insertAfter := p.rng.between(300_000, 3_000_000)
	d.writeAfter(insertAfter, fabric.NewWrite(fabric.Insert, shardedChildren, child, value.Object().With(parents, value.String(parent))))
	if p.rng.chance(30) { // the update can bring the removed child back
		d.writeAfter(insertAfter+p.rng.between(0, 800_000), fabric.NewWrite(fabric.Remove, shardedChildren, child, value.Null()))
		d.writeAfter(insertAfter+p.rng.between(0, 800_000), fabric.NewWrite(fabric.Update, shardedChildren, child, parse(`{"n":1}`)))
	}
}

func (d *referenceDriver) scopeOf(key string) *world {
	name, _ := region.OfKey(key)
	return d.p.region(name)
}

func (d *referenceDriver) writeAfter(micros int64, w fabric.Write) {
	p := d.p
	p.after(micros, func() {
		s := p.pickIdle(d.scopeOf(w.Key))
		if s == nil || p.healed {
			return
		}
		coll, ok := schemaOf(s.core).Collection(w.Collection)
		if ok && (w.Collection != shardedChildren || coll.Active(schema.NameOf(schema.ReferenceKind, shardedParents))) {
			p.commit(s, &fabric.Transaction{Writes: []fabric.Write{w}}, nil)
		}
	})
}

// checkParents runs when all scopes have converged.
func (d *referenceDriver) checkParents() {
	for _, shard := range region.ShardsWith("s1of2") {
		s := d.p.region(shard).live()[0]
		v := s.core.NewView(s.wall())
		d.p.ok(s, v.Each(shardedChildren, "", false, func(child fabric.Document) bool {
			for _, parents := range [...]string{globalParents, shardedParents} {
				if key, refers := parse(string(child.Text)).Get(parents); refers {
					d.p.count.CheckedChildren++
					home := d.scopeOf(key.Str()).live()[0]
					if _, found, _, err := home.core.Get(parents, key.Str(), home.wall()); d.p.ok(home, err) && !found {
						d.p.fail(check.Invariants, s, "%s refers to %s/%s, which is gone", child.ID(), parents, key.Str())
					}
				}
			}
			return true
		}))
		_ = v.Close()
	}
}

// Schema implements spanning.Directory.
func (d *referenceDriver) Schema() *schema.Schema {
	if serving := d.p.parent.serving(); len(serving) > 0 {
		return schemaOf(serving[0].core)
	}
	return nil
}

// Policy implements spanning.Directory.
func (*referenceDriver) Policy(string) (region.Policy, error) { return region.Forward, nil }

// secureReferences reports whether a prepared transaction needs other scopes. It then asks them, and tries the transaction again.
func (c *commit) secureReferences(prepared *fabric.Prepared) bool {
	p := c.s.w.scope.planet
	if p == nil || p.references == nil {
		return false
	}
	machine, allowed, err := prepared.SecureReferences(&c.references, p.references, c.s.w.scope.region)
	switch {
	case err != nil:
		c.refused(err)
	case !allowed && p.healed:
		c.done(false, clock.Stamp{})
	case !allowed:
		c.retryAfter(machine)
	}
	return !allowed
}

// tamperReferenceRequest injects the "reference-" bugs that change a request.
func (p *planet) tamperReferenceRequest(q *spanning.Request) {
	switch mutant := p.cfg.Mutant; {
	case mutant == "reference-no-fence" && q.Op == spanning.FenceChildren:
		q.Op = spanning.FindChildren
	case mutant == "reference-no-cancel" && q.Op == spanning.KeepParents && p.rng.chance(50): // the other half registers
		q.Op = spanning.FindParents
	}
}
