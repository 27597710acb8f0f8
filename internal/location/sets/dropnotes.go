package sets

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The notes of a dropped region (package erasure) reach other replica sets with a delay (notecopies.go), so the parent's set asks all.
const (
	callDroppedRemains = "dropped.remains" // erasure.DroppedRequest; erasure.DroppedRemains
	callDroppedKept    = "dropped.kept"    // erasure.DroppedRequest; erasure.KeptErasures
	callDroppedSalvage = "dropped.salvage" // erasure.SalvagePurge
	callDroppedNotes   = "dropped.notes"   // the first key; notePage
)

func (s *Set) handleNoteCalls(conn *rpc.Conn) {
	Handle(conn, callNotesVersion, func(context.Context, any) (uint64, error) { return s.notesVersion.Load(), nil })
	Handle(conn, callDroppedNotes, func(_ context.Context, from string) (notePage, error) {
		if err := s.ExpireNotes(); err != nil {
			return notePage{}, err
		}
		return s.notesFrom(from, erasure.KeptPageSize)
	})
}

type notePage struct {
	Notes map[string]erasure.DropNote // by their keys in the store
	Next  string                      // the key after them, or ""
}

func (s *Set) notesFrom(from string, size int) (notePage, error) {
	page := notePage{Notes: map[string]erasure.DropNote{}}
	it, err := s.db.Scan([]byte(max(from, erasure.DropNoteSpace)), layout.End([]byte(erasure.DropNoteSpace)))
	if err != nil {
		return page, err
	}
	for err == nil && page.Next == "" && it.Next() {
		var note erasure.DropNote
		if len(page.Notes) == size {
			page.Next = string(it.Key())
		} else if err = json.Unmarshal(it.Value(), &note); err == nil {
			page.Notes[string(it.Key())] = note
		}
	}
	return page, errors.Join(err, it.Close())
}

// ExpireNotes deletes the notes of the parents that the location no longer holds. Only the set that served a parent sees its drop.
func (s *Set) ExpireNotes() error {
	if !s.HasOthers() {
		return nil
	}
	s.expiring.Lock()
	defer s.expiring.Unlock()
	for from := erasure.DropNoteSpace; ; {
		page, err := s.notesFrom(from, 0)
		if err != nil || page.Next == "" {
			return err
		}
		parent := parentOfNote(page.Next)
		if err := s.expireNotesOf(parent); err != nil {
			return err
		}
		from = string(layout.End(erasure.DropNotesOf(parent)))
	}
}

func parentOfNote(key string) regional.Ref {
	tenant, rest, _ := strings.Cut(strings.TrimPrefix(key, erasure.DropNoteSpace), "\x00")
	name, _, _ := strings.Cut(rest, "\x00")
	return regional.Ref{Tenant: tenant, Fabric: name}
}

// expireNotesOf also notes the creation of the parent, because a set that is down can miss both a drop and the next creation.
func (s *Set) expireNotesOf(parent regional.Ref) error {
	name, key := registry.FabricName{Tenant: parent.Tenant, Name: parent.Fabric}, erasure.DropNoteKey(parent, erasure.ParentNote)
	catalog := s.catalog()
	note, found, err := erasure.ReadDropNote(s.registry, key)
	if err != nil || len(catalog.Sets) == 0 || parent.Tenant == s.directory.Tenant() && parent.Fabric == registry.SystemID {
		return err
	}
	if found && catalog.hasDropped(name, note.ParentID, note.Founders) || !catalog.Holds(name) && s.scopes.ByName(name) == nil {
		return erasure.DeleteDropNotes(s.registry, parent)
	}
	if l, exists := catalog.Listings[name]; exists && !found {
		return s.registry.Put(key, erasure.DropNote{ParentID: l.ID, Founders: l.LiveFounders()})
	}
	return nil
}

// Remains asks each set what dropped regions have left in it.
func (p Purger) Remains(ctx context.Context, r erasure.DroppedRequest) ([]erasure.DroppedRemains, error) {
	return gather(ctx, p, callDroppedRemains, r, p.Erasure.Remains)
}

// Kept returns a page of the erasures that each set has kept.
func (p Purger) Kept(ctx context.Context, r erasure.DroppedRequest) ([]erasure.KeptErasures, error) {
	return gather(ctx, p, callDroppedKept, r, p.Erasure.KeptPage)
}

// PurgeSalvage removes data subjects from the salvage files of all sets.
func (p Purger) PurgeSalvage(ctx context.Context, r erasure.SalvagePurge) error {
	_, err := gather(ctx, p, callDroppedSalvage, r, p.Erasure.PurgeSalvage)
	return err
}
