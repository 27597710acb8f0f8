package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A region that is dropped and created again can keep its erased names closed. A hash can confirm a guess, so outsiders must not store
// it. Each former member therefore keeps the hashes for as long as it holds the parent, and the next founder fetches them:
//
//	'n' 'e' TENANT 0 FABRIC 0 REGION 0 'h' HASH   an erased name
//	                                   'l' HASH   a name that has moved, with its links
//	                                   'm' ID     this location had a copy when that creation of the region was dropped
//	                                   'v'        the purge of the parent; see purgedropped.go
//	                                   'q'        the time up to which that purge deletes global requests
//	'n' 'e' TENANT 0 FABRIC 0 0 'p'               the creation of the parent; see setdropnotes.go
//
// Each value is a dropNote.
const (
	dropNoteSpace = "ne"

	parentNote   = "p"
	erasedNote   = "h"
	movesNote    = "l"
	memberNote   = "m"
	viewsNote    = "v"
	requestsNote = "q"
)

type dropNote struct {
	subject.ErasedName
	subject.Moves
	Purged string `json:"purged,omitempty"` // the drops that this location's purge has covered

	ParentID string         `json:"parentID,omitempty"`
	Founders []clock.Origin `json:"founders,omitempty"` // of the parent
}

func dropNotesOf(parent regional.Ref) []byte {
	return []byte(dropNoteSpace + parent.Tenant + "\x00" + parent.Fabric + "\x00")
}

func dropNoteKey(ref regional.Ref, note string) []byte {
	return append(dropNotesOf(ref), ref.Region+"\x00"+note...)
}

func readDropNote(r registry.Registry, key []byte) (note dropNote, found bool, err error) {
	data, found, err := r.DB.Get(key)
	if err == nil && found {
		err = json.Unmarshal(data, &note)
	}
	return note, found, err
}

func deleteDropNotes(r registry.Registry, parent regional.Ref) error {
	batch := r.DB.NewBatch()
	batch.DeleteRange(dropNotesOf(parent), layout.End(dropNotesOf(parent)))
	return r.Apply(batch)
}

// drops returns the latest listing of a region, and its dropped creations in the present parent.
func (d *regionDirectory) drops(ref regional.Ref) (listing.Listing, []clock.Origin, error) {
	name := registry.FabricName{Tenant: ref.Tenant, Name: ref.FabricName()}
	latest, err := d.reader().LatestOf(name)
	return latest[name], latest[name].DroppedIn(d.parentIn(latest, ref)), err
}

// keepErasures runs before a copy is deleted. It saves the erasures and moves of a dropped region, and deletes them with the parent.
func keepErasures(h *hosted) error {
	n, ref := h.node, h.reg.Ref()
	if ref.Region == "" {
		if notes, err := registry.KeySuffixes(n.db, string(dropNotesOf(ref))); err != nil || len(notes) == 0 {
			return err
		}
		return deleteDropNotes(n.registry, ref)
	}
	old, dropped, err := n.regions.drops(ref)
	parent := registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}
	hasParent := n.named(parent) != nil || n.regions.setCatalog().holds(parent) // a passive copy may go before its last region
	if err = cmp.Or(err, droppedStore{n}.expire()); err != nil || !hasParent || len(dropped) == 0 || !h.holdsAll() || !directory.FoundedBy(dropped, h.fabric) {
		return err
	}
	names, err := subject.ErasedIn(h.fabric, n.env.Clock.WallMs())
	if err != nil {
		return err
	}
	defer droppedStore{n}.notesChanged()
	notes := map[string]dropNote{}
	for hash, erased := range names {
		notes[erasedNote+hash] = dropNote{ErasedName: erased}
	}
	if err := subject.EachMoved(h.fabric, n.env.Clock.WallMs(), func(hash string, m subject.Moves) { notes[movesNote+hash] = dropNote{Moves: m} }); err != nil {
		return err
	}
	for page := range slices.Chunk(slices.Collect(maps.Keys(notes)), keptPageSize) {
		batch := n.db.NewBatch()
		for _, name := range page {
			data, _ := json.Marshal(notes[name]) // it always encodes
			batch.Set(dropNoteKey(ref, name), data)
		}
		if err := n.registry.Apply(batch); err != nil {
			return err
		}
	}
	for _, id := range old.CreationIDs(slices.DeleteFunc(dropped, func(o clock.Origin) bool { return !directory.FoundedBy([]clock.Origin{o}, h.fabric) })) {
		err = errors.Join(err, n.registry.Put(dropNoteKey(ref, memberNote+id), dropNote{}))
	}
	return errors.Join(err, droppedStore{n}.expire())
}

// keptMoves returns what this location knows of a name from a dropped region of the parent, if anything.
func keptMoves(r registry.Registry, parent regional.Ref, name subject.Link) ([]subject.Moves, error) {
	parent.Region = name.Region
	note, found, err := readDropNote(r, dropNoteKey(parent, movesNote+name.Record))
	if !found {
		return nil, err
	}
	return []subject.Moves{note.Moves}, err
}

const keptPageSize = 10_000

// keptErasures is the reply to methodKeptErasures.
type keptErasures struct {
	Names    subject.ErasedNames `json:"names"`
	MemberOf []string            `json:"memberOf"`       // the ids of the creations whose erasures it has
	Next     string              `json:"next,omitempty"` // the first hash of the next page
}

