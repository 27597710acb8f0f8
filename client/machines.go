package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// A location can run on several machines, which replicate its data with Raft. The API calls their leader the owner. One machine runs each
// fabric, that is, executes its writes: the owner, or a follower to which the fabric has been moved.

// The states of a Machine.
const (
	MachineOwner    = "owner"    // the leader, which runs the location
	MachineFollower = "follower" // it keeps a copy, answers reads, and may run fabrics
	MachineJoining  = "joining"  // it copies the data or catches up
	MachineDrained  = "drained"  // it keeps a copy, but avoids becoming the owner and reports that it is not ready
	MachineDown     = "down"     // it does not answer, or cannot use its disk
)

// Machine is one machine of a location that has several. For one that is down, Version and FreeBytes are the last known values, if any.
type Machine struct {
	Name      string `json:"name"`
	Address   string `json:"address,omitempty"` // for the other machines; Client.Self leaves it out
	State     string `json:"state"`
	Detail    string `json:"detail"` // why it should not be the owner, if so
	Version   string `json:"version"`
	Voter     bool   `json:"voter"`  // it counts towards a majority
	Behind    int64  `json:"behind"` // its lag, in entries of the location's raft log
	FreeBytes int64  `json:"freeBytes"`
	Set       string `json:"set,omitempty"` // its replica set, if the location has several
}

// MachinePlacement is a machine with the work that it does.
type MachinePlacement struct {
	Machine
	Fabrics []string `json:"fabrics"` // those that it runs, as tenant/name; nil if the location is too old to report them
	Busy    float64  `json:"busy"`    // the share of its processor that is in use, from 0 to 1
}

// FabricMove names the fabric that Machines.Move moves.
type FabricMove struct {
	Tenant string `json:"tenant,omitempty"` // the caller's if empty
	Fabric string `json:"fabric"`
	// Force ends what otherwise prevents the move: transactions, cursors, pulls of stream messages, and MQTT connections with a last will.
	Force bool `json:"force,omitempty"`
}

// Machines manages the machines of a location. Its client needs a single URL, and the credentials of the installation's operator.
type Machines struct {
	Client *Client
	// HandoverTimeout is how long Drain and Remove wait for another owner. Zero means 30 seconds.
	HandoverTimeout time.Duration
	// Set is the replica set of the machine that Add, Drain, Move or Remove names. It is needed if several sets may have that machine.
	Set string
}

const (
	defaultHandoverTimeout = 30 * time.Second
	handoverPollInterval   = 50 * time.Millisecond
)

func (m Machines) do(ctx context.Context, method, path string, retryPolicy repeat, body, out any) error {
	if err := m.Client.single("managing machines"); err != nil {
		return err
	}
	c := &call{method: method, path: "/_api/machines" + path, absolute: true, body: body, repeat: retryPolicy}
	if m.Set != "" && method != http.MethodGet {
		c.query = url.Values{"set": {m.Set}}
	}
	return m.Client.do(ctx, c, out)
}

// List returns the machines by name. A location without the setting machine.name has none.
func (m Machines) List(ctx context.Context) ([]Machine, error) {
	var reply struct {
		Result []Machine `json:"result"`
	}
	err := m.do(ctx, http.MethodGet, "", repeatSafe, nil, &reply)
	return reply.Result, err
}

// Placements is List with the fabrics and the load of each machine.
func (m Machines) Placements(ctx context.Context) ([]MachinePlacement, error) {
	var reply struct {
		Result []MachinePlacement `json:"result"`
	}
	err := m.do(ctx, http.MethodGet, "", repeatSafe, nil, &reply)
	return reply.Result, err
}

// SameSet is Placements for the replica set of one machine.
func (m Machines) SameSet(ctx context.Context, name string) ([]MachinePlacement, error) {
	list, err := m.Placements(ctx)
	set := m.Set
	if i := slices.IndexFunc(list, func(p MachinePlacement) bool { return p.Name == name }); i >= 0 && set == "" {
		set = list[i].Set
	}
	return slices.DeleteFunc(list, func(p MachinePlacement) bool { return p.Set != "" && p.Set != set }), err
}

// Move moves a fabric to a machine, and returns when it runs there.
func (m Machines) Move(ctx context.Context, move FabricMove, machine string) error {
	return m.do(ctx, http.MethodPost, "/"+url.PathEscape(machine)+"/fabrics", repeatSafe, move, nil)
}

// Add takes a running machine back into service: a drained one by its name, a removed one by its HOST:PORT.
// A new machine needs no call, because it joins when it starts.
func (m Machines) Add(ctx context.Context, nameOrAddress string) error {
	return m.do(ctx, http.MethodPut, "/"+url.PathEscape(nameOrAddress), repeatSafe, nil, nil)
}

// Drain takes a machine out of service until its restart or Add.
// It waits until the machine neither owns the location nor runs a fabric, and returns the owner's name.
func (m Machines) Drain(ctx context.Context, name string) (owner string, err error) {
	if err := m.do(ctx, http.MethodPost, "/"+url.PathEscape(name)+"/drain", repeatSafe, nil, nil); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.HandoverTimeout, defaultHandoverTimeout))
	defer cancel()
	for err == nil {
		var list []MachinePlacement
		list, err = m.SameSet(ctx, name)
		next := slices.IndexFunc(list, func(p MachinePlacement) bool { return p.State == MachineOwner && p.Name != name })
		if next >= 0 && !slices.ContainsFunc(list, func(p MachinePlacement) bool { return p.Name == name && len(p.Fabrics) > 0 }) {
			return list[next].Name, nil
		}
		if err == nil || StatusOf(err) == http.StatusServiceUnavailable {
			err = env.Sleep(ctx, m.Client.machine.Clock, handoverPollInterval)
		}
	}
	return "", fmt.Errorf("machine %s is drained, but no other machine is known to own the location yet: %w", name, err)
}

// Remove takes a machine out of the location, and drains it first if it is the owner. The machine keeps its data folder.
func (m Machines) Remove(ctx context.Context, name string) error {
	owner, err := m.owner(ctx, name)
	if err != nil {
		return err
	}
	if owner == name {
		if _, err := m.Drain(ctx, name); err != nil {
			return err
		}
	}
	err = m.do(ctx, http.MethodDelete, "/"+url.PathEscape(name), repeatUnsent, nil, nil)
	if err != nil && owner == name {
		return fmt.Errorf("machine %s stays drained until it is added or restarted: %w", name, err)
	}
	return err
}

// owner returns the name of the machine that owns the set of a machine, or "" during a handover.
func (m Machines) owner(ctx context.Context, name string) (string, error) {
	list, err := m.SameSet(ctx, name)
	for _, machine := range list {
		if machine.State == MachineOwner {
			return machine.Name, err
		}
	}
	return "", err
}
