package node

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Links are the emulated links, to be bent without waiting for the effect.
func (d *Dev) Links() *mesh.Links { return d.shared.links }

// Streams counts the streams of a location.
func (n *Node) Streams() (up int) {
	for _, p := range n.transport.Peers() {
		if p.State == "up" {
			up++
		}
	}
	return up
}

// Replan has a location look for its links just after members have changed, and when they have not for long. It tells whether the location then
// dials another one.
func (n *Node) Replan(location string) bool {
	for _, ago := range []time.Duration{0, time.Hour} {
		n.linkGrace.mu.Lock()
		n.linkGrace.members, n.linkGrace.changed = n.fabricByID(registry.SystemID).fabric.Status().Members, n.env.Clock.Monotonic()-ago
		n.linkGrace.mu.Unlock()
		n.introducePeers()
	}
	n.linkGrace.mu.Lock()
	defer n.linkGrace.mu.Unlock()
	return slices.ContainsFunc(n.linkGrace.asked, func(p mesh.Peer) bool { return p.Name == location })
}

// Reaches tells whether frames can be sent to another location.
func (n *Node) Reaches(location string) bool {
	return n.transport.Send(location, mesh.Frame{Fabric: "none", Class: mesh.Control}) == nil
}

// Rooms are the rooms of a fabric.
func (n *Node) Rooms(tenant, name string) *presence.Rooms {
	rooms, err := roomsOf(n)(tenant, name)
	if err != nil {
		panic(err)
	}
	return rooms
}

// Replication tells how a fabric's replication stands.
func (n *Node) Replication(tenant, name string) replication.Status {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	return h.runner().Status()
}

// Deafen makes a location lose what others say of one fabric, or ends that.
func (n *Node) Deafen(tenant, name string, deaf bool) {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	h.deaf.Store(deaf)
}

// Waits tells, for a fabric, why entries of other locations cannot be applied yet, by the location's name.
func (n *Node) Waits(tenant, name string) map[string]string {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	out := map[string]string{}
	for _, w := range h.runner().Status().Waits {
		m, _ := h.fabric.Status().Members.ByOrigin(w.Origin)
		out[m.Name] = w.Reason
	}
	return out
}

// Hold refuses writes until the function returned has run, as a start does while no other clock is known.
func (n *Node) Hold() (wait func(context.Context)) { return n.guard.hold() }

// LooksToForget tells whether a guard looks at the fabrics for clocks to forget, when it has heard one or none.
func LooksToForget(heard bool) (looks bool) {
	g := newGuard(env.Real().Clock, time.Minute, func() []*hosted { looks = true; return nil })
	if heard {
		g.heard("syd", 0, 0)
	}
	looks = false
	g.forget()
	return looks
}

// Hears says whether a location's clock is known here.
func (n *Node) Hears(location string) bool {
	n.guard.mu.Lock()
	defer n.guard.mu.Unlock()
	_, known := n.guard.clock.Offset(location)
	return known
}

// Reconcile compares what is here with the directory, once, and tells whether nothing was left to do.
func (n *Node) Reconcile() (settled bool) { return n.members.ReconcileOnce(n.ctx) }

// Changed counts the changes of fabrics here after which they are compared with the directory.
func (n *Node) Changed() uint64 { return n.changed.Load() }

// Measure keeps the figures of what happens while work runs.
func (n *Node) Measure(work func()) {
	before := n.meter.read()
	work()
	n.meter.record(before)
	n.usage.take()
}

// Compare looks at what is here and at the directory, as a round of reconciling begins; act goes on with the round.
func (n *Node) Compare() (act func()) {
	c, _ := n.members.Compare()
	return func() { c.Follow(n.ctx) }
}

// Numbers gives numbers to fabrics of a store.
func Numbers(db kv.DB) (next func() (uint32, error)) { return registry.New(db).NextNumber }

// Mix gives a fabric here the number of another one, as earlier versions could.
func (n *Node) Mix(tenant, name, other string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	o, err := n.find(tenant, other)
	if err != nil {
		return err
	}
	reg := *h.registered.Load()
	reg.Number = o.reg.Number
	return n.registry.Set(reg)
}

// Strand writes data of a fabric that is not registered, as is left when a location stops while it drops one.
func (n *Node) Strand(number uint32) error {
	batch := n.db.NewBatch()
	batch.Set(append(layout.Prefix(number), 'x'), []byte("left"))
	return n.registry.Apply(batch)
}

// AdoptLate acts as a round of reconciling that saw a fabric missing here just before it came, and was held up since. It tells
// whether the fabric was opened once more.
func (n *Node) AdoptLate(ctx context.Context, tenant, name string) (twice bool, err error) {
	h, err := n.find(tenant, name)
	if err != nil {
		return false, err
	}
	reg := *h.registered.Load()
	reg.Joining = true
	if err := n.registry.Set(reg); err != nil {
		return false, err
	}
	n.members.Adopt(n.ctx, mustRead(n.listings())[h.reg.ID])
	err = n.members.AwaitAdopted(ctx, h.reg.ID)
	return n.fabricByID(h.reg.ID) != h, err
}

