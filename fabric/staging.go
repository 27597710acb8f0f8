package fabric

import (
	"context"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Staging replaces a collection of any size atomically. The new one is filled under a temporary name, and one commit then publishes it.
// It is stored under its final name from the start, so the publication copies nothing and leaves an ordinary collection.
type Staging struct {
	Fabric *Fabric
	Target string // the final name
	// Separate publishes the collection beside a stream of that name, as CollectionSpec.Separate does.
	Separate bool
}

// Create creates the collection under the temporary name spec.Name. It drops those that earlier attempts have left for the target.
func (g Staging) Create(ctx context.Context, spec CollectionSpec, declarations map[string]value.Value) error {
	_, err := g.Fabric.CreateCollectionBy(ctx, spec, func(s *schema.Schema) ([]Write, error) {
		writes, err := CreateCollection(spec, declarations)(s)
		if err != nil {
			return nil, err
		}
		// Skipping a generation keeps a concurrent creation of the target from merging with this one.
		w, generation := &writes[0], s.Newest(g.Target)+2
		w.Key = schema.Key(g.Target, generation)
		w.Document = withMember(withMember(w.Document, "name", value.String(g.Target)), "generation", value.Int(int64(generation)))
		w.Document = withStaging(w.Document, spec.Name, clock.MaxTime)
		for _, abandoned := range s.StagedFor(g.Target) {
			writes = append(writes, dropWrite(abandoned))
		}
		return writes, nil
	})
	return err
}

func withStaging(doc value.Value, temporaryName string, until clock.Time) value.Value {
	return schema.WithOption(schema.WithOption(doc, schema.ExtraMovedTo, temporaryName), schema.ExtraStagedUntil, strconv.FormatUint(uint64(until), 10))
}

func dropWrite(c *Collection) Write {
	return NewWrite(Update, home(c.Local), c.Key(), value.Object(value.Member{Name: "dropped", Value: value.Bool(true)}))
}

// Publish gives a staged collection its final name. With replace, the same commit drops the collection that has that name.
func (g Staging) Publish(ctx context.Context, name string, replace bool) error {
	return g.Fabric.SchemaUpdate(ctx, func(s *schema.Schema) (writes []Write, _ error) {
		staged, found := s.Collection(name)
		old := s.Occupant(&CollectionSpec{Name: g.Target, Separate: g.Separate})
		exists := old != nil
		shadowed, _ := s.FindReplicated(g.Target)
		switch {
		case !found || !staged.Staged() || staged.StoredName() != g.Target:
			return nil, failure(CollectionNotFound, "no collection %q is staged for %q", name, g.Target).in(name, "")
		case len(s.Referring(name)) > 0:
			return nil, failure(StillReferenced, "a reference names the staged collection: withdraw it, and declare it after the publication").in(name, "")
		case exists && !replace:
			return nil, failure(CollectionExists, "collection %q exists already", g.Target).in(g.Target, "")
		case exists && (old.Placement != nil || old.Stream != nil || old.Derived || shadowed != nil && shadowed != old):
			return nil, failure(BadArgument, "%q is placed, a stream or a materialized query, or hides another collection: drop it first", g.Target).in(g.Target, "")
		case exists && old.ReadOnly:
			return nil, readOnlyError(old)
		case exists:
			writes = append(writes, dropWrite(old))
		}
		patch := withStaging(value.Object(), "", g.Fabric.Core().VisibleVector().Newest())
		return append(writes, NewWrite(Update, home(staged.Local), staged.Key(), patch)), checkNotReserved(s, g.Target, "")
	})
}

// isStaged reports whether a logged change concerns a collection before its publication. The log has it under the final name, so an
// ordered feed must skip it. The feed then lacks the collection's documents, and fails at the publication if it follows that collection.
func (c logMerger) isStaged(ch *codec.Change, at clock.Time, followed string) (bool, error) {
	id := schema.Identity{Name: ch.Collection, Generation: ch.Generation}
	if ch.Collection == schema.Replicated {
		id, _ = schema.IdentityOf(ch.Collection, ch.Key)
		if slices.ContainsFunc(ch.Ops, isPublication) && (followed == "" || followed == id.Name) {
			return false, failure(HistoryGone, "a collection was restored as a whole: read it again, then follow from now")
		}
	}
	if id.Generation < 2 { // see Staging.Create
		return false, nil
	}
	text, err := c.stagedUntil(id)
	if text == "" {
		return false, err
	}
	until, _ := strconv.ParseUint(text, 10, 64) // withStaging has written it
	return at <= clock.Time(until), nil
}

func isPublication(op crdt.Op) bool {
	return op.Kind == crdt.OpAssign && op.Path.Equal(value.Path{"extra", schema.ExtraStagedUntil})
}

// stagedUntil returns schema.ExtraStagedUntil of a replicated collection, which may have been dropped.
func (c logMerger) stagedUntil(id schema.Identity) (string, error) {
	s := c.state.Load().schema
	if coll, live := s.Identified(id); live {
		return coll.Extra[schema.ExtraStagedUntil], nil
	}
	catalog, _ := s.Collection(schema.Replicated)
	record, found, err := c.db.Get(c.keys.Document(nil, catalog.Number, schema.Key(id.Name, id.Generation)))
	if err != nil || !found || codec.RecordHidden(record) {
		return "", err
	}
	until, _ := value.Lazy(codec.RecordText(record)).At(value.Path{"extra", schema.ExtraStagedUntil})
	return until.Str(), nil
}
