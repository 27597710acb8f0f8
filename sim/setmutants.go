package sim

import (
	"encoding/json"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/sim/check"
)

// SetMutants lists the bugs that can be injected into a run with sets.
func SetMutants() []Mutant {
	handover, stuck := []check.Property{check.Handover}, []check.Property{check.Convergence}
	return []Mutant{
		{"both-sets-serve", "the source logs the handover, but its own state still names itself", handover},
		{"early-target", "the target serves as soon as it has all pages", handover},
		{"durability-counts-sets", "a passive copy counts as a location", []check.Property{check.Durability}},
		{"passive-schedule", "a passive copy runs a schedule", []check.Property{check.Delivery}},
		{"write-after-handover", "the handover is not the last write of the source", handover},
		{"route-by-directory", "a set ignores the later epoch of its copy", handover},
		{"route-by-copy", "a set ignores the later epoch of the directory", handover},
		{"early-delete", "the source deletes its copy before the directory has the epoch", []check.Property{check.Handover, check.Convergence}},
		{"single-offer", "the source does not repeat its offer after the handover", stuck},
		{"late-offer", "a target accepts an offer whose epoch its directory has reached", handover},
	}
}

func (o *setOwner) tamperHandover() {
	switch o.run.w.mutant {
	case "both-sets-serve":
		o.usurp()
	case "write-after-handover":
		o.writeUnlogged(append(layout.Prefix(o.reg.Number), 0xff), nil)
	}
}

func (o *setOwner) tamperIngest() {
	if status := o.status(); o.run.w.mutant == "early-target" && !status.Partial && !status.Serving {
		o.usurp()
	}
}

// usurp restarts a set with a stored state that names it as the serving one.
func (o *setOwner) usurp() {
	status := o.status()
	status.Set, status.Epoch, status.HandedOver = o.name, status.NextEpoch(o.listed), false
	if data, err := json.Marshal(status); o.run.ok(err) {
		o.writeUnlogged(append(layout.Number([]byte("no"), o.reg.Number), 's'), data)
	}
	o.crash()
}

func (o *setOwner) writeUnlogged(key, value []byte) {
	b := o.disk.NewBatch()
	b.Set(key, value)
	_, err := o.disk.Apply(b)
	o.run.ok(err)
}

func (o *setOwner) tamperConditions(c *physical.Conditions) {
	switch status, mutant := o.status(), o.run.w.mutant; {
	case mutant == "early-delete" && status.AwaitsTarget(c.Listed):
		c.Listed = physical.Listed{Set: status.Set, Epoch: status.Epoch}
	case mutant == "single-offer":
		c.TargetServes = true
	}
}

func (o *setOwner) tamperCopies(copies int) int {
	for _, reader := range o.status().Readers {
		if o.run.w.mutant == "durability-counts-sets" && o.copy.HasCaughtUp(reader) {
			return copies - 1
		}
	}
	return copies
}
