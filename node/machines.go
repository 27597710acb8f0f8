package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/fabric"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/gateway/redis"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/renewal"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Machine is one server of a location that has several, which replicate one store with Raft to survive the loss of a server. While it is
// their leader, it runs the location's database server, a Node.
type Machine struct {
	*machine.Machine
	url     string
	release func()
}

// StartMachine starts one such server. Use it instead of Start if the configuration has a machine name.
func StartMachine(ctx context.Context, cfg Config) (*Machine, error) {
	e, fs := cfg.Fixture.hardware(cfg)
	return startMachineOn(ctx, cfg, e, fs)
}

// startMachineOn is StartMachine with a given clock, network and disk.
func startMachineOn(ctx context.Context, cfg Config, e env.Env, fs disk.FS) (*Machine, error) {
	if problems := cfg.Validate(); len(problems) > 0 {
		return nil, fmt.Errorf("%w: %s", ErrConfiguration, problems[0])
	}
	// These resources outlive changes of leader. notables holds recent events for operators, and pages serves the web console and documentation.
	s := shared{env: e, fs: fs, notables: newNotables(e.Clock), plans: replication.NewPlans(cfg.Fixture.linkShape()), pages: sync.OnceValue(pages)}
	var err error
	// The mesh is the network between locations. Its certificate authority is derived from the key only once, because that takes longer than a
	// change of leader.
	if cfg.Mesh.Key != "" {
		if s.authority, err = cfg.Fixture.authority(cfg.Mesh.Key); err != nil {
			return nil, err
		}
	}
	s.cache = pebble.NewShared(cfg.Limits.Cache, openFiles)
	s.records, s.searchCache = newRecordCache(cfg.Limits.RecordCache), newSearchCache(&cfg.Limits)
	return startMachine(ctx, cfg, s, s.cache.Close)
}

// startMachine calls cleanup when the machine has stopped, or has failed to start.
func startMachine(ctx context.Context, cfg Config, s shared, cleanup func()) (_ *Machine, err error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("machine", cfg.Machine.Name)
	s.followed = new(fabric.Followers) // the read-only replicas of fabrics that other machines run
	s.auditBacklog, s.sets, s.redis = new(audit.Backlog), new(sets.LastCatalog), new(redis.Counters)
	if set := cfg.Machine.setName(); set != registry.FirstSet {
		cfg.Logger, cfg.Mesh.Create, cfg.RootPassword = cfg.Logger.With("set", set), false, "" // all sets can share the location's configuration
	}
	host := &machineHost{cfg: cfg, shared: s, log: cfg.Logger.With("location", cfg.Location.Name)}
	certificates := renewal.New(renewal.Config{Clock: s.env.Clock, Log: host.log, Read: readPEM, Note: func(string) {}})
	renewing, stop := context.WithCancel(context.Background())
	var work sync.WaitGroup
	m := &Machine{release: sync.OnceFunc(func() {
		stop()
		work.Wait()
		cleanup()
	})}
	config, err := host.machineConfig(ctx, certificates)
	if err == nil {
		work.Go(func() { certificates.Run(renewing) })
		m.url = host.url
		m.Machine, err = machine.Start(ctx, cfg.Fixture.wrapMachine(config))
	}
	if errors.Is(err, machine.ErrConfiguration) {
		err = fmt.Errorf("%w: %w", ErrConfiguration, err)
	}
	if err != nil {
		m.release()
		return nil, adviseOnDamage(err, cfg.Data)
	}
	return m, nil
}

// URL is the address for clients.
func (m *Machine) URL() string { return m.url }

// Close transfers leadership if this machine is the leader, and stops the machine.
func (m *Machine) Close(ctx context.Context) error {
	defer m.release()
	return m.Machine.Close(ctx)
}

