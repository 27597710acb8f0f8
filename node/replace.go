package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/replication"
)

// replace goes on with a fabric whose incarnation here must not go on: what only this location has is written to a
// file, then the location joins again as a new incarnation. It returns at once.
func (n *Node) replace(h *hosted, r replication.Rejected) {
	n.go_(func(context.Context) {
		if err := n.replaceNow(h, r); err != nil && h.lasts.Err() == nil {
			n.log.Error("the location could not rejoin", "fabric", h.reg.ID, "error", err)
			h.fabric.RefuseWrites(fabric.RejectedGate, fmt.Sprintf("this incarnation must not go on (%s), and rejoining failed; the log of this location says why", r.Text))
			if h.mayShowErasedData(r) {
				h.markOldCopy()
			}
		}
	})
}

// mayShowErasedData reports whether a rejected copy is older than what the other members know, and an erasure could have changed it since.
func (h *hosted) mayShowErasedData(r replication.Rejected) bool {
	isOld := r.Reason == replication.Behind || r.Reason == replication.Forked
	return isOld && h.fabric.Here() && (h.parent != nil || h.fabric.Schema().HasPlaced())
}

// oldCopyText says why a fabric with registration.OldCopy refuses reads and writes.
const oldCopyText = "this location has an old copy of it, which may have data of subjects that were erased since, and could not rejoin; " +
	"use another location, and follow the advice in the log of this one, or pass its data folder to `selvedge restore`"

func oldCopyError(name string) error {
	return api.Fail(api.ReadOnly, "fabric %q does not serve here: %s", name, oldCopyText)
}

// systemDataCheck returns api.Config.CheckSystemData.
func systemDataCheck(n *Node) func(tenant string) error {
	return func(tenant string) error {
		if h := n.named(registry.FabricName{Tenant: tenant, Name: registry.SystemID}); h != nil && h.isOldCopy() {
			return oldCopyError(registry.SystemID)
		}
		return nil
	}
}

// markOldCopy ends the reads of the fabric here, and refuses new ones until it has another incarnation, also after a restart.
func (h *hosted) markOldCopy() {
	n, reg := h.node, *h.registered.Load()
	reg.OldCopy = h.fabric.Status().Self
	h.registered.Store(&reg)
	n.catalog.Add(1) // the other machines look the fabric up again
	n.oldCopies.Add(h.fabric, oldCopyError(reg.Name))
	n.log.Error("a fabric refuses reads: "+oldCopyText, "fabric", reg.ID)
	if err := n.registry.Set(reg); err != nil {
		n.log.Error("after a restart the old copy will serve until it reaches another member", "fabric", reg.ID, "error", err)
	}
}

// isOldCopy reports whether the fabric still has the data that markOldCopy has closed.
func (h *hosted) isOldCopy() bool {
	old := h.registered.Load().OldCopy
	return old != 0 && old == h.fabric.Status().Self
}

func (n *Node) replaceNow(h *hosted, r replication.Rejected) (err error) {
	ctx := h.lasts // what is dropped meanwhile is not joined again
	x := replacing{hosted: h, reg: *h.registered.Load()}
	run := cluster.Replace{Fabric: fabricView{h}, Reason: r.Reason, Planet: h.reg.ID == registry.SystemID, Listed: func() bool {
		listed, err := n.regions.reader().ListsLocation(h.reg, n.cfg.Location.Name)
		return listed && !n.sets.IsObsolete(h.asScope()) || err != nil // an unlisted fabric is deleted here
	}, Join: func() *cluster.Join {
		x.join = n.joinAs(x.reg)
		return x.join
	}}
	defer func() {
		if err != nil {
			h.rejoining.Store(false)
		}
		n.changed.Add(1)
	}()
	if _, err := n.local.Run(ctx, run.Next, x.do); err != nil || x.join == nil {
		return err
	}
	return x.while(ctx, x.rejoin)
}

