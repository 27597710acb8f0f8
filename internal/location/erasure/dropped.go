package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A member that is cut off keeps a dropped region, and serves it. So the receipt of a subject that has lived in one needs a confirmation.
// The region's list of members was dropped with it, so every location of the parent confirms for all drops.

// SurveyDrops fails unless ConfirmDrops succeeds at all locations of the parent. Each first catches up with the directory here.
func (s *Service) SurveyDrops(ctx context.Context, ref call.Ref, e subject.DroppedErasure) (none subject.Unconfirmed, _ error) {
	parent, err := s.Find(ref.Tenant, ref.Fabric)
	if err != nil {
		return none, err
	}
	_, members := parent.Fabric().Known()
	locations := directory.NamesOfMembers(members.Remaining())
	if len(locations) == 0 {
		return none, call.Declined("has no copy of the fabric yet")
	}
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, env.RealClock())*3/4) // leaves time for the reply
	defer cancel()
	replies, errs := regionfeed.Each(locations, func(name string) (subject.Unconfirmed, error) {
		return s.Leaders.ConfirmDrops(ctx, name, ref, e)
	})
	former := subject.Unconfirmed{Locations: slices.DeleteFunc(directory.NamesOfMembers(members.Members()), func(name string) bool { return slices.Contains(locations, name) })}
	var waiting []string
	holdup := ""
	for i, name := range locations {
		if errs[i] != nil {
			waiting = append(waiting, name)
			if failure := errcode.From(errs[i]); failure.Code == errcode.Overloaded {
				holdup = ": " + failure.Message
			}
		}
		former.Moves = append(former.Moves, replies[i].Moves...)
		for _, removed := range replies[i].Machines {
			former.Machines = append(former.Machines, name+"/"+removed)
		}
	}
	if len(waiting) > 0 {
		return none, errcode.Fail(errcode.RegionUnreachable, "waiting for %s to confirm the purge of dropped regions%s", strings.Join(waiting, ", "), holdup)
	}
	return former, nil
}

// ConfirmDrops declines until this location has purged what the dropped regions of the parent have left, and starts those purges. It
// replies with the location's former machines, and the moves that it has kept.
func (s *Service) ConfirmDrops(ctx context.Context, ref call.Ref, e subject.DroppedErasure) (none subject.Unconfirmed, _ error) {
	sets, err := s.SetNotes.Remains(ctx, DroppedRequest{Ref: ref, System: s.Regions.Seen(), Last: e.Last})
	if err != nil {
		return none, err
	}
	var reply subject.Unconfirmed
	var formerIDs []string
	done := true
	for _, set := range sets {
		done, formerIDs, reply.Moves = done && !set.Purging, append(formerIDs, set.FormerIDs...), append(reply.Moves, set.Moves...)
	}
	for _, name := range s.Regions.Catalog().Dropped(ref.Tenant, ref.Fabric) {
		p := dropPurger{Service: s, formerIDs: formerIDs, ref: call.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric, Region: name}, erasure: e}
		purged, err := p.start()
		if err != nil {
			return none, err
		}
		done = done && purged
	}
	if !done {
		return none, call.Declined("is purging its files")
	}
	reply.Machines, err = s.Sets.RemovedMachines(ctx)
	return reply, err
}

// DroppedRemains is what one set has of the dropped regions of a parent, once their copies are deleted.
type DroppedRemains struct {
	Purging   bool     // its files may still hold one
	FormerIDs []string // of the scopes that it has dropped or left
	Moves     []subject.Moves
}

// Remains is the part of ConfirmDrops in one set.
func (s *Service) Remains(ctx context.Context, r DroppedRequest) (remains DroppedRemains, err error) {
	if err := s.checkNoDroppedCopy(ctx, r, func(string) bool { return true }); err != nil {
		return remains, err
	}
	departed, departedErr := registry.KeySuffixes(s.Registry.DB, registry.DepartedPrefix) // second, because a copy is listed as departed before it leaves the registry
	remains.Purging = len(departed) > 0
	idPrefix := r.Ref.Tenant + ":" + r.Ref.Fabric
	suffixes, idsErr := registry.KeySuffixes(s.Registry.DB, string(registry.DroppedKeys)+idPrefix)
	for _, suffix := range suffixes {
		remains.FormerIDs = append(remains.FormerIDs, idPrefix+suffix)
	}
	remains.Moves, err = keptMoves(s.Registry, r.Ref, r.Last)
	return remains, cmp.Or(departedErr, idsErr, err)
}

