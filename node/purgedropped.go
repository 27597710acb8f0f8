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
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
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
	locations := namesOfMembers(members.Remaining())
	if len(locations) == 0 {
		return regioncall.Declined("has no copy of the fabric yet")
	}
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())*3/4) // leaves time for the reply
	defer cancel()
	replies, errs := regionfeed.Each(locations, func(name string) (reply subject.Unconfirmed, err error) {
		err = c.ask(ctx, name, methodConfirmDrops, &reply)
		return reply, err
	})
	former := subject.Unconfirmed{Locations: slices.DeleteFunc(namesOfMembers(members.Members()), func(name string) bool { return slices.Contains(locations, name) })}
	var waiting []string
	for i, name := range locations {
		if errs[i] != nil {
			waiting = append(waiting, name)
		}
		former.Moves = append(former.Moves, replies[i].Moves...)
		for _, removed := range replies[i].Machines {
			former.Machines = append(former.Machines, name+"/"+removed)
		}
	}
	if len(waiting) > 0 {
		return api.Fail(api.RegionUnreachable, "waiting for %s to confirm the purge of dropped regions", strings.Join(waiting, ", "))
	}
	*c.reply = former
	return nil
}

func namesOfMembers(members []member.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// confirmDrops declines until this location has purged what the dropped regions of the parent have left, and starts those purges. It
// replies with the location's former machines, and the moves that it has kept.
func (c regionChange) confirmDrops(context.Context) error {
	n := c.node
	if err := c.checkNoDroppedCopy(func(string) bool { return true }); err != nil {
		return err
	}
	departed, err := keySuffixes(n.db, departedPrefix) // second, because a copy is listed as departed before it leaves the registry
	if err != nil {
		return err
	}
	done, files := len(departed) == 0, newFilePurger(n.db, n.cfg.Data, &n.shared, n.log)
	for _, name := range n.regions.catalog().dropped[fabricName{c.ref.Tenant, c.ref.Fabric}] {
		p := dropPurger{node: n, files: files, ref: regional.Ref{Tenant: c.ref.Tenant, Fabric: c.ref.Fabric, Region: name}, erasure: c.Erasure}
		purged, err := p.start()
		if err != nil {
			return err
		}
		done = done && purged
	}
	if !done {
		return regioncall.Declined("is purging its files")
	}
	var reply subject.Unconfirmed
	if reply.Machines, err = files.removedMachines(); err == nil {
		reply.Moves, err = n.registry.keptMoves(c.ref, c.Erasure.Last)
	}
	*c.reply = reply
	return err
}

// checkNoDroppedCopy declines while this location has a copy of a dropped region of the parent with a matching name.
func (c regionChange) checkNoDroppedCopy(matches func(regionName string) bool) error {
	n := c.node
	if err := n.regions.AwaitCreations(n.ctx, c.system().Seen()); err != nil { // updates the catalog
		return err
	}
	catalog := n.regions.catalog()
	copies, err := n.registry.fabrics()
	if err := cmp.Or(catalog.clientError(c.ref.Tenant), err); err != nil {
		return err
	}
	parent := fabricName{c.ref.Tenant, c.ref.Fabric}
	for _, reg := range copies {
		ref := refOf(reg.Tenant, reg.Name)
		if (fabricName{ref.Tenant, ref.Fabric}) != parent || !slices.Contains(catalog.dropped[parent], ref.Region) || !matches(ref.Region) {
			continue
		}
		if r, h := catalog.regions[ref], n.fabricByID(reg.ID); r == nil || h == nil || r.ID != reg.ID || !foundedBy(r.founders, h.fabric) {
			return regioncall.Declined("still has a dropped region")
		}
	}
	return nil
}

// dropPurger purges what one dropped region has left at this location besides its copy.
type dropPurger struct {
	node    *Node
	files   filePurger
	ref     regional.Ref
	erasure subject.DroppedErasure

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
	generations, err := keySuffixes(n.db, string(droppedKeys)+idPrefix) // those of which this location has had a copy
	done = p.once(viewsNote, p.purgeParent)
	for _, name := range p.erasure.Names {
		if name.Region != p.ref.Region {
			continue
		}
		purged, failure := p.filtersPurged(name.Record)
		if done, err = done && purged, cmp.Or(err, failure); len(generations) == 0 {
			continue
		}
		done = p.once(erasedNote+name.Record, func(ctx context.Context) (err error) {
			for _, generation := range generations {
				err = errors.Join(err, p.purgeSalvage(ctx, idPrefix+generation, name.Record))
			}
			return err
		}) && done
	}
	return done, err
}

// once reports whether the purge of a note has covered all drops. If not, it runs it in the background, because a compaction outlasts
// the request. After some failures it leaves the purge to the next request.
func (p dropPurger) once(name string, purge func(context.Context) error) bool {
	const maxAttempts = 8
	n, key := p.node, dropNoteKey(p.ref, name)
	note, _, _ := n.registry.dropNote(key) // an unreadable one is replaced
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
		for attempt := 1; err != nil && attempt < maxAttempts && env.Sleep(ctx, n.env.Clock, purgeRetry().Delay(attempt)) == nil; attempt++ {
			err = purge(ctx)
		}
		n.making.Lock() // no note may outlive the parent
		defer n.making.Unlock()
		if h := n.fabricByID(p.parent.reg.ID); err == nil && h != nil && h.reg.Number == p.parent.reg.Number {
			note.ClosedMs, note.Purged = cmp.Or(note.ClosedMs, n.env.Clock.WallMs()), p.drops
			err = n.registry.put(key, note)
		}
		if err != nil && ctx.Err() == nil {
			n.log.Info("the purge of a dropped region is waiting", "fabric", p.ref.FabricName(), "for", err)
		}
	})
	return false
}

