package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/regioncall"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A member that is cut off keeps a dropped region, and serves it. So the receipt of a subject that has lived in one needs a confirmation.
// The region's list of members was dropped with it, so every location of the parent confirms for all drops.

// surveyDrops fails unless confirmDrops succeeds at all locations of the parent. Each first catches up with the directory here.
func (c regionChange) surveyDrops(ctx context.Context) error {
	parent, err := c.node.find(c.ref.Tenant, c.ref.Fabric)
	if err != nil {
		return err
	}
	_, members := parent.fabric.Known()
	locations := directory.NamesOfMembers(members.Remaining())
	if len(locations) == 0 {
		return regioncall.Declined("has no copy of the fabric yet")
	}
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())*3/4) // leaves time for the reply
	defer cancel()
	replies, errs := regionfeed.Each(locations, func(name string) (reply subject.Unconfirmed, err error) {
		err = c.ask(ctx, name, methodConfirmDrops, &reply)
		return reply, err
	})
	former := subject.Unconfirmed{Locations: slices.DeleteFunc(directory.NamesOfMembers(members.Members()), func(name string) bool { return slices.Contains(locations, name) })}
	var waiting []string
	holdup := ""
	for i, name := range locations {
		if errs[i] != nil {
			waiting = append(waiting, name)
			if e := api.AsError(errs[i]); e.Code == api.Overloaded {
				holdup = ": " + e.Message
			}
		}
		former.Moves = append(former.Moves, replies[i].Moves...)
		for _, removed := range replies[i].Machines {
			former.Machines = append(former.Machines, name+"/"+removed)
		}
	}
	if len(waiting) > 0 {
		return api.Fail(api.RegionUnreachable, "waiting for %s to confirm the purge of dropped regions%s", strings.Join(waiting, ", "), holdup)
	}
	*c.reply = former
	return nil
}

// confirmDrops declines until this location has purged what the dropped regions of the parent have left, and starts those purges. It
// replies with the location's former machines, and the moves that it has kept.
func (c regionChange) confirmDrops(ctx context.Context) error {
	n := c.node
	sets, err := gatherFromSets(ctx, n, callDroppedRemains, c.droppedRequest(), droppedStore{n}.remains)
	if err != nil {
		return err
	}
	var reply subject.Unconfirmed
	var formerIDs []string
	done := true
	for _, set := range sets {
		done, formerIDs, reply.Moves = done && !set.Purging, append(formerIDs, set.FormerIDs...), append(reply.Moves, set.Moves...)
	}
	for _, name := range n.regions.catalog().dropped[registry.FabricName{Tenant: c.ref.Tenant, Name: c.ref.Fabric}] {
		p := dropPurger{node: n, formerIDs: formerIDs, ref: regional.Ref{Tenant: c.ref.Tenant, Fabric: c.ref.Fabric, Region: name}, erasure: c.Erasure}
		purged, err := p.start()
		if err != nil {
			return err
		}
		done = done && purged
	}
	if !done {
		return regioncall.Declined("is purging its files")
	}
	reply.Machines, err = setPurger{n}.removedMachines(ctx)
	*c.reply = reply
	return err
}

// droppedRemains is what one set has of the dropped regions of a parent, once their copies are deleted.
type droppedRemains struct {
	Purging   bool     // its files may still hold one
	FormerIDs []string // of the scopes that it has dropped or left
	Moves     []subject.Moves
}

func (d droppedStore) remains(ctx context.Context, r droppedRequest) (remains droppedRemains, err error) {
	n := d.node
	if err := d.checkNoDroppedCopy(ctx, r, func(string) bool { return true }); err != nil {
		return remains, err
	}
	departed, departedErr := registry.KeySuffixes(n.db, registry.DepartedPrefix) // second, because a copy is listed as departed before it leaves the registry
	remains.Purging = len(departed) > 0
	idPrefix := r.Ref.Tenant + ":" + r.Ref.Fabric
	suffixes, idsErr := registry.KeySuffixes(n.db, string(registry.DroppedKeys)+idPrefix)
	for _, suffix := range suffixes {
		remains.FormerIDs = append(remains.FormerIDs, idPrefix+suffix)
	}
	remains.Moves, err = keptMoves(n.registry, r.Ref, r.Last)
	return remains, cmp.Or(departedErr, idsErr, err)
}

// checkNoDroppedCopy declines while this set has a copy of a dropped region of the parent with a matching name.
func (d droppedStore) checkNoDroppedCopy(ctx context.Context, request droppedRequest, matches func(regionName string) bool) error {
	n := d.node
	if err := n.regions.AwaitCreations(ctx, request.System); err != nil { // updates the catalog
		return err
	}
	catalog := n.regions.catalog()
	copies, err := n.registry.Fabrics()
	if err := cmp.Or(catalog.clientError(request.Ref.Tenant), err, d.expire()); err != nil {
		return err
	}
	parent := registry.FabricName{Tenant: request.Ref.Tenant, Name: request.Ref.Fabric}
	for _, reg := range copies {
		ref := registry.RefOf(reg.Tenant, reg.Name)
		if (registry.FabricName{Tenant: ref.Tenant, Name: ref.Fabric}) != parent || !slices.Contains(catalog.dropped[parent], ref.Region) || !matches(ref.Region) {
			continue
		}
		if r, h := catalog.regions[ref], n.fabricByID(reg.ID); r == nil || h == nil || r.ID != reg.ID || !directory.FoundedBy(r.founders, h.fabric) {
			return regioncall.Declined("still has a dropped region")
		}
	}
	return nil
}

