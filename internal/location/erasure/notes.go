package erasure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
)

// A region that is dropped and created again can keep its erased names closed. A hash can confirm a guess, so outsiders must not store
// it. Each former member therefore keeps the hashes for as long as it holds the parent, and the next founder fetches them:
//
//	'n' 'e' TENANT 0 FABRIC 0 REGION 0 'h' HASH   an erased name
//	                                   'l' HASH   a name that has moved, with its links
//	                                   'm' ID     this location had a copy when that creation of the region was dropped
//	                                   'v'        the purge of the parent; see dropped.go
//	                                   'q'        the time up to which that purge deletes global requests
//	'n' 'e' TENANT 0 FABRIC 0 0 'p'               the creation of the parent; see SetNotes.Expire
//
// Each value is a DropNote.
const (
	DropNoteSpace = "ne"

	ParentNote   = "p"
	erasedNote   = "h"
	movesNote    = "l"
	memberNote   = "m"
	viewsNote    = "v"
	requestsNote = "q"
)

type DropNote struct {
	subject.ErasedName
	subject.Moves
	Purged string `json:"purged,omitempty"` // the drops that this location's purge has covered

	ParentID string         `json:"parentID,omitempty"`
	Founders []clock.Origin `json:"founders,omitempty"` // of the parent
}

func DropNotesOf(parent call.Ref) []byte {
	return []byte(DropNoteSpace + parent.Tenant + "\x00" + parent.Fabric + "\x00")
}

func DropNoteKey(ref call.Ref, note string) []byte {
	return append(DropNotesOf(ref), ref.Region+"\x00"+note...)
}

func ReadDropNote(r registry.Registry, key []byte) (note DropNote, found bool, err error) {
	data, found, err := r.DB.Get(key)
	if err == nil && found {
		err = json.Unmarshal(data, &note)
	}
	return note, found, err
}

func DeleteDropNotes(r registry.Registry, parent call.Ref) error {
	batch := r.DB.NewBatch()
	batch.DeleteRange(DropNotesOf(parent), layout.End(DropNotesOf(parent)))
	return r.Apply(batch)
}

// KeepErasures runs before a copy is deleted. It saves the erasures and moves of a dropped region, and deletes them with the parent.
func (s *Service) KeepErasures(h local.Copy) error {
	ref := h.Named().Ref()
	if ref.Region == "" {
		if notes, err := registry.KeySuffixes(s.Registry.DB, string(DropNotesOf(ref))); err != nil || len(notes) == 0 {
			return err
		}
		return DeleteDropNotes(s.Registry, ref)
	}
	old, dropped, err := s.Directory().Drops(ref)
	parent := registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}
	hasParent := s.ByName(parent) != nil || s.Sets.Holds(parent) // a passive copy may go before its last region
	if err = cmp.Or(err, s.SetNotes.Expire()); err != nil || !hasParent || len(dropped) == 0 || !h.HoldsAll() || !directory.FoundedBy(dropped, h.Fabric()) {
		return err
	}
	names, err := subject.ErasedIn(h.Fabric(), s.Env.Clock.WallMs())
	if err != nil {
		return err
	}
	defer s.SetNotes.Changed()
	notes := map[string]DropNote{}
	for hash, erased := range names {
		notes[erasedNote+hash] = DropNote{ErasedName: erased}
	}
	if err := subject.EachMoved(h.Fabric(), s.Env.Clock.WallMs(), func(hash string, m subject.Moves) { notes[movesNote+hash] = DropNote{Moves: m} }); err != nil {
		return err
	}
	for page := range slices.Chunk(slices.Collect(maps.Keys(notes)), KeptPageSize) {
		batch := s.Registry.DB.NewBatch()
		for _, name := range page {
			data, _ := json.Marshal(notes[name]) // it always encodes
			batch.Set(DropNoteKey(ref, name), data)
		}
		if err := s.Registry.Apply(batch); err != nil {
			return err
		}
	}
	for _, id := range old.CreationIDs(slices.DeleteFunc(dropped, func(o clock.Origin) bool { return !directory.FoundedBy([]clock.Origin{o}, h.Fabric()) })) {
		err = errors.Join(err, s.Registry.Put(DropNoteKey(ref, memberNote+id), DropNote{}))
	}
	return errors.Join(err, s.SetNotes.Expire())
}

// keptMoves returns what this location knows of a name from a dropped region of the parent, if anything.
func keptMoves(r registry.Registry, parent call.Ref, name subject.Link) ([]subject.Moves, error) {
	parent.Region = name.Region
	note, found, err := ReadDropNote(r, DropNoteKey(parent, movesNote+name.Record))
	if !found {
		return nil, err
	}
	return []subject.Moves{note.Moves}, err
}

const KeptPageSize = 10_000

// KeptErasures is a page of the erasures of a dropped region.
type KeptErasures struct {
	Names    subject.ErasedNames `json:"names"`
	MemberOf []string            `json:"memberOf"`       // the ids of the creations whose erasures it has
	Next     string              `json:"next,omitempty"` // the first hash of the next page
}

