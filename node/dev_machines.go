package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
)

// The development server (Dev) runs all locations of an installation (DevConfig.Places) in one process. This file gives each location several
// machines, so that failover can be tried locally. They form a Raft group, whose leader, the owner, runs the location's server (Node).
// Throughout, i is the index of a location, set that of a replica set in it, and k that of a machine in the set.

const (
	// maxDevMachines bounds the machines of all locations together. Each machine has two stores and sends heartbeats.
	maxDevMachines = 48
	// devMachineTimeout is longer than the default, because the machines compete for the same processors.
	devMachineTimeout = 2 * time.Second
	readmitInterval   = 250 * time.Millisecond
)

func devSetName(set int) string { return string(rune('a' + set)) }

// devMachineName returns a, b, c for the first set, and b1, b2, b3 for the second.
func devMachineName(set, k int) string {
	if set == 0 {
		return string(rune('a' + k))
	}
	return devSetName(set) + strconv.Itoa(k+1)
}

// devMachineFolder gives the first machine the location's own folder, so that a location of one machine keeps its data when it gains more.
func devMachineFolder(data, location string, set, k int) string {
	if set == 0 && k == 0 {
		return filepath.Join(data, location)
	}
	return filepath.Join(data, location+"."+devMachineName(set, k))
}

// devMachineAddress is a name that only devPorts resolves. Machines store each other's addresses, so these must not depend on ports.
func devMachineAddress(location string, set, k int) string {
	return devMachineName(set, k) + "." + location + ".localhost:8600"
}

// perLocation returns the number of machines of all sets of a location.
func (c *DevConfig) perLocation() int { return max(c.Sets, 1) * c.Machines }

// clientAddress is where a machine of location i serves clients. Here k counts through all sets.
func (c *DevConfig) clientAddress(i, k int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(c.Port+k*len(c.Places)+i))
}

// redisAddress is like clientAddress, and empty without a RedisPort.
func (c *DevConfig) redisAddress(i, k int) string {
	if c.RedisPort == 0 {
		return ""
	}
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(c.RedisPort+k*len(c.Places)+i))
}

// storedMachines returns how many machines a set has had in the data folder, and at least 1.
func (c *DevConfig) storedMachines(location string, set int) int {
	for k := machine.MaxMachines - 1; k > 0 && c.Data != ""; k-- {
		// An unreadable folder is reported later, when the machine starts.
		if found, _ := disk.Exists(disk.Real(), devMachineFolder(c.Data, location, set, k)); found {
			return k + 1
		}
	}
	return 1
}

// resolveMachines sets the default number of machines, and refuses a number that cannot work.
func (c *DevConfig) resolveMachines() error {
	if err := c.resolveSets(); err != nil {
		return err
	}
	stored := 1
	for _, p := range c.Places {
		stored = max(stored, c.storedMachines(p.ID, 0))
	}
	if c.Machines == 0 {
		c.Machines = stored
	}
	var problem string
	switch {
	case c.Machines < 1 || c.Machines > machine.MaxMachines:
		problem = fmt.Sprintf("want 1 to %d", machine.MaxMachines)
	case c.Machines < stored:
		problem = fmt.Sprintf("the locations in data folder %s have %d: start at least as many, or use another folder", c.Data, stored)
	case c.perLocation() == 1:
		return nil
	case c.perLocation()*len(c.Places) > maxDevMachines:
		problem = fmt.Sprintf("one process runs at most %d machines: start at most %d locations", maxDevMachines, maxDevMachines/c.perLocation())
	case len(c.Places) > c.shape().Mesh:
		problem = "the locations must form a full mesh"
	case c.Port+c.perLocation()*len(c.Places)-1 > 65535:
		problem = fmt.Sprintf("they need %d ports from %d on: choose a lower port", c.perLocation()*len(c.Places), c.Port)
	default:
		return nil
	}
	return fmt.Errorf("%w: machines %d: %s", ErrConfiguration, c.Machines, problem)
}

// takeMachinePorts opens two listeners for each machine, and keeps them in d.taken: a fixed port for clients, and any free port
// for the other machines.
func (d *Dev) takeMachinePorts(ctx context.Context, network env.Net) error {
	for i, p := range d.cfg.Places {
		for k := range d.cfg.perLocation() {
			clients, set, k := d.cfg.clientAddress(i, k), k/d.cfg.Machines, k%d.cfg.Machines
			for name, address := range map[string]string{clients: clients, devMachineAddress(p.ID, set, k): "127.0.0.1:0"} {
				l, err := network.Listen(ctx, "tcp", address)
				if err != nil {
					return fmt.Errorf("location %s, machine %s: %w", p.ID, devMachineName(set, k), err)
				}
				d.taken[name] = l
			}
		}
	}
	return nil
}

// devPorts is a network in which some addresses stand for listeners that are already open.
type devPorts struct {
	env.Net
	listeners map[string]net.Listener
}

// Listen implements env.Net.
func (p devPorts) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	if l := p.listeners[address]; l != nil {
		return l, nil
	}
	return p.Net.Listen(ctx, network, address)
}

// Dial implements env.Net.
func (p devPorts) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if l := p.listeners[address]; l != nil {
		address = l.Addr().String()
	}
	return p.Net.Dial(ctx, network, address)
}

