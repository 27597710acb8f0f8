package http

import (
	"cmp"
	"context"
	"net/http"

	"github.com/selvedge-db/selvedge/value"
)

// Sets manages the replica sets of a location. Its errors are those of package errcode.
type Sets interface {
	// Several reports whether the location has more than one set.
	Several() bool
	// List polls all sets.
	List(context.Context) []Set
	// Known returns the result of the last poll.
	Known() []Set
	// BeginMove returns when the move is stored.
	BeginMove(context.Context, SetMove) error
	CancelMove(context.Context, SetMove) error
	// ChangeMachine runs a change in the set of its machine.
	ChangeMachine(context.Context, MachineChange) error
	// Plan returns the moves that would balance the sets.
	Plan(context.Context) ([]PlannedMove, error)
	SetDraining(ctx context.Context, set string, draining bool) error
	Remove(ctx context.Context, set string) error
}

// Set describes a replica set. Of one that is down it has the last known figures.
type Set struct {
	Name, URL            string
	Up, Draining         bool
	Detail               string // what its drain waits for
	FreeBytes, DiskBytes int64
	Busy                 float64
	Machines             []SetMachine
	Scopes               []SetScope
}

// SetMachine is a machine with the work that it does.
type SetMachine struct {
	Machine
	Fabrics []string
	Busy    float64
}

// SetScope is a set's copy of a fabric, region or shard.
type SetScope struct {
	Tenant, Fabric string
	Bytes          int64
	Passive        bool

	MovesTo, WaitsFor string
	CopiedBytes       int64
	MoveError         string // why the last move has failed
}

// SetMove names a fabric, region or shard, and the set that should serve it.
type SetMove struct {
	Tenant, Fabric, To string
	Force              bool
}

// PlannedMove is a move that has not begun.
type PlannedMove struct {
	SetMove
	From, Reason string
	Bytes        int64
}

// MachineChange is a request below /machines.
type MachineChange struct {
	Operation      string // its id
	Set, Machine   string // the set may be empty
	Tenant, Fabric string // for moveFabric, like Force
	Force          bool
}

// machineList has the fabrics of all tenants only for an admin.
func (s *Set) machineList(admin, addresses bool) (list []value.Value) {
	for i := range s.Machines {
		m := &s.Machines[i]
		members := append(m.healthMembers(), str("set", s.Name))
		if addresses {
			members = append(members, str("address", m.Address))
		}
		if admin {
			members = append(members, member("fabrics", textArray(append([]string{}, m.Fabrics...))), float("busy", m.Busy))
		}
		list = append(list, value.Object(members...))
	}
	return list
}

func (s *Set) toValue() value.Value {
	state := "down"
	if s.Up {
		state = "up"
	}
	return value.Object(str("name", s.Name), str("state", state), str("url", s.URL), member("draining", value.Bool(s.Draining)), str("detail", s.Detail),
		member("freeBytes", value.Int(s.FreeBytes)), member("diskBytes", value.Int(s.DiskBytes)), float("busy", s.Busy),
		member("machines", value.Array(s.machineList(true, true)...)), member("scopes", each(s.Scopes, (*SetScope).toValue)))
}

func (s *SetScope) toValue() value.Value {
	v := value.Object(str("tenant", s.Tenant), str("fabric", s.Fabric), member("bytes", value.Int(s.Bytes)), member("passive", value.Bool(s.Passive)))
	if s.MovesTo != "" {
		return v.With("move", value.Object(str("to", s.MovesTo), member("copiedBytes", value.Int(s.CopiedBytes)), str("waitsFor", s.WaitsFor)))
	}
	if s.MoveError != "" {
		return v.With("moveError", value.String(s.MoveError))
	}
	return v
}

func listSets(q *request) error {
	var list []Set
	if q.server.sets != nil {
		list = q.server.sets.List(q.ctx)
	}
	return q.result(http.StatusOK, each(list, (*Set).toValue))
}

// withSets refuses a request at a location of one machine.
func withSets(handler func(*request) error) func(*request) error {
	return func(q *request) error {
		if q.server.sets == nil {
			return singleMachineError(q.server.service.Local().Name)
		}
		return handler(q)
	}
}

func moveToSet(q *request) error {
	move, err := readMove(q)
	if err == nil {
		err = q.server.sets.BeginMove(q.ctx, move)
	}
	if err != nil {
		return err
	}
	return q.result(http.StatusAccepted, value.Object(str("tenant", move.Tenant), str("fabric", move.Fabric)))
}

func cancelSetMove(q *request) error {
	q.call.Tenant = cmp.Or(q.query.get("tenant"), q.call.Tenant) // so that the audit entry names it
	return replyDone(q, http.StatusOK, q.server.sets.CancelMove(q.ctx, SetMove{Tenant: q.call.Tenant, Fabric: q.path.at(3), To: q.path.at(1)}))
}

func drainSet(q *request) error {
	return replyDone(q, http.StatusAccepted, q.server.sets.SetDraining(q.ctx, q.path.at(1), true))
}

func undrainSet(q *request) error {
	return replyDone(q, http.StatusOK, q.server.sets.SetDraining(q.ctx, q.path.at(1), false))
}

func removeSet(q *request) error {
	return replyDone(q, http.StatusOK, q.server.sets.Remove(q.ctx, q.path.at(1)))
}

func replyDone(q *request, status int, err error) error {
	if err != nil {
		return err
	}
	return q.result(status, value.Bool(true))
}

func planSetMoves(q *request) error {
	if q.server.sets == nil {
		return q.result(http.StatusOK, value.Array())
	}
	moves, err := q.server.sets.Plan(q.ctx)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(moves, func(m *PlannedMove) value.Value {
		return value.Object(str("tenant", m.Tenant), str("fabric", m.Fabric), str("from", m.From), str("to", m.To), member("bytes", value.Int(m.Bytes)), str("reason", m.Reason))
	}))
}

// needsSets reports whether a request below /machines may concern another set.
func needsSets(q *request) bool {
	return q.server.sets != nil && (q.query.get("set") != "" || q.server.sets.Several())
}

func machinesOfSets(sets []Set, admin, addresses bool) value.Value {
	var list []value.Value
	for i := range sets {
		list = append(list, sets[i].machineList(admin, addresses)...)
	}
	return value.Array(list...)
}
