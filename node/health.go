package node

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// Health says whether the location serves. Anybody may read it: it names no fabric, and nothing of the machine.
func (n *Node) Health() api.Health {
	h := api.Health{Live: true, Ready: true, TestDisk: testDiskKind()}
	because := func(reason string) {
		if !slices.Contains(h.Reasons, reason) {
			h.Reasons = append(h.Reasons, reason)
		}
	}
	if reason := n.sets.RecoveryReason(); reason != "" {
		h.Ready = false
		because(cmp.Or(n.elections.WaitReason(), reason))
	}
	if !n.started.Load() {
		h.Ready = false
		if reason := n.elections.WaitReason(); reason != "" {
			because(reason)
		} else if n.fabricByID(registry.SystemID) == nil {
			because("this location is starting, or has not joined the planet yet")
		}
	}
	if n.started.Load() && len(n.db.Damaged()) > 0 {
		because(damageReason) // it stays ready: all other data can be read, and exported
	}
	if n.guard.onHold() != "" {
		h.Ready = false // the fabrics tell why
	}
	for _, f := range n.all() {
		if n.delegator != nil && f.lasts.Err() != nil && n.ctx.Err() == nil {
			continue // it is moving to another machine, and its requests wait
		}
		forwarder := f.forwarder.Load()
		forwards := !forwarder.Local() && forwarder.Serving()
		select {
		case <-f.ready:
		default:
			if !forwards {
				h.Ready = false
				because("a fabric is still being copied to this location")
			}
		}
		if forwards {
			because("a fabric is still being copied to this location; other locations answer the requests for it")
		}
		if err := f.fabric.Failure(); err != nil {
			h.Ready = false
			because(err.Error())
		}
		for _, reason := range append(rowWarnings(f.fabric, n.env.Clock.WallMs()), f.membership.EvictionWarnings()...) {
			because(reason)
		}
		if f.lacksDeputy() {
			because("this location reaches none of its deputies in a fabric with failover, so requests that rely on a constraint fail here: repair its links")
		}
		if err := f.fabric.Unmarked(); err != nil {
			because("a fabric takes writes that do not say what this location knows of users and permissions, because the system fabric takes no note: " + err.Error())
		}
		if f.reg.ID == registry.SystemID && f.membership.RejectedFor() != 0 {
			h.Ready = false // it is out of the planet, and says why below
		}
		if err := f.fabric.WritesRefused(); err != nil && h.ReadOnly == "" && !forwards {
			h.ReadOnly = err.Error()
			because(err.Error())
		}
	}
	for _, reason := range n.warnings() {
		because(reason)
	}
	h.Warnings = applicationWarnings(n.all())
	return h
}

// applicationWarnings returns the problems that only an application's developers can repair.
func applicationWarnings(fabrics []*hosted) []string {
	if !slices.ContainsFunc(fabrics, func(f *hosted) bool { return f.fabric.Keys().HasRecentDuplicate() }) {
		return nil
	}
	return []string{"within the last hour, two locations popped one Redis element, took one lock or changed one key in scripts: " +
		"selvedge conflicts lists them as duplicate; use a strong collection for such keys"}
}

// rowWarnings returns the problems with the rows of a fabric.
func rowWarnings(f *fabric.Fabric, nowMs int64) (reasons []string) {
	if regionschema.HasUnplaced(f) {
		reasons = append(reasons, "a placed collection has rows outside its regions, because a location created it concurrently without placement: GET /collection/NAME/unplaced lists them, and selvedge collection place NAME moves them")
	}
	if api.HasLateRowBacklog(f, nowMs) {
		reasons = append(reasons, "rows of an earlier version of an application are still being migrated, and reads may show their old form: GET /application lists them under unmigrated")
	}
	if f.MayHaveDiverged() {
		reasons = append(reasons, "locations may show different documents of a collection that the events and the log name: "+fabric.DivergenceAdvice)
	}
	return reasons
}

// warnings returns the problems that concern no single fabric, and leave the location ready.
func (n *Node) warnings() (reasons []string) {
	n.guard.mu.Lock()
	if n.guard.alarm != "" {
		reasons = append(reasons, n.guard.alarm)
	}
	n.guard.mu.Unlock()
	if warning := n.guard.agreed.warning(); warning != "" && n.started.Load() {
		reasons = append(reasons, warning)
	}
	if n.guard.disk.pausesReplication.Load() {
		reasons = append(reasons, "the disk has no room for the writes of other locations, so reads here are stale: free room")
	}
	if slices.ContainsFunc(n.all(), func(h *hosted) bool { return h.copyStopped.Load() }) {
		reasons = append(reasons, "a fabric "+copyStoppedAdvice)
	}
	if n.members.IsAbsent() {
		reasons = append(reasons, "this location was evicted from a fabric, and answers 503 for it until it is admitted again")
	}
	tooOld := n.tooOld.Reason()
	if owned := n.shared.owned; owned != nil {
		tooOld = cmp.Or(tooOld, owned.Machine.TooOld())
	}
	if tooOld != "" {
		reasons = append(reasons, tooOld)
	}
	reasons = append(reasons, n.renewal.Reasons()...)
	if n.started.Load() {
		reasons = append(reasons, n.sets.Warnings()...)
	}
	return reasons
}