// machineConfig derives the configuration of machine k from that of location i.
func (d *Dev) machineConfig(c Config, i, set, k int) Config {
	location := c.Location.Name
	c.Data = devMachineFolder(d.cfg.Data, location, set, k)
	c.FunctionCommand = d.cfg.FunctionCommand                                                                                              // a machine does not use the shared process
	c.HTTP.Listen, c.HTTP.FallbackURL = d.cfg.clientAddress(i, set*d.cfg.Machines+k), "http://"+d.cfg.clientAddress(i, set*d.cfg.Machines) // the set keeps its URL after a failover
	c.Redis.Listen = d.cfg.redisAddress(i, set*d.cfg.Machines+k)
	c.Machine = MachineConfig{Name: devMachineName(set, k), Listen: devMachineAddress(location, set, k), Timeout: devMachineTimeout}
	for other := range d.cfg.Machines {
		if set > 0 {
			c.Machine.Set, c.Machine.FirstSet = devSetName(set), append(c.Machine.FirstSet, devMachineAddress(location, 0, other))
		}
		if other != k {
			c.Machine.Join = append(c.Machine.Join, devMachineAddress(location, set, other))
		}
	}
	return c
}

// startMachines returns when all machines of a set of location i are ready.
func (d *Dev) startMachines(ctx context.Context, i int, group *devGroup, cfg Config, s shared) error {
	location, set := cfg.Location.Name, group.set
	s.env.Net = devPorts{s.env.Net, d.taken}
	ctx, fail := context.WithCancelCause(ctx)
	var starts, readmission sync.WaitGroup
	defer readmission.Wait()
	defer fail(nil)
	readmission.Go(func() { d.readmit(ctx, location, set) })
	for k := 0; k < d.cfg.Machines && ctx.Err() == nil; k++ {
		own := d.machineConfig(cfg, i, set, k)
		isFounder := k == 0 && d.cfg.storedMachines(location, set) == 1
		if isFounder {
			own.Machine.Join = nil
		}
		starts.Go(func() {
			if err := group.start(ctx, k, own, s); err != nil {
				fail(fmt.Errorf("location %s, machine %s: %w", location, own.Machine.Name, err))
			}
		})
		// The founder of a new group must be up before the others join. An existing group needs a majority, so its machines start together.
		if isFounder {
			starts.Wait()
		}
	}
	starts.Wait()
	return context.Cause(ctx)
}

// readmit adds back the machines that were removed from the Raft group in an earlier run, which would otherwise never become ready.
func (d *Dev) readmit(ctx context.Context, location string, set int) {
	for env.Sleep(ctx, d.shared.env.Clock, readmitInterval) == nil {
		n := d.Node(registry.EndpointOf(location, devSetName(set)))
		if n == nil || !n.started.Load() {
			continue
		}
		members := n.shared.owned.Machine.Members()
		for k := range d.cfg.Machines {
			if !slices.ContainsFunc(members.List(), func(s machine.Status) bool { return s.Name == devMachineName(set, k) }) {
				_ = members.Add(ctx, devMachineAddress(location, set, k)) // a new machine is refused, and joins by itself
			}
		}
	}
}

// DevMachine is one machine of the installation that Dev runs.
type DevMachine struct{ Location, Name, URL string }

// Machines lists the machines of all locations, or nothing if each has only one.
func (d *Dev) Machines() (list []DevMachine) {
	if d.cfg.perLocation() == 1 {
		return nil
	}
	for i, p := range d.cfg.Places {
		for k := range d.cfg.perLocation() {
			list = append(list, DevMachine{p.ID, devMachineName(k/d.cfg.Machines, k%d.cfg.Machines), "http://" + d.cfg.clientAddress(i, k)})
		}
	}
	return list
}

// devGroup holds the machines of one replica set, which form a Raft group. They stop together.
type devGroup struct {
	set      int
	ctx      context.Context // ends with Close
	stop     context.CancelFunc
	machines []*Machine // nil for those that have not started
	failed   chan error
}

func newDevGroup(set, size int, failed chan error) *devGroup {
	g := &devGroup{set: set, machines: make([]*Machine, size), failed: failed}
	g.ctx, g.stop = context.WithCancel(context.Background())
	return g
}

func (g *devGroup) start(ctx context.Context, k int, cfg Config, s shared) error {
	m, err := startMachine(ctx, cfg, s, func() {})
	if err != nil {
		return err
	}
	g.machines[k] = m
	go func() {
		select {
		case err := <-m.Failed():
			g.failed <- err
		case <-g.ctx.Done():
		}
	}()
	return nil
}

// Close stops the leading machine (the owner) first, because its last writes need a majority.
func (g *devGroup) Close(ctx context.Context) error {
	g.stop()
	failed := make([]error, len(g.machines))
	owner := g.drainFollowers(ctx)
	if owner >= 0 {
		failed[owner] = g.machines[owner].Close(ctx)
	}
	var closing sync.WaitGroup
	for k, m := range g.machines {
		if m != nil && k != owner {
			closing.Go(func() { failed[k] = m.Close(ctx) })
		}
	}
	closing.Wait()
	return errors.Join(failed...)
}

// drainFollowers keeps the leadership from passing to a machine that is about to stop. It returns the owner's index, or -1.
func (g *devGroup) drainFollowers(ctx context.Context) int {
	for k, m := range g.machines {
		isOwner := func(s machine.Status) bool {
			return s.Name == devMachineName(g.set, k) && s.State == machine.StateOwner
		}
		if m == nil || !slices.ContainsFunc(m.Members().List(), isOwner) {
			continue
		}
		for _, s := range m.Members().List() {
			if s.Name != devMachineName(g.set, k) && s.State != machine.StateDown {
				_ = m.Members().Drain(ctx, s.Name) // at worst that machine takes over for a moment
			}
		}
		return k
	}
	return -1
}

// running lists what Close must stop. In a location of several machines, the leading machine closes the Node.
func (d *Dev) running() (list []stoppable) {
	if d.cfg.perLocation() > 1 {
		d.mu.Lock()
		defer d.mu.Unlock()
		return slices.Clone(d.mu.groups)
	}
	for _, n := range d.Nodes() {
		list = append(list, n)
	}
	return list
}
