package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/access/issuer/devissuer"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Dev is a planet of several locations in one process, with emulated delays between them.
type Dev struct {
	cfg    DevConfig
	shared shared
	made   string // generated root password
	key    string
	temp   string // data folder to be removed at the end
	failed chan error
	// taken are the addresses for clients, taken before anything is made: by location, or with several machines by address.
	taken   map[string]net.Listener
	watches sync.WaitGroup
	mu      struct {
		sync.Mutex
		nodes       map[string]*Node
		addresses   map[string]string
		order       []string
		groups      []stoppable                   // the machines of each location, if it has several
		furtherSets []func(context.Context) error // each starts a replica set
	}
}

// devMemory is what all locations of a dev planet share.
const (
	devCacheBytes    = 64 << 20
	devMemtableBytes = 4 << 20
	devOpenFiles     = 8 // for each location
)

// StartDev starts the planet and returns when every location serves, writes included.
func StartDev(ctx context.Context, cfg DevConfig) (_ *Dev, err error) {
	if err := cfg.resolveMachines(); err != nil {
		return nil, err
	}
	d := &Dev{cfg: cfg, failed: make(chan error, 1)}
	d.mu.nodes, d.mu.addresses = map[string]*Node{}, map[string]string{}
	if d.cfg.Logger == nil {
		d.cfg.Logger = slog.New(slog.DiscardHandler)
	}
	defer func() {
		if err != nil {
			_ = d.Close(context.WithoutCancel(ctx))
		}
	}()
	e, fs := cfg.Fixture.hardware(Config{Data: cfg.Data})
	if err := d.takePorts(ctx, e.Net); err != nil {
		return nil, err
	}
	if err := d.share(e, fs); err != nil {
		return nil, err
	}
	if err := d.startAll(ctx); err != nil {
		return nil, err
	}
	if err := d.awaitContact(ctx); err != nil {
		return nil, err
	}
	if err := d.startFurtherSets(ctx); err != nil {
		return nil, err
	}
	first := d.Node(cfg.Places[0].ID)
	if d.made = first.made.Password; cfg.RootPassword != nil {
		d.made = ""
	}
	return d, d.moveKey(first)
}

// takePorts takes the address of each location for clients, so that a port in use fails the start before a folder is made.
func (d *Dev) takePorts(ctx context.Context, network env.Net) error {
	d.taken = map[string]net.Listener{}
	if d.cfg.perLocation() > 1 {
		return d.takeMachinePorts(ctx, network)
	}
	for i, p := range d.cfg.Places {
		l, err := network.Listen(ctx, "tcp", d.listenAddress(i))
		if err != nil {
			return fmt.Errorf("location %s: listening for clients: %w", p.ID, err)
		}
		d.taken[p.ID] = l
	}
	return nil
}

// share prepares what the locations have in common.
func (d *Dev) share(e env.Env, fs disk.FS) error {
	if d.cfg.Data == "" {
		dir, err := disk.TempFolder("selvedge-dev-")
		if err != nil {
			return err
		}
		d.temp, d.cfg.Data = dir, dir
	}
	if err := fs.MkdirAll(d.cfg.Data, 0o700); err != nil {
		return fmt.Errorf("data folder: %w", err)
	}
	// Locations dial the ports of their last run, where another planet may listen now. With a common authority they would take it for their own.
	authority, err := mesh.NewRandomAuthority()
	if err != nil {
		return err
	}
	d.shared = shared{notables: newNotables(e.Clock), env: e, fs: fs, links: mesh.NewLinks(), authority: authority,
		plans: replication.NewPlans(d.cfg.shape()), pages: sync.OnceValue(pages), generatePassword: d.cfg.RootPassword == nil,
		addresses: d.address, node: d.Node, nodes: d.Nodes, open: d.cfg.RootPassword != nil && *d.cfg.RootPassword == ""}
	if len(d.cfg.Places) > d.shared.plans.Mesh() {
		d.tuneForLargePlanet()
	}
	// A store takes the room of its memtables out of the cache: those that it fills and flushes, and one to be used again.
	memtables := int64(cmp.Or(d.shared.memtables, pebble.DefaultMemtables) + 1)
	stores := len(d.cfg.Places)
	if d.cfg.perLocation() > 1 {
		stores *= 2 * d.cfg.perLocation() // the raft log is a store too
	}
	d.shared.cache = pebble.NewShared(devCacheBytes+memtables*int64(stores)*d.memtableBytes(), max(openFiles, devOpenFiles*stores))
	d.shared.stateCache = state.NewCache(state.DefaultCacheBytes)
	d.shared.searchCache = blockcache.New(blockcache.DefaultBytes)
	d.shared.records = newRecordCache(devCacheBytes)
	d.shared.functions = functionProcess(d.cfg.FunctionCommand, d.cfg.Data, e.Clock, d.cfg.Logger)
	if d.shared.tls, err = devCertificates(d.cfg.Data, e.Clock); err != nil {
		return fmt.Errorf("development certificate: %w", err)
	}
	if err := d.keepPlaces(); err != nil {
		return err
	}
	d.shared.devIssuer = devissuer.New(devissuer.Config{Origin: "http://" + d.listenAddress(0), KeyFile: filepath.Join(d.cfg.Data, "issuer.key"),
		Users: d.cfg.TestUsers, Clock: e.Clock}).Serve
	d.shared.test = d.cfg.Test
	d.shared.newKey = d.newKey(e.Rand)
	if err := d.recallKey(); err != nil {
		return err
	}
	if d.cfg.WAN.Measured {
		err = d.shared.links.EmulateWAN(d.cfg.Places)
	} else if d.cfg.WAN.RoundTrip > 0 {
		err = d.delayAll()
	}
	d.shared.notables.follow(d.shared.links)
	return err
}

