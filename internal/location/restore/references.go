package restore

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// An erasure ends the references of other scopes to its subject. A restore of one of those scopes has to do that again.

// erasedParents finds the references of one scope to data subjects that other regions have erased.
type erasedParents struct {
	scope       string
	definitions *fabric.View                              // of the parent fabric, which has all placements
	list        func(regionName string) ([]string, error) // returns hashes; called once for each region that a row refers to
	sorted      map[string][]string                       // its results
	referenced  map[string][]string                       // if not nil, it collects the hashes that were found, by region
}

func (e *erasedParents) isErased(fk *schema.ForeignKey, child value.Value) (bool, error) {
	key, remote := fk.RemoteTarget(child, e.scope)
	parents, exists := e.definitions.Collection(fk.To.Name)
	if !remote || !exists || parents.Placement == nil {
		return false, nil
	}
	keys := parents.Placement.WholeKeys(key)
	subject, ok := region.SubjectOf(keys[0])
	if !ok || len(keys) > 1 {
		return false, nil
	}
	home, _ := region.OfKey(subject)
	if _, listed := e.sorted[home]; !listed {
		hashes, err := e.list(home)
		if err != nil {
			return false, err
		}
		e.sorted[home] = slices.Sorted(slices.Values(hashes))
	}
	i, found := slices.BinarySearch(e.sorted[home], region.RecordKey(subject))
	if found && e.referenced != nil {
		e.referenced[home] = append(e.referenced[home], e.sorted[home][i])
	}
	return found, nil
}

// detachments returns the writes that end such references in a collection: they remove edges, and set other fields to null.
func (e *erasedParents) detachments(v *fabric.View, collection string) (writes []fabric.Write, err error) {
	coll, exists := v.Collection(collection)
	if !exists || len(coll.Crossing) == 0 {
		return nil, nil
	}
	scanErr := v.Each(collection, "", false, func(d fabric.Document) bool {
		child := value.Lazy(slices.Clone(d.Text))
		for _, fk := range coll.Crossing {
			var erased bool
			switch erased, err = e.isErased(fk, child); {
			case err != nil:
				return false
			case erased && coll.Type == fabric.EdgeCollection && (fk.Field == "_from" || fk.Field == "_to"):
				writes = append(writes, fabric.NewWrite(fabric.Remove, collection, d.Key, value.Null()))
				return true
			case erased:
				writes = append(writes, fabric.NewWrite(fabric.Update, collection, d.Key, fk.Patch(value.Null())))
			}
		}
		return true
	})
	return writes, errors.Join(err, scanErr)
}

// Detached counts the references to erased subjects of other regions that a restore has found.
type Detached struct {
	Ended   int
	Refused int // they stay, for example because a schema or a check forbids null
}

const detachBatchSize = 256

// commit goes on after a refused write, so that one row cannot prevent a restore.
func (d *Detached) commit(ctx context.Context, f *fabric.Fabric, writes []fabric.Write, batchSize int) error {
	for batch := range slices.Chunk(writes, batchSize) {
		_, err := f.Commit(ctx, fabric.Transaction{Writes: batch, IgnoreSubjects: true})
		switch _, refused := errors.AsType[*fabric.Error](err); {
		case err == nil:
			d.Ended += len(batch)
		case !refused || ctx.Err() != nil || f.Failure() != nil:
			return err
		case len(batch) > 1:
			if err := d.commit(ctx, f, batch, 1); err != nil {
				return err
			}
		case fabric.CodeOf(err) != fabric.NotFound: // otherwise the row has expired
			d.Refused++
		}
	}
	return nil
}

// detachments returns the writes that end the region's references to the listed subjects of other regions, and those subjects by region.
// parent is nil unless the parent fabric is open.
func (g restoredRegion) detachments(parent *fabric.Core, listed func(regionName string) []string) (writes []fabric.Write, referenced map[string][]string, err error) {
	if parent == nil {
		regs, err := registry.New(g.db).Fabrics()
		i := slices.IndexFunc(regs, func(reg registry.Registration) bool { return reg.Tenant == g.name.Tenant && reg.Name == g.name.Fabric })
		if err != nil || i < 0 {
			return nil, nil, err
		}
		if parent, err = fabric.OpenCore(g.db, fabric.Options{Number: regs[i].Number, Random: env.Real().Rand.Uint64}); err != nil {
			return nil, nil, err
		}
	}
	now := env.RealClock().WallMs()
	definitions, v := parent.NewView(now), g.core.NewView(now)
	defer func() { err = errors.Join(err, definitions.Close(), v.Close()) }()
	e := erasedParents{scope: g.name.Region, definitions: definitions, sorted: map[string][]string{}, referenced: map[string][]string{},
		list: func(name string) ([]string, error) { return listed(name), nil }}
	for _, coll := range v.Collections() {
		more, err := e.detachments(v, coll.Name)
		if err != nil {
			return nil, nil, err
		}
		writes = append(writes, more...)
	}
	for name, hashes := range e.referenced {
		slices.Sort(hashes)
		e.referenced[name] = slices.Compact(hashes)
	}
	return writes, e.referenced, nil
}

// DetachErased ends the references of one collection of f to data subjects that other regions have erased. parent is f unless that
// is a region. list returns the hashes of a region's erased subjects, and is called only for regions that a row refers to.
func DetachErased(ctx context.Context, parent, f *fabric.Fabric, collection string, list func(regionName string) ([]string, error)) (d Detached, err error) {
	definitions, v := parent.View(), f.View()
	e := erasedParents{scope: f.Scope.Region, definitions: definitions, sorted: map[string][]string{}, list: list}
	writes, err := e.detachments(v, collection)
	if err = errors.Join(err, definitions.Close(), v.Close()); err == nil {
		err = d.commit(ctx, f, writes, detachBatchSize)
	}
	return d, err
}