// checkNoDroppedCopy declines while this set has a copy of a dropped region of the parent with a matching name.
func (s *Service) checkNoDroppedCopy(ctx context.Context, request DroppedRequest, matches func(regionName string) bool) error {
	if err := s.Regions.AwaitCreations(ctx, request.System); err != nil { // updates the catalog
		return err
	}
	catalog := s.Regions.Catalog()
	copies, err := s.Registry.Fabrics()
	if err := cmp.Or(catalog.Err(request.Ref.Tenant), err, s.SetNotes.Expire()); err != nil {
		return err
	}
	parent := registry.FabricName{Tenant: request.Ref.Tenant, Name: request.Ref.Fabric}
	for _, reg := range copies {
		ref := registry.RefOf(reg.Tenant, reg.Name)
		if (registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}) != parent || !slices.Contains(catalog.Dropped(parent.Tenant, parent.Name), ref.Region) || !matches(ref.Region) {
			continue
		}
		r, listed := catalog.Region(ref)
		if h := s.ByID(reg.ID); !listed || h == nil || r.ID != reg.ID || !directory.FoundedBy(r.Founders, h.Fabric()) {
			return call.Declined("still has a dropped region")
		}
	}
	return nil
}

// dropPurger purges what one dropped region has left at this location besides its copy.
type dropPurger struct {
	*Service
	formerIDs []string // see DroppedRemains
	ref       call.Ref
	erasure   subject.DroppedErasure

	parent local.Copy
	drops  string // changes with each drop of the region
}

