package http

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// Machines manages the machines of a location that has several. Its errors are those of package errcode.
type Machines interface {
	// List returns the last known state without waiting, and Refresh updates that state.
	List() []Machine
	Refresh(context.Context)
	Add(ctx context.Context, nameOrAddress string) error
	Drain(ctx context.Context, name string) error
	Remove(ctx context.Context, name string) error
}

// Machine describes one machine of the location.
type Machine struct {
	Name, Address, State, Detail, Version string
	Voter                                 bool
	Behind, FreeBytes                     int64
}

// healthMembers leaves the address out, because every tenant may see the health of a location.
func (m *Machine) healthMembers() []value.Member {
	return []value.Member{str("name", m.Name), str("state", m.State), str("detail", m.Detail), str("version", m.Version),
		member("voter", value.Bool(m.Voter)), member("behind", value.Int(m.Behind)), member("freeBytes", value.Int(m.FreeBytes))}
}

// withMachines adds the machines, if there are several, to the reply of GET /mesh/self.
func withMachines(machines Machines, self ...value.Member) value.Value {
	if machines != nil {
		self = append(self, member("machines", each(machines.List(), func(m *Machine) value.Value { return value.Object(m.healthMembers()...) })))
	}
	return value.Object(self...)
}

// machineRoute has the handlers below /machines.
type machineRoute struct {
	change func(Machines, context.Context, string) error
	status int
}

func (r machineRoute) list(q *request) error {
	var list []Machine
	if machines := q.server.machines; machines != nil {
		machines.Refresh(q.ctx)
		list = machines.List()
	}
	return q.result(r.status, each(list, func(m *Machine) value.Value {
		return value.Object(append(m.healthMembers(), str("address", m.Address))...)
	}))
}

func (r machineRoute) apply(q *request) error {
	if q.server.machines == nil {
		return api.Fail(api.Refused, "location %s runs on a single machine: restart it with machine.name and machine.listen, "+
			"then start the others with machine.join", q.server.service.Local().Name)
	}
	if err := r.change(q.server.machines, q.ctx, q.path.at(1)); err != nil {
		return err
	}
	return q.result(r.status, value.Bool(true))
}
