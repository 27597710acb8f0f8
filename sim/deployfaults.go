package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/sim/check"
)

// This file adds to the faults of a planet those that aim at a deploy.

// planFaults lets one fabric of a location fall behind the other.
func (d *deployRun) planFaults() {
	if p := d.p; p.hasFault("cut") {
		p.repeatUntilHealed(3_000_000, func() {
			w := pick(&p.rng, p.scopes)
			w.isolate(pick(&p.rng, w.sites), p.rng.between(500_000, 3_000_000))
		})
	}
}

// injectFaults runs after the lease was renewed for a step. It returns how many microseconds pass before the step.
func (a *deployAttempt) injectFaults(step deploy.Step) (delay int64) {
	d, p := a.run, a.run.p
	switch {
	case p.hasFault("kill") && p.rng.chance(3):
		a.kill(step)
	case p.hasFault("stall") && p.rng.chance(3):
		return p.rng.between(leaseMs/2, 2*leaseMs) * 1000
	case step == deploy.Prepare && p.hasFault("cut") && p.rng.chance(10):
		// The deploy replaces an edit that the next one cannot have seen.
		d.system.isolate(d.system.siteNamed(a.app.name), 2*leaseMs*1000)
		d.editRoleAt(a.app)
		return 200_000
	case step != deploy.Commit:
	case p.rng.chance(15):
		// With a lag, the system fabric keeps what follows a switch that the eviction takes.
		p.evict(a.app.name, int64(p.rng.below(2))*800_000)
	case p.hasFault("cut") && p.rng.chance(15):
		// A refused deploy takes the home of the lock, and the holder is cut off just before its switch.
		rival := pick(&p.rng, p.parent.sites)
		d.deployAt(rival)
		delay = p.rng.between(400_000, 900_000)
		p.after(delay, func() { p.isolate(a.app.name, 2*leaseMs*1000) })
		p.after(leaseMs*1000+delay, func() { d.deployAt(rival) })
		return delay
	}
	return p.rng.between(0, 50_000)
}

// killDuring may kill the location while the commit of a step is on its way to the disk, or just after. Late in a run it does so
// for each step that has had no kill.
func (a *deployAttempt) killDuring(step deploy.Step) {
	p := a.run.p
	if p.hasFault("kill") && (p.rng.chance(3) || *a.run.kills(step) == 0 && p.now > p.cfg.Duration.Microseconds()/5) {
		a.app.later(p.rng.between(0, 3_000), func() { a.kill(step) })
	}
}

func (a *deployAttempt) kill(step deploy.Step) {
	*a.run.kills(step)++
	a.run.p.crash(a.app.name)
}

func (d *deployRun) kills(step deploy.Step) *uint64 {
	return map[deploy.Step]*uint64{deploy.Prepare: &d.count.KillsInPrepare, deploy.Announce: &d.count.KillsInPrepare,
		deploy.Commit: &d.count.KillsInCommit, deploy.Publish: &d.count.KillsInPublish}[step]
}

// countLease counts how a deploy has got the lock.
func (d *deployRun) countLease(a *deployAttempt, previous lease) {
	if previous.expires != 0 {
		d.count.ExpiredLeases++
	}
	if before := d.holders[previous.holder]; before != nil && before.origin != a.origin && d.p.parent.evicted(before.origin) {
		d.count.InheritedLeases++
	}
	if last := d.lastHolder; last != nil && last.id != previous.holder && last.origin != a.origin && (d.p.parent.evicted(last.origin) || d.p.parent.evicted(a.origin)) {
		d.count.DoubleLeases++
	}
	d.holders[a.id], d.lastHolder = a, a
}

// unsentChange is a commit of a deploy in the application's fabric.
type unsentChange struct {
	site     *site
	entry    *check.Entry
	change   fabric.SchemaChange
	isSwitch bool
}

// salvage stands in for fabric.Recommit at the locations that are back from an eviction. That commits documents again, but neither
// roles nor a transaction that changes the options of a collection, as each switch does.
func (d *deployRun) salvage() {
	ledger := d.p.parent.ledger
	d.unsent = slices.DeleteFunc(d.unsent, func(u unsentChange) bool {
		if !ledger.Beyond(u.entry) || u.site.self == u.entry.Stamp.Origin || !d.p.isIdle(u.site) {
			return false
		}
		if u.isSwitch {
			d.count.EvictedSwitches++
		}
		if !u.isSwitch || d.p.cfg.Mutant == "switch-salvaged" {
			u.site.submitSchema(u.change)
		}
		return true
	})
}
