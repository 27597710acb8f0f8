package api

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionexport"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/api/replicaquery"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/api/signup"
	"github.com/selvedge-db/selvedge/api/throttle"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// SystemFabric is the fabric that every tenant has.
const SystemFabric = "_system"

// Limits bound what one request may ask, and what is kept between requests. Zero fields take the default.
type Limits struct {
	BodyBytes   int64         // of a request body; default 64 MiB
	ImportBytes int64         // of the files that one tenant imports at a time, and of what one expands to; default 16 GiB
	FileBytes   int64         // of a file of a document; default 256 MiB
	Items       int           // of a bulk call or an atomic batch; default 100,000
	Page        int           // documents of one page; default 10,000
	Deadline    time.Duration // when the request names none; default 5 s
	DeadlineMax time.Duration // default 5 minutes
	Parallel    int           // commits of one bulk call under way at once; default 64

	AuditAge time.Duration // how long entries of the audit log are kept; default 90 days

	Cursors      CursorLimits
	Transactions TransactionLimits
	Jobs         JobLimits
	Streams      StreamLimits
}

// CursorLimits bound queries and the cursors over their results. Counts and sizes are of one tenant.
type CursorLimits struct {
	Time       time.Duration // of a query whose request names no deadline; default 100 s
	TimeMost   time.Duration // of any query; default 1 h
	Open       int           // cursors that wait to be read; default 1,000
	Memory     int64         // bytes that they hold; default 1 GiB
	BatchBytes int           // of one batch: a longer one ends early; default 16 MiB
	TTLMost    time.Duration // how long a cursor may wait; default 1 h. Without a wish it is 30 s
}

// TransactionLimits bound interactive transactions.
type TransactionLimits struct {
	Open int           // of one tenant; default 64
	Idle time.Duration // after which one is rolled back; default 60 s
	Time time.Duration // likewise, however busy it is: it keeps old data on disk; default 1 h
	Size int64         // bytes that one writes; default 128 MiB, and no wish goes beyond
}

// JobLimits bound requests in the background and their kept answers, of one tenant.
type JobLimits struct {
	Kept   int           // default 100
	Size   int64         // bytes of one answer; default 8 MiB
	Memory int64         // bytes of all requests and answers; default 256 MiB. One request may have more
	TTL    time.Duration // how long an answer is kept; default 10 minutes
}

func (l *CursorLimits) orDefaults() {
	fill(&l.Time, 100*time.Second)
	fill(&l.Open, 1000)
	fill(&l.Memory, 1<<30)
	fill(&l.BatchBytes, 16<<20)
	fill(&l.TTLMost, time.Hour)
	fill(&l.TimeMost, time.Hour)
}

func (l *TransactionLimits) orDefaults() {
	fill(&l.Open, 64)
	fill(&l.Idle, time.Minute)
	fill(&l.Time, time.Hour)
	fill(&l.Size, 128<<20)
}

func (l *JobLimits) orDefaults() {
	fill(&l.Kept, 100)
	fill(&l.Size, 8<<20)
	fill(&l.Memory, 256<<20)
	fill(&l.TTL, 10*time.Minute)
}

// fill gives a limit that was left out its default.
func fill[T int | int64 | time.Duration](limit *T, value T) {
	if *limit <= 0 {
		*limit = value
	}
}

func (l Limits) orDefaults() Limits {
	fill(&l.BodyBytes, 64<<20)
	fill(&l.ImportBytes, 16<<30)
	fill(&l.FileBytes, 256<<20)
	fill(&l.Items, 100_000)
	fill(&l.Page, 10_000)
	fill(&l.Deadline, 5*time.Second)
	fill(&l.DeadlineMax, 5*time.Minute)
	fill(&l.Parallel, 64)
	fill(&l.AuditAge, 90*24*time.Hour)
	l.Cursors.orDefaults()
	l.Transactions.orDefaults()
	l.Jobs.orDefaults()
	l.Streams.orDefaults()
	return l
}

