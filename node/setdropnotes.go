package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The notes of a dropped region (regionerasures.go) reach other replica sets with a delay (setnotecopies.go), so the parent's set asks all.
const (
	callDroppedRemains = "dropped.remains" // droppedRequest; droppedRemains
	callDroppedKept    = "dropped.kept"    // droppedRequest; keptErasures
	callDroppedSalvage = "dropped.salvage" // salvagePurge
	callDroppedNotes   = "dropped.notes"   // the first key; notePage
)

type droppedRequest struct {
	Ref      regional.Ref
	System   clock.Vector // the directory that has the drop
	Last     subject.Link // see subject.DroppedErasure
	FromHash string
}

func (c regionChange) droppedRequest() droppedRequest {
	return droppedRequest{Ref: c.ref, System: c.system().Seen(), Last: c.Erasure.Last, FromHash: c.FromHash}
}

// droppedStore answers for what dropped regions have left in the store of one set.
type droppedStore struct{ node *Node }

func (d droppedStore) handleCalls(conn *rpc.Conn) {
	handleSetCall(conn, callDroppedRemains, d.remains)
	handleSetCall(conn, callDroppedKept, d.keptPage)
	handleSetCall(conn, callDroppedSalvage, d.purgeSalvage)
	handleSetCall(conn, callNotesVersion, func(context.Context, any) (uint64, error) { return d.node.sets.notesVersion.Load(), nil })
	handleSetCall(conn, callDroppedNotes, func(_ context.Context, from string) (notePage, error) {
		if err := d.expire(); err != nil {
			return notePage{}, err
		}
		return d.page(from, keptPageSize)
	})
}

type notePage struct {
	Notes map[string]dropNote // by their keys in the store
	Next  string              // the key after them, or ""
}

func (d droppedStore) page(from string, size int) (notePage, error) {
	page := notePage{Notes: map[string]dropNote{}}
	it, err := d.node.db.Scan([]byte(max(from, dropNoteSpace)), layout.End([]byte(dropNoteSpace)))
	if err != nil {
		return page, err
	}
	for err == nil && page.Next == "" && it.Next() {
		var note dropNote
		if len(page.Notes) == size {
			page.Next = string(it.Key())
		} else if err = json.Unmarshal(it.Value(), &note); err == nil {
			page.Notes[string(it.Key())] = note
		}
	}
	return page, errors.Join(err, it.Close())
}

func mergeErased(a, b subject.ErasedName) subject.ErasedName {
	return subject.ErasedName{ClosedMs: max(a.ClosedMs, b.ClosedMs), Unfinished: a.Unfinished || b.Unfinished}
}

// expire deletes the notes of the parents that the location no longer holds. Only the set that served a parent sees its drop.
func (d droppedStore) expire() error {
	n := d.node
	if !n.sets.hasOthers() {
		return nil
	}
	n.sets.expiring.Lock()
	defer n.sets.expiring.Unlock()
	for from := dropNoteSpace; ; {
		page, err := d.page(from, 0)
		if err != nil || page.Next == "" {
			return err
		}
		parent := parentOfNote(page.Next)
		if err := d.expireOf(parent); err != nil {
			return err
		}
		from = string(layout.End(dropNotesOf(parent)))
	}
}

func parentOfNote(key string) regional.Ref {
	tenant, rest, _ := strings.Cut(strings.TrimPrefix(key, dropNoteSpace), "\x00")
	name, _, _ := strings.Cut(rest, "\x00")
	return regional.Ref{Tenant: tenant, Fabric: name}
}

// expireOf also notes the creation of the parent, because a set that is down can miss both a drop and the next creation.
func (d droppedStore) expireOf(parent regional.Ref) error {
	n, name, key := d.node, registry.FabricName{Tenant: parent.Tenant, Name: parent.Fabric}, dropNoteKey(parent, parentNote)
	catalog := n.regions.setCatalog()
	note, found, err := readDropNote(n.registry, key)
	if err != nil || len(catalog.sets) == 0 || parent.Tenant == n.tenant && parent.Fabric == registry.SystemID {
		return err
	}
	if found && catalog.hasDropped(name, note.ParentID, note.Founders) || !catalog.holds(name) && n.named(name) == nil {
		return deleteDropNotes(n.registry, parent)
	}
	if l, exists := catalog.listings[name]; exists && !found {
		return n.registry.Put(key, dropNote{ParentID: l.ID, Founders: l.LiveFounders()})
	}
	return nil
}

// holds reports whether the directory lists this location for a scope.
func (c *setCatalog) holds(name registry.FabricName) bool {
	return c.listings[name].Locations[c.location]
}

// keepErasuresInTransit saves the erasures of a region that was dropped during its handover, when no set had it open.
func keepErasuresInTransit(p *passiveCopy) {
	n, status, ref := p.set.node, p.copy.Status(), registry.RefOf(p.reg.Tenant, p.reg.Name)
	if ref.Region == "" || !status.HandedOver && !status.Serving {
		return
	}
	l, _, err := n.regions.drops(ref)
	if err == nil && !l.Lives() && l.AssignmentAt(n.cfg.Location.Name).Epoch >= status.Epoch { // the target has served it
		return
	}
	if p.open.Load() == nil {
		err = cmp.Or(err, p.openFabric())
	}
	if err == nil {
		err = keepErasures(p.open.Load())
	}
	if err != nil { // a damaged copy must not block its own drop
		n.log.Error("the erasures of dropped regions could not be updated", "fabric", p.reg.ID, "error", err)
	}
}
