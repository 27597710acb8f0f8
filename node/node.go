// Package node builds a location from its configuration: it opens the store, the fabrics that live there, their
// replication, the transport to other locations, the gateways, and stops them in reverse. It is the only package
// that knows all parts, and the only one that constructs them.
//
// Guarantees: a location that Start returned serves; everything that it acknowledged survives a kill; Close waits
// for requests that run, loses nothing, and leaves no goroutine. A data folder belongs to one location: opening it
// under another name fails.
//
// Not guaranteed: that a joining location is up to date when Start returns, only that it holds a consistent copy.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/gateway/redis"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/renewal"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

// shared is what the locations of one process share. In a process with one location it holds only that one's.
type shared struct {
	env          env.Env
	fs           disk.FS
	cache        *pebble.Shared
	stateCache   *state.Cache
	searchCache  *blockcache.Cache
	records      *recordcache.Cache
	links        *mesh.Links    // emulated, nil in serve
	exchange     *mesh.Exchange // of very many locations, else nil
	plans        *replication.Plans
	awaitsClocks bool                     // the location serves only after its hold; those of a dev planet start in turn, and share a clock
	ping         time.Duration            // between two pings of a stream, 0 for the usual time
	decoded      *replication.DecodeCache // nil unless very many locations share the process
	load         *replication.ProcessLoad // likewise
	tailBytes    int                      // of the changelog in memory, for each fabric; zero for the default
	recentKeys   int                      // that the sequencer of each fabric remembers; zero for the default
	memtables    int                      // that a store holds at most; zero for the default
	compares     time.Duration            // least mean time between comparisons with a directory that changes
	pages        func() map[string]http.Handler
	authority    *mesh.KeyAuthority
	addresses    func(location string) string // of the mesh, when the process knows them; nil in serve
	tls          *certificates                // of the development certificate authority, nil in serve
	open         bool                         // requests without credentials are root's
	node         func(name string) *Node      // finds a location of this process, nil in serve
	nodes        func() []*Node
	listener     net.Listener // for clients, when it was taken before the start
	starting     func(*Node)  // called when the location's mesh address is known; may be nil
	// auditBacklog outlasts the roles of a machine. It is nil in a location of one machine.
	auditBacklog *audit.Backlog
	redis        *redis.Counters // likewise
	// generatePassword gives a new root user a random password. Only a dev planet sets it, because nothing else shows that password.
	generatePassword bool
	// rejoining is called when the location must join the planet again before it can go on, nil where nobody waits.
	rejoining func()
	// member is called when the location is a member of its planet, and returns when it may take part; nil where nobody waits for others.
	member func(context.Context) error
	// isolatedTenant is the tenant whose data an IsolatedCopy serves, empty for other locations.
	isolatedTenant string
	// newKey makes up and keeps the root API key of a planet that has none, nil in serve; remembered says that the key in
	// the configuration is from there, for a planet that may have it no more.
	newKey     func(tenant string) (string, error)
	remembered bool
	notables   *notables
	functions  *sandbox.Process  // nil: functions run in this process
	owned      *ownership        // nil unless this machine owns a location of several
	follower   *follower         // nil unless another machine owns the location
	followed   *fabric.Followers // nil in a location of one machine

	sets *sets.LastCatalog // likewise
	// devIssuer serves the OpenID issuer of a dev planet. It is nil in serve.
	devIssuer func(http.ResponseWriter, *http.Request) bool
	// test is nil outside selvedge dev --test.
	test *DevTest
}

