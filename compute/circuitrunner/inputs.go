package circuitrunner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// A circuit keeps its state in one fabric, but may read other scopes too: the shards of a collection, or the global collections that a
// region joins. The keys of different scopes differ, so the circuit sees one collection. An exact result has each scope as of one of
// its transactions.

// ErrInput wraps the error of one of Env.Inputs.
var ErrInput = errors.New("another scope cannot be read")

// InputProgress is Progress for one of Env.Inputs.
type InputProgress struct {
	ID                 string `json:"id"`
	Position           string `json:"position"`
	CollectionsScanned int    `json:"scanned"`
	LastKey            string `json:"after,omitempty"`
}

// input tracks one of Env.Inputs, in the numbers of its commit groups.
type input struct {
	order, exactAt uint64 // as Feed.LastOrder and Runner.exactAt
	wanted         uint64 // the newest group at the first read after Mark
	marked         bool   // that read is still to come
	mayBeAhead     bool   // the stored state was not exact
}

// Collection finds a collection that a query in f reads. For a region it may be a global one.
func Collection(f *fabric.Fabric, name string) (*fabric.Collection, bool) {
	if parent, err := scope.DefiningFabric(f); err == nil {
		if coll, exists := parent.Collection(name); exists {
			return coll, true
		}
	}
	return f.Collection(name)
}

// KeyedCollections describes the collections of a fabric for check.AlignKeys. It returns nil if none is sharded.
func KeyedCollections(f *fabric.Fabric) (collections []*rows.Collection) {
	parent, err := scope.DefiningFabric(f)
	if err != nil || !parent.Schema().HasPlaced() {
		return nil
	}
	sharded := false
	for _, coll := range parent.Schema().All() {
		if coll.HoldsDocuments() {
			collections = append(collections, &rows.Collection{Name: coll.Name, Type: uint8(coll.Type), Placement: coll.Placement})
			sharded = sharded || coll.Placement != nil && coll.Placement.ShardBy != ""
		}
	}
	if !sharded {
		return nil
	}
	return collections
}

func (r *Runner) openInputs() error {
	p := &r.progress
	p.Inputs, r.own = slices.Clone(p.Inputs), slices.Clone(r.plan.Collections)
	if p.Position == "" {
		for _, in := range r.env.Inputs {
			p.Inputs = append(p.Inputs, InputProgress{ID: in.ID})
		}
	}
	if !slices.EqualFunc(p.Inputs, r.env.Inputs, func(stored InputProgress, in scopelog.Input) bool { return stored.ID == in.ID }) {
		return ErrRebuild
	}
	for i, in := range r.env.Inputs {
		r.own = slices.DeleteFunc(r.own, func(name string) bool { return slices.Contains(in.Collections, name) })
		r.readers = append(r.readers, &scopelog.Reader{Input: in, Position: p.Inputs[i].Position})
		r.inputs = append(r.inputs, input{mayBeAhead: !p.Exact})
	}
	return nil
}

// Mark sets the moment that HasReachedMark refers to.
func (r *Runner) Mark() {
	r.wanted = r.fabric.NewestOrder()
	for i := range r.inputs {
		r.inputs[i].marked = true
	}
}

// HasReachedMark reports whether the result is exact, and includes all that was durable in its scopes at the last Mark.
func (r *Runner) HasReachedMark() bool {
	return r.IsExact() && r.Feed.LastOrder() >= r.wanted && !slices.ContainsFunc(r.inputs, func(in input) bool { return in.marked || in.order < in.wanted })
}

func (r *Runner) areInputsExact() bool {
	return !slices.ContainsFunc(r.inputs, func(in input) bool { return in.order < in.exactAt })
}

// readInputs fetches the next page of each input. It may wait for other locations, so the runner must hold no CPU slot.
func (r *Runner) readInputs(ctx context.Context) ([]scopelog.Page, error) {
	if len(r.readers) == 0 {
		return nil, nil
	}
	pages, errs := scopelog.ReadAll(ctx, r.readers, func(i int) scopelog.Request {
		q, p := scopelog.Request{Documents: true}, r.progress.Inputs[i]
		if names := r.readers[i].Collections; p.CollectionsScanned < len(names) {
			q.Scan, q.After = names[p.CollectionsScanned], p.LastKey
		}
		return q
	})
	err := cmp.Or(errs...)
	if errors.Is(err, scopelog.ErrGap) {
		err = ErrRebuild
	} else if err != nil {
		err = fmt.Errorf("%w: %w", ErrInput, err)
	}
	return pages, err
}

// applyPage advances the position of an input before its scan, so that no part is committed with documents but without a position.
func (r *Runner) applyPage(i int, page *scopelog.Page) error {
	in, p := &r.inputs[i], &r.progress.Inputs[i]
	p.Position = cmp.Or(p.Position, page.Position) // the scan covers the changes of the first page
	for _, c := range page.Changes {
		if err := r.set(c.Collection, c.Key, c.Document); err != nil {
			return err
		}
	}
	p.Position = page.Position
	for _, d := range page.Scanned {
		if err := r.set(d.Collection, d.Key, d.Document); err != nil {
			return err
		}
		p.LastKey = d.Key
		r.progress.DocumentsScanned++
	}
	if page.ScanDone {
		p.CollectionsScanned, p.LastKey = p.CollectionsScanned+1, ""
	}
	r.readAhead = r.readAhead || p.CollectionsScanned < len(r.readers[i].Collections)
	if in.order = page.Order; page.ReadAhead || in.mayBeAhead {
		in.exactAt, in.mayBeAhead = page.Newest, false
	}
	if in.marked {
		in.wanted, in.marked = page.Newest, false
	}
	return nil
}
