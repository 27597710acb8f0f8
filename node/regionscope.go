package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// A fabric "shop" can keep its European rows in a region "eu": a child fabric that only some locations store. The region takes its
// schema from its parent, so a machine that opens the region needs the parent too. This file keeps the two connected.
//
// That takes work in a location with several machines. One of them leads, and the others are followers. Each fabric is run by one
// machine, and the others can open a read-only replica of it ("follow" it). A region and its parent may run on different machines,
// and the parent is closed and reopened whenever it moves.

// parentLink points from a region to its parent's open instance (*hosted) on this machine. Reopening replaces that instance, so the
// link looks it up on demand.
type parentLink struct {
	directory *regionDirectory
	openedAt  time.Duration          // monotonic, when the region was opened
	region    atomic.Pointer[hosted] // nil until its fabric is open
	last      atomic.Pointer[hosted] // the parent as last resolved
	copier    *regionschema.Copier
}

// scope links a region to its parent, and returns the region's name and that link for fabric.Config. Other fabrics get the zero Scope.
func (d *regionDirectory) scope(h *hosted) fabric.Scope {
	name := h.reg.Ref().Region
	if name == "" {
		return fabric.Scope{}
	}
	h.parent = &parentLink{directory: d, openedAt: d.node.env.Clock.Monotonic()}
	scope := fabric.Scope{Region: name, Parent: h.parent.fabric}
	if _, isShard := region.CutShard(name); isShard {
		parent := h.reg.Ref()
		parent.Region = ""
		delay, _ := d.shardDelays.LoadOrStore(parent, new(fabric.GroupDelay))
		scope.Delay = delay.(*fabric.GroupDelay)
	}
	return scope
}

// fabric returns the parent, or an empty stand-in while this machine does not have it.
func (p *parentLink) fabric() *fabric.Fabric {
	if h := p.resolve(); h != nil {
		return h.fabric
	}
	return p.directory.absent()
}

// resolve returns the parent, which may be closed, or nil if this machine has never opened it. A dropped region is never linked
// to a new fabric that reuses the parent's name, because the region would copy its schema into that fabric.
func (p *parentLink) resolve() *hosted {
	last, child := p.last.Load(), p.region.Load()
	if child == nil || last != nil && last.lasts.Err() == nil { // the region is not open yet, or the cached parent is still open
		return last
	}
	name := registry.FabricName{Tenant: child.reg.Tenant, Name: child.reg.Name}
	// Read the entries of the region and its parent straight from the stored directory of all fabrics, because its cache is rebuilt
	// after each new region.
	latest, err := p.directory.reader().LatestOf(name)
	if err != nil {
		return last
	}
	// A fabric that is dropped and created again can have the same ID, so also compare the replicas that created it (founders).
	entry := latest[name]
	regionDropped := !entry.Lives() || entry.ID != child.reg.ID || !directory.FoundedBy(entry.LiveFounders(), child.fabric)
	if regionDropped {
		return last
	}
	// Switch to the parent that the directory names, once a complete copy of it is open on this machine.
	parent := p.directory.parentIn(latest, child.reg.Ref())
	h := p.directory.node.fabricByID(parent.ID)
	if !isUsableCopy(parent.LiveFounders(), h) {
		return last
	}
	p.last.Store(h)
	return h
}

// await returns when this machine has the parent. p is nil for a fabric that is not a region.
func (p *parentLink) await(ctx context.Context) error {
	for pause := time.Millisecond; p != nil && p.resolve() == nil; pause = min(2*pause, time.Second) {
		if err := env.Sleep(ctx, p.directory.node.env.Clock, pause); err != nil {
			return err
		}
	}
	return nil
}

// isReadableByFollowers reports, on the leader, whether followers can read the parent: this location must have finished joining it
// and copying its data. l is the region's directory entry.
func (p *parentLink) isReadableByFollowers(l listing.Listing) bool {
	h := p.resolve()
	return h != nil && p.directory.hasParent(l) && !h.registered.Load().Joining && !h.isCopying()
}