// Node is one running location.
type Node struct {
	cfg         Config
	shared      shared
	env         env.Env
	log         *slog.Logger
	db          *store
	registry    registry.Registry
	backups     *backups
	transport   *mesh.Transport
	streams     meshStreams // the transport, or on a follower its way through the owner
	meshNet     fallbackNet
	meshCalls   *meshcall.Table
	level       uint32        // of features, which all machines of the location have
	floor       atomic.Uint32 // see floorLevel
	tooOld      feature.Refusals
	routes      *machineroute.Table // nil in a location of one machine
	delegator   *delegator          // nil unless shared.owned is set
	sets        *sets.Set           // likewise
	setAccounts setAccounts
	directory   listingCache
	regions     *regionDirectory
	memories    streamMemories
	oldCopies   api.OldCopies
	purges      api.PurgeNotes
	catalog     atomic.Uint64 // grows when a name may stand for another fabric, or for one that is being copied
	guard       *guard
	members     *membership.Service
	voters      *memberVoters
	local       *local.Location
	files       *erasure.Files
	erasure     *erasure.Service
	elections   *restore.Elections
	access      *access.Access
	tenant      string
	web         *web
	renewal     *renewal.Keeper
	upkeep      *query.Engine // of materialized queries: what users run neither delays it nor waits for it
	whole       chan struct{} // has an element for each of them that runs as a whole
	trusted     *sandbox.Pool // runs the functions of trusted tenants, nil without any
	meter       *meter
	usage       usage
	traces      traces
	serving     chan struct{} // closed when the start is complete
	changed     atomic.Uint64 // grows when a fabric here changes in what the directory is compared with
	mu          waitlock.Mutex
	extra       map[string]string // addresses of peers beside those that members tell
	dropping    sync.Map          // ids of the fabrics being dropped now
	hosted      map[string]*hosted
	byName      map[registry.FabricName]*hosted
	copied      sync.Map       // registry.FabricName to *hosted: fabrics that were copied to this location since its start
	making      waitlock.Mutex // held while a fabric is created or dropped here
	linkGrace   linkGrace
	peerUpdates peerUpdates
	// roomWanted is how many bytes must be free before a store that is read-only is opened for writes; 0 while it takes them.
	roomWanted int64
	lifetime
}

// lifetime is what ends a node.
type lifetime struct {
	ctx     context.Context
	stop    context.CancelFunc
	giveUp  context.CancelCauseFunc // ends the start, if that still runs
	work    workGroup
	failed  chan error
	made    access.Root // what Bootstrap generated
	last    func()      // done when everything is closed
	started atomic.Bool
	since   time.Duration // monotonic, of the start
	ending  sync.Once
	broken  sync.Once // the store
	ended   error     // what Close returned
}

// Start starts a location of its own process and returns when it serves, writes included.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	e, fs := cfg.Fixture.hardware(cfg)
	return startOn(ctx, cfg, e, fs)
}

// startOn is Start on a given machine.
func startOn(ctx context.Context, cfg Config, e env.Env, fs disk.FS) (*Node, error) {
	if wrong := cfg.Validate(); len(wrong) > 0 {
		return nil, fmt.Errorf("%w: %s", ErrConfiguration, wrong[0])
	}
	if cfg.Machine.Name != "" {
		return nil, fmt.Errorf("%w: machine.name: a location of several machines starts with StartMachine", ErrConfiguration)
	}
	s := shared{env: e, fs: fs, notables: newNotables(e.Clock), plans: replication.NewPlans(plan.Default()), pages: pages}
	s.cache, s.stateCache = pebble.NewShared(cfg.Limits.Cache, openFiles), state.NewCache(cfg.Limits.StateCache)
	s.searchCache = newSearchCache(&cfg.Limits)
	s.records = newRecordCache(cfg.Limits.RecordCache)
	s.functions = functionProcess(cfg.FunctionCommand, cfg.Data, e.Clock, cfg.Logger)
	return startServing(ctx, cfg, s, func() {
		s.cache.Close()
		closeFunctions(s.functions)
	})
}

// startServing returns when the location takes writes. It calls last when the location has stopped, or has failed to start.
func startServing(ctx context.Context, cfg Config, s shared, last func()) (*Node, error) {
	s.awaitsClocks = true
	n, err := start(ctx, cfg, s)
	if err != nil {
		last()
		return nil, err
	}
	n.last = last
	return n, nil
}

const openFiles = 512

// streamPings is after how many pings without an answer a stream is broken, where they have a time of their own.
const streamPings = 4