// Crash takes a fabric down and opens it again from a registration that says that its data is yet to come, as when the
// location stopped between the last of the data and the note that it is here.
func (n *Node) Crash(tenant, name string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	// Reconciliation would find the closed fabric missing and open it too. After a real crash it starts only when all fabrics are open.
	if err := n.members.AwaitAdopted(n.ctx, h.reg.ID); err != nil {
		return err
	}
	_, allowJoin := n.HoldJoin(tenant, name)
	defer allowJoin()
	reg := *h.registered.Load()
	reg.Joining = true
	if err := errors.Join(h.close(), n.registry.Set(reg)); err != nil {
		return err
	}
	return n.resume(n.ctx, reg)
}

// AskOut asks for the end of this location's membership as a departure does, though the fabric's list names it.
func (n *Node) AskOut(ctx context.Context, tenant, name string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	h.membership.MarkHandedOver()
	return n.members.EndMembership(ctx, h.membership, n.cfg.Location.Name, 0)
}

// Replace replaces this location's incarnation in a fabric, as when it was evicted, and tells when that is over.
func (n *Node) Replace(tenant, name string) (over <-chan error) {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	ended := make(chan error, 1)
	n.go_(func(context.Context) {
		ended <- n.members.ReplaceNow(h.membership, replication.Rejected{Reason: replication.Evicted})
	})
	return ended
}

// LetIn finds a fabric here, and answers a location that asks to join it, by then.
func (n *Node) LetIn(tenant, name string) (answer func(context.Context, cluster.JoinRequest) ([]byte, error)) {
	h, err := n.find(tenant, name)
	if err != nil {
		panic(err)
	}
	return h.membership.LetIn
}

// Founding tells whether other locations may turn out to have created a fabric, too.
func (n *Node) Founding(tenant, name string) bool {
	h, err := n.find(tenant, name)
	return err == nil && h.registered.Load().Founding
}

// HoldJoin makes this location join a fabric no further than ask does, which loses the answer; end lets it go on.
func (n *Node) HoldJoin(tenant, name string) (ask func(context.Context) error, end func()) {
	id := listing.Key(tenant, name, 1)
	end = n.members.ReserveJoin(id)
	ask = func(ctx context.Context) error {
		regs, err := n.members.Register(nil, registry.Registration{ID: id, Tenant: tenant, Name: name})
		if err == nil {
			_, err = n.members.AskToJoin(ctx, regs[0])
		}
		return err
	}
	return ask, end
}

// Delist takes a location off a fabric's list and does nothing else.
func (n *Node) Delist(ctx context.Context, tenant, name, location string) error {
	h, err := n.find(tenant, name)
	if err != nil {
		return err
	}
	return n.members.Placement().Delist(ctx, mustRead(n.listings())[h.reg.ID], location)
}

// Answer answers a call as if another location had made it.
func (n *Node) Answer(ctx context.Context, from, method string, body []byte) ([]byte, error) {
	return n.answer(ctx, from, method, body)
}

// MeshCalls returns the calls that other locations can make.
func (n *Node) MeshCalls() []meshcall.Declaration { return n.meshCalls.Declarations() }

// Renew looks at the files of certificates, as the location does every few seconds.
func (n *Node) Renew() { n.renewal.Poll() }

// Access returns the users, keys and roles of the location.
func (n *Node) Access() *access.Access { return n.access }

// Owner returns a fabric as something to be demoted and promoted.
func (n *Node) Owner(tenant, name string) (interface {
	Promote()
	Demote()
}, error) {
	return n.find(tenant, name)
}

// Probe calls another location over the mesh.
func (n *Node) Probe(ctx context.Context, other *Node) error {
	_, err := n.transport.Call(ctx, other.cfg.Mesh.Advertise, membership.MethodProbe, []byte(other.cfg.Location.Name))
	return err
}

// ProbeFounder calls an address as a member calls a founder that is down.
func (n *Node) ProbeFounder(ctx context.Context, address, name string) error {
	_, err := n.transport.Call(ctx, address, membership.MethodProbe, []byte(name))
	return err
}

// WillRecords returns the records of MQTT wills that a fabric has at this location.
func (n *Node) WillRecords(name string) (records []fabric.RecordWrite, _ error) {
	f, err := n.Fabric("demo", name)
	if err != nil {
		return nil, err
	}
	return local.InView(f, func(v *fabric.View) ([]fabric.RecordWrite, error) {
		scanErr := f.Streams().EachRecordKey(v, "mqtt/v", "mqtt/y", func(key string) bool {
			var data []byte
			data, _, err = f.Streams().Record(v, key)
			records = append(records, fabric.RecordWrite{Key: key, Data: append([]byte{}, data...)})
			return err == nil
		})
		return records, errors.Join(err, scanErr)
	})
}

// FinishedFilterChecks counts the regions against which a fabric has checked its MQTT filters. It is 0 while a check runs.
func (n *Node) FinishedFilterChecks(name string) int {
	h, err := n.find("demo", name)
	count := 0
	read := func() {
		count, _ = local.InView(h.fabric, func(v *fabric.View) (int, error) {
			data, _, err := h.fabric.Streams().Record(v, erasure.FilterChecksKey)
			return bytes.Count(data, []byte(`"by":`)), err
		})
	}
	if err != nil || !h.filterCheck.WhileIdle(read) {
		return 0
	}
	return count
}

// ForgetFilterChecks deletes the record of those checks, which 0.4.0 does not have.
func (n *Node) ForgetFilterChecks(ctx context.Context, name string) error {
	f, err := n.Fabric("demo", name)
	if err == nil {
		_, err = f.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{{Key: erasure.FilterChecksKey}}})
	}
	return err
}
