package node

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Any set can be lost, so all keep the erasures of dropped regions. The first set copies the notes of the others, and they copy its notes.

// callNotesVersion asks a set for a number that changes with its notes.
const callNotesVersion = "dropped.version"

// dropNoteInterval is how often the notes are copied and expired.
const dropNoteInterval = time.Second

type dropNoteState struct {
	version  atomic.Uint64  // see callNotesVersion
	expiring waitlock.Mutex // held by droppedStore.expire
}

func (d droppedStore) keepExpiring(ctx context.Context) {
	for ; ctx.Err() == nil; _ = env.Sleep(ctx, d.node.env.Clock, dropNoteInterval) {
		if err := d.expire(); err != nil {
			d.node.log.Debug("the notes of dropped fabrics were not deleted", "error", err)
		}
	}
}

func (d droppedStore) notesChanged() {
	if d.node.sets != nil {
		d.node.dropNotes.version.Store(d.node.env.Rand.Uint64()) // a counter would repeat after a restart
	}
}

func (d droppedStore) replicate(ctx context.Context) {
	n, s, copied := d.node, d.node.sets, map[string]uint64{}
	for d.notesChanged(); env.Sleep(ctx, n.env.Clock, dropNoteInterval) == nil; {
		sources := s.OtherNames()
		if s.IsFurther() {
			sources = []string{registry.FirstSet}
		}
		versions, errs := sets.CallEach[uint64](ctx, s, sources, callNotesVersion, nil)
		for i, set := range sources {
			if errs[i] != nil || versions[i] == copied[set] {
				continue
			}
			if err := d.copyFrom(ctx, set); err != nil {
				n.log.Debug("the erasures of dropped regions are not copied yet", "from", set, "error", err)
				continue
			}
			copied[set] = versions[i]
		}
	}
}

// takeOver copies the last notes of a set that is being removed, unless that is down.
func (d droppedStore) takeOver(ctx context.Context, set string) error {
	if !d.node.shared.owned.Machine.Sets().IsUp(set) {
		return nil
	}
	return d.copyFrom(ctx, set)
}

func (d droppedStore) copyFrom(ctx context.Context, set string) error {
	creations := map[regional.Ref]erasure.DropNote{} // the first note of each parent, which may be on an earlier page
	for from := erasure.DropNoteSpace; from != ""; {
		page, err := sets.Call[notePage](ctx, d.node.sets, set, callDroppedNotes, from)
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
			err = errors.Join(err, d.merge(parent, creations[parent], notes))
		}
		if from = page.Next; err != nil {
			return err
		}
	}
	return nil
}

// merge adds notes of one parent. It only ever adds to a note, so that two sets stop copying from each other.
func (d droppedStore) merge(parent regional.Ref, creation erasure.DropNote, notes map[string]erasure.DropNote) error {
	n, name := d.node, registry.FabricName{Tenant: parent.Tenant, Name: parent.Fabric}
	n.dropNotes.expiring.Lock()
	defer n.dropNotes.expiring.Unlock()
	if err := d.expireOf(parent); err != nil {
		return err
	}
	catalog := n.regions.setCatalog()
	if name != (registry.FabricName{Tenant: n.tenant, Name: registry.SystemID}) && (!catalog.Holds(name) || catalog.HasDropped(name, creation.ParentID, creation.Founders)) {
		return api.Fail(api.Overloaded, "fabric %s has just been created or dropped: repeat the request", parent.Fabric)
	}
	changed := map[string][]byte{}
	for key, note := range notes {
		note.Purged = ""                                                                           // a set that is restored later must not take its files for purged
		if own, found, err := erasure.ReadDropNote(n.registry, []byte(key)); found && err == nil { // an unreadable one is replaced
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
	defer d.notesChanged()
	batch := n.db.NewBatch()
	for key, data := range changed {
		batch.Set([]byte(key), data)
	}
	return n.registry.Apply(batch)
}