// dropPurger purges what one dropped region has left at this location besides its copy.
type dropPurger struct {
	node      *Node
	formerIDs []string // see droppedRemains
	ref       regional.Ref
	erasure   subject.DroppedErasure

	parent *hosted
	drops  string // changes with each drop of the region
}

// start starts the purges that are missing, and reports whether there are none.
func (p dropPurger) start() (done bool, err error) {
	n := p.node
	l, dropped, err := n.regions.drops(p.ref)
	if err != nil || len(dropped) == 0 && l.Generation() == 1 { // it belonged to an earlier fabric with the parent's name
		return err == nil, err
	}
	p.drops = fmt.Sprintf("%d.%d", l.Generation(), len(dropped))
	if p.parent, err = n.find(p.ref.Tenant, p.ref.Fabric); err != nil {
		return false, err
	}
	idPrefix := p.ref.Tenant + ":" + p.ref.FabricName() + ":"
	ids := slices.DeleteFunc(slices.Clone(p.formerIDs), func(id string) bool { return !strings.HasPrefix(id, idPrefix) })
	if l.AssignmentAt(n.cfg.Location.Name).Set != "" { // the set that has dropped it may be gone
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
	if note, _, _ := readDropNote(p.node.registry, dropNoteKey(p.ref, viewsNote)); note.Purged == p.drops { // an unreadable one is replaced
		return true, nil
	}
	switch reason, err := p.joinHoldup(); {
	case err != nil:
		return false, err
	case reason == "":
		return p.once(viewsNote, p.purgeParent), nil
	case slices.ContainsFunc(p.erasure.Names, func(name subject.Link) bool { return name.Region == p.ref.Region }):
		return false, api.Fail(api.Overloaded, "%s", reason)
	}
	return true, nil
}

// joinHoldup says which pipeline or stream of the parent may have values of the dropped shard, or returns "".
func (p dropPurger) joinHoldup() (string, error) {
	joins, err := pipelinerunner.JoinsOf(p.parent.fabric, p.ref.Region)
	if err != nil || !joins.InParent() {
		return "", err
	}
	goneMs, err := p.goneMs()
	if err != nil {
		return "", err
	}
	if !p.parent.fabric.AllUpgraded() {
		return "a pipeline may have joined the dropped shard " + p.ref.Region + ", and older versions do not purge that: finish the upgrade", nil
	}
	return joins.DroppedHoldup(p.parent.fabric, goneMs)
}

// once reports whether the purge of a note has covered all drops. If not, it runs it in the background, because a compaction outlasts
// the request. After some failures it leaves the purge to the next request.
func (p dropPurger) once(name string, purge func(context.Context) error) bool {
	const maxAttempts = 8
	n, key := p.node, dropNoteKey(p.ref, name)
	note, _, _ := readDropNote(n.registry, key) // an unreadable one is replaced
	if note.Purged == p.drops {
		return true
	}
	job := fmt.Sprint(string(key), p.erasure.Now)
	if _, running := n.regions.purging.LoadOrStore(job, true); running {
		return false
	}
	n.go_(func(ctx context.Context) {
		defer n.regions.purging.Delete(job)
		err := purge(ctx)
		for attempt := 1; err != nil && attempt < maxAttempts && env.Sleep(ctx, n.env.Clock, erasure.PurgeRetry().Delay(attempt)) == nil; attempt++ {
			err = purge(ctx)
		}
		n.making.Lock() // no note may outlive the parent
		defer n.making.Unlock()
		if h := n.fabricByID(p.parent.reg.ID); err == nil && h != nil && h.reg.Number == p.parent.reg.Number {
			note.ClosedMs, note.Purged = cmp.Or(note.ClosedMs, n.env.Clock.WallMs()), p.drops
			err = n.registry.Put(key, note)
			droppedStore{n}.notesChanged()
		}
		if err != nil && ctx.Err() == nil {
			n.log.Info("the purge of a dropped region is waiting", "fabric", p.ref.FabricName(), "for", err)
		}
	})
	return false
}

// purgeParent purges what materialized queries, live queries and requests have stored of the region. One pass serves all its subjects.
func (p dropPurger) purgeParent(ctx context.Context) error {
	call := func(r viewPurge) ([]byte, error) {
		r.Region, r.Files = p.ref.Region, true
		body, _ := json.Marshal(r) // it always encodes
		return p.node.regions.CallAt(ctx, p.node.cfg.Location.Name, regional.Ref{Tenant: p.ref.Tenant, Fabric: p.ref.Fabric}, purgeViewsMethod, body)
	}
	mark := p.ref.Region + "/" + p.drops
	reads, err := p.requestReads(mark)
	if err != nil {
		return err
	}
	joins, err := pipelinerunner.JoinsOf(p.parent.fabric, p.ref.Region)
	if err != nil {
		return err
	}
	if logged := reads != nil || joins.InParent(); logged || matview.MayHaveCopied(p.parent.fabric, p.ref.Region) {
		var finished []string
		reply, err := call(viewPurge{Marks: []string{mark}, Reads: reads, Logged: logged, Pipelines: joins.InParent(), Now: p.erasure.Now})
		if err = cmp.Or(err, json.Unmarshal(reply, &finished)); len(finished) == 0 {
			return cmp.Or(err, errors.New("the history of the global collections to pass, and to reach all locations"))
		}
	}
	if _, isShard := region.CutShard(p.ref.Region); !isShard {
		return nil
	}
	_, err = call(viewPurge{Live: true}) // the list of readers was dropped with the shard
	return err
}

// requestReads returns viewPurge.Reads, or nil if no function has queued a global request.
func (p dropPurger) requestReads(mark string) (map[string]int64, error) {
	if requests, err := outbox.FindGlobalRequests(p.parent.fabric); err != nil || len(requests.All) == 0 {
		return nil, err
	}
	goneMs, err := p.goneMs()
	return map[string]int64{mark: goneMs}, err
}

// goneMs returns the time of the first purge after the drop. It is stored, because a later one would keep renewing the waits.
func (p dropPurger) goneMs() (int64, error) {
	n, key := p.node, dropNoteKey(p.ref, requestsNote)
	n.making.Lock() // no note may outlive the parent
	defer n.making.Unlock()
	note, _, _ := readDropNote(n.registry, key) // an unreadable one is replaced
	if note.Purged == p.drops {
		return note.ClosedMs, nil
	}
	if n.fabricByID(p.parent.reg.ID) == nil {
		return 0, errNoParent
	}
	note.ClosedMs, note.Purged = n.env.Clock.WallMs(), p.drops
	return note.ClosedMs, n.registry.Put(key, note)
}

// purgeSalvage removes a subject from the salvage files of the region with an id, and purges the unsent transactions that these duplicate.
func (p dropPurger) purgeSalvage(ctx context.Context, id, hash string) error {
	n, r := p.node, salvagePurge{ID: id, Region: p.ref.Region, Hash: hash}
	unsent, _, err := registry.FirstUnsent(n.db, id)
	if r.DeleteUnsent = unsent != nil || n.sets.hasOthers(); err == nil && r.DeleteUnsent {
		var reply []byte
		reply, err = n.regions.Call(ctx, p.ref, originsMethod, []byte(id))
		err = cmp.Or(err, json.Unmarshal(reply, &r.Present))
	}
	if err != nil && api.AsError(err).Code != api.RegionNotFound {
		return err
	}
	_, err = gatherFromSets(ctx, n, callDroppedSalvage, r, droppedStore{n}.purgeSalvage)
	return err
}

type salvagePurge struct {
	ID, Region, Hash string
	DeleteUnsent     bool
	Present          []clock.Origin // the reply to originsMethod
}

func (d droppedStore) purgeSalvage(ctx context.Context, r salvagePurge) (any, error) {
	if err := d.deleteUnsent(r); err != nil {
		return nil, err
	}
	request := machine.PurgeRequest{Ranges: []pebble.Range{erasure.PrefixRange(registry.UnsentPrefix(r.ID))}, FabricID: r.ID, Region: r.Region, Subjects: []string{r.Hash}}
	_, err := setPurger(d).files().Run(ctx, request)
	return nil, err
}

// deleteUnsent deletes the transactions that no rejoin will commit. A region that was created again can have the same id, and keeps its own.
func (d droppedStore) deleteUnsent(r salvagePurge) error {
	n, prefix := d.node, string(registry.UnsentPrefix(r.ID))
	keys, err := registry.KeySuffixes(n.db, prefix)
	if err != nil || len(keys) == 0 || !r.DeleteUnsent {
		return err
	}
	batch := n.db.NewBatch()
	for _, key := range keys {
		if !slices.ContainsFunc(r.Present, func(o clock.Origin) bool { return strings.HasPrefix(prefix+key, string(registry.UnsentBy(r.ID, o))) }) {
			batch.Delete([]byte(prefix + key))
		}
	}
	return n.registry.Apply(batch)
}

// originsMethod takes an id. If the region has that, it replies with the replica IDs of its present and former members.
const originsMethod = "origins.1"

func (d *regionDirectory) serveOrigins(_ context.Context, in regional.Inbound) ([]byte, error) {
	r, err := d.find(in.Ref)
	if err != nil {
		return nil, err
	}
	var origins []clock.Origin
	if r.ID == string(in.Body) {
		for _, m := range in.Fabric.Status().Members.Members() {
			origins = append(origins, m.Origin)
		}
	}
	return json.Marshal(origins)
}