// purgeParent purges what materialized and live queries have stored of the region. One pass serves all its subjects.
func (p dropPurger) purgeParent(ctx context.Context) error {
	call := func(r viewPurge) ([]byte, error) {
		r.Region, r.Files = p.ref.Region, true
		body, _ := json.Marshal(r) // it always encodes
		return p.node.regions.CallAt(ctx, p.node.cfg.Location.Name, regional.Ref{Tenant: p.ref.Tenant, Fabric: p.ref.Fabric}, purgeViewsMethod, body)
	}
	if matview.MayHaveCopied(p.parent.fabric, p.ref.Region) {
		var finished []string
		reply, err := call(viewPurge{Marks: []string{p.ref.Region + "/" + p.drops}, Now: p.erasure.Now})
		if err = cmp.Or(err, json.Unmarshal(reply, &finished)); len(finished) == 0 {
			return cmp.Or(err, errors.New("the history of global materialized queries to pass, and to reach all locations"))
		}
	}
	if _, isShard := region.CutShard(p.ref.Region); !isShard {
		return nil
	}
	_, err := call(viewPurge{Live: true}) // the list of readers was dropped with the shard
	return err
}

// purgeSalvage removes a subject from the salvage files of the region with an id, and purges the unsent transactions that these duplicate.
func (p dropPurger) purgeSalvage(ctx context.Context, id, hash string) error {
	if err := p.deleteUnsent(ctx, id); err != nil {
		return err
	}
	_, err := p.files.run(ctx, machine.PurgeRequest{Ranges: []pebble.Range{prefixRange(unsentPrefix(id))}, FabricID: id, Region: p.ref.Region, Subjects: []string{hash}})
	return err
}

// deleteUnsent deletes the transactions that no rejoin will commit. A region that was created again can have the same id, and keeps its own.
func (p dropPurger) deleteUnsent(ctx context.Context, id string) error {
	n, prefix := p.node, string(unsentPrefix(id))
	keys, err := keySuffixes(n.db, prefix)
	if err != nil || len(keys) == 0 {
		return err
	}
	var present []clock.Origin
	reply, err := n.regions.Call(ctx, p.ref, originsMethod, []byte(id))
	if err == nil {
		err = json.Unmarshal(reply, &present)
	}
	if err != nil && api.AsError(err).Code != api.RegionNotFound {
		return err
	}
	batch := n.db.NewBatch()
	for _, key := range keys {
		if !slices.ContainsFunc(present, func(o clock.Origin) bool { return strings.HasPrefix(prefix+key, string(unsentBy(id, o))) }) {
			batch.Delete([]byte(prefix + key))
		}
	}
	return n.registry.apply(batch)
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