// start starts the purges that are missing, and reports whether there are none.
func (p dropPurger) start() (done bool, err error) {
	l, dropped, err := p.Directory().Drops(p.ref)
	if err != nil || len(dropped) == 0 && l.Generation() == 1 { // it belonged to an earlier fabric with the parent's name
		return err == nil, err
	}
	p.drops = fmt.Sprintf("%d.%d", l.Generation(), len(dropped))
	if p.parent, err = p.Find(p.ref.Tenant, p.ref.Fabric); err != nil {
		return false, err
	}
	idPrefix := p.ref.Tenant + ":" + p.ref.FabricName() + ":"
	ids := slices.DeleteFunc(slices.Clone(p.formerIDs), func(id string) bool { return !strings.HasPrefix(id, idPrefix) })
	if l.AssignmentAt(p.Name).Set != "" { // the set that has dropped it may be gone
		ids = append(ids, l.Key)
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	if done, err = p.startParent(); err != nil {
		return false, err
	}
	for _, name := range p.erasure.Names {
		if name.Region != p.ref.Region {
			continue
		}
		purged, failure := p.filtersPurged(name.Record)
		if done, err = done && purged, cmp.Or(err, failure); len(ids) == 0 {
			continue
		}
		done = p.once(erasedNote+name.Record, func(ctx context.Context) (err error) {
			for _, id := range ids {
				err = errors.Join(err, p.purgeSalvage(ctx, id, name.Record))
			}
			return err
		}) && done
	}
	return done, err
}

// startParent is start for purgeParent. That waits for the pipelines that have joined a shard, as it does for one that exists. The wait
// fails only the erasures with a name in that shard.
func (p dropPurger) startParent() (done bool, err error) {
	if note, _, _ := ReadDropNote(p.Registry, DropNoteKey(p.ref, viewsNote)); note.Purged == p.drops { // an unreadable one is replaced
		return true, nil
	}
	switch reason, err := p.joinHoldup(); {
	case err != nil:
		return false, err
	case reason == "":
		return p.once(viewsNote, p.purgeParent), nil
	case slices.ContainsFunc(p.erasure.Names, func(name subject.Link) bool { return name.Region == p.ref.Region }):
		return false, errcode.Fail(errcode.Overloaded, "%s", reason)
	}
	return true, nil
}

// joinHoldup says which pipeline or stream of the parent may have values of the dropped shard, or returns "".
func (p dropPurger) joinHoldup() (string, error) {
	joins, err := pipelinerunner.JoinsOf(p.parent.Fabric(), p.ref.Region)
	if err != nil || !joins.InParent() {
		return "", err
	}
	goneMs, err := p.goneMs()
	if err != nil {
		return "", err
	}
	if !p.parent.Fabric().AllUpgraded() {
		return "a pipeline may have joined the dropped shard " + p.ref.Region + ", and older versions do not purge that: finish the upgrade", nil
	}
	return joins.DroppedHoldup(p.parent.Fabric(), goneMs)
}

// once reports whether the purge of a note has covered all drops. If not, it runs it in the background, because a compaction outlasts
// the request. After some failures it leaves the purge to the next request.
func (p dropPurger) once(name string, purge func(context.Context) error) bool {
	const maxAttempts = 8
	key := DropNoteKey(p.ref, name)
	note, _, _ := ReadDropNote(p.Registry, key) // an unreadable one is replaced
	if note.Purged == p.drops {
		return true
	}
	job := fmt.Sprint(string(key), p.erasure.Now)
	if _, running := p.purging.LoadOrStore(job, true); running {
		return false
	}
	p.Go(func(ctx context.Context) {
		defer p.purging.Delete(job)
		err := purge(ctx)
		for attempt := 1; err != nil && attempt < maxAttempts && env.Sleep(ctx, p.Env.Clock, purgeRetry().Delay(attempt)) == nil; attempt++ {
			err = purge(ctx)
		}
		p.Making.Lock() // no note may outlive the parent
		defer p.Making.Unlock()
		if h := p.ByID(p.parent.Named().ID); err == nil && h != nil && h.Named().Number == p.parent.Named().Number {
			note.ClosedMs, note.Purged = cmp.Or(note.ClosedMs, p.Env.Clock.WallMs()), p.drops
			err = p.Registry.Put(key, note)
			p.SetNotes.Changed()
		}
		if err != nil && ctx.Err() == nil {
			p.Log.Info("the purge of a dropped region is waiting", "fabric", p.ref.FabricName(), "for", err)
		}
	})
	return false
}

// purgeParent purges what materialized queries, live queries and requests have stored of the region. One pass serves all its subjects.
func (p dropPurger) purgeParent(ctx context.Context) error {
	send := func(r viewPurge) (purgedMarks, error) {
		r.Region, r.Files = p.ref.Region, true
		return purgeViewsCall.SendAt(ctx, p.Regions, p.Name, parentOf(p.ref), r)
	}
	mark := p.ref.Region + "/" + p.drops
	reads, err := p.requestReads(mark)
	if err != nil {
		return err
	}
	joins, err := pipelinerunner.JoinsOf(p.parent.Fabric(), p.ref.Region)
	if err != nil {
		return err
	}
	if logged := reads != nil || joins.InParent(); logged || matview.MayHaveCopied(p.parent.Fabric(), p.ref.Region) {
		finished, err := send(viewPurge{Marks: []string{mark}, Reads: reads, Logged: logged, Pipelines: joins.InParent(), Now: p.erasure.Now})
		if len(finished.done) == 0 {
			return cmp.Or(err, errors.New("the history of the global collections to pass, and to reach all locations"))
		}
	}
	if _, isShard := region.CutShard(p.ref.Region); !isShard {
		return nil
	}
	_, err = send(viewPurge{Live: true}) // the list of readers was dropped with the shard
	return err
}

// requestReads returns viewPurge.Reads, or nil if no function has queued a global request.
func (p dropPurger) requestReads(mark string) (map[string]int64, error) {
	if requests, err := outbox.FindGlobalRequests(p.parent.Fabric()); err != nil || len(requests.All) == 0 {
		return nil, err
	}
	goneMs, err := p.goneMs()
	return map[string]int64{mark: goneMs}, err
}

// goneMs returns the time of the first purge after the drop. It is stored, because a later one would keep renewing the waits.
func (p dropPurger) goneMs() (int64, error) {
	key := DropNoteKey(p.ref, requestsNote)
	p.Making.Lock() // no note may outlive the parent
	defer p.Making.Unlock()
	note, _, _ := ReadDropNote(p.Registry, key) // an unreadable one is replaced
	if note.Purged == p.drops {
		return note.ClosedMs, nil
	}
	if p.ByID(p.parent.Named().ID) == nil {
		return 0, errNoParent
	}
	note.ClosedMs, note.Purged = p.Env.Clock.WallMs(), p.drops
	return note.ClosedMs, p.Registry.Put(key, note)
}

// purgeSalvage removes a subject from the salvage files of the region with an id, and purges the unsent transactions that these duplicate.
func (p dropPurger) purgeSalvage(ctx context.Context, id, hash string) error {
	r := SalvagePurge{ID: id, Region: p.ref.Region, Hash: hash}
	unsent, _, err := registry.FirstUnsent(p.Registry.DB, id)
	if r.DeleteUnsent = unsent != nil || p.Sets.HasOthers(); err == nil && r.DeleteUnsent {
		r.Present, err = originsCall.Send(ctx, p.Regions, p.ref, id)
	}
	if err != nil && errcode.From(err).Code != errcode.RegionNotFound {
		return err
	}
	return p.SetNotes.PurgeSalvage(ctx, r)
}

type SalvagePurge struct {
	ID, Region, Hash string
	DeleteUnsent     bool
	Present          []clock.Origin // the reply to originsCall
}

// PurgeSalvage is the part of a dropPurger in one set.
func (s *Service) PurgeSalvage(ctx context.Context, r SalvagePurge) (any, error) {
	if err := s.deleteUnsent(r); err != nil {
		return nil, err
	}
	request := machine.PurgeRequest{Ranges: []pebble.Range{PrefixRange(registry.UnsentPrefix(r.ID))}, FabricID: r.ID, Region: r.Region, Subjects: []string{r.Hash}}
	_, err := s.Files.Run(ctx, request)
	return nil, err
}

// deleteUnsent deletes the transactions that no rejoin will commit. A region that was created again can have the same id, and keeps its own.
func (s *Service) deleteUnsent(r SalvagePurge) error {
	prefix := string(registry.UnsentPrefix(r.ID))
	keys, err := registry.KeySuffixes(s.Registry.DB, prefix)
	if err != nil || len(keys) == 0 || !r.DeleteUnsent {
		return err
	}
	batch := s.Registry.DB.NewBatch()
	for _, key := range keys {
		if !slices.ContainsFunc(r.Present, func(o clock.Origin) bool { return strings.HasPrefix(prefix+key, string(registry.UnsentBy(r.ID, o))) }) {
			batch.Delete([]byte(prefix + key))
		}
	}
	return s.Registry.Apply(batch)
}

// originsCall takes an id. If the region has that, it replies with the replica IDs of its present and former members.
var originsCall = call.Call[string, []clock.Origin]{Method: "origins.1", From: call.AnyLocation, To: call.Region, Shows: region.NoData, Request: call.Text()}

func (s *Service) serveOrigins(_ context.Context, in call.Inbound, id string) ([]clock.Origin, error) {
	catalog := s.Regions.Catalog()
	r, listed := catalog.Region(in.Ref)
	if !listed {
		return nil, cmp.Or(catalog.Err(in.Tenant), regional.NotFoundError(in.Ref))
	}
	var origins []clock.Origin
	if r.ID == id {
		for _, m := range in.Fabric.Status().Members.Members() {
			origins = append(origins, m.Origin)
		}
	}
	return origins, nil
}

// DroppedRequest asks a set about the dropped regions of a parent.
type DroppedRequest struct {
	Ref      call.Ref
	System   clock.Vector // the directory that has the drop
	Last     subject.Link // see subject.DroppedErasure
	FromHash string
}
