package fabric

import (
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/value"
)

// CheckDeclaration refuses promises (declared constraints) that existing documents violate. Promises.Activate finds the violations
// that are written after this scan.
func (ps *Promises) CheckDeclaration(ctx context.Context, collection string, d *Declaration) error {
	f := ps.fabric
	coll, ok := f.Collection(collection)
	if !ok {
		return nil
	}
	defer deadline.Suspend(ctx)()
	// Build the collection as it would be after d, and find the constraints that d adds: they carry its number.
	next := *coll
	next.Promises = coll.Promises.WithDeclaration(*d)
	newPromises := map[string]uint64{}
	for name, number := range next.Promises.Numbers {
		if number == d.Number {
			newPromises[name] = number
		}
	}
	core := f.Core()
	// Resolve the declared references to foreign keys between the current collections.
	next.References, next.Crossing = nil, nil
	for _, r := range next.Promises.Reference {
		if to, ok := f.Collection(r.Collection); ok {
			key, err := r.ForeignKey(&next, to)
			if err != nil {
				return failure(BadArgument, "invariants.reference: %v", err).from(err)
			}
			if next.References = append(next.References, key); key.MayCross() {
				next.Crossing = append(next.Crossing, key)
			}
		} else if key := r.RemoteForeignKey(&next); key != nil {
			next.Crossing = append(next.Crossing, key)
		}
	}
	// Test every stored document against the new constraints, with one test function (inspection) for each, and collect the violations.
	a := activation{pending: newPromises, violations: map[string]schema.Violations{}}
	a.inspections = core.promises.inspections(&next, newPromises, func(key string) (value.Value, bool, error) { return storedDocument(core, coll, key) })
	if len(a.inspections) == 0 {
		return nil
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	var visitErr error
	err := v.each(coll, "", false, func(d Document) bool {
		doc, err := d.Value()
		if err == nil {
			a.noteCrossing(&next, doc, core.region)
			err = a.checkDocument(d.Key, doc)
		}
		if ctx.Err() != nil {
			err = timedOut(ctx, "validation of the existing documents did not finish, and nothing was declared; increase the request timeout")
		}
		visitErr = err
		return err == nil
	})
	if err != nil || visitErr != nil {
		return errors.Join(err, visitErr)
	}
	if a.crosses {
		if err := (Crossings{f}).checkStored(ctx, &next, &a, false); err != nil {
			return failure(HomeUnreachable, "nothing was declared, because the referenced documents in other shards or regions could not be checked: %v", err)
		}
	}
	for _, name := range next.Promises.Names() {
		if b := a.violations[name]; b.Count > 0 {
			return failure(InvariantBroken, "%s is broken by %d documents, and nothing was declared: correct or remove them first. Their keys: %s", name, b.Count,
				strings.Join(b.Keys, ", ")).in(collection, "")
		}
	}
	return nil
}
