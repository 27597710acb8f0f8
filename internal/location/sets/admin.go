package sets

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/node/machine"
)

// The calls that take an operator's request to the set that it concerns.
const (
	callMove          = "move"           // moveOrder
	callCancelMove    = "move.cancel"    // http.SetMove
	callChangeMachine = "machine.change" // http.MachineChange
)

type moveOrder struct {
	web_.SetMove
	Wait bool // until the handover
}

// moveRetryTimeout is how long an order follows a scope that is between two sets.
const orderRetryTimeout = 3 * time.Second

// Admin implements http.Sets on the owner of any set.
type Admin struct {
	Set      func() *Set // nil until the store is open
	Machines Machines
}

// Machines carries out the changes of this set's machines.
type Machines interface {
	Change(context.Context, web_.MachineChange) error
}

// HandleCalls implements Handler.
func (a Admin) HandleCalls(conn *rpc.Conn) {
	Handle(conn, callMove, a.serveMove)
	Handle(conn, callCancelMove, a.serveCancel)
	Handle(conn, callChangeMachine, a.serveChange)
}

// MoveTo moves a fabric, region or shard, and waits until the directory names its new set. The move goes on if ctx ends.
func (a Admin) MoveTo(ctx context.Context, tenant, name, set string, force bool) error {
	if !a.Several() {
		return a.checkMove(web_.SetMove{})
	}
	s := a.Set()
	scope := registry.FabricName{Tenant: tenant, Name: name}
	l, wasListed := s.catalog().Listings[scope]
	err := a.move(ctx, moveOrder{web_.SetMove{Tenant: tenant, Fabric: name, To: set, Force: force}, true})
	for ; err == nil; err = env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) {
		catalog := s.catalog()
		if wasListed && (catalog.hasDropped(scope, l.ID, l.LiveFounders()) || !catalog.Listings[scope].Locations[catalog.Location]) {
			return scopeGoneError(name)
		}
		if catalog.Listed(scope).Set == set {
			return nil
		}
	}
	return err
}

func scopeGoneError(name string) error {
	return api.Fail(api.Refused, "%s was dropped, or has left the location", name)
}

// Several implements http.Sets.
func (a Admin) Several() bool { return a.Set().HasOthers() }

// List implements http.Sets.
func (a Admin) List(ctx context.Context) []web_.Set {
	reports := a.Set().monitor.poll(ctx, true)
	list := describeSets(reports)
	for i, r := range reports {
		if r.Draining {
			list[i].Detail = drainObstacle(r, reports)
		}
	}
	return list
}

// Known implements http.Sets.
func (a Admin) Known() []web_.Set { return describeSets(a.Set().monitor.known()) }

// BeginMove implements http.Sets.
func (a Admin) BeginMove(ctx context.Context, m web_.SetMove) error {
	return a.move(ctx, moveOrder{SetMove: m})
}

func (a Admin) checkName(set string) error {
	if names := a.Set().monitor.names(); !slices.Contains(names, set) {
		return api.Fail(api.BadParameter, "the location has no set %q: want one of %s", set, strings.Join(names, ", "))
	}
	return nil
}

func (a Admin) checkMove(m web_.SetMove) error {
	if !a.Several() {
		return api.Fail(api.Refused, "the location has one replica set: start further machines with machine.set")
	}
	catalog := a.Set().catalog()
	if name := (registry.FabricName{Tenant: m.Tenant, Name: m.Fabric}); !catalog.Listings[name].Locations[catalog.Location] && a.Set().scopes.ByName(name) == nil {
		return api.Fail(api.FabricNotFound, "tenant %s has no fabric, region or shard %q at this location", m.Tenant, m.Fabric).WithHelp("GET /sets lists them.")
	}
	return a.checkName(m.To)
}

// move asks again while the scope is between two sets, or its set between two owners.
func (a Admin) move(ctx context.Context, o moveOrder) error {
	s := a.Set()
	for giveUpAt := s.env.Clock.Monotonic() + orderRetryTimeout; ; {
		if err := a.checkMove(o.SetMove); err != nil {
			return err
		}
		_, err := runInSet(ctx, a.Set(), s.servingSet(o.Tenant, o.Fabric), callMove, o, a.serveMove)
		isTransient := err != nil && (api.AsError(err).Code == api.Overloaded || errors.Is(err, ErrUnreachable))
		if !isTransient || s.env.Clock.Monotonic() > giveUpAt || env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) != nil {
			return err
		}
	}
}

func (a Admin) serveMove(ctx context.Context, o moveOrder) (any, error) {
	m, err := a.Set().beginMove(registry.FabricName{Tenant: o.Tenant, Name: o.Fabric}, o.To, o.Force)
	if m == nil || !o.Wait {
		return nil, err
	}
	return nil, m.wait(ctx)
}

// CancelMove implements http.Sets.
func (a Admin) CancelMove(ctx context.Context, m web_.SetMove) error {
	err := a.checkMove(m)
	if err == nil {
		_, err = runInSet(ctx, a.Set(), a.Set().servingSet(m.Tenant, m.Fabric), callCancelMove, m, a.serveCancel)
	}
	return err
}

func (a Admin) serveCancel(_ context.Context, m web_.SetMove) (any, error) {
	return nil, a.Set().cancelMove(registry.FabricName{Tenant: m.Tenant, Name: m.Fabric}, m.To)
}

// ChangeMachine implements http.Sets.
func (a Admin) ChangeMachine(ctx context.Context, c web_.MachineChange) error {
	set, err := a.setOfMachine(ctx, &c)
	if err != nil {
		return err
	}
	if c.Fabric != "" && a.Several() {
		if err := a.checkMove(web_.SetMove{Tenant: c.Tenant, Fabric: c.Fabric, To: set}); err != nil {
			return err
		}
		if serving := a.Set().servingSet(c.Tenant, c.Fabric); serving != set {
			return api.Fail(api.Refused, "set %s serves %s, and machine %s is in set %s: first run `selvedge machine move %[2]s --set %[4]s`", serving, c.Fabric, c.Machine, set)
		}
	}
	_, err = runInSet(ctx, a.Set(), set, callChangeMachine, c, a.serveChange)
	return err
}

func (a Admin) setOfMachine(ctx context.Context, c *web_.MachineChange) (string, error) {
	if c.Set != "" {
		return c.Set, a.checkName(c.Set)
	}
	var found, all []string
	for _, r := range a.Set().monitor.poll(ctx, false) {
		all = append(all, r.Name)
		// A set that has never answered may have a machine of any name.
		if len(r.Machines) == 0 || slices.ContainsFunc(r.Machines, func(m web_.SetMachine) bool { return m.Name == c.Machine || m.Address == c.Machine }) {
			found = append(found, r.Name)
		}
	}
	if len(found) == 0 && strings.Contains(c.Machine, ":") { // the address of a removed machine
		found = all
	}
	switch len(found) {
	case 0:
		return "", api.Fail(errcode.MachineNotFound, "%v: %s", machine.ErrNotFound, c.Machine)
	case 1:
		return found[0], nil
	}
	return "", api.Fail(api.BadParameter, "machine %s may be in set %s: name its set with --set, or with the parameter set", c.Machine, strings.Join(found, " or "))
}

func (a Admin) serveChange(ctx context.Context, c web_.MachineChange) (any, error) {
	return nil, a.Machines.Change(ctx, c)
}
