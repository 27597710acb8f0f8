package node

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/errcode"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
)

// machineAdmin lets the HTTP API list and change the machines of the location, and translates the errors for clients. A location can
// run on several machines, which form a Raft group. The leader is called the owner, and the type ownership holds its state as leader.
type machineAdmin struct{ members *machine.Membership }

// admin returns the gateway's interface for managing machines, or nil in a single-machine location.
func (o *ownership) admin() web_.Machines {
	if o == nil {
		return nil
	}
	return machineAdmin{o.Machine.Members()}
}

// List implements http.Machines.
func (a machineAdmin) List() (list []web_.Machine) {
	for _, s := range a.members.List() {
		list = append(list, web_.Machine{Name: s.Name, Address: s.Address, State: s.State, Detail: s.Detail, Version: s.Version,
			Voter: s.Voter, Behind: int64(s.Behind), FreeBytes: s.FreeBytes})
	}
	return list
}

// Refresh implements http.Machines.
func (a machineAdmin) Refresh(ctx context.Context) { a.members.Refresh(ctx) }

// Add implements http.Machines.
func (a machineAdmin) Add(ctx context.Context, nameOrAddress string) error {
	return membershipError(a.members.Add(ctx, nameOrAddress))
}

// Drain implements http.Machines.
func (a machineAdmin) Drain(ctx context.Context, name string) error {
	return membershipError(a.members.Drain(ctx, name))
}

// Remove implements http.Machines.
func (a machineAdmin) Remove(ctx context.Context, name string) error {
	return membershipError(a.members.Remove(ctx, name))
}

func membershipError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, machine.ErrNotFound):
		return errcode.Fail(errcode.MachineNotFound, "%v", err)
	case errors.As(err, new(machine.Refusal)):
		return errcode.Fail(errcode.Refused, "%v", err)
	}
	e := errcode.Fail(errcode.ShuttingDown, "the change of machines is not confirmed (%v): list the machines to see whether it took effect", err)
	e.InDoubt = true // the next owner may still commit it
	return e.WithHelp("Repeat the request if the change is missing.")
}

func machineMetric(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"location", "machine"}, nil)
}

var (
	metricMachineUp      = machineMetric("selvedge_machine_up", "In a location of several machines: 1 while a machine answers the owner and can use its disk, otherwise 0.")
	metricMachineOwner   = machineMetric("selvedge_machine_owner", "1 for the machine that owns the location, 0 for the others.")
	metricMachineUnfit   = machineMetric("selvedge_machine_unfit", "1 while a machine is up but should not own the location, as with a wrong clock or a nearly full disk; 0 otherwise, and while it is drained or joining.")
	metricMachineDamaged = machineMetric("selvedge_machine_damaged", "1 from when a machine sets damaged files aside until an operator deletes them, otherwise 0.")
	metricMachineFree    = machineMetric("selvedge_machine_disk_free_bytes", "Free space on the file system of a machine's data folder; absent while the machine is down.")
	metricMachineBehind  = machineMetric("selvedge_machine_behind_entries", "Entries of the location's raft log that the owner has and a machine has not reported yet.")
)

func describeMachines(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{metricMachineUp, metricMachineOwner, metricMachineUnfit, metricMachineDamaged, metricMachineFree, metricMachineBehind} {
		to <- d
	}
}

// collectMachines sends the metrics of each machine. It sends none in a single-machine location.
func (o *ownership) collectMachines(to chan<- prometheus.Metric, location, set string) {
	if o == nil {
		return
	}
	for _, s := range o.Machine.Members().List() {
		if set != registry.FirstSet {
			s.Name = set + "/" + s.Name // names may repeat between sets
		}
		gauge := func(d *prometheus.Desc, v float64) {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, location, s.Name)
		}
		gauge(metricMachineUp, oneIf(s.State != machine.StateDown))
		gauge(metricMachineOwner, oneIf(s.State == machine.StateOwner))
		gauge(metricMachineUnfit, oneIf(s.Detail != "" && (s.State == machine.StateOwner || s.State == machine.StateFollower)))
		gauge(metricMachineDamaged, oneIf(s.Damaged))
		gauge(metricMachineBehind, float64(s.Behind))
		if s.State != machine.StateDown {
			gauge(metricMachineFree, float64(s.FreeBytes))
		}
	}
}