func (d *Dev) delayAll() error {
	for _, a := range d.cfg.Places {
		for _, b := range d.cfg.Places {
			if a.ID == b.ID {
				continue
			}
			if err := d.shared.links.Set(a.ID, b.ID, mesh.LinkSettings{OneWay: d.cfg.WAN.RoundTrip / 2}); err != nil {
				return err
			}
		}
	}
	return nil
}

// config is the configuration of location i.
func (d *Dev) config(i int) Config {
	p := d.cfg.Places[i]
	c := DefaultConfig()
	c.Limits = d.cfg.Limits
	c.Limits.Memtable = d.memtableBytes()
	c.Location = LocationConfig{Name: p.ID, Latitude: p.Latitude, Longitude: p.Longitude, City: p.City, Country: p.Country}
	c.Data = filepath.Join(d.cfg.Data, p.ID)
	c.HTTP.Listen, c.Redis.Listen = d.listenAddress(i), d.cfg.redisAddress(i, 0)
	c.HTTP.SiteDomain = "localhost" // browsers resolve the names below it to this machine
	c.Mesh = MeshConfig{Listen: "127.0.0.1:0", Create: i == 0}
	c.Logger, c.Encryption, c.Fixture = d.cfg.Logger, d.cfg.Encryption, d.cfg.Fixture
	c.Protocols = d.cfg.Protocols
	c.Functions.Networks = []string{"127.0.0.0/8", "::1/128"} // where the programs run that one tries things with
	if i > 0 {
		c.Mesh.Join = []string{d.address(d.cfg.Places[0].ID)}
	} else {
		c.RootKey = d.key
		if d.cfg.RootPassword != nil {
			c.RootPassword = *d.cfg.RootPassword
		}
	}
	return c
}

// start starts location i, with what special adds to what it shares with the others.
func (d *Dev) start(ctx context.Context, i int, special func(*shared)) error {
	cfg := d.config(i)
	s := d.shared
	if special != nil {
		special(&s)
	}
	s.env, _ = cfg.Fixture.hardware(cfg)
	s.listener = d.taken[cfg.Location.Name]
	if offset := d.cfg.ClockOffsets[cfg.Location.Name]; offset != 0 {
		s.env.Clock = env.Offset(s.env.Clock, offset.Milliseconds())
	}
	s.starting = func(n *Node) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.nodes[n.cfg.endpoint()] = n
		d.mu.addresses[n.cfg.endpoint()] = n.cfg.Mesh.Advertise
		if len(d.cfg.Places) > s.plans.Mesh() {
			return // its neighbours dial it when all are let in
		}
		for _, other := range d.mu.nodes {
			other.nudge() // to dial the new address
		}
	}
	if d.cfg.perLocation() > 1 {
		return d.startFirstSet(ctx, i, cfg, s)
	}
	n, err := start(ctx, cfg, s)
	if err != nil {
		return fmt.Errorf("location %s: %w", cfg.Location.Name, err)
	}
	d.watches.Go(func() { d.watch(n.ctx, cfg.Location.Name, n) })
	return nil
}

// watch stops a location that is out of the planet; the others go on, if there are any. Another failure ends all.
func (d *Dev) watch(ctx context.Context, name string, n stoppable) {
	var err error
	select {
	case err = <-n.Failed():
	case <-ctx.Done():
		return
	}
	if errors.Is(err, ErrLeft) || errors.Is(err, ErrEvicted) {
		d.cfg.Logger.Warn("a location stops, the others go on", "location", name, "because", err)
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), endWithin)
		defer cancel()
		if err := n.Close(end); err != nil {
			d.cfg.Logger.Warn("while stopping", "location", name, "error", err)
		}
		d.mu.Lock()
		maps.DeleteFunc(d.mu.nodes, func(endpoint string, _ *Node) bool { return mesh.LocationOf(endpoint) == name })
		left := len(d.mu.nodes)
		d.mu.Unlock()
		d.forgetPlace(name, err)
		if left > 0 {
			return
		}
	}
	select {
	case d.failed <- fmt.Errorf("location %s: %w", name, err):
	default:
	}
}

// endWithin bounds the requests that a location finishes when it stops by itself.
const endWithin = 4 * time.Second