// Config is what the node gives.
type Config struct {
	Planet   Planet
	Rooms    func(tenant, fabric string) (*presence.Rooms, error)
	Delivery func(tenant, fabric string) (*partition.Coordinator, error) // the state of its subscriptions
	Holders  func(tenant, fabric string) ([]Near, error)                 // the locations that hold a fabric, which need not be here
	Views    func(tenant, fabric string) (*matview.Views, error)         // of materialized queries; nil for none
	Plans    *replication.Plans                                          // of replication, for the trees of locations
	// Forwarders gives the forwarder of a fabric that was copied to this location, else nil. The field may be nil.
	Forwarders func(tenant, fabric string) *locationroute.Forwarder
	// CheckSystemData returns why the contents of a tenant's system fabric are not served here. Planet.Fabric cannot refuse that fabric,
	// which all requests need. The field may be nil.
	CheckSystemData func(tenant string) error
	OldCopies       *OldCopies  // may be nil
	Purges          *PurgeNotes // may be nil
	Access          *access.Access
	Queries         *query.Engine
	Env             env.Env
	Version         string
	Limits          Limits
	Cores           int // that the process may use; those of the machine when zero
	// MachineLevel returns the lowest feature level among the machines of this location.
	//
	// Deprecated: It is not called.
	MachineLevel func() uint32
	// Accounts, unless nil, are others that people may sign in with.
	Accounts *Accounts
	// SignUp, unless nil, lets people make tenants.
	SignUp *SignUp
	Log    *slog.Logger    // nil for none
	Tracer *tracing.Tracer // nil for none
	// Functions runs functions in JavaScript. The owner of the Config closes it. When it is nil, functions run in this process.
	Functions FunctionRunner
	// ScriptCommand starts a process for the scripts of Redis; see lua.New.
	ScriptCommand []string
	// Networks are those with addresses that are not public, to which functions may send requests all the same.
	Networks []netip.Prefix
	// Proxy carries the requests of functions and pipelines; nil for none.
	Proxy *requests.Proxy
	// TenantLimits gives the limits of a tenant without a plan, nil for none. It is called for each request. The field may be nil.
	TenantLimits func(tenant string) *TenantLimits
	// Routes is nil in a location of one machine.
	Routes *machineroute.Table
	// Regions is nil for a service without regions.
	Regions regional.Directory
	// Failovers is nil for a service without failover.
	Failovers Failovers

	// Dev says that the location is part of `selvedge dev`, so that fabrics may trust its issuer.
	Dev bool
}

// Service runs the verbs of one location. It is safe for concurrent use.
type Service struct {
	Declarations Declarations
	Exports      *regionexport.Exporter
	Compute      *ComputeRuntime
	// Connections keeps what the commands of a connection leave for its later ones, such as a watch of keys.
	Connections *lease.Book[interface{ Close() }]

	planet       Planet
	access       *access.Access
	clock        env.Clock
	startedMs    int64
	startedAt    time.Duration // on the monotonic clock
	realClock    env.Clock     // for the deadlines of contexts
	version      string
	limits       Limits
	queries      *query.Engine
	counts       counts
	cursors      *lease.Book[*cursor]
	cursorMemory lease.Memory
	transactions *lease.Book[*transaction]
	commits      sync.WaitGroup
	jobs         *lease.Book[*Job]
	jobMemory    lease.Memory
	finished     finished
	found        foundRegions
	failovers    Failovers
	states       states
	accounts     *Accounts
	endUsers     *enduser.Registry
	signUp       *signup.Mailer // nil when nobody can sign up
	plan         string         // of tenants that sign up
	tenants      *metering.Meter
	audit        *audit.Log
	logins       throttle.Logins
	rand         env.Rand
	delivery     func(tenant, fabric string) (*partition.Coordinator, error)
	passwords    passwords
	streamUses   streamUses
	rooms        func(tenant, fabric string) (*presence.Rooms, error)
	holders      func(tenant, fabric string) ([]Near, error)
	forwarders   func(tenant, fabric string) *locationroute.Forwarder
	checkSystem  func(tenant string) error
	oldCopies    *OldCopies
	plans        *replication.Plans
	live         livequery.Registry
	maintained   func(tenant, fabric string) (*matview.Views, error)
	leases       *fabricLeases // nil in a location of one machine

	Scopes        Scopes
	Sets          Sets
	Sites         Sites
	SubjectLimits SubjectLimits
	Regions       regional.Directory // nil for a service without regions

	// FlushFollowers, unless nil, fetches the usage, audit entries and counters that other machines of the location have not reported yet.
	FlushFollowers func()
	// PinFabric, unless nil, takes a fabric back from its delegate and keeps it on the owner until unpin.
	PinFabric func(tenant, fabric string) (unpin func())
	// Sessions has the persistent MQTT sessions, which are listed with the subscriptions of streams.
	Sessions SessionDirectory
	Tracer   *tracing.Tracer      // nil while tracing is off
	Routes   *machineroute.Table  // nil in a location of one machine
	Offload  *replicaquery.Runner // nil in a location of one machine
}