// listKept replies with a page of the erasures that this location has kept, once it has deleted its copy.
func (c regionChange) listKept(ctx context.Context) error {
	pages, err := gatherFromSets(ctx, c.node, callDroppedKept, c.droppedRequest(), droppedStore{c.node}.keptPage)
	*c.reply = mergeKept(pages)
	return err
}

// mergeKept returns the first page of the union of pages that begin at the same hash.
func mergeKept(pages []keptErasures) keptErasures {
	merged := keptErasures{Names: subject.ErasedNames{}}
	for _, page := range pages {
		merged.MemberOf = append(merged.MemberOf, page.MemberOf...)
		for hash, erased := range page.Names {
			merged.Names[hash] = mergeErased(merged.Names[hash], erased)
		}
		if _, known := merged.Names[page.Next]; !known && page.Next != "" { // it follows a full page, so it is cut off below
			merged.Names[page.Next] = subject.ErasedName{}
		}
	}
	if len(merged.Names) > keptPageSize {
		merged.Next = slices.Sorted(maps.Keys(merged.Names))[keptPageSize]
		maps.DeleteFunc(merged.Names, func(hash string, _ subject.ErasedName) bool { return hash >= merged.Next })
	}
	return merged
}

// keptPage is listKept for one set.
func (d droppedStore) keptPage(ctx context.Context, r droppedRequest) (page keptErasures, err error) {
	n := d.node
	for d.checkNoDroppedCopy(ctx, r, func(name string) bool { return name == r.Ref.Region }) != nil {
		if n.nudge(); env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil {
			return page, regioncall.Declined("still has the dropped region")
		}
	}
	page, prefix := keptErasures{Names: subject.ErasedNames{}}, dropNoteKey(r.Ref, erasedNote)
	if page.MemberOf, err = registry.KeySuffixes(n.db, string(dropNoteKey(r.Ref, memberNote))); err != nil {
		return page, err
	}
	it, err := n.db.Scan(dropNoteKey(r.Ref, erasedNote+r.FromHash), layout.End(prefix))
	if err != nil {
		return page, err
	}
	for err == nil && page.Next == "" && it.Next() {
		var note dropNote
		if hash := string(it.Key()[len(prefix):]); len(page.Names) == keptPageSize {
			page.Next = hash
		} else if err = json.Unmarshal(it.Value(), &note); err == nil {
			page.Names[hash] = note.ErasedName
		}
	}
	return page, errors.Join(err, it.Close())
}

// fetchKept returns all pages of one location.
func (c regionChange) fetchKept(ctx context.Context, location string) (all keptErasures, err error) {
	for more := true; more; more = err == nil && all.Next != "" {
		c.FromHash, all.Next = all.Next, ""
		err = c.ask(ctx, location, methodKeptErasures, &all) // decoding adds to the map
	}
	return all, err
}

// inheritErasures collects the erasures of the dropped regions with this name. One of the last members suffices, because an erasure with
// a complete receipt has reached all.
func (c regionChange) inheritErasures(ctx context.Context) (subject.ErasedNames, error) {
	if !c.KeepErasures {
		return nil, nil
	}
	n := c.node
	old, dropped, err := n.regions.drops(c.ref)
	if err != nil || len(dropped) == 0 || old.Lives() {
		return nil, err
	}
	parent, err := n.find(c.ref.Tenant, c.ref.Fabric)
	if err != nil {
		return nil, err
	}
	wasListed := func(name string) bool { return old.Locations[name] || len(old.Locations) == 0 } // a failed creation empties the list
	locations := slices.DeleteFunc(directory.NamesOfMembers(parent.fabric.Status().Members.Remaining()), func(name string) bool {
		return !wasListed(name) && name != n.cfg.Location.Name && !(regionCall{node: n}).IsUp(name)
	})
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())/3)
	defer cancel()
	lists, errs := regionfeed.Each(locations, func(name string) (keptErasures, error) { return c.fetchKept(ctx, name) })
	last := old.CreationIDs(slices.DeleteFunc(dropped, func(o clock.Origin) bool { return !old.MayBeLastFounder(o) }))
	names, missing, hasLastMember := subject.ErasedNames{}, slices.Clone(last), false
	var silent []string
	for i, name := range locations {
		for hash, erased := range lists[i].Names {
			if !names[hash].Unfinished { // a list that says otherwise may be from an earlier drop
				names[hash] = erased
			}
		}
		if errs[i] == nil {
			wasMember := func(id string) bool { return slices.Contains(lists[i].MemberOf, id) }
			missing = slices.DeleteFunc(missing, wasMember)
			hasLastMember = hasLastMember || wasListed(name) && slices.ContainsFunc(last, wasMember)
		} else if wasListed(name) {
			silent = append(silent, name)
		}
	}
	if hasLastMember && len(missing) == 0 {
		return names, nil
	} else if len(silent) == 0 {
		return nil, api.Fail(api.BadParameter, "region %q was not created: no location has kept the erasures of the dropped region", c.ref.Region).
			WithHelp("Its members have left the fabric, or ran an older version. Leave out keepErasures.")
	}
	return nil, api.Fail(api.RegionUnreachable, "region %q was not created: the erasures of the dropped region are at %s, which does not answer", c.ref.Region, strings.Join(silent, ", ")).
		WithHelp("Repeat the request when one former member is back, or leave out keepErasures.")
}