func newNode(cfg Config, s shared) *Node {
	n := &Node{cfg: cfg, shared: s, env: s.env, log: cfg.Logger, level: cfg.Machine.featureLevel(), hosted: map[string]*hosted{}, byName: map[registry.FabricName]*hosted{},
		serving: make(chan struct{}), extra: map[string]string{}}
	if n.log == nil {
		n.log = slog.New(slog.DiscardHandler)
	}
	n.log = n.log.With("location", cfg.Location.Name)
	n.tooOld.Clock, n.tooOld.Log = n.env.Clock, n.log
	n.lifetime.ctx, n.lifetime.stop = context.WithCancel(context.Background())
	n.failed = make(chan error, 1)
	n.local = &local.Location{Host: locationHost{n}, Name: cfg.Location.Name, Folder: cfg.Data, Env: n.env, Log: n.log}
	n.elections = newElections(n)
	n.regions = &regionDirectory{node: n, absent: sync.OnceValue(func() *fabric.Fabric { return emptyFabric(s.env) })}
	n.regions.routers = locationroute.NewRouters(cfg.Location.Name, s.env.Clock)
	n.erasure = newErasureService(n)
	n.regions.registerChanges()
	failovers{n}.register()
	parentVectorCall.Handle(n.regions, serveParentVector)
	sets.HandleSilence(n.regions, n.setPurger)
	copyToParentCall.Handle(n.regions, n.regions.serveDefinitions)
	reservationCall.Handle(n.regions, serveReservations)
	n.since = n.env.Clock.Monotonic()
	n.guard = newGuard(n.env.Clock, cfg.Limits.ClockOffset, n.all)
	n.guard.tell = func(level, kind, text string) { n.note(level, kind, "", "%s", text) }
	n.guard.report, n.guard.stampMs, n.guard.follows = n.reportClock, n.systemStampMs, s.follower != nil
	n.members = newMembers(n)
	n.meshCalls = newMeshCalls(n)
	n.renewal = renewal.New(renewal.Config{Clock: n.env.Clock, Log: n.log, Read: readPEM,
		Note: func(text string) { n.note(api.EventWarn, "certificate", "", "%s", text) }})
	n.upkeep, n.whole = upkeepEngine(n), make(chan struct{}, matview.MaxRefreshes)
	if s.owned != nil {
		n.level, n.delegator = s.owned.level, newDelegator(n)
		n.routes = n.delegator.routes
	}
	return n
}

// start opens the store, the transport and the fabrics, and joins the planet when the location is new.
func start(ctx context.Context, cfg Config, s shared) (_ *Node, err error) {
	n := newNode(cfg, s)
	ctx, n.giveUp = context.WithCancelCause(ctx)
	defer func() {
		if err != nil {
			_ = n.Close(context.WithoutCancel(ctx))
			err = adviseOnDamage(err, cfg.Data)
		}
		if err != nil && errors.Is(context.Cause(ctx), ErrReopen) {
			err = fmt.Errorf("%w: %w", ErrReopen, err)
		}
		n.giveUp(nil)
	}()
	if err := n.listen(ctx); err != nil {
		return nil, err
	}
	if err := n.openWeb(); err != nil { // first: the health pages answer while the store is opened
		return nil, err
	}
	if err := n.openStore(); err != nil {
		return nil, err
	}
	n.guard.resume(n.registry.TimeAt(registry.ProvenKey))
	if err := n.openTransport(); err != nil {
		return nil, err
	}
	n.go_(n.renewal.Run)
	if s.starting != nil {
		s.starting(n)
	}
	if err := n.openPlanet(ctx); err != nil {
		return nil, err
	}
	n.limitHold()
	n.members.UpdateFloor(ctx)
	if err := n.openAccess(ctx); err != nil {
		return nil, err
	}
	n.confirmIfAlone() // a new replica set knows the members only now
	checkSignUp(n)
	if n.meter, err = newMeter(n); err != nil {
		return nil, err
	}
	n.startUpkeep()
	if hasJustJoined := len(n.fabricByID(registry.SystemID).sources) > 0; hasJustJoined {
		n.members.Placement().AwaitFabrics(ctx)
	}
	n.sets.AwaitPassives(ctx)
	if s.awaitsClocks { // reads depend on the time too
		if err := n.guard.held(ctx); err != nil {
			return nil, err
		}
	}
	n.serveWeb()
	close(n.serving)
	if n.sets != nil {
		startReplicaSet(n)
	}
	return n, nil
}

// startUpkeep starts the background work that belongs to no fabric.
func (n *Node) startUpkeep() {
	s := &n.shared
	n.go_(n.meter.run)
	if s.owned == nil { // each of several machines does this for its own copy
		n.go_(func(ctx context.Context) { scrub(ctx, n.db.DB, n.env.Clock, n.log) })
	} else {
		n.go_(func(ctx context.Context) { s.owned.announceMachines(ctx, n.env.Clock, n.nudge) })
		n.go_(func(ctx context.Context) { s.owned.watchLevel(ctx, n.env.Clock, n.fail) })
		n.go_(n.delegator.balancer.run)
	}
	n.warnOfTestDisk()
	n.go_(n.watchDisk)
	n.go_(n.members.WatchFloor)
	if n.db.ReadOnly() == nil {
		if s.isolatedTenant == "" { // the fabrics of an IsolatedCopy stay as the backup has them
			n.go_(n.members.Reconcile)
		}
		n.go_(n.files.PurgeDeparted)
		n.go_(func(context.Context) { forgetDropped(n.db.DB, n.log) })
	}
	n.go_(n.guard.watch)
	n.go_(n.storeProvenTime)
}