// maxConnectionLeases bounds the items of one tenant in Service.Connections.
const maxConnectionLeases = 10_000

// New makes a service. Close ends what it keeps between requests.
func New(cfg Config) *Service {
	s := &Service{planet: cfg.Planet, access: cfg.Access, clock: cfg.Env.Clock, realClock: env.RealClock(), version: cfg.Version, limits: cfg.Limits.orDefaults(), queries: cfg.Queries, accounts: cfg.Accounts, rooms: cfg.Rooms, holders: cfg.Holders, plans: cfg.Plans, maintained: cfg.Views, forwarders: cfg.Forwarders, checkSystem: cfg.CheckSystemData}
	s.oldCopies = cmp.Or(cfg.OldCopies, new(OldCopies))
	s.Sessions.listed = listedSessions(s.limits.Streams.Subscriptions)
	s.cursorMemory.Limit, s.jobMemory.Limit = s.limits.Cursors.Memory, s.limits.Jobs.Memory
	s.cursors = lease.New(cfg.Env, s.limits.Cursors.Open, s.endCursor)
	s.transactions = lease.New(cfg.Env, s.limits.Transactions.Open, s.endTransaction)
	s.Connections = lease.New(cfg.Env, maxConnectionLeases, func(item interface{ Close() }) { item.Close() })
	s.jobs = lease.New(cfg.Env, s.limits.Jobs.Kept, s.endJob)
	s.Regions, s.startedMs, s.startedAt = cfg.Regions, s.Now(), s.Monotonic()
	s.failovers = cfg.Failovers
	here := cfg.Planet.Local().Name
	s.Scopes = Scopes{s, here, locationroute.NewRegions(cfg.Regions), new(regionHandlers)}
	s.cursors.Location, s.transactions.Location = here, here
	s.Declarations = openDeclarations(&cfg)
	s.Exports = regionexport.New(cfg.Regions, here, s.awaitSecondCopy)
	s.Compute = newComputeRuntime(&cfg)
	s.endUsers = newEndUserRegistry(&cfg, s)
	s.Sets.service = s
	s.rand, s.delivery, s.Tracer, s.Routes = cfg.Env.Rand, cfg.Delivery, cfg.Tracer, cfg.Routes
	if s.Routes != nil {
		s.leases = &fabricLeases{service: s, pulls: map[machineroute.Fabric][]stream.Holder{}}
		s.Routes.SetLeases(s.leases)
	}
	if s.Routes != nil && cfg.Queries != nil {
		s.Offload = replicaquery.New(cfg.Queries, cfg.Env, readableWhenFollowed)
	}
	s.tenants = newMeter(s, &cfg)
	s.SubjectLimits = SubjectLimits{ratelimit.New(s.clock.Monotonic), s.planet, &s.Sets}
	s.audit = s.openAudit(&cfg)
	if s.Regions != nil {
		s.Scopes.handlers.hub = regionfeed.NewHub(cfg.Env, s.realClock, s.Regions, here, s.Scopes.handlers.openProducer)
		handleSpans(s, cfg.Purges)
		handleQueries(s)
		handleScopeLogs(s)
	}
	if s.signUp = openSignUp(s, cfg.SignUp); s.signUp != nil {
		s.plan = cfg.SignUp.Plan
	}
	return s
}

