package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/replication"
)

// locationHost implements local.Host.
type locationHost struct{ node *Node }

func (l locationHost) ByID(id string) local.Copy { return l.node.fabricByID(id).asCopy() }

func (l locationHost) ByName(name registry.FabricName) local.Copy { return l.node.named(name).asCopy() }

func (l locationHost) Find(tenant, name string) (local.Copy, error) {
	h, err := l.node.find(tenant, name)
	return h.asCopy(), err
}

func (l locationHost) Directory() directory.Reader { return l.node.regions.reader() }

func (l locationHost) Call(ctx context.Context, address, method string, body []byte) ([]byte, error) {
	return l.node.transport.Call(ctx, address, method, body)
}

func (l locationHost) Go(work func(context.Context)) { l.node.go_(work) }

func (l locationHost) Note(level local.Level, kind, tenant, format string, args ...any) {
	levels := [...]string{local.Info: api.EventInfo, local.Warn: api.EventWarn, local.Error: api.EventError}
	l.node.note(levels[level], kind, tenant, format, args...)
}

// useStore gives the location and its protocols their store.
func (n *Node) useStore(db *store) {
	n.db, n.registry = db, registry.New(db)
	n.local.Registry, n.local.Disk = n.registry, db.DB
	var m *machine.Machine
	if s := &n.shared; s.owned != nil {
		m = s.owned.Machine
	} else if s.follower != nil {
		m = s.follower.Machine
	}
	n.files = erasure.NewFiles(n.local, db.writable, m)
	n.erasure.Files = n.files
}

// openCopy implements local.Copy.
type openCopy struct{ hosted *hosted }

// asCopy returns nil for nil.
func (h *hosted) asCopy() local.Copy {
	if h == nil {
		return nil
	}
	return openCopy{h}
}

func (c openCopy) Named() registry.Named                { return c.hosted.reg }
func (c openCopy) Fabric() *fabric.Fabric               { return c.hosted.fabric }
func (c openCopy) Registration() *registry.Registration { return c.hosted.registered.Load() }
func (c openCopy) HoldsAll() bool                       { return c.hosted.holdsAll() }
func (c openCopy) Parent() local.Copy                   { return c.hosted.parent.resolve().asCopy() }
func (c openCopy) Views() *matview.Views                { return c.hosted.views.Load() }
func (c openCopy) HeardLevel() uint32                   { return c.hosted.heardLevel() }

// The following methods complete membership.Copy.

func (c openCopy) Titled() (text, tenant string)              { return c.hosted.titled() }
func (c openCopy) AwaitReady(ctx context.Context) error       { return c.hosted.awaitReady(ctx) }
func (c openCopy) SetRegistration(reg *registry.Registration) { c.hosted.registered.Store(reg) }
func (c openCopy) Heard() map[string]bool                     { return c.hosted.heard() }
func (c openCopy) StopReplication()                           { c.hosted.runner().Close() }
func (c openCopy) OnRejected(r replication.Rejected)          { c.hosted.rejected(r) }
func (c openCopy) MarkOldCopy()                               { c.hosted.markOldCopy() }
func (c openCopy) Drop()                                      { c.hosted.node.drop(c.hosted) }

func (c openCopy) Meet(locations ...string) {
	h := c.hosted
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range locations {
		h.known[name] = true
	}
}

func (c openCopy) Replicate(reg *registry.Registration, known []string) {
	h := c.hosted
	h.startForwarding()
	h.mu.Lock()
	h.registered.Store(reg)
	h.told = map[string]bool{}
	for _, name := range known {
		h.known[name] = true
	}
	h.drive()
	h.mu.Unlock()
	h.introduce()
}

func (c openCopy) PurgeMissedErasures() {
	if h := c.hosted; h.fabric.Scope.Region != "" {
		h.node.go_(func(context.Context) { h.purger.PurgeAfterRejoin(h.lasts) })
	} else {
		h.node.go_(func(context.Context) { h.purger.PurgeMissedConflicts(h.lasts) })
		h.startFilterCheck()
	}
}
