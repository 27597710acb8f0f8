package http

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// Machines manages the members of a location that runs as a Raft cluster of several machines. Its errors are those of package errcode.
type Machines interface {
	// List returns the last known state without waiting, and Refresh updates that state.
	List() []Machine
	Refresh(context.Context)
	Add(ctx context.Context, nameOrAddress string) error
	Drain(ctx context.Context, name string) error
	Remove(ctx context.Context, name string) error
}

// Fabrics places the fabrics (databases) of a location on its machines. Its errors are those of package errcode.
type Fabrics interface {
	// Move moves a fabric to a machine, and waits until it runs there. With force it ends open transactions and cursors.
	Move(ctx context.Context, tenant, fabric, machine string, force bool) error
	// Placement returns the fabrics that a machine runs, as tenant/name, and the share of its processor that is in use. It does not wait.
	Placement(machine string) (fabrics []string, busy float64)
}

// Machine describes one machine of the location.
type Machine struct {
	Name, Address, State, Detail, Version string
	Voter                                 bool  // it votes in the raft group of the machines
	Behind, FreeBytes                     int64 // raft log entries that it lacks; free disk space
}

// healthMembers returns the JSON fields of a machine. It omits the address, because every tenant may see the health of a location.
func (m *Machine) healthMembers() []value.Member {
	return []value.Member{str("name", m.Name), str("state", m.State), str("detail", m.Detail), str("version", m.Version),
		member("voter", value.Bool(m.Voter)), member("behind", value.Int(m.Behind)), member("freeBytes", value.Int(m.FreeBytes))}
}

// placementMembers names the fabrics of all tenants, so it is only for the administrator of the whole installation.
func (m *Machine) placementMembers(fabrics Fabrics) []value.Member {
	if fabrics == nil {
		return nil
	}
	names, busy := fabrics.Placement(m.Name)
	sorted := append([]string{}, names...)
	slices.Sort(sorted)
	return []value.Member{member("fabrics", textArray(sorted)), float("busy", busy)}
}

// machineRoute has the handlers below /machines.
type machineRoute struct {
	operation string
	change    func(Machines, context.Context, string) error
	status    int
}

// extendSelf adds the machines, if there are several, to the reply of GET /mesh/self, in which a location describes itself.
func (s *Server) extendSelf(admin bool, self ...value.Member) value.Value {
	if s.machines == nil {
		return value.Object(self...)
	}
	if s.sets != nil && s.sets.Several() {
		return value.Object(append(self, member("machines", machinesOfSets(s.sets.Known(), admin, false)))...)
	}
	machines := each(s.machines.List(), func(m *Machine) value.Value {
		members := m.healthMembers()
		if admin {
			members = append(members, m.placementMembers(s.fabrics)...)
		}
		return value.Object(members...)
	})
	return value.Object(append(self, member("machines", machines))...)
}

func (r machineRoute) list(q *request) error {
	if sets := q.server.sets; sets != nil && sets.Several() {
		return q.result(r.status, machinesOfSets(sets.List(q.ctx), true, true))
	}
	var list []Machine
	if machines := q.server.machines; machines != nil {
		machines.Refresh(q.ctx)
		list = machines.List()
	}
	return q.result(r.status, each(list, func(m *Machine) value.Value {
		members := append(m.healthMembers(), str("address", m.Address))
		return value.Object(append(members, m.placementMembers(q.server.fabrics)...)...)
	}))
}

func (r machineRoute) apply(q *request) error {
	if q.server.machines == nil {
		return singleMachineError(q.server.service.Local().Name)
	}
	if needsSets(q) {
		return r.changeInSet(q, MachineChange{})
	}
	return replyDone(q, r.status, r.change(q.server.machines, q.ctx, q.path.at(1)))
}

func (r machineRoute) move(q *request) error {
	if q.server.fabrics == nil {
		return singleMachineError(q.server.service.Local().Name)
	}
	m, err := readMove(q)
	if err != nil {
		return err
	}
	if needsSets(q) {
		return r.changeInSet(q, MachineChange{Tenant: m.Tenant, Fabric: m.Fabric, Force: m.Force})
	}
	return replyDone(q, r.status, q.server.fabrics.Move(q.ctx, m.Tenant, m.Fabric, m.To, m.Force))
}

func (r machineRoute) changeInSet(q *request, c MachineChange) error {
	c.Operation, c.Set, c.Machine = r.operation, q.query.get("set"), q.path.at(1)
	return replyDone(q, r.status, q.server.sets.ChangeMachine(q.ctx, c))
}

// readMove parses a move to the machine or set in the path.
func readMove(q *request) (SetMove, error) {
	body, err := q.json()
	if err != nil {
		return SetMove{}, err
	}
	f := object(body)
	m := SetMove{Tenant: cmp.Or(f.text("tenant"), q.call.Tenant), Fabric: f.want("fabric"), To: q.path.at(1), Force: f.flag("force", false)}
	if f.err != nil {
		return m, f.err
	}
	q.call.Tenant = m.Tenant // so that the audit entry names it
	return m, nil
}

func singleMachineError(location string) error {
	return api.Fail(api.Refused, "location %s runs on a single machine: restart it with machine.name and machine.listen, "+
		"then start the others with machine.join", location)
}