// ListKept returns a page of the erasures that this location has kept, once it has deleted its copy.
func (s *Service) ListKept(ctx context.Context, ref call.Ref, fromHash string) (KeptErasures, error) {
	pages, err := s.SetNotes.Kept(ctx, DroppedRequest{Ref: ref, System: s.Regions.Seen(), FromHash: fromHash})
	return mergeKept(pages), err
}

func MergeErased(a, b subject.ErasedName) subject.ErasedName {
	return subject.ErasedName{ClosedMs: max(a.ClosedMs, b.ClosedMs), Unfinished: a.Unfinished || b.Unfinished}
}

// mergeKept returns the first page of the union of pages that begin at the same hash.
func mergeKept(pages []KeptErasures) KeptErasures {
	merged := KeptErasures{Names: subject.ErasedNames{}}
	for _, page := range pages {
		merged.MemberOf = append(merged.MemberOf, page.MemberOf...)
		for hash, erased := range page.Names {
			merged.Names[hash] = MergeErased(merged.Names[hash], erased)
		}
		if _, known := merged.Names[page.Next]; !known && page.Next != "" { // it follows a full page, so it is cut off below
			merged.Names[page.Next] = subject.ErasedName{}
		}
	}
	if len(merged.Names) > KeptPageSize {
		merged.Next = slices.Sorted(maps.Keys(merged.Names))[KeptPageSize]
		maps.DeleteFunc(merged.Names, func(hash string, _ subject.ErasedName) bool { return hash >= merged.Next })
	}
	return merged
}

// KeptPage is ListKept for one set.
func (s *Service) KeptPage(ctx context.Context, r DroppedRequest) (page KeptErasures, err error) {
	for s.checkNoDroppedCopy(ctx, r, func(name string) bool { return name == r.Ref.Region }) != nil {
		if s.Reconcile(); env.Sleep(ctx, s.Env.Clock, directory.CopyPollInterval) != nil {
			return page, call.Declined("still has the dropped region")
		}
	}
	page, prefix := KeptErasures{Names: subject.ErasedNames{}}, DropNoteKey(r.Ref, erasedNote)
	if page.MemberOf, err = registry.KeySuffixes(s.Registry.DB, string(DropNoteKey(r.Ref, memberNote))); err != nil {
		return page, err
	}
	it, err := s.Registry.DB.Scan(DropNoteKey(r.Ref, erasedNote+r.FromHash), layout.End(prefix))
	if err != nil {
		return page, err
	}
	for err == nil && page.Next == "" && it.Next() {
		var note DropNote
		if hash := string(it.Key()[len(prefix):]); len(page.Names) == KeptPageSize {
			page.Next = hash
		} else if err = json.Unmarshal(it.Value(), &note); err == nil {
			page.Names[hash] = note.ErasedName
		}
	}
	return page, errors.Join(err, it.Close())
}

// fetchKept returns all pages of one location.
func (s *Service) fetchKept(ctx context.Context, ref call.Ref, location string) (all KeptErasures, _ error) {
	all.Names = subject.ErasedNames{}
	for more := true; more; more = all.Next != "" {
		page, err := s.Leaders.ListKept(ctx, location, ref, all.Next)
		if err != nil {
			return all, err
		}
		maps.Copy(all.Names, page.Names)
		all.MemberOf, all.Next = page.MemberOf, page.Next
	}
	return all, nil
}

// Inherit collects the erasures of the dropped regions with this name. One of the last members suffices, because an erasure with
// a complete receipt has reached all.
func (s *Service) Inherit(ctx context.Context, ref call.Ref) (subject.ErasedNames, error) {
	old, dropped, err := s.Directory().Drops(ref)
	if err != nil || len(dropped) == 0 || old.Lives() {
		return nil, err
	}
	parent, err := s.Find(ref.Tenant, ref.Fabric)
	if err != nil {
		return nil, err
	}
	wasListed := func(name string) bool { return old.Locations[name] || len(old.Locations) == 0 } // a failed creation empties the list
	locations := slices.DeleteFunc(directory.NamesOfMembers(parent.Fabric().Status().Members.Remaining()), func(name string) bool {
		return !wasListed(name) && name != s.Name && !s.Leaders.IsUp(name)
	})
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, env.RealClock())/3)
	defer cancel()
	lists, errs := regionfeed.Each(locations, func(name string) (KeptErasures, error) { return s.fetchKept(ctx, ref, name) })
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
		return nil, errcode.Fail(errcode.BadParameter, "region %q was not created: no location has kept the erasures of the dropped region", ref.Region).
			WithHelp("Its members have left the fabric, or ran an older version. Leave out keepErasures.")
	}
	return nil, errcode.Fail(errcode.RegionUnreachable, "region %q was not created: the erasures of the dropped region are at %s, which does not answer", ref.Region, strings.Join(silent, ", ")).
		WithHelp("Repeat the request when one former member is back, or leave out keepErasures.")
}
