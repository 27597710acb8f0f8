package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/errcode"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/machine/balance"
)

// A location can consist of several machines in a Raft group. All store every fabric of the location, but only one runs a given fabric:
// it executes the writes and the background work. Moving a fabric hands that work to another machine, which spreads the CPU load.

const (
	balanceInterval = 10 * time.Second
	// The balancer does not move a fabric for this long after a move, or after an attempt that its open transactions have prevented.
	cooldownAfterMove    = 5 * time.Minute
	cooldownAfterRefusal = time.Minute
	// commitCost is the estimated CPU time per commit of the work that no request accounts for: replication, pipelines, triggers.
	commitCost = 50 * time.Microsecond
)

// loadSample has the counters of one machine.
type loadSample struct {
	At        time.Duration            // monotonic
	Processor time.Duration            // CPU time of the process
	Fabrics   map[string]time.Duration // estimated CPU time of each fabric that runs on the machine, by id
}

// sampleLoad reads this machine's counters. It skips the fabrics that another machine runs (h.remote).
func (m MachineConfig) sampleLoad(c env.Clock, routes *machineroute.Table, fabrics []*hosted) loadSample {
	s, requests := loadSample{c.Monotonic(), env.ProcessorTime(), map[string]time.Duration{}}, routes.Load()
	if m.processorTime != nil {
		s.Processor = m.processorTime()
	}
	for _, h := range fabrics {
		if h.remote == nil {
			commits, applied := h.counted() // local commits, and entries applied from other locations
			s.Fabrics[h.reg.ID] = requests[h.reg.Route()] + time.Duration(commits+applied)*commitCost
		}
	}
	return s
}

// balancer measures the CPU load of a location's machines, and moves fabrics away from a busy one. It also serves manual moves.
// It runs on the Raft leader, and the delegator carries out each move.
type balancer struct {
	delegator   *delegator
	previous    map[string]loadSample // by machine; only run uses it
	utilization sync.Map              // machine name to the share of its cores that it used in the last interval
	work        sync.Map              // fabric id to its weight in the last interval
	notBefore   sync.Map              // fabric id to the monotonic time from which it may move again
}

func (b *balancer) run(ctx context.Context) {
	n := b.delegator.node
	for b.measure(); env.Sleep(ctx, n.env.Clock, cmp.Or(n.cfg.Machine.balanceInterval, balanceInterval)) == nil; {
		if machines := b.measure(); n.cfg.Machine.Balance {
			b.rebalance(machines)
		}
	}
}

// measure returns the loads since its last call.
func (b *balancer) measure() (machines []balance.Machine) {
	n := b.delegator.node
	for id, until := range b.notBefore.Range {
		if until.(time.Duration) <= n.env.Clock.Monotonic() {
			b.notBefore.CompareAndDelete(id, until)
		}
	}
	previous := b.previous
	b.previous = map[string]loadSample{}
	b.utilization.Clear()
	b.work.Clear()
	add := func(name string, cores int, now loadSample) {
		b.previous[name] = now
		before, known := previous[name]
		if !known || now.At <= before.At || now.Processor < before.Processor { // it is new, or has restarted
			return
		}
		m := balance.Machine{Name: name, Cores: float64(cores), Fabrics: b.fabricWeights(before, now)}
		m.Utilization = min(1, float64(now.Processor-before.Processor)/float64(now.At-before.At)/m.Cores)
		b.utilization.Store(name, m.Utilization)
		for _, f := range m.Fabrics {
			b.work.Store(f.ID, f.Weight)
		}
		machines = append(machines, m)
	}
	add(n.cfg.Machine.Name, usableCores(), n.cfg.Machine.sampleLoad(n.env.Clock, n.routes, n.all()))
	for name, l := range b.delegator.availableFollowers() {
		add(name, l.cores, *l.load.Load())
	}
	return machines
}