// Close frees all cursors, rolls back all open transactions, and writes the rest of the audit log. Requests that still hold one end it.
func (s *Service) Close() {
	if s.signUp != nil {
		s.signUp.Close()
	}
	s.commits.Wait()
	s.Scopes.handlers.close()
	s.endUsers.Close()
	s.Compute.close()
	s.Compute.Scripts.Close()
	s.Compute.Sender.Close()
	s.cursors.Close()
	s.transactions.Close()
	s.jobs.Close()
	s.Connections.Close()
	s.audit.Close()
}

// Attach gives a service its access, when that was not there yet as it was made. Before it only Health, Local and the
// clocks may be asked.
func (s *Service) Attach(a *access.Access) {
	s.access = a
	s.oldCopies.watch(func() { access.NotifyChange(a) }) // idle connections authenticate again
}

// Limits gives the limits in force.
func (s *Service) Limits() Limits { return s.limits }

// Now is the wall clock in Unix milliseconds, Monotonic a clock for spans.
func (s *Service) Now() int64               { return s.clock.WallMs() }
func (s *Service) Monotonic() time.Duration { return s.clock.Monotonic() }

// UntilRightsChange gives a context that ends soon after the rights or the credentials of some caller have changed here.
func (s *Service) UntilRightsChange() context.Context { return access.UntilChange(s.access) }

// Envelope is what every request carries besides its verb. Empty fields mean
// that the request did not say.
type Envelope struct {
	Authorization string
	Local         bool   // the peer is on this machine, and no page of another site
	Address       string // of the caller, where Authorization has a password
	Tenant        string // from the path; the caller's own when empty
	Fabric        string // SystemFabric when empty
	Region        string // of that fabric; the request path replaces it by the one that it has chosen
	Session       string
	Consistency   string // eventual, session (default), bounded=AGE, stable or strong
	Durability    string // local (default), or at how many locations a write is on disk when it is acknowledged
	Deadline      string // a duration as Go writes it
	Idempotency   string
	CopyRun       string // TARGET/RUN, the fencing token of `selvedge collection copy`
	Data          bool   // the request is about what the fabric holds
	Routing       Routing
	MQTT          bool               // the topic patterns of roles apply, and the gateway checks each topic and filter against them
	Device        *credential.Device // takes the place of Authorization

	metrics bool // the operation is open to a monitoring key

	publicFilesOf string // the collection whose declaration takes the place of a credential; see Request.OpenPublicFile
}

