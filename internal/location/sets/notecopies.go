package sets

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// Any set can be lost, so all keep the erasures of dropped regions. The first set copies the notes of the others, and they copy its notes.

// callNotesVersion asks a set for a number that changes with its notes.
const callNotesVersion = "dropped.version"

// NotesChanged lets the other sets copy the notes of this one.
func (s *Set) NotesChanged() {
	if s != nil {
		s.notesVersion.Store(s.env.Rand.Uint64()) // a counter would repeat after a restart
	}
}

func (s *Set) replicateNotes(ctx context.Context) {
	copied := map[string]uint64{}
	for s.NotesChanged(); env.Sleep(ctx, s.env.Clock, trimInterval) == nil; {
		sources := s.otherNames()
		if s.IsFurther() {
			sources = []string{registry.FirstSet}
		}
		versions, errs := callEach[uint64](ctx, s, sources, callNotesVersion, nil)
		for i, set := range sources {
			if errs[i] != nil || versions[i] == copied[set] {
				continue
			}
			if err := s.copyNotesFrom(ctx, set); err != nil {
				s.log.Debug("the erasures of dropped regions are not copied yet", "from", set, "error", err)
				continue
			}
			copied[set] = versions[i]
		}
	}
}

// takeOverNotes copies the last notes of a set that is being removed, unless that is down.
func (s *Set) takeOverNotes(ctx context.Context, set string) error {
	if !s.cfg.Machine.Sets().IsUp(set) {
		return nil
	}
	return s.copyNotesFrom(ctx, set)
}

func (s *Set) copyNotesFrom(ctx context.Context, set string) error {
	creations := map[regional.Ref]erasure.DropNote{} // the first note of each parent, which may be on an earlier page
	for from := erasure.DropNoteSpace; from != ""; {
		page, err := Call[notePage](ctx, s, set, callDroppedNotes, from)
		if err != nil {
			return err
		}
		byParent := map[regional.Ref]map[string]erasure.DropNote{}
		for key, note := range page.Notes {
			parent := parentOfNote(key)
			if byParent[parent] == nil {
				byParent[parent] = map[string]erasure.DropNote{}
			}
			if byParent[parent][key] = note; note.ParentID != "" {
				creations[parent] = note
			}
		}
		for parent, notes := range byParent {
			err = errors.Join(err, s.mergeNotes(parent, creations[parent], notes))
		}
		if from = page.Next; err != nil {
			return err
		}
	}
	return nil
}

// mergeNotes adds notes of one parent. It only ever adds to a note, so that two sets stop copying from each other.
func (s *Set) mergeNotes(parent regional.Ref, creation erasure.DropNote, notes map[string]erasure.DropNote) error {
	name := registry.FabricName{Tenant: parent.Tenant, Name: parent.Fabric}
	s.expiring.Lock()
	defer s.expiring.Unlock()
	if err := s.expireNotesOf(parent); err != nil {
		return err
	}
	catalog := s.catalog()
	if name != (registry.FabricName{Tenant: s.directory.Tenant(), Name: registry.SystemID}) && (!catalog.Holds(name) || catalog.hasDropped(name, creation.ParentID, creation.Founders)) {
		return api.Fail(api.Overloaded, "fabric %s has just been created or dropped: repeat the request", parent.Fabric)
	}
	changed := map[string][]byte{}
	for key, note := range notes {
		note.Purged = ""                                                                           // a set that is restored later must not take its files for purged
		if own, found, err := erasure.ReadDropNote(s.registry, []byte(key)); found && err == nil { // an unreadable one is replaced
			merged := erasure.MergeErased(own.ErasedName, note.ErasedName)
			if merged == own.ErasedName {
				continue
			}
			note = own
			note.ErasedName = merged
		}
		changed[key], _ = json.Marshal(note) // it always encodes
	}
	if len(changed) == 0 {
		return nil
	}
	defer s.NotesChanged()
	batch := s.db.NewBatch()
	for key, data := range changed {
		batch.Set([]byte(key), data)
	}
	return s.registry.Apply(batch)
}