// machineConfig builds the configuration for machine.Start, and opens its listeners.
func (h *machineHost) machineConfig(ctx context.Context, certificates *renewal.Keeper) (c machine.Config, err error) {
	cfg, own := &h.cfg, h.cfg.Machine
	// These stop all machines instead of causing a failover: the location has left the cluster or was removed from it.
	fatalErrors := []machine.FatalError{{Kind: "set-removed", Err: sets.RemovedError{}}, {Kind: "left", Err: ErrLeft}, {Kind: "evicted", Err: ErrEvicted},
		{Kind: "set-replaced", Err: sets.ErrReplaced}}
	c = machine.Config{Name: own.Name, Address: own.address(), Join: own.Join, Timeout: own.Timeout, Data: cfg.Data, DiskReserve: cfg.Limits.DiskReserve,
		MaxClockOffset: cfg.Limits.ClockOffset, FatalErrors: fatalErrors, FS: h.shared.fs, Env: h.shared.env, Log: h.log, Host: h}
	front := web_.Config{Log: h.log, Multiplex: cfg.HTTP.Multiplex, PlainRefused: !cfg.HTTP.TLS.Empty(), AskCertificates: len(cfg.MQTT.Authorities) > 0, Connections: int(cfg.Limits.Connections)}
	c.Protocols = func(d *dispatch.Dispatcher) ([]listen.Protocol, error) { return cfg.clientProtocols(d, h.shared.redis) }
	c.Fronts = func(d *dispatch.Dispatcher, notReady func() string, protocols []listen.Protocol) (direct, forwarded machine.Front) {
		front.Protocols = protocols
		return web_.NewFront(front, d, notReady), web_.NewInnerFront(machine.MaxMachines*front.Connections, d, h.log)
	}
	if c.Identity, err = h.shared.meshIdentity(cfg, certificates); err != nil {
		return c, err
	}
	if front.TLS, err = h.shared.webTLS(cfg, certificates); err != nil {
		return c, err
	}
	if c.Listeners, err = h.listen(ctx); err != nil {
		return c, err
	}
	h.url = cfg.HTTP.urlOf(c.Listeners.Clients[0])
	c.About = machine.About{Version: Version, Level: cfg.Machine.featureLevel(), Mesh: meshAddresses(cfg, c.Listeners.Mesh.Addr().String())}
	if c.SetAddresses = h.setAddresses; own.setName() != registry.FirstSet {
		c.About.Set = own.Set
	}
	cfg.Mesh.Advertise = c.About.Mesh[0]
	return c, nil
}

func (h *machineHost) listen(ctx context.Context) (machine.Listeners, error) {
	var open []net.Listener
	for _, port := range []struct{ callers, address string }{
		{"other machines", h.cfg.Machine.Listen}, {"other locations", h.cfg.Mesh.Listen}, {"clients", h.cfg.HTTP.Listen},
	} {
		l, err := h.shared.env.Net.Listen(ctx, "tcp", port.address)
		if err != nil {
			return machine.Listeners{}, fmt.Errorf("listening for %s: %w", port.callers, errors.Join(err, closeListeners(open)))
		}
		open = append(open, l)
	}
	others, err := h.cfg.listenForProtocols(ctx, h.shared.env.Net)
	if err != nil {
		return machine.Listeners{}, errors.Join(err, closeListeners(open))
	}
	return machine.Listeners{Machines: open[0], Mesh: open[1], Clients: append(open[2:], others...)}, nil
}

// meshAddresses lists where other locations may reach this machine. All machines may share one mesh.advertise, which
// then leads to the first of them or to a load balancer, so the machine's own address is listed second.
func meshAddresses(cfg *Config, listening string) []string {
	if !dialable(listening) {
		host, _, _ := net.SplitHostPort(cfg.Machine.address())
		_, port, _ := net.SplitHostPort(listening)
		listening = net.JoinHostPort(host, port)
	}
	return slices.Compact([]string{cmp.Or(cfg.Mesh.Advertise, listening), listening})
}

// dispatcher returns that of the machine, or nil in a location of one machine.
func (s *shared) dispatcher() *dispatch.Dispatcher {
	switch {
	case s.follower != nil:
		return s.follower.Machine.Dispatcher()
	case s.owned != nil:
		return s.owned.Machine.Dispatcher()
	}
	return nil
}
