package enduser

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// Of two concurrent writes to a field, the later one wins, and it also restores a removed document. These members, the markers, keep
// such a write from undoing a withdrawal of access: it cannot overwrite them, while any write that has seen them removes them.
const (
	removedMarker  = "removed"   // in an issuer without a catalogue entry: it counts as absent. The value is the revision that was removed
	revisionPrefix = "revision:" // and the revision of an issuer's definition
	revokedPrefix  = "at:"       // and the time of a revocation, which is also the value
)

func isRemoved(doc fabric.Document) bool {
	_, removed := value.Lazy(doc.Text).Get(removedMarker)
	return removed
}

// markRemoved is withdrawIssuer in the form of 0.4.0. It needs its own commit, because a transaction replicates only its net change.
func markRemoved(ctx context.Context, f *fabric.Fabric, name string) error {
	view := f.View()
	doc, found, err := view.Get(reserved.EndUsers, issuerPrefix+name)
	revision := ""
	if found {
		revision = storedRevision(value.Lazy(doc.Text))
	}
	_ = view.Close()
	if err != nil {
		return err
	}
	mark := fabric.NewWrite(fabric.Update, reserved.EndUsers, issuerPrefix+name, value.Object().With(removedMarker, value.String(revision)))
	_, err = changeset.Write(ctx, f, fabric.Transaction{Writes: []fabric.Write{mark}})
	return err
}

// isBeingRemoved tells an issuer between the two commits of DropIssuer from one that a concurrent change has restored.
func isBeingRemoved(doc value.Value) bool {
	revision, marked := doc.Get(removedMarker)
	return marked && revision.Str() == storedRevision(doc)
}

func storedRevision(doc value.Value) string {
	definition, _ := doc.Get("definition")
	return revisionOf(definition.Str())
}

// checkOneRevision fails if an issuer was stored concurrently with another definition, which may have withdrawn what this one gives.
// revision is that of the issuer's first document.
func checkOneRevision(name, revision string, doc value.Value) error {
	own := revisionPrefix + revision
	if storedRevision(doc) != revision || slices.ContainsFunc(doc.Members(), func(m value.Member) bool { return strings.HasPrefix(m.Name, revisionPrefix) && m.Name != own }) {
		return fmt.Errorf("two locations changed the issuer %s concurrently: check it, and store it again with PUT /issuers/%[1]s", name)
	}
	return nil
}

func revisionOf(definition string) string { return hashOf(definition)[:24] }

// ReplayWithdrawals stores the markers of a write that an evicted location could not commit again, as if the write had been concurrent.
// patch has the top-level members that it assigned, and null for those that it removed.
func ReplayWithdrawals(ctx context.Context, f *fabric.Fabric, collection, key string, patch value.Value) error {
	if name, isEntry := strings.CutPrefix(key, catalog.EntryKey(issuerPrefix)); isEntry {
		return replayRemoval(ctx, f, name, patch)
	}
	markers := slices.DeleteFunc(slices.Clone(patch.Members()), func(m value.Member) bool {
		isMarker := m.Name == removedMarker || strings.HasPrefix(m.Name, revisionPrefix) || strings.HasPrefix(m.Name, revokedPrefix)
		return !isMarker || m.Value.IsNull()
	})
	if len(markers) == 0 {
		return nil
	}
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, collection, key, value.Object(markers...))}})
	if code := fabric.CodeOf(err); code == fabric.NotFound || code == fabric.CollectionNotFound {
		return nil
	}
	return err
}

// issuerScan is what concurrent writes have left among the issuers of a fabric.
type issuerScan struct {
	entries      map[string]catalog.Entry         // by name
	incarnations map[string][]catalog.Incarnation // by name, those with a document, in the order of their keys
	conflicts    map[string]error                 // by name, for each issuer
	leftovers    []fabric.Write                   // the removals of restored issuers, and of keys without an issuer
	removing     bool                             // some location is removing an issuer
}

func (s *issuerScan) has(name string) bool {
	_, found := s.conflicts[name]
	return found
}

func scanIssuers(f *fabric.Fabric) (s issuerScan, err error) {
	s.conflicts, s.incarnations = map[string]error{}, map[string][]catalog.Incarnation{}
	revisions := map[string]string{}
	if _, exists := f.Collection(reserved.EndUsers); !exists {
		return s, nil
	}
	view := f.View()
	defer func() { _ = view.Close() }()
	if s.entries, err = readEntries(view); err != nil {
		return s, err
	}
	err = view.Each(reserved.EndUsers, issuerPrefix, false, func(doc fabric.Document) bool { // issuerPrefix sorts before keysPrefix
		key := strings.Clone(doc.Key)
		_, rest, _ := strings.Cut(key, ":")
		name, n := catalog.SplitKey(rest)
		switch isKeys := strings.HasPrefix(key, keysPrefix); {
		case !isKeys && !strings.HasPrefix(key, issuerPrefix):
		case s.entries[name].HasEnded(n), isRemoved(doc), isKeys && !s.has(name):
			s.removing = s.removing || isBeingRemoved(value.Lazy(doc.Text))
			s.leftovers = append(s.leftovers, fabric.Write{Op: fabric.Remove, Collection: reserved.EndUsers, Key: key, IfRev: doc.Rev(), IgnoreAbsent: true})
		case !isKeys:
			revisions[name] = cmp.Or(revisions[name], storedRevision(value.Lazy(doc.Text)))
			s.conflicts[name] = cmp.Or(s.conflicts[name], checkOneRevision(name, revisions[name], value.Lazy(doc.Text)))
			s.incarnations[name] = append(s.incarnations[name], n)
		}
		return true
	})
	return s, err
}

// removeLeftovers deletes what remains of removed issuers.
func removeLeftovers(ctx context.Context, f *fabric.Fabric) error {
	for {
		s, err := scanIssuers(f)
		if err != nil || len(s.leftovers) == 0 {
			return err
		}
		if _, err := f.Commit(ctx, fabric.Transaction{Writes: s.leftovers}); fabric.CodeOf(err) != fabric.RevConflict {
			return err
		}
	}
}

// startCleanup runs removeLeftovers in the background, because the caller is authenticating a request.
func (r *Registry) startCleanup(f *fabric.Fabric) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return
	}
	r.fetches.Go(func() {
		if err := removeLeftovers(r.ctx, f); err != nil {
			r.cfg.Log.Debug("the unused records of a dropped token issuer remain stored", "fabric", f.Name(), "error", err)
		}
	})
}