// fabricWeights returns the fabrics that used CPU time between two samples of a machine, with that time as their weight.
func (b *balancer) fabricWeights(before, now loadSample) (fabrics []balance.Fabric) {
	for id, used := range now.Fabrics {
		if h := b.delegator.node.fabricByID(id); h != nil && used > before.Fabrics[id] {
			_, postponed := b.notBefore.Load(id)
			// After a move, linearizable documents are unavailable until another location confirms that this one is still a replica of
			// the fabric. So a fabric does not move while all its other locations are unreachable.
			unreachable := len(h.runner().Status().Outage.Silent)
			cutOff := unreachable > 0 && unreachable >= len(h.fabric.Status().Members.Counted())-1
			fabrics = append(fabrics, balance.Fabric{ID: id, Weight: float64(used - before.Fabrics[id]), Movable: !postponed && !cutOff && h.reg.Name != registry.SystemID})
		}
	}
	return fabrics
}

func (b *balancer) rebalance(machines []balance.Machine) {
	d, n := b.delegator, b.delegator.node
	move := balance.Plan(machines)
	to := d.availableFollowers()[move.To] // d.move takes nil for the leader itself
	if to == nil && move.To != n.cfg.Machine.Name {
		return
	}
	for _, id := range move.Fabrics {
		h := n.fabricByID(id)
		if h == nil {
			continue
		}
		if err := d.move(h.reg.Route(), to, false); err != nil {
			n.log.Info("a fabric stays on its busy machine", "fabric", id, "because", err)
			b.postpone(id, cooldownAfterRefusal)
		}
	}
}

func (b *balancer) postpone(id string, wait time.Duration) {
	b.notBefore.Store(id, b.delegator.node.env.Clock.Monotonic()+wait)
}

// admin returns the operator's interface for listing and moving fabrics, or nil in a location of one machine.
func (d *delegator) admin() web_.Fabrics {
	if d == nil {
		return nil
	}
	return d.balancer
}

// Placement implements http.Fabrics. It returns the fabrics that the named machine runs, and its CPU utilization from 0 to 1.
func (b *balancer) Placement(name string) (fabrics []string, busy float64) {
	n := b.delegator.node
	for _, h := range n.all() {
		if h.remote == nil && name == n.cfg.Machine.Name || h.remote != nil && name == h.remote.delegate.name {
			fabrics = append(fabrics, h.reg.Tenant+"/"+h.reg.Name)
		}
	}
	slices.Sort(fabrics)
	measured, _ := b.utilization.Load(name)
	busy, _ = measured.(float64)
	return fabrics, busy
}

// moveRetryTimeout lets a move succeed right after the creation of a fabric, or the start of a machine.
const moveRetryTimeout = 3 * time.Second

// Move implements http.Fabrics. It moves a fabric to the named machine at an operator's request.
func (b *balancer) Move(ctx context.Context, tenant, fabricName, name string, force bool) error {
	d, n := b.delegator, b.delegator.node
	if !slices.ContainsFunc(n.shared.owned.Machine.Members().List(), func(s machine.Status) bool { return s.Name == name }) {
		return membershipError(fmt.Errorf("%w: %s", machine.ErrNotFound, name))
	}
	for deadline := n.env.Clock.Monotonic() + moveRetryTimeout; ; {
		var err error = sets.MoveRefusedError("that machine is down, drained or catching up, or runs another version than the owner; see `selvedge machine list`")
		if to := d.availableFollowers()[name]; to != nil || name == n.cfg.Machine.Name {
			err = d.move(machineroute.Fabric{Tenant: tenant, Name: fabricName}, to, force)
		}
		switch {
		case err == nil, errors.As(err, new(*errcode.Error)):
			return err
		case errors.Is(err, machineroute.ErrBusy):
			return errcode.Fail(errcode.Refused, "fabric %q has open transactions, cursors, pulled messages, MQTT wills or long requests", fabricName).WithHelp("Wait for them to end, or end them with force.")
		case !errors.As(err, new(sets.MoveRefusedError)), fabricName == registry.SystemID, n.env.Clock.Monotonic() > deadline, env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil:
			return errcode.Fail(errcode.Refused, "fabric %q cannot move to machine %s: %v", fabricName, name, err)
		}
	}
}