// rejoin goes on as the incarnation that was let in.
func (x *replacing) rejoin() error {
	h := x.hosted
	known, err := h.node.admitted(&x.reg, x.join.Reply)
	if err != nil {
		return err
	}
	h.refuseUntilListed(x.reg.Directory)
	h.startForwarding()
	h.mu.Lock()
	h.departure.sent.Store(false) // that was the incarnation before
	h.registered.Store(&x.reg)
	h.told = map[string]bool{}
	for _, name := range known {
		h.known[name] = true
	}
	h.drive()
	h.mu.Unlock()
	h.introduce()
	return nil
}

// replacing is a fabric that gets another incarnation.
type replacing struct {
	*hosted
	reg  registry.Registration // of the next one
	join *cluster.Join
}

// while does a step unless the fabric was taken away from here: then what the step writes would be of a fabric that may be
// back under the same id, and its replication would speak for an incarnation that is gone.
func (x *replacing) while(ctx context.Context, step func() error) error {
	n := x.node
	n.making.Lock()
	defer n.making.Unlock()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("fabric %s has left this location: %w", x.hosted.reg.ID, err)
	}
	return step()
}

// do does what cluster.Replace wants done.
func (x *replacing) do(ctx context.Context, e cluster.Effect) error {
	n := x.node
	switch e.(type) {
	case cluster.Salvage:
		status := x.fabric.Status()
		return errors.Join(n.sets.SaveSets(x.hosted.asScope()), n.keepOwn(ctx, x.hosted, status.Stable.At(status.Self)))
	case cluster.Drop:
		x.join = nil
		n.drop(x.hosted)
		n.nudge()
	case cluster.Retire:
		return x.while(ctx, x.retire)
	case cluster.Out:
		x.fabric.RefuseWrites(fabric.RejectedGate, ErrEvicted.Error())
		n.isOut(x.hosted)
	case cluster.Empty:
		return x.while(ctx, x.empty)
	}
	return nil
}

// retire notes that this location has no identity in the fabric.
func (x *replacing) retire() error {
	n := x.node
	l, _, _ := n.regions.reader().Find(x.hosted.reg) // nothing would retry the rejoin, which also works without founders
	x.reg.Self, x.reg.Replaces, x.reg.Joining = 0, x.reg.Self, true
	x.reg.Nonce, x.reg.Peers = fmt.Sprintf("%016x", n.env.Rand.Uint64()), n.peers()
	x.reg.Founders = l.LiveFounders()
	asking := x.reg
	x.registered.Store(&asking)
	return n.registry.Set(x.reg)
}

// empty deletes the fabric's data here, which is to be copied anew.
func (x *replacing) empty() error {
	x.rejoining.Store(true)
	x.fabric.RefuseWrites("joining", "this location joins the fabric again, as a new incarnation")
	x.runner().Close()
	if err := x.node.sets.EndRedoLog(x.reg.Number); err != nil {
		return err
	}
	return x.fabric.Reset()
}

func (n *Node) reincarnate(ctx context.Context, reg registry.Registration) error {
	if err := n.elections.ApplyDeferred(ctx, reg); err != nil {
		return fmt.Errorf("apply the erasures of %s: %w", reg.ID, err)
	}
	reg.Erasures, reg.Backup, reg.Admitted = nil, nil, 0
	f, err := fabric.Open(fabric.Config{Name: reg.Name, Scope: n.regions.scope(newHosted(reg, nil)), DB: n.db, Env: n.env, Options: fabric.Options{Number: reg.Number}})
	if err != nil {
		return err
	}
	fresh, join, err := f.Reincarnate(ctx, n.memberChange(member.Join, 0, ""))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("a new incarnation in %s: %w", reg.ID, err)
	}
	reg.Self, reg.Join, reg.Restored, reg.Alone = fresh, cluster.Stamp{Time: join.Time, Origin: join.Origin}, false, false
	if err := n.registry.Set(reg); err != nil {
		return err
	}
	_, err = n.host(reg, false, nil)
	return err
}
