package pipelinerunner

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// The definition, the subscriptions and the state of a pipeline belong to an incarnation of its name (see package catalog).

// Key returns the key of the stored definition.
func (d *Definition) Key() string { return d.incarnation.Key(d.Name) }

// tag tells the pipeline from the earlier and later ones of its name.
func (d *Definition) tag() string {
	if d.incarnation == 0 {
		return d.createdAt
	}
	return d.incarnation.Tag()
}

func (d *Definition) setIncarnation(n catalog.Incarnation) {
	if d.incarnation, d.Scope.incarnation = n, 0; d.Scope.Regional() {
		d.Scope.incarnation = n
	}
}

// readEntry returns the catalogue entry of a name.
func readEntry(v *fabric.View, name string) (catalog.Entry, error) {
	if _, exists := v.Collection(Collection); !exists {
		return catalog.Entry{}, nil
	}
	stored, found, err := v.Get(Collection, catalog.EntryKey(name))
	if err != nil || !found {
		return catalog.Entry{}, err
	}
	return catalog.Read(value.Lazy(string(stored.Text))), nil
}

func entryWrite(name string, patch value.Value) fabric.Write {
	return fabric.Write{Op: fabric.UpsertPatch, Collection: Collection, Key: catalog.EntryKey(name), Document: patch}
}

// usesCatalog reports whether all locations read the catalogue. The level is unknown only once the floor has risen.
func usesCatalog(f *fabric.Fabric, entry catalog.Entry) bool {
	return entry.Exists() || !feature.Lacks(f.FeatureLevel(), feature.Repairs)
}

// Incarnate gives a new definition the incarnation of the previous one, or the next if that is nil. It precedes InheritFrom, and returns
// the writes that must commit with the definition.
func (d *Definition) Incarnate(f *fabric.Fabric, previous *Definition) (writes []fabric.Write, err error) {
	if previous != nil {
		d.setIncarnation(previous.incarnation)
		return nil, nil
	}
	v := f.View()
	defer closeView(v)
	entry, err := readEntry(v, d.Name)
	if d.setIncarnation(0); err != nil || !usesCatalog(f, entry) {
		return nil, err
	}
	n, patch := entry.Create(d.DeployedAt)
	d.setIncarnation(n)
	return []fabric.Write{entryWrite(d.Name, patch)}, nil
}

// adoptCreation moves the times of a first deployment back to those of the earliest concurrent one, so that the subscriptions that
// do not exist yet start early enough for both.
func (d *Definition) adoptCreation(entry catalog.Entry) {
	if d.incarnation == 0 || d.incarnation != entry.Latest || entry.CreatedMs == d.createdMs() {
		return
	}
	earliest := strconv.FormatInt(entry.CreatedMs, 10)
	if d.HasOutbox() && d.outboxStart() == d.createdMs() {
		d.outboxSince = earliest
	}
	if d.Scope.Regional() {
		if d.tracedFor == d.Scope.firstDeployedAt {
			d.tracedFor = earliest
		}
		d.Scope.firstDeployedAt = earliest
	}
	d.createdAt = earliest
}

// eachDefinition visits the stored definitions, also those of ended incarnations, with the entries of their names.
func eachDefinition(v *fabric.View, visit func(name string, stored *fabric.Document, entry catalog.Entry, ended bool) bool) error {
	if _, exists := v.Collection(Collection); !exists {
		return nil
	}
	entries := map[string]catalog.Entry{}
	return v.Each(Collection, "", false, func(stored fabric.Document) bool {
		if name, isEntry := catalog.CutEntryKey(stored.Key); isEntry { // entries sort first, because a name begins with a letter
			entries[strings.Clone(name)] = catalog.Read(value.Lazy(string(stored.Text)))
			return true
		}
		name, n := catalog.SplitKey(stored.Key)
		return visit(name, &stored, entries[name], entries[name].HasEnded(n))
	})
}

// Remove drops the stored pipeline, and returns a version vector that covers the drop.
func (d *Definition) Remove(ctx context.Context, f *fabric.Fabric) (clock.Vector, error) {
	v := f.View()
	entry, err := readEntry(v, d.Name)
	closeView(v)
	switch {
	case err != nil:
	case !usesCatalog(f, entry):
		err = d.markDropped(ctx, f)
	case !entry.HasEnded(d.incarnation): // a commit of its own, which an evicted location can repeat even if the definition has changed
		_, err = f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{entryWrite(d.Name, entry.Remove())}})
	}
	if err != nil {
		return nil, err
	}
	_, err = f.Commit(ctx, removalOf(d.Key()))
	return f.Seen(), err
}

func removalOf(keys ...string) (t fabric.Transaction) {
	for _, key := range keys {
		t.Writes = append(t.Writes, fabric.Write{Op: fabric.Remove, Collection: Collection, Key: key, IgnoreAbsent: true})
	}
	return t
}

// endedTasks returns the task that removes the definitions that a concurrent change has brought back after their drop. They would
// hold back the retention of their inputs.
func (r *Runner) endedTasks() ([]compute.Task, error) {
	f := r.cfg.Fabric
	v := f.View()
	defer closeView(v)
	var keys, revisions []string
	err := eachDefinition(v, func(_ string, stored *fabric.Document, _ catalog.Entry, ended bool) bool {
		if ended {
			keys, revisions = append(keys, strings.Clone(stored.Key)), append(revisions, stored.Rev())
		}
		return true
	})
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	return []compute.Task{{Name: "ended definitions", Version: fmt.Sprint(keys, revisions), Run: func(ctx context.Context, _ func()) error {
		if f.WritesRefused() != nil {
			return compute.ErrRestart
		}
		_, err := f.Commit(ctx, removalOf(keys...))
		return err
	}}}, nil
}