// Call is one request under way. It belongs to one goroutine.
type Call struct {
	Identity    access.Identity
	Rights      *policy.Rights // in the fabric of the call; nil is everything
	Tenant      string
	FabricName  string
	Fabric      *fabric.Fabric
	Idempotency string
	copyRun     string         // see Envelope.CopyRun
	others      session.Others // what the session has seen of other fabrics, kept for the reply
	joined      *joined        // the transaction that the call takes part in
	refusal     *Error         // see AuditAs
	request     *Request       // nil for a call that has bypassed Service.Do
	InFunction  bool           // a function waits for what the call does
	seen        clock.Vector
	lost        []string     // locations whose last writes the session had seen and nobody has any more
	level       level        // of its reads
	newest      bool         // what it shows is as the level strong wants it
	stable      bool         // the reply waits until what it shows is everywhere
	copies      int          // locations that a write is on disk at before the reply; 0 and 1 for this one
	commits     bool         // it commits an interactive transaction, or asks how one ended
	queryWrites bool         // it runs a query whose plan writes
	system      *Call        // counts the copies of a write to the system fabric, see Request.parseSystemDurability
	replayed    clock.Vector // commits of before that were answered again
	forwarded   bool         // it runs here for another location
	deputy      deputyWait

	publicFilesOf string // see Envelope.publicFilesOf

	followed    bool   // it reads the followed copy of a fabric that runs on another machine
	speculative bool   // it is a query on such a copy, and is forwarded if it fails
	mqtt        bool   // Envelope.MQTT
	opened      string // the cursor or transaction that it has left open
	advanced    string // the cursor that cannot be continued if the reply is lost
	namesTx     bool   // its request names a transaction, which it need not have joined
	work        metering.Work
	billed      *metering.Tenant // pays for a reply that is sent after the work has ended

	// For deploys:
	admittedBefore int64    // one more than the pointer at which it got its rights; 0 if it has none
	PendingRoles   []string // the roles of the switch that it is preparing

	// For regions:
	parent                  *fabric.Fabric // of the region that a request runs in
	via                     string         // the location that has forwarded it
	calledFrom              string         // the other location whose request spans this region
	outsider                bool           // its reply passes through a location outside its region
	readsParent             bool           // it may show global collections, so the session covers the parent too
	spansScopes             bool           // it runs in a region that the caller has not named, so its queries read the others too
	successor               string         // the id of the transaction in a region that continues the one that it names
	continuesCursor, endsTx bool           // see successors.follow
	onlyRegion              string         // the only region that a query in the parent may ask
	regionReads             *regionReads   // see Scopes.TrackReads
	token, consistency      string         // as in the Envelope

	// For changes of a region's members:
	handover     *locationroute.Handover // counts it as a write in progress
	movableQuery bool                    // its request is one query, which any member could run
	declined     locationroute.Declined  // why it has not run at this member

	// SpansRegions makes the verbs of feeds, streams and status cover the regions of the fabric. They name the others in Omitted.
	SpansRegions bool
	Omitted      *Omitted
	subscriber   string // the creator of a subscription that the call copies to another region

	// OwnSubscription names the subscription of the function or pipeline that makes the call. The call may do everything
	// with it. It is never taken from a request.
	OwnSubscription string
	// Detach returns the context of the request in a form that a disconnect of the client does not cancel. It may be nil.
	Detach      func() context.Context
	LacksFiles  bool // code that the call runs, in any scope, has committed a copy of a document without the bytes of its files
	SawLateRows bool // see LateRowsWarning
}

// saw notes what a reply shows.
func (c *Call) saw(v clock.Vector) {
	if len(c.seen) == 0 {
		c.seen = v
		return
	}
	c.seen = c.seen.Max(v)
}

// Timeout reads a deadline header; an empty one gives the default.
func (s *Service) Timeout(text string) (time.Duration, error) {
	if text == "" {
		return s.limits.Deadline, nil
	}
	return deadline(text, s.limits.DeadlineMax)
}

// deadline reads a deadline header.
func deadline(text string, most time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, Fail(BadParameter, "Selvedge-Deadline %s: want a duration above zero, as in 2s or 500ms", quote(text))
	}
	return min(d, most), nil
}

// Begin authenticates, finds the fabric and waits for the session. The
// context must carry the deadline. Begin neither authorises nor meters, so it
// is for trusted code in this process; gateways use Do and Open.
func (s *Service) Begin(ctx context.Context, c *Call, e *Envelope) error {
	if err := s.identify(ctx, c, e); err != nil {
		return err
	}
	return s.openFabric(ctx, c, e)
}