// startAll starts the first location, then the others, which may have to join through it. Only when the first was
// evicted from the planet that it once created, it joins through the others.
func (d *Dev) startAll(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first, rejoining := make(chan error, 1), make(chan struct{})
	go func() {
		first <- d.start(ctx, 0, func(s *shared) { s.rejoining = sync.OnceFunc(func() { close(rejoining) }) })
	}()
	var err error
	select {
	case err = <-first:
		if err == nil {
			err = d.startOthers(ctx)
		}
	case <-rejoining:
		if err = d.startOthers(ctx); err != nil {
			cancel()
		}
		err = errors.Join(<-first, err)
	}
	for _, n := range d.Nodes() {
		if err == nil {
			err = n.guard.held(ctx)
		}
	}
	return err
}

// Of a planet with many locations, so many open their stores and ask to be let in at a time.
const startsAtOnce = 12

// startOthers starts all locations but the first. Of many, each takes part when all are let in.
func (d *Dev) startOthers(ctx context.Context) error {
	if len(d.cfg.Places) <= d.shared.plans.Mesh() {
		return d.startEach(func(i int) error { return d.start(ctx, i, nil) })
	}
	ctx, cancel := context.WithCancel(ctx) // one that fails would leave the others waiting
	defer cancel()
	anchor, others := d.anchor(), len(d.cfg.Places)-1
	if anchor > 0 { // it lets the others in, so it cannot wait for them
		if err := d.start(ctx, anchor, nil); err != nil {
			return err
		}
		others--
	}
	all, places := newStartBarrier(others), make(chan struct{}, startsAtOnce)
	err := d.startEach(func(i int) error {
		if i == anchor {
			return nil
		}
		places <- struct{}{}
		var once sync.Once
		defer once.Do(func() { <-places })
		err := d.start(ctx, i, func(s *shared) {
			s.member = func(ctx context.Context) (err error) {
				once.Do(func() {
					<-places
					err = all.arrive(ctx)
				})
				return err
			}
		})
		if err != nil {
			cancel()
		}
		return err
	})
	for _, n := range d.Nodes() {
		n.introducePeers()
	}
	return err
}

// anchor is which location lets others into the planet, as the first one knows; 0 when that one has yet to join itself.
func (d *Dev) anchor() int {
	if first := d.Node(d.cfg.Places[0].ID); first != nil {
		if system := first.fabricByID(registry.SystemID); system != nil {
			name := membership.AnchorOf(system.fabric.Status().Members)
			return max(0, slices.IndexFunc(d.cfg.Places, func(p mesh.Place) bool { return p.ID == name }))
		}
	}
	return 0
}

// startEach runs start for all locations but the first, at once.
func (d *Dev) startEach(start func(i int) error) error {
	var wg sync.WaitGroup
	failed := make([]error, len(d.cfg.Places))
	for i := 1; i < len(d.cfg.Places); i++ {
		wg.Go(func() { failed[i] = start(i) })
	}
	wg.Wait()
	return errors.Join(failed...)
}

// Node finds a location by name, or one of its further replica sets as LOCATION.SET.
func (d *Dev) Node(name string) *Node {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.nodes[name]
}

// Nodes lists the locations that run.
func (d *Dev) Nodes() []*Node {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []*Node
	for _, p := range d.cfg.Places {
		if n := d.mu.nodes[p.ID]; n != nil {
			out = append(out, n)
		}
	}
	return out
}

func (d *Dev) address(name string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.addresses[name]
}

// Locations lists the locations in the order of their ports.
func (d *Dev) Locations() []api.Location {
	var out []api.Location
	for _, n := range d.Nodes() {
		out = append(out, n.Local())
	}
	return out
}

// APIKey is the key of the user root.
func (d *Dev) APIKey() string { return d.key }

// NewRootPassword is the root password if this start generated it, else empty.
func (d *Dev) NewRootPassword() string { return d.made }

// OpenToAll says that requests from this machine need no credentials.
func (d *Dev) OpenToAll() bool { return d.shared.open }

// CAFile is the certificate of the authority that signed the locations' certificates.
func (d *Dev) CAFile() string { return d.shared.tls.file }

// Failed gives the error after which the planet cannot go on.
func (d *Dev) Failed() <-chan error { return d.failed }

// Close stops all locations at once.
func (d *Dev) Close(ctx context.Context) error {
	nodes := d.running()
	failed := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { failed[i] = n.Close(ctx) })
	}
	wg.Wait()
	d.watches.Wait()
	for _, l := range d.taken {
		_ = l.Close() // closed already, where a location had it
	}
	if d.shared.exchange != nil {
		d.shared.exchange.Close()
	}
	if d.shared.cache != nil {
		d.shared.cache.Close()
	}
	closeFunctions(d.shared.functions)
	if d.temp != "" {
		failed = append(failed, disk.Real().RemoveAll(d.temp))
	}
	return errors.Join(failed...)
}