// ErrInUse marks errors of Start and StartDev about a data folder that is served from already.
var ErrInUse = kv.ErrLocked

// go_ runs work on a goroutine that Close waits for.
func (n *Node) go_(work func(context.Context)) {
	n.work.Go(func() { work(n.ctx) })
}

func (n *Node) openStore() error {
	if owned := n.shared.owned; owned != nil {
		n.useStore(&store{DB: owned.Store.DB, writer: owned.Store, handoff: owned.handoff, sessions: owned.sessions()})
	} else if db, err := openOwnStore(n); err != nil {
		return err
	} else {
		n.useStore(db)
		damageWatch{n}.reportDiscarded()
	}
	id, found, err := n.registry.Identity()
	if err != nil {
		return err
	}
	if found && id.Location != n.cfg.endpoint() {
		return n.cfg.wrongFolder(id.Location)
	}
	if err := id.CheckFloor(n.cfg.Machine.featureLevel()); err != nil {
		return err
	}
	n.floor.Store(id.Floor)
	if n.backups, err = openBackups(&n.cfg, n.db, n.agreedEnv(), n.log); err != nil {
		return err
	}
	if err := openReplicaSet(n); err != nil {
		return err
	}
	if err := n.sets.BeginRecovery(id, n.cfg.Data); err != nil {
		return err
	}
	journal := openKeyJournal(n.registry, n.env, n.log)
	n.regions.routers.UseJournal(journal)
	n.go_(journal.run)
	if err := n.beReadOnly(); err != nil {
		return err
	}
	if err := n.checkRoot(id.Tenant); err != nil {
		return err
	}
	if err := disk.MakePrivate(n.cfg.Data); err != nil {
		n.log.Warn("other users of this machine can look into the data folder", "folder", n.cfg.Data, "error", err)
	}
	if n.tenant = id.Tenant; !found {
		id = registry.Identity{Location: n.cfg.endpoint()}
		return n.registry.SetIdentity(id)
	}
	return nil
}

// storeFailed is called when the store has failed for good: this location takes no more writes, and says so, until
// it is restarted. The health page goes on. Where the disk was full it asks to be started again at once.
func (n *Node) storeFailed(err error) {
	n.broken.Do(func() { // the store says it, and each fabric
		if f := n.shared.follower; f != nil {
			f.fail(err)
			return
		}
		if n.shared.owned != nil { // the machine knows whether it was deposed or its disk has failed
			n.log.Info("a write has failed, so the location stops on this machine", "error", err)
			n.fail(ErrReopen)
			n.giveUp(ErrReopen)
			return
		}
		if errors.Is(err, kv.ErrFull) {
			n.log.Error("the disk is full: the location opens its store again, read-only until there is room", "error", err)
			n.fail(ErrReopen)
			n.giveUp(ErrReopen) // what it waits for, as for a copy of the planet, does not come
			return
		}
		n.log.Error("the store has failed, writes are refused until the location is restarted", "error", err)
		// Every tenant reads this: what the error says of the machine stays in the log.
		n.note(api.EventError, "disk", "", "the store has failed, writes are refused until the location is restarted; its log says why")
	})
}

func (n *Node) openTransport() error {
	identity, err := n.shared.meshIdentity(&n.cfg, n.renewal)
	if err != nil {
		return err
	}
	n.meshNet.Net, n.meshNet.clock = n.env.Net, n.meshClock()
	if owned := n.shared.owned; owned != nil {
		n.meshNet.Net = owned.Mesh
	}
	n.transport, err = mesh.New(mesh.Config{Name: n.cfg.endpoint(), Identity: identity, Env: env.Env{Clock: n.meshNet.clock, Rand: n.env.Rand, Net: &n.meshNet}, Handler: n,
		Level: n.level, Floor: n.floorLevel, OnTooOld: n.tooOld.Add,
		OnCall: n.cfg.Fixture.callHandler(n), Planet: n.members.Founder.PlanetID, Foreign: n.members.Founder.PredatesPlanet, Links: n.shared.links, Exchange: n.shared.exchange, Ping: n.shared.ping, Timeout: streamPings * n.shared.ping})
	if err != nil {
		return err
	}
	n.streams = n.transport
	address, err := n.transport.Listen(n.cfg.Mesh.Listen)
	if err != nil {
		return fmt.Errorf("listening for other locations: %w", err)
	}
	if n.cfg.Mesh.Advertise == "" {
		n.cfg.Mesh.Advertise = address.String()
	}
	n.local.Address = n.cfg.Mesh.Advertise
	return nil
}

