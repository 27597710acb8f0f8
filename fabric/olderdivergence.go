package fabric

import (
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// Version 0.4.0 purges documents that references depend on, and lets a late merge rule change folded documents. No other member can
// prevent that. So a location refuses the declarations that it knows to lead there, and warns of those that it could not refuse.

// DivergenceAdvice tells the operator what to do after Config.OnDivergenceRisk.
const DivergenceAdvice = "finish the upgrade, and withdraw a ttl index or reference that contradicts the other. Then compare GET /_api/mesh/digest at all locations, " +
	"and write or remove the documents that differ again. This notice ends with the next restart"

// MayHaveDiverged reports whether Config.OnDivergenceRisk was due since the fabric was opened.
func (f *Fabric) MayHaveDiverged() bool { return f.Core().promises.mayHaveDiverged.Load() }

// mayHaveOlderMember reports whether another member may be below feature.Repairs.
func (ps *Promises) mayHaveOlderMember() bool {
	f := ps.fabric
	return f != nil && !f.AllUpgraded() && len(ps.core.state.Load().members.Counted()) > 1
}

// errLevelUnknown is the cause of a refusal that may end when all members have been heard.
var errLevelUnknown = errors.New("the version of some location is unknown")

// hasOlderMember reports whether some member is known to be below feature.Repairs.
func (ps *Promises) hasOlderMember() bool {
	return ps.fabric != nil && feature.Lacks(ps.fabric.FeatureLevel(), feature.Repairs)
}

// hasUnstableIndexDrop reports whether some location may lack the drop of one of a collection's indexes. An older version does not
// record that it was a ttl index.
func hasUnstableIndexDrop(c *Core, state *published, coll *schema.Collection, get func([]byte) ([]byte, error)) (bool, error) {
	definitions, _ := state.schema.Collection(schema.Replicated)
	key := c.keys.Document(nil, definitions.Number, coll.Key())
	record, err := get(key)
	if record == nil || err != nil {
		return false, err
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return false, corrupt(key, err)
	}
	var drops []value.Path
	if coll.Definition != nil {
		drops = coll.Definition.DroppedIndexes()
	} else if at := slices.IndexFunc(doc.Root().Children, func(c crdt.Child) bool { return c.Name == "indexes" }); at >= 0 {
		for _, x := range doc.Root().Children[at].Node.Children {
			if x.Node.State == crdt.Absent || x.Node.State == crdt.Scalar && x.Node.Value.IsNull() {
				drops = append(drops, value.Path{"indexes", x.Name})
			}
		}
	}
	return slices.ContainsFunc(drops, func(path value.Path) bool {
		stamp := registerStamp(doc.Root(), path)
		return !stamp.IsZero() && !state.stable.Covers(stamp)
	}), nil
}

// checkOlderMembers refuses a new reference whose parents may still expire at an older member. Its regions suspend no reference, and
// the parent fabric cannot see whether they have a drop.
func (d *referenceDeclaration) checkOlderMembers(fk *schema.ForeignKey) error {
	ps := &d.core.promises
	if fk.To.Local || !ps.mayHaveOlderMember() {
		return nil
	}
	refuse := func(code Code, advice string) *Error {
		return failure(code, "invariants.reference: %s refers to %s, which has lost an index, and its documents may still expire at a location that is not known to be upgraded: %s",
			fk.Field, fk.To.Name, advice).in(d.coll.Name, "")
	}
	if placed := fk.To.Definition; placed != nil && len(placed.DroppedIndexes()) > 0 {
		if ps.hasOlderMember() {
			return refuse(UpgradeNeeded, "upgrade all locations first")
		}
		return refuse(UpgradeNeeded, "repeat the request when all locations are upgraded and connected").from(errLevelUnknown)
	}
	unstable, err := hasUnstableIndexDrop(d.core, d.tx.seen, fk.To, func(key []byte) ([]byte, error) { return d.core.get(d.tx, key) })
	if unstable {
		return refuse(Overloaded, "finish the upgrade, or repeat the request when all locations are connected").from(errTTLDropUnstable)
	}
	return err
}

// contradictsExpiry reports whether documents expire although they decide the visibility of others by a reference.
func contradictsExpiry(fk *schema.ForeignKey) bool {
	return fk.To.Expiring() || !fk.HideChild && fk.From.Expiring()
}

// warnOfOlderMembers looks at a schema change that has taken effect, and warns if an older member may now keep other documents.
func (ps *Promises) warnOfOlderMembers(old *schema.Schema, touched []*schema.Collection) error {
	c, mayBeOlder := ps.core, ps.mayHaveOlderMember()
	for _, now := range touched {
		if now.Local || now.DefinitionOnly() || ps.fabric == nil {
			continue
		}
		was, existed := old.Identified(now.Identity())
		// A member can have written the field before its upgrade, and no entry tells by which version it was written.
		if existed && (now.CountOverruled() > was.CountOverruled() || mayBeOlder && now.Definition != nil && now.ContradictsRules(was)) {
			ps.warnOfDivergence(now, "concurrent merge rules of one field")
		}
		if !mayBeOlder {
			continue
		}
		ps.warnOfExpiry(now)
		if !existed {
			continue // no document is older than its references
		}
		if was.Expiring() && !now.Expiring() {
			ps.endedExpiry = append(ps.endedExpiry, now.Number)
		}
		for _, fk := range now.References {
			if isSubset([]*schema.ForeignKey{fk}, was.References) {
				continue
			}
			unstable, err := hasUnstableIndexDrop(c, &c.pub, fk.To, c.current)
			if err != nil {
				return err
			}
			if unstable || slices.Contains(ps.endedExpiry, fk.To.Number) {
				ps.warnOfDivergence(fk.To, "the reference "+fk.Name()+", which follows the drop of an index")
			}
		}
	}
	return nil
}

// warnOfStoredContradictions covers the declarations that this location has applied before its upgrade or restart.
func warnOfStoredContradictions(f *Fabric) {
	if ps := f.Promises(); ps.hasOlderMember() && !ps.mayHaveDiverged.Load() {
		for _, coll := range f.Schema().WithUpkeep() {
			if !coll.Local && !coll.DefinitionOnly() {
				ps.warnOfExpiry(coll)
			}
		}
	}
}

func (ps *Promises) warnOfExpiry(coll *schema.Collection) {
	for _, fk := range slices.Concat(coll.References, coll.ReferencedBy) {
		if contradictsExpiry(fk) {
			ps.warnOfDivergence(fk.To, "the reference "+fk.Name()+", which contradicts a ttl index")
		}
	}
}

// warnOfDivergence reports each cause once.
func (ps *Promises) warnOfDivergence(coll *schema.Collection, cause string) {
	text := fmt.Sprintf("locations may show different documents of %s, because one that may have run an older version has met %s: %s", coll.Name, cause, DivergenceAdvice)
	ps.mayHaveDiverged.Store(true)
	if _, repeated := ps.divergenceWarnings.LoadOrStore(text, true); !repeated && ps.fabric.cfg.OnDivergenceRisk != nil {
		ps.fabric.cfg.OnDivergenceRisk(text)
	}
}