// start copies schema changes between the region and its parent until the region is closed. It does so even if another machine
// runs the region, because this one may run the parent.
func (p *parentLink) start(h *hosted) {
	n := p.directory.node
	p.copier = regionschema.New(h.fabric, n.env.Clock)
	p.copier.SendToParent = p.sendDefinitions
	p.region.Store(h)
	n.go_(func(context.Context) {
		p.copier.Run(h.lasts, func(err error) {
			n.log.Warn("a region and its parent have different definitions; the location tries again", "fabric", h.reg.ID, "error", err)
		})
	})
}

// emptyFabric returns the stand-in for a missing parent: a closed fabric without data or locations.
func emptyFabric(e env.Env) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{DB: memory.New(memory.Options{}), Env: e, Options: fabric.Options{Number: 1}})
	if err == nil {
		err = f.Close()
	}
	invariant.Check(err == nil, "an empty fabric in memory: %v", err)
	return f
}

// reopenParents gives the regions that run here their parent back after the owner has replaced its passive copy. No request does that,
// because those regions are open already.
func (f *followerFabrics) reopenParents(context.Context) {
	if len(f.node.regions.setCatalog().Sets) < 2 || f.reopening.Swap(true) {
		return
	}
	defer f.reopening.Store(false)
	for _, h := range f.node.all() {
		if h.parent == nil || h.remote != nil {
			continue
		}
		if parent := h.parent.resolve(); parent != nil && (parent.lasts.Err() != nil || !parent.fabric.Here()) {
			f.confirmedAt.Delete(parent.reg.Route())
			f.ensureReadable(parent.reg.Route())
		}
	}
}

// parentReadable opens the parent of a region on a follower, and reports whether it can be read. It returns true for fabrics that
// are not regions.
func (f *followerFabrics) parentReadable(name machineroute.Fabric) bool {
	ref := registry.RefOf(name.Tenant, name.Name)
	return ref.Region == "" || f.ensureReadable(machineroute.Fabric{Tenant: ref.Tenant, Name: ref.Fabric})
}

// tryFollow opens a read-only replica of a fabric, but stops waiting when ctx ends. That avoids a deadlock: opening needs f.mu,
// which f.release holds while it waits for a fabric's background services to stop, and the caller may be one of them.
func (f *followerFabrics) tryFollow(ctx context.Context, name machineroute.Fabric) {
	done := make(chan struct{})
	go func() { // it ends with the connection to the leader
		defer close(done)
		f.ensureReadable(name)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// isParent reports whether a fabric may have regions. A move of a parent does not hold back the requests of its regions, although they read
// it. So each machine keeps it readable throughout.
func (h *hosted) isParent() bool {
	regions, err := h.node.regions.List(h.reg.Tenant, h.reg.Name)
	return err != nil || len(regions) > 0
}

// retireReplica closes a read replica that a move is about to replace. It stays registered until then, so that the fabric never appears to
// be missing. The replica of a parent stays open for the requests that find it in the meantime.
func (h *hosted) retireReplica() error {
	n := h.node
	h.end()
	if !h.isParent() || n.ctx.Err() != nil {
		return h.fabric.Close()
	}
	n.go_(func(ctx context.Context) {
		for replaced := false; !replaced && ctx.Err() == nil; {
			replaced = n.fabricByID(h.reg.ID) != h
			_ = env.Sleep(ctx, n.env.Clock, drainTimeout) // a shutdown closes it early
		}
		_ = h.fabric.Close() // it was only read
	})
	return nil
}

// closeReleased closes a fabric that this machine has stopped running. A parent gets a read replica first. The caller holds f.mu, and then
// closes the fabric's store.
func (f *followerFabrics) closeReleased(h *hosted) error {
	n := f.node
	if !h.isParent() {
		f.confirmedAt.Delete(h.reg.Route())
		return h.close()
	}
	_, err := new(remoteRunner).follow(n, *h.registered.Load(), fabric.Config{Feature: f.planetLevel.Load})
	err = errors.Join(err, h.close())
	ctx, cancel := context.WithTimeout(n.ctx, drainTimeout)
	defer cancel()
	n.routes.AwaitRegions(ctx, h.reg.Route()) // their snapshots of the parent end with its store
	return err
}