// openFabric is the part of Begin after authentication.
func (s *Service) openFabric(ctx context.Context, c *Call, e *Envelope) error {
	if parentName(e.Fabric) != e.Fabric { // that would bypass the region's policy
		return NoFabric(e.Fabric)
	}
	c.FabricName, c.mqtt, c.via = e.scopeName(), e.MQTT, e.Routing.From
	if err := route(ctx, s, c, e); err != nil {
		return err
	}
	f, err := s.Scopes.open(ctx, c, e.Region)
	if c.FabricName == SystemFabric && c.Tenant != s.access.Home() && (err != nil || !f.Here()) && !s.Routes.Follower() && s.Routes.InFirstSet() { // a follower opens it only for a read
		f, err = awaitSystemFabric(ctx, s, c, e)
	}
	if err != nil {
		return AsError(err)
	}
	c.Fabric = f
	here := f.Here() // before entitle, which finds revocations only in a complete copy
	if err := s.entitle(c); err != nil {
		return err
	}
	if e.Data && !here {
		return Fail(ReadOnly, "fabric %q is being copied to this location, and cannot be read here yet", c.FabricName)
	}
	if len(e.Idempotency) > 256 {
		return Fail(BadParameter, "Idempotency-Key has %d bytes: at most 256", len(e.Idempotency))
	}
	c.copyRun = e.CopyRun
	if e.Idempotency != "" { // nobody is answered with another's reply
		c.Idempotency = c.Identity.Bearer() + "/" + e.Idempotency
	}
	if err := s.await(ctx, c, e); err != nil || e.Session == "" && !c.level.bounded {
		return err
	}
	return s.entitle(c) // what was waited for may be from after a change of the rights
}

// entitle finds out what the caller may do in the fabric.
func (s *Service) entitle(c *Call) (err error) {
	if err := s.Scopes.bindParent(c); err != nil {
		return err
	}
	c.noteVersion()
	if c.publicFilesOf != "" {
		return entitlePublicReader(s, c)
	}
	if err := (EndUsers{s, c}).checkRevocation(); err != nil {
		return err
	}
	if c.Rights, err = s.access.RightsIn(c.Identity, c.FabricName, parentOf(c.Fabric)); err != nil {
		return AsError(err)
	}
	if err := s.states.bindMemberships(c); err != nil {
		return err
	}
	if name := parentName(c.FabricName); name != SystemFabric && c.Rights.Nothing() && !(c.mqtt && c.Rights.HasTopics()) {
		return NoFabric(name)
	}
	c.Rights = effectiveRights(s, c, c.Rights)
	return nil
}

// await waits until this location has what the request wants to see.
func (s *Service) await(ctx context.Context, c *Call, e *Envelope) error {
	l, err := parseLevel(e.Consistency)
	if err == nil {
		err = c.parseCopies(e.Durability)
	}
	if err != nil {
		return err
	}
	c.level, c.stable, c.token, c.consistency = l, l.stable, e.Session, e.Consistency
	if err := s.recall(ctx, c, e, l.session); err != nil || !l.bounded {
		return err
	}
	return s.catchUp(ctx, c, l)
}

// recall takes in what the session has seen, and waits for it.
func (s *Service) recall(ctx context.Context, c *Call, e *Envelope, wait bool) error {
	if e.Session == "" {
		return nil
	}
	own, others, err := session.Parse(e.Session, c.Tenant, c.FabricName)
	if err != nil {
		return err
	}
	if c.followed && (others.Floor() > c.Fabric.Watermark() || !c.Fabric.Seen().Dominates(own)) {
		return Fail(ReadOnly, "only the machine that runs the fabric can wait for the session")
	}
	if c.others = others; wait {
		if err := cmp.Or(awaitFloor(ctx, s, c), s.Scopes.awaitCreations(ctx, c, others)); err != nil {
			return err
		}
	}
	if len(own) == 0 {
		return nil
	}
	var recalled fabric.RecallResult
	if wait {
		recalled, err = c.Fabric.Resume(ctx, own)
	} else {
		recalled = c.Fabric.Recall(own)
	}
	c.seen, c.lost = recalled.Seen, recalled.Lost
	if err != nil {
		return AsError(err)
	}
	return nil
}
