package node

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The notes of a dropped region (package erasure) reach other replica sets with a delay (setnotecopies.go), so the parent's set asks all.
const (
	callDroppedRemains = "dropped.remains" // erasure.DroppedRequest; erasure.DroppedRemains
	callDroppedKept    = "dropped.kept"    // erasure.DroppedRequest; erasure.KeptErasures
	callDroppedSalvage = "dropped.salvage" // erasure.SalvagePurge
	callDroppedNotes   = "dropped.notes"   // the first key; notePage
)

// droppedStore answers for what dropped regions have left in the store of one set.
type droppedStore struct{ node *Node }

func (d droppedStore) handleCalls(conn *rpc.Conn) {
	sets.Handle(conn, callDroppedRemains, d.node.erasure.Remains)
	sets.Handle(conn, callDroppedKept, d.node.erasure.KeptPage)
	sets.Handle(conn, callDroppedSalvage, d.node.erasure.PurgeSalvage)
	sets.Handle(conn, callNotesVersion, func(context.Context, any) (uint64, error) { return d.node.dropNotes.version.Load(), nil })
	sets.Handle(conn, callDroppedNotes, func(_ context.Context, from string) (notePage, error) {
		if err := d.expire(); err != nil {
			return notePage{}, err
		}
		return d.page(from, erasure.KeptPageSize)
	})
}

type notePage struct {
	Notes map[string]erasure.DropNote // by their keys in the store
	Next  string                      // the key after them, or ""
}

func (d droppedStore) page(from string, size int) (notePage, error) {
	page := notePage{Notes: map[string]erasure.DropNote{}}
	it, err := d.node.db.Scan([]byte(max(from, erasure.DropNoteSpace)), layout.End([]byte(erasure.DropNoteSpace)))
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

// expire deletes the notes of the parents that the location no longer holds. Only the set that served a parent sees its drop.
func (d droppedStore) expire() error {
	n := d.node
	if !n.sets.HasOthers() {
		return nil
	}
	n.dropNotes.expiring.Lock()
	defer n.dropNotes.expiring.Unlock()
	for from := erasure.DropNoteSpace; ; {
		page, err := d.page(from, 0)
		if err != nil || page.Next == "" {
			return err
		}
		parent := parentOfNote(page.Next)
		if err := d.expireOf(parent); err != nil {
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

// expireOf also notes the creation of the parent, because a set that is down can miss both a drop and the next creation.
func (d droppedStore) expireOf(parent regional.Ref) error {
	n, name, key := d.node, registry.FabricName{Tenant: parent.Tenant, Name: parent.Fabric}, erasure.DropNoteKey(parent, erasure.ParentNote)
	catalog := n.regions.setCatalog()
	note, found, err := erasure.ReadDropNote(n.registry, key)
	if err != nil || len(catalog.Sets) == 0 || parent.Tenant == n.tenant && parent.Fabric == registry.SystemID {
		return err
	}
	if found && catalog.HasDropped(name, note.ParentID, note.Founders) || !catalog.Holds(name) && n.named(name) == nil {
		return erasure.DeleteDropNotes(n.registry, parent)
	}
	if l, exists := catalog.Listings[name]; exists && !found {
		return n.registry.Put(key, erasure.DropNote{ParentID: l.ID, Founders: l.LiveFounders()})
	}
	return nil
}
