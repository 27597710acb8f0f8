package enduser

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// The definition and the keys of an issuer belong to an incarnation of its name (see package catalog). So a removal wins over a
// concurrent change, and spares an issuer that its location had not seen. Concurrent creations are one issuer with a document each.

// readEntries returns the catalogue entries of the issuers by name.
func readEntries(view *fabric.View) (map[string]catalog.Entry, error) {
	entries, prefix := map[string]catalog.Entry{}, catalog.EntryKey(issuerPrefix)
	return entries, view.Each(reserved.EndUsers, prefix, false, func(doc fabric.Document) bool {
		name, ok := strings.CutPrefix(doc.Key, prefix)
		if ok {
			entries[strings.Clone(name)] = catalog.Read(value.Lazy(string(doc.Text)))
		}
		return ok
	})
}

func entryWrite(name string, patch value.Value) fabric.Write {
	return fabric.Write{Op: fabric.UpsertPatch, Collection: reserved.EndUsers, Key: catalog.EntryKey(issuerPrefix + name), Document: patch}
}

// usesCatalog reports whether all locations read the catalogue. The level is unknown only once the floor has risen.
func usesCatalog(f *fabric.Fabric, entry catalog.Entry) bool {
	return entry.Exists() || !feature.Lacks(f.FeatureLevel(), feature.Repairs)
}

// storeIssuer writes the document of an issuer, and begins an incarnation if the name has none.
func storeIssuer(ctx context.Context, f *fabric.Fabric, name string, doc value.Value, nowMs int64) error {
	s, err := scanIssuers(f)
	if err != nil {
		return err
	}
	var t fabric.Transaction
	entry, incarnations := s.entries[name], s.incarnations[name]
	if !s.has(name) {
		n := catalog.Incarnation(0)
		if usesCatalog(f, entry) {
			var patch value.Value
			self, _ := f.Membership()
			n, patch = entry.CreateAt(uint32(self), nowMs)
			t.Writes = append(t.Writes, entryWrite(name, patch))
		}
		incarnations = append(incarnations, n)
	}
	for _, n := range incarnations {
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, reserved.EndUsers, issuerPrefix+n.Key(name), doc))
	}
	_, err = changeset.Write(ctx, f, t)
	return err
}

// withdrawIssuer makes an issuer count as absent, and reports whether it existed. removeLeftovers then deletes its documents.
func withdrawIssuer(ctx context.Context, f *fabric.Fabric, name string) (found bool, err error) {
	s, err := scanIssuers(f)
	switch entry := s.entries[name]; {
	case err != nil || !s.has(name):
		return false, err
	case usesCatalog(f, entry):
		_, err = changeset.Write(ctx, f, fabric.Transaction{Writes: []fabric.Write{entryWrite(name, entry.End(s.incarnations[name]...))}})
		return true, err
	}
	if err = markRemoved(ctx, f, name); fabric.CodeOf(err) == fabric.NotFound {
		return false, nil
	}
	return true, err
}

// replayRemoval is ReplayWithdrawals for a patch of an issuer's entry.
func replayRemoval(ctx context.Context, f *fabric.Fabric, name string, patch value.Value) error {
	removals := catalog.Select(patch, func(_ catalog.Incarnation, removed bool) bool { return removed })
	if len(removals.Members()) == 0 {
		return nil
	}
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{entryWrite(name, removals)}})
	if fabric.CodeOf(err) == fabric.CollectionNotFound {
		return nil
	}
	return err
}