func (s *shared) meshIdentity(cfg *Config, certificates *renewal.Keeper) (*mesh.Identity, error) {
	name := cfg.Location.Name
	if s.authority != nil {
		return s.authority.Identity(name)
	}
	if cfg.Mesh.Key != "" {
		return keyIdentity(cfg)
	}
	files := cfg.Mesh.TLS
	var identity *mesh.Identity
	err := certificates.Keep(renewal.Source{Of: "locations", Key: "mesh.tls", Files: []string{files.Cert, files.Key, files.CA},
		Take: func(pem [][]byte) (err error) {
			if identity != nil {
				return identity.Renew(pem[0], pem[1], pem[2])
			}
			identity, err = mesh.NewCertificateIdentity(name, pem[0], pem[1], pem[2])
			return err
		}})
	return identity, err
}

const maxPEM = 1 << 20

func readPEM(file string) ([]byte, error) {
	data, err := disk.ReadFile(disk.Real(), file, maxPEM)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("file %s does not exist", file)
	}
	return data, err
}

func (n *Node) openAccess(ctx context.Context) error {
	system := n.fabricByID(registry.SystemID)
	if err := system.awaitReady(ctx); err != nil {
		return err
	}
	err := finishUpgrade(ctx, n) // users' documents must not be read as roles or tenants
	if err != nil {
		return err
	}
	n.access, err = access.Open(*showPart(n, &access.Config{System: system.fabric, Clock: &n.guard.agreed, Rand: n.env.Rand,
		Open: n.shared.open, OpenTenant: cmp.Or(n.shared.isolatedTenant, n.tenant), Home: system.reg.Tenant, Operations: operation.Denials(),
		FabricCreations: n.regions.reader().FabricCreations, Fabric: n.regions.usableCopy, Floor: n.floorLevel, CheapHashes: n.cfg.Fixture != nil}))
	if n.cfg.RootPassword != "" && !n.cfg.Mesh.Create {
		n.log.Warn("root-password has no effect without mesh.create: change the password with `selvedge user password root`")
	}
	if err != nil || !n.cfg.Mesh.Create || n.db.ReadOnly() != nil {
		return err
	}
	return n.openRoot(ctx)
}

func (n *Node) fabricByID(id string) *hosted {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosted[id]
}

// named returns the open fabric of a name, or nil.
func (n *Node) named(name registry.FabricName) *hosted {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.byName[name]
}

// Failed gives the error after which the location cannot go on.
func (n *Node) Failed() <-chan error { return n.failed }

// URL is the address for clients.
func (n *Node) URL() string { return n.web.url }

// Service runs the verbs of this location, for callers in its own process.
func (n *Node) Service() *api.Service { return n.web.service }

// Close stops the location: the gateways first, then replication, then the store. It does so once.
func (n *Node) Close(ctx context.Context) error {
	n.ending.Do(func() { n.ended = n.end(ctx) })
	return n.ended
}

func (n *Node) end(ctx context.Context) error {
	var failed []error
	if n.started.Load() {
		n.note(api.EventInfo, "stop", "", "the location stops")
	}
	if n.web != nil {
		failed = append(failed, n.web.close(ctx))
	}
	n.delegator.close()
	n.setAccounts.end(ctx)
	n.stop()
	if n.access != nil {
		n.access.Close()
	}
	n.sets.AwaitHandlers()
	n.work.Wait()
	n.voters.Close()
	var handovers sync.WaitGroup
	for _, h := range n.all() {
		handovers.Go(func() { h.owner.handOver(ctx, h.fabric, h.driven.Load()) })
	}
	handovers.Wait()
	if n.trusted != nil {
		n.trusted.Close()
	}
	if n.transport != nil {
		failed = append(failed, n.transport.Close(ctx))
	}
	for _, h := range n.all() {
		failed = append(failed, h.close())
	}
	n.sets.Close()
	if n.db != nil {
		failed = append(failed, n.backups.close(ctx, n.db))
	}
	n.traces.close(ctx)
	if n.last != nil {
		n.last()
	}
	return errors.Join(failed...)
}
